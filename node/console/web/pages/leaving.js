// The part of a dialog that says whose studies leave the archive, and lets the sender choose what leaves.

import { post } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { field, select } from "../lib/form.js";
import { count, dicomDate } from "../lib/format.js";
import { load } from "../lib/load.js";
import { banner, facts } from "../lib/ui.js";
import { nameOf, patientKey, patientLabel } from "./curation/shared.js";

/** @import {Body, Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */

/** @typedef {Schemas["batch.Preview"]} Preview */

/** @type {[string, string][]} */
export const contents = [
  ["images", "Images only"], ["final", "Images and final reports"],
  ["current", "Everything but replaced reports"], ["all", "Everything"],
];
const seriesShownMax = 8;

/**
 * @param {Body<"/api/v1/dry-run/batches", "post">} request the action and its studies
 * @param {{named?: boolean}} [options] named if the dialog names the patient itself
 * @returns {{content: Content, menu: HTMLSelectElement, close: () => void}} call close when the dialog ends
 */
export function leavingFields(request, { named } = {}) {
  const open = new AbortController();
  const menu = select(contents, request.action === "share" || request.disc ? "final" : "current");
  const region = load(open.signal,
    (options) => post("/api/v1/dry-run/batches", { ...request, content: menu.value }, options),
    (preview) => [!named && whose(preview), what(preview)]);
  menu.addEventListener("change", () => region.reload());
  return { content: [field("Content", menu), region], menu, close: () => open.abort() };
}

/**
 * @param {Preview} preview
 * @returns {Content}
 */
function whose({ patients, partial, named }) {
  const people = (named ?? []).map((p) => [nameOf(p.patient_name), dicomDate(p.birth_date),
    p.patient_id && `ID ${patientLabel(patientKey(p.patient_id, p.issuer))}`].filter(Boolean).join(" · "));
  if (patients === 1 && !partial) return facts([["Patient", people[0]]]);
  return banner("warn", `These studies belong to ${partial ? "at least " : ""}${count(patients, "patient")}`,
    people.map((person) => h("p", null, person)), patients > people.length && h("p", null, "And others."));
}

/**
 * @param {Preview} preview
 * @returns {Content} nothing for many studies
 */
function what({ series }) {
  if (!series?.length) return null;
  const names = (/** @type {NonNullable<Preview["series"]>} */ some) => {
    const all = some.map(({ description, modality, replaced }) =>
      `${replaced ? "Replaced: " : ""}${(description || modality).replace(/^Replaced: /, "")}`);
    return all.length > seriesShownMax ? [...all.slice(0, seriesShownMax), `${all.length - seriesShownMax} more`] : all;
  };
  const images = series.filter((s) => s.leaves && s.images).reduce((sum, s) => sum + s.instances, 0);
  const included = [images > 0 ? count(images, "image") : "", ...names(series.filter((s) => s.leaves && !s.images))].filter(Boolean);
  const lines = (/** @type {string[]} */ texts) => texts.map((text) => h("div", null, text));
  const left = names(series.filter((s) => !s.leaves));
  return facts([["The recipient gets", included.length > 0 ? lines(included) : "Nothing"], ["Left out", left.length > 0 && lines(left)]]);
}
