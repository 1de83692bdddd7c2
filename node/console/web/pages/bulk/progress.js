// Shows batches: their progress, their failures, and the buttons that go on with them.

import { get, post, url } from "../../lib/api.js";
import { formDialog, showDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { list, number, sentence } from "../../lib/format.js";
import { language, parts, t, tn } from "../../lib/language.js";
import { live } from "../../lib/load.js";
import { href, studyHref } from "../../lib/route.js";
import { badge, banner, button, card, empty, note, progress, row, table } from "../../lib/ui.js";
import { when } from "../config-parts.js";
import { nameOf, studyLabel } from "../curation/shared.js";
import { saveLink } from "../study/documents.js";
import { createLinks, linkFields } from "./links.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Tone} from "../../lib/ui.js" */

/** @typedef {Schemas["batch.Progress"]} Batch */

const refreshMillis = 1000;

export const batchesHref = href("/sends", { show: "batches" });

/**
 * @param {Batch} batch
 * @returns {string}
 */
function titleOf({ action, total, to, profile, add, remove }) {
  if (add && remove) return tn(total, "Label {{count}} study as {{labels}}, and remove {{others}}",
    "Label {{count}} studies as {{labels}}, and remove {{others}}", { labels: list(add), others: list(remove) });
  if (add) return tn(total, "Label {{count}} study as {{labels}}", "Label {{count}} studies as {{labels}}",
    { labels: list(add) });
  if (remove) return tn(total, "Remove {{labels}} from {{count}} study", "Remove {{labels}} from {{count}} studies",
    { labels: list(remove) });
  const task = {
    send: tn(total, "Send {{count}} study to {{to}}", "Send {{count}} studies to {{to}}", { to }),
    share: tn(total, "Share {{count}} study", "Share {{count}} studies"),
    download: tn(total, "Download {{count}} study", "Download {{count}} studies"),
    hold: tn(total, "Hold {{count}} study", "Hold {{count}} studies"),
  }[action] ?? action;
  return profile ? t("{{task}}, de-identified", { task }) : task;
}

/**
 * @param {Batch} b
 * @returns {[Tone, string]}
 */
function stateOf(b) {
  if (b.state === "cancelled") return ["neutral", t("Cancelled")];
  if (b.state === "ready") return ["info", b.active > 0 ? t("Download begun") : t("Ready")];
  if (b.state === "running") return b.notice ? ["warn", t("Waiting")] : ["info", t("Running")];
  if (b.failed === b.total) return ["bad", t("Failed")];
  return b.done === b.total ? ["good", t("Finished")] : ["warn", t("Finished in part")];
}

/**
 * @param {Batch} b
 * @returns {Content}
 */
function meter(b) {
  const [tone, state] = stateOf(b);
  const counts = [
    tn(b.done, "{{count}} of {{total}} done", "{{count}} of {{total}} done", { total: number(b.total) }),
    b.active > 0 && tn(b.active, "{{count}} under way", "{{count}} under way"),
    b.partial > 0 && tn(b.partial, "{{count}} in part", "{{count}} in part"),
    b.failed > 0 && tn(b.failed, "{{count}} failed", "{{count}} failed"),
    b.cancelled > 0 && tn(b.cancelled, "{{count}} cancelled", "{{count}} cancelled"),
    b.erased > 0 && tn(b.erased, "{{count}} erased", "{{count}} erased"),
  ];
  const open = b.waiting + b.cancelled + (b.action === "send" ? b.active : 0);
  return h("div", { class: "stack tight" },
    row(badge(tone, state), h("span", null, counts.filter(Boolean).join(", "))),
    progress(titleOf(b), 1 - open / b.total, tone));
}

/**
 * @param {AbortSignal} signal
 * @returns {Content} the latest batches
 */
export function batchList(signal) {
  return live(signal, (options) => get("/api/v1/batches", options), (batches) => (batches?.length
    ? batches.map((b) => card(
      { title: titleOf(b), actions: button(t("Details"), () => showBatch(b),
        { kind: "small", name: t("Details: {{title}}", { title: titleOf(b) }) }) },
      meter(b), note(when(b.created), b.by && [" ", t("by {{name}}", { name: b.by })])))
    : card({}, empty(t("There are no batches"),
      t("Select studies in the study list to send, share, download, hold or label them.")))));
}

/**
 * Follows a batch in a dialog.
 * @param {Batch} batch
 * @param {Content} [links] the links that were just created
 * @returns {HTMLDialogElement}
 */
export function showBatch(batch, links) {
  const open = new AbortController(), path = { id: batch.id };
  const newLinks = h("div", { class: "stack", hidden: !links }, links);
  const pages = [0]; // the offsets of the pages of problems, up to the one that is shown
  const region = live(open.signal, async (options) => {
    const b = await get("/api/v1/batches/{id}", { ...options, path });
    const query = { offset: pages.at(-1) };
    return { b, page: b.failed + b.partial > 0 && await get("/api/v1/batches/{id}/problems", { ...options, path, query }) };
  }, ({ b, page }, reload) => [
    meter(b),
    b.notice && banner(b.state === "running" ? "warn" : "info", sentence(b.notice)),
    page && problemList(page, pages, reload),
    buttonsOf(b, newLinks, reload),
    b.state === "running" && note(parts("The batch goes on if you close this page. You find it under {{page}}.",
      { page: h("a", { href: batchesHref }, t("Outgoing queue")) })),
    b.action === "download" && b.state === "ready" && note(t("If a download breaks off, start it again.")),
  ], refreshMillis);
  const dialog = showDialog({ title: titleOf(batch), wide: true, content: [region, newLinks] });
  dialog.addEventListener("close", () => open.abort());
  return dialog;
}

/**
 * @param {Schemas["batch.Problems"]} page
 * @param {number[]} pages
 * @param {() => unknown} reload
 * @returns {Content}
 */
function problemList({ problems, more }, pages, reload) {
  const shown = problems ?? [], next = pages[pages.length - 1] + shown.length;
  return [
    table(t("Problems"), shown, [
      { title: t("No."), cell: (p) => String(p.number) },
      { title: t("Study and problem"), class: "wraps", cell: (p) => [studyCell(p), h("p", null, sentence(p.reason))] },
    ]),
    (more || pages.length > 1) && row(
      pages.length > 1 && button(t("Previous"), () => pages.pop() && reload(), { kind: "small" }),
      more && button(t("Next"), () => pages.push(next) && reload(), { kind: "small" })),
  ];
}

/**
 * @param {Schemas["batch.Problem"]} problem
 * @returns {Content} a link that opens a new tab, since leaving the page would lose new links
 */
function studyCell({ study, patient_name: name, patient_id: id, date = "", description = "" }) {
  if (!name && !id) return study;
  return [h("a", { href: studyHref(study), target: "_blank" }, nameOf(name)), note(id && `${id} · `, studyLabel({ date, description }))];
}

/**
 * @param {Batch} batch
 * @param {number} part from 1
 * @returns {HTMLElement}
 */
export function zipLink({ id, parts }, part) {
  return saveLink(parts === 1 ? t("Download ZIP") : t("ZIP {{part}} of {{total}}", { part, total: parts }),
    url("/api/v1/batches/{id}/zip", { path: { id }, query: { part, language } }), "");
}

/**
 * @param {Batch} b
 * @param {HTMLElement} newLinks
 * @param {() => unknown} reload
 * @returns {Content}
 */
function buttonsOf(b, newLinks, reload) {
  if (b.state === "cancelled") return note(t("What was done before the cancellation stays."));
  const path = { id: b.id };
  const askForLinks = () => {
    const { content, read } = linkFields();
    return formDialog({
      title: titleOf(b), verb: t("Create the links"), content,
      submit: async () => {
        newLinks.append(h("div", { class: "stack" }, await createLinks(b.id, read())));
        newLinks.hidden = false;
      },
    });
  };
  const buttons = [
    ...Array.from({ length: b.own ? b.parts ?? 0 : 0 }, (_, i) => zipLink(b, i + 1)),
    b.own && b.action === "share" && b.waiting > 0 && button(t("Create the links…"), askForLinks, { icon: "link" }),
    b.own && (b.failed > 0 || b.action === "download" && b.partial > 0) &&
      button(t("Retry the failed"), () => post("/api/v1/batches/{id}/retry", null, { path }).then(reload)),
    b.state !== "finished" && button(t("Cancel the batch"),
      () => post("/api/v1/batches/{id}/cancel", null, { path }).then(reload)),
  ];
  return buttons.some(Boolean) && row(buttons);
}
