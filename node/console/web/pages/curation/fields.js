// Form fields for DICOM attributes.

import { h } from "../../lib/dom.js";
import { field, input, select } from "../../lib/form.js";
import { isoDate } from "./shared.js";

/**
 * A field for one attribute. While the user leaves it alone, read returns the value before as it is,
 * even if the control cannot show that value.
 * @typedef {{keyword: string, before: string, element: HTMLElement, read: () => string}} Editor
 */

/**
 * @param {string} keyword
 * @param {string} label
 * @param {string} before
 * @param {{required?: boolean, maxlength?: number, hint?: string}} [more]
 * @returns {Editor}
 */
export function editor(keyword, label, before, { hint, ...attributes } = {}) {
  const isDate = keyword.endsWith("Date");
  const isTime = keyword.endsWith("Time");
  let value = before;
  if (isDate) value = isoDate(before);
  if (isTime) value = before.replace(/^(\d\d):?(\d\d).*/, "$1:$2");
  const control = keyword === "PatientSex"
    ? select([["", "Unknown"], ["F", "Female"], ["M", "Male"], ["O", "Other"]], before)
    : input({ type: (isDate && "date") || (isTime && "time") || "text", value, ...attributes });
  const initial = control.value;
  const typed = () => (isDate || isTime ? control.value.replace(/[-:]/g, "") : control.value.trim());
  return {
    keyword, before, element: field(label, control, hint), read: () => (control.value === initial ? before : typed()),
  };
}

/**
 * Edits the family, given and middle name. Titles and other spellings of the name are kept.
 * @param {string} before a DICOM person name
 * @param {boolean} [required]
 * @returns {Editor}
 */
export function nameEditor(before, required) {
  const [first, ...spellings] = before.split("=");
  const parts = first.split("^");
  const labels = ["Family name", "Given name", "Middle name"];
  const rule = { pattern: "[^\\^=\\\\]*", title: "A name without ^, = or \\" };
  const boxes = labels.map((_, i) =>
    input({ value: parts[i], required: required && i === 0, ...rule }));
  const read = () => {
    if (boxes.every((box) => box.value === box.defaultValue)) return before;
    const name = [...boxes.map((box) => box.value.trim()), ...parts.slice(boxes.length)].join("^");
    return [name.replace(/\^+$/, ""), ...spellings].join("=");
  };
  return { keyword: "PatientName", before, element: beside(...boxes.map((box, i) => field(labels[i], box))), read };
}

/**
 * @param {{name: string, birth_date: string, sex: string}} patient
 * @param {boolean} [required] the family name must be given
 * @returns {{editors: Editor[], content: HTMLElement[]}}
 */
export function patientEditors(patient, required) {
  const name = nameEditor(patient.name, required);
  const birth = editor("PatientBirthDate", "Birth date", patient.birth_date);
  const sex = editor("PatientSex", "Sex", patient.sex);
  return { editors: [name, birth, sex], content: [name.element, beside(birth.element, sex.element)] };
}

/**
 * @param {...HTMLElement} fields
 * @returns {HTMLElement}
 */
export function beside(...fields) {
  return h("div", { class: "filters beside" }, fields);
}
