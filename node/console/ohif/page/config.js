// Configures OHIF for the node that serves it.

import { compareExtension } from "./compare.js";
import { cornerItems, edgeLetters, pixelShape, shownAs } from "./images.js";
import { noteOverlays } from "./overlays.js";
import { afterFirstImage, guardedPane, notice, referredImage, showProblem, watchPanes } from "./panes.js";
import { checkDownload, save } from "./save.js";
import { byLink, checkAccess, dicomWeb, home, may, studyPage, viewerRoot, watchAccess } from "./session.js";

/**
 * @param {{request?: XMLHttpRequest}} [error] that of a slice does not tell its status
 * @returns {void}
 */
function requestFailed(error) {
  checkAccess();
  if (/\/(metadata|series)(\?|$)/.test(error?.request?.responseURL ?? "")) {
    showProblem(`Some series are missing: the archive answered with status ${error?.request?.status}. Reload the page.`);
  }
}

/**
 * Drops the priors that are in question or name two patients, and all priors of a study in
 * question or under a placeholder ID. If the node cannot tell, OHIF gets the error and lists no priors.
 * @template {{studyInstanceUid: string, mrn: string}} Study
 * @param {Study} current
 * @param {Study[]} studies those with the ID and the issuer of current
 * @returns {Promise<Study[]>}
 */
async function certainPriors(current, studies) {
  if (studies.length < 2 || byLink) return studies; // a link has no study in question
  const response = await fetch(new URL("api/v1/search/list", home), {
    method: "POST", headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ patient_id: current.mrn, limit: 1000 }),
  });
  if (!response.ok) throw new Error(`check the patient's earlier studies: status ${response.status}`);
  /** @type {{study: string, doubted?: boolean, mixed?: boolean, placeholder?: boolean}[]} */
  const listed = (await response.json()).studies ?? [];
  const certain = new Set(listed
    .filter(({ study, doubted, mixed, placeholder }) => !doubted && !placeholder && (!mixed || study === current.studyInstanceUid))
    .map(({ study }) => study));
  return certain.has(current.studyInstanceUid) ? studies.filter((s) => certain.has(s.studyInstanceUid)) : [current];
}

const cautions = [
  ["patient-in-question", "The patient of this study is in question. Ask a curator."],
  ["mixed-patients", "Some images of this study name another patient. Ask a curator."],
  ["newer-version-waits", "A device has sent this study again with changes. You see the earlier version."],
  ["images-missing", "This study is incomplete. Some announced images have not arrived."],
  ["patient-unchecked", "The archive could not check whose study this is. Reload the page."],
];
let warnedOf = "";

/**
 * Shows the archive's warnings about the open studies.
 * @returns {Promise<void>}
 */
async function warnOfPatient() {
  const studies = new URLSearchParams(location.search).getAll("StudyInstanceUIDs").join(",");
  if (studies === warnedOf) return;
  warnedOf = studies;
  const banner = /** @type {HTMLElement} */ (document.getElementById("caution"));
  banner.textContent = "";
  const warnings = await Promise.all(studies.split(",").filter(Boolean).map((uid) =>
    fetch(`${dicomWeb}/studies/${encodeURIComponent(uid)}/series?limit=1`, { headers: { Accept: "application/dicom+json" } })
      .then(({ status, headers }) => (status < 500 ? headers.get("Osteon-Warning") : "patient-unchecked"), () => "patient-unchecked")));
  if (studies !== warnedOf) return;
  banner.textContent = cautions.filter(([code]) => warnings.join().includes(code)).map(([, text]) => text).join(" ");
}

/**
 * Puts replaced reports last. OHIF orders reports by their time, which versions can share.
 * @template {{SeriesDescription?: string}} Series
 * @param {(a: Series, b: Series) => number} compare OHIF's own order
 * @returns {(a: Series, b: Series) => number}
 */
function replacedLast(compare) {
  const rank = (/** @type {Series} */ series) => Number(String(series.SeriesDescription).startsWith("Replaced: "));
  return (a, b) => rank(a) - rank(b) || compare(a, b);
}

/**
 * Names the hospital that has shared the study, in place of OHIF's logo.
 * @param {any} react
 * @returns {unknown} a React element
 */
function sender({ createElement: h }) {
  return h("span", { id: "sender", ref: nameSender });
}

/**
 * @param {HTMLElement | null} element null when React removes it
 * @returns {Promise<void>}
 */
async function nameSender(element) {
  if (!element) return;
  const letterhead = await fetch(new URL("letterhead", home)).then((answer) => answer.json()).catch(() => null);
  element.title = element.textContent = letterhead?.name || "Shared images";
}

console.time("scriptToView"); // OHIF ends this timer, and warns if it is missing
const config = {
  routerBasename: viewerRoot.pathname,
  extensions: [compareExtension],
  modes: [],
  customizationService: [{
    "ohif.tours": { $set: [] }, // the build removes the tour's library
    sortingCriteria: { $apply: replacedLast },
    "viewportOverlay.topRight": { $set: cornerItems },
  }],
  whiteLabeling: byLink ? { createLogoComponentFn: sender } : undefined,
  showStudyList: true,
  showPatientInfo: "visible",
  investigationalUseDialog: { option: "configure", days: 180 },
  showLoadingIndicator: true,
  showCPUFallbackMessage: true,
  showWarningMessageForCrossOrigin: false,
  strictZSpacingForVolumeViewport: true,
  groupEnabledModesFirst: true,
  maxNumberOfWebWorkers: 3,
  // A browser opens six HTTP/1.1 connections. Prefetching leaves one for the slice on the screen.
  maxNumRequests: { interaction: 100, thumbnail: 2, prefetch: 5 },
  httpErrorHandler: requestFailed,
  // The patches in cmd/ohifpack use these.
  returnToConsole: () => location.assign(studyPage()),
  exported: new WeakSet(), // objects that went to a file or the clipboard, and not to the archive
  afterFirstImage, certainPriors, checkDownload, edgeLetters, guardedPane, may, noteOverlays, notice, pixelShape,
  referredImage, save, shownAs, watchPanes,
  defaultDataSourceName: "osteon",
  dataSources: [{
    namespace: "@ohif/extension-default.dataSourcesModule.dicomweb",
    sourceName: "osteon",
    configuration: {
      friendlyName: "Osteon",
      name: "osteon",
      qidoRoot: dicomWeb,
      wadoRoot: dicomWeb,
      wadoUriRoot: dicomWeb,
      qidoSupportsIncludeField: true,
      supportsFuzzyMatching: true,
      supportsWildcard: true,
      enableStudyLazyLoad: true,
      imageRendering: "wadors",
      thumbnailRendering: "wadors",
      singlepart: "pdf,video",
      // The node may not know the address that the browser uses, so only the end of a bulk data
      // URI counts. OHIF keeps the transformed URI only if it begins with startsWith.
      bulkDataURI: {
        enabled: true,
        transform: (/** @type {string} */ uri) => uri.replace(/^.*\/studies\//, () => `${dicomWeb}/studies/`),
        startsWith: dicomWeb,
        prefixWith: dicomWeb,
      },
    },
  }],
};
// eslint-disable-next-line no-unsanitized/method -- OHIF names its own modules
const browserImportFunction = (/** @type {string} */ module) => import(module);
Object.assign(window, { PUBLIC_URL: viewerRoot.pathname, browserImportFunction, config });
watchAccess();
addEventListener("error", ({ target }) => {
  if (target instanceof HTMLScriptElement) showProblem("A part of the viewer could not be loaded. Reload the page.");
}, true);
setInterval(warnOfPatient, 250); // OHIF changes the address without an event
