// A patient's timeline. A patient is an ID together with its issuer. The timeline includes linked
// identities. Other records that may be the same person are pointed to, but never mixed in.

import { post } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, dicomDate, dicomTime, list } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href, patientHref } from "../lib/route.js";
import { access, may } from "../lib/session.js";
import { banner, button, card, empty, linkButton, note, pageHeader, row, table } from "../lib/ui.js";
import { patientButtons } from "./bulk/bar.js";
import { patientActions } from "./curation.js";
import { linkedIdentities, linkPatient } from "./curation/links.js";
import { idRefusal, patientKey, patientLabel } from "./curation/shared.js";
import { addDocumentButton } from "./import/document.js";
import { cautionBanner } from "./study/caution.js";
import { birthAndSex, cautionBadges, compareLink, modalityBadges, patientName, studyLink, viewLink } from "./studyline.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Identity} from "./curation/links.js" */
/** @import {Study} from "./studyline.js" */

/**
 * @typedef {object} Found
 * @property {Identity[]} identities the patient, and then the linked identities
 * @property {Study[]} all the studies of these identities, newest first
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
  const report = may("audit") && !idRefusal(id)
    && linkButton("Access report", href("/audit/report", { patient: patientKey(id, issuer) }), { icon: "eye" });
  return load(signal, (options) => fetchPatient(id, issuer, options), ({ identities, all, others, cut }, reload) => {
    if (all.length === 0) {
      return [pageHeader(`Patient ${id}`, { back, actions: report }), unknown(id, issuer),
        linkedIdentities(identities, reload), sameID(others)];
    }
    const certain = all.filter((study) => !study.doubted);
    const own = certain.find((study) => isOf(study, { id, issuer }));
    const nameless = { ...all[0], patient_name: "", birth_date: "", sex: "" };
    const head = own ?? { ...(certain[0] ?? nameless), patient_id: id, issuer };
    const actions = own ? patientActions({ patientID: id, issuer, name: own.patient_name }, reload) : [];
    if (may("curate") && identities.length > 0) actions.push(button("Link…", () => linkPatient(identities[0], reload)));
    const key = patientKey(id, issuer);
    const adding = own && !idRefusal(id)
      && addDocumentButton({ patient: key }, [["Patient", `${patientName(own)} · ${patientLabel(key)}`]], reload);
    if (adding) actions.unshift(adding);
    if (report) actions.push(report);
    const sound = certain.filter((study) => !study.mixed);
    const leaving = sound.length > 0 && !cut && row(patientButtons({
      studies: sound.map((s) => s.study),
      patients: Object.fromEntries(sound.map((s) => [s.study, { patient_id: s.patient_id, issuer: s.issuer }])),
    }), compareLink(sound[0], sound), sound.length < all.length && note(`These leave out ${count(all.length - sound.length, "study")} in question.`));
    const unlinked = (/** @type {Study[]} */ found) => found.filter((s) => !identities.some((i) => isOf(s, i)));
    return [
      pageHeader(certain.length > 0 ? patientName(head) : `Patient ${id}`, { back, lead: identity(head), actions }),
      cut && banner("warn", "This timeline is not complete", h("p", null, "Search the study list by this patient ID.")),
      certain.length < all.length
        && cautionBanner(`${count(all.length - certain.length, "study")} here may be another person's`),
      disagreement(certain),
      card({ title: "Timeline" }, h("p", { class: "muted" }, summary(all)), leaving, timeline(all, head)),
      linkedIdentities(identities, reload),
      sameID(others),
      head.birth_date && load(signal, (options) => fetchNamesakes(head, options), (s) => namesakes(unlinked(s))),
    ];
  });
}

/**
 * @param {Study} study
 * @param {{id: string, issuer: string}} patient
 * @returns {boolean}
 */
function isOf(study, { id, issuer }) {
  return study.patient_id === id && study.issuer === issuer;
}

/**
 * @param {string} id
 * @param {string} issuer
 * @param {Fetching} options
 * @returns {Promise<Found>}
 */
async function fetchPatient(id, issuer, options) {
  const identities = await fetchIdentities(id, issuer, options);
  const patients = [{ id, issuer }, ...identities];
  const pages = await Promise.all(distinct(patients.map((p) => p.id)).map((each) => fetchStudies(each, options)));
  const found = pages.flatMap((page) => page.studies);
  const all = found.filter((study) => patients.some((p) => isOf(study, p)));
  if (pages.length > 1) all.sort((a, b) => (b.date + b.time).localeCompare(a.date + a.time));
  const others = pages[0].studies.filter((study) => !patients.some((p) => isOf(study, p)));
  return { identities, all, others, cut: pages.some((page) => page.cut) };
}

/**
 * @param {string} id
 * @param {string} issuer
 * @param {Fetching} options
 * @returns {Promise<Identity[]>} none for a patient who was merged away, or whom the API cannot name
 */
async function fetchIdentities(id, issuer, options) {
  if (idRefusal(id)) return [];
  const { identities } = await post("/api/v1/search/links", { patient: patientKey(id, issuer) }, options)
    .catch((error) => {
      if (error.status !== 400) throw error;
      return { identities: [] }; // images can carry an ID that is not valid
    });
  return identities?.[0]?.id === id && identities[0].issuer === issuer ? identities : [];
}

/**
 * @param {string} id
 * @param {Fetching} options
 * @returns {Promise<{studies: Study[], cut: boolean}>} the studies with this ID, from any issuer
 */
async function fetchStudies(id, options) {
  /** @type {Map<string, Study>} */
  const byUID = new Map();
  for (let offset = 0; ; offset += pageSize) {
    const page = await post("/api/v1/search/list", { patient_id: id, offset, limit: pageSize }, options);
    for (const study of page.studies ?? []) byUID.set(study.study, study);
    if (page.total <= offset + pageSize) return { studies: [...byUID.values()], cut: page.partial };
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
 * @param {Study} head the study whose patient heads the page
 * @returns {HTMLElement}
 */
function timeline(studies, head) {
  const yearOf = (/** @type {Study} */ study) => study.date.slice(0, "2024".length) || "No date";
  return h("div", { class: "timeline" }, distinct(studies.map(yearOf)).map((year) => [
    h("h3", null, year),
    h("ol", null, studies.filter((study) => yearOf(study) === year).map((study) => entry(study, head))),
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
    study.institution, count(study.series, "series", "series"), count(study.instances - (study.notes ?? 0), "image"),
    study.accession && `Accession ${study.accession}`,
    !isOf(study, { id: latest.patient_id, issuer: latest.issuer })
      && `Linked ID ${patientLabel(patientKey(study.patient_id, study.issuer))}`,
  ];
  return h("li", null,
    h("div", { class: "timeline-date" }, dicomDate(study.date).replace(/ \d{4}$/, ""), note(dicomTime(study.time))),
    h("div", { class: "timeline-study" },
      row(studyLink(study), modalityBadges(study), cautionBadges(study)),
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
    if (!patients.has(link) || patients.get(link)?.doubted) patients.set(link, study);
  }
  return patients.size > 0 && card({ title }, h("p", { class: "muted" }, explanation), table(title, [...patients], [
    { title: "Patient", cell: ([link, study]) => [h("a", { href: link }, patientName(study)), cautionBadges(study)] },
    { title: "Born", cell: ([, study]) => birthAndSex(study) },
    { title: "Patient ID", cell: ([, study]) => study.patient_id },
    { title: "Issuer", cell: ([, study]) => study.issuer || "None" },
    { title: "Latest study", cell: ([, study]) => dicomDate(study.date) },
  ], { href: ([link]) => link }));
}
