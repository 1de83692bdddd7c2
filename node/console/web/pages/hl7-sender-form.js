// The dialogs that register, edit and remove an HL7 sender.

import { get, post, remove } from "../lib/api.js";
import { confirmChange, formDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { choice, field, input, select } from "../lib/form.js";
import { banner, disclosure, facts, note, table, toast } from "../lib/ui.js";
import { checkbox, checkboxes, columns, linesInput, nameHint, nameInput, requireUnchanged, valuesOf } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Editor} from "./config-parts.js" */

/** @typedef {Schemas["inbox.Sender"]} Sender */
/** @typedef {Schemas["admin.HL7Setup"]} Setup */

/** @type {Record<string, string[]>} */
const notices = { images: ["Images are available"], steps: ["A procedure step has ended"] };
/** @type {[string, string][]} */
const ackModes = [["", "As MSH-15 and MSH-16 ask"], ["original", "Always AA, AE or AR"]];
/** @type {[string, string][]} */
const processingIDs = [["", "Production (P)"], ["T", "Training (T)"], ["D", "Debugging (D)"], ["*", "Any"]];

/**
 * @param {Sender} sender
 * @returns {string}
 */
export function noticesOf(sender) {
  return sender.notify?.map((name) => notices[name]?.[0].toLowerCase() ?? name).join(", ") ?? "";
}

/**
 * @param {Sender} s
 * @returns {[string, string][]} each setting in words, empty if it is not set
 */
export function settingsOf(s) {
  const fields = Object.entries(s.fields ?? {}).filter(([, path]) => path).map((pair) => pair.join(" from "));
  return [
    ["Application", s.application ?? ""], ["Facility", s.facility || "Any"], ["Connects from", s.from?.join(", ") || "Anywhere"],
    ["Issuer", s.issuer ?? ""], ["Trusted issuers", s.issuers?.join(", ") ?? ""], ["Character set", s.charset ?? ""],
    ["Time zone", s.zone ?? ""], ["Site", s.site ?? ""], ["Acknowledgement", new Map(ackModes).get(s.ack ?? "") ?? ""],
    ["Processing ID", s.processing_id || "P"], ["Fields", fields.toSorted().join(", ")],
    ["Address", s.address ?? ""], ["TLS", s.tls ? "Yes" : ""], ["Is told", noticesOf(s)],
  ];
}

/**
 * Asks for a new sender and registers it.
 * @param {{application?: string, facility?: string, from?: string}} [refused] a message that it has sent
 * @returns {Promise<boolean>}
 */
export async function addSender(refused) {
  const [senders, setup] = await Promise.all([get("/api/v1/hl7/senders"), get("/api/v1/hl7/setup")]);
  const name = nameInput(senders?.map((s) => s.name) ?? [],
    { value: refused?.application?.replace(/[^\w.-]+/g, "-").slice(0, 64), maxlength: 64, placeholder: "RIS" });
  const known = refused && { application: refused.application || "*", facility: refused.facility, from: [refused.from ?? ""] };
  const settings = settingsEditor({ name: "", ...known }, setup);
  const warning = refused && banner("warn", "Register only a system that you know",
    h("p", null, "A sender can rename and merge patients. Check that this IP address is your system's."));
  return formDialog({
    title: "Add a sender",
    wide: true,
    content: [warning, columns(field("Name", name, nameHint)), settings.content],
    verb: "Add sender",
    async submit() {
      const added = await post("/api/v1/hl7/senders", { ...settings.read(), name: name.value.trim() });
      toast(`${added.name} is registered at every node.${refused ? " You can now replay its refused messages." : ""}`);
    },
  });
}

/**
 * @param {Sender} sender
 * @returns {Promise<boolean>}
 */
export async function editSender(sender) {
  const settings = settingsEditor(sender, await get("/api/v1/hl7/setup"));
  return formDialog({
    title: `Edit ${sender.name}`,
    wide: true,
    content: settings.content,
    verb: "Review changes",
    submit: () => confirmEdit(sender, settings.read()),
  });
}

/**
 * @param {Sender} before
 * @param {Partial<Sender>} change
 * @returns {Promise<boolean>}
 */
function confirmEdit(before, change) {
  const { name } = before;
  const old = new Map(settingsOf(before));
  const changes = settingsOf({ ...before, ...change }).filter(([setting, value]) => value !== old.get(setting));
  if (changes.length === 0) return Promise.resolve(true);
  return confirmChange({
    title: `Change ${name}?`,
    wide: true,
    undoable: true,
    effect: () => ({
      content: table("Changes", changes, [
        { title: "Setting", cell: ([setting]) => setting },
        { title: "Now", cell: ([setting]) => old.get(setting) || "Not set", class: "config-wrap" },
        { title: "Afterwards", cell: ([, value]) => h("strong", null, value || "Not set"), class: "config-wrap" },
      ]),
    }),
    verb: "Save changes",
    async apply(reason) {
      requireUnchanged(name, before, (await get("/api/v1/hl7/senders"))?.find((s) => s.name === name));
      await post("/api/v1/hl7/senders/{name}", change, { path: { name }, reason });
      toast(`${name} was changed.`);
    },
  });
}

/**
 * @param {Sender} sender
 * @returns {Promise<boolean>}
 */
export function removeSender(sender) {
  return confirmChange({
    title: `Remove ${sender.name}?`,
    effect: () => ({
      content: [
        h("p", null, `${sender.name} loses these settings, and its messages are refused. The effects of earlier ones stay.`),
        facts(settingsOf(sender)),
      ],
    }),
    verb: "Remove sender",
    async apply(reason) {
      await remove("/api/v1/hl7/senders/{name}", { path: { name: sender.name }, reason });
      toast(`${sender.name} was removed.`);
    },
  });
}

/**
 * @param {Sender} sender
 * @param {Setup} setup
 * @returns {Editor<Partial<Sender>>}
 */
function settingsEditor(sender, setup) {
  const parts = [identityEditor(sender), defaultsEditor(sender, setup), mappingEditor(sender, setup), receiverEditor(sender)];
  return {
    content: parts.map((part) => part.content),
    read: () => Object.assign({}, ...parts.map((part) => part.read())),
  };
}

/**
 * @param {string} summary
 * @param {...Content} fields
 * @returns {HTMLElement}
 */
function section(summary, ...fields) {
  return disclosure(summary, h("div", { class: "stack" }, fields));
}

/**
 * @param {Sender} s
 * @returns {Editor<Partial<Sender>>}
 */
function identityEditor(s) {
  const application = input({ value: s.application, placeholder: "The same as the name" });
  const facility = input({ value: s.facility, placeholder: "Any facility" });
  const from = input({ value: s.from?.join(", ") || (s.name && "any"), required: true, pattern: ".*[^\\s,].*", placeholder: "10.1.2.3" });
  const issuer = input({ value: s.issuer, placeholder: "The node's setting" });
  const issuers = linesInput(s.issuers);
  return {
    content: columns(
      field("Sending application", application, "MSH-3 of its messages, or * for any."),
      field("Sending facility", facility, "MSH-4 of its messages."),
      field("May connect from", from, "IP addresses or networks, separated by commas, or “any”."),
      field("Issuer of its patient IDs", issuer, "The assigning authority in PID-3.4, as the images name it."),
      field("Other trusted issuers", issuers, "Names or OIDs, one on each line, or * for all.")),
    read: () => ({
      application: application.value.trim(), facility: facility.value.trim(),
      from: from.value.trim().toLowerCase() === "any" ? [] : valuesOf(from),
      issuer: issuer.value.trim(), issuers: valuesOf(issuers),
    }),
  };
}

/**
 * @param {Sender} s
 * @param {Setup} setup
 * @returns {Editor<Partial<Sender>>}
 */
function defaultsEditor(s, setup) {
  const [charset, zone] = [s.charset, s.zone].map((value) => input({ value }));
  /** @type {[string, string][]} */
  const sites = [...new Set([...setup.sites ?? [], ...s.site ? [s.site] : []])].map((site) => [site, site]);
  const site = select([["", "The site that receives the order"], ...sites], s.site);
  const ack = select(ackModes, s.ack);
  const processing = select(processingIDs, s.processing_id);
  return {
    content: section("Message defaults", columns(
      field("Character set", charset, "Assumed if MSH-18 names none, such as 8859/1."),
      field("Time zone", zone, "For times without an offset, such as Europe/Berlin."),
      field("Site of its appointments", site), field("Acknowledge", ack), field("Accept processing ID", processing))),
    read: () => ({
      charset: charset.value.trim(), zone: zone.value.trim(), site: site.value, ack: ack.value, processing_id: processing.value,
    }),
  };
}

/**
 * @param {Sender} s
 * @param {Setup} setup
 * @returns {Editor<Partial<Sender>>}
 */
function mappingEditor(s, setup) {
  const rows = Object.entries(setup.fields ?? {})
    .map(([name, paths]) => ({ name, paths, box: input({ value: s.fields?.[name] }) }));
  return {
    content: section("Field mapping",
      note("Enter a path, such as ORC-2.1, only for a field that this system puts in another place."),
      columns(rows.map(({ name, paths, box }) => field(name, box, `Default: ${paths?.join(", ") || "none"}`)))),
    read: () => ({ fields: Object.fromEntries(rows.map(({ name, box }) => [name, box.value.trim()])) }),
  };
}

/**
 * @param {Sender} s
 * @returns {Editor<Partial<Sender>>}
 */
function receiverEditor(s) {
  const address = input({ value: s.address, placeholder: "10.1.2.3:2575" });
  const tls = checkbox(s.tls);
  const told = checkboxes("Tell it when", notices, s.notify ?? []);
  return {
    content: section("Messages to this system",
      columns(field("Address and port", address)), choice("Connect over TLS", tls), told.content),
    read: () => ({ address: address.value.trim(), tls: tls.checked, notify: told.read() }),
  };
}
