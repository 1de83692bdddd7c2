// Orders the instances of a series.

/** @import {Instance} from "./dicomweb.js" */

// Slices count as parallel up to an angle of about 2.5 degrees.
const parallelCosine = 0.999;
const natural = new Intl.Collator("en", { numeric: true });

/**
 * @param {{number: string}} a
 * @param {{number: string}} b
 * @returns {number} the order by number, with the unnumbered last
 */
export function byNumber(a, b) {
  const [x, y] = [a, b].map(({ number }) => parseFloat(number)).map((n) => (Number.isNaN(n) ? Number.MAX_VALUE : n));
  return x - y;
}

/**
 * @param {Instance[]} instances
 * @returns {boolean} whether each has an Instance Number of its own
 */
export function isNumbered(instances) {
  const numbers = new Set(instances.map(({ number }) => parseFloat(number)));
  return numbers.size === instances.length && !numbers.has(NaN);
}

/**
 * @param {Instance[]} instances
 * @returns {boolean} whether their numbers or their positions give their order
 */
export function hasKnownOrder(instances) {
  if (instances.length < 2 || isNumbered(instances)) return true;
  // Slice Location has its own origin and direction, so it cannot be compared with a position.
  if (instances.some(normalOf)) return instances.every(normalOf);
  const located = instances.filter(({ location }) => location !== undefined);
  if (located.length > 0) return located.length === instances.length;
  // Without an orientation, only the third coordinate is sorted.
  const positions = instances.map(({ position }) => position);
  return positions.every(({ length }) => length === 3)
    && new Set(positions.map(([, , z]) => z)).size === new Set(positions.map(String)).size;
}

/**
 * Sorts by Instance Number. If a number is missing or repeated, the position decides, and parallel
 * slices stay together. The number, the time and the UID then order the images at one position.
 * @param {Instance[]} instances
 * @returns {Instance[]}
 */
export function inViewingOrder(instances) {
  const sorted = instances.toSorted((a, b) =>
    byNumber(a, b) || a.acquired.localeCompare(b.acquired) || natural.compare(a.uid, b.uid));
  if (isNumbered(instances)) return sorted;
  /** @type {number[][]} the normal of each stack of parallel slices */
  const stacks = [];
  const placed = sorted.map((instance) => {
    const normal = normalOf(instance);
    if (!normal) return { instance, stack: sorted.length, depth: instance.location ?? instance.position[2] ?? 0 };
    let stack = stacks.findIndex((other) => Math.abs(dot(normal, other)) > parallelCosine);
    if (stack < 0) stack = stacks.push(normal) - 1;
    return { instance, stack, depth: dot(instance.position, stacks[stack]) };
  });
  return placed.sort((a, b) => a.stack - b.stack || a.depth - b.depth).map(({ instance }) => instance);
}

/**
 * @param {Instance} instance
 * @returns {number[] | undefined} the unit vector across the slice, if it has a place in the patient
 */
function normalOf({ position, orientation: [a, b, c, d, e, f] }) {
  const normal = [b * f - c * e, c * d - a * f, a * e - b * d];
  const length = Math.hypot(...normal);
  return position.length === 3 && length > 0 ? normal.map((n) => n / length) : undefined;
}

/**
 * @param {number[]} a
 * @param {number[]} b
 * @returns {number}
 */
function dot(a, b) {
  return a[0] * b[0] + a[1] * b[1] + a[2] * b[2];
}
