// Shows the studies of an opened link, one at a time, in the console's light viewer.

import { send, url } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { field, select } from "../lib/form.js";
import { dicomDate, moment, personName } from "../lib/format.js";
import { language, t, tn } from "../lib/language.js";
import { load } from "../lib/load.js";
import { banner, empty, note, pageHeader } from "../lib/ui.js";
import { partBanners } from "../pages/study/caution.js";
import { fetchStudy, offers, text } from "../pages/study/dicomweb.js";
import { saveLink } from "../pages/study/documents.js";
import { seriesBrowser, successive } from "../pages/study/series.js";
import { ohifButton } from "./viewer.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Dataset} from "../pages/study/dicomweb.js" */
/** @import {Opened} from "./session.js" */

/**
 * @param {Opened} link
 * @param {AbortSignal} signal
 * @returns {Content}
 */
export function studiesView(link, signal) {
  offers.downloads = link.download;
  const shown = h("div");
  const nextSignal = successive(signal);
  /** @param {string} uid */
  const choose = (uid) => fill(shown, studyView(link, uid, nextSignal()));
  choose(link.studies[0]);
  return [
    link.studies.length > 1 && load(signal, searchAll, (found) => chooser(link, found, choose)),
    shown,
    link.held_back > 0 && banner("warn",
      tn(link.held_back, "{{count}} file could not be shared", "{{count}} files could not be shared"),
      h("p", null, t("Files that may show the patient's identity in an image or a document are left out."))),
    h("footer", { class: "stack tight" },
      link.deidentified && note(t("These images are de-identified. Names and IDs are replaced, and dates may differ.")),
      note(t("This link works until {{time}}. The archive records each visit.", { time: moment(link.expires) }))),
  ];
}

/**
 * @param {import("../lib/load.js").Fetching} options
 * @returns {Promise<Dataset[]>} the link's studies, since a link finds no others
 */
async function searchAll(options) {
  const response = await send("GET", "/dicom-web/studies", null,
    { ...options, query: { includefield: "StudyDescription" }, headers: { Accept: "application/dicom+json" } });
  return response.status === 204 ? [] : response.json();
}

/**
 * @param {Dataset | undefined} study
 * @returns {string[]} what was examined, and when
 */
function subject(study) {
  return [text(study, "00081030") || text(study, "00080061"), dicomDate(text(study, "00080020"))].filter(Boolean);
}

/**
 * @param {Opened} link
 * @param {Dataset[]} found
 * @param {(uid: string) => void} choose
 * @returns {HTMLElement}
 */
function chooser(link, found, choose) {
  const byUID = new Map(found.map((study) => [text(study, "0020000D"), study]));
  const severalPatients = new Set(found.map((study) => text(study, "00100020"))).size > 1;
  /** @type {HTMLSelectElement} */
  const menu = select(link.studies.map((uid, i) => {
    const study = byUID.get(uid);
    const words = [severalPatients && personName(text(study, "00100010")), ...subject(study)].filter(Boolean);
    return [uid, `${i + 1}. ${words.join(" · ") || t("Study")}`];
  }), link.studies[0], { onchange: () => choose(menu.value) });
  return h("div", { class: "filters" }, field(t("Study ({{number}} are shared)", { number: link.studies.length }), menu),
    link.download && saveLink(t("Download all"), url("/zip", { query: { language } }), ""));
}

/**
 * @param {Opened} link
 * @param {string} uid
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function studyView(link, uid, signal) {
  return load(signal, (options) => fetchStudy(uid, options), ({ study, series, ...is }) => {
    if (!study || series.length === 0) {
      return [pageHeader(t("Shared images")), partBanners(series, is), empty(t("This study has nothing to show"),
        t("Its files could not be shared, or they are no longer in the archive. Ask the sender."))];
    }
    const name = personName(text(study, "00100010")) || t("Unnamed patient");
    const born = dicomDate(text(study, "00100030"));
    return [
      pageHeader(name, {
        lead: [born && t("Born {{date}}", { date: born }), ...subject(study)].filter(Boolean).join(" · "),
        actions: [
          ohifButton(uid),
          link.download && saveLink(t("Download ZIP"), url("/zip", { query: { study: uid, language } }), ""),
        ],
      }),
      is.resent && banner("warn", t("These images may be corrected"), h("p", null, t("The hospital has a newer version to check."))),
      partBanners(series, is),
      seriesBrowser(series, name, signal),
    ];
  });
}
