// The dialogs that correct the details of a patient, a study or a series.

import { post, RequestError, send } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input } from "../../lib/form.js";
import { count } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { disclosure, table } from "../../lib/ui.js";
import { confirmCorrection } from "./change.js";
import { beside, editor, patientEditors } from "./fields.js";
import { scopeSelect } from "./pick.js";
import { attributeName, attributeValue, nameOf, patientKey, patientLabel, textOf } from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {PatientTarget, StudyTarget} from "../curation.js" */
/** @import {Editor} from "./fields.js" */

/** @typedef {{keyword: string, before?: string, after: string}} Change */

const studyAttributes = [
  ["00081030", "StudyDescription", "Description"],
  ["00080050", "AccessionNumber", "Accession number", "The number of an order attaches the study to it."],
  ["00080020", "StudyDate", "Date"],
  ["00080030", "StudyTime", "Time"],
  ["00080090", "ReferringPhysicianName", "Referring physician", "Write it as Family^Given."],
  ["00200010", "StudyID", "Study ID"],
];
const seriesAttributes = [
  ["0008103E", "SeriesDescription", "Description"],
  ["00080060", "Modality", "Modality"],
  ["00180015", "BodyPartExamined", "Body part"],
  ["00200060", "Laterality", "Laterality", "L, R or empty."],
];

/**
 * @param {PatientTarget} target
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
export async function correctPatient({ patientID, issuer = "" }, reload) {
  const { patients } = await post("/api/v1/search/patients", { patient: `${patientID}^^^${issuer}`, limit: 1000 });
  const patient = patients?.find(({ id }) => id === patientID);
  if (!patient) throw new RequestError(404, "This patient has no studies any more. Load the page again.");
  const { editors, content } = patientEditors(patient);
  const other = otherAttribute("PatientComments");
  return formDialog({
    title: "Correct the patient", verb: "Preview",
    content: [h("p", { class: "muted" }, "To change the patient ID, use Merge."), content, other.element],
    submit: () => confirmChanges({ kind: "patient correct", patient: patientKey(patientID, issuer) },
      [...changesOf(editors), ...other.read()], reload),
  });
}

/**
 * @param {StudyTarget} target
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
export function correctStudy(target, reload) {
  const scope = scopeSelect(target, "The study");
  /** @type {Editor[]} */
  let editors = [];
  const fields = load(new AbortController().signal, (options) => {
    editors = [];
    return editorsOf(target.study, scope.value, options);
  }, (loaded) => {
    editors = loaded;
    return h("div", { class: "grid field-pairs" }, editors.map(({ element }) => element));
  });
  scope.addEventListener("change", fields.reload);
  const other = otherAttribute("AdmissionID");
  return formDialog({
    title: "Correct the study", verb: "Preview",
    content: [field("What to correct", scope), fields, other.element],
    submit: () => confirmChanges(
      { kind: scope.value ? "series correct" : "study correct", study: target.study, series: scope.value },
      [...changesOf(editors), ...other.read()], reload),
  });
}

/**
 * @param {string} study
 * @param {string} series empty for the study itself
 * @param {import("../../lib/load.js").Fetching} options
 * @returns {Promise<Editor[]>} fields that hold the current values
 */
async function editorsOf(study, series, options) {
  const attributes = series ? seriesAttributes : studyAttributes;
  const query = { [series ? "SeriesInstanceUID" : "StudyInstanceUID"]: series || study };
  const response = await send("GET", series ? "/dicom-web/studies/{study}/series" : "/dicom-web/studies", null, {
    ...options, path: { study }, query: { ...query, includefield: attributes.map(([tag]) => tag) },
    headers: { Accept: "application/dicom+json" },
  });
  const [set] = response.status === 204 ? [] : await response.json();
  if (!set) throw new RequestError(404, "The archive no longer shows these images.");
  return attributes.map(([tag, keyword, label, hint]) => editor(keyword, label, textOf(set, tag), { hint }));
}

/**
 * @param {string} example
 * @returns {{element: HTMLElement, read: () => Change[]}} fields for an attribute that the form lacks
 */
function otherAttribute(example) {
  const keyword = input({ placeholder: example, maxlength: 64 });
  const value = input();
  const read = () => {
    if (keyword.value.trim()) return [{ keyword: keyword.value.trim(), after: value.value.trim() }];
    if (value.value.trim()) throw new RequestError(-1, "Enter the DICOM keyword of the other attribute.");
    return [];
  };
  return {
    element: disclosure("Another attribute", beside(field("DICOM keyword", keyword), field("New value", value))), read,
  };
}

/**
 * @param {Editor[]} editors
 * @returns {Change[]}
 */
function changesOf(editors) {
  return editors.map(({ keyword, before, read }) => ({ keyword, before, after: read() }))
    .filter(({ before, after }) => before !== after);
}

/**
 * @param {Partial<Schemas["admin.CorrectionRequest.Input"]>} request
 * @param {Change[]} changes
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
function confirmChanges(request, changes, reload) {
  if (changes.length === 0) throw new RequestError(-1, "Nothing is changed yet. Edit a field, or cancel.");
  const what = request.series ? "one series" : "one study";
  /** @type {(keyword: string, value: string | undefined) => import("../../lib/dom.js").Content} */
  const shown = (keyword, value) => (value ? attributeValue(keyword, value)
    : h("span", { class: "muted" }, value === undefined ? "Any value" : "Empty"));
  return confirmCorrection({
    title: "Make this correction?", verb: "Correct", done: "The correction is made.", after: reload,
    request: { ...request, values: Object.fromEntries(changes.map(({ keyword, after }) => [keyword, after])) },
    preview: ({ patient, studies }) => [
      h("p", null, `This changes ${request.patient ? count(studies, "study") : what} of `,
        h("strong", null, nameOf(patient.name)), `, ID ${patientLabel(patientKey(patient.id, patient.issuer))}.`),
      table("Changes", changes, [
        { title: "Attribute", cell: ({ keyword }) => attributeName(keyword) },
        { title: "Now", class: "wraps", cell: ({ keyword, before }) => shown(keyword, before) },
        { title: "Afterwards", class: "wraps", cell: ({ keyword, after }) => h("strong", null, shown(keyword, after)) },
      ]),
    ],
  });
}
