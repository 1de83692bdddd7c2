// The dialogs that set and remove retention rules. Each shows a dry run before it changes anything.

import { get, post, remove, RequestError } from "../lib/api.js";
import { confirmChange, formDialog } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { count, number, today } from "../lib/format.js";
import { banner, disclosure, note, table, toast } from "../lib/ui.js";
import { bullets, columns, nameHint, nameInput, valuesOf } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */

/** @typedef {Schemas["catalog.RetentionRule"]} Rule */
/** @typedef {Schemas["curate.Expired"]} Expired */

/** The node lists at most this many expired studies. */
export const expiredMax = 10000;

/**
 * @param {Rule} rule
 * @returns {string}
 */
export function periodOf(rule) {
  const start = rule.last_visit ? "the patient's latest study" : "the study";
  const age = rule.until_age ? `, and until the patient is ${rule.until_age}` : "";
  return `${count(rule.years, "year")} after ${start}${age}`;
}

/**
 * @param {Rule} rule
 * @returns {string}
 */
export function scopeOf(rule) {
  return rule.modality?.replaceAll(",", ", ") || "All studies";
}

/**
 * @param {Rule[]} rules
 * @returns {HTMLElement} one row for each period, with the modalities that have it
 */
function periodTable(rules) {
  /** @param {string} period */
  const scopes = (period) => rules.filter((rule) => periodOf(rule) === period).map(scopeOf).join(", ");
  return table("Periods", [...new Set(rules.map(periodOf))], [
    { title: "Applies to", cell: scopes },
    { title: "Keeps them for", cell: (period) => period },
  ]);
}

/**
 * Asks for a new rule, or for changes to an existing one.
 * @param {string[]} taken the names of the other rules
 * @param {Rule} [old]
 * @returns {Promise<boolean>}
 */
export function editRule(taken, old) {
  const name = nameInput(taken, { placeholder: "images" });
  const modalities = input({ value: old?.modality, placeholder: "All" });
  const years = input({ type: "number", required: true, min: 1, max: 200, value: old?.years });
  const start = select([["", "The study"], ["last", "The patient's latest study"]], old?.last_visit ? "last" : "");
  const age = input({ type: "number", min: 1, max: 200, value: old?.until_age || null });
  return formDialog({
    title: old ? `Edit the rule ${old.name}` : "Add a retention rule",
    content: [
      !old && field("Name", name, nameHint),
      field("Modalities", modalities, "DICOM codes, such as MG, US. Leave it empty for all studies."),
      columns(field("Years to keep", years), field("Counted from", start)),
      field("Also keep until the age of", age, "Optional. A study without a birth date is then kept for ever."),
    ],
    verb: "Preview the effect",
    submit() {
      const rule = {
        name: old?.name ?? name.value.trim(), modality: valuesOf(modalities).join(",").toUpperCase(),
        years: years.valueAsNumber, last_visit: start.value === "last", until_age: age.valueAsNumber || 0,
      };
      return confirmRules(`Set the rule ${rule.name}?`, "Set rule", [rule]);
    },
  });
}

/**
 * @param {Rule} rule
 * @returns {Promise<boolean>}
 */
export function removeRule(rule) {
  return confirmRules(`Remove the rule ${rule.name}?`, "Remove rule", [{ name: rule.name, years: 0 }]);
}

/** @returns {Promise<boolean>} */
export async function applyPreset() {
  const presets = await get("/api/v1/retention-presets") ?? [];
  const about = h("div", { class: "stack" });
  const where = select(presets.map((preset) => [preset.name, preset.where]), "", { onchange: () => describe() });
  const chosen = () => presets[where.selectedIndex];
  const describe = () => fill(about, periodTable(chosen().rules ?? []), h("p", null, chosen().look),
    disclosure("Legal sources", bullets((chosen().sources ?? []).map((source) =>
      h("a", { href: source.url, target: "_blank", rel: "noreferrer" }, source.says)))));
  describe();
  return formDialog({
    title: "Use a country's preset",
    wide: true,
    content: [field("Country", where), about,
      note("This is not legal advice. Have the person responsible check the rules against current law.")],
    verb: "Preview the effect",
    submit: () => confirmRules(`Set the rules for ${chosen().where}?`, "Set rules", chosen().rules ?? []),
  });
}

/**
 * @param {string} title
 * @param {string} verb
 * @param {Rule[]} changes a rule of no years removes the rule of its name
 * @returns {Promise<boolean>}
 */
function confirmRules(title, verb, changes) {
  let mustAsk = false;
  return confirmChange({
    title,
    verb,
    async effect() {
      const [runs, expiry, { approvers }] = await Promise.all([
        Promise.all(changes.map(rehearse)), compareExpiry(changes), get("/api/v1/requests"),
      ]);
      mustAsk = runs.some((run) => run.mustAsk);
      const mayAsk = (approvers?.length ?? 0) >= 2 && changes.some((rule) => rule.years === 0);
      const approval = (mustAsk || mayAsk) && banner("info",
        mustAsk ? "Two approvers must agree" : "Two approvers must agree if studies could be deleted sooner",
        h("p", null, "They get a request with your reason, and the rules stay as they are until they approve it."));
      return { content: [expiry, summary(changes, runs[0].matched), approval] };
    },
    async apply(reason) {
      if (!mustAsk && await store(changes, reason)) return toast("The retention rules were changed.");
      const request = { id: requestID(), kind: "set retention", rules: changes, why: reason };
      await post("/api/v1/requests", request, { reason });
      toast("The change waits for two approvers.", "info");
    },
  });
}

/**
 * @param {unknown} error
 * @returns {boolean}
 */
function needsApproval(error) {
  return error instanceof RequestError && error.code === "needs-approval";
}

/**
 * Has the node check a rule and count its studies. A removal has no dry run.
 * @param {Rule} rule
 * @returns {Promise<{matched: number, mustAsk: boolean}>}
 */
async function rehearse(rule) {
  if (rule.years === 0) return { matched: 0, mustAsk: false };
  let mustAsk = false;
  const { matched } = await post("/api/v1/dry-run/retention", { rule }).catch((error) => {
    if (!needsApproval(error)) throw error;
    mustAsk = true;
    return post("/api/v1/dry-run/retention", { rule, ask: true, why: "dry run" });
  });
  return { matched, mustAsk };
}

/**
 * @param {Rule[]} changes
 * @param {number} matched the number of studies that the first rule covers
 * @returns {HTMLElement}
 */
function summary(changes, matched) {
  if (changes.length > 1) return periodTable(changes);
  const [rule] = changes;
  return h("p", null, rule.years === 0
    ? "Its studies then follow the other rules. A study that no rule covers is kept for ever."
    : `The rule ${rule.name} covers ${count(matched, "study")} today. It keeps each for ${periodOf(rule)}.`);
}

/**
 * Compares the studies that are expired today with those that would be after the changes.
 * @param {Rule[]} changes
 * @returns {Promise<HTMLElement>}
 */
async function compareExpiry(changes) {
  const kept = (await get("/api/v1/retention") ?? [])
    .filter((rule) => !changes.some(({ name }) => rule.name === name || rule.name.startsWith(`${name}:`)));
  const query = { at: today() };
  const [before, after] = (await Promise.all([
    get("/api/v1/retention/due", { query }),
    post("/api/v1/retention/due", [...kept, ...changes.filter((rule) => rule.years > 0)], { query }),
  ])).map((studies) => studies ?? []);
  const fate = h("p", null, "Expired studies are hidden within an hour, and deleted for good after 30 days.");
  if (Math.max(before.length, after.length) >= expiredMax && after.length > 0) {
    return banner("bad", `At least ${count(after.length, "study")} would be expired today`, fate);
  }
  const known = new Set(before.map((expired) => expired.study));
  const added = after.filter((expired) => !known.has(expired.study));
  const held = added.filter((expired) => expired.held).length;
  if (added.length === 0) return banner("good", "No study expires today because of this change");
  return banner("bad", `${count(added.length, "study")} would expire today`, fate,
    held > 0 && h("p", null, `A hold protects ${number(held)} of them.`));
}

/**
 * @param {Rule[]} changes
 * @param {string} reason
 * @returns {Promise<boolean>} false if the approvers must be asked
 */
async function store(changes, reason) {
  try {
    // The longest rule comes first, so that no study is under a shorter one in between.
    for (const rule of changes.toSorted((a, b) => b.years - a.years)) {
      if (rule.years > 0) await post("/api/v1/retention", rule, { reason });
      else await remove("/api/v1/retention/{name}", { path: { name: rule.name }, reason });
    }
    return true;
  } catch (error) {
    if (needsApproval(error)) return false;
    throw error;
  }
}

/** @returns {string} 32 random hexadecimal digits */
function requestID() {
  return [...crypto.getRandomValues(new Uint8Array(16))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}
