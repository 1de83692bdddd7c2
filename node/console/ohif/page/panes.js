// Watches OHIF's panes. A pane that cannot show its object says so, and leaves the others working.

import { ohif, pixelShape } from "./images.js";
import { reportName, t, translated } from "./language.js";
import { overlayPainter } from "./overlays.js";
import { followImage } from "./pixels.js";
import { isGreySlide } from "./rendering.js";
import { dicomWeb, studyPage } from "./session.js";

const elsewhere = () => t("Open the study's page");

translated.then(() => {
  document.title = `${t("OHIF viewer")} · Osteon`;
  document.getElementById("starting")?.replaceChildren(t("Starting the viewer…"));
});

/**
 * Shows a message until the user dismisses it. OHIF's own messages go after two seconds.
 * @param {string} text empty to remove the message
 * @returns {void}
 */
export function showProblem(text) {
  const dismiss = Object.assign(document.createElement("button"), { textContent: t("Dismiss"), onclick: () => showProblem("") });
  document.getElementById("problem")?.replaceChildren(...(text ? [text, dismiss] : []));
}

/**
 * @param {any} react
 * @param {string} text
 * @param {string} [study]
 * @returns {unknown} a React element
 */
export function notice({ createElement: h }, text, study) {
  return h("div", { className: "not-shown", role: "alert" }, h("p", null, text), h("a", { href: studyPage(study) }, elsewhere()));
}

/** @type {unknown} */
let Pane;

/**
 * @param {any} react
 * @returns {unknown} the React component that surrounds each pane's content
 */
export function guardedPane(react) {
  return (Pane ??= class extends react.Component {
    state = { failed: false, shown: "" };

    static getDerivedStateFromError() {
      return { failed: true };
    }

    static getDerivedStateFromProps(/** @type {any} */ { wanted }, /** @type {any} */ { shown }) {
      return String(wanted) === shown ? null : { failed: false, shown: String(wanted) };
    }

    render() {
      const { content, wanted, ...props } = this.props;
      const service = ohif.services.displaySetService;
      /** @type {any[]} An empty pane speaks for the whole study. */
      const sets = wanted.length > 0 ? [service.getDisplaySetByUID(wanted[0])] : service.getActiveDisplaySets();
      const study = sets[0]?.StudyInstanceUID;
      if (this.state.failed) return notice(react, t("OHIF cannot show this object, because it cannot read its content."), study);
      if (study && sets.every((set) => set.unsupported || isGreySlide(set))) return notice(react, t("OHIF cannot show this kind of object."), study);
      if (wanted.length > 0 && sets[0]?.Modality === "SEG" && !sets[0].referencedDisplaySetInstanceUID) {
        return notice(react, t("OHIF shows a segmentation only on its images, which are not open."), study);
      }
      const h = react.createElement, pane = h(content, props);
      const title = wanted.length > 0 && ["SR", "DOC"].includes(sets[0]?.Modality) && sets[0].instance?.SeriesDescription;
      if (!title) return pane;
      // The description of a report has its status and its date.
      const kind = /^(Replaced|Preliminary|Cancelled)/.test(title) ? "report-title not-final" : "report-title";
      return h("div", { className: "report-pane" }, h("p", { className: kind }, reportName(title)), h("div", null, pane));
    }
  });
}

/**
 * @param {any} react
 * @param {any} item a content item of a report or of a key object selection
 * @returns {unknown} the image to which it refers, as a React element or as text
 */
export function referredImage({ createElement: h }, item) {
  const { ReferencedSOPInstanceUID: uid, ReferencedFrameNumber: frames } = [item.ReferencedSOPSequence].flat()[0] ?? {};
  /** @type {any[]} */
  const sets = ohif.services.displaySetService.getActiveDisplaySets();
  const image = sets.flatMap((set) => set.instances ?? []).find((instance) => instance.SOPInstanceUID === uid);
  if (!image) return t("An image that is not among the open series");
  const [study, series, instance, frame] = [image.StudyInstanceUID, image.SeriesInstanceUID, uid, [frames ?? 1].flat()[0]]
    .map(encodeURIComponent);
  const src = `${dicomWeb}/studies/${study}/series/${series}/instances/${instance}/frames/${frame}/rendered`;
  const number = image.InstanceNumber ?? null;
  const name = [
    image.SeriesDescription, number === null ? t("image without a number") : t("image {{number}}", { number }),
    frames && t("frame {{number}}", { number: String(frames) }),
  ];
  return h("span", { className: "referred" }, t("{{name}} (preview)", { name: name.filter(Boolean).join(", ") }),
    h("img", { src, style: { aspectRatio: `${image.Columns} / ${image.Rows * pixelShape(image)}` },
      alt: t("The preview is not available."), loading: "lazy" }));
}

/**
 * Has OHIF show the archive's rendering of a document, which is a PDF whatever the object claims.
 * @param {Record<string, string>} instance
 * @returns {object} in the form of OHIF's own loader
 */
export function renderedDocument({ StudyInstanceUID, SeriesInstanceUID, SOPInstanceUID }) {
  const [study, series, instance] = [StudyInstanceUID, SeriesInstanceUID, SOPInstanceUID].map(encodeURIComponent);
  const url = `${dicomWeb}/studies/${study}/series/${series}/instances/${instance}/rendered`;
  return { ok: true, url, documentType: { mimeType: "application/pdf", strategy: "object" }, revoke() {} };
}

/**
 * Covers the pane, which would otherwise stay black or keep the image before.
 * @param {HTMLElement} element
 * @param {{status?: number} | undefined} error
 * @returns {void}
 */
function coverFailedImage(element, error) {
  const textContent = error?.status === undefined ? t("OHIF cannot show this image: it could not be fetched or decoded.")
    : error.status ? t("OHIF cannot show this image: the archive answered with status {{status}}.", { status: error.status })
    : t("OHIF cannot show this image: the archive does not answer.");
  const cover = Object.assign(document.createElement("div"), { className: "not-shown", role: "alert" });
  cover.append(
    Object.assign(document.createElement("p"), { textContent }),
    Object.assign(document.createElement("a"), { href: studyPage(), textContent: elsewhere() }));
  element.querySelector(".not-shown")?.remove();
  element.append(cover);
}

/**
 * Call this once, when cornerstone has been loaded.
 * @returns {void}
 */
export function watchPanes() {
  const { eventTarget, EVENTS, getEnabledElement, getEnabledElements } = ohif.cornerstone;
  eventTarget.addEventListener(EVENTS.ELEMENT_ENABLED, (/** @type {CustomEvent} */ { detail: { element } }) => {
    const uncover = () => element.querySelector(".not-shown")?.remove();
    uncover();
    if (element.querySelector(".overlay-planes")) return;
    const layer = Object.assign(document.createElement("div"), { className: "overlay-planes" });
    const paint = overlayPainter(element.appendChild(layer));
    element.addEventListener(EVENTS.STACK_NEW_IMAGE, uncover);
    element.addEventListener(EVENTS.STACK_NEW_IMAGE, () => followImage(getEnabledElement(element)?.viewport));
    element.addEventListener(EVENTS.IMAGE_RENDERED, () => {
      const viewport = getEnabledElement(element)?.viewport;
      if (viewport) paint(viewport);
    });
  });
  eventTarget.addEventListener(EVENTS.IMAGE_LOAD_ERROR, (/** @type {CustomEvent} */ { detail: { imageId, error } }) => {
    for (const { viewport } of getEnabledElements().filter(Boolean)) {
      if (imageId && viewport.type === "stack" && viewport.getCurrentImageId() === imageId) coverFailedImage(viewport.element, error);
    }
  });
}
