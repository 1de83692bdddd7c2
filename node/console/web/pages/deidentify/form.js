// The dialogs that add, change and remove a de-identification profile.

import { post, put, remove, RequestError } from "../../lib/api.js";
import { confirmChange, formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { choice, field, group, input, select } from "../../lib/form.js";
import { button, facts, note, row, toast } from "../../lib/ui.js";
import { allowances, allowed, dateOptions, otherOptions, retained } from "./words.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Profile} from "./words.js" */

/**
 * @template T
 * @typedef {{content: Content, value: () => T}} Editor
 */

/**
 * @param {Profile} [was] the profile to change; without one, a profile is added
 * @returns {Promise<boolean>} whether the profile was saved
 */
export function editProfile(was) {
  const options = was?.options ?? [], allow = was?.allow ?? [];
  const name = input({ required: true, maxlength: 40, value: was?.name ?? "", readonly: !!was });
  const dates = select([["", "Only the study date and required dates, shifted"], ...dateOptions()], dateOptions().find(([option]) => options.includes(option))?.[0]);
  const retain = checkboxes(otherOptions(), options), kinds = checkboxes(allowances(), allow);
  const classes = input({ value: allow.filter((word) => !allowances().some(([kind]) => kind === word)).join(", ") });
  const exceptions = listEditor("exception", was?.exceptions ?? [], exceptionEditor);
  const masks = listEditor("mask", was?.masks ?? [], maskEditor);
  const trusted = listEditor("device", was?.trusted ?? [], deviceEditor);
  return formDialog({
    title: was ? `Profile ${was.name}` : "Add a profile", verb: was ? "Review changes" : "Add profile", wide: true,
    content: [
      field("Name", name, "Letters, digits, dots, hyphens and underscores."),
      field("Dates", dates, "Shifted dates keep the intervals between the studies of a patient."),
      group("Also retain", retain.content),
      group("Exceptions", note("Name an attribute by its keyword or tag. Only a private attribute has a creator."), exceptions.content),
      group("Masks", note("A mask blanks the regions where one device writes text into images of one size."), masks.content),
      group("Trusted devices", note("Original CT, MR and PET slices leave, and so do images whose header rules out text. ",
        "Other images leave only with a mask, or if you have seen that their device writes no text into them."), trusted.content),
      group("Let these leave although they may identify the patient", kinds.content,
        field("SOP classes", classes, "UIDs, separated by commas.")),
    ],
    async submit() {
      const profile = {
        name: name.value, options: [dates.value, ...retain.value()].filter(Boolean), exceptions: exceptions.value(),
        masks: masks.value(), trusted: trusted.value(), allow: [...kinds.value(), ...classes.value.split(/[\s,]+/).filter(Boolean)],
      };
      return was ? confirmEdit(profile) : post("/api/v1/deidentify/profiles", profile);
    },
  });
}

/**
 * @param {Profile} profile
 * @returns {Promise<Content>} A warning if the settings let more out than the stored ones.
 */
async function widening(profile) {
  const { warning } = await post("/api/v1/dry-run/deidentify/profiles/{name}", profile, { path: { name: profile.name } });
  return warning ? note(warning) : null;
}

/**
 * @param {Profile} profile
 * @returns {Promise<boolean>}
 */
function confirmEdit(profile) {
  return confirmChange({
    title: `Change ${profile.name}?`, verb: "Save changes", undoable: true,
    effect: async () => ({
      content: [
        await widening(profile),
        h("p", null, "Links, routes and waiting studies with this profile follow these settings from now on. Pseudonyms stay the same."),
        facts([
          ["Retains", retained(profile)], ["Leaves unchecked", allowed(profile)],
          ["Exceptions", profile.exceptions?.map((e) => `${e.action} ${e.attribute}`).join(", ") || "None"],
          ["Masks", String(profile.masks?.length ?? 0)], ["Trusted devices", String(profile.trusted?.length ?? 0)],
        ]),
      ],
    }),
    apply: (reason) => put("/api/v1/deidentify/profiles/{name}", profile, { path: { name: profile.name }, reason }),
  });
}

/**
 * @param {Profile} profile
 * @returns {Promise<boolean>}
 */
export function removeProfile({ name }) {
  return confirmChange({
    title: `Remove ${name}?`, verb: "Remove profile",
    effect: () => ({
      content: h("p", null, "No more studies can leave under this profile. Results that come back later still find their patient."),
    }),
    async apply(reason) {
      await remove("/api/v1/deidentify/profiles/{name}", { path: { name }, reason });
      toast(`${name} was removed.`);
    },
  });
}

/**
 * @param {[value: string, label: string][]} choices
 * @param {string[]} chosen
 * @returns {Editor<string[]>}
 */
function checkboxes(choices, chosen) {
  const boxes = choices.map(([value]) => input({ type: "checkbox", value, checked: chosen.includes(value) }));
  return {
    content: boxes.map((box, i) => choice(choices[i][1], box)),
    value: () => boxes.filter((box) => box.checked).map((box) => box.value),
  };
}

/**
 * @template T
 * @param {string} noun
 * @param {T[]} items
 * @param {(item?: T) => Editor<T>} editorOf
 * @returns {Editor<T[]>}
 */
function listEditor(noun, items, editorOf) {
  /** @type {Set<Editor<T>>} */
  const editors = new Set();
  const lines = h("div", { class: "stack" });
  const more = button(`Add ${noun}`, () => add().querySelector("input")?.focus(), { kind: "small", icon: "plus" });
  /** @param {T} [item] */
  function add(item) {
    const editor = editorOf(item);
    /** @type {HTMLElement} */
    const line = h("div", { class: "stack tight" }, editor.content, row(button(`Remove ${noun}`, () => {
      editors.delete(editor);
      line.remove();
      more.focus();
    }, { kind: "small quiet" })));
    editors.add(editor);
    return lines.appendChild(line);
  }
  items.forEach((item) => add(item));
  return { content: [lines, row(more)], value: () => [...editors].map((editor) => editor.value()) };
}

/**
 * @param {Schemas["deid.Exception"]} [was]
 * @returns {Editor<Schemas["deid.Exception"]>}
 */
function exceptionEditor(was) {
  const attribute = input({ required: true, value: was?.attribute ?? "", placeholder: "SeriesDescription" });
  const action = select([["keep", "Keep"], ["remove", "Remove"], ["empty", "Empty"], ["replace", "Replace"]], was?.action);
  const value = input({ required: true, value: was?.value ?? "", size: 12 }), creator = input({ value: was?.creator ?? "", size: 12 });
  const follow = () => (value.disabled = action.value !== "replace");
  action.addEventListener("change", follow);
  follow();
  return {
    content: row(field("Attribute", attribute), field("Action", action), field("New value", value), field("Private creator", creator)),
    value: () => ({
      attribute: attribute.value.trim(), action: action.value, value: value.disabled ? "" : value.value, creator: creator.value.trim(),
    }),
  };
}

/**
 * @param {Schemas["deid.Device"]} [was]
 * @returns {Editor<Schemas["deid.Device"]>}
 */
function deviceEditor(was) {
  const [manufacturer, model, station] = [was?.manufacturer, was?.model, was?.station].map((value = "") => input({ value, size: 14 }));
  return {
    content: row(field("Manufacturer", manufacturer), field("Model", model), field("Station", station)),
    value: () => ({ manufacturer: manufacturer.value.trim(), model: model.value.trim(), station: station.value.trim() }),
  };
}

/**
 * @param {Schemas["deid.Mask"]} [was]
 * @returns {Editor<Schemas["deid.Mask"]>}
 */
function maskEditor(was) {
  const device = deviceEditor(was);
  const [columns, rows] = [was?.columns, was?.rows].map((n) => input({ type: "number", min: 1, max: 65535, required: true, value: n ?? "" }));
  const regions = input({
    required: true, placeholder: "800x60+0+0", value: was?.regions?.map((r) => `${r.width}x${r.height}+${r.x}+${r.y}`).join(", ") ?? "",
  });
  return {
    content: [
      device.content,
      row(field("Columns", columns), field("Rows", rows)),
      field("Regions", regions, "Each as WIDTHxHEIGHT+LEFT+TOP in pixels, separated by commas."),
    ],
    value: () => ({
      ...device.value(),
      columns: Number(columns.value), rows: Number(rows.value), regions: regions.value.split(/[\s,]+/).filter(Boolean).map(regionOf),
    }),
  };
}

/**
 * @param {string} text
 * @returns {Schemas["deid.Region"]}
 */
function regionOf(text) {
  const match = /^(\d{1,5})x(\d{1,5})\+(\d{1,5})\+(\d{1,5})$/i.exec(text);
  if (!match) throw new RequestError(400, `“${text}” is not a region. Write it as in 800x60+0+0.`);
  const [width, height, x, y] = match.slice(1).map(Number);
  return { x, y, width, height };
}
