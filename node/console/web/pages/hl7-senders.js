// The page of the systems that exchange HL7 messages with the ring.

import { get } from "../lib/api.js";
import { showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { load } from "../lib/load.js";
import { href } from "../lib/route.js";
import { may } from "../lib/session.js";
import { banner, button, card, empty, facts, linkButton, note, pageHeader, row, table } from "../lib/ui.js";
import { twoLines, when } from "./config-parts.js";
import { addSender, editSender, noticesOf, removeSender, settingsOf } from "./hl7-sender-form.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Fetching} from "../lib/load.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Entry} from "./hl7-message.js" */
/** @import {Sender} from "./hl7-sender-form.js" */

const strangersMax = 10;

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function render({ signal }) {
  const region = load(signal, fetchAll, ({ senders, setup, refused }, reload) => [
    strangerList(strangers(refused, senders), reload),
    senderList(senders, reload),
    card({ title: "What to enter in the sending system" }, destination(setup)),
  ]);
  return [
    pageHeader("HL7 senders", {
      lead: "The hospital and radiology information systems that may send patient updates, orders and reports.",
      actions: [
        may("curate") && linkButton("Messages", href("/hl7")),
        may("admin") && button("Add a sender", async () => await addSender() && region.reload(), { kind: "primary", icon: "plus" }),
      ],
    }),
    region,
  ];
}

/**
 * @param {Fetching} options
 * @returns {Promise<{senders: Sender[], setup: Schemas["admin.HL7Setup"], refused: Entry[]}>}
 */
async function fetchAll(options) {
  const query = { state: "refused", since: "24h", "page-size": 200 };
  const [senders, setup, refused] = await Promise.all([
    get("/api/v1/hl7/senders", options), get("/api/v1/hl7/setup", options),
    may("admin") ? get("/api/v1/hl7/messages", { ...options, query }) : [],
  ]);
  return { senders: senders ?? [], setup, refused: refused ?? [] };
}

/**
 * @param {Entry[]} refused newest first
 * @param {Sender[]} senders
 * @returns {Entry[]} the last message of each system that is still not registered
 */
function strangers(refused, senders) {
  /** @type {(a?: string, b?: string) => boolean} */
  const same = (a = "", b = "") => a.toLowerCase() === b.toLowerCase();
  const isRegistered = (/** @type {Entry} */ e) => senders.some((s) =>
    (s.application === "*" || same(s.application, e.application)) && (!s.facility || same(s.facility, e.facility)));
  return refused.filter((e) => e.unknown_sender && !isRegistered(e))
    .filter((e, i, all) => i === all.findIndex((other) =>
      same(other.application, e.application) && same(other.facility, e.facility) && other.from === e.from))
    .slice(0, strangersMax);
}

/**
 * @param {Entry[]} entries
 * @param {() => unknown} reload
 * @returns {Content}
 */
function strangerList(entries, reload) {
  return entries.length > 0 && banner("warn", "Messages of unregistered systems were refused",
    table("Unregistered systems", entries, [
      { title: "Application", cell: (e) => twoLines(h("strong", null, e.application || "None"), e.facility) },
      { title: "From", cell: (e) => e.from },
      { title: "Last message", cell: (e) => h("a", { href: href("/hl7", { message: e.id }) }, when(e.received)) },
      {
        title: "Actions", hideTitle: true, class: "end",
        cell: (e) => button("Register", async () => await addSender(e) && reload(),
          { kind: "small", name: `Register ${e.application || e.from}` }),
      },
    ]));
}

/**
 * @param {Sender[]} senders
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function senderList(senders, reload) {
  if (senders.length === 0) {
    return card({}, empty("No sender is registered yet", may("admin")
      ? "Add the first system by its sending application. Or let it send a message, and register it here afterwards."
      : "An admin can add senders here."));
  }
  return table("Registered senders", senders, [
    { title: "Name", cell: (s) => twoLines(h("strong", null, s.name), s.notify?.length ? `Is told: ${noticesOf(s)}` : "") },
    { title: "Application", cell: (s) => twoLines(s.application === "*" ? "Any" : s.application, s.facility) },
    { title: "Connects from", cell: (s) => s.from?.join(", ") || "Anywhere" },
    { title: "Issuer", cell: (s) => twoLines(s.issuer || "The node's", s.issuers?.join(", ")) },
    { title: "Actions", hideTitle: true, class: "end", cell: (s) => actions(s, reload) },
  ]);
}

/**
 * @param {Sender} sender
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function actions(sender, reload) {
  /** @type {(label: string, act: () => unknown, kind?: string) => HTMLElement} */
  const action = (label, act, kind = "") => button(label, act, { kind: `small ${kind}`, name: `${label} ${sender.name}` });
  if (!may("admin")) return row(action("Details", () => showDialog({ title: sender.name, content: facts(settingsOf(sender)) })));
  return row(
    linkButton("Messages", href("/hl7", { sender: sender.name }), { kind: "small", name: `Messages of ${sender.name}` }),
    action("Edit", async () => await editSender(sender) && reload()),
    action("Remove", async () => await removeSender(sender) && reload(), "danger"));
}

/**
 * @param {Schemas["admin.HL7Setup"]} setup
 * @returns {Content}
 */
function destination({ node, listen, listen_tls, any_sender }) {
  if (listen === "off" && listen_tls === "off") {
    return banner("warn", `Node ${node} has no HL7 port`,
      h("p", null, "Set hl7.listen to 0.0.0.0:2575 in its configuration file, and restart the node."));
  }
  const shown = (/** @type {string} */ address) =>
    address !== "off" && address.replace(/^(0\.0\.0\.0|\[::\]|):/, `Any address of node ${node}, port `);
  return [
    facts([["MLLP", shown(listen)], ["MLLP over TLS", shown(listen_tls)]]),
    note(any_sender && "This is a trial ring, so it also accepts unregistered senders. ",
      "If the system takes a second destination, enter a node of another site there."),
  ];
}
