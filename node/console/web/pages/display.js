// Opens the studies that a link from the health record names (IHE Invoke Image Display). One study
// opens in the viewer. Several studies, or any doubt about the patient, give a list.

import { post } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { dicomDate } from "../lib/format.js";
import { t, tn } from "../lib/language.js";
import { load } from "../lib/load.js";
import { href, patientHref, studyHref } from "../lib/route.js";
import { access } from "../lib/session.js";
import { banner, card, empty, linkButton, note, pageHeader, table } from "../lib/ui.js";
import { cautionBanner, staleBanner } from "./study/caution.js";
import { birthAndSex, cautionBadges, modalityBadges, patientName, studyLink, viewLink } from "./studyline.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Render} from "../pages.js" */
/** @import {Study} from "./studyline.js" */

const title = t("Images from the record");

/** @type {Render} */
export default function display({ query, signal }) {
  const link = query.get("link");
  if (!link) {
    return [pageHeader(title), nothing(t("This link names no images"), t("Open the images from the health record again."))];
  }
  return [pageHeader(title), load(signal, (options) => post("/api/v1/search/display", { query: link }, options), (found) => {
    const studies = found.studies ?? [];
    if (studies.length === 0 && !found.doubted) {
      return [found.stale && staleBanner(), nothing(t("No images were found"), access.limited
        ? t("They may not have arrived yet, or they are outside what your role may see.")
        : t("They may not have arrived yet, or they are filed under another number."))];
    }
    const isCertain = !found.ambiguous && !found.doubted && !studies.some((s) => s.doubted || s.mixed);
    if (studies.length === 1 && isCertain && found.missing === 0) {
      open(studies[0]);
      return note(t("Opening the viewer…"));
    }
    return [
      found.stale && staleBanner(),
      found.ambiguous && banner("warn", t("Check that you choose the right patient"),
        h("p", null, t("The link does not identify one patient. Different hospitals can use the same number."))),
      Boolean(found.doubted) && cautionBanner(tn(found.doubted ?? 0, "Not listed: {{count}} study under this ID",
        "Not listed: {{count}} studies under this ID"),
        t("The patient is in question. The study list still has the images.")),
      found.missing > 0 && banner("warn", tn(found.missing, "{{count}} study of this link could not be found",
        "{{count}} studies of this link could not be found")),
      [...byPatient(studies)].map(([timeline, own]) => patientCard(timeline, own)),
    ];
  })];
}

/**
 * Replaces this page, so that the Back button leads to the record.
 * @param {Study} study
 * @returns {void}
 */
function open(study) {
  const viewer = viewLink(study);
  location.replace((viewer && viewer.getAttribute("href")) || studyHref(study.study));
}

/**
 * @param {Study[]} studies
 * @returns {Map<string, Study[]>} the studies by the address of their patient's timeline
 */
function byPatient(studies) {
  /** @type {Map<string, Study[]>} */
  const patients = new Map();
  for (const study of studies) {
    const key = study.patient_id && !study.doubted ? patientHref(study.patient_id, study.issuer) : studyHref(study.study);
    patients.set(key, [...patients.get(key) ?? [], study]);
  }
  return patients;
}

/**
 * @param {string} timeline
 * @param {Study[]} studies of one patient, newest first
 * @returns {Content}
 */
function patientCard(timeline, studies) {
  const [latest] = studies;
  const id = latest.patient_id && (latest.issuer
    ? t("Patient ID {{id}}, issued by {{issuer}}", { id: latest.patient_id, issuer: latest.issuer })
    : t("Patient ID {{id}}, no issuer", { id: latest.patient_id }));
  return card({ title: patientName(latest) },
    h("p", null, [birthAndSex(latest), id].filter(Boolean).join(" · "),
      id && !latest.doubted && [" · ", h("a", { href: timeline }, t("Timeline"))]),
    table(t("Studies of {{patient}}. {{id}}", { patient: patientName(latest), id }), studies, [
      { title: t("Date"), cell: (study) => dicomDate(study.date) },
      { title: t("Study"), cell: (study) => [studyLink(study), cautionBadges(study)] },
      { title: t("Modality"), cell: modalityBadges },
      { title: t("Accession"), cell: (study) => study.accession },
      { title: t("Viewer"), cell: (study) => viewLink(study) || linkButton(t("Open"),
        studyHref(study.study), { kind: "small" }) },
    ]));
}

/**
 * @param {string} heading
 * @param {string} advice
 * @returns {Content}
 */
function nothing(heading, advice) {
  return card({}, empty(heading, advice, linkButton(t("Search the studies"), href("/studies"))));
}
