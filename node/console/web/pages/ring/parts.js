// What the pages about nodes, disks, jobs, drills and backups have in common.

import { get } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { ago, moment } from "../../lib/format.js";
import { isAbort, messageOf, note } from "../../lib/ui.js";

/** @import {Options, Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Fetching} from "../../lib/load.js" */

/** @typedef {Schemas["health.NodeStatus"]} Member */

/**
 * A node's answer, or why there is none.
 * @template T
 * @typedef {{node: Member, value?: T, problem?: string}} NodeAnswer
 */

// One slow node must not hide the others. This is below the limit that lib/load.js sets.
const nodePatienceMillis = 15000;

/**
 * @param {Options} [options]
 * @returns {Promise<Member[]>} the nodes that store images, which leaves out witnesses
 */
export async function dataNodes(options) {
  return ((await get("/api/v1/status", options)).nodes ?? []).filter((node) => node.role === "data");
}

/**
 * Asks every node that stores images, all at once.
 * @template T
 * @param {Fetching} options
 * @param {(options: Options) => Promise<T>} ask gets options whose path names the node
 * @returns {Promise<NodeAnswer<T>[]>}
 */
export async function askNodes(options, ask) {
  return Promise.all((await dataNodes(options)).map(async (node) => {
    if (!node.live) return { node, problem: "This node is down or cut off." };
    const limit = AbortSignal.timeout(nodePatienceMillis);
    try {
      const signal = AbortSignal.any([options.signal, limit]);
      return { node, value: await ask({ ...options, signal, path: { node: node.node } }) };
    } catch (error) {
      if (limit.aborted) return { node, problem: "This node took too long to answer." };
      if (isAbort(error)) throw error;
      return { node, problem: messageOf(error) };
    }
  }));
}

/**
 * @param {Member[]} nodes
 * @returns {string[]}
 */
export function sitesOf(nodes) {
  return [...new Set(nodes.map((node) => node.site))];
}

/**
 * @param {Content} first
 * @param {Content} second
 * @returns {Content} the content of a table cell, with a remark below it
 */
export function twoLines(first, second) {
  return [h("div", null, first), second && note(second)];
}

/**
 * @param {string | undefined} time
 * @returns {Content} such as "3 days ago", with the date as a tooltip; "" if there is no time
 */
export function when(time) {
  return ago(time) && h("time", { datetime: time, title: moment(time) }, ago(time));
}

/** @type {Record<string, number>} */
const unitSeconds = { h: 3600, m: 60, s: 1, ms: 1e-3, µs: 1e-6, ns: 1e-9 };

/**
 * @param {string} text a duration of the API, such as 1h30m0s
 * @returns {number}
 */
export function seconds(text) {
  return [...text.matchAll(/([\d.]+)([a-zµ]+)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * unitSeconds[unit], 0);
}
