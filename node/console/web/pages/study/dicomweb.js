// Reads a study, its series and their instances from DICOMweb.

import { RequestError, send, url } from "../../lib/api.js";
import { bytes } from "../../lib/format.js";
import { t } from "../../lib/language.js";
import { byNumber, inViewingOrder, isNumbered } from "./order.js";

/** @import {Options} from "../../lib/api.js" */

/** @typedef {{vr: string, Value?: any[], BulkDataURI?: string, InlineBinary?: string}} Attribute */
/** @typedef {Record<string, Attribute | undefined>} Dataset a data set in the DICOM JSON model */

/**
 * @typedef {object} Series
 * @property {string} uid
 * @property {string} path the DICOMweb resource
 * @property {string} number
 * @property {string} time when it began, as a DICOM time
 * @property {string} modality
 * @property {string} description
 * @property {number} size how many instances it has
 * @property {boolean} report whether it is a version of a report that came over HL7
 * @property {string} replacedBy the UID of the series with the report's current version, or ""
 * @property {boolean} [stray] some of its instances name another patient than the study
 */

/**
 * @typedef {object} Instance
 * @property {string} uid
 * @property {string} path the DICOMweb resource
 * @property {string} number
 * @property {string} sopClass
 * @property {string} syntax the transfer syntax in which it is stored
 * @property {number} side the longer side of its image in pixels, or 0 if it has no image
 * @property {number} frames
 * @property {number} pixels how many pixels one frame has
 * @property {string} imported the kind of file from which it was imported, such as "PNG", or ""
 * @property {string} flavour the third value of its Image Type, such as "LABEL"
 * @property {number[]} position its Image Position (Patient), if the numbers give no order
 * @property {number[]} orientation its Image Orientation (Patient)
 * @property {number | undefined} location its Slice Location
 * @property {string} acquired a date and a time that sort as text
 */

/** What the viewer offers. The page of a view-only share link turns the downloads off. */
export const offers = { downloads: true };

const dicomJSON = { Accept: "application/dicom+json" };
// The header of a whole-slide image can be large enough to crash a tablet's browser.
const textBytesMax = 32e6;
// A search for this many UIDs has an address that proxies accept.
const uidsPerSearch = 50;
const instanceFields = [
  "ProtocolName", "ImageType", "AcquisitionDate", "AcquisitionTime", "ContentDate", "ContentTime",
];
// The node must read these from the headers. It leaves them out of a page of over 5,000 matches.
const placeFields = ["ImagePositionPatient", "ImageOrientationPatient", "SliceLocation"];
const headersPerSearch = 2000;

/**
 * @param {Dataset | undefined} set
 * @param {string} tag
 * @returns {string} the values of an attribute, or "" if it has none
 */
export function text(set, tag) {
  return (set?.[tag]?.Value ?? []).map(valueText).join(", ");
}

/**
 * @param {Dataset | undefined} set
 * @param {string} tag
 * @returns {number[]} the values of an attribute, or none unless all are numbers
 */
export function numbers(set, tag) {
  const values = (set?.[tag]?.Value ?? []).map((value) => parseFloat(value));
  return values.every(Number.isFinite) ? values : [];
}

/**
 * @param {Dataset | undefined} set
 * @param {string} tag
 * @returns {Dataset[]} the items of a sequence
 */
export function items(set, tag) {
  return set?.[tag]?.vr === "SQ" ? set[tag].Value ?? [] : [];
}

/**
 * @param {Dataset | undefined} set
 * @param {string} tag of a code sequence
 * @returns {string} the meaning of its first code
 */
export function meaning(set, tag) {
  return text(items(set, tag)[0], "00080104");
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
 * @returns {Promise<{matches: Dataset[], stale: boolean, incomplete: boolean, warnings: string[], missing: number}>} stale if the node is cut off from the ring
 */
async function search(path, options) {
  const response = await send("GET", path, null, { ...options, headers: dicomJSON });
  const warnings = response.headers.get("Osteon-Warning")?.split(/, */) ?? [];
  const stale = warnings.includes("stale");
  const incomplete = warnings.includes("incomplete");
  const missing = Number(response.headers.get("Osteon-Missing"));
  return { matches: response.status === 204 ? [] : await response.json(), stale, incomplete, warnings, missing };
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
 * @returns {Promise<{study: Dataset | undefined, series: Series[], stale: boolean, incomplete: boolean, doubted: boolean,
 *   resent: boolean, unheard: boolean, missing: number}>}
 */
export async function fetchStudy(uid, options) {
  const [studies, series] = await Promise.all([
    search("/dicom-web/studies", { ...options, query: { StudyInstanceUID: uid, includefield: "all", limit: 1 } }),
    search(`${studyPath(uid)}/series`,
      { ...options, query: { includefield: ["SeriesDescriptionCodeSequence", "SeriesTime"] } }),
  ]);
  const strays = await findStrays(uid, series, options);
  return {
    doubted: series.warnings.includes("patient-in-question"),
    resent: series.warnings.includes("newer-version-waits"),
    missing: series.missing,
    study: studies.matches.find((match) => text(match, "0020000D") === uid),
    stale: studies.stale || series.stale,
    unheard: series.warnings.includes("node-unheard"),
    incomplete: series.incomplete,
    series: series.matches.map((match, i) => ({
      stray: strays[i],
      uid: text(match, "0020000E"),
      path: `${studyPath(uid)}/series/${encodeURIComponent(text(match, "0020000E"))}`,
      number: text(match, "00200011"),
      time: text(match, "00080031"),
      modality: text(match, "00080060"),
      description: text(match, "0008103E"),
      size: Number(text(match, "00201209")),
      report: text(match["0008103F"]?.Value?.[0], "00080102") === "99OSTEON",
      replacedBy: successorIn(match["00081250"]?.Value?.[0]),
    })).sort(byNumber),
  };
}

/**
 * @param {Parameters<typeof text>[0]} related an item of the Related Series Sequence
 * @returns {string} the series that Osteon names as the current version, or "" for a device's own item
 */
function successorIn(related) {
  return text(related?.["0040A170"]?.Value?.[0], "00080102") === "99OSTEON" ? text(related, "0020000E") : "";
}

/**
 * @param {Series} series
 * @param {Options} options
 * @returns {Promise<Instance[]>} in the order in which they are viewed
 */
export async function fetchInstances(series, options) {
  const path = `${series.path}/instances`;
  const { matches } = await search(path, { ...options, query: { includefield: instanceFields } });
  const found = matches.map((match) => instanceOf(series.path, match));
  if (found.length < 2 || isNumbered(found)) return inViewingOrder(found);
  const placed = new Map(found.map((instance) => [instance.uid, instance]));
  for (let offset = 0; offset < found.length; offset += headersPerSearch) {
    const query = { includefield: [...instanceFields, ...placeFields], offset, limit: headersPerSearch };
    for (const match of (await search(path, { ...options, query })).matches) {
      placed.set(text(match, "00080018"), instanceOf(series.path, match));
    }
  }
  return inViewingOrder([...placed.values()]);
}

/**
 * @param {string} study the DICOMweb resource
 * @param {string[]} uids
 * @param {Options} options
 * @returns {Promise<Map<string, Instance>>} those of the instances that the study has, by UID
 */
export async function findInstances(study, uids, options) {
  const wanted = [...new Set(uids)].filter((uid) => /^[\w.-]+$/.test(uid));
  const found = new Map();
  for (let at = 0; at < wanted.length; at += uidsPerSearch) {
    const query = { SOPInstanceUID: wanted.slice(at, at + uidsPerSearch).join(","), includefield: instanceFields };
    for (const match of (await search(`${study}/instances`, { ...options, query })).matches) {
      const instance = instanceOf(`${study}/series/${encodeURIComponent(text(match, "0020000E"))}`, match);
      found.set(instance.uid, instance);
    }
  }
  return found;
}

/**
 * @param {string} series the DICOMweb resource
 * @param {Dataset} match
 * @returns {Instance}
 */
function instanceOf(series, match) {
  return {
    uid: text(match, "00080018"),
    path: `${series}/instances/${encodeURIComponent(text(match, "00080018"))}`,
    number: text(match, "00200013"),
    sopClass: text(match, "00080016"),
    syntax: text(match, "00083002"),
    side: Math.max(Number(text(match, "00280010")), Number(text(match, "00280011"))) || 0,
    frames: Math.max(Math.floor(Number(text(match, "00280008"))) || 1, 1),
    pixels: Number(text(match, "00280010")) * Number(text(match, "00280011")) || 0,
    imported: /^Imported (PDF|JPEG|PNG|TIFF|BMP|HEIC|AVIF|MP4|MOV|CDA) file$/.exec(text(match, "00181030"))?.[1] ?? "",
    flavour: valueText(match["00080008"]?.Value?.[2]),
    position: numbers(match, "00200032"),
    orientation: numbers(match, "00200037"),
    location: numbers(match, "00201041")[0],
    acquired: ["00080022", "00080032", "00080023", "00080033"].map((tag) => text(match, tag)).join(" "),
  };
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
  throw new RequestError(413, t("The console shows up to {{size}} of text. Download the file instead.",
    { size: bytes(textBytesMax) }));
}
