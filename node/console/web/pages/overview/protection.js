// Shows how well the stored images are protected, and which of them still wait for it.

import { h } from "../../lib/dom.js";
import { bytes, count } from "../../lib/format.js";
import { loading } from "../../lib/load.js";
import { href } from "../../lib/route.js";
import { banner, card, empty, note } from "../../lib/ui.js";
import { losses, meets, normalLevel } from "./verdict.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Tone} from "../../lib/ui.js" */
/** @import {Slow} from "../overview.js" */
/** @import {Status} from "./verdict.js" */

/** @typedef {Schemas["safety.SurviveReport"]} Report */

/**
 * @param {Status} status
 * @param {Slow<Report>} counts
 * @returns {HTMLElement}
 */
export function protection(status, { data, error }) {
  return card({ title: "Protection of your images" },
    error ? banner("warn", "The images could not be counted", h("p", null, error))
      : data ? [classes(data), pending(status, data)] : loading("Counting…"));
}

/**
 * @param {Report} report
 * @returns {Content}
 */
function classes(report) {
  const stored = (report.stored ?? []).toReversed().map((c) => ({ ...c, ...describe(c.survives, report.wanted) }));
  if (stored.length === 0) return empty("No images yet", "Register a scanner under Devices, and send a study.");
  const parts = stored.map((c) => {
    const part = h("span", { class: c.tone });
    part.style.setProperty("flex-grow", String(c.instances));
    return part;
  });
  return [
    h("div", { class: "shares", "aria-hidden": "true" }, parts),
    h("ul", { class: "share-list" }, stored.map((c) => h("li", { class: c.tone },
      h("span", null, c.label), " ",
      h("span", { class: "muted nowrap" }, `${count(c.instances, "image")}, ${bytes(c.bytes)}`)))),
  ];
}

/**
 * @param {string} level
 * @param {string} wanted
 * @returns {{tone: Tone, label: string}}
 */
function describe(level, wanted) {
  if (level === "lost") return { tone: "bad", label: "Unreadable, unless a node still has a recent copy" };
  if (level === "none") return { tone: "warn", label: "Readable, but without a spare" };
  const tone = meets(level, wanted) ? "good" : meets(level, normalLevel(wanted)) ? "info" : "warn";
  return { tone, label: `Can lose ${losses[level]}` };
}

/**
 * @param {Status} status
 * @param {Report} report
 * @returns {Content}
 */
function pending({ repair, waiting, survives }, report) {
  const stored = report.stored ?? [];
  const fresh = stored.reduce((sum, c) => sum + c.journalled, 0);
  const weak = stored.some((c) => !meets(c.survives, report.wanted));
  const jobs = h("a", { href: href("/jobs") }, "Follow the repair");
  const lines = [
    fresh > 0 && [`${count(fresh, "new image waits", "new images wait")} to be spread over the ring. `,
      survives.quorum === "lost" ? "That resumes when most nodes answer." : "That begins once a study is complete."],
    waiting > 0 && `This node has received ${count(waiting, "more image")} that the ring has not listed yet.`,
    repair.shards > 0
      && [`${bytes(repair.bytes)} must be rebuilt or moved. `, repair.paused && "Repair is paused. ", jobs],
    weak && (report.down ?? []).length > 0
      && "Protection returns with the missing nodes. If they stay away, the ring rebuilds their share where it can.",
  ].filter((line) => line !== false);
  if (lines.length === 0) {
    return stored.length > 0 && !weak && note("Every image has its full protection. Nothing is waiting.");
  }
  return h("div", { class: "stack tight" },
    h("h3", null, "Not yet fully protected"), lines.map((line) => h("p", { class: "muted" }, line)));
}
