// The log of HL7 messages. The search and its page are kept in the URL.

import { nextPageToken, send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { count, moment, sentence } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href, keepQuery } from "../lib/route.js";
import { may } from "../lib/session.js";
import { button, card, empty, linkButton, note, pageHeader, row, table } from "../lib/ui.js";
import { twoLines } from "./config-parts.js";
import { messagePage, patientLink, stateBadge, states } from "./hl7-message.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Entry} from "./hl7-message.js" */

/** @typedef {Record<string, string | undefined>} Search the fields of the form, and the token of a page */
/** @typedef {{entries: Entry[], next: string}} Found */

const pageSize = 50;

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function render({ query, signal }) {
  /** @type {Search} */
  let search = Object.fromEntries(query);
  if (search.message) return messagePage(search.message, href("/hl7", { ...search, message: "" }), signal);
  // Each look at the log is audited, so the page does not refresh itself.
  const results = load(signal, (options) => find(search, options), (found) => resultList(found, search));
  const form = searchForm(search, (next) => {
    search = next;
    keepQuery(search);
    results.reload();
  });
  return [
    pageHeader("HL7 messages", {
      lead: "The patient updates, orders and reports that reached any node, and what each one changed.",
      actions: [button("Refresh", results.reload), may("observe") && linkButton("Senders", href("/hl7-senders"))],
    }),
    form, results,
  ];
}

/**
 * @param {Search} search
 * @param {(search: Search) => void} run
 * @returns {HTMLElement}
 */
function searchForm(search, run) {
  /** @type {[string, string][]} */
  const choices = Object.entries(states).map(([state, [, label]]) => [state, label]);
  const boxes = {
    sender: input({ value: search.sender }),
    type: input({ value: search.type, placeholder: "ADT or A08" }),
    patient: input({ value: search.patient, placeholder: "ID or ID^^^ISSUER" }),
    "control-id": input({ value: search["control-id"] }),
    state: select([["", "Any"], ...choices], search.state),
    since: select([["", "At any time"], ["1h", "In the last hour"], ["24h", "In the last 24 hours"],
      ["7d", "In the last 7 days"]], search.since),
  };
  const clear = () => {
    for (const box of Object.values(boxes)) box.value = "";
    form.requestSubmit();
  };
  /** @type {HTMLFormElement} */
  const form = h("form", { class: "card stack", role: "search", "aria-label": "HL7 messages" },
    h("div", { class: "filters config-search" },
      field("Sender", boxes.sender), field("Type", boxes.type), field("Patient", boxes.patient),
      field("Control ID", boxes["control-id"]), field("State", boxes.state), field("Received", boxes.since)),
    row(h("button", { class: "button primary" }, "Search"), button("Clear", clear, { kind: "quiet" })));
  for (const box of [boxes.state, boxes.since]) box.addEventListener("change", () => form.requestSubmit());
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    run(Object.fromEntries(Object.entries(boxes).map(([name, box]) => [name, box.value.trim()])));
  });
  return form;
}

/**
 * @param {Search} search
 * @param {Fetching} options
 * @returns {Promise<Found>}
 */
async function find({ page, ...filter }, options) {
  const query = { ...filter, "page-size": pageSize, "page-token": page };
  const response = await send("GET", "/api/v1/hl7/messages", null, { ...options, query });
  return { entries: await response.json(), next: nextPageToken(response) };
}

/**
 * @param {Found} found
 * @param {Search} search
 * @returns {Content}
 */
function resultList({ entries, next }, search) {
  const linkTo = (/** @type {Entry} */ e) => href("/hl7", { ...search, message: e.id });
  const nothing = Object.values(search).some(Boolean)
    ? empty("No message matches", next ? "Go on to older messages." : "IDs must match exactly. Try fewer filters.")
    : empty("No message has arrived yet",
      "If a system reports an error and nothing appears here, it did not reach a node. Check its address and port.");
  return [
    entries.length === 0 ? card({}, nothing) : table("HL7 messages", entries, [
      { title: "Received", class: "nowrap", cell: (e) => twoLines(h("a", { href: linkTo(e) }, moment(e.received)), e.node) },
      { title: "Sender", cell: (e) => twoLines(e.sender || e.application || "Unknown", e.unknown_sender && "Not registered") },
      { title: "Type", cell: (e) => twoLines(e.type || "Unreadable", e.control_id) },
      { title: "Patient", cell: (e) => e.patients?.slice(0, 1).map(patientLink) },
      { title: "State", cell: stateBadge, class: "nowrap" },
      { title: "Effect or error", cell: (e) => sentence(e.error || e.effect || ""), class: "config-wrap" },
    ], { href: linkTo }),
    h("div", { class: "row spread" },
      h("div", { role: "status" }, note(`${count(entries.length, "message")}, newest first.`)),
      row(search.page && linkButton("Newest messages", href("/hl7", { ...search, page: "" })),
        next && linkButton("Older messages", href("/hl7", { ...search, page: next })))),
  ];
}
