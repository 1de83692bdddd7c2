// Sends a bundle through an upload link, piece by piece. It goes on after a lost connection, and
// after a reload if the same files are chosen again.

import { RequestError } from "../lib/api.js";
import { t, translate } from "../lib/language.js";

/** @import {Bundle} from "./bundle.js" */

/** @typedef {{expires: string, bytes_left: number, piece_bytes: number, copies: number}} Terms */
/** @typedef {{id: string, stored: number, pieces: number}} Progress */
/** @typedef {{id: string, mark: number} | null} Unfinished */

/**
 * @typedef {object} Sending
 * @property {string} message
 * @property {number} pieceBytes
 * @property {AbortSignal} signal
 * @property {(bytes: number) => void} onSent
 * @property {() => void} onStall
 */

// These pauses add up to about five minutes.
const pauseSeconds = [1, 2, 4, 8, ...Array(19).fill(15)];
// A phone that changes its network leaves a request hanging without an error.
const silenceMillis = 120000;
const storageKey = `upload ${location.pathname}`;

/** @returns {string} the link's secret, from the URL's fragment */
export function secret() {
  return /\w*/.exec(location.hash.slice(1))?.[0] ?? "";
}

/**
 * Uses XMLHttpRequest, because fetch reports no upload progress. Errors are RequestErrors.
 * @param {string} method
 * @param {string} path
 * @param {string | Blob} [body]
 * @param {Partial<Sending>} [sending]
 * @returns {Promise<any>}
 */
export async function ask(method, path, body, { signal, onSent } = {}) {
  signal?.throwIfAborted();
  const request = new XMLHttpRequest();
  const abort = () => request.abort();
  let timer = setTimeout(abort, silenceMillis);
  request.open(method, `./${path}`);
  request.responseType = "json";
  request.setRequestHeader("Authorization", `Bearer ${secret()}`);
  request.upload.onprogress = ({ loaded }) => {
    clearTimeout(timer);
    timer = setTimeout(abort, silenceMillis);
    onSent?.(loaded);
  };
  signal?.addEventListener("abort", abort);
  await new Promise((resolve) => {
    request.onloadend = resolve;
    request.send(body);
  });
  clearTimeout(timer);
  signal?.removeEventListener("abort", abort);
  const { status, response } = request;
  if (status === 200 && response) return response;
  signal?.throwIfAborted();
  if (response?.detail) throw new RequestError(status, `${translate(response.detail)}; ${translate(response.remedy)}`,
    response.code);
  throw new RequestError(status, status === 0 ? t("The hospital does not answer. Check your internet connection.")
    : t("The hospital's web server answered with status {{status}}. Please tell the hospital.", { status }));
}

/**
 * @template T
 * @param {() => Promise<T>} attempt
 * @param {Sending} sending
 * @returns {Promise<T>}
 */
async function retry(attempt, { signal, onStall }) {
  for (const seconds of pauseSeconds) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof RequestError) || error.status < 500 && ![0, 408, 429].includes(error.status)) throw error;
    }
    onStall();
    await new Promise((resolve) => {
      setTimeout(resolve, 1000 * seconds);
      signal.addEventListener("abort", resolve, { once: true });
    });
  }
  return attempt();
}

/** @type {Unfinished} the unfinished upload of this browser */
let unfinished = null;
try {
  unfinished = JSON.parse(localStorage.getItem(storageKey) ?? "null");
} catch { /* without storage, a reload starts the upload again */ }

/** @param {Unfinished} upload */
function remember(upload) {
  unfinished = upload;
  try {
    if (upload) localStorage.setItem(storageKey, JSON.stringify(upload));
    else localStorage.removeItem(storageKey);
  } catch { /* as above */ }
}

/** @returns {boolean} */
export function hasUnfinished() {
  return unfinished !== null;
}

/**
 * @param {Bundle} bundle
 * @returns {boolean} whether sending it continues the unfinished upload
 */
export function resumes({ mark }) {
  return unfinished?.mark === mark;
}

/**
 * @param {unknown} error
 * @param {string} code
 * @returns {boolean}
 */
function hasCode(error, code) {
  return error instanceof RequestError && error.code === code;
}

/**
 * Deletes the unfinished upload, which frees its part of the quota.
 * @returns {Promise<boolean>} false if the upload turns out to be finished
 */
export async function cancel() {
  const error = unfinished && await ask("DELETE", `files/${unfinished.id}`).then(() => null, (failure) => failure);
  if (error && !hasCode(error, "dropped") && !hasCode(error, "finished")) throw error;
  remember(null);
  return !hasCode(error, "finished");
}

/**
 * @param {Bundle} bundle
 * @param {string} message
 * @returns {Promise<Progress>}
 */
async function resumeOrBegin({ name, content, mark }, message) {
  try {
    if (unfinished?.mark === mark) return await ask("GET", `files/${unfinished.id}`);
  } catch (error) {
    if (!hasCode(error, "dropped")) throw error;
  }
  const begin = () => ask("POST", "files", JSON.stringify({ name, size: content.size, message }));
  const begun = await begin().catch(async (error) => {
    if (!hasCode(error, "quota") || !unfinished) throw error;
    await cancel(); // only now, because another tab may still be sending it
    return begin();
  });
  remember({ id: begun.id, mark });
  return begun;
}

/**
 * Resolves once the hospital has the whole bundle.
 * @param {Bundle} bundle
 * @param {Sending} sending
 * @returns {Promise<void>}
 */
export async function sendBundle(bundle, sending) {
  const { message, pieceBytes, signal, onSent } = sending;
  let at = await retry(() => {
    signal.throwIfAborted();
    return resumeOrBegin(bundle, message);
  }, sending);
  while (at.stored < at.pieces) {
    const [path, start] = [`files/${at.id}/${at.stored}`, at.stored * pieceBytes];
    const piece = await bundle.content.slice(start, start + pieceBytes).arrayBuffer().catch(() => {
      throw new Error(t("A file cannot be read. If it is on a disc, copy the disc to your computer and choose the copy."));
    });
    try {
      const body = new Blob([piece]);
      at = await retry(() => ask("PUT", path, body, { signal, onSent: (bytes) => onSent(start + bytes) }), sending);
    } catch (error) {
      if (hasCode(error, "dropped")) await cancel();
      throw error;
    }
  }
  remember(null);
}
