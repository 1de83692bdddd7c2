// Verifies the audit log, and shows how long its records are kept.

import { get, post, put } from "../lib/api.js";
import { confirmChange, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { field, input } from "../lib/form.js";
import { count, list, moment, sentence } from "../lib/format.js";
import { load } from "../lib/load.js";
import { may } from "../lib/session.js";
import { banner, button, note, row } from "../lib/ui.js";
import { bullets } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */

/** @typedef {Schemas["replica.Loss"]} Loss */

/** @returns {void} */
export function verifyLog() {
  const closed = new AbortController();
  const result = load(closed.signal, (options) => post("/api/v1/audit/verify", null, options), report);
  result.ariaLive = "polite";
  const about = note("Each node checks its copy against signed checkpoints, and the copies are compared.");
  showDialog({ title: "Verify the audit log", content: [about, result] })
    .addEventListener("close", () => closed.abort());
}

/**
 * @param {Schemas["replica.Report"]} found
 * @param {() => unknown} again
 * @returns {Content}
 */
function report(found, again) {
  const [problems, skipped, losses] = [found.problems ?? [], found.skipped ?? [], found.losses ?? []];
  const open = losses.filter((loss) => !loss.accepted_by);
  return [
    found.intact && banner("good", "The audit log is intact",
      h("p", null, `${count(found.entries, "entry")} checked at ${list(found.checked ?? [])}.`)),
    problems.length > 0 && banner("bad", "The audit log is damaged or was altered",
      bullets(problems.map(({ node, what }) => sentence(`Node ${node}: ${what}`))),
      h("p", null, "Tell your security officer, and keep these nodes' disks as they are until the cause is known.")),
    losses.length > 0 && banner(open.length > 0 ? "bad" : "neutral",
      open.length > 0 ? "Records were lost, and an admin must explain why" : "Earlier losses were explained",
      bullets(losses.map(lossText)),
      open.length > 0 && may("admin")
        && button("Explain the loss", async () => await accept(open) && again(), { kind: "small" })),
    skipped.length > 0 && banner("warn", `${count(skipped.length, "node")} could not be checked`,
      bullets(skipped.map(({ node, why }) => sentence(`Node ${node}: ${why}`)))),
  ];
}

/**
 * @param {Loss} loss
 * @returns {string}
 */
function lossText(loss) {
  const explanation = loss.accepted_by ? ` Explained by ${loss.accepted_by}: ${loss.reason}` : "";
  return sentence(`${moment(loss.time)}, node ${loss.node}: ${loss.what}`) + explanation;
}

/**
 * @param {Loss[]} losses
 * @returns {Promise<boolean>}
 */
function accept(losses) {
  return confirmChange({
    title: "Accept the loss of audit records?",
    effect: () => ({
      content: [h("p", null, "These losses stay on record with your reason, and no longer fail the verification:"),
        bullets(losses.map(lossText))],
    }),
    verb: "Accept the loss",
    apply: (reason) => post("/api/v1/audit/accept", { reason }, { reason }),
  });
}

/**
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function logRetention(signal) {
  return load(signal, (options) => get("/api/v1/audit/retention", options), ({ years }, reload) => row(
    note(`Records are kept for ${count(years, "year")}. Times are in this browser's time zone.`),
    may("admin") && button("Change the period", async () => await setYears(years) && reload(), { kind: "small" })));
}

/**
 * @param {number} present
 * @returns {Promise<boolean>}
 */
function setYears(present) {
  const years = input({ type: "number", required: true, min: 1, max: 200, value: present });
  return confirmChange({
    title: "Change how long audit records are kept",
    effect: () => ({
      content: field("Years", years, "Every node removes older records within six hours. They cannot be brought back."),
    }),
    verb: "Save",
    apply: (reason) => put("/api/v1/audit/retention", { years: years.valueAsNumber }, { reason }),
  });
}
