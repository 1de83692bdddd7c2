// The page of one device: when it was last heard, what was refused, and its recent calls.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, sentence } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href, studyHref } from "../lib/route.js";
import { may } from "../lib/session.js";
import { badge, button, card, disclosure, empty, facts, note, pageHeader, table } from "../lib/ui.js";
import { editAE } from "./aes-form.js";
import { refusedCalls } from "./aes-refused.js";
import { settingsOf } from "./aes-words.js";
import { operationOf } from "./audit-records.js";
import { twoLines, when } from "./config-parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Visit} from "../lib/route.js" */

/** @typedef {Schemas["audit.Record"]} AuditRecord */

const recordsMax = 100;
const back = { label: "Devices", href: href("/aes") };

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function render({ query, signal }) {
  const title = query.get("title") ?? "";
  if (!title) return [pageHeader("Device", { back }), card({}, empty("No device is chosen", "Choose one under Devices."))];
  const about = load(signal, (options) => get("/api/v1/ae", options), (aes, reload) => {
    const ae = aes?.find((one) => one.title === title);
    if (!ae) return card({}, empty("This device is not registered", "Its refused calls are listed below."));
    const edit = async () => await editAE(ae) && reload();
    return card({ title: "Device", actions: may("admin") && ae.source === "ring" && button("Edit", edit, { kind: "small" }) },
      facts([["Last heard", ae.last_heard ? when(ae.last_heard) : "Never. Check the address and the port on the device, and the firewall."]]),
      disclosure("Settings", facts(settingsOf(ae))));
  });
  return [
    pageHeader(title, { back, lead: "What this device has asked of any node, and what became of it." }),
    about,
    h("h2", null, "Recent calls"),
    may("audit")
      ? load(signal, (options) => get("/api/v1/audit", { ...options, query: { user: title, "page-size": recordsMax } }), callTable)
      : note("Calls can name patients, so only admins and auditors see them."),
    h("h2", null, "Refused calls"),
    refusedCalls(signal, title),
  ];
}

/**
 * @param {AuditRecord[] | null} records
 * @returns {Content}
 */
function callTable(records) {
  const calls = records?.filter((r) => r.door === "dimse") ?? [];
  if (calls.length === 0) return card({}, empty("No call is on record", "The device has not reached any node."));
  return table("Recent calls", calls, [
    { title: "When", cell: (r) => twoLines(when(r.last), `at ${r.node}`) },
    {
      title: "Call", class: "config-wrap",
      cell: (r) => twoLines([r.action === "worklist" ? "Read the worklist" : operationOf(r), r.requests > 1 && ` (${count(r.requests, "time")})`],
        r.object?.replace(/([a-z])([A-Z])/g, "$1 $2")),
    },
    { title: "Result", class: "config-wrap", cell: result },
  ]);
}

/**
 * @param {AuditRecord} r
 * @returns {Content}
 */
function result({ failed, outcome, instances, action, subjects }) {
  const study = subjects?.length === 1 && subjects[0].study;
  const link = study && action === "store" && may("query") && h("a", { href: studyHref(study) }, "Open the study");
  if (outcome === "success" || outcome === "stored") {
    return twoLines(instances > 0 ? count(instances, action === "store" || action === "retrieve" ? "image" : "result") : "Done", link);
  }
  const reasons = outcome.replace(/([a-z])([A-Z])/g, "$1 $2").split("; ").map(sentence).join(" ");
  return twoLines([failed && [badge("warn", "Failed"), " "], reasons], link);
}
