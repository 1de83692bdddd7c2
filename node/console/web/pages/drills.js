// Drills: the ring reads real studies as if a site or a node were lost, and keeps a signed report.

import { get, post } from "../lib/api.js";
import { formDialog } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { ago, bytes, count, duration, list, moment, number, sentence } from "../lib/format.js";
import { live, load, loading } from "../lib/load.js";
import { here, href, studyHref } from "../lib/route.js";
import { may } from "../lib/session.js";
import {
  badge, banner, button, card, disclosure, empty, facts, note, pageHeader, stat, table, toast,
} from "../lib/ui.js";
import { dataNodes, seconds, sitesOf } from "./ring/parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Tone} from "../lib/ui.js" */
/** @import {Render} from "../pages.js" */

/** @typedef {Schemas["safety.DrillReport"]} Drill */

const refreshMillis = 15000;

/** @type {Render} */
export default function drillsPage({ query, signal }) {
  const id = query.get("id");
  if (id) {
    return [
      pageHeader("Drill report", { back: { label: "Drills", href: href("/drills") } }),
      load(signal, (options) => get("/api/v1/drills", options),
        (drills) => report(drills?.find((drill) => drill.id === id))),
    ];
  }
  return [
    pageHeader("Drills", {
      lead: "A drill reads real studies as if a site or a node were lost. It changes nothing.",
      actions: may("operate") && button("Run a drill", runDrill, { kind: "primary", icon: "play" }),
    }),
    live(signal, (options) => get("/api/v1/drills", options), (drills) => drillList(drills ?? []), refreshMillis),
  ];
}

/**
 * @param {Drill} drill
 * @returns {string} such as "site b"
 */
function without(drill) {
  return list((drill.asked ?? []).map((asked) => asked.replace("=", " ")));
}

/**
 * @param {Drill} drill
 * @returns {{tone: Tone, word: string, text: string}}
 */
function outcome(drill) {
  if (drill.unsigned) {
    return {
      tone: "bad", word: "Not trustworthy",
      text: `The signature of the report is not valid: ${sentence(drill.unsigned)}`,
    };
  }
  if (!drill.good) {
    const text = `Without ${without(drill)}, ${number(drill.failed_studies)} of ${count(drill.studies, "study")} `
      + "could not be read in full.";
    return { tone: "bad", word: "Failed", text };
  }
  if (drill.instances === 0) {
    return {
      tone: "neutral", word: "Nothing to read", text: "The archive had no images, so the drill proves nothing.",
    };
  }
  const text =
    `Without ${without(drill)}, every image of ${count(drill.studies, "study")} was read, exactly as it was received.`;
  return { tone: "good", word: "Passed", text };
}

/**
 * @param {Drill[]} drills the latest first
 * @returns {Content}
 */
function drillList(drills) {
  if (drills.length === 0) {
    return card({}, empty("No drill has run yet",
      "By default the ring runs a drill every week, once it has two nodes and some studies."));
  }
  const { tone, word, text } = outcome(drills[0]);
  const link = (/** @type {Drill} */ drill) => href("/drills", { id: drill.id });
  return [
    banner(tone, `Last drill, ${ago(drills[0].at)}: ${word.toLowerCase()}`, h("p", null, text)),
    table("Drills", drills, [
      { title: "Time", class: "nowrap", cell: (drill) => h("a", { href: link(drill) }, moment(drill.at)) },
      { title: "Result", cell: (drill) => badge(outcome(drill).tone, outcome(drill).word) },
      { title: "Without", cell: without },
      { title: "Started", cell: (drill) => (drill.scheduled ? "On schedule" : "By hand") },
      { title: "Studies", class: "end", cell: (drill) => number(drill.studies) },
      { title: "Read", class: "end nowrap", cell: (drill) => bytes(drill.bytes) },
    ], { href: link }),
  ];
}

/**
 * @param {Drill | undefined} drill
 * @returns {Content}
 */
function report(drill) {
  if (!drill) {
    return card({}, empty("This report was not found", "The link may be wrong, or the report may be too old."));
  }
  const { tone, word, text } = outcome(drill);
  return [
    banner(tone, word, h("p", null, text)),
    h("div", { class: "grid narrow" },
      stat("Studies", number(drill.studies)), stat("Images", number(drill.instances)),
      stat("Data read", bytes(drill.bytes)), stat("Duration", duration(seconds(drill.took)))),
    !!drill.failures?.length && failures(drill),
    card({ title: "About this drill" },
      facts([
        ["Started", `${moment(drill.at)}, ${drill.scheduled ? "on schedule" : "by hand"}`],
        ["Nodes left out", list(drill.away ?? [])],
        ["Read by", drill.by && `Node ${drill.by}`],
        ["Signature", drill.signed_by ? `Valid, by node ${drill.signed_by}` : "Not valid"],
      ]),
      disclosure("Details", facts([["Report ID", h("code", null, drill.id)], ["Catalog index", drill.applied]]))),
  ];
}

/**
 * @param {Drill} drill
 * @returns {HTMLElement}
 */
function failures(drill) {
  const listed = drill.failures ?? [];
  const named = (/** @type {string} */ uid) => may("query") && /^[\d.]+$/.test(uid);
  return card({ title: "Studies that could not be read" },
    h("p", null, `These studies depend on ${without(drill)}. `,
      "Check that all nodes are up and that no repair is waiting, or add a node or a site. Then run the drill again."),
    table("Studies that could not be read", listed, [
      {
        title: "Study", class: "nowrap",
        cell: ({ study }) => (named(study) ? h("a", { href: studyHref(study) }, "Open the study") : "Hidden"),
      },
      { title: "Images", class: "end", cell: ({ instances }) => number(instances) },
      { title: "Cause", cell: ({ why }) => disclosure("Show the error", h("code", null, why)) },
    ]),
    drill.failed_studies > listed.length && note(`The report names the first ${listed.length}.`));
}

/** @returns {Promise<void>} */
async function runDrill() {
  const nodes = await dataNodes();
  if (nodes.length < 2) return toast("A drill needs at least two nodes that store images. Add a node first.", "info");
  const sites = sitesOf(nodes).length > 1 ? sitesOf(nodes) : [];
  const targets = [...sites.map((site) => `Site ${site}`), ...nodes.map((node) => `Node ${node.name}`)];
  const lose =
    select([["", "Whatever was tested longest ago"], ...targets.map((t) => /** @type {[string, string]} */ ([t, t]))]);
  const studies = input({ type: "number", required: true, min: 1, max: 100000, value: 20 });
  const status = h("div", { hidden: true });
  let id = "";
  const submit = async () => {
    const [kind, name] = lose.value.split(" ");
    fill(status, loading("Reading studies. Keep this browser tab open."));
    status.hidden = false;
    try {
      const request = {
        studies: studies.valueAsNumber, sites: kind === "Site" ? [name] : [], nodes: kind === "Node" ? [name] : [],
      };
      ({ id } = await post("/api/v1/drills", request));
    } finally {
      status.hidden = true;
    }
  };
  const content = [
    field("Pretend to lose", lose, "Nothing is switched off. Scanners and viewers keep working."),
    field("Studies to read", studies, "They are chosen at random. More studies take longer."),
    status,
  ];
  if (!(await formDialog({ title: "Run a drill", verb: "Run the drill", content, submit }))) return;
  if (here().path === "/drills") location.href = href("/drills", { id });
  else toast("The drill is done. Its report is under Drills.", "info");
}
