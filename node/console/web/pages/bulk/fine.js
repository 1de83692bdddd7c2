// The buttons that send one series, and that reject or move one image.

import { count } from "../../lib/format.js";
import { may } from "../../lib/session.js";
import { button } from "../../lib/ui.js";
import { moveImage } from "../curation/move.js";
import { rejectImage } from "../curation/reject.js";
import { sendStudy } from "../study/send.js";

/** @import {Content} from "../../lib/dom.js" */
/** @import {Instance, Series} from "../study/dicomweb.js" */

/** @type {Record<string, string | undefined>} by modality */
const nouns = { KO: "selection", PR: "presentation state", SR: "report", DOC: "document", ECG: "recording" };

/**
 * @typedef {object} ImageTarget
 * @property {string} study
 * @property {string} series
 * @property {string} instance
 * @property {string} label says in words which image it is
 */

/**
 * @param {{study: string, patient: string, series: Series, image: () => Instance}} shown image returns the one on screen
 * @param {() => unknown} reload called after a change
 * @returns {Content}
 */
export function fineActions({ study, patient, series, image }, reload) {
  const name = [series.number && `Series ${series.number}`, series.description || series.modality].filter(Boolean).join(", ");
  // Under key images, the buttons act on the selection and not on the picture that it shows.
  const noun = nouns[series.modality] ?? "image";
  /** @returns {ImageTarget} */
  const target = () => {
    const { path, number, frames } = image();
    return {
      study, series: series.uid, instance: decodeURIComponent(path.slice(path.lastIndexOf("/") + 1)),
      label: `${number ? `Instance ${number}` : `The ${noun} on screen`}${frames > 1 ? ` with all ${frames} frames` : ""} (${name})`,
    };
  };
  const sendSeries = () => sendStudy(study, [["Patient", patient], ["Only", name], ["Content", count(series.size, "object")]], series.uid);
  return [
    may("send") && button("Send series…", sendSeries, { kind: "small" }),
    may("curate") && button(`Move ${noun}…`, () => moveImage(target(), reload), { kind: "small" }),
    may("reject") && button(`Reject ${noun}…`, () => rejectImage(target(), reload), { kind: "small" }),
  ];
}
