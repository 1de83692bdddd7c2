// Registers a scanner, and says what to enter on it.

import { get } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, list } from "../../lib/format.js";
import { href } from "../../lib/route.js";
import { button, linkButton, row } from "../../lib/ui.js";
import { destination } from "../aes-destination.js";
import { addAE } from "../aes-form.js";

/** @import {Addresses} from "../aes-destination.js" */
/** @import {Step} from "./steps.js" */

const namedMax = 5;

/** @type {Step<{titles: string[], senders: string[], addresses: Addresses}>} */
export const scanner = {
  title: "Connect a scanner",
  async fetch(options) {
    const aes = (await get("/api/v1/ae", options) ?? []).filter((ae) => !ae.shadowed);
    return {
      titles: aes.map((ae) => ae.title),
      senders: aes.filter((ae) => ae.services?.includes("store")).map((ae) => ae.title),
      addresses: await get("/api/v1/setup/addresses", options),
    };
  },
  isDone: ({ senders }) => senders.length > 0,
  view: ({ titles, senders, addresses }, reload) => [
    h("p", null, senders.length === 0
      ? "Register the scanner by its AE title. Then enter this destination on the scanner:"
      : [senders.length > namedMax ? count(senders.length, "device") : list(senders),
        " may send images. Enter this destination on the scanner, and send a test study:"]),
    destination(addresses),
    row(
      button("Add a device", async () => await addAE(titles) && reload(),
        { kind: senders.length === 0 ? "primary" : "", icon: "plus" }),
      senders.length > 0 && linkButton("See what arrived", href("/studies")),
      linkButton("See what was refused", href("/aes", { tab: "refused" }))),
  ],
};
