// Lists the studies that lack announced images, and lets a curator accept them.

import { get, post } from "../../lib/api.js";
import { confirmChange } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { button, card, empty, note, row, table, toast } from "../../lib/ui.js";
import { inServerPages, patientCell, studyLink } from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @typedef {Schemas["curate.IncompleteStudy"]} Incomplete */

/**
 * @param {AbortSignal} signal
 * @returns {import("../../lib/dom.js").Content}
 */
export function incompleteStudies(signal) {
  const reload = () => Promise.all([studies.reload(), devices.reload()]);
  /** @type {import("../../lib/load.js").Region} */
  const studies = inServerPages(signal, "/api/v1/incomplete", (page) => studyTable(page, reload),
    empty("No study lacks images", "A study appears here if a device announces an image that does not arrive."));
  /** @type {import("../../lib/load.js").Region} */
  const devices = load(signal, (options) => get("/api/v1/incomplete/excused", options), (titles) => !!titles?.length &&
    card({ title: "Excused devices" }, table("Excused devices", titles, [
      { title: "Device", cell: (title) => title },
      {
        title: "End", hideTitle: true, class: "end",
        cell: (title) => button("Count its announcements…", () => excuse(title, false, reload), { kind: "small" }),
      },
    ])));
  return [studies, devices];
}

/**
 * @param {Incomplete[]} studies
 * @param {() => unknown} reload
 * @returns {import("../../lib/dom.js").Content}
 */
function studyTable(studies, reload) {
  return [
    studies.length > 1 && row(button(`Accept these ${count(studies.length, "study", "studies")}…`, () => accept(studies, reload))),
    table("Incomplete studies", studies, [
      { title: "Patient", cell: ({ summary }) => patientCell(summary) },
      { title: "Study", cell: ({ summary }) => [studyLink(summary), summary.accession && note(summary.accession)] },
      { title: "Missing", cell: ({ missing }) => count(missing, "image") },
      { title: "Announced by", cell: ({ devices }) => devices?.join(", ") },
      {
        title: "Decide", hideTitle: true, class: "end",
        cell: (study) => row(button("Accept…", () => accept([study], reload), { kind: "small" }),
          study.devices?.map((title) => button(`Excuse ${title}…`, () => excuse(title, true, reload), { kind: "small" }))),
      },
    ]),
  ];
}

/**
 * @param {Incomplete[]} studies
 * @param {() => unknown} reload
 */
async function accept(studies, reload) {
  const images = count(studies.reduce((sum, { missing }) => sum + missing, 0), "missing image");
  if (await confirmChange({
    title: `Accept ${count(studies.length, "study", "studies")} as complete?`, verb: "Accept as complete",
    effect: () => ({
      content: h("p", null, `Readers will no longer be told about ${images}. You cannot undo this. `,
        "An image that arrives later is still stored."),
    }),
    apply: async (reason) =>
      report(await post("/api/v1/incomplete/accept", { studies: studies.map(({ summary }) => summary.study) }, { reason })),
  })) await reload();
}

/**
 * @param {string} device an AE title
 * @param {boolean} excused
 * @param {() => unknown} reload
 */
async function excuse(device, excused, reload) {
  if (await confirmChange({
    title: excused ? `Excuse ${device}?` : `Count the announcements of ${device}?`,
    verb: excused ? "Excuse the device" : "Count them", undoable: !excused,
    effect: () => ({
      content: h("p", null, excused
        ? "Do this if the device announces images that it never sends. Its incomplete studies are accepted as complete. " +
          "If one of its images gets lost from now on, readers may not be told."
        : "A study will be incomplete again if an image that the device announces does not arrive. Accepted studies stay accepted."),
    }),
    apply: async (reason) => report(await post("/api/v1/incomplete/excused", { device, excused }, { reason })),
  })) await reload();
}

/** @param {Schemas["curate.Accepted"]} accepted */
function report({ studies }) {
  if (studies > 0) toast(`Accepted ${count(studies, "study", "studies")} as complete.`);
}
