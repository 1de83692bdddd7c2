// Lists the studies that are on hold.

import { h } from "../lib/dom.js";
import { moment } from "../lib/format.js";
import { may } from "../lib/session.js";
import { button, empty, note, pageHeader, table } from "../lib/ui.js";
import { placeHold, releaseButton } from "./curation/hold.js";
import { inServerPages, patientCell, studyLink } from "./curation/shared.js";

/** @import {Schemas} from "../lib/api.js" */

/** @type {import("../pages.js").Render} */
export default function render({ signal }) {
  const holds = inServerPages(signal, "/api/v1/holds", holdTable, empty("No study is on hold", may("hold")
    ? "Place a hold when a study must be kept, for example during a legal claim."
    : "Ask an admin to place a hold when a study must be kept, for example during a legal claim."));
  return [
    pageHeader("Holds", {
      lead: "While a study is on hold, neither a person nor a retention rule can delete it.",
      actions: may("hold") && button("Place a hold…", () => placeHold(null, holds.reload),
        { kind: "primary", icon: "lock" }),
    }),
    holds,
  ];
}

/**
 * @param {Schemas["curate.HeldStudy"][]} studies
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function holdTable(studies, reload) {
  const rows = studies.flatMap((held) => (held.holds ?? []).map((hold) => ({ held, hold })));
  return table("Holds", rows, [
    { title: "Patient", cell: ({ held }) => patientCell(held.summary) },
    { title: "Study", cell: ({ held }) =>
      [studyLink(held.summary), held.summary.hidden && note("Hidden from searches")] },
    { title: "Reason", class: "wraps", cell: ({ hold }) => hold.reason },
    { title: "Placed", cell: ({ hold }) => [h("div", { class: "nowrap" }, moment(hold.at)), note(hold.by)] },
    may("hold") && {
      title: "Release", hideTitle: true, class: "end", cell: ({ held, hold }) => releaseButton(held, hold, reload),
    },
  ]);
}
