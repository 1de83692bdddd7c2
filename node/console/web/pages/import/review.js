// Shows a curator what an upload contains, and imports it for a patient.

import { get, RequestError, send, url } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { choice, group } from "../../lib/form.js";
import { bytes } from "../../lib/format.js";
import { failure, load } from "../../lib/load.js";
import { href } from "../../lib/route.js";
import { banner, button, card, empty, linkButton, note, pageHeader, row, toast } from "../../lib/ui.js";
import { importForm } from "./form.js";
import { discardButton, uploadFacts } from "./inbox.js";
import { peopleChooser } from "./people.js";
import { contentsOf, meter, previewView, resultView } from "./views.js";

/** @import {Query} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Upload} from "./inbox.js" */
/** @import {Line} from "./upload.js" */

/**
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Content}
 */
export function reviewPage(id, signal) {
  return [
    pageHeader("Review an upload", {
      lead: "Anybody with the link could have sent these files. Check whose they are.",
      back: { label: "Import", href: href("/import") },
    }),
    load(signal, (options) => get("/api/v1/uploads", options), (uploads) => {
      const upload = uploads?.find((one) => one.id === id);
      return upload ? review(upload, signal)
        : empty("This upload no longer waits", "It was accepted or discarded, or it has expired.");
    }),
  ];
}

/**
 * @param {Upload} upload
 * @param {AbortSignal} signal
 * @returns {Content}
 */
function review(upload, signal) {
  const path = { id: upload.id };
  const step = h("div", { class: "stack import-step" });
  const download = linkButton("Download", url("/api/v1/uploads/{id}/content", { path }), { icon: "download" });
  download.hidden = true; // until the preview has compared the upload with erasures
  const actions = row(download, discardButton(upload));
  const erasure = h("div", null);
  const current = () => get("/api/v1/uploads", { signal })
    .then((all) => all?.find(({ id }) => id === upload.id), () => upload);

  /** @param {Upload["erased"]} erased */
  function showErasure(erased) {
    erasure.hidden = !erased;
    if (!erased) return;
    download.hidden = true;
    fill(erasure, banner("warn", "An erasure waits for this upload",
      h("p", null, "Import only the files that do not belong to the following. Then discard what is left."),
      h("ul", null, erased.map((name) => h("li", { class: "upload-message" }, name))),
      h("p", null, "This upload cannot be downloaded. If you cannot tell whose a document is, ask the sender.")));
  }

  /**
   * Shows the progress of a request, or its failure.
   * @param {string} doing
   * @param {string} remark
   * @param {Promise<Response>} answer
   * @returns {Promise<Line[] | null>}
   */
  async function follow(doing, remark, answer) {
    const { element, report } = meter(doing);
    fill(step, card({}, element, note(remark)));
    try {
      return await readLines(await answer, report);
    } catch (error) {
      if (!signal.aborted) fill(step, h("div", { role: "alert" }, failure(error, preview)));
      return null;
    }
  }

  async function preview() {
    const lines = await follow("Reading", "Nothing is stored yet.",
      send("GET", "/api/v1/uploads/{id}/preview", null, { path, signal }));
    if (!lines) return;
    const erased = (await current())?.erased;
    download.hidden = false;
    showErasure(erased);
    const contents = contentsOf(lines.filter((line) => !line.optional));
    const optional = lines.filter((line) => line.optional);
    const boxes = optional.map(({ name }) => h("input", { type: "checkbox", value: name }));
    const chosen = () => boxes.filter((box) => box.checked).map((box) => box.value);
    const people = peopleChooser(contents.images);
    /** @param {Query} query */
    const start = (query) => accept(query, [...new Set(people.read().map((line) => line.study ?? ""))], chosen());
    const all = { ...contents, documents: [...contents.documents, ...optional], upload };
    fill(step,
      card({ title: "What the files contain" }, previewView(contents),
        optional.length > 0 && group("Also import these documents",
          optional.map((line, i) => choice(`${line.name} (${bytes(line.bytes ?? 0)})`, boxes[i]))),
        contents.skipped.length + optional.length > 0
          && note("If you tick no document, the upload stays. Otherwise the other documents and the passed-over files are deleted with it."
            + (erased ? "" : " Download the upload to read them first."))),
      card({}, people.element, all.images.length + all.documents.length === 0
        ? empty("There is nothing to import", "No DICOM file and no document was found.")
        : importForm(all, signal, start, () => location.assign(href("/import")), people.read)));
  }

  /**
   * @param {Query} query
   * @param {string[]} studies
   * @param {string[]} documents
   */
  async function accept(query, studies, documents) {
    const { same_person: consent, ...address } = query;
    const lines = await follow("Importing", "Stay on this page until the import ends.",
      send("POST", "/api/v1/uploads/{id}/accept", { studies, documents, same_person: Boolean(consent) }, { path, query: address, signal }));
    if (signal.aborted) toast("The import stopped when you left its page. Open the upload again to finish.", "bad");
    if (!lines) return;
    const kept = await current();
    actions.hidden = !kept;
    showErasure(kept?.erased);
    fill(step, card({ title: "Result" }, resultView(lines), kept && banner("info", "The upload still waits",
      h("p", null, "Some files failed or were not chosen. Import them next, or discard the upload when you are done."),
      row(button("Review it again", preview)))));
  }

  showErasure(upload.erased);
  preview();
  return [erasure, card({}, uploadFacts(upload), actions), step];
}

/**
 * @param {Response} response
 * @param {(fraction: number, files: number) => void} report
 * @returns {Promise<Line[]>}
 */
async function readLines(response, report) {
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  const broken = new RequestError(0, "The node's answer broke off. Files that were stored stay in the archive.");
  /** @type {Line[]} */
  const lines = [];
  let [rest, total] = ["", 1];
  for (;;) {
    const { value, done } = await reader.read().catch(() => Promise.reject(broken));
    if (done) break;
    const texts = (rest + value).split("\n");
    rest = texts.pop() ?? "";
    for (const line of texts.map((text) => JSON.parse(text))) {
      lines.push(line);
      total = Math.max(total, line.of ?? 0, lines.length);
    }
    report(lines.length / total, lines.length);
  }
  if (rest || lines.length < total) throw broken;
  return lines;
}
