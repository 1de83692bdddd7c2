// The queue of outgoing studies: progress, failures, retry and cancellation.

import { post } from "../lib/api.js";
import { confirmChange, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { ago, count, number, sentence } from "../lib/format.js";
import { live } from "../lib/load.js";
import { href, studyHref } from "../lib/route.js";
import { may } from "../lib/session.js";
import { badge, banner, button, card, empty, note, pageHeader, progress, row, table, tabs, toast } from "../lib/ui.js";
import { when } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Tone} from "../lib/ui.js" */
/** @import {Render} from "../pages.js" */

/** @typedef {Schemas["dispatch.Listed"]} Entry */

const entriesShown = 200;

/** @type {Record<string, [string, Tone]>} */
const states = {
  failed: ["Failed", "bad"], waiting: ["Waiting", "neutral"], sending: ["Sending", "info"],
  sent: ["Sent", "good"], cancelled: ["Cancelled", "neutral"],
};

/** @type {Render} */
export default function sendsPage({ query, signal }) {
  const [state, study, route] = ["state", "study", "route"].map((name) => query.get(name) ?? "");
  const lead = may("curate") ? "Studies that users and routes send to other systems." : "Studies that you send to other systems.";
  return [
    pageHeader("Send queue", { lead: `${lead} Finished ones are listed for 7 days.` }),
    tabs(["", "failed", "waiting", "sent"].map((each) => (
      { label: each ? states[each][0] : "All", href: href("/sends", { state: each, study, route }), current: each === state }))),
    (study || route) && note(study ? "Only one study is shown. " : `Only the route ${route} is shown. `, h("a", { href: href("/sends", { state }) }, "Show all")),
    live(signal, (options) => post("/api/v1/search/sends", { state, study, route }, options), ({ entries }, reload) => (entries?.length
      ? [failures(entries, { study, route }, reload), entryCard(entries, reload)]
      : card({}, empty("Nothing is listed here", "Open a study and press Send to queue it.")))),
  ];
}

/**
 * @param {Entry[]} entries
 * @param {{study: string, route: string}} filter
 * @param {() => unknown} reload
 * @returns {Content}
 */
function failures(entries, filter, reload) {
  const retryAll = async () => {
    const changed = await post("/api/v1/sends/retry", { ...filter, state: "failed" });
    toast(`Queued ${count(changed.entries, "study")} again.`);
    await reload();
  };
  return entries.some((e) => e.state === "failed") && banner("bad", "Some studies did not reach their destination",
    h("p", null, "They stay here until you retry or cancel them."), row(button("Retry all failed", retryAll, { kind: "small" })));
}

/**
 * @param {Entry[]} entries
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function entryCard(entries, reload) {
  return card({},
    table("Outgoing studies", entries.slice(0, entriesShown), [
      { title: "Study", cell: (e) => h("a", { href: studyHref(e.study) }, e.patient_id ? `Patient ${e.patient_id}` : e.study) },
      { title: "To", cell: (e) => [destinationOf(e), e.profile && note(`De-identified by ${e.profile}`)] },
      { title: "Queued", cell: (e) => [when(e.queued), note(e.route ? `by the route ${e.route}` : `by ${e.by?.replace(/^person /, "")}`)] },
      { title: "State", cell: stateOf },
      { title: "Objects", cell: objectsOf },
      { title: "Actions", class: "end", cell: (e) => actions(e, reload) },
    ]),
    entries.length > entriesShown && note(`These are the first ${entriesShown}. osteon route queue has more filters.`));
}

/**
 * @param {Entry} e
 * @returns {string}
 */
function destinationOf(e) {
  return e.kind ? `${e.to} (${e.kind})` : e.to;
}

/**
 * @param {Entry} e
 * @returns {Content}
 */
function stateOf(e) {
  const [label, tone] = e.state === "sent" && e.held_back > 0 ? ["Sent in part", /** @type {Tone} */ ("warn")] : states[e.state];
  const next = e.state === "waiting" && e.due && new Date(e.due).getTime() > Date.now() + 60000 ? `Next try ${ago(e.due)}.` : "";
  return [badge(tone, label), e.error && note(sentence(e.error), " ", next)];
}

/**
 * @param {Entry} e
 * @returns {Content}
 */
function objectsOf(e) {
  const missing = [e.held_back > 0 && `${number(e.held_back)} held back`, e.failed > 0 && `${number(e.failed)} failed`].filter(Boolean).join(", ");
  return h("div", { class: "stack tight" },
    h("span", { class: "nowrap" }, `${number(e.sent)} of ${number(e.instances)} sent`),
    e.state === "sending" && progress(`Sending to ${e.to}`, e.sent / e.instances),
    missing && row(button(missing, () => showProblems(e), { kind: "small" })));
}

/**
 * @param {Entry} e
 * @returns {void}
 */
function showProblems(e) {
  const problems = e.problems ?? [];
  showDialog({
    title: `Objects that were not sent to ${e.to}`, wide: true,
    content: [
      table("Objects that were not sent", problems, [
        { title: "Instance", class: "mono", cell: (p) => p.instance },
        { title: "Reason", cell: (p) => [p.held_back && "Held back. ", sentence(p.reason)] },
      ]),
      e.held_back + e.failed > problems.length && note(`These are the first ${problems.length}.`),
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
  /** @type {(label: string, act: () => unknown) => HTMLElement} */
  const action = (label, act) => button(label, async () => {
    await act();
    await reload();
  }, { kind: "small", name: `${label}: ${e.patient_id ?? e.study} to ${e.to}` });
  const cancel = () => confirmChange({
    title: `Stop sending this study to ${e.to}?`, verb: "Stop sending", undoable: true,
    effect: () => ({ content: h("p", null, `${count(e.sent, "object")} of ${number(e.instances)} arrived so far. What has arrived stays there.`) }),
    apply: (reason) => post("/api/v1/sends/cancel", { ids }, { reason }),
  });
  const incomplete = e.state === "failed" || e.state === "cancelled" || e.state === "sent" && e.held_back > 0;
  return row(
    (incomplete || e.state === "waiting" && !!e.error) && action("Retry", () => post("/api/v1/sends/retry", { ids })),
    ["waiting", "sending", "failed"].includes(e.state) && action("Cancel", cancel));
}
