// The page of one study: its series with a viewer, its attributes, and how safely it is stored.

import { get, post, url } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { dicomDate, dicomTime, personName } from "../lib/format.js";
import { t, tn } from "../lib/language.js";
import { load } from "../lib/load.js";
import { ohifURL } from "../lib/ohif.js";
import { href, patientHref } from "../lib/route.js";
import { access, may } from "../lib/session.js";
import { banner, card, empty, facts, linkButton, note, pageHeader, row, withTools } from "../lib/ui.js";
import { fineActions } from "./bulk/fine.js";
import { programButtons } from "./buttons.js";
import { studyActions } from "./curation.js";
import { deidentifiedButton } from "./deidentify/download.js";
import { addDocumentButton } from "./import/document.js";
import { studyLabels } from "./labels.js";
import { shareButton } from "./share/create.js";
import { cautionBanner, partBanners } from "./study/caution.js";
import { fetchStudy, text } from "./study/dicomweb.js";
import { saveLink } from "./study/documents.js";
import { sendButton } from "./study/send.js";
import { keyImageButton } from "./keyimage.js";
import { seriesBrowser, seriesName, skipToViewer, successive } from "./study/series.js";
import { storageView } from "./study/storage.js";
import { compareLink } from "./studyline.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Dataset, Series} from "./study/dicomweb.js" */

const priorsMax = 200;
const back = { label: t("Studies"), href: href("/studies") };

/** @type {Record<string, string | undefined>} */
const sexes = { F: t("Female"), M: t("Male"), O: t("Other sex") };

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function studyPage({ params: { uid }, signal }) {
  if (!/^[\w.-]+$/.test(uid)) return [pageHeader(t("Study"), { back }), notFound()];
  const nextSignal = successive(signal);
  const placeholder = pageHeader(t("Study"), { back });
  return [placeholder, load(signal, (options) => fetchStudy(uid, options), ({ study, series, ...is }, reload) => {
    const showing = nextSignal();
    placeholder.remove();
    if (!study) return [pageHeader(t("Study"), { back }), hiddenStudy(uid, showing, reload)];
    return [
      may("retrieve") && series.length > 0 && skipToViewer(),
      header(uid, study, series, reload, showing),
      is.doubted && cautionBanner(t("The patient of this study is in question"),
        t("The study may be another person's. Quality control says why.")),
      series.some((one) => one.stray) && cautionBanner(t("Some images name another patient"), t("Their series are marked.")),
      is.resent && cautionBanner(t("A newer version of this study waits"),
        t("A device has changed or rejected images of this study. You see the earlier version.")),
      partBanners(series, is),
      text(study, "00080056") === "UNAVAILABLE" && banner("bad", t("Images of this study are unavailable here"),
        h("p", null, t("They are stored on nodes that this node cannot reach now. Use another site, or try again later."))),
      may("retrieve") && series.length > 0 && seriesBrowser(series, patientName(study), showing,
        (one, image) => [keyImageButton(image, reload), fineActions({ study: uid, patient: patientName(study), series: one, image }, reload)]),
      h("div", { class: "grid study-cards" },
        card({ title: t("About this study") }, about(study, series), studyLabels(uid, showing),
          actions(uid, study, series, reload)),
        card({ title: t("Where it is stored") }, load(showing, (options) => fetchReport(uid, options), storageView))),
    ];
  })];
}

/**
 * @param {string} uid
 * @param {import("../lib/api.js").Options} options
 */
function fetchReport(uid, options) {
  return get("/api/v1/studies/{uid}", { ...options, path: { uid } });
}

/**
 * @param {Dataset} study
 * @returns {string}
 */
function patientName(study) {
  return personName(text(study, "00100010")) || t("Unnamed patient");
}

/**
 * @param {Dataset} study
 * @returns {string}
 */
function performed(study) {
  return [dicomDate(text(study, "00080020")), dicomTime(text(study, "00080030"))].filter(Boolean).join(", ");
}

/**
 * @param {string} uid
 * @param {Dataset} study
 * @param {Series[]} series
 * @param {() => Promise<void>} reload
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function header(uid, study, series, reload, signal) {
  const [id, issuer, born] = ["00100020", "00100021", "00100030"].map((tag) => text(study, tag));
  const sex = sexes[text(study, "00100040")];
  const person = [id && t("ID {{id}}", { id: issuer ? `${id} (${issuer})` : id }),
    born && t("Born {{date}}", { date: dicomDate(born) }), sex];
  const subject = [text(study, "00081030") || text(study, "00080061"), performed(study)];
  /** @type {[string, string][]} */
  const summary = [[t("Patient"), patientName(study)], [t("Study"), subject.filter(Boolean).join(" · ")]];
  const head = pageHeader(patientName(study), {
    back,
    lead: [person, subject].map((words) => h("p", null, words.filter(Boolean).join(" · "))),
    actions: [may("retrieve") && [
      access.ohif && linkButton(t("Open in OHIF"), ohifURL(uid), { kind: "primary", icon: "external", newTab: true }),
      access.ohif && id && compareButton(uid, id, issuer, signal),
      programButtons(uid, signal),
    ]],
  });
  return withTools(head,
    id && linkButton(t("Patient timeline"), patientHref(id, issuer), { icon: "person" }),
    shareButton(uid, series, summary),
    sendButton(uid, summary),
    addDocumentButton({ study: uid }, summary, reload),
    may("retrieve") && [
      saveLink(t("Download ZIP"), url("/api/v1/studies/{uid}/files", { path: { uid }, query: { content: "current" } }), ""),
      deidentifiedButton(uid),
    ]);
}

/**
 * @param {string} uid
 * @param {string} id the Patient ID
 * @param {string} issuer
 * @param {AbortSignal} signal
 * @returns {HTMLElement} a place that gets the button once the earlier studies are known
 */
function compareButton(uid, id, issuer, signal) {
  const place = h("span", { hidden: true });
  post("/api/v1/search/list", { patient_id: id, limit: priorsMax }, { signal }).then(({ studies }) => {
    const own = studies?.filter((s) => s.patient_id === id && s.issuer === issuer) ?? [];
    const current = own.find((s) => s.study === uid);
    const leftOut = current?.doubted ? 0 : own.filter((s) => s !== current && (s.doubted || s.mixed)).length;
    place.replaceWith(compareLink(current, own) || "", leftOut === 0 ? "" : note(tn(leftOut,
      "{{count}} study under this ID is in question, and is not offered for comparison.",
      "{{count}} studies under this ID are in question, and are not offered for comparison.")));
  }, () => place.remove()); // the patient's page shows the error
  return place;
}

/**
 * @param {Dataset} study
 * @param {Series[]} series
 * @returns {HTMLElement}
 */
function about(study, series) {
  return facts([
    [t("Description"), text(study, "00081030")],
    [t("Date"), performed(study)],
    [t("Modality"), text(study, "00080061")],
    [t("Accession number"), text(study, "00080050")],
    [t("Referred by"), personName(text(study, "00080090"))],
    [t("Institution"), text(study, "00080080")],
    [t("Content"), tn(series.length, "{{count}} series", "{{count}} series")],
    [t("Study UID"), h("span", { class: "mono" }, text(study, "0020000D"))],
  ]);
}

/**
 * @param {string} uid
 * @param {Dataset | undefined} study
 * @param {Series[]} series
 * @param {() => Promise<void>} reload
 * @returns {Content}
 */
function actions(uid, study, series, reload) {
  const buttons = row(studyActions({
    study: uid,
    patientID: text(study, "00100020"),
    issuer: text(study, "00100021"),
    series: series.map((one) => ({
      uid: one.uid,
      label: `${seriesName(one)} (${one.modality}, ${tn(one.size, "{{count}} file", "{{count}} files")})`,
    })),
  }, reload));
  return buttons.hasChildNodes() && buttons;
}

/**
 * Explains a study that a search does not find. It may still be stored, with all its files rejected.
 * @param {string} uid
 * @param {AbortSignal} signal
 * @param {() => Promise<void>} reload
 * @returns {HTMLElement}
 */
function hiddenStudy(uid, signal, reload) {
  /** @param {import("../lib/api.js").RequestError} error */
  const absent = (error) => ([400, 403, 404].includes(error.status) ? null : Promise.reject(error));
  return load(signal, (options) => fetchReport(uid, options).catch(absent), (report) => {
    if (!report?.versions?.length) return notFound();
    return [
      banner("warn", t("This study is hidden"),
        h("p", null, t("Its files were rejected or have expired. They are still stored, but no search finds them.")),
        actions(uid, undefined, [], reload)),
      card({ title: t("Where it is stored") }, storageView(report)),
    ];
  });
}

/** @returns {HTMLElement} */
function notFound() {
  return empty(t("This study was not found"),
    t("It may have been deleted or moved, or it is outside what your role may see."),
    linkButton(t("Search for studies"), back.href));
}
