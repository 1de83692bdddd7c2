// A patient's timeline. A patient is an ID together with its issuer. Other records that may be the
// same person are pointed to, but their studies are never mixed in.

import { post } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, dicomDate, dicomTime, list } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href, patientHref } from "../lib/route.js";
import { access, may } from "../lib/session.js";
import { banner, card, empty, linkButton, note, pageHeader, row, table } from "../lib/ui.js";
import { patientActions } from "./curation.js";
import { birthAndSex, modalityBadges, patientName, studyLink, viewLink } from "./studyline.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Study} from "./studyline.js" */

/**
 * @typedef {object} Found
 * @property {Study[]} own the patient's studies, newest first
 * @property {Study[]} others the studies with the same ID from other issuers
 * @property {boolean} cut the ID has more studies than the node lists
 */

const pageSize = 1000;
const back = { label: "Studies", href: href("/studies") };

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function patient({ query, signal }) {
  const [id, issuer] = [query.get("id") ?? "", query.get("issuer") ?? ""];
  if (!id) {
    return [pageHeader("Patient", { back }), card({}, empty("No patient is chosen",
      "Find a study, and click the patient's name.", linkButton("Search the studies", href("/studies"))))];
  }
  return load(signal, (options) => fetchStudies(id, issuer, options), ({ own, others, cut }, reload) => {
    if (own.length === 0) return [pageHeader(`Patient ${id}`, { back }), unknown(id, issuer), sameID(others)];
    const actions = patientActions({ patientID: id, issuer, name: own[0].patient_name }, reload);
    return [
      pageHeader(patientName(own[0]), { back, lead: identity(own[0]), actions }),
      cut && banner("warn", "This timeline is not complete", h("p", null, "Search the study list by this patient ID.")),
      disagreement(own),
      card({ title: "Timeline" }, h("p", { class: "muted" }, summary(own)), timeline(own)),
      sameID(others),
      own[0].birth_date && load(signal, (options) => fetchNamesakes(own[0], options), namesakes),
    ];
  });
}

/**
 * @param {string} id
 * @param {string} issuer
 * @param {Fetching} options
 * @returns {Promise<Found>}
 */
async function fetchStudies(id, issuer, options) {
  /** @type {Map<string, Study>} */
  const byUID = new Map();
  for (let offset = 0; ; offset += pageSize) {
    const page = await post("/api/v1/search/list", { patient_id: id, offset, limit: pageSize }, options);
    for (const study of page.studies ?? []) byUID.set(study.study, study);
    if (page.total > offset + pageSize) continue;
    const all = [...byUID.values()];
    const own = all.filter((s) => s.issuer === issuer);
    return { own, others: all.filter((s) => s.issuer !== issuer), cut: page.partial };
  }
}

/**
 * @param {Study} latest
 * @param {Fetching} options
 * @returns {Promise<Study[]>} the studies under other IDs that have this name and date of birth
 */
async function fetchNamesakes(latest, options) {
  const name = latest.patient_name.split("=")[0].split(/[\^ ]+/).slice(0, 2).join(" ").slice(0, 64).trim();
  if (!name) return [];
  const page = await post("/api/v1/search/list", { name, text: latest.birth_date, limit: 100 }, options);
  return (page.similar ? [] : page.studies ?? [])
    .filter((s) => s.birth_date === latest.birth_date && s.patient_id && s.patient_id !== latest.patient_id);
}

/**
 * @param {Study} study
 * @returns {string}
 */
function identity(study) {
  const id = `Patient ID ${study.patient_id}${study.issuer && `, issued by ${study.issuer}`}`;
  return [`${study.birth_date && "Born "}${birthAndSex(study)}`, id].filter(Boolean).join(" · ");
}

/**
 * @param {string[]} values
 * @returns {string[]} each value once, without the empty one
 */
function distinct(values) {
  return [...new Set(values)].filter(Boolean);
}

/**
 * @param {Study[]} studies
 * @returns {string}
 */
function summary(studies) {
  const places = distinct(studies.map((study) => study.institution));
  const from = places.length > 3 ? count(places.length, "institution") : list(places);
  const limit = access.limited ? " Your role is limited, so the patient may have more." : "";
  return `${count(studies.length, "study")}${from && ` from ${from}`}.${limit}`;
}

/**
 * @param {Study[]} studies
 * @returns {Content} a warning if the studies may belong to different people
 */
function disagreement(studies) {
  const births = distinct(studies.map((study) => dicomDate(study.birth_date)));
  return births.length > 1 && banner("warn", "These studies give different dates of birth",
    h("p", null, `They say ${list(births)}. A study may be filed under the wrong patient. `,
      may("curate") ? "Open that study to move it." : "Tell a curator."));
}

/**
 * @param {Study[]} studies newest first
 * @returns {HTMLElement}
 */
function timeline(studies) {
  const yearOf = (/** @type {Study} */ study) => study.date.slice(0, "2024".length) || "No date";
  return h("div", { class: "timeline" }, distinct(studies.map(yearOf)).map((year) => [
    h("h3", null, year),
    h("ol", null, studies.filter((study) => yearOf(study) === year).map((study) => entry(study, studies[0]))),
  ]));
}

/**
 * @param {Study} study
 * @param {Study} latest the study whose name and date of birth head the page
 * @returns {HTMLElement}
 */
function entry(study, latest) {
  const otherBirth = study.birth_date && study.birth_date !== latest.birth_date;
  const differs = otherBirth || patientName(study).toLowerCase() !== patientName(latest).toLowerCase();
  const details = [
    study.institution, count(study.series, "series", "series"), count(study.instances, "image"),
    study.accession && `Accession ${study.accession}`,
  ];
  return h("li", null,
    h("div", { class: "timeline-date" }, dicomDate(study.date).replace(/ \d{4}$/, ""), note(dicomTime(study.time))),
    h("div", { class: "timeline-study" },
      row(studyLink(study), modalityBadges(study)),
      note(details.filter(Boolean).join(" · ")),
      differs && note(`Recorded as ${patientName(study)}${otherBirth ? `, born ${dicomDate(study.birth_date)}` : ""}`)),
    viewLink(study));
}

/**
 * @param {string} id
 * @param {string} issuer
 * @returns {HTMLElement}
 */
function unknown(id, issuer) {
  return card({}, empty(`No studies under this ID ${issuer ? `from ${issuer}` : "without an issuer"}`,
    "The patient may have been merged into another, or the studies are outside what your role may see.",
    row(linkButton("Search the studies", href("/studies", { q: id })),
      may("curate") && linkButton("See the corrections", href("/corrections")))));
}

/**
 * @param {Study[]} studies
 * @returns {Content}
 */
function sameID(studies) {
  return otherRecords("Same ID from another issuer", studies,
    "Each issuer numbers its patients by itself, so these may be other people. "
    + "Their studies are not in this timeline.");
}

/**
 * @param {Study[]} studies
 * @returns {Content}
 */
function namesakes(studies) {
  return otherRecords("Same name and date of birth", studies,
    "These records have another ID, but may be the same person. Their studies are not in this timeline.");
}

/**
 * @param {string} title
 * @param {Study[]} studies newest first
 * @param {string} explanation
 * @returns {Content} one line for each patient of the studies
 */
function otherRecords(title, studies, explanation) {
  /** @type {Map<string, Study>} */
  const patients = new Map();
  for (const study of studies) {
    const link = patientHref(study.patient_id, study.issuer);
    if (!patients.has(link)) patients.set(link, study);
  }
  return patients.size > 0 && card({ title }, h("p", { class: "muted" }, explanation), table(title, [...patients], [
    { title: "Patient", cell: ([link, study]) => h("a", { href: link }, patientName(study)) },
    { title: "Born", cell: ([, study]) => birthAndSex(study) },
    { title: "Patient ID", cell: ([, study]) => study.patient_id },
    { title: "Issuer", cell: ([, study]) => study.issuer || "None" },
    { title: "Latest study", cell: ([, study]) => dicomDate(study.date) },
  ], { href: ([link]) => link }));
}
