// Labelled form controls.

import { h, newID } from "./dom.js";

/** @import {Attributes, Content} from "./dom.js" */

/**
 * Puts a label above a control, and a hint below it.
 * @param {string} label
 * @param {HTMLElement} control
 * @param {Content} [hint]
 * @returns {HTMLElement}
 */
export function field(label, control, hint) {
  control.id ||= newID();
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h("div", { class: "field" }, h("label", { for: control.id }, label), control,
    hint && h("p", { id: `${control.id}-hint`, class: "muted small" }, hint));
}

/**
 * A text box. The browser neither remembers nor spell-checks it, since it may hold patient data.
 * @param {Attributes} [attributes]
 * @returns {HTMLInputElement}
 */
export function input(attributes) {
  return h("input", { type: "text", autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
}

/**
 * @param {[value: string, label: string][]} choices
 * @param {string} [chosen]
 * @param {Attributes} [attributes]
 * @returns {HTMLSelectElement}
 */
export function select(choices, chosen, attributes) {
  return h("select", attributes,
    choices.map(([value, label]) => h("option", { value, selected: value === chosen }, label)));
}

/**
 * Puts a label beside a checkbox or a radio button.
 * @param {Content} label
 * @param {HTMLInputElement} control
 * @param {Content} [hint]
 * @returns {HTMLElement}
 */
export function choice(label, control, hint) {
  control.id ||= newID();
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h("div", { class: "check" }, control, h("div", null, h("label", { for: control.id }, label),
    hint && h("p", { id: `${control.id}-hint`, class: "muted small" }, hint)));
}

/**
 * @param {string} legend
 * @param {...Content} controls
 * @returns {HTMLElement}
 */
export function group(legend, ...controls) {
  return h("fieldset", null, h("legend", null, legend), h("div", { class: "stack tight" }, controls));
}
