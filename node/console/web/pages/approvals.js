// Lists the requests that wait for two approvers, and lets an approver sign one.

import { get, post, RequestError } from "../lib/api.js";
import { confirmChange, formDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { count, list, moment } from "../lib/format.js";
import { load } from "../lib/load.js";
import { banner, button, card, empty, facts, note, pageHeader, row, toast } from "../lib/ui.js";
import { sign } from "./checklist/sshkey.js";
import { bullets } from "./config-parts.js";
import { inPages, nameOf, patientLabel, studyLabel, summaries } from "./curation/shared.js";
import { periodOf, scopeOf } from "./retention-change.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */

/** @typedef {Schemas["admin.RequestRecord"]} Request */

const keyFileBytesMax = 64 << 10;

/** @type {Record<string, ((request: Request) => string) | undefined>} */
const titles = {
  "erase": ({ patient, studies }) =>
    `Erase ${patient ? `the patient ${patient} with ` : ""}${count(studies?.length ?? 0, "study")} for good`,
  "release": ({ studies }) => `Release all holds on ${count(studies?.length ?? 0, "study")}`,
  "unfreeze": () => "End the freeze, so that deletions go on",
  "add approver": ({ approver }) => `Make ${approver} an approver`,
  "remove approver": ({ approver }) => `Remove the approver ${approver}`,
  "set limits": ({ delay, per_day: perDay }) =>
    `Let erasures wait ${delay?.replace("h0m0s", " hours") ?? "no time"}, and delete up to ${count(perDay ?? 0, "study")} a day`,
  "set retention": () => "Change the retention rules",
};

/** @type {(request: Request) => string} */
const titleOf = (request) => titles[request.kind]?.(request) ?? request.kind;

/** @type {import("../pages.js").Render} */
export default function render({ signal }) {
  return [
    pageHeader("Approvals", { lead: "Changes that two approvers must sign. Any admin can withdraw one." }),
    load(signal, (options) => get("/api/v1/requests", options), (state, reload) => {
      const waiting = state.requests?.filter(({ ended }) => !ended) ?? [];
      if (waiting.length === 0) return card({}, empty("Nothing waits for approval", "The checklist names the approvers."));
      return waiting.map((request) => requestCard(request, state.approvers ?? [], reload));
    }),
  ];
}

/**
 * @param {Request} request one that has not ended
 * @param {string[]} approvers
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
export function requestCard(request, approvers, reload) {
  const { id, state, approvals, ends } = request;
  const left = state === "open" ? approvers.filter((name) => !approvals?.includes(name)) : [];
  const withdraw = () => confirmChange({
    title: "Withdraw this request?",
    effect: () => ({ content: [h("p", null, `This is not done: ${titleOf(request)}.`), changedRules(request)] }),
    verb: "Withdraw request",
    apply: (reason) => post("/api/v1/requests/{id}", { withdraw: true }, { path: { id }, reason }),
  });
  const actions = row(
    left.length > 0 && button("Approve…", async () => await approve(request, left) && reload(), { kind: "small primary" }),
    button("Withdraw", async () => await withdraw() && reload(), { kind: "small" }));
  return Object.assign(card({ title: titleOf(request), actions },
    h("p", null, state === "open" ? "A change waits for approval. " : "An approved change waits for its delay. ",
      request.awaits_clocks && "The delay cannot begin or end until the ring trusts its clocks; see Overview. ",
      state === "open" && approvers.length < 2 && "The ring has fewer than two approvers; name more in the checklist."),
    changedRules(request),
    facts([
      ["Asked", `${moment(request.at)}, by ${request.by}`], ["Reason", request.why],
      ["Signed", `${approvals?.length ?? 0} of 2 approvals${approvals?.length ? `: ${list(approvals)}` : ""}`],
      ["Takes effect", ends && moment(ends)],
    ])), { ariaLabel: titleOf(request) });
}

/**
 * @param {Request} request
 * @returns {Content}
 */
function changedRules({ rules }) {
  return rules && bullets(rules.map((rule) =>
    (rule.years ? `Set ${rule.name} (${scopeOf(rule)}): ${periodOf(rule)}` : `Remove ${rule.name}`)));
}

/**
 * @param {string[]} uids
 * @param {AbortSignal} signal
 * @returns {Content} whose studies these are
 */
function studyList(uids, signal) {
  return inPages(uids, (page) => load(signal, (options) => summaries(page, options), (known) => bullets(page.map((uid) => {
    const study = known.get(uid);
    return study ? `${nameOf(study.patient_name)} · ${patientLabel(study.patient)} · ${studyLabel(study)}` : uid;
  }))));
}

/**
 * @param {Request} request
 * @param {string[]} approvers those who have yet to sign
 * @returns {Promise<boolean>}
 */
function approve(request, approvers) {
  const { id, studies, duplicates, to_sign: text = "" } = request;
  const approver = select([["", "Choose your name"], ...approvers.map((name) => /** @type {[string, string]} */ ([name, name]))],
    "", { required: true });
  const keyFile = input({ type: "file", required: true });
  const passphrase = input({ type: "password" });
  const closed = new AbortController();
  return formDialog({
    title: `${titleOf(request)}?`,
    verb: "Sign and approve",
    wide: true,
    danger: request.kind === "erase",
    content: [
      changedRules(request), studies && studyList(studies, closed.signal),
      duplicates && banner("warn", `The erasure keeps ${list(duplicates)}, who may be the same person`),
      note("You sign exactly this text:"), h("pre", { class: "signed-text", tabindex: 0 }, text),
      field("Approver", approver),
      field("Private key", keyFile, "The key stays in this browser. Only the signature is sent."),
      field("Passphrase", passphrase, "Leave it empty if the key has none."),
    ],
    async submit() {
      const signature = await sign(text, await keyFile.files?.[0].slice(0, keyFileBytesMax).text() ?? "", passphrase.value);
      await post("/api/v1/requests/{id}", { approver: approver.value, signature }, { path: { id } }).catch((error) => {
        const isForeign = error instanceof RequestError && error.code === "needs-approval";
        throw isForeign ? new Error(`This is not the key of ${approver.value}. Check the name and the file.`) : error;
      });
      toast(`${approver.value} has approved.`);
    },
  }).finally(() => closed.abort());
}
