// Tells a visitor of a ring without users how to become its admin.

import { h } from "../lib/dom.js";
import { access } from "../lib/session.js";
import { banner, command } from "../lib/ui.js";

/** @returns {HTMLElement | false} false if the visitor has signed in, or uses the demo */
export function firstAdminAdvice() {
  return access.caller === "anonymous" && !access.demo && banner("info", "Create the first admin to set up this archive",
    h("p", null, "Only an admin can add scanners and nodes. Run this on the node, with the --dir or --config that ",
      "you gave to osteon serve. Then reload this page and sign in. A checklist leads through the rest."),
    command("osteon user add NAME --role admin"));
}
