// Shows audit records: a table, and the details of one record.

import { send } from "../lib/api.js";
import { showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { bytes, count, day, number, toDate } from "../lib/format.js";
import { href, studyHref } from "../lib/route.js";
import { may } from "../lib/session.js";
import { badge, button, facts, table } from "../lib/ui.js";
import { twoLines } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */

/** @typedef {Schemas["audit.Record"]} AuditRecord */
/** @typedef {Schemas["audit.Subject"]} Subject */

/** Describes operations. The routes of the admin API are added from the node's OpenAPI document. */
const operations = new Map(Object.entries({
  "C-STORE": "Store images", "STOW-RS": "Store images", "QIDO-RS": "Search for studies", "C-FIND": "Search",
  "WADO-RS": "View or download images", "WADO-URI": "View or download images", "C-GET": "Retrieve images",
  "C-MOVE": "Send images to a device", "N-ACTION": "Confirm that images are safe", MPPS: "Report an examination",
  "C-ECHO": "Test the connection", forward: "Forward a study", association: "Connect over DICOM", changes: "Follow the change feed",
  "GET worklist": "Read the worklist", "emergency access": "Begin emergency access",
}));
let knowsRoutes = false;

/** Describes a WADO request by its object. Older releases recorded none. */
const readForms = new Map(Object.entries({
  view: "View images or reports", download: "Download files", thumbnail: "See thumbnails",
  metadata: "Read the attributes of files",
}));

/** @type {Record<string, string>} */
const callerKinds = {
  person: "Person", token: "Token", ae: "Device", anonymous: "Not signed in", node: "Node", system: "Osteon",
};

/** @type {Record<string, string>} */
const doors = {
  dimse: "DICOM", dicomweb: "DICOMweb", api: "Console or admin API", socket: "Command line", share: "Shared link",
};

/**
 * Learns the summaries of the API's routes. Without them, a record shows its route.
 * @param {Fetching} options
 * @returns {Promise<void>}
 */
export async function learnRoutes(options) {
  if (knowsRoutes) return;
  /** @type {{paths: Record<string, Record<string, {summary?: string}>>} | null} */
  const api = await send("GET", "/api/v1/openapi.json", null, options).then((answer) => answer.json())
    .catch(() => null);
  for (const [path, methods] of Object.entries(api?.paths ?? {})) {
    for (const [method, { summary }] of Object.entries(methods)) {
      if (summary) operations.set(`${method.toUpperCase()} ${path.replace(/^\/api/, "")}`, summary.replace(/\.$/, ""));
    }
  }
  knowsRoutes = api !== null;
}

/**
 * @param {AuditRecord} r
 * @returns {string}
 */
export function operationOf(r) {
  const name = r.operation || r.action;
  return readFormOf(r) ?? operations.get(name) ?? capitalised(name);
}

/**
 * @param {AuditRecord} r
 * @returns {string | undefined}
 */
function readFormOf(r) {
  return r.operation?.startsWith("WADO-") ? readForms.get(r.object ?? "") : undefined;
}

/**
 * @param {AuditRecord} r
 * @param {string} [name] the record's user or object
 * @returns {string} the name, or the note of the link that it names
 */
function withNote(r, name = "") {
  return r.link_note && name.startsWith("link:") ? `Link “${r.link_note}”` : name;
}

/**
 * A record adds up the instances of its requests, so it may count one instance many times.
 * @param {AuditRecord} r
 * @returns {string}
 */
function amountOf(r) {
  if (r.instances === 0) return "";
  if (r.action !== "retrieve") return count(r.instances, r.action === "query" ? "result" : "instance");
  if (r.operation?.startsWith("WADO-") && r.object !== "download") return count(r.requests, "request");
  return count(r.instances, "file") + (r.requests > 1 ? ` in ${count(r.requests, "request")}, repeats included` : "");
}

/**
 * @param {string} text
 * @returns {string}
 */
function capitalised(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * @param {string} time
 * @returns {string} the time of day, with seconds
 */
function clock(time) {
  return toDate(time)?.toTimeString().slice(0, "14:05:09".length) ?? "";
}

/**
 * @param {AuditRecord[]} records
 * @returns {HTMLElement}
 */
export function recordTable(records) {
  /** @param {AuditRecord} r */
  const details = (r) => button("Details", () => showRecord(r), { kind: "small quiet" });
  return table("Audit records", records, [
    { title: "When", class: "nowrap", cell: (r) => twoLines(clock(r.time), day(r.time)) },
    { title: "Who", cell: (r) => twoLines(caller(r), r.from || doors[r.door ?? ""]) },
    { title: "What", class: "config-wrap", cell: what },
    { title: "Patient", cell: (r) => patients(r.subjects ?? []) },
    { title: "Result", cell: result },
    { title: "Details", hideTitle: true, class: "end", cell: details },
  ]);
}

/**
 * @param {AuditRecord} r
 * @returns {Content}
 */
function caller(r) {
  if (!r.user) return callerKinds[r.kind] ?? r.kind;
  return [h("a", { href: href("/audit", { user: r.user }) }, withNote(r, r.user)),
    r.on_behalf_of && ` for ${r.on_behalf_of}`];
}

/**
 * @param {AuditRecord} r
 * @returns {Content}
 */
function what(r) {
  const remarks = [!readFormOf(r) && withNote(r, r.object), amountOf(r),
    r.reason && `Reason: ${r.reason}`,
    r.emergency && `Emergency: ${r.emergency}`];
  return twoLines([operationOf(r), r.emergency && [" ", badge("warn", "Emergency")]], remarks.filter(Boolean)
    .join(" · "));
}

/**
 * @param {Subject} subject
 * @returns {Content}
 */
function patientLink({ patient, issuer }) {
  return patient && twoLines(h("a", { href: href("/audit", { patient, issuer }) }, patient), issuer);
}

/**
 * @param {Subject[]} subjects
 * @returns {Content}
 */
function patients(subjects) {
  const named = subjects.filter((subject) => subject.patient);
  const different = new Set(named.map(({ patient, issuer }) => JSON.stringify([patient, issuer]))).size;
  return different > 1 ? count(different, "patient") : named[0] && patientLink(named[0]);
}

/**
 * @param {AuditRecord} r
 * @returns {Content}
 */
function result(r) {
  if (r.denied) return badge("bad", "Denied");
  if (r.failed) return badge("warn", "Failed");
  return r.outcome.startsWith("nothing found") ? "Nothing found" : "Done";
}

/**
 * @param {AuditRecord} r
 * @returns {void}
 */
function showRecord(r) {
  const subjects = r.subjects ?? [];
  const period = `${day(r.time)}, ${clock(r.time)}${clock(r.last) === clock(r.time) ? "" : ` to ${clock(r.last)}`}`;
  const content = [
    facts([
      ["When", period], ["Who", r.user ? `${r.user} (${(callerKinds[r.kind] ?? r.kind).toLowerCase()})` : caller(r)],
      ["On behalf of", r.on_behalf_of], ["From", r.from], ["Through", doors[r.door ?? ""] ?? r.door],
      ["Concerning", !readFormOf(r) && r.object], ["Note of the link", r.link_note],
      ["Reason", r.reason], ["Emergency", r.emergency], ["Result", capitalised(r.outcome)],
      ["Requests", r.requests > 1 && number(r.requests)],
      ["Data", r.instances > 0 && (!readFormOf(r) || r.object === "download") && `${amountOf(r)}, ${bytes(r.bytes)}`],
      ["Served by", `Node ${r.node}, site ${r.site}`],
      ["Operation", h("code", null, r.operation ? `${r.operation} (${r.action})` : r.action)],
      ["Record", h("code", null, `${r.index} of log ${r.log}`)],
    ]),
    subjects.length > 0 && table("Patients and studies", subjects, [
      { title: "Patient", cell: patientLink },
      { title: "Study", cell: ({ study }) => study
        && h("a", { href: href("/audit", { study }), class: "mono" }, study) },
      may("query") && {
        title: "Link", hideTitle: true, class: "end nowrap",
        cell: ({ study }) => study && h("a", { href: studyHref(study) }, "Open study"),
      },
    ]),
  ];
  showDialog({ title: operationOf(r), content, wide: subjects.length > 0 });
}
