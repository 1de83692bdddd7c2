// Warns the sender of a link about the files that its recipient will not see.

import { RequestError, send } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { banner } from "../../lib/ui.js";
import { fetchInstances } from "../study/dicomweb.js";
import { isJPEG2000, kindOf, needsOriginal } from "../study/documents.js";

/** @import {Fetching} from "../../lib/load.js" */
/** @import {Instance, Series} from "../study/dicomweb.js" */

/**
 * @param {Series[]} series
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function unseenWarning(series, signal) {
  const region = load(signal, (options) => findUnseen(series, options), ({ unseen, total }) => {
    region.hidden = unseen.length === 0;
    const kinds = new Set(unseen.map(({ modality }) => modality || "unknown type"));
    return banner("warn", `The recipient will not see ${unseen.length} of ${count(total, "file")} (${[...kinds].join(", ")})`,
      h("p", null, "Choose “Allow download”, so that the recipient can open them in another program."),
      unseen.some(isJPEG2000)
        && h("p", null, "To show JPEG 2000 images, an admin must install the program osteon-codec on this node."));
  });
  return region;
}

/**
 * Has the node render one image of each class, transfer syntax and order of size.
 * @param {Series[]} series
 * @param {Fetching} options
 * @returns {Promise<{unseen: (Instance & {modality: string})[], total: number}>}
 */
async function findUnseen(series, options) {
  /** @type {Map<string, boolean>} */
  const tried = new Map();
  const unseen = [];
  let total = 0;
  for (const one of series) {
    for (const instance of await fetchInstances(one, options)) {
      // A link without downloads has the node render a large imported picture.
      const judged = ["JPEG", "PNG"].includes(instance.imported) && instance.pixels > 0 ? { ...instance, imported: "" } : instance;
      const kind = kindOf(judged);
      const form = `${instance.sopClass} ${instance.syntax} ${Math.ceil(Math.log2(instance.pixels))}`;
      if (kind === "image" && !tried.has(form)) tried.set(form, await renders(instance, options));
      const shown = kind === "image" ? tried.get(form) : !["other", "file"].includes(kind) && !needsOriginal(instance);
      if (!shown) unseen.push({ ...instance, modality: one.modality });
      total++;
    }
  }
  return { unseen, total };
}

/**
 * @param {Instance} instance
 * @param {Fetching} options
 * @returns {Promise<boolean>}
 */
async function renders({ path, frames }, options) {
  const small = { ...options, query: { viewport: "16,16" }, headers: { Accept: "image/jpeg" } };
  try {
    await send("GET", `${path}${frames > 1 ? "/frames/1" : ""}/rendered`, null, small);
    return true;
  } catch (error) {
    if (error instanceof RequestError && [404, 406, 413].includes(error.status)) return false;
    throw error;
  }
}
