// Fetches the rendered frames of a stack, and keeps the recent ones in a cache of bounded size.

import { send } from "../../lib/api.js";

/** @import {Instance} from "./dicomweb.js" */

/** @typedef {{center: number, width: number}} Levels a window, in the units of the image */

/**
 * The images that a user scrolls through: single images, or the frames of one instance.
 * @typedef {object} Stack
 * @property {number} length
 * @property {(index: number) => Instance} instance
 * @property {(index: number) => string} rendered the DICOMweb resource of an image
 */

const cacheBytesMax = 64e6;
const prefetchersMax = 2;
const quality = 95;
// Larger images are scaled down, since a tablet's browser refuses a larger canvas.
const sideMax = 4096;

/**
 * @param {Instance[]} instances
 * @returns {Stack}
 */
export function stackOfImages(instances) {
  return { length: instances.length, instance: (i) => instances[i], rendered: (i) => `${instances[i].path}/rendered` };
}

/**
 * @param {Instance} instance
 * @returns {Stack}
 */
export function stackOfFrames(instance) {
  return {
    length: instance.frames,
    instance: () => instance,
    rendered: (i) => `${instance.path}/frames/${i + 1}/rendered`,
  };
}

export class Frames {
  /** @type {Map<string, {blob: Promise<Blob>, size: number}>} the least recently used comes first */
  #cache = new Map();
  #bytes = 0;
  #largest = 1;
  /** @type {(() => Promise<Blob>)[]} */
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
   * @returns {Promise<Blob>}
   */
  get(index, levels, background) {
    const window = levels && `${levels.center},${levels.width},linear-exact`;
    const key = `${index} ${window}`;
    const entry = this.#cache.get(key) ?? { size: 0, blob: this.#fetch(key, index, window, background) };
    this.#cache.delete(key);
    this.#cache.set(key, entry);
    return entry.blob;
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
   * @returns {Promise<Blob>}
   */
  async #fetch(key, index, window, background) {
    const viewport = this.stack.instance(index).side > sideMax && `${sideMax},${sideMax}`;
    try {
      const response = await send("GET", this.stack.rendered(index), null, {
        query: { window, viewport, quality, iccprofile: "yes" },
        headers: { Accept: "image/jpeg" },
        signal: this.signal,
        background,
      });
      const blob = await response.blob();
      this.#account(key, blob.size);
      return blob;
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
