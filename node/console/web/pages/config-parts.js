// Controls and cells that the pages for devices, retention, users and the audit log share.

import { RequestError } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { choice, group, input } from "../lib/form.js";
import { ago, moment } from "../lib/format.js";
import { note } from "../lib/ui.js";

/** @import {Attributes, Content} from "../lib/dom.js" */

/**
 * A part of a form, and the function that reads its value.
 * @template T
 * @typedef {{content: Content, read: () => T}} Editor
 */

export const nameHint = "Letters, digits, dots, hyphens and underscores.";

/**
 * Throws if a record is no longer as the page loaded it. Saving replaces the whole record, and so
 * would revert another admin's change or bring back a removed record.
 * @template T
 * @param {string} name
 * @param {T} loaded
 * @param {T | undefined} current
 * @returns {void}
 */
export function requireUnchanged(name, loaded, current) {
  if (JSON.stringify(current) === JSON.stringify(loaded)) return;
  throw new RequestError(409, `Somebody has ${current ? "changed" : "removed"} ${name} since this page was loaded. `
    + "Nothing was saved. Reload the page to see the current settings.");
}

/**
 * A required text box that refuses the names that are in use.
 * @param {string[]} taken
 * @param {Attributes} [attributes]
 * @returns {HTMLInputElement}
 */
export function nameInput(taken, attributes) {
  const box = input({ required: true, pattern: "[A-Za-z0-9_.\\-]+", title: nameHint, ...attributes });
  box.addEventListener("input", () => box.setCustomValidity(
    taken.includes(box.value.trim()) ? "This name is in use. Choose another, or edit the existing entry." : ""));
  return box;
}

/**
 * @param {boolean} [checked]
 * @returns {HTMLInputElement}
 */
export function checkbox(checked) {
  return input({ type: "checkbox", checked });
}

/**
 * A group of checkboxes.
 * @param {string} legend
 * @param {Record<string, string[]>} options the label and the hint of each value
 * @param {string[]} chosen
 * @returns {Editor<string[]>}
 */
export function checkboxes(legend, options, chosen) {
  const boxes = Object.keys(options).map((value) => ({ value, box: checkbox(chosen.includes(value)) }));
  const choices = boxes.map(({ value, box }) => choice(options[value][0], box, options[value][1]));
  return {
    content: group(legend, h("div", { class: "config-columns tight" }, choices)),
    read: () => boxes.filter(({ box }) => box.checked).map(({ value }) => value),
  };
}

/**
 * A text area with one value on each line, for values that may contain commas.
 * @param {string[] | null | undefined} values
 * @returns {HTMLTextAreaElement}
 */
export function linesInput(values) {
  return h("textarea", { rows: 2, spellcheck: "false", autocapitalize: "off" }, values?.join("\n"));
}

/**
 * @param {HTMLInputElement | HTMLTextAreaElement} control
 * @returns {string[]} the lines of a text area, or the words of a text box
 */
export function valuesOf(control) {
  const separator = control instanceof HTMLTextAreaElement ? "\n" : /[\s,]+/;
  return control.value.split(separator).map((value) => value.trim()).filter(Boolean);
}

/**
 * @param {...Content} fields
 * @returns {HTMLElement} the fields side by side
 */
export function columns(...fields) {
  return h("div", { class: "config-columns" }, fields);
}

/**
 * @param {Content} first
 * @param {Content} [remark]
 * @returns {HTMLElement} a cell with a remark below its text
 */
export function twoLines(first, remark) {
  return h("div", { class: "config-cell" }, h("div", null, first), remark ? note(remark) : null);
}

/**
 * @param {string | null | undefined} time
 * @returns {HTMLElement} such as "3 minutes ago", with the exact time as its tooltip
 */
export function when(time) {
  return h("time", { datetime: time, title: moment(time), class: "nowrap" }, ago(time));
}

/**
 * @param {Content[]} items
 * @returns {HTMLElement}
 */
export function bullets(items) {
  return h("ul", null, items.filter(Boolean).map((item) => h("li", null, item)));
}
