// Lists the studies that have expired by a day.

import { get, send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { field, input } from "../lib/form.js";
import { count, dicomDate, personName, today } from "../lib/format.js";
import { load } from "../lib/load.js";
import { keepQuery, studyHref } from "../lib/route.js";
import { badge, card, note, row, table } from "../lib/ui.js";
import { twoLines } from "./config-parts.js";
import { expiredMax } from "./retention-change.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching, Region} from "../lib/load.js" */
/** @import {Expired} from "./retention-change.js" */

/** @typedef {Expired & {name?: string, id?: string, description?: string, date?: string}} DueStudy */
/** @typedef {{day: string, total: number, first: DueStudy[]}} Due */

// The UIDs of the rows must fit into one URL.
const rowsMax = 50;

/**
 * @param {URLSearchParams} query
 * @param {AbortSignal} signal
 * @returns {{content: HTMLElement, region: Region}}
 */
export function dueStudies(query, signal) {
  const day = input({ type: "date", value: query.get("at") ?? today(), max: "9999-12-31" });
  const region = load(signal, (options) => fetchDue(day.value || today(), options), dueList);
  day.addEventListener("change", () => {
    keepQuery({ at: day.value });
    region.reload();
  });
  return { content: card({ title: "What is due" }, row(field("Expired by", day)), region), region };
}

/**
 * @param {string} day
 * @param {Fetching} options
 * @returns {Promise<Due>}
 */
async function fetchDue(day, options) {
  const all = await get("/api/v1/retention/due", { ...options, query: { at: day } }) ?? [];
  const first = all.toSorted((a, b) => a.until.localeCompare(b.until)).slice(0, rowsMax);
  // If the search fails, the rows show UIDs in place of names.
  return { day, total: all.length, first: await withNames(first, options).catch(() => first) };
}

/**
 * @param {Expired[]} studies
 * @param {Fetching} options
 * @returns {Promise<DueStudy[]>}
 */
async function withNames(studies, options) {
  if (studies.length === 0) return [];
  const query = { StudyInstanceUID: studies.map((e) => e.study).join(","), includefield: "StudyDescription" };
  const headers = { Accept: "application/dicom+json" };
  /** @type {Record<string, {Value?: any[]} | undefined>[]} */
  const found = await (await send("GET", "/dicom-web/studies", null, { ...options, query, headers })).json();
  return studies.map((expired) => {
    const match = found.find((study) => study["0020000D"]?.Value?.[0] === expired.study);
    const [name, id, description, date] = ["00100010", "00100020", "00081030", "00080020"]
      .map((tag) => match?.[tag]?.Value?.[0] ?? undefined);
    return { ...expired, name: personName(Object.values(name ?? {}).join("=")), id, description, date };
  });
}

/**
 * @param {Due} due
 * @returns {Content}
 */
function dueList({ day, total, first }) {
  if (total === 0) {
    return h("p", { class: "muted" }, `No study is due by ${dicomDate(day)}. Choose a later day to look ahead.`);
  }
  /** @param {DueStudy} e */
  const link = (e) => h("a", { href: studyHref(e.study) }, e.description || (e.id ? "No description" : e.study));
  return [
    h("p", null,
      h("strong", null, `${total >= expiredMax ? "At least " : ""}${count(total, "study")} by ${dicomDate(day)}.`),
      " An expired study is hidden within an hour, and deleted after 30 days. A hold prevents this."),
    table("Studies that are due", first, [
      { title: "Expires", class: "nowrap", cell: (e) => dicomDate(e.until.slice(0, "YYYY-MM-DD".length)) },
      { title: "Patient", cell: (e) => twoLines(e.name, e.id) },
      { title: "Study", cell: (e) => twoLines(link(e), dicomDate(e.date)) },
      { title: "Rule", cell: (e) => e.rule },
      { title: "Then", cell: (e) => (e.held ? badge("info", "Kept by a hold") : "Deleted") },
    ]),
    total > rowsMax && note(`The table shows ${rowsMax} of them. For more: osteon retention due --at ${day}`),
  ];
}
