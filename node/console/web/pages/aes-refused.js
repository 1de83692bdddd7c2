// Lists the calls that the nodes refused, each with its cause and its remedy.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, list, moment, sentence } from "../lib/format.js";
import { live } from "../lib/load.js";
import { href } from "../lib/route.js";
import { may } from "../lib/session.js";
import { badge, banner, button, card, disclosure, empty, facts, linkButton, note, table } from "../lib/ui.js";
import { addAE, editAE } from "./aes-form.js";
import { twoLines, when } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */

/** @typedef {Schemas["refusal.Event"]} Refusal */
/** @typedef {Schemas["admin.ListedAE"]} ListedAE */

const refreshMillis = 5000;
const rowsMax = 200;
const unregistered = "the calling title is not registered";

/** @type {Record<string, [cause: string, remedy: string]>} the console's words for common causes */
const causes = {
  [unregistered]: ["The device was not registered.", "Register it if it is yours."],
  "the calling title is registered for other addresses": [
    "The device called from an address that it may not use.",
    "If it has moved, add this address to “May call from”. Otherwise find out who uses its AE title.",
  ],
  "this AE requested a service that it may not use": [
    "The device asked for something that it may not do.", "If it needs this service, edit the device and allow it.",
  ],
};

/**
 * @param {Fetching} options
 * @param {{since?: string, ae?: string}} query
 * @returns {Promise<{log: Schemas["admin.AELog"], aes: ListedAE[]}>}
 */
async function fetchRefusals(options, query) {
  const [log, aes] = await Promise.all([
    get("/api/v1/ae-log", { ...options, query }), get("/api/v1/ae", options),
  ]);
  return { log, aes: aes ?? [] };
}

/**
 * @param {Refusal} refusal
 * @param {ListedAE[]} aes
 * @returns {boolean}
 */
function isStillUnknown(refusal, aes) {
  return refusal.why.startsWith(unregistered) && !aes.some((ae) => ae.title === refusal.calling);
}

/**
 * Points to the refusals if unknown devices have called in the last day. It is hidden otherwise.
 * @param {AbortSignal} signal
 * @returns {HTMLElement & {reload: () => Promise<void>}}
 */
export function unknownCallers(signal) {
  const region = live(signal, (options) => fetchRefusals(options, { since: "24h" }), ({ log, aes }) => {
    const titles = [...new Set(log.events?.filter((e) => isStillUnknown(e, aes)).map((e) => e.calling))];
    region.hidden = titles.length === 0;
    const who = titles.length <= 3 ? list(titles) : count(titles.length, "device");
    return banner("warn", `${who} called without being registered`,
      linkButton("See the refused calls", href("/aes", { tab: "refused" }), { kind: "small" }));
  }, refreshMillis);
  region.hidden = true;
  return region;
}

/**
 * @param {AbortSignal} signal
 * @param {string} [ae] lists only the calls of this title
 * @returns {HTMLElement & {reload: () => Promise<void>}}
 */
export function refusedCalls(signal, ae) {
  return live(signal, (options) => fetchRefusals(options, { ae }), ({ log, aes }, reload) => {
    const events = log.events?.toReversed() ?? [];
    const silent = log.others?.filter((other) => other.error).map((other) => other.node) ?? [];
    return [
      silent.length > 0 && banner("warn", "This list is incomplete",
        h("p", null, `It lacks the calls that were refused at ${list(silent)}, from where no list arrived.`)),
      events.length > 0 ? refusalTable(events.slice(0, rowsMax), aes, reload) : card({}, empty("No call was refused",
        "If a device reports an error and does not appear here, it did not reach a node. Check the address and "
        + "the port on the device, and the firewall.")),
      note(events.length > rowsMax && `These are the latest ${rowsMax} entries; osteon ae log lists all. `,
        "A node remembers refused calls until it restarts."),
    ];
  }, refreshMillis);
}

/**
 * @param {Refusal[]} events
 * @param {ListedAE[]} aes
 * @param {() => Promise<void>} reload
 * @returns {HTMLElement}
 */
function refusalTable(events, aes, reload) {
  return table("Refused calls", events, [
    { title: "Last refused", cell: (e) => twoLines(when(e.last), e.count > 1 && count(e.count, "time")) },
    { title: "Caller", cell: (e) => twoLines(h("strong", null, e.calling || "Unknown"), e.from), class: "nowrap" },
    { title: "Why, and what to do", cell: explanation },
    { title: "Actions", hideTitle: true, class: "end", cell: (e) => action(e, aes, reload) },
  ]);
}

/**
 * @param {Refusal} e
 * @returns {Content}
 */
function explanation(e) {
  const [cause, remedy] = causes[e.why] ?? [sentence(e.why || e.words), sentence(e.do)];
  const details = disclosure("Details", facts([
    ["Refused", e.what], ["Called title", e.called], ["At node", e.node],
    ["Code", [e.code, e.words].filter(Boolean).join(": ")], ["First", moment(e.first)], ["Last", moment(e.last)],
  ]));
  return [twoLines(cause, remedy), h("div", { class: "small" }, details)];
}

/**
 * @param {Refusal} e
 * @param {ListedAE[]} aes
 * @param {() => Promise<void>} reload
 * @returns {Content}
 */
function action(e, aes, reload) {
  const ae = aes.find(({ title }) => title === e.calling);
  if (ae && e.why.startsWith(unregistered)) return badge("good", "Now registered");
  if (!may("admin")) return null;
  if (isStillUnknown(e, aes)) {
    const taken = aes.map(({ title }) => title);
    const register = async () => await addAE(taken, { title: e.calling, from: [e.from] }) && reload();
    return button("Register this caller", register, { kind: "small", name: `Register this caller: ${e.calling}` });
  }
  return ae?.source === "ring" && button(`Edit ${ae.title}`, async () => await editAE(ae) && reload(),
    { kind: "small" });
}
