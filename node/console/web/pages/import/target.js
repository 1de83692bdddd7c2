// Asks under which local patient, study or order an import is filed, and has the user confirm it.

import { send } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input } from "../../lib/form.js";
import { number } from "../../lib/format.js";
import { may } from "../../lib/session.js";
import { banner, facts, note, table } from "../../lib/ui.js";
import { alternatives, patientPicker, studyPicker } from "../curation/pick.js";
import { inPages, nameOf, patientLabel, plainly } from "../curation/shared.js";
import { groups, identity } from "./views.js";

/** @import {Line} from "./upload.js" */

/** @typedef {{patient?: string, study?: string, order?: string, same_person?: string}} Target */

const doubtsShownMax = 10;

/**
 * @param {{images: Line[], documents: Line[], upload?: {patient?: string}}} contents the patient
 *   IDs in an upload are another hospital's, so an upload always needs a target
 * @returns {{element: HTMLElement, read: () => Target | null}} null keeps the patients of the files
 */
export function targetChooser({ images, documents, upload }) {
  if (!may("query")) {
    return { element: note("Your role cannot search, so the files are stored under the patients that they name."), read: () => null };
  }
  const order = input({ required: true, maxlength: 64, pattern: ".*\\S.*" });
  const patient = patientPicker("Patient", { patientID: "" }, images[0]);
  const study = studyPicker("Study");
  const imagesStay = images.length > 0 ? " DICOM files keep their own studies, under the same patient." : "";
  /** @type {{label: string, hint: string, content?: HTMLElement, read: () => Target | null}[]} */
  const options = [{
    label: "A local patient", content: patient.element, read: () => ({ patient: patient.chosen() }),
    hint: images.length > 0 ? "For a disc from another hospital. The files keep a record of the original identity."
      : "The documents are not added to an existing study.",
  }, {
    label: "An order",
    hint: documents.length > 0 ? `Documents go into the study of a worklist entry.${imagesStay}`
      : "The patient of a worklist entry.",
    content: field("Accession number", order), read: () => ({ order: order.value.trim() }),
  }];
  if (documents.length > 0) {
    options.splice(1, 0, {
      label: "A study", hint: `Documents are added to that study.${imagesStay}`,
      content: study.element, read: () => ({ study: study.chosen() }),
    });
  }
  const expected = upload?.patient;
  if (expected) {
    options.unshift({
      label: `The expected patient, ${patientLabel(expected)}`, hint: "The link was made for this patient.",
      read: () => ({ patient: expected.includes("^^^") ? expected : `${expected}^^^` }),
    });
  }
  if (!upload && (images.length > 0 || documents.length === 0)) {
    const isTaken = images.some((line) => line.needs_patient);
    options.splice(isTaken ? options.length : 0, 0, {
      label: "The patients named in the files", read: () => null,
      hint: [
        documents.length > 0 ? "The DICOM files are stored as they are. The documents will fail, since they name no patient."
          : "The files are stored as they are.",
        isTaken && "A file will fail if its ID is that of another person here.",
      ].filter(Boolean).join(" "),
    });
  }
  return alternatives("File under", options);
}

/**
 * Shows whose record the target is, beside the people whom the files name.
 * @param {Target} target
 * @param {Line[]} images
 * @param {AbortSignal} signal
 * @returns {Promise<Target | null>} the target with the user's consent, or null if they disagree
 */
export async function confirmTarget(target, images, signal) {
  /** @type {Partial<Line>} */
  const local = await (await send("GET", "/api/v1/import/target", null, { query: target, signal }).catch(plainly)).json();
  const people = groups(images, (line) => [line.patient_name, line.birth_date, line.sex]);
  const verdicts = await compare(target, people.map(([line]) => line), signal);
  const doubts = people.flatMap(([line], i) => verdicts[i].verdict === "same" ? [] : [`${nameOf(line.patient_name)}: ${verdicts[i].why}`]);
  const isAgreed = await formDialog({
    title: "File under this patient?",
    verb: doubts.length > 0 ? "Import anyway" : "Import",
    danger: doubts.length > 0,
    submit: () => true,
    content: [
      facts([
        ["Local patient", [h("strong", null, nameOf(local.patient_name)), note(identity(local))]],
        ["Study", local.description],
        ["Accession number", local.accession],
      ]),
      people.length > 0 && inPages(people, (page) => table("Patients in the files", page, [
        { title: "The files say", class: "wraps", cell: ([l]) => [nameOf(l.patient_name), note(identity(l))] },
        { title: "Files", class: "end", cell: (all) => number(all.length) },
      ])),
      doubts.length > 0 && banner("warn", "This may be another person", doubts.slice(0, doubtsShownMax).map((doubt) => h("p", null, doubt))),
    ],
  });
  return isAgreed ? { ...target, ...(verdicts.some((v) => v.needs_consent) && { same_person: "true" }) } : null;
}

/**
 * Asks the node whether some people are the patient of a target.
 * @param {Target} target
 * @param {{patient_name?: string, birth_date?: string, sex?: string}[]} people
 * @param {AbortSignal} [signal]
 * @returns {Promise<{verdict: string, why: string, needs_consent?: boolean}[]>}
 */
export async function compare(target, people, signal) {
  const subjects = people.map((p) => ({ patient_name: p.patient_name, birth_date: p.birth_date, sex: p.sex }));
  return (await send("POST", "/api/v1/import/compare", subjects, { query: target, signal }).catch(plainly)).json();
}
