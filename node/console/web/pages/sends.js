// The outgoing queue: progress, failures, retry and cancellation.

import { get, post } from "../lib/api.js";
import { confirmChange, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { ago, number, sentence } from "../lib/format.js";
import { t, tn } from "../lib/language.js";
import { live } from "../lib/load.js";
import { href, studyHref } from "../lib/route.js";
import { may } from "../lib/session.js";
import { badge, banner, button, card, empty, note, pageHeader, progress, row, table, tabs } from "../lib/ui.js";
import { batchList, batchesHref } from "./bulk/progress.js";
import { when } from "./config-parts.js";
import { actionFor, cancelEntries, destinationCard, kindOf, kinds, otherCard, retry } from "./sends-destinations.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Tone} from "../lib/ui.js" */
/** @import {Render} from "../pages.js" */
/** @import {Filter} from "./sends-destinations.js" */

/** @typedef {Schemas["dispatch.Listed"]} Entry */

const entriesShown = 200;

/** @type {Record<string, [string, Tone]>} */
const states = {
  failed: [t("Failed"), "bad"], waiting: [t("Waiting"), "neutral"], sending: [t("Sending"), "info"],
  committing: [t("Sent, not confirmed"), "info"], sent: [t("Sent"), "good"], cancelled: [t("Cancelled"), "neutral"],
};

/** @type {Render} */
export default function sendsPage({ query, signal }) {
  const [state, study, route, kind, to] = ["state", "study", "route", "kind", "to"].map((name) => query.get(name) ?? "");
  const filter = { state, study, route, kind, to };
  const header = pageHeader(t("Outgoing queue"), {
    lead: may("curate") || may("observe") ? t("Studies, messages and notifications for other systems.")
      : t("Studies that you send to other systems."),
  });
  if (!may("send")) return [header, live(signal, (options) => get("/api/v1/queue", options), (summary, reload) => withSummary(summary, reload, {}))];
  const showsBatches = query.get("show") === "batches";
  const parts = tabs([
    ...["", "failed", "waiting", "sent"].map((each) => ({
      label: each ? states[each][0] : t("All"), href: href("/sends", { ...filter, state: each }),
      current: each === state && !showsBatches,
    })),
    { label: t("Batches"), href: batchesHref, current: showsBatches },
  ]);
  if (showsBatches) return [header, parts, batchList(signal)];
  return [
    header,
    parts,
    filterForm(filter),
    (study || route || kind || to) && note(study ? t("Only one study is shown.")
      : route ? t("Only the route {{route}} is shown.", { route }) : t("The entries are filtered."), " ",
      h("a", { href: href("/sends", { state }) }, t("Show all"))),
    live(signal, (options) => post("/api/v1/queue/list", filter, options), (list, reload) => withSummary(list, reload, filter, list.entries?.length
      ? [failures(list.entries, filter, reload), entryCard(list.entries, reload)]
      : card({}, empty(t("Nothing is listed here"), t("Open a study and press Send to queue it."))))),
  ];
}

/**
 * @param {Schemas["admin.QueueSummary"]} summary
 * @param {() => unknown} reload
 * @param {Filter} filter
 * @param {Content} [entries]
 * @returns {Content}
 */
function withSummary({ notice, destinations, others }, reload, filter, entries) {
  return [
    notice && banner("info", t("The upgrade is not finalized, so this list is incomplete"), h("p", null, sentence(notice))),
    destinations && destinationCard(destinations, reload, filter), entries, others && otherCard(others),
  ];
}

/**
 * @param {Omit<Filter, "ids">} filter
 * @returns {HTMLElement}
 */
function filterForm(filter) {
  const kind = select([["", t("All kinds")], ...Object.entries(kinds)], filter.kind);
  const [to, route, study] = [filter.to, filter.route, filter.study].map((value) => input({ value }));
  const form = h("form", { class: "filters" }, may("curate") && field(t("Kind"), kind), field(t("To"), to),
    may("curate") && field(t("Route"), route), field(t("Study UID"), study), h("button", { class: "button" }, t("Filter")));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    location.hash = href("/sends", { ...filter, kind: kind.value, to: to.value.trim(), route: route.value.trim(), study: study.value.trim() });
  });
  return form;
}

/**
 * @param {Entry[]} entries
 * @param {Filter} filter
 * @param {() => unknown} reload
 * @returns {Content}
 */
function failures(entries, filter, reload) {
  const retryAll = async () => {
    await retry({ ...filter, state: "failed" });
    await reload();
  };
  const failed = entries.filter((e) => e.state === "failed");
  return failed.length > 0 && banner("bad", t("Some entries did not reach their destination"),
    failed.some((e) => !e.gap) && [h("p", null, t("The ring has stopped trying. Retry or cancel them.")),
      row(button(t("Retry all failed"), retryAll, { kind: "small" }))]);
}

/**
 * @param {Entry[]} entries
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function entryCard(entries, reload) {
  return card({ title: t("Entries") },
    table(t("Entries"), entries.slice(0, entriesShown), [
      { title: t("Study"), cell: (e) => e.study
        && h("a", { href: studyHref(e.study) }, e.patient_id ? t("Patient {{id}}", { id: e.patient_id }) : e.study) },
      { title: t("To"), cell: (e) => [e.to, e.series && note(t("One series")), e.kind && note(kindOf(e)),
        e.profile && note(t("De-identified by {{profile}}", { profile: e.profile }))] },
      { title: t("Queued"), cell: (e) => [when(e.queued), (e.route || e.by) && note(e.route
        ? t("by the route {{route}}", { route: e.route })
        : t("by {{name}}", { name: e.by?.replace(/^person /, "") }))] },
      { title: t("State"), cell: stateOf },
      { title: t("Objects"), cell: objectsOf },
      { title: t("Actions"), class: "end", cell: (e) => actions(e, reload) },
    ]),
    note(t("Finished entries are listed for 7 days."), entries.length > entriesShown
      && [" ", t("These are the first {{number}}; add a filter to see others.", { number: entriesShown })]));
}

/**
 * @param {Entry} e
 * @returns {Content}
 */
function stateOf(e) {
  if (e.on_hold) {
    return [badge("warn", t("On hold")), note(t("The ring was restored, and an admin has yet to release the destination."))];
  }
  const [label, tone] = e.partial || e.state === "sent" && e.held_back > 0 ? [t("Sent in part"), /** @type {Tone} */ ("warn")]
    : states[e.state];
  const next = e.state === "waiting" && !e.partial && e.due && new Date(e.due).getTime() > Date.now() + 60000
    ? t("Next try {{time}}.", { time: ago(e.due) }) : "";
  return [badge(tone, label), e.error && note(sentence(e.error), " ", next),
    e.reason && note(t("The destination said: {{reason}}", { reason: e.reason }))];
}

/**
 * @param {Entry} e
 * @returns {Content}
 */
function objectsOf(e) {
  if (e.instances === 0) return null; // a message has none
  const missing = [e.held_back > 0 && tn(e.held_back, "{{count}} held back", "{{count}} held back"),
    e.failed > 0 && tn(e.failed, "{{count}} failed", "{{count}} failed")].filter(Boolean).join(", ");
  return h("div", { class: "stack tight" },
    h("span", { class: "nowrap" }, tn(e.sent, "{{count}} of {{total}} sent", "{{count}} of {{total}} sent",
      { total: number(e.instances) })),
    e.state === "sending" && progress(t("Sending to {{to}}", { to: e.to }), e.sent / e.instances),
    !!e.duplicates && note(tn(e.duplicates, "The destination kept its earlier copy of {{count}} object",
      "The destination kept its earlier copy of {{count}} objects")),
    missing && row(button(missing, () => showProblems(e), { kind: "small" })));
}

/**
 * @param {Entry} e
 * @returns {void}
 */
function showProblems(e) {
  const problems = e.problems ?? [];
  showDialog({
    title: t("Objects that were not sent to {{to}}", { to: e.to }), wide: true,
    content: [
      table(t("Objects that were not sent"), problems, [
        { title: t("Instance"), class: "mono", cell: (p) => p.instance },
        { title: t("Reason"), cell: (p) => [p.held_back && [t("Held back."), " "], sentence(p.reason)] },
      ]),
      e.held_back + e.failed > problems.length && note(t("These are the first {{number}}.", { number: problems.length })),
    ],
  });
}

/**
 * @param {Entry} e
 * @param {() => unknown} reload
 * @returns {Content}
 */
function actions(e, reload) {
  const ids = [e.id];
  const entry = t("{{subject}} to {{to}}", { subject: e.patient_id || e.study || e.id, to: e.to });
  const action = actionFor(e.kind ? `${entry}, ${kindOf(e)}` : entry, reload);
  const arrived = e.instances > 0 && [tn(e.sent, "{{count}} object of {{total}} arrived so far.",
    "{{count}} objects of {{total}} arrived so far.", { total: number(e.instances) }), " "];
  const cancel = () => confirmChange({
    title: t("Stop sending this entry to {{to}}?", { to: e.to }), verb: t("Stop sending"), undoable: true,
    effect: () => ({ content: h("p", null, arrived, t("What has arrived stays there.")) }),
    apply: (reason) => cancelEntries({ ids }, 1, reason),
  });
  const incomplete = e.state === "failed" || e.state === "cancelled" || e.state === "sent" && e.held_back > 0;
  return row(
    (incomplete || e.state === "waiting" && !!e.error && !e.on_hold) && !e.gap
      && action(t("Retry"), () => retry({ ids, state: e.state })),
    ["waiting", "sending", "committing", "failed"].includes(e.state) && action(t("Cancel", { context: "sending" }), cancel));
}
