// Draws the sites and nodes, and explains what the loss of one would mean.

import { get } from "../../lib/api.js";
import { showDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { bytes, count, duration, list } from "../../lib/format.js";
import { icon } from "../../lib/icons.js";
import { load } from "../../lib/load.js";
import { href } from "../../lib/route.js";
import { badge, banner, card, facts, note, progress } from "../../lib/ui.js";
import { fullness } from "../capacity.js";
import { losses, named, sitesOf } from "./verdict.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Tone} from "../../lib/ui.js" */
/** @import {NodeStatus, Status} from "./verdict.js" */

/** @typedef {Schemas["safety.WhatIfReport"]} WhatIf */

/** @type {Record<string, string>} */
const states = {
  cordoned: "Takes no new images", draining: "Being emptied", drained: "Emptied", paused: "In maintenance",
  revoked: "Revoked",
};

/**
 * @param {Status} status
 * @param {Schemas["history.CapacityReport"] | undefined} capacity
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function picture(status, capacity, signal) {
  const sites = sitesOf(status.nodes ?? []);
  const layout = sites.length > 1 && sites.length <= 4 ? "joined" : "";
  const hint = note("Select a site or a node to see what its loss would mean.");
  return card({ title: "Sites and nodes", actions: hint },
    h("ul", { class: `sites ${layout}` }, sites.map(({ name, nodes }) => {
      const [tone, state] = siteState(nodes, status);
      const space = capacity?.sites?.find((site) => site.site === name);
      const ask = () => explainLoss("site", name, tone === "bad", signal);
      return h("li", { class: `site ${tone}` },
        h("button", { type: "button", class: "site-head", "data-key": `site ${name}`, onclick: ask },
          h("span", { class: "site-name" }, `Site ${name}`), " ", badge(tone, state)),
        h("ul", { class: "site-nodes" }, nodes.map((node) => h("li", null, nodeButton(node, status, signal)))),
        h("div", { class: "site-space" }, space && space.total_bytes > 0 && spaceBar(space)));
    })));
}

/**
 * @param {Status} status
 * @returns {string} the word for a node that does not answer; a cut-off node cannot know that it is down
 */
function silent(status) {
  return status.survives.quorum === "lost" ? "Unreachable" : "Down";
}

/**
 * @param {NodeStatus[]} nodes
 * @param {Status} status
 * @returns {[Tone, string]}
 */
function siteState(nodes, status) {
  const down = nodes.filter((node) => !node.live).length;
  if (down === nodes.length) return ["bad", silent(status)];
  if (down > 0) return ["warn", `${count(down, "node")} ${silent(status).toLowerCase()}`];
  return nodes.some((node) => node.state === "paused") ? ["warn", states.paused] : ["good", "Online"];
}

/**
 * @param {NodeStatus} node
 * @param {Status} status
 * @returns {[Tone, string]}
 */
function nodeState(node, status) {
  if (!node.live) return ["bad", silent(status)];
  if (states[node.state]) return ["warn", states[node.state]];
  if (node.role === "witness") return ["good", "Votes only"];
  return node.free_bytes === 1 ? ["warn", "Full"] : ["good", "Online"];
}

/**
 * @param {NodeStatus} node
 * @param {Status} status
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
function nodeButton(node, status, signal) {
  const [tone, state] = nodeState(node, status);
  const ask = () => explainLoss("node", node.name, !node.live, signal);
  return h("button", { type: "button", class: `site-node ${tone}`, "data-key": `node ${node.name}`, onclick: ask },
    icon("server"),
    h("span", { class: "site-node-name" }, h("span", { class: "visually-hidden" }, "Node "),
      h("strong", null, node.name), " ",
      node.node === status.node && h("span", { class: "muted small nowrap" }, "this node")),
    " ", h("span", { class: "site-node-state small" }, state));
}

/**
 * @param {Schemas["history.SiteCapacity"]} site
 * @returns {Content}
 */
function spaceBar(site) {
  const { tone, fraction, outlook } = fullness(site);
  return [
    progress(`Used space at site ${site.site}`, fraction, tone),
    h("div", { class: "row spread" }, note(`${bytes(site.used_bytes)} of ${bytes(site.total_bytes)} used`),
      outlook && h("a", { class: "small", href: href("/capacity") }, outlook)),
  ];
}

/**
 * @param {"site" | "node"} kind
 * @param {string} name
 * @param {boolean} isDown
 * @param {AbortSignal} signal
 * @returns {void}
 */
function explainLoss(kind, name, isDown, signal) {
  const closed = new AbortController();
  const content = load(AbortSignal.any([signal, closed.signal]),
    (options) => get("/api/v1/whatif", { ...options, query: { [kind]: name } }), effects);
  const title = isDown ? `If ${kind} ${name} stays away` : `If ${kind} ${name} were lost now`;
  showDialog({ title, content }).addEventListener("close", () => {
    closed.abort();
    // The picture may have been drawn anew, so the browser cannot return the focus by itself.
    const opener = document.querySelector(`[data-key="${CSS.escape(`${kind} ${name}`)}"]`);
    if (opener instanceof HTMLElement) opener.focus();
  });
}

/** @type {Record<string, [Tone, string, string]>} */
const receiving = {
  "two-sites": ["good", "Continues", "with copies at two sites"],
  spooled: ["warn", "Continues", "with both copies at one site"],
  single: ["warn", "Continues", "with only one copy"],
  refused: ["bad", "Stops", "scanners must keep their images"],
};

/**
 * @param {WhatIf} report
 * @returns {Content}
 */
function effects(report) {
  const { readable, unreadable, survives, room } = report;
  const lost = unreadable.instances > 0;
  const steps = advice(report);
  /** @type {(effect: [Tone, string, string?]) => Content} */
  const line = ([tone, state, remark]) => [badge(tone, state), " ", remark];
  const further = losses[survives.data];
  const isKnown = survives.data !== "unknown";
  return [
    lost
      ? banner("bad", `${count(unreadable.studies, "study")} could not be read in full`,
        h("p", null, `That is ${count(unreadable.instances, "image")}, or ${bytes(unreadable.bytes)}. `,
          `${count(readable.studies, "study")} would stay available.`))
      : isKnown && banner(steps.length > 0 ? "warn" : "good", "Every image would stay available",
        h("p", null, readable.instances > 0
          ? `The other nodes can serve ${count(readable.studies, "study")}, ${bytes(readable.bytes)} in all.`
          : "The archive holds no images yet.")),
    !isKnown && banner("warn", "It is not certain which images would stay available",
      h("p", null, "Other nodes are still rebuilding missing parts of their images.")),
    facts([
      ["Receiving images", line(receiving[report.stores])],
      ["Room for new studies", room
        && `${bytes(room.bytes)}${room.days ? `, enough for ${duration(room.days * 86400)}` : ""}`],
      ["Confirming storage", line(report.commits ? ["good", "Continues"]
        : ["warn", "Waits", "scanners keep their images"])],
      ["Corrections and settings",
        line(report.quorum ? ["good", "Continue"] : ["bad", "Stop", "too few nodes are left"])],
      ["After that", !lost && isKnown && readable.instances > 0
        && (further ? `You could still lose ${further}.` : "One more failure could make images unreadable.")],
      ["Already away", list(report.down_already ?? [])],
    ]),
    steps.length > 0 && h("div", { class: "stack tight" },
      h("h3", null, "To be prepared"), h("ul", null, steps.map((step) => h("li", null, step)))),
    note("This is a calculation, and nothing was switched off. A ", h("a", { href: href("/drills") }, "drill"),
      " proves it by reading real studies."),
  ];
}

/**
 * @param {WhatIf} report
 * @returns {string[]}
 */
function advice(report) {
  const away = report.down_already ?? [];
  const steps = [
    report.unreadable.instances > 0 && "Keep these nodes running until the overview shows these images as protected.",
    !report.quorum && "Add a node at another site. A small witness that only votes is enough.",
    report.survives.data === "unknown" && "Stop no node until the overview shows no more repairs.",
    Array.isArray(report.full) && `Free space on the first disk of ${named("node", report.full)}.`,
    report.room?.short === true && "Add disks at the sites that stay up.",
    report.stores === "refused" && !report.room && "Add a node that can take the second copy of new images.",
    report.quorum && !report.commits && "Check that scanners have room to keep their images for a while.",
  ].filter((step) => step !== false);
  return steps.length > 0 && away.length > 0 ? [`Bring back ${named("node", away)}.`] : steps;
}
