// The printable report of who has seen one patient's data.

import { get, post } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { field, input } from "../lib/form.js";
import { count, dicomDate, list, moment } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href, keepQuery, patientHref } from "../lib/route.js";
import { access, may } from "../lib/session.js";
import { badge, banner, button, card, empty, facts, note, pageHeader, table } from "../lib/ui.js";
import { midnight } from "./audit.js";
import { patientLabel } from "./curation/shared.js";
import { birthAndSex, patientName } from "./studyline.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */
/** @import {Visit} from "../lib/route.js" */

/** @typedef {Schemas["inquiry.Reader"]} Reader */
/** @typedef {{patient: string, from: string, to: string}} Question */
/** @typedef {Schemas["admin.accessReport"] & {person: string}} Report */

/** In the order in which a line names them. */
const deeds = Object.entries({
  viewed: "Viewed images or reports", downloaded: "Downloaded files", retrieved: "Viewed or downloaded files",
  sent: "Sent files", received: "Received files", shared: "Shared a link", changed: "Changed the record",
  previewed: "Saw thumbnails", listed: "Saw the name or study details", refused: "Was refused, or found nothing",
});

/** @type {Record<string, string>} */
const kinds = {
  link: "Shared link", ae: "Device", token: "Program with a token", destination: "Destination",
  anonymous: "Not signed in",
};

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function render({ query, signal }) {
  const patient = input({ value: query.get("patient"), required: true, placeholder: "4711 or 4711^^^ISSUER" });
  const [from, to] = ["from", "to"].map((name) => input({ type: "date", value: query.get(name), max: "9999-12-31" }));
  const read = () => ({ patient: patient.value.trim(), from: from.value, to: to.value });
  let question = read();
  const results = load(signal, (options) => fetchReport(question, options), (report) => (report
    ? reportView(report, question)
    : empty("No patient is chosen", "Enter a present or a former patient ID.")));
  const form = h("form", { class: "card filters" },
    field("Patient ID", patient), field("First day", from), field("Last day", to),
    h("button", { class: "button primary" }, "Show report"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    keepQuery(question = read());
    results.reload();
  });
  const [id, issuer] = question.patient.split("^^^");
  const back = may("query") && issuer !== undefined
    ? { label: "Patient", href: patientHref(id, issuer) } : { label: "Audit log", href: href("/audit") };
  return [
    pageHeader("Access report", {
      back, lead: "Who has seen this patient's data.", actions: button("Print", () => print(), { icon: "document" }),
    }),
    form, results,
  ];
}

/**
 * @param {Question} question
 * @param {Fetching} options
 * @returns {Promise<Report | null>}
 */
async function fetchReport({ patient, from, to }, options) {
  if (!patient) return null;
  const query = { patient, since: midnight(from, 0), until: midnight(to, 1) };
  const report = await get("/api/v1/audit/report", { ...options, query });
  return { ...report, person: may("query") ? await fetchPerson(report.ids?.[0] ?? "", options) : "" };
}

/**
 * @param {string} key
 * @param {Fetching} options
 * @returns {Promise<string>} the patient's name and date of birth, which the audit log lacks
 */
async function fetchPerson(key, options) {
  const [id, issuer = ""] = key.split("^^^");
  const { studies } = await post("/api/v1/search/list", { patient_id: id, limit: 100 }, options);
  const own = studies?.find((study) => study.issuer === issuer && !study.doubted);
  return own ? [patientName(own), birthAndSex(own)].filter(Boolean).join(" · ") : "";
}

/**
 * @param {Report} report
 * @param {Question} question
 * @returns {Content}
 */
function reportView({ ids, person, made, readers, incomplete }, { from, to }) {
  const [present, ...others] = (ids ?? []).map(patientLabel);
  const [first, last] = [from, to].map((date) => dicomDate(date.replaceAll("-", "")));
  return h("div", { class: "stack printable stacking" },
    incomplete && banner("warn", "This report may be incomplete", incomplete.map((gap) => h("p", null, gap))),
    card({}, facts([
      ["Patient", person], ["Patient ID", present], ["Other IDs", list(others)],
      ["Period", `From ${first || "the first record"} to ${last || "now"}`],
      ["Made", `${moment(made)}${access.name ? ` by ${access.name}` : ""}, at node ${access.node}`],
      ["Time zone", Intl.DateTimeFormat().resolvedOptions().timeZone],
    ])),
    readers?.length
      ? table("Readers", readers, [
        { title: "Who", cell: who }, { title: "What", cell: what }, { title: "When", class: "nowrap", cell: when },
      ])
      : empty("No access is on record", "The log has no reader of this patient in this period."),
    note("The report includes merged and linked IDs, and moved studies. ",
      "It cannot tell who saw a copy outside this archive."));
}

/**
 * @param {Reader} reader
 * @returns {Content}
 */
function who({ kind, name, note: remark, shared_by: sharer, through }) {
  const details = [
    kinds[kind], sharer && `made by ${sharer}`, remark && name, through && `Through ${list(through)}`,
  ];
  return [h("strong", null, remark || name || "Unknown"), note(details.filter(Boolean).join(" · "))];
}

/**
 * @param {Reader} reader
 * @returns {Content}
 */
function what({ did, studies, sends, emergencies }) {
  const all = deeds.filter(([deed]) => did?.includes(deed));
  // Whoever saw the images saw their thumbnails and the name too.
  const implied = did?.includes("viewed") ? ["previewed", "listed"] : ["listed"];
  const shown = all.filter(([deed], i) => i === 0 || !implied.includes(deed));
  const sent = Object.entries(sends ?? {}).map(([to, uids]) => `Sent to ${to}: ${count(uids?.length ?? 0, "study")}`);
  const details = [studies && count(studies.length, "study"), ...sent];
  return [
    h("div", null, shown.map(([, words]) => words).join(" · ")), note(details.filter(Boolean).join(" · ")),
    emergencies?.map((reason) => h("div", null, badge("warn", "Emergency"), " ", reason)),
  ];
}

/**
 * @param {Reader} reader
 * @returns {Content}
 */
function when({ first, last }) {
  return [h("div", null, moment(last)), moment(first) !== moment(last) && note(`First: ${moment(first)}`)];
}
