// Adds machines until the ring can lose one.

import { get } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { badge, button, facts, row } from "../../lib/ui.js";
import { addNode } from "../ring/join.js";
import { sitesOf } from "../ring/parts.js";

/** @import {Member} from "../ring/parts.js" */
/** @import {Step} from "./steps.js" */

/** @type {Step<Member[]>} */
export const nodes = {
  title: "Add nodes",
  watched: true,
  fetch: async (options) => (await get("/api/v1/status", options)).nodes ?? [],
  isDone: (members) => members.filter((node) => node.role === "data" && node.live).length > 1,
  view: (members) => [
    h("p", null, advice(members)),
    facts(sitesOf(members).map((site) => [`Site ${site}`, row(members.filter((node) => node.site === site).map(mark))])),
    row(button("Add a node", () => addNode(members), { kind: nodes.isDone(members) ? "" : "primary", icon: "plus" })),
  ],
};

/**
 * @param {Member[]} members
 * @returns {string}
 */
function advice(members) {
  if (members.filter((node) => node.role === "data").length < 2) {
    return "One machine holds every image. Add at least one more. With three sites, any one of them may fail.";
  }
  switch (sitesOf(members).length) {
    case 1: return "All nodes are at one site, so a fire there could destroy every image. Add a node at another site.";
    case 2: return "With two sites, the loss of one can stop changes. A node or a witness at a third site prevents that.";
    default: return "You can add more nodes at any time. They add space.";
  }
}

/**
 * @param {Member} node
 * @returns {HTMLElement}
 */
function mark({ name, role, live }) {
  return badge(live ? "neutral" : "bad", [name, role !== "data" && ", witness", !live && ", not answering"]);
}
