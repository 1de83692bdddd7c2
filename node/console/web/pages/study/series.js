// The list of a study's series, beside the series that the user chose.

import { url } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { select } from "../../lib/form.js";
import { dicomTime } from "../../lib/format.js";
import { icon } from "../../lib/icons.js";
import { reportName, t, tn } from "../../lib/language.js";
import { load } from "../../lib/load.js";
import { here, keepQuery } from "../../lib/route.js";
import { badge, banner, button, empty, note, row } from "../../lib/ui.js";
import { downloadURL, fetchInstances, offers } from "./dicomweb.js";
import { documentView, kindOf, saveLink } from "./documents.js";
import { stackOfFrames, stackOfImages } from "./frames.js";
import { keyImagesView } from "./keyimages.js";
import { hasKnownOrder } from "./order.js";
import { isSlide, slideParts } from "./slides.js";
import { showTags } from "./tags.js";
import { Viewer } from "./viewer.js";
import { waveformView } from "./waveform.js";

/** @import {Content} from "../../lib/dom.js" */
/** @import {Instance, Series} from "./dicomweb.js" */
/** @import {Stack} from "./frames.js" */
/** @import {Labels} from "./viewer.js" */

/**
 * What is shown at one time: a stack of images, or one document or video.
 * @typedef {{label: string, first: Instance, stack?: Stack, unordered?: boolean}} Part
 */

/**
 * More buttons for a series. The function image returns the shown instance, and its frame from 1.
 * @typedef {(series: Series, image: () => Instance & {frame?: number}) => Content} Actions
 */

/** @type {Record<string, string | undefined>} the modalities whose series have no thumbnail */
const withoutImages = {
  SR: t("Report"), DOC: t("Document"), KO: t("Key images"), PR: t("Presentation state"), ECG: t("ECG"), HD: t("Haemodynamics"),
  EPS: t("Electrophysiology"), AU: t("Audio"), RTSTRUCT: t("Structure set"), RTPLAN: t("Treatment plan"),
  RTRECORD: t("Treatment record"), REG: t("Registration"), M3D: t("3D model"), ANN: t("Annotations"), RWV: t("Value map"),
  EEG: "EEG", EMG: "EMG", EOG: "EOG", RESP: t("Respiration"),
};

const kindNames = {
  image: t("Clip"), picture: t("Picture"), video: t("Video"), report: t("Report"), pdf: "PDF", file: t("Document"),
  other: t("Object"), keys: t("Selection"), waveform: t("Waveform"),
};

/**
 * @param {Series} series
 * @returns {string}
 */
export function seriesName(series) {
  return reportName(series.description) || withoutImages[series.modality]
    || t("Series {{number}}", { number: series.number }).trim();
}

/**
 * @param {Series[]} all at least one
 * @param {string} patient the name that the viewer shows on the image
 * @param {AbortSignal} signal
 * @param {Actions} [actions]
 * @returns {HTMLElement}
 */
export function seriesBrowser(all, patient, signal, actions) {
  const images = all.filter((series) => !withoutImages[series.modality]);
  const reports = all.filter((series) => series.report).sort(newestFirst);
  const replaced = all.filter((series) => series.replacedBy).sort(newestFirst);
  const others = [
    ...reports.filter((series) => !series.replacedBy),
    ...all.filter((series) => withoutImages[series.modality] && !series.report && !series.replacedBy),
  ];
  const pane = h("section", { class: "card study-pane", tabindex: -1, "aria-label": t("Chosen series") });
  const tiles = new Map(all.map((series) => [series, tile(series, () => {
    keepQuery({ series: series.uid });
    choose(series);
  })]));
  const nextSignal = successive(signal);

  /** @param {Series} chosen */
  function choose(chosen) {
    for (const [series, element] of tiles) element.ariaCurrent = series === chosen ? "true" : null;
    const showing = nextSignal();
    pane.replaceChildren(load(showing, (options) => fetchInstances(chosen, options),
      (instances) => [replacedNotice(chosen), seriesView(chosen, partsOf(instances), labelsOf, showing, actions)]));
  }

  /**
   * @param {Instance[]} shown key images may come from several series
   * @returns {Labels}
   */
  function labelsOf(shown) {
    /** @param {Instance} instance */
    const sourceOf = ({ path }) => all.find((series) => path.startsWith(`${series.path}/`));
    const sources = shown.map(sourceOf);
    return {
      patient: sources.some((series) => series?.stray) ? t("Patient in question") : patient,
      isCT: sources.every((series) => series?.modality === "CT"),
      series(instance) {
        const source = sourceOf(instance);
        return source ? seriesName(source) : "";
      },
    };
  }

  /**
   * @param {Series} chosen
   * @returns {Content}
   */
  function replacedNotice(chosen) {
    const current = all.find((series) => series.uid === chosen.replacedBy);
    return replaced.includes(chosen) && banner("warn", t("This report was replaced and is no longer valid"),
      current && row(button(t("Show the current version"), () => {
        tiles.get(current)?.click();
        tiles.get(current)?.focus();
      })));
  }

  /** @type {(title: string, members: Series[]) => Content} */
  const group = (title, members) => members.length > 0 && h("div", null,
    h("h2", { class: "muted" }, title), h("ul", null, members.map((series) => h("li", null, tiles.get(series)))));

  choose(all.find((series) => series.uid === here().query.get("series")) ?? images[0] ?? others[0] ?? all[0]);
  return h("div", { class: "study-browser" },
    h("nav", { class: "study-series", "aria-label": t("Series") },
      group(t("Images"), images), group(t("Reports and other"), others), group(t("Replaced reports"), replaced)),
    pane);
}

/** @returns {HTMLElement} a button for the top of a page, which only the keyboard's focus reveals */
export function skipToViewer() {
  return button(t("Skip to the viewer"), () => {
    const target = document.querySelector(".viewer-stage") ?? document.querySelector(".study-pane");
    if (target instanceof HTMLElement) target.focus();
  }, { kind: "skip" });
}

/**
 * Orders versions of reports. Each has two series numbers: an odd one for its text, and the next
 * one for its documents.
 * @param {Series} a
 * @param {Series} b
 * @returns {number}
 */
function newestFirst(a, b) {
  return Math.ceil(Number(b.number) / 2) - Math.ceil(Number(a.number) / 2);
}

/**
 * @param {AbortSignal} signal
 * @returns {() => AbortSignal} each call aborts the signal that the previous call returned
 */
export function successive(signal) {
  let last = new AbortController();
  return () => {
    last.abort();
    last = new AbortController();
    return AbortSignal.any([signal, last.signal]);
  };
}

/**
 * @param {Series} series
 * @param {() => void} onclick
 * @returns {HTMLElement}
 */
function tile(series, onclick) {
  const picture = h("span", { class: "study-thumbnail" });
  picture.append(withoutImages[series.modality] ? icon("document") : h("img", {
    src: url(`${series.path}/thumbnail`), alt: "", loading: "lazy", onerror: () => fill(picture, icon("image")),
  }));
  const size = tn(series.size, "{{count}} file", "{{count}} files");
  // The time of an HL7 report's series is in UTC, so it would mislead beside the others.
  const place = [series.number && t("No. {{number}}", { number: series.number }), !series.report && dicomTime(series.time)];
  // Scanners join words with these signs, as in t2_tse_tra, so a line may end after one.
  const name = seriesName(series).split(/(?<=[_^/])/).map((word, i) => [i > 0 && h("wbr"), word]);
  const details = [[series.modality, size], place].map((words) => words.filter(Boolean).join(" · "));
  return h("button", { type: "button", class: "study-tile", title: seriesName(series), onclick }, picture,
    h("span", null,
      h("span", { class: "study-tile-name" }, name), " ",
      series.stray && [badge("warn", t("Other patient")), " "],
      details.map((line) => h("span", { class: "study-tile-line muted small" }, line))));
}

/**
 * Puts the single images of a series into one stack. Every other instance is a part of its own.
 * @param {Instance[]} all
 * @returns {Part[]}
 */
function partsOf(all) {
  const instances = all.filter((instance) => !isSlide(instance));
  /** @param {Instance} instance */
  const single = (instance) => kindOf(instance) === "image" && instance.frames === 1;
  const singles = instances.filter(single);
  /** @type {Part[]} */
  const parts = instances.filter((instance) => !single(instance)).map((first, i) => {
    const label = `${kindNames[kindOf(first)]} ${i + 1}`;
    if (kindOf(first) !== "image") return { label, first };
    return { label: `${label} (${tn(first.frames, "{{count}} frame", "{{count}} frames")})`, first, stack: stackOfFrames(first) };
  });
  if (singles.length > 0) {
    parts.unshift({
      label: tn(singles.length, "{{count}} image", "{{count}} images"), first: singles[0], stack: stackOfImages(singles),
      unordered: !hasKnownOrder(singles),
    });
  }
  return [...slideParts(all.filter(isSlide)), ...parts];
}

/**
 * @param {Series} series
 * @param {Part[]} parts
 * @param {(shown: Instance[]) => Labels} labelsOf
 * @param {AbortSignal} signal
 * @param {Actions} [actions]
 * @returns {Content}
 */
function seriesView(series, parts, labelsOf, signal, actions) {
  if (parts.length === 0) return empty(t("This series is empty"), t("It was moved or rejected just now. Reload the page."));
  const body = h("div", { class: "stack tight" });
  const nextSignal = successive(signal);
  let current = () => parts[0].first;
  // An import gives each file a series of its own.
  const original = parts[0].first.imported !== "" &&
    saveLink(t("Download original"), url(`${parts[0].first.path}/original`), "", "small quiet");

  /** @param {Part} part */
  function show({ first, stack, unordered }) {
    const showing = nextSignal();
    current = () => first;
    /** @type {(images: Stack, shown: Instance[]) => Content} */
    const view = (images, shown) => {
      const viewer = new Viewer(images, labelsOf(shown), showing);
      // Key images belong to other series, so this series' actions must not reach them.
      if (stack && !isSlide(first)) current = () => ({ ...viewer.instance, frame: stack.at(viewer.index).frame + 1 });
      const overview = isSlide(first) && t("An overview of the file's first focal plane and channel.");
      return [viewer.element, note(overview && [overview, " "], t("A compressed preview, not meant for diagnosis."))];
    };
    if (stack) fill(body, unordered && unorderedNotice(), view(stack, [first]));
    else if (kindOf(first) === "keys") fill(body, keyImagesView(first, view, showing));
    else if (kindOf(first) === "waveform") fill(body, waveformView(first, showing));
    else fill(body, documentView(first, showing));
  }

  /** @type {HTMLSelectElement} */
  const chooser = select(parts.map((part, i) => [String(i), part.label]), "0",
    { "aria-label": t("Part of the series"), onchange: () => show(parts[chooser.selectedIndex]) });
  show(parts[0]);
  return [
    h("div", { class: "row spread study-head" },
      row(h("h2", null, seriesName(series)), parts.length > 1 && chooser),
      row(button(t("DICOM tags"), () => showTags(current()), { kind: "small quiet", icon: "search" }),
        offers.downloads && [
          original,
          saveLink(t("Download series"), downloadURL(series.path, "application/zip"), "", "small quiet"),
        ],
        actions?.(series, () => current()))),
    series.stray && banner("warn", t("This series names another patient"),
      h("p", null, t("Some or all of its files do. The DICOM tags of each file say whom it names."))),
    body,
  ];
}

/** @returns {HTMLElement} */
function unorderedNotice() {
  return banner("warn", t("The order of these images is unknown"),
    h("p", null, t("They lack distinct numbers, and their positions are missing or could not be read."), " ",
      t("Reload the page to try again.")));
}
