// Shows the archive's warnings about the open studies, above the images.

import { ohif } from "./images.js";
import { t, translated } from "./language.js";
import { dicomWeb } from "./session.js";

/** @type {() => [code: string, text: string][]} */
const cautions = () => [
  ["patient-in-question", t("The patient of this study is in question. Ask a curator.")],
  ["mixed-patients", t("Some images of this study name another patient. Ask a curator.")],
  ["newer-version-waits", t("A device has changed or rejected images of this study. You see the earlier version.")],
  ["images-missing", t("This study is incomplete. Some announced images have not arrived.")],
  ["incomplete", t("This study is incomplete. The old archive did not send all of its images.")],
  ["node-unheard", t("A part of the archive does not answer. The newest images of this study may be missing.")],
  ["patient-unchecked", t("The archive could not check whose study this is. Reload the page.")],
];

/** @typedef {{name: string, codes: string[], hasLeftOut: boolean}} Study */

/** @type {Map<string, Study>} the studies in the address, and the priors that were opened beside them */
const studies = new Map();
/** @type {string | undefined} */
let address;

/**
 * Asks the archive about a study, unless that was done already.
 * @param {string} uid
 * @returns {Study}
 */
function studyOf(uid) {
  return studies.get(uid) ?? ask(uid);
}

/**
 * @param {string} uid
 * @returns {Study} which gets its codes later
 */
function ask(uid) {
  /** @type {Study} */
  const study = { name: "", codes: [], hasLeftOut: false };
  studies.set(uid, study);
  fetch(`${dicomWeb}/studies/${encodeURIComponent(uid)}/series?limit=1`, { headers: { Accept: "application/dicom+json" } })
    .then(({ status, headers }) => [headers.get("Osteon-Warning"), status >= 500 && "patient-unchecked"].join(), () => "patient-unchecked")
    .then(async (codes) => {
      await translated;
      study.codes = codes.split(/, */);
    });
  return study;
}

/** Starts afresh if the address names other studies than before. */
function followAddress() {
  const now = new URLSearchParams(location.search).getAll("StudyInstanceUIDs").join(",");
  if (now === address) return;
  address = now;
  studies.clear();
  now.split(",").filter(Boolean).forEach(studyOf);
}

/** Brings the banner up to date. If several studies are open, each line names its study. */
export function showCautions() {
  followAddress();
  const all = [...studies.values()];
  const lines = all.flatMap(({ name, codes }) => {
    const text = cautions().filter(([code]) => codes.includes(code)).map(([, words]) => words).join(" ");
    return text ? [all.length > 1 && name ? `${name}: ${text}` : text] : [];
  });
  if (all.some(({ hasLeftOut }) => hasLeftOut)) {
    lines.push(t("A study under this ID is not listed, because it may be another person's."));
  }
  if (all.some(({ codes }) => codes.includes("stale"))) {
    lines.push(t("The archive is not up to date here. Recent changes at other sites may not be shown."));
  }
  const banner = /** @type {HTMLElement} */ (document.getElementById("caution"));
  const text = lines.join("\n");
  if (banner.textContent !== text) banner.textContent = text; // a screen reader speaks each change
}

/** @param {string} uid of a study whose list of priors lacks a study in question */
export function noteLeftOut(uid) {
  followAddress();
  const study = studies.get(uid);
  if (study) study.hasLeftOut = true;
}

/** Adds each study that OHIF loads, because the address does not name an opened prior. */
export function watchOpenedStudies() {
  const service = ohif.services.displaySetService;
  service.subscribe(service.EVENTS.DISPLAY_SETS_ADDED, (/** @type {{displaySetsAdded: any[]}} */ { displaySetsAdded }) => {
    followAddress();
    for (const { StudyInstanceUID: uid, instances } of displaySetsAdded.filter((set) => set.StudyInstanceUID)) {
      const { StudyDescription, StudyDate } = instances?.[0] ?? {};
      const date = String(StudyDate ?? "").replace(/^(\d{4})(\d\d)(\d\d)$/, "$1-$2-$3");
      studyOf(uid).name ||= [StudyDescription, date].filter(Boolean).join(", ");
    }
  });
}
