// Shows how full each site is, how that has changed, and when the site will be full.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { ago, bytes, day, duration } from "../lib/format.js";
import { live } from "../lib/load.js";
import { plot } from "../lib/plot.js";
import { href } from "../lib/route.js";
import { badge, banner, card, facts, linkButton, note, pageHeader, progress, tabs } from "../lib/ui.js";
import { compressionCard, denseCard } from "./compression.js";
import { statistics } from "./statistics.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Line} from "../lib/plot.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Tone} from "../lib/ui.js" */

/** @typedef {Schemas["history.SiteCapacity"]} Site */

const refreshMillis = 30000;
const dayMillis = 86400000;

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function capacity(visit) {
  const counts = visit.query.get("tab") === "statistics";
  return [
    pageHeader("Capacity", {
      lead: counts ? "What the archive holds, and where it came from."
        : "How full each site is, and when it will run out of space.",
      actions: linkButton("Manage disks", href("/disks"), { icon: "disk" }),
    }),
    tabs([
      { label: "Space", href: href("/capacity"), current: !counts },
      { label: "Statistics", href: href("/capacity", { tab: "statistics" }), current: counts },
    ]),
    counts ? statistics(visit) : space(visit),
  ];
}

/**
 * @param {Visit} visit
 * @returns {Content}
 */
function space({ signal }) {
  return [
    live(signal, (options) => get("/api/v1/capacity", options), ({ sites, warning }) => [
      headline(sites ?? []),
      warning && banner("warn", "The history is not kept", h("p", null, warning)),
      sites?.map(siteCard),
      note("Used space includes other files on the same disks. A disk takes no images into its last 5%."),
    ], refreshMillis),
    live(signal, (options) => get("/api/v1/compression", options), compressionCard, refreshMillis),
    live(signal, (options) => get("/api/v1/compression/dense", options), denseCard, refreshMillis),
  ];
}

/**
 * @param {Site} site
 * @returns {{tone: Tone, fraction: number, days: number, outlook: string}} days is the time until the
 *   site is full; outlook says the same in words, or is empty
 */
export function fullness(site) {
  const fraction = site.used_bytes / site.total_bytes;
  const full = site.forecast?.full;
  if (site.total_bytes > 0 && site.room_bytes === 0) return { tone: "bad", fraction, days: 0, outlook: "Full" };
  const days = full ? Math.max(1, (Date.parse(full) - Date.now()) / dayMillis) : Infinity;
  const tone = days < 30 ? "bad" : days < 180 || fraction > 0.8 ? "warn" : "info";
  return { tone, fraction, days, outlook: full ? `Full in ${roughly(days)}` : "" };
}

/**
 * @param {number} days
 * @returns {string}
 */
function roughly(days) {
  return days >= 60 && days < 730 ? `${Math.round(days / 30.4)} months` : duration(days * 86400);
}

/**
 * @param {Site[]} sites
 * @returns {HTMLElement}
 */
function headline(sites) {
  const rated = sites.map((site) => ({ site, ...fullness(site) }));
  const [first] = rated.toSorted((a, b) => a.days - b.days || (b.fraction || 0) - (a.fraction || 0));
  const grow = "Add a disk or a node at that site.";
  /** @type {(tone: Tone, title: string, text: string) => HTMLElement} */
  const say = (tone, title, text) => banner(tone, title, h("p", null, text));
  if (!first?.site.total_bytes) {
    return say("warn", "No node has reported its space", "Check the nodes on the overview.");
  }
  const name = `Site ${first.site.site}`;
  if (first.days === 0) return say("bad", `${name} is full`, grow);
  if (first.outlook) {
    const when = `${sites.length > 1 ? "first, " : ""}around ${day(first.site.forecast?.full)}`;
    return say(first.tone, `${name} will be full ${when}`,
      `That is in ${roughly(first.days)}, if it keeps growing as it has. ${first.tone === "info" ? "" : grow}`);
  }
  if (first.tone === "warn") return say("warn", `${name} is ${Math.round(100 * first.fraction)}% full`, grow);
  if (sites.every((site) => site.forecast)) {
    return say("good", "No site is running out of space",
      "At the recent rate, the space lasts for more than 20 years.");
  }
  const known = sites.every((site) => site.nodes?.every((node) => node.at));
  return say("info", known ? "Every site has room" : "The nodes that answer have room",
    "The date when a site will be full appears after one day of history.");
}

/**
 * @param {Site} site
 * @returns {HTMLElement}
 */
function siteCard(site) {
  const { tone, outlook } = fullness(site);
  const { forecast } = site;
  const growth = forecast && forecast.growth_bytes_per_day > 0
    && `${bytes(forecast.growth_bytes_per_day)} a day`;
  return card({ title: `Site ${site.site}`, actions: outlook && badge(tone, outlook) },
    h("div", { class: "capacity" },
      h("div", { class: "stack" },
        site.total_bytes > 0 && [
          h("p", null, h("span", { class: "stat-value" }, bytes(site.room_bytes)),
            h("span", { class: "muted" }, " left for images")),
          facts([
            ["Used", `${bytes(site.used_bytes)} of ${bytes(site.total_bytes)}`],
            ["Growth", growth || (forecast ? "None" : "Known after one day")],
            ["Measured over", forecast && duration(forecast.days * 86400)],
            ["Full around", day(forecast?.full)],
          ]),
        ],
        h("ul", { class: "capacity-nodes stack tight" }, site.nodes?.map(nodeBar))),
      historyPlot(site)));
}

/**
 * @param {Schemas["history.NodeCapacity"]} node
 * @returns {HTMLElement}
 */
function nodeBar(node) {
  const fraction = node.used_bytes / node.total_bytes;
  const tone = node.error ? "neutral" : fraction >= 0.95 ? "bad" : fraction > 0.8 ? "warn" : "info";
  return h("li", null,
    h("div", { class: "row spread small" }, h("strong", null, `Node ${node.name}`),
      node.at && h("span", { class: "muted" }, `${Math.round(100 * fraction)}% of ${bytes(node.total_bytes)}`)),
    node.at && progress(`Used space of node ${node.name}`, fraction, tone),
    node.error && note(`${node.at ? `Last measured ${ago(node.at)}` : "Not counted"}: ${node.error}.`));
}

/**
 * @param {Site} site
 * @returns {HTMLElement}
 */
function historyPlot(site) {
  const history = (site.history ?? []).map((point) => ({ ...point, time: Date.parse(point.at) }));
  const last = history.at(-1);
  if (!last) return h("p", { class: "empty muted" }, "The history begins when every node of this site has answered.");
  const from = history[0].time;
  /** @type {Line[]} */
  const lines = [
    { name: "Used", look: "area", points: history.map((point) => [point.time, point.used_bytes]) },
    { name: "Size", look: "limit", points: history.map((point) => [point.time, point.total_bytes]) },
  ];
  let to = Math.max(last.time, from + 5 * 60000);
  if (site.forecast?.full) {
    // The forecast is drawn at most twice as far ahead as the history reaches back.
    to = Math.min(Date.parse(site.forecast.full), last.time + 2 * (last.time - from));
    const expected = last.used_bytes + (site.forecast.growth_bytes_per_day * (to - last.time)) / dayMillis;
    lines[1].points.push([to, last.total_bytes]);
    lines.push({ name: "Forecast", look: "dashed", colour: 1, points: [[last.time, last.used_bytes], [to, expected]] });
  }
  return plot({ name: `Used space at site ${site.site}`, lines, from, to, format: bytes });
}
