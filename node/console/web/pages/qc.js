// Quality control: the open questions, and the studies that lack images or have rejected ones.

import { count } from "../lib/format.js";
import { href } from "../lib/route.js";
import { may } from "../lib/session.js";
import { button, empty, note, pageHeader, table, tabs } from "../lib/ui.js";
import { questionList } from "./curation/desk.js";
import { incompleteStudies } from "./curation/incomplete.js";
import { oldCopyReminder } from "./curation/oldcopies.js";
import { questionPage } from "./curation/question.js";
import { groundsOf, restoreStudy } from "./curation/reject.js";
import { inServerPages, patientCell, studyLink } from "./curation/shared.js";
import { uploadReminder } from "./import/reminder.js";

/** @import {Schemas} from "../lib/api.js" */

/** @type {import("../pages.js").Render} */
export default function render({ query, signal }) {
  const id = query.get("id");
  if (id) return questionPage(id, signal);
  const showsRejected = query.get("show") === "rejected";
  const showsIncomplete = query.get("show") === "incomplete";
  return [
    pageHeader("Quality control", {
      lead: showsRejected
        ? "Rejected images are hidden, not deleted. You can restore them here."
        : showsIncomplete
          ? "A device announced images for these studies that have not arrived. Every reader is told so."
          : "Osteon never overwrites an image. When two images conflict, it keeps both and asks you.",
    }),
    uploadReminder(signal),
    oldCopyReminder(signal),
    tabs([
      { label: "Questions", href: href("/qc"), current: !showsRejected && !showsIncomplete },
      { label: "Incomplete studies", href: href("/qc", { show: "incomplete" }), current: showsIncomplete },
      { label: "Rejected images", href: href("/qc", { show: "rejected" }), current: showsRejected },
    ]),
    showsRejected
      ? inServerPages(signal, "/api/v1/rejected", rejectedTable,
        empty("No images are rejected", "To reject images, open their study and choose Reject."))
      : showsIncomplete ? incompleteStudies(signal) : questionList(signal),
  ];
}

/**
 * @param {Schemas["curate.RejectedStudy"][]} studies
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function rejectedTable(studies, reload) {
  return table("Rejected images", studies, [
    { title: "Patient", cell: ({ summary }) => patientCell(summary) },
    { title: "Study", cell: ({ summary }) => [studyLink(summary), summary.accession && note(summary.accession)] },
    {
      title: "Rejected",
      cell: ({ summary, series }) => [
        count((series ?? []).reduce((sum, { instances }) => sum + instances, 0), "image"),
        note(summary.hidden ? "The whole study" : `In ${count(series?.length ?? 0, "series", "series")}`),
      ],
    },
    { title: "Rejected for", cell: ({ series }) => groundsOf(series ?? []) },
    may("restore") && {
      title: "Restore", hideTitle: true, class: "end",
      cell: ({ summary }) => button("Restore…", () => restoreStudy(summary.study, reload), { kind: "small" }),
    },
  ]);
}
