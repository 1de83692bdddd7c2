// Adds a node: creates a join token, and shows the commands for the new machine.

import { post } from "../../lib/api.js";
import { formDialog, showDialog } from "../../lib/dialog.js";
import { h, newID } from "../../lib/dom.js";
import { choice, field, input } from "../../lib/form.js";
import { list, moment } from "../../lib/format.js";
import { command, note, shellWord } from "../../lib/ui.js";
import { sitesOf } from "./parts.js";

/** @import {Member} from "./parts.js" */

/** @typedef {{site: string, name: string, witness: boolean}} Newcomer */

const nameRules = { required: true, pattern: "[\\w.\\-]+", title: "Letters, digits, dots, hyphens and underscores" };

/**
 * Asks for the site and the name of a new node, and then shows how to join it.
 * @param {Member[]} nodes
 * @param {{title: string, site: string, name: string, witness: boolean}} [proposal]
 * @returns {Promise<void>}
 */
export async function addNode(nodes, proposal) {
  const sites = h("datalist", { id: newID() }, sitesOf(nodes).map((value) => h("option", { value })));
  const site = input({ ...nameRules, list: sites.id, value: proposal?.site });
  const name = input({ ...nameRules, value: proposal?.name });
  const witness = input({ type: "checkbox", checked: proposal?.witness });
  name.addEventListener("input", () => {
    name.setCustomValidity(nodes.some((node) => node.name === name.value) ? "Another node has this name." : "");
  });
  /** @type {{token: string, expires: string, site?: string} | undefined} */
  let made;
  const submitted = await formDialog({
    title: proposal?.title ?? "Add a node",
    verb: "Create the join command",
    content: [
      field("Site", site,
        `The data centre of the machine. The ring has ${list(sitesOf(nodes))}; another name adds a site.`),
      sites,
      field("Name of the node", name),
      choice("Witness only", witness,
        "A witness stores no images. At a third site, it keeps the ring working when one of two sites fails."),
    ],
    submit: async () => (made = await post("/api/v1/tokens", { site: site.value, valid: "24h" })),
  });
  if (submitted && made) showJoin(made, { site: made.site ?? site.value, name: name.value, witness: witness.checked });
}

/**
 * @param {{token: string, expires: string}} made
 * @param {Newcomer} newcomer
 * @returns {void}
 */
function showJoin({ token, expires }, { site, name, witness }) {
  const join =
    `sudo -u osteon osteon join ${shellWord(token)} --config /etc/osteon/osteon.yaml --name ${shellWord(name)}`;
  showDialog({
    title: `Join ${name} at site ${site}`,
    wide: true,
    content: [
      h("p", null,
        "Install Osteon on the new machine and configure it like your other nodes. Then run these commands there:"),
      command(`${join}${witness ? " --witness" : ""}\nsudo systemctl enable --now osteon`),
      h("p", null, "The node appears on this page when it has joined. Scanners and viewers need no change."),
      note(`Keep the command secret: it lets one machine join until ${moment(expires)}. It is not shown again.`),
    ],
  });
}
