// Sends one file to an import route. It uses XMLHttpRequest, because fetch reports no upload progress.

import { RequestError, sessionEnded, url } from "../../lib/api.js";

/**
 * What the node says about one file, or about one entry of an archive.
 * @typedef {object} Line
 * @property {string} name
 * @property {string} outcome stored, duplicate, kept, skipped or failed; in a preview also new and incomplete
 * @property {string} [kind] dicom, document, archive, directory, replaced or other
 * @property {string} [content] graphic, recording (a photo, a scan or a video), office, installer or packed
 * @property {string} [reason]
 * @property {string} [warning] a DICOM file may belong to another person, viewers cannot show a
 *   document, or a DICOMDIR was not used
 * @property {number} [bytes]
 * @property {number} [of] the number of files in the archive
 * @property {string} [patient]
 * @property {string} [patient_name]
 * @property {string} [birth_date]
 * @property {string} [sex]
 * @property {string} [study]
 * @property {string} [study_date]
 * @property {string} [description]
 * @property {string} [accession]
 * @property {string} [modality]
 * @property {{patient: string, patient_name?: string, birth_date?: string, sex?: string}} [local_patient]
 *   the patient of the archive who has the file or gets it
 * @property {boolean} [needs_patient] local_patient only has the file's ID, so the file needs a target
 * @property {boolean} [optional] a document of an upload, which the curator may choose to import
 */

/**
 * @typedef {object} Upload
 * @property {import("../../lib/api.js").Query} query
 * @property {AbortSignal} signal
 * @property {(fraction: number) => void} onSent
 * @property {(line: Line) => void} onLine
 */

/**
 * Resolves once the whole answer has arrived. Lines that arrived before a failure are valid.
 * @param {string} path
 * @param {Blob} body
 * @param {Upload} upload
 * @returns {Promise<void>}
 */
export async function upload(path, body, { query, signal, onSent, onLine }) {
  signal.throwIfAborted();
  const request = new XMLHttpRequest();
  let read = 0;
  let isMalformed = false;
  let [answered, promised] = [0, 1];
  let isArchive = false;
  const readLines = () => {
    if (request.status !== 200 || isMalformed) return;
    const text = request.responseText;
    for (let end; (end = text.indexOf("\n", read)) >= 0; read = end + 1) {
      const line = parse(text.slice(read, end));
      isMalformed = !line?.outcome;
      if (isMalformed) return;
      answered++;
      promised = Math.max(promised, line.of ?? 0);
      isArchive ||= line.of > 0;
      onLine(line);
    }
  };
  const abort = () => request.abort();
  request.open("POST", url(path, { query }));
  request.setRequestHeader("Content-Type", "application/octet-stream");
  request.upload.onprogress = (event) => onSent(event.loaded / (event.total || 1));
  request.onprogress = request.onload = readLines;
  signal.addEventListener("abort", abort);
  await new Promise((resolve) => {
    request.onloadend = resolve;
    request.send(body);
  });
  signal.removeEventListener("abort", abort);
  if (answered > 0 && !isArchive) return; // a plain file has one line, so a later stop changes nothing
  signal.throwIfAborted();
  if (request.status !== 200) throw refusal(request);
  if (answered < promised || read < request.responseText.length) {
    throw new RequestError(502, "The answer of the node was not complete. Try again.");
  }
}

/**
 * @param {string} text
 * @returns {any} null if the text is not JSON
 */
function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/**
 * @param {XMLHttpRequest} request
 * @returns {RequestError}
 */
function refusal({ status, responseText }) {
  if (status === 0) {
    return new RequestError(0, "The connection to the node broke, or the browser could not read the file. Try again.");
  }
  if (status === 401) dispatchEvent(new Event(sessionEnded));
  const problem = parse(responseText);
  if (problem?.detail) return new RequestError(status, [problem.detail, problem.remedy].filter(Boolean).join(": "));
  return new RequestError(status, status === 413
    ? "A proxy in front of the node refuses a file of this size. Ask an admin to raise its limit."
    : `The node, or a proxy in front of it, answered with status ${status}.`);
}
