// Configures OHIF for the node that serves it.

import { noteLeftOut, showCautions, watchOpenedStudies } from "./cautions.js";
import { compareExtension } from "./compare.js";
import { cornerItems, edgeLetters, ohif, shownAs } from "./images.js";
import { t } from "./language.js";
import { noteOverlays } from "./overlays.js";
import { guardedPane, notice, referredImage, renderedDocument, showProblem, watchPanes } from "./panes.js";
import { correctedMetadata, imageLoader } from "./pixels.js";
import { checkDownload, save } from "./save.js";
import { byLink, checkAccess, dicomWeb, home, may, studyPage, viewerRoot, watchAccess } from "./session.js";
import { useLanguage } from "./texts.js";

/**
 * @param {{request?: XMLHttpRequest}} [error] that of a slice does not tell its status
 * @returns {void}
 */
function requestFailed(error) {
  checkAccess();
  if (/\/(metadata|series)(\?|$)/.test(error?.request?.responseURL ?? "")) {
    showProblem(t("Some series are missing: the archive answered with status {{status}}. Reload the page.",
      { status: error?.request?.status }));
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
  if (!certain.has(current.studyInstanceUid)) return [current];
  const inQuestion = new Set(listed.filter(({ doubted, mixed }) => doubted || mixed).map(({ study }) => study));
  if (studies.some(({ studyInstanceUid: uid }) => !certain.has(uid) && inQuestion.has(uid))) noteLeftOut(current.studyInstanceUid);
  return studies.filter((s) => certain.has(s.studyInstanceUid));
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
  element.title = element.textContent = letterhead?.name || t("Shared images");
}

/** OHIF registers this extension after its own. */
const extension = {
  id: "osteon",
  preRegistration() {
    const { cornerstone, services } = ohif;
    cornerstone.metaData.addProvider(correctedMetadata, 20000);
    // Each further context would delay the first image.
    cornerstone.getConfiguration().rendering.webGlContextCount = 1;
    // The outer slices of a series often show only air, which looks like a viewer that has failed.
    const [{ viewportOptions }] = services.hangingProtocolService.getProtocolById("default").stages[0].viewports;
    viewportOptions.initialImageOptions.defaultValue = { preset: "middle" };
    watchPanes();
    watchOpenedStudies();
  },
};

// On a phone, the list of series would leave no room for the image.
const layout = { layoutInstance: { props: { leftPanelClosed: { $set: innerWidth < 700 } } } };

console.time("scriptToView"); // OHIF ends this timer, and warns if it is missing
const config = {
  routerBasename: viewerRoot.pathname,
  extensions: [extension, compareExtension],
  modes: [],
  modesConfiguration: { "@ohif/mode-longitudinal": { routes: { 0: layout } } },
  customizationService: [{
    "ohif.tours": { $set: [] }, // the build removes the tour's library
    sortingCriteria: { $apply: replacedLast },
    "viewportOverlay.topRight": { $apply: cornerItems },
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
      thumbnailRendering: "thumbnailDirect",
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

/** The patches in cmd/ohifpack use these. */
const hooks = {
  returnToConsole: () => location.assign(studyPage()),
  exported: new WeakSet(), // objects that went to a file or the clipboard, and not to the archive
  certainPriors, checkDownload, edgeLetters, guardedPane, imageLoader, may, noteOverlays, notice, referredImage,
  renderedDocument, save, shownAs,
};
// OHIF waits for a configuration that is a function, before it loads the parts that have texts.
const configure = () => useLanguage(ohif.config.i18n).then(() => config);
// eslint-disable-next-line no-unsanitized/method -- OHIF names its own modules
const browserImportFunction = (/** @type {string} */ module) => import(new URL(module.replace(/^\//, ""), viewerRoot).href);
Object.assign(window, { PUBLIC_URL: viewerRoot.pathname, browserImportFunction, config: Object.assign(configure, config, hooks) });
watchAccess();
addEventListener("error", ({ target }) => {
  if (target instanceof HTMLScriptElement) showProblem(t("A part of the viewer could not be loaded. Reload the page."));
}, true);
setInterval(showCautions, 250); // OHIF changes the address without an event
