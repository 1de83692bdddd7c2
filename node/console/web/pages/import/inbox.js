// Lists the uploads that wait for a curator, and discards them.

import { get, remove } from "../../lib/api.js";
import { confirmChange } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { ago, bytes, day, moment } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { href } from "../../lib/route.js";
import { badge, button, card, facts, note, table, toast } from "../../lib/ui.js";
import { inPages, patientLabel } from "../curation/shared.js";

/** @typedef {NonNullable<import("../../lib/api.js").Answer<"/api/v1/uploads", "get">>[number]} Upload */

/** @type {Record<string, [import("../../lib/ui.js").Tone, string]>} */
const states = {
  arriving: ["neutral", "Unfinished"], waiting: ["info", "Waiting"], importing: ["neutral", "Being imported"],
  missing: ["bad", "Files missing"],
};

/**
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function inbox(signal) {
  const review = (/** @type {Upload} */ upload) => href("/import", { upload: upload.id });
  return load(signal, (options) => get("/api/v1/uploads", options), (uploads) =>
    uploads && card({ title: "Sent through upload links" }, uploads.length === 0 ? note("No upload is waiting.")
      : inPages(uploads, (page) => table("Uploads", page, [
        { title: "Upload", class: "wraps", cell: (u) =>
          [h("a", { href: review(u) }, u.name), note(`${bytes(u.bytes)}, ID ${u.id}`)] },
        { title: "State", cell: (u) => [
          badge(...states[u.state]), " ", u.erased && badge("warn", "Delays an erasure"),
          u.expires && note(`kept until ${day(u.expires)}`),
        ] },
        { title: "Link", class: "wraps", cell: (u) => [u.note, note(`by ${u.creator}`)] },
        { title: "Arrived", class: "nowrap", cell: (u) => ago(u.arrived) },
      ], { href: review }))));
}

/**
 * @param {Upload} upload
 * @returns {HTMLElement}
 */
export function uploadFacts(upload) {
  return facts([
    ["Upload", `${upload.name} (${bytes(upload.bytes)})`],
    ["Arrived", moment(upload.arrived)],
    ["Link", [upload.note, `by ${upload.creator}`].filter(Boolean).join(", ")],
    ["Expected for", upload.patient && patientLabel(upload.patient)],
    ["Sender's message", upload.message && h("p", { class: "upload-message" }, upload.message)],
  ]);
}

/**
 * @param {Upload} upload
 * @returns {HTMLElement}
 */
export function discardButton(upload) {
  return button("Discard…", async () => {
    const done = await confirmChange({
      title: "Discard this upload?",
      verb: "Discard",
      effect: () => ({ content: [uploadFacts(upload),
        h("p", null, "The upload is deleted for good. Files that were imported stay. The sender is not told.")] }),
      apply: (reason) => remove("/api/v1/uploads/{id}", { path: { id: upload.id }, reason }),
    });
    if (!done) return;
    toast("The upload is discarded.");
    location.href = href("/import");
  }, { kind: "danger" });
}
