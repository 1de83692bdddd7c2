// Names the people of whom two must agree before studies are erased.

import { get, post } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { fill, h } from "../../lib/dom.js";
import { field } from "../../lib/form.js";
import { list, moment } from "../../lib/format.js";
import { save } from "../../lib/save.js";
import { banner, button, facts, note, row } from "../../lib/ui.js";
import { nameHint, nameInput } from "../config-parts.js";
import { hex, newKeyPair, parsePublicKey } from "./sshkey.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Step} from "./steps.js" */

const needed = 2;

/** @type {Step<{names: string[], waiting: Schemas["admin.RequestRecord"][]}>} */
export const approvers = {
  title: "Name approvers",
  async fetch(options) {
    const state = await get("/api/v1/requests", options);
    const waiting = state.requests?.filter(({ kind, ended }) => kind === "add approver" && !ended);
    return { names: state.approvers ?? [], waiting: waiting ?? [] };
  },
  isDone: ({ names }) => names.length >= needed,
  view({ names, waiting }, reload) {
    const taken = [...names, ...waiting.map(({ approver }) => approver ?? "")];
    const few = taken.length < needed;
    return [
      h("p", null, "Two approvers must agree before studies are erased. Name three people, in case one is away. ",
        few && "Do it before the first study arrives: after that, a new approver waits at least a week."),
      names.length > 0 && facts([["Approvers", list(names)]]),
      waiting.map(({ id, approver, ends }) => row(
        `${approver} becomes an approver ${ends ? `on ${moment(ends)}` : "after a waiting period"}.`,
        button("Withdraw", () => post("/api/v1/requests/{id}", { withdraw: true }, { path: { id } }).then(reload),
          { kind: "small", name: `Withdraw ${approver}` }))),
      row(button("Add an approver", async () => await addApprover(taken) && reload(),
        { kind: few ? "primary" : "", icon: "plus" })),
    ];
  },
};

/**
 * @param {string[]} taken
 * @returns {Promise<boolean>}
 */
function addApprover(taken) {
  const name = nameInput(taken);
  const key = h("textarea", { rows: 3, required: true, spellcheck: "false", placeholder: "ssh-ed25519 AAAA…" });
  const advice = h("div", { role: "status" }, note("The private key is made in this browser. No node ever sees it."));
  const create = async () => {
    if (!name.reportValidity()) return;
    const file = `osteon-approver-${name.value}.key`;
    const pair = await newKeyPair(name.value);
    save(file, [pair.privateFile]);
    key.value = pair.publicLine;
    fill(advice, banner("warn", `Give ${file} to ${name.value}, and keep no copy`,
      "Check that the file was saved. It has no passphrase, and whoever holds two such files can approve alone."));
  };
  return formDialog({
    title: "Add an approver",
    verb: "Add the approver",
    content: [
      field("Name", name, nameHint),
      field("Public SSH key", key, "Paste the content of this person's id_ed25519.pub, or create a key."),
      row(button("Create and download a key", create, { icon: "download" })), advice,
    ],
    submit: () => post("/api/v1/requests", {
      id: hex(crypto.getRandomValues(new Uint8Array(16))), kind: "add approver",
      approver: name.value, key: hex(parsePublicKey(key.value)), why: "named in the setup checklist",
    }),
  });
}
