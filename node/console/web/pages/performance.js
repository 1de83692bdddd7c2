// Plots the throughput and the latency of the whole ring.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { bytes, count, number } from "../lib/format.js";
import { live } from "../lib/load.js";
import { plot } from "../lib/plot.js";
import { href } from "../lib/route.js";
import { banner, card, note, pageHeader, stat, table, tabs } from "../lib/ui.js";
import { named } from "./overview/verdict.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Line, Point} from "../lib/plot.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Column} from "../lib/ui.js" */

/** @typedef {Schemas["history.TrafficReport"]} Report */
/** @typedef {Schemas["history.Work"]} Work */

const spans = [
  { span: "10m", label: "Last 10 minutes", refreshMillis: 5000 },
  { span: "1h", label: "Last hour", refreshMillis: 30000 },
  { span: "24h", label: "Last 24 hours", refreshMillis: 60000 },
];

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function performancePage({ query, signal }) {
  const chosen = spans.find(({ span }) => span === query.get("span")) ?? spans[0];
  return [
    pageHeader("Performance", { lead: "How much all nodes receive and send, and how long scanners and viewers wait." }),
    tabs(spans.map(({ span, label }) =>
      ({ label, href: href("/performance", { span }), current: span === chosen.span }))),
    live(signal, (options) => get("/api/v1/traffic", { ...options, query: { span: chosen.span } }), render,
      chosen.refreshMillis),
  ];
}

/**
 * @param {Report} report
 * @returns {Content}
 */
function render(report) {
  const { total } = report;
  const missing = (report.nodes ?? []).filter((node) => node.error).map((node) => node.name).sort();
  return [
    missing.length > 0 && banner("warn", `These figures leave out ${named("node", missing)}`,
      h("p", null, "The table at the end of this page says why.")),
    h("div", { class: "grid narrow" },
      stat("Images received", number(total.stores.count), { remark: bytes(total.stored_bytes) }),
      stat("Images sent", number(total.reads.count), { remark: bytes(total.read_bytes) }),
      stat("DICOM searches", number(total.searches.count), { remark: "From workstations and viewers" }),
      stat("Images refused", number(total.refused), total.refused > 0
        ? { tone: "warn", remark: "The audit log says why" } : { remark: "No sender was turned away" })),
    h("div", { class: "grid plots" },
      throughput(report, "Data per second", (value) => `${bytes(value)}/s`, 1e6, (w) => [w.stored_bytes, w.read_bytes]),
      throughput(report, "Images per second", (value) => number(Number(value.toPrecision(3))), 1,
        (w) => [w.stores.count, w.reads.count])),
    h("div", { class: "grid" },
      latency(report, "Time to store an image", "stores", "No images were received"),
      latency(report, "Time to send an image", "reads", "No images were sent"),
      latency(report, "Time to search", "searches", "Nobody searched")),
    card({ title: "By node" }, byNode(report)),
    note("Times include the transfer, so a slow network raises them. A node counts from its last start."),
  ];
}

/**
 * @param {Report} report
 * @param {(work: Work) => number | null} value
 * @returns {Point[]}
 */
function pointsOf(report, value) {
  const steps = report.steps ?? [];
  return steps.map((work, i) => [Date.parse(report.at) - (steps.length - 1 - i) * report.step_seconds * 1000,
    value(work)]);
}

/**
 * @param {Report} report
 * @returns {{from: number, to: number}}
 */
function period(report) {
  const to = Date.parse(report.at);
  return { from: to - report.span_seconds * 1000, to };
}

/**
 * @param {Report} report
 * @param {string} name
 * @param {(value: number) => string} format
 * @param {number} least
 * @param {(work: Work) => [received: number, sent: number]} amounts
 * @returns {HTMLElement}
 */
function throughput(report, name, format, least, amounts) {
  /** @type {Line[]} */
  const lines = ["Received", "Sent"].map((label, i) => (
    { name: label, look: "area", points: pointsOf(report, (work) => amounts(work)[i] / report.step_seconds) }));
  const blank = report.steps?.length ? "No images moved in this time"
    : `The first figures take ${count(report.step_seconds, "second")}`;
  return card({ title: name }, plot({ name, lines, format, least, blank, ...period(report) }));
}

/**
 * @param {Report} report
 * @param {string} name
 * @param {"stores" | "reads" | "searches"} kind
 * @param {string} blank
 * @returns {HTMLElement}
 */
function latency(report, name, kind, blank) {
  const whole = report.total[kind];
  /** @type {Line[]} */
  const lines = [
    { name: "Typical", look: "dots", points: pointsOf(report, (work) => work[kind].median_ms || null) },
    { name: "Slowest 1%", look: "dots", colour: 3, points: pointsOf(report, (work) => work[kind].p99_ms || null) },
  ];
  return card({ title: name },
    h("p", null, h("span", { class: "stat-value" }, whole.count > 0 ? millis(whole.median_ms) : "–"),
      whole.count > 0 && h("span", { class: "muted" }, " typically")),
    plot({ name, lines, format: millis, least: 10, blank, ...period(report) }));
}

/**
 * @param {number} ms
 * @returns {string}
 */
function millis(ms) {
  return ms < 1000 ? `${Number(ms.toPrecision(2))} ms` : `${Number((ms / 1000).toPrecision(2))} s`;
}

/**
 * @param {Report} report
 * @returns {HTMLElement}
 */
function byNode(report) {
  /** @type {(title: string, figure: (work: Work) => string) => Column<Schemas["history.NodeWork"]>} */
  const column = (title, figure) =>
    ({ title, class: "end nowrap", cell: (node) => (node.error ? "–" : figure(node.work)) });
  /** @param {Schemas["history.Timing"]} timing */
  const typical = (timing) => (timing.count > 0 ? millis(timing.median_ms) : "–");
  const nodes = (report.nodes ?? []).toSorted((a, b) => a.site.localeCompare(b.site) || a.name.localeCompare(b.name));
  return table("Work by node", nodes, [
    { title: "Node", cell: (node) => [h("strong", null, node.name), node.error && note(`No figures: ${node.error}.`)] },
    { title: "Site", cell: (node) => node.site },
    column("Received", (work) => bytes(work.stored_bytes)),
    column("Sent", (work) => bytes(work.read_bytes)),
    column("Typical store", (work) => typical(work.stores)),
    column("Typical send", (work) => typical(work.reads)),
    column("Typical search", (work) => typical(work.searches)),
  ]);
}
