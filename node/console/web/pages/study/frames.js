// Fetches the rendered frames of a stack, and keeps the recent ones in a cache of bounded size.

import { send } from "../../lib/api.js";
import { sideMax } from "./caption.js";

/** @import {Caption} from "./caption.js" */
/** @import {Instance} from "./dicomweb.js" */

/** @typedef {{center: number, width: number}} Levels a window, in the units of the image */

/**
 * @typedef {object} Picture
 * @property {Instance} instance
 * @property {number} frame from 0
 * @property {string} path the DICOMweb resource that renders it
 * @property {number} [side] the size to ask for, if it is not that of the frame
 */

/** @typedef {{length: number, at: (index: number) => Picture}} Stack the images that a user scrolls through */
/** @typedef {{blob: Blob, caption: Caption}} Rendered */

const cacheBytesMax = 64e6;
const prefetchersMax = 2;
const quality = 95;

/**
 * @param {Instance[]} instances
 * @returns {Stack}
 */
export function stackOfImages(instances) {
  return {
    length: instances.length,
    at: (i) => ({ instance: instances[i], frame: 0, path: `${instances[i].path}/rendered` }),
  };
}

/**
 * @param {Instance} instance
 * @param {number[]} [only] frame numbers, from 1; by default all
 * @returns {Stack}
 */
export function stackOfFrames(instance, only) {
  return {
    length: only?.length ?? instance.frames,
    at(i) {
      const number = only?.[i] ?? i + 1;
      return { instance, frame: number - 1, path: `${instance.path}/frames/${number}/rendered` };
    },
  };
}

/**
 * @param {Stack[]} stacks
 * @returns {Stack} one after another
 */
export function joined(stacks) {
  return {
    length: stacks.reduce((sum, stack) => sum + stack.length, 0),
    at(i) {
      let n = 0;
      while (i >= stacks[n].length) i -= stacks[n++].length;
      return stacks[n].at(i);
    },
  };
}

/**
 * @param {Levels | null} levels
 * @returns {string | null}
 */
function windowOf(levels) {
  return levels && `${levels.center},${levels.width},linear-exact`;
}

/**
 * @param {Picture} picture
 * @param {"image/jpeg" | "image/png"} type
 * @param {string | null} window
 * @param {{signal: AbortSignal, background?: boolean}} options
 * @returns {Promise<Rendered>}
 */
async function render({ instance, path, side = instance.side > sideMax ? sideMax : 0 }, type, window, options) {
  const query = { window, viewport: side ? `${side},${side}` : null, quality: type === "image/jpeg" && quality, iccprofile: "yes" };
  const response = await send("GET", path, null, { ...options, query, headers: { Accept: type } });
  const caption = Object.fromEntries(new URLSearchParams(response.headers.get("Osteon-Caption") ?? ""));
  return { blob: await response.blob(), caption };
}

export class Frames {
  /** @type {Map<string, {image: Promise<Rendered>, size: number}>} the least recently used comes first */
  #cache = new Map();
  #bytes = 0;
  #largest = 1;
  /** @type {(() => Promise<Rendered>)[]} */
  #queue = [];
  #prefetchers = 0;

  /**
   * @param {Stack} stack
   * @param {AbortSignal} signal
   */
  constructor(stack, signal) {
    this.stack = stack;
    this.signal = signal;
  }

  /**
   * @param {number} index
   * @param {Levels | null} levels null for the image's own window
   * @param {boolean} [background]
   * @returns {Promise<Rendered>}
   */
  get(index, levels, background) {
    const window = windowOf(levels);
    const key = `${index} ${window}`;
    const entry = this.#cache.get(key) ?? { size: 0, image: this.#fetch(key, index, window, background) };
    this.#cache.delete(key);
    this.#cache.set(key, entry);
    return entry.image;
  }

  /**
   * Fetches an image without the loss of JPEG. It is several times as large, so it is not kept.
   * @param {number} index
   * @param {Levels | null} levels
   * @param {AbortSignal} signal
   * @returns {Promise<Rendered>}
   */
  lossless(index, levels, signal) {
    const options = { signal: AbortSignal.any([signal, this.signal]), background: true };
    return render(this.stack.at(index), "image/png", windowOf(levels), options);
  }

  /**
   * Replaces the list of images to fetch ahead. They may fill half of the cache.
   * @param {number[]} indexes the most urgent first
   * @param {Levels | null} levels
   * @returns {void}
   */
  prefetch(indexes, levels) {
    const fitting = Math.floor(cacheBytesMax / 2 / this.#largest);
    this.#queue = indexes.slice(0, fitting).map((index) => () => this.get(index, levels, true));
    while (this.#prefetchers < prefetchersMax && this.#queue.length > 0 && !this.signal.aborted) this.#drain();
  }

  /** @returns {Promise<void>} */
  async #drain() {
    this.#prefetchers++;
    for (let next; !this.signal.aborted && (next = this.#queue.shift());) {
      await next().catch(() => (this.#queue = [])); // the viewer reports the failure if the user gets there
    }
    this.#prefetchers--;
  }

  /**
   * @param {string} key
   * @param {number} index
   * @param {string | null} window
   * @param {boolean} [background]
   * @returns {Promise<Rendered>}
   */
  async #fetch(key, index, window, background) {
    try {
      const rendered = await render(this.stack.at(index), "image/jpeg", window, { signal: this.signal, background });
      this.#account(key, rendered.blob.size);
      return rendered;
    } catch (error) {
      this.#cache.delete(key);
      throw error;
    }
  }

  /**
   * Counts a fetched image, and evicts others to make room.
   * @param {string} key
   * @param {number} size
   * @returns {void}
   */
  #account(key, size) {
    const added = this.#cache.get(key);
    if (added) added.size = size;
    this.#bytes += size;
    this.#largest = Math.max(this.#largest, size);
    for (const [oldKey, old] of this.#cache) {
      if (this.#bytes <= cacheBytesMax) break;
      if (old.size > 0) this.#cache.delete(oldKey); // an entry without a size is still being fetched
      this.#bytes -= old.size;
    }
  }
}
