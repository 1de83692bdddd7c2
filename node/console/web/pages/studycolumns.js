// The columns of the study list. The browser remembers which of them the user has chosen.

import { formDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { choice } from "../lib/form.js";
import { ago, dicomDate, dicomTime, number, personName } from "../lib/format.js";
import { patientHref } from "../lib/route.js";
import { access, may } from "../lib/session.js";
import { button, note, row } from "../lib/ui.js";
import { birthAndSex, cautionBadges, marks, modalityBadges, patientName, studyLink, viewLink } from "./studyline.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Column} from "../lib/ui.js" */
/** @import {View} from "./studies.js" */
/** @import {Study} from "./studyline.js" */

/**
 * @typedef {object} Offer
 * @property {string} title
 * @property {string} [order] the order after the first click on the title
 * @property {string} [class]
 * @property {(study: Study, shown: string[], sort: string) => Content} cell
 */

const storageKey = "osteon-columns";
const fixed = ["Patient", "Study"];
const isWide = matchMedia("(min-width: 1241px)").matches;
const usual = [...fixed, "Patient ID", "Date", "Modality", "Accession", ...isWide ? ["Images"] : []];

/** @type {(main: Content, remark: string | false) => Content} */
const twoLines = (main, remark) => [main, remark && note(remark)];
/** @type {(study: Study, prefix: string) => string} */
const arrival = (study, prefix) => (study.awaited ? "Not copied yet" : prefix + ago(study.received));

/** @type {Offer[]} */
const offers = [
  { title: "Patient", order: "patient", class: "patient wraps", cell: (s) => twoLines(patientLink(s), birthAndSex(s)) },
  { title: "Patient ID", order: "id", class: "code", cell: (s) => twoLines(s.patient_id, s.issuer) },
  {
    title: "Date", order: "-date", class: "nowrap",
    cell: (s, shown, sort) => twoLines(dicomDate(s.date) || "No date",
      sort.endsWith("received") && !shown.includes("Received") ? arrival(s, "Received ") : dicomTime(s.time)),
  },
  {
    title: "Study", order: "description", class: "study-name wraps",
    cell: (s, shown) => [
      twoLines([studyLink(s), cautionBadges(s)], !shown.includes("Institution") && s.institution), marks(s),
    ],
  },
  { title: "Modality", order: "modality", cell: modalityBadges },
  { title: "Accession", order: "accession", class: "code", cell: (s) => s.accession },
  { title: "Referrer", order: "referrer", class: "wraps", cell: (s) => personName(s.referrer) },
  { title: "Institution", order: "institution", class: "wraps", cell: (s) => s.institution },
  { title: "Device", class: "wraps", cell: (s) => s.devices },
  { title: "Received", order: "-received", class: "nowrap", cell: (s) => arrival(s, "") },
  { title: "Series", class: "end", cell: (s) => number(s.series) },
  { title: "Images", order: "-instances", class: "end", cell: (s) => number(s.instances - (s.notes ?? 0)) },
];

/** @returns {string[]} the titles of the chosen columns */
function chosen() {
  return [...fixed, ...localStorage.getItem(storageKey)?.split(",") ?? usual];
}

/**
 * @param {string} sort
 * @returns {boolean} whether a column has this order, or its reverse
 */
export function isOrder(sort) {
  return offers.some(({ order }) => order === sort || order === reverse(sort));
}

/** @type {(order: string) => string} */
const reverse = (order) => (order.startsWith("-") ? order.slice(1) : `-${order}`);

/**
 * @param {View} view
 * @returns {(Column<Study> | false)[]}
 */
export function columns(view) {
  const shown = chosen();
  /** @type {(offer: Offer) => Column<Study>} */
  const column = (offer) => ({
    ...head(view, offer), class: offer.class, cell: (study) => offer.cell(study, shown, view.sort),
  });
  return [
    ...offers.filter(({ title }) => shown.includes(title)).map(column),
    Boolean(access.ohif) && may("retrieve") && { title: "Viewer", hideTitle: true, class: "end", cell: viewLink },
  ];
}

/** @returns {Promise<boolean>} whether the user has made a new choice */
export function chooseColumns() {
  const boxes = offers.map(({ title }) => h("input", { type: "checkbox", value: title, disabled: fixed.includes(title) }));
  /** @type {(titles: string[]) => void} */
  const tick = (titles) => boxes.forEach((box) => (box.checked = titles.includes(box.value)));
  tick(chosen());
  return formDialog({
    title: "Columns", verb: "Apply",
    content: [
      h("div", { class: "column-choices" }, boxes.map((box) => choice(box.value, box))),
      row(button("Reset", () => tick(usual), { kind: "small" }), note("This browser remembers your choice.")),
    ],
    submit: () => localStorage.setItem(storageKey, boxes.filter((box) => box.checked).map((box) => box.value).join()),
  });
}

/**
 * @param {Study} study
 * @returns {Content} the name, as a link to the timeline unless the study has no patient ID
 */
function patientLink(study) {
  if (!study.patient_id) return patientName(study);
  return h("a", { href: patientHref(study.patient_id, study.issuer) }, patientName(study));
}

/**
 * Returns the head of a column. A click sorts by it, and a second click reverses the order.
 * @param {View} view
 * @param {Offer} offer
 * @returns {Pick<Column<Study>, "title" | "sorted">}
 */
function head(view, { title, order }) {
  if (!order) return { title };
  const onclick = () => view.go(view.sort === order ? reverse(order) : order, 1);
  const direction = view.sort.startsWith("-") ? "descending" : "ascending";
  return {
    title: h("button", { type: "button", class: "sort", onclick }, title),
    sorted: [order, reverse(order)].includes(view.sort) ? direction : undefined,
  };
}
