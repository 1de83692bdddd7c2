// Reads a study, its series and their instances from DICOMweb.

import { RequestError, send, url } from "../../lib/api.js";
import { bytes } from "../../lib/format.js";

/** @import {Options} from "../../lib/api.js" */

/** @typedef {{vr: string, Value?: any[], BulkDataURI?: string, InlineBinary?: string}} Attribute */
/** @typedef {Record<string, Attribute | undefined>} Dataset a data set in the DICOM JSON model */

/**
 * @typedef {object} Series
 * @property {string} uid
 * @property {string} path the DICOMweb resource
 * @property {string} number
 * @property {string} modality
 * @property {string} description
 * @property {number} size how many instances it has
 * @property {boolean} report whether it is a version of a report that came over HL7
 * @property {string} replacedBy the UID of the series with the report's current version, or ""
 * @property {boolean} [stray] some of its instances name another patient than the study
 */

/**
 * @typedef {object} Instance
 * @property {string} path the DICOMweb resource
 * @property {string} number
 * @property {string} sopClass
 * @property {string} syntax the transfer syntax in which it is stored
 * @property {number} side the longer side of its image in pixels, or 0 if it has no image
 * @property {number} frames
 * @property {number} pixels how many pixels one frame has
 * @property {string} imported the kind of file from which it was imported, such as "PNG", or ""
 */

/** What the viewer offers. The page of a view-only share link turns the downloads off. */
export const offers = { downloads: true };

const dicomJSON = { Accept: "application/dicom+json" };
// The header of a whole-slide image can be large enough to crash a tablet's browser.
const textBytesMax = 32e6;

/**
 * @param {Dataset | undefined} set
 * @param {string} tag
 * @returns {string} the values of an attribute, or "" if it has none
 */
export function text(set, tag) {
  return (set?.[tag]?.Value ?? []).map(valueText).join(", ");
}

/**
 * @param {any} value one value of the DICOM JSON model
 * @returns {string}
 */
export function valueText(value) {
  if (value === null || typeof value !== "object") return String(value ?? "");
  return [value.Alphabetic, value.Ideographic, value.Phonetic].join("=").replace(/=+$/, "");
}

/**
 * @param {string} uid
 * @returns {string} the DICOMweb resource of a study
 */
export function studyPath(uid) {
  return `/dicom-web/studies/${encodeURIComponent(uid)}`;
}

/**
 * @param {string} path a study, series or instance
 * @param {string} media application/zip or application/dicom
 * @returns {string} the address that downloads it without transcoding
 */
export function downloadURL(path, media) {
  return url(path, { query: { accept: `${media};transfer-syntax=*` } });
}

/**
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<{matches: Dataset[], stale: boolean, incomplete: boolean, warnings: string[]}>} stale if the node is cut off from the ring
 */
async function search(path, options) {
  const response = await send("GET", path, null, { ...options, headers: dicomJSON });
  const warnings = response.headers.get("Osteon-Warning")?.split(/, */) ?? [];
  const stale = warnings.includes("stale");
  const incomplete = warnings.includes("incomplete");
  return { matches: response.status === 204 ? [] : await response.json(), stale, incomplete, warnings };
}

/**
 * @param {string} uid of a study
 * @param {{matches: Dataset[], warnings: string[]}} series the answer to a search for its series
 * @param {Options} options
 * @returns {Promise<boolean[]>} for each series, whether an instance names another patient
 */
function findStrays(uid, { matches, warnings }, options) {
  const mixed = "mixed-patients";
  return Promise.all(matches.map(async (match) => {
    const path = `${studyPath(uid)}/series/${encodeURIComponent(text(match, "0020000E"))}/instances`;
    return warnings.includes(mixed)
      && (await search(path, { ...options, query: { limit: 1 } })).warnings.includes(mixed);
  }));
}

/**
 * @param {string} uid
 * @param {Options} options
 * @returns {Promise<{study: Dataset | undefined, series: Series[], stale: boolean, incomplete: boolean, doubted: boolean}>}
 */
export async function fetchStudy(uid, options) {
  const [studies, series] = await Promise.all([
    search("/dicom-web/studies", { ...options, query: { StudyInstanceUID: uid, includefield: "all", limit: 1 } }),
    search(`${studyPath(uid)}/series`, { ...options, query: { includefield: "SeriesDescriptionCodeSequence" } }),
  ]);
  const strays = await findStrays(uid, series, options);
  return {
    doubted: series.warnings.includes("patient-in-question"),
    study: studies.matches.find((match) => text(match, "0020000D") === uid),
    stale: studies.stale,
    incomplete: series.incomplete,
    series: series.matches.map((match, i) => ({
      stray: strays[i],
      uid: text(match, "0020000E"),
      path: `${studyPath(uid)}/series/${encodeURIComponent(text(match, "0020000E"))}`,
      number: text(match, "00200011"),
      modality: text(match, "00080060"),
      description: text(match, "0008103E"),
      size: Number(text(match, "00201209")),
      report: text(match["0008103F"]?.Value?.[0], "00080102") === "99OSTEON",
      replacedBy: text(match["00081250"]?.Value?.[0], "0020000E"),
    })).sort(byNumber),
  };
}

/**
 * @param {Series} series
 * @param {Options} options
 * @returns {Promise<Instance[]>} in the order of their Instance Numbers
 */
export async function fetchInstances(series, options) {
  const { matches } = await search(`${series.path}/instances`, { ...options, query: { includefield: "ProtocolName" } });
  return matches.map((match) => ({
    path: `${series.path}/instances/${encodeURIComponent(text(match, "00080018"))}`,
    number: text(match, "00200013"),
    sopClass: text(match, "00080016"),
    syntax: text(match, "00083002"),
    side: Math.max(Number(text(match, "00280010")), Number(text(match, "00280011"))) || 0,
    frames: Math.max(Math.floor(Number(text(match, "00280008"))) || 1, 1),
    pixels: Number(text(match, "00280010")) * Number(text(match, "00280011")) || 0,
    imported: /^Imported (PDF|JPEG|PNG|TIFF|BMP|HEIC|AVIF|MP4|MOV|CDA) file$/.exec(text(match, "00181030"))?.[1] ?? "",
  })).sort(byNumber);
}

/**
 * @param {{number: string}} a
 * @param {{number: string}} b
 * @returns {number} the order by number, with the unnumbered last
 */
function byNumber(a, b) {
  const [x, y] = [a, b].map(({ number }) => parseFloat(number)).map((n) => (Number.isNaN(n) ? Number.MAX_VALUE : n));
  return x - y;
}

/**
 * @param {Instance} instance
 * @param {Options} options
 * @returns {Promise<Dataset>}
 */
export async function fetchHeader(instance, options) {
  return JSON.parse(await fetchText(`${instance.path}/metadata`, dicomJSON.Accept, options))[0];
}

/**
 * Returns the keywords of an instance's tags. Only the XML form of the metadata has them.
 * @param {Instance} instance
 * @param {Options} options
 * @returns {Promise<Map<string, string>>}
 */
export async function fetchKeywords(instance, options) {
  const xml = await fetchText(`${instance.path}/metadata`, 'multipart/related; type="application/dicom+xml"', options);
  const keywords = new Map();
  for (const [, tag, keyword] of xml.matchAll(/<DicomAttribute tag="(\w+)" vr="\w+" keyword="(\w+)"/g)) {
    keywords.set(tag, keyword);
  }
  return keywords;
}

/**
 * Fetches a text of bounded length.
 * @param {string} path
 * @param {string} media
 * @param {Options} options
 * @returns {Promise<string>}
 */
export async function fetchText(path, media, options) {
  const response = await send("GET", path, null, { ...options, headers: { Accept: media } });
  const reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
  const decoder = new TextDecoder();
  let result = "";
  for (let size = 0; size <= textBytesMax;) {
    const { value, done } = await reader.read();
    if (done) return result + decoder.decode();
    size += value.length;
    result += decoder.decode(value, { stream: true });
  }
  await reader.cancel();
  throw new RequestError(413, `The console shows up to ${bytes(textBytesMax)} of text. Download the file instead.`);
}
