// Shows the progress, the preview and the result of an import.

import { h } from "../../lib/dom.js";
import { bytes, count, dicomDate, list, number, sentence } from "../../lib/format.js";
import { studyHref } from "../../lib/route.js";
import { may } from "../../lib/session.js";
import { badge, banner, disclosure, note, progress, table } from "../../lib/ui.js";
import { inPages, nameOf, patientLabel, sexOf, studyLabel } from "../curation/shared.js";

/** @import {Content} from "../../lib/dom.js" */
/** @import {Run} from "./batch.js" */
/** @import {Line} from "./upload.js" */

/**
 * @param {string} doing such as Importing
 * @returns {{element: HTMLElement, report: Run["report"]}}
 */
export function meter(doing) {
  const bar = progress(doing, 0);
  const words = h("p", null, `${doing}…`);
  return {
    element: h("div", { class: "stack tight" }, words, bar),
    report(fraction, files) {
      bar.setAttribute("value", fraction.toFixed(3));
      words.textContent = `${doing}… ${Math.floor(100 * fraction)} %, ${count(files, "file")} so far`;
    },
  };
}

/**
 * @param {Line[]} lines
 * @param {...string} outcomes
 * @returns {Line[]}
 */
export function withOutcome(lines, ...outcomes) {
  return lines.filter((line) => outcomes.includes(line.outcome));
}

/**
 * @param {Line[]} lines
 * @param {(line: Line) => unknown} keyOf
 * @returns {Line[][]} the lines that share a key
 */
export function groups(lines, keyOf) {
  /** @type {Map<string, Line[]>} */
  const byKey = new Map();
  for (const line of lines) {
    const key = JSON.stringify(keyOf(line));
    if (!byKey.get(key)?.push(line)) byKey.set(key, [line]);
  }
  return [...byKey.values()];
}

/**
 * Sorts the lines of a preview. The preview names no target, so its verdict on a document is void.
 * @param {Line[]} lines
 * @returns {{images: Line[], documents: Line[], failed: Line[], skipped: Line[]}}
 */
export function contentsOf(lines) {
  const others = lines.filter((line) => line.kind !== "document");
  return {
    images: withOutcome(others, "new", "duplicate"),
    documents: lines.filter((line) => line.kind === "document" && line.outcome !== "skipped"),
    failed: withOutcome(others, "failed", "incomplete"),
    skipped: withOutcome(lines, "skipped"),
  };
}

/**
 * @param {Pick<Line, "patient" | "birth_date" | "sex">} who
 * @returns {string} such as "4711 (NORTH) · born 31 Jan 1970 · Female"
 */
export function identity({ patient = "", birth_date, sex = "" }) {
  return [patientLabel(patient), birth_date && `born ${dicomDate(birth_date)}`, sexOf(sex)].filter(Boolean).join(" · ");
}

/**
 * @param {Line} line
 * @returns {string}
 */
function studyName({ description = "", study_date = "" }) {
  return studyLabel({ description, date: study_date });
}

/**
 * @param {Line[]} lines
 * @returns {string}
 */
function sizeOf(lines) {
  return bytes(lines.reduce((sum, line) => sum + (line.bytes ?? 0), 0));
}

/**
 * @param {ReturnType<typeof contentsOf>} contents
 * @returns {Content}
 */
export function previewView({ images, documents, failed, skipped }) {
  const studies = groups(images, (line) => [line.patient, line.patient_name, line.study]);
  return [
    warnings(images, "Choose the right local patient below, so that two people do not share one record."),
    studies.length > 0 && inPages(studies, (page) => table("Studies found", page, [
      { title: "Patient", class: "wraps", cell: ([l]) => [h("div", null, nameOf(l.patient_name)), note(identity(l))] },
      { title: "Study", class: "wraps", cell: ([l]) => [studyName(l), l.accession && note(l.accession)] },
      { title: "Modality", cell: (all) => [...new Set(all.map((line) => line.modality))].filter(Boolean).join(", ") },
      { title: "Files", class: "end nowrap", cell: (all) => [number(all.length), note(sizeOf(all))] },
      { title: "Status", cell: novelty },
    ])),
    documents.length > 0 && inPages(documents, (page) => table("Documents found", page, [
      { title: "Document", class: "wraps", cell: (line) => line.name },
      { title: "Size", class: "end nowrap", cell: (line) => sizeOf([line]) },
    ])),
    failed.length > 0 && [
      banner("warn", `${count(failed.length, "file")} cannot be imported`), reasons("Files that cannot be read", failed),
    ],
    cautions(skipped),
    passedOver(skipped),
  ];
}

/**
 * @param {Line[]} lines
 * @param {string} advice
 * @returns {Content}
 */
function warnings(lines, advice) {
  const doubtful = groups(lines.filter((line) => line.warning && line.kind === "dicom"),
    (line) => [line.patient, line.warning]);
  return doubtful.length > 0 && banner("warn", "This may be another person",
    doubtful.map(([l]) => h("p", null, `${nameOf(l.patient_name)} (${identity(l)}): ${l.warning}.`)),
    h("p", null, advice));
}

/**
 * @param {Line[]} lines
 * @returns {Line[]} the lines with a warning that is about the file, and not about the patient
 */
export function fileWarnings(lines) {
  return lines.flatMap((line) => {
    if (line.outcome === "skipped" && mayBeThePatients(line)) {
      return [{ ...line, warning: `Not stored. ${sentence(line.reason ?? "")}` }];
    }
    return line.warning && line.kind !== "dicom" && line.outcome !== "failed" ? [line] : [];
  });
}

/**
 * @param {Line} line
 * @returns {boolean}
 */
function mayBeThePatients({ kind, content }) {
  return content === "office" || kind === "replaced" || kind === "document" && !content;
}

/**
 * @param {Line[]} lines
 * @returns {Content}
 */
function cautions(lines) {
  const warned = fileWarnings(lines).map((line) => ({ ...line, reason: line.warning }));
  return warned.length > 0 && [h("h3", null, "Warnings"), reasons("Files with a warning", warned)];
}

/**
 * @param {Line[]} study
 * @returns {HTMLElement}
 */
function novelty(study) {
  const fresh = withOutcome(study, "new").length;
  if (fresh === 0) return badge("neutral", "Already stored");
  return badge("info", fresh === study.length ? "New" : `${number(fresh)} new`);
}

/**
 * @param {string} name
 * @param {Line[]} lines
 * @returns {HTMLElement}
 */
export function reasons(name, lines) {
  return inPages(lines, (page) => table(name, page, [
    { title: "File", class: "wraps", cell: (line) => line.name },
    { title: "Reason", class: "wraps", cell: (line) => sentence(line.reason ?? "") },
  ]));
}

/**
 * @param {Line[]} skipped
 * @returns {Content}
 */
function passedOver(skipped) {
  return skipped.length > 0
    && disclosure(`${count(skipped.length, "file")} passed over`, reasons("Files passed over", skipped));
}

/**
 * @param {Line[]} lines of an import
 * @returns {string} such as "3 files stored and 1 failed"
 */
export function tally(lines) {
  const rest = Object.entries({ duplicate: "already stored", kept: "set aside", failed: "failed", unsent: "not finished" })
    .map(([outcome, words]) => ({ n: withOutcome(lines, outcome).length, words })).filter(({ n }) => n > 0);
  return list([`${count(withOutcome(lines, "stored").length, "file")} stored`,
    ...rest.map(({ n, words }) => `${number(n)} ${words}`)]);
}

/**
 * @param {Line[]} study
 * @returns {Content}
 */
function localPatient(study) {
  const local = study.find((line) => line.local_patient)?.local_patient;
  return local ? [h("div", null, nameOf(local.patient_name)), note(identity(local))] : "As in the files";
}

/**
 * @param {Line[]} lines of an import
 * @returns {Content}
 */
export function resultView(lines) {
  const [failed, kept, unsent] = ["failed", "kept", "unsent"].map((outcome) => withOutcome(lines, outcome));
  const studies = groups(withOutcome(lines, "stored", "duplicate"), (line) => line.study);
  const tone = failed.length > 0 ? "bad" : kept.length + unsent.length + fileWarnings(lines).length > 0 ? "warn" : "good";
  return [
    h("div", { role: "status" }, banner(tone, tally(lines),
      unsent.length > 0 && h("p", null, "The import was stopped. The files that were stored stay in the archive."),
      kept.length > 0 && h("p", null, "Files that are set aside are safe, and wait for a decision in quality control."))),
    warnings(lines, "If the study is under the wrong patient, open it and move it."),
    failed.length > 0 && [h("h3", null, "Failed"), reasons("Files that failed", failed)],
    cautions(lines),
    kept.length > 0 && [h("h3", null, "Set aside"), reasons("Files set aside", kept)],
    studies.length > 0 && inPages(studies, (page) => table("Studies imported", page, [
      {
        title: "Study", class: "wraps",
        cell: ([l]) => (may("query") && l.study ? h("a", { href: studyHref(l.study) }, studyName(l)) : studyName(l)),
      },
      { title: "Patient in the files", class: "wraps", cell: ([l]) => nameOf(l.patient_name) },
      { title: "Local patient", class: "wraps", cell: localPatient },
      { title: "Stored", class: "end", cell: (all) => number(withOutcome(all, "stored").length) },
      { title: "Already stored", class: "end", cell: (all) => number(withOutcome(all, "duplicate").length) },
    ])),
    passedOver(withOutcome(lines, "skipped")),
  ];
}
