// Reads and writes the place in the console. It is kept in the URL's fragment, which a browser
// never sends, so names and IDs stay out of the logs of proxies.

import { queryString } from "./api.js";

/** @import {Query} from "./api.js" */

/**
 * A page is a module whose default export takes a Visit and returns its content.
 * @typedef {object} Visit
 * @property {Record<string, string>} params the values of the {names} in the page's path
 * @property {URLSearchParams} query
 * @property {AbortSignal} signal aborted when the user leaves the page
 */

/** @returns {{path: string, query: URLSearchParams}} */
export function here() {
  const [, path, query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { path: path || "/", query: new URLSearchParams(query) };
}

/**
 * @param {string} path such as /studies
 * @param {Query} [query]
 * @returns {string} the href of a page
 */
export function href(path, query = {}) {
  const text = queryString(query);
  return `#${path}${text && "?"}${text}`;
}

/**
 * @param {string} uid
 * @returns {string}
 */
export function studyHref(uid) {
  return href(`/studies/${encodeURIComponent(uid)}`);
}

/**
 * @param {string} id
 * @param {string} [issuer]
 * @returns {string}
 */
export function patientHref(id, issuer) {
  return href("/patient", { id, issuer });
}

/** The fragment that belongs to the page on the screen. */
let drawnAt = "";

/**
 * Gives the present address to the page that is about to be drawn.
 * @returns {void}
 */
export function arrive() {
  drawnAt = location.hash;
}

/**
 * Records a page's filters in the URL, without drawing the page again or adding to the history.
 * It does nothing while the user is on the way to another address.
 * @param {Query} query
 * @returns {void}
 */
export function keepQuery(query) {
  if (location.hash !== drawnAt) return;
  history.replaceState(history.state, "", href(here().path, query));
  arrive();
}

const placeKey = "osteon-place";

/**
 * Keeps the place in this tab while the browser is away at an identity provider.
 * @returns {void}
 */
export function rememberPlace() {
  sessionStorage.setItem(placeKey, location.hash);
}

/**
 * Returns to the place of rememberPlace, once.
 * @returns {void}
 */
export function resumePlace() {
  const place = sessionStorage.getItem(placeKey);
  sessionStorage.removeItem(placeKey);
  if (place && !location.hash) history.replaceState(null, "", place);
}

/**
 * @param {string} pattern such as /studies/{uid}
 * @param {string} path
 * @returns {Record<string, string> | null} the parameters, or null if the path does not match
 */
export function match(pattern, path) {
  const found = new RegExp(`^${pattern.replace(/\{(\w+)\}/g, "(?<$1>[^/]+)")}/?$`).exec(path);
  try {
    return found && Object.fromEntries(Object.entries(found.groups ?? {}).map(([k, v]) => [k, decodeURIComponent(v)]));
  } catch {
    return null; // the path has a broken escape
  }
}
