// Describes and edits roles and their limits.

import { h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { button, disclosure, note, row } from "../lib/ui.js";
import { columns, linesInput, valuesOf } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Editor} from "./config-parts.js" */

/** @typedef {Schemas["role.Grant"]} Grant */
/** @typedef {Pick<Grant, "sites" | "issuers" | "view">} Limits */
/** @typedef {{group?: string, grant: Grant}} Assignment a role of a person, or of a provider's group */

/** @type {Record<string, string[]>} the label and the description of each role of people */
export const personRoles = {
  clinician: ["Clinician", "Finds, views and downloads studies. Changes nothing."],
  curator: ["Curator", "Views and stores studies, and corrects, merges and rejects them. Deletes nothing."],
  operator: ["Operator", "Looks after nodes, disks and drills. Sees no patient data."],
  auditor: ["Auditor", "Searches and verifies the audit log, and nothing else."],
  admin: ["Admin", "May do everything, which includes deleting studies and managing users."],
};

/** @type {Record<string, string[]>} */
export const tokenRoles = {
  read: ["Read", "Finds and retrieves studies, as a viewer does."],
  store: ["Store", "Stores images and schedules work. Reads no studies."],
  ...personRoles,
};

/** The other roles always cover the whole archive. */
export const limitableRoles = ["clinician", "curator", "read", "store"];

/**
 * @param {string} role
 * @returns {string}
 */
export function roleName(role) {
  return tokenRoles[role]?.[0] ?? role;
}

/**
 * @param {Limits} limits
 * @returns {string} such as "site b and issuer NORTH", or "" if there is no limit
 */
export function limitsOf({ sites, issuers, view }) {
  return [sites?.length && `site ${sites.join(" or ")}`, issuers?.length && `issuer ${issuers.join(" or ")}`,
    ...(view ?? [])]
    .filter(Boolean).join(" and ");
}

/**
 * @param {Grant} grant
 * @returns {string} such as "Clinician (only site b)"
 */
export function grantText(grant) {
  return roleName(grant.role) + (limitsOf(grant) && ` (only ${limitsOf(grant)})`);
}

/**
 * @param {Limits} limits
 * @returns {Editor<Limits> & {content: HTMLElement}}
 */
export function limitsEditor(limits) {
  const sites = input({ value: limits.sites?.join(", "), placeholder: "Any site" });
  const [issuers, view] = [limits.issuers, limits.view].map(linesInput);
  const content = disclosure("Limit to some studies",
    field("Arrived at the sites", sites, "Names of sites, separated by commas."),
    columns(
      field("Issuers of the patient ID", issuers, "One on each line."),
      field("Other conditions", view, "One on each line, such as Modality=US.")));
  content.open = limitsOf(limits) !== "";
  return { content, read: () => ({ sites: valuesOf(sites), issuers: valuesOf(issuers), view: valuesOf(view) }) };
}

/**
 * Edits a list of at least one role. If the roles belong to groups, each entry asks for its group.
 * @param {Assignment[]} assignments
 * @returns {Editor<Assignment[]>}
 */
export function rolesEditor(assignments) {
  const hasGroups = assignments[0].group !== undefined;
  const box = h("div", { class: "stack tight config-roles" });
  /** @type {Map<Element, () => Assignment>} */
  const readers = new Map();
  /** @param {Assignment} assignment */
  const append = (assignment) => {
    const { content, read } = assignmentEditor(assignment, () => {
      content.remove();
      readers.delete(content);
      more.focus();
    });
    readers.set(content, read);
    return box.appendChild(content);
  };
  const more = button(hasGroups ? "Add another group" : "Add another role", () => {
    const entry = append({ group: hasGroups ? "" : undefined, grant: { role: "clinician" } });
    /** @type {HTMLElement} */ (entry.querySelector("input, select")).focus();
  }, { kind: "small", icon: "plus" });
  assignments.forEach(append);
  return { content: h("div", { class: "stack tight" }, box, row(more)), read: () => [...readers.values()]
    .map((read) => read()) };
}

/**
 * @param {Assignment} assignment
 * @param {() => void} drop
 * @returns {Editor<Assignment> & {content: HTMLElement}}
 */
function assignmentEditor({ group, grant }, drop) {
  const name = group === undefined ? undefined : input({ required: true, value: group, placeholder: "radiology" });
  const role = select(Object.keys(personRoles).map((key) => [key, roleName(key)]), grant.role,
    { onchange: () => explain() });
  const about = note();
  const limits = limitsEditor(grant);
  const explain = () => {
    about.textContent = personRoles[role.value][1];
    limits.content.hidden = !limitableRoles.includes(role.value);
  };
  explain();
  return {
    content: h("div", { class: "stack tight config-role" },
      h("div", { class: "filters" }, name && field("Group", name), field("Role", role),
        button("Remove", drop, { kind: "quiet" })),
      about, limits.content),
    read: () => ({ group: name?.value.trim(),
      grant: { role: role.value, ...(limits.content.hidden ? {} : limits.read()) } }),
  };
}

/**
 * Says which roles a change gives and takes.
 * @param {Assignment[]} before
 * @param {Assignment[]} after
 * @returns {[string, string][]} the pairs for a list of facts; none if nothing changes
 */
export function roleChanges(before, after) {
  const [old, next] = [before, after].map((assignments) =>
    assignments.map(({ group, grant }) => grantText(grant) + (group ? ` for the group ${group}` : "")));
  /** @type {[string, string][]} */
  const changes = [
    ["Gives", next.filter((text) => !old.includes(text)).join("; ")],
    ["Takes away", old.filter((text) => !next.includes(text)).join("; ")],
  ];
  return changes.filter(([, text]) => text);
}
