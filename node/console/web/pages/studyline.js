// The parts of a study that the study list and a patient's timeline both show.

import { h } from "../lib/dom.js";
import { dicomDate, personName } from "../lib/format.js";
import { compareURL, ohifURL } from "../lib/ohif.js";
import { studyHref } from "../lib/route.js";
import { access, may } from "../lib/session.js";
import { badge, linkButton } from "../lib/ui.js";
import { labelChip } from "./labels.js";

/** @import {Answer} from "../lib/api.js" */

/** @typedef {Answer<"/api/v1/search/list", "post">} Page */
/** @typedef {NonNullable<Page["studies"]>[number]} Study */

/** @type {Record<string, string>} */
const sexes = { F: "female", M: "male", O: "other sex" };

// Studies of only these modalities have no image for a viewer.
const documents = ["SR", "DOC", "KO", "PR"];

/**
 * @param {Study} study
 * @returns {string}
 */
export function patientName(study) {
  return personName(study.patient_name) || "No name";
}

/**
 * @param {Study} study
 * @returns {string} such as "31 Jan 1970, female"
 */
export function birthAndSex(study) {
  return [dicomDate(study.birth_date), sexes[study.sex]].filter(Boolean).join(", ");
}

/**
 * @param {Study} study
 * @returns {string[]}
 */
export function modalities(study) {
  return study.modalities.split("/").filter(Boolean);
}

/**
 * @param {Study} study
 * @returns {HTMLElement}
 */
export function modalityBadges(study) {
  return h("span", { class: "modalities" }, modalities(study).map((code) => badge("neutral", code)));
}

/**
 * @param {Study} study
 * @returns {import("../lib/dom.js").Content} marks if the study is in question, or images are missing or out of reach
 */
export function cautionBadges({ doubted, mixed, unavailable, resent, missing }) {
  return [doubted && [" ", badge("warn", "Patient in question")], mixed && [" ", badge("warn", "Names two patients")],
    resent && [" ", badge("warn", "Newer version waits")], !!missing && [" ", badge("warn", "Incomplete")],
    unavailable && [" ", badge("bad", "Unavailable")]];
}

/**
 * @param {Study} study
 * @returns {import("../lib/dom.js").Content} the mark for a report, and the labels
 */
export function marks({ has_report: hasReport, draft, labels }) {
  return (hasReport || labels) && h("div", { class: "labels" },
    hasReport && (draft ? badge("neutral", "Preliminary report") : badge("good", "Has a report")),
    labels?.split(",").map((name) => labelChip(name)));
}

/**
 * @param {Study} study
 * @returns {HTMLAnchorElement}
 */
export function studyLink(study) {
  return h("a", { href: studyHref(study.study), "data-key": study.study }, study.description || "No description");
}

/**
 * @param {Study} study
 * @returns {HTMLElement | false} a link that opens the study in OHIF, if the node and the role allow it
 */
export function viewLink(study) {
  const onlyDocuments = study.modalities !== "" && modalities(study).every((code) => documents.includes(code));
  return Boolean(access.ohif) && may("retrieve") && !onlyDocuments && linkButton("View", ohifURL(study.study), {
    kind: "small", newTab: true, name: `View ${study.description || "the study"} of ${patientName(study)} in OHIF`,
  });
}

/**
 * Chooses the latest earlier study of a shared modality, or else of any. Neither may be in question,
 * or have a placeholder as its Patient ID.
 * @param {Study | undefined} study
 * @param {Study[]} all the studies of its patient
 * @returns {HTMLElement | false} a link that opens both side by side in OHIF
 */
export function compareLink(study, all) {
  const imaged = (/** @type {Study} */ s) => modalities(s).filter((code) => !documents.includes(code));
  const isSound = (/** @type {Study} */ s) => !s.doubted && !s.mixed && !s.placeholder && s.date !== "" && imaged(s).length > 0;
  if (!study || !isSound(study) || !access.ohif || !may("retrieve")) return false;
  const time = (/** @type {Study} */ s) => s.date + s.time;
  const earlier = all.filter((s) => isSound(s) && time(s) < time(study)).sort((a, b) => time(b).localeCompare(time(a)));
  const prior = earlier.find((s) => imaged(s).some((code) => imaged(study).includes(code))) ?? earlier.at(0);
  return prior !== undefined && linkButton(`Compare with ${imaged(prior)[0]} of ${dicomDate(prior.date)}`,
    compareURL(study.study, prior.study), { icon: "external", newTab: true });
}
