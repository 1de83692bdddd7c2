// The dialogs that merge patients, and that move a study, a series or an image.

import { RequestError } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { choice, field, input } from "../../lib/form.js";
import { count, dicomDate } from "../../lib/format.js";
import { patientHref, studyHref } from "../../lib/route.js";
import { banner, table } from "../../lib/ui.js";
import { confirmCorrection } from "./change.js";
import { beside, patientEditors } from "./fields.js";
import { alternatives, patientPicker, scopeSelect, showPart, studyPicker } from "./pick.js";
import { hasOneImage } from "./reject.js";
import { idRefusal, nameOf, patientKey, patientLabel, sexOf, studyLabel, summaryOf } from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {ImageTarget} from "../bulk/fine.js" */
/** @import {PatientTarget, StudyTarget} from "../curation.js" */

/** @typedef {Partial<Schemas["admin.CorrectionRequest.Input"]>} Request */

/**
 * Merges a patient into another one, and then shows that other patient.
 * @param {PatientTarget} target
 * @returns {Promise<boolean>}
 */
export function mergePatient({ patientID, issuer, name }) {
  const patient = patientKey(patientID, issuer);
  const other = patientPicker("Patient to keep", { patientID, issuer });
  const id = idFields(issuer);
  const destination = alternatives("Merge into", [
    {
      label: "Another patient in the archive", content: other.element, read: () => ({ to: other.chosen(), new: false }),
    },
    { label: "A patient ID that is not in the archive yet", content: id.element, read: () =>
      ({ to: id.read(), new: true }) },
  ]);
  return formDialog({
    title: "Merge the patient", verb: "Preview",
    content: [
      h("p", null, "All studies of ", h("strong", null, nameOf(name)), `, ID ${patientLabel(patient)}, go to the`,
        " patient that you choose. Use this when one person has two IDs, or a wrong one."),
      destination.element,
    ],
    submit: () => confirmCorrection({
      title: "Merge these patients?", verb: "Merge", done: "The patients are merged.",
      request: { kind: "patient merge", patient, ...destination.read() },
      preview: (touched) => [
        h("p", null, `${count(touched.studies, "study")} will get the ID and the details of the patient who is kept.`,
          " So will studies that arrive under the old ID later."),
        comparison(touched, "Merged away", "Kept"),
        differenceWarning(touched),
      ],
      after: ({ touched }) => (location.hash = patientHref(touched?.to?.id ?? "", touched?.to?.issuer)),
    }),
  });
}

/**
 * @param {StudyTarget} target
 * @param {() => unknown} reload
 * @param {number} [others] how many other studies under its ID have the same description
 * @returns {Promise<boolean>}
 */
export function moveStudy(target, reload, others = 0) {
  const alike = input({ type: "checkbox", checked: others > 0 });
  const scope = scopeSelect(target, "The whole study");
  const forStudy = studyDestination(target);
  const forSeries = seriesDestination(target);
  const showDestination = () => {
    showPart(forStudy.element, !scope.value);
    showPart(forSeries.element, Boolean(scope.value));
  };
  scope.addEventListener("change", showDestination);
  showDestination();
  return formDialog({
    title: "Move the study or a series", verb: "Preview",
    content: [field("What to move", scope), forStudy.element, forSeries.element,
      others > 0 && choice(`Also move ${count(others, "other study", "other studies")} with this description`, alike)],
    submit: () => (scope.value ? confirmSeriesMove(target, scope.value, forSeries.read(), reload) : confirmCorrection({
      title: "Move this study?", verb: "Move", done: "The study is moved.", after: reload,
      request: { kind: "study move", study: target.study, alike: alike.checked, ...forStudy.read() },
      preview: async (touched) => [
        h("p", null, h("strong", null, studyLabel(await summaryOf(target.study))), " will belong to another patient.",
          touched.studies > 1 && ` So will ${count(touched.studies - 1, "other study", "other studies")}.`),
        comparison(touched, "From", "To"),
      ],
    })),
  });
}

/**
 * @param {StudyTarget} target
 * @returns {{element: HTMLFieldSetElement, read: () => Request}}
 */
function studyDestination({ patientID, issuer }) {
  const other = patientPicker("Right patient", { patientID, issuer });
  const id = idFields(issuer);
  const { editors, content } = patientEditors({ name: "", birth_date: "", sex: "" }, true);
  /** @returns {Request} */
  const readKnown = () => ({ to: other.chosen() });
  /** @returns {Request} */
  const readNew = () => ({
    to: id.read(), new: true,
    values: Object.fromEntries(editors.map(({ keyword, read }) => [keyword, read()]).filter(([, value]) => value)),
  });
  return alternatives("Move to", [
    { label: "Another patient in the archive", content: other.element, read: readKnown },
    { label: "A patient who is not in the archive yet", content: [id.element, content], read: readNew },
  ]);
}

/**
 * @param {StudyTarget} target
 * @returns {{element: HTMLFieldSetElement, read: () => Request}}
 */
function seriesDestination(target) {
  const study = studyPicker("Right study", target);
  const other = patientPicker("Patient of the new study", target);
  return alternatives("Move to", /** @type {{label: string, content?: Content, read: () => Request}[]} */ ([
    { label: "Another study in the archive", content: study.element, read: () => ({ toStudy: study.chosen() }) },
    { label: "A new study of this patient", read: () => ({ new: true }) },
    {
      label: "A new study of another patient", content: other.element, read: () => ({ new: true, to: other.chosen() }),
    },
  ]));
}

/**
 * @param {StudyTarget} target
 * @param {string} series
 * @param {Request} destination
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
function confirmSeriesMove(target, series, destination, reload) {
  const label = target.series.find(({ uid }) => uid === series)?.label;
  const request = { study: target.study, series, ...destination };
  return confirmPartMove(request, ["The series ", h("strong", null, label)], target.series.length === 1, reload);
}

/**
 * @param {ImageTarget} target
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
export async function moveImage({ label, ...image }, reload) {
  const { study } = image;
  const [{ patient }, isLast] = await Promise.all([summaryOf(study), hasOneImage(study)]);
  const [patientID, issuer] = patient.split("^^^");
  const destination = seriesDestination({ study, patientID, issuer, series: [] });
  return formDialog({
    title: "Move one image", verb: "Preview", content: [h("p", null, label), destination.element],
    submit: () => confirmPartMove({ ...image, ...destination.read() }, h("strong", null, label), isLast, reload),
  });
}

/**
 * @param {Request} request names a series or an image, and its destination
 * @param {Content} subject says in words what moves
 * @param {boolean} isLast nothing else is left in the study
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
function confirmPartMove(request, subject, isLast, reload) {
  const noun = request.instance ? "image" : "series";
  return confirmCorrection({
    title: `Move this ${noun}?`, verb: "Move", done: `The ${noun} is moved.`,
    request: { kind: "series move", ...request },
    preview: async (touched) => {
      const into = request.toStudy ? studyLabel(await summaryOf(request.toStudy)) : "a new study";
      const isSame = touched.to?.id === touched.patient.id && touched.to.issuer === touched.patient.issuer;
      return [
        h("p", null, subject, " will go to ", h("strong", null, into),
          isSame ? ", of the same patient." : ", of another patient.",
          isLast && ` This study has no other ${noun}, so searches will no longer show it.`),
        !isSame && comparison(touched, "From", "To"),
      ];
    },
    after: ({ toUID }) => (isLast && toUID ? (location.hash = studyHref(toUID)) : reload()),
  });
}

/**
 * @param {string} [issuer]
 * @returns {{element: HTMLElement, read: () => string}} fields for a new patient ID
 */
function idFields(issuer) {
  const id = input({ required: true, maxlength: 64 });
  const issuedBy = input({ value: issuer, maxlength: 64 });
  return {
    element: beside(field("Patient ID", id), field("Issuer of the ID", issuedBy)),
    read() {
      const refusal = idRefusal(id.value.trim());
      if (refusal) throw new RequestError(-1, refusal);
      return patientKey(id.value.trim(), issuedBy.value.trim());
    },
  };
}

/** @type {[string, (patient: Schemas["curate.PatientSummary"]) => string][]} */
const patientRows = [
  ["Name", ({ name }) => nameOf(name)],
  ["Patient ID", ({ id, issuer }) => patientLabel(patientKey(id, issuer))],
  ["Birth date", (patient) => dicomDate(patient.birth_date) || "Unknown"],
  ["Sex", ({ sex }) => sexOf(sex) || "Unknown"],
  ["Studies now", ({ studies }) => (studies ? String(studies) : "None; a new patient")],
];

/**
 * @param {Schemas["curate.CorrectionEffect"]} touched
 * @param {string} fromTitle
 * @param {string} toTitle
 * @returns {Content} the two patients side by side
 */
function comparison({ patient, to }, fromTitle, toTitle) {
  return to && table("The two patients", patientRows, [
    { title: "Detail", hideTitle: true, class: "nowrap", cell: ([name]) => h("span", { class: "muted" }, name) },
    { title: fromTitle, class: "wraps", cell: ([, text]) => text(patient) },
    { title: toTitle, class: "wraps", cell: ([, text]) => text(to) },
  ]);
}

/**
 * @param {Schemas["curate.CorrectionEffect"]} touched
 * @returns {Content} a warning if the two patients seem to be different people
 */
function differenceWarning({ unlike }) {
  return unlike && banner("warn", "These may be two people", h("p", null, unlike),
    h("p", null, "Make sure that they are the same person."));
}
