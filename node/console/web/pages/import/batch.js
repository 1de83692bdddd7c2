// Previews and imports many files, a few at a time.

import { RequestError } from "../../lib/api.js";
import { messageOf } from "../../lib/ui.js";
import { judgeFolders } from "./folders.js";
import { upload } from "./upload.js";

/** @import {Query} from "../../lib/api.js" */
/** @import {Source} from "./files.js" */
/** @import {Line} from "./upload.js" */

/**
 * A source with the node's latest answer about it. The preview settles the files that need no upload.
 * @typedef {Source & {lines: Line[], onDisc?: boolean, isSettled?: boolean}} Item
 */

/**
 * @typedef {object} Run
 * @property {AbortSignal} signal stops the run; the files that are left get the outcome unsent
 * @property {(fraction: number, files: number) => void} report files counts the answers so far
 */

/** @typedef {(path: string, body: Blob, query: Query) => Promise<void>} Send */

const parallelMax = 4;
// The start of a file nearly always holds its patient and its study.
const headBytes = 256 * 1024;
// Each file weighs this much more than its size in the progress bar, since each costs a request.
const requestWeightBytes = 64 * 1024;

/**
 * Asks the node what the files contain. Nothing is stored.
 * @param {Source[]} sources
 * @param {Run} run
 * @returns {Promise<Item[]>}
 */
export async function preview(sources, run) {
  /** @type {Item[]} */
  const items = sources.map((source) => ({ ...source, lines: [] }));
  await each(items, run, async (item, file, send) => {
    await send("/api/v1/import/preview", file.slice(0, headBytes), { size: file.size });
    if (item.lines[0].outcome === "incomplete") await send("/api/v1/import/preview", file, { size: file.size });
  });
  judgeFolders(items);
  for (const item of items) {
    item.isSettled = item.lines.every((line) => line.outcome === "skipped" || line.kind === "other");
  }
  return items;
}

/**
 * Imports the files, and replaces the lines of each with the result.
 * @param {Item[]} items
 * @param {Query} query names the target
 * @param {Run} run
 * @returns {Promise<void>}
 */
export function store(items, query, run) {
  return each(items.filter((item) => !item.isSettled), run, (item, file, send) =>
    send("/api/v1/import", file, { ...query, documents: item.onDisc && "skip" }));
}

/**
 * Handles each item. A failure becomes a line of its item, and the other items go on.
 * @param {Item[]} items
 * @param {Run} run
 * @param {(item: Item, file: File, send: Send) => Promise<void>} handle
 * @returns {Promise<void>}
 */
async function each(items, { signal, report }, handle) {
  const weightOf = (/** @type {Item} */ item) => (item.file?.size ?? 0) + requestWeightBytes;
  const total = items.reduce((sum, item) => sum + weightOf(item), 0);
  let [next, done, files] = [0, 0, 0];
  /** @type {RequestError | undefined} */
  let signedOut;

  /** @param {Item} item */
  async function one(item) {
    let share = 0;
    /** @param {number} fraction of this item */
    const reach = (fraction) => {
      done += Math.max(0, fraction - share) * weightOf(item);
      share = Math.max(share, fraction);
      report(done / total, files);
    };
    /** @type {Send} */
    const send = (path, body, query) => {
      item.lines = [];
      const part = body.size / (item.file?.size || 1);
      // The upload is the first half of a file's progress, and the node's answers are the second.
      return upload(path, body, {
        query: { ...query, name: item.path }, signal, onSent: (fraction) => reach(part * fraction / 2),
        onLine: (line) => {
          item.lines.push(line);
          if (line.outcome === "incomplete") return;
          files++;
          reach(Math.min(1, 0.5 + item.lines.length / (line.of || 1) / 2));
        },
      });
    };
    item.lines = [];
    try {
      if (signedOut || !item.file) throw signedOut ?? new Error(item.problem);
      await handle(item, item.file, send);
    } catch (error) {
      if (error instanceof RequestError && error.status === 401) signedOut = error;
      item.lines.push(signal.aborted ? { name: item.path, outcome: "unsent" }
        : { name: item.path, outcome: "failed", reason: messageOf(error) });
    }
    reach(1);
  }

  await Promise.all(Array.from({ length: parallelMax }, async () => {
    while (next < items.length) await one(items[next++]);
  }));
}
