// The nodes of the ring by site, and the release that they run.

import { get, post } from "../lib/api.js";
import { confirmChange } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { bytes, list } from "../lib/format.js";
import { live } from "../lib/load.js";
import { may } from "../lib/session.js";
import { badge, banner, button, card, disclosure, pageHeader, row, table, toast } from "../lib/ui.js";
import { manageNode, pauseSite, resumeSite } from "./ring/duties.js";
import { addNode } from "./ring/join.js";
import { describeLimit, limitSite } from "./ring/limit.js";
import { sitesOf, twoLines } from "./ring/parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Tone} from "../lib/ui.js" */
/** @import {Render} from "../pages.js" */
/** @import {Ring} from "./ring/duties.js" */
/** @import {Member} from "./ring/parts.js" */

const releaseMillis = 15000;
// The API reports this much free space for a node that is down to its reserve.
const noRoom = 1;

/** @type {Render} */
export default function nodesPage({ signal }) {
  const add = async () => addNode((await get("/api/v1/status", { signal })).nodes ?? []);
  return [
    pageHeader("Nodes", {
      lead: "The machines that make up the archive. Each change shows its effect first.",
      actions: may("admin") && button("Add a node", add, { kind: "primary", icon: "plus" }),
    }),
    live(signal, async (options) => {
      const [{ node, nodes, survives }, limits] =
        await Promise.all([get("/api/v1/status", options), get("/api/v1/site-limits", options)]);
      return { self: node, nodes: nodes ?? [], decides: survives.quorum !== "lost", limits: limits ?? [] };
    }, ({ self, nodes, decides, limits }, reload) => [
      outage(nodes, decides),
      sitesOf(nodes).map((site) =>
        siteCard(site, { self, nodes, reload, signal }, limits.find((limit) => limit.site === site))),
    ]),
    live(signal, (options) => get("/api/v1/upgrade", options), releaseCard, releaseMillis),
  ];
}

/**
 * @param {Member[]} nodes
 * @param {boolean} decides whether this node reaches a majority of the votes
 * @returns {Content}
 */
function outage(nodes, decides) {
  const down = nodes.filter((node) => !node.live && node.state !== "paused").map((node) => node.name);
  const title = down.length === 1 ? `Node ${down[0]} does not answer` : `Nodes ${list(down)} do not answer`;
  if (!decides) {
    return banner("bad", "This node cannot reach enough other nodes to make changes",
      h("p", null, "Start the nodes that are down, or repair the network between the sites."));
  }
  return down.length > 0 && banner("warn", title,
    h("p", null, "Check the power, the network and the osteon service. Replace a node only if it will not come back."));
}

/**
 * @param {string} site
 * @param {Ring} ring
 * @param {Schemas["admin.SiteLimit"] | undefined} limit
 * @returns {HTMLElement}
 */
function siteCard(site, ring, limit) {
  const nodes = ring.nodes.filter((node) => node.site === site);
  const maintenance = nodes.some((node) => node.state === "paused")
    ? button("Resume", () => resumeSite(site, ring), { kind: "small", icon: "play", name: `Resume site ${site}` })
    : button("Pause", () => pauseSite(site, ring), { kind: "small", icon: "pause", name: `Pause site ${site}` });
  const limiter = sitesOf(ring.nodes).length > 1 && button("Limit…", () => limitSite(site, limit).then(ring.reload),
    { kind: "small", name: `Limit the background traffic of site ${site}` });
  return card({ title: `Site ${site}`, actions: may("operate") && [limiter, maintenance] },
    describeLimit(limit) !== "" && h("p", { class: "muted" }, describeLimit(limit)),
    h("div", { class: "ring-even" }, table(`Nodes of site ${site}`, nodes, [
      { title: "Node", cell: (node) => [h("strong", null, node.name), node.node === ring.self && " (this node)"] },
      { title: "State", cell: stateOf },
      { title: "Free space", cell: freeSpace },
      { title: "Address", cell: (node) => h("code", null, node.address) },
      may("operate") && {
        title: "Actions", hideTitle: true, class: "end",
        cell: (node) =>
          button("Manage…", () => manageNode(node, ring), { kind: "small", name: `Manage node ${node.name}` }),
      },
    ])));
}

/** @type {Record<string, [Tone, string]>} */
const states = {
  cordoned: ["warn", "Cordoned"],
  draining: ["info", "Draining"],
  drained: ["neutral", "Empty, ready to remove"],
  revoked: ["bad", "Locked out"],
  paused: ["info", "Paused"],
};

/**
 * @param {Member} node
 * @returns {Content}
 */
function stateOf({ live: up, state }) {
  const duty = state !== "active" && badge(...(states[state] ?? ["neutral", state]));
  return row(up ? badge("good", "Online") : badge(state === "paused" ? "neutral" : "bad", "Down"), duty);
}

/**
 * @param {Member} node
 * @returns {Content}
 */
function freeSpace({ role, live: up, free_bytes: free }) {
  if (role !== "data") return h("span", { class: "muted" }, "Witness, stores no images");
  if (!up || !free) return h("span", { class: "muted" }, "Unknown");
  return free === noRoom ? badge("bad", "Full") : bytes(free);
}

/**
 * @param {Schemas["member.Upgrade"]} upgrade
 * @param {() => Promise<void>} reload
 * @returns {HTMLElement}
 */
function releaseCard(upgrade, reload) {
  const nodes = upgrade.nodes ?? [];
  const ready = upgrade.edition < upgrade.newest && !upgrade.waits?.length;
  const finish = ready && may("operate") && button("Finish the upgrade", () => finalize(reload), { kind: "primary" });
  return card({ title: "Software", actions: finish },
    releaseVerdict(upgrade),
    disclosure("Release of each node", table("Release of each node", nodes, [
      { title: "Node", cell: (node) => node.node },
      {
        title: "Release",
        cell: (node) => (node.edition ? node.release || "An older release" : twoLines("No answer", node.why)),
      },
      { title: "Edition of the formats", cell: (node) => node.edition || "" },
    ])));
}

/**
 * @param {Schemas["member.Upgrade"]} upgrade
 * @returns {Content}
 */
function releaseVerdict({ edition, newest, nodes, waits }) {
  if (edition < newest) {
    return waits?.length
      ? banner("info", "An upgrade is under way", h("p", null, `Upgrade or start ${list(waits)}, one node at a time.`))
      : banner("info", "All nodes run the new release", h("p", null, "Finish the upgrade to use its new features."));
  }
  const answering = (nodes ?? []).filter((node) => node.edition);
  const releases = [...new Set(answering.map((node) => node.release || "an older release"))];
  if (releases.length > 1) {
    return banner("info", "The nodes run different releases", h("p", null, `They run ${list(releases)}.`));
  }
  return h("p", null,
    `All nodes ${answering.length < (nodes ?? []).length ? "that answer " : ""}run release ${releases[0]}.`);
}

/**
 * @param {() => Promise<void>} reload
 * @returns {Promise<void>}
 */
async function finalize(reload) {
  const made = await confirmChange({
    title: "Finish the upgrade?",
    verb: "Finish the upgrade",
    effect: () => ({
      content: banner("warn", "There is no way back",
        h("p", null, "The ring starts to use the formats of the new release. The old release will refuse to start.")),
    }),
    apply: (reason) => post("/api/v1/upgrade", null, { reason }),
  });
  if (made) toast("The upgrade is finished.");
  await reload();
}
