// The first page. It answers "is my data safe?", and stays up to date.

import { get } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { count, day } from "../lib/format.js";
import { icon } from "../lib/icons.js";
import { live } from "../lib/load.js";
import { access } from "../lib/session.js";
import { button, messageOf, note, pageHeader } from "../lib/ui.js";
import { setupReminder } from "./checklist/reminder.js";
import { firstAdminAdvice } from "./first-admin.js";
import { attention, examine, issuesOf } from "./overview/attention.js";
import { protection } from "./overview/protection.js";
import { picture } from "./overview/sites.js";
import { losses, meets, normalLevel, verdictOf } from "./overview/verdict.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Issue} from "./overview/attention.js" */
/** @import {Status, Verdict} from "./overview/verdict.js" */

/**
 * The last result of a slow request. It has neither data nor error until the first request ends.
 * The field again is set while a repeat that the user asked for is running.
 * @template T
 * @typedef {{data?: T, error?: string, again?: boolean}} Slow
 */

const statusMillis = 2000;
const capacityMillis = 30000;
const doctorMillis = 120000;
// The verdict waits this long for the slow requests, and then appears without them.
const graceMillis = 400;
const slowTimeoutMillis = 300000;

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function overview({ signal }) {
  const capacity = slow(signal, (_, options) => get("/api/v1/capacity", options));
  const stored = slow(signal, (_, options) => get("/api/v1/survive", { ...options, query: { weakest: 0 } }));
  const checkups = slow(signal, examine);
  const announced = h("p", { class: "visually-hidden", role: "status" });

  /** @param {Fetching} options */
  async function fetchAll(options) {
    const status = await get("/api/v1/status", options);
    // The count reads the whole catalog, so a large archive is counted rarely.
    const large = status.counted || status.survives.data === "unknown";
    const [space, counts, checked] = await Promise.all([
      capacity(status, options, capacityMillis),
      stored(status, options, large ? 600000 : 2 * statusMillis),
      checkups(status, options, doctorMillis),
    ]);
    // These figures change all the time and are not shown. They would redraw the page at each fetch.
    return { status: { ...status, uptime: "", applied: 0, commit: 0, backed_up: "" }, space, counts, checked };
  }

  const region = live(signal, fetchAll, ({ status, space, counts, checked }, reload) => {
    const issues = issuesOf(status, checked.data ?? []);
    const verdict = verdictOf(status, issues.filter((issue) => issue.serious).length, checked);
    if (announced.textContent !== verdict.title) fill(announced, verdict.title);
    return [
      summary(verdict, status, issues),
      picture(status, space.data, signal),
      protection(status, counts),
      note(status.restore_proved
        ? `A restore from the backup was last proved on ${day(status.restore_proved)}.`
        : "No restore from the backup has been proved yet."),
      attention(issues, checked, reload),
    ];
  }, statusMillis);
  const lead = `The whole archive, as node ${access.node} sees it. This page updates by itself.`;
  return [
    pageHeader("Is my data safe?", { lead }), firstAdminAdvice(), setupReminder(signal),
    h("div", { class: "overview" }, region), announced,
  ];
}

/**
 * Wraps a request that is too slow or too costly to accompany every status. The wrapper repeats the
 * request when the user asks or its result is old, and drops the result when nodes come or go.
 * @template T
 * @param {AbortSignal} left aborted when the user leaves the page
 * @param {(status: Status, options: Fetching) => Promise<T>} request
 * @returns {(status: Status, options: Fetching, maxAgeMillis: number) => Promise<Slow<T>>}
 */
function slow(left, request) {
  /** @type {Slow<T>} */
  let result = {};
  let ring = "";
  let endedAt = 0;
  let running = new AbortController();
  return async (status, { background }, maxAgeMillis) => {
    const now = JSON.stringify(status.nodes?.map((node) => [node.node, node.live, node.state]));
    const changed = now !== ring || !background;
    if (!changed && performance.now() - endedAt < maxAgeMillis) return result;
    if (changed) result = now === ring ? { ...result, again: true } : {};
    running.abort();
    const own = (running = new AbortController());
    [ring, endedAt] = [now, Infinity];
    const signal = AbortSignal.any([left, own.signal, AbortSignal.timeout(slowTimeoutMillis)]);
    const ended = request(status, { signal, background })
      .then((data) => ({ data }), (error) => ({ error: messageOf(error) }))
      .then((outcome) => {
        if (!own.signal.aborted) [result, endedAt] = [outcome, performance.now()];
      });
    await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, graceMillis))]);
    return result;
  };
}

/**
 * @param {Verdict} verdict
 * @param {Status} status
 * @param {Issue[]} issues
 * @returns {HTMLElement}
 */
function summary({ tone, title, text }, status, issues) {
  const showIssues = () => document.getElementById("attention")?.focus();
  const { data, stores, commitment, quorum } = status.survives;
  const normal = normalLevel(status.survive);
  const problems = issues.filter((issue) => issue.serious).length;
  const warnings = issues.length - problems;
  const tally = [problems && count(problems, "problem"), warnings && count(warnings, "warning")].filter(Boolean);
  return h("section", { class: "card verdict", "aria-label": "Verdict" },
    h("div", { class: `verdict-head ${tone}` },
      h("span", { class: "verdict-icon" }, icon(tone === "good" ? "shield" : tone)),
      h("div", null, h("h2", null, title), h("p", null, text)),
      tally.length > 0 && button(tally.join(", "), showIssues, { icon: "warn" })),
    h("ul", { class: "verdict-services" },
      service("Viewing images", data, normal, "Limited"),
      service("Receiving images", status.not_storing ? "lost" : stores, normal, "Refused"),
      service("Confirming storage to scanners", commitment, normal, "Waiting", "Scanners must keep their images"),
      service("Corrections and settings", quorum, normal, "Paused", "Most nodes must answer")));
}

/**
 * @param {string} name
 * @param {string} level the loss that the service survives
 * @param {string} normal
 * @param {string} stopped the state to show if the service has stopped
 * @param {string} [meaning] what that state means
 * @returns {HTMLElement}
 */
function service(name, level, normal, stopped, meaning = "Bring back the nodes or disks") {
  /** @type {Record<string, ["warn" | "bad" | "neutral", string, string]>} */
  const special = {
    lost: ["bad", stopped, meaning],
    none: ["warn", "Working", "One more failure can stop it"],
    unknown: ["neutral", "Checking…", "The count is under way"],
  };
  const [tone, state, remark] = special[level]
    ?? [meets(level, normal) ? "good" : "warn", "Working", `Can lose ${losses[level]}`];
  return h("li", { class: tone }, note(name), h("p", { class: "verdict-state" }, icon(tone), state), note(remark));
}
