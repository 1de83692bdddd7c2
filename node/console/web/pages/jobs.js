// The ring's background work: jobs with their progress, the check of stored data, and what the ring
// still owes to other devices.

import { get, post } from "../lib/api.js";
import { confirmChange, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { bytes, count, duration, number, sentence, toDate } from "../lib/format.js";
import { live } from "../lib/load.js";
import { may } from "../lib/session.js";
import { badge, banner, button, card, empty, note, pageHeader, progress, table, toast } from "../lib/ui.js";
import { stopCompressionButton } from "./compression.js";
import { askNodes, seconds, twoLines, when } from "./ring/parts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Render} from "../pages.js" */
/** @import {Member, NodeAnswer} from "./ring/parts.js" */

/** @typedef {Schemas["health.Job"]} Job */
/** @typedef {Schemas["repair.Status"]} Repair */
/** @typedef {Schemas["repair.ScrubStatus"]} Scrub */
/** @typedef {() => Promise<void>} Reload */

const slowMillis = 10000;
const queueRowsMax = 50;

/** @type {Render} */
export default function jobsPage({ signal }) {
  const firstRows = { "page-size": queueRowsMax + 1 };
  return [
    pageHeader("Jobs",
      { lead: "The work that the archive does in the background. It continues by itself after a restart." }),
    live(signal, (options) => Promise.all([get("/api/v1/jobs", options), get("/api/v1/repair", options)]),
      ([jobs, repair], reload) => jobsCard(jobs ?? [], repair, reload)),
    live(signal, (options) => get("/api/v1/jobs/background", options), (nodes) => backgroundCard(nodes ?? []), slowMillis),
    live(signal, (options) => askNodes(options, (at) => get("/api/v1/nodes/{node}/scrub", at)), scrubCard),
    live(signal, (options) => get("/api/v1/commitments", { ...options, query: firstRows }),
      (open) => commitmentCard(open ?? []), slowMillis),
  ];
}

/**
 * @param {Job[]} jobs
 * @param {Repair} repair
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
function jobsCard(jobs, repair, reload) {
  const toggle = repair.paused
    ? button("Resume repairs", () => resumeRepair(reload), { kind: "primary small", icon: "play" })
    : button("Pause repairs", () => pauseRepair(reload), { kind: "small", icon: "pause" });
  return card({ title: "Repairing and moving data", actions: may("operate") && toggle },
    repair.paused && banner("warn", "Repairs are paused",
      h("p", null, "The ring does not rebuild lost data or empty nodes and disks until somebody resumes repairs.")),
    repair.resting > 0 && banner("info", "Some data is on nodes that are away",
      h("p", null, "The ring waits a while for them to come back before it rebuilds that data elsewhere.")),
    jobs.length > 0 ? jobs.map((job) => jobView(job, reload))
      : empty("No jobs are running",
        "A job appears here when the ring rebuilds lost data, or empties a node or a disk."));
}

/**
 * @param {Job} job
 * @returns {string}
 */
function jobTitle({ kind, what }) {
  switch (kind) {
    case "drain": return `Emptying node ${what}`;
    case "retire": return `Emptying a disk of node ${what.split(" of ").at(-1)}`;
    case "repair": return what ? "Repairing damaged data" : "Rebuilding or moving data";
    case "level": return "Spreading data to emptier nodes";
    case "seal anew": return "Raising the protection of stored studies";
    case "compress": return "Compressing older studies";
    default: return `${kind} ${what}`;
  }
}

/**
 * @param {Job} job
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
function jobView(job, reload) {
  const done = job.total_bytes > 0 ? 1 - job.left_bytes / job.total_bytes : 0;
  const pace = [
    `${job.estimated ? "About " : ""}${bytes(job.left_bytes)} of ${bytes(job.total_bytes)} left`,
    job.bytes_per_second && !job.waits && `${bytes(job.bytes_per_second)}/s`,
    job.remaining && `about ${duration(seconds(job.remaining))} to go`,
  ].filter(Boolean).join(" · ");
  return h("div", { class: "stack tight" },
    h("div", { class: "row spread" }, h("h3", null, jobTitle(job)),
      job.waits ? badge("warn", "Waiting") : badge("info", `${Math.floor(done * 100)}%`)),
    progress(jobTitle(job), done, job.waits ? "warn" : "info"),
    job.waits && h("p", null, job.waits.startsWith("paused") ? "Repairs are paused." : sentence(job.waits)),
    note(pace, toDate(job.since) && [" · started ", when(job.since)], job.why && ` · reason: ${job.why}`),
    job.kind === "compress" && h("div", { class: "row" }, stopCompressionButton(reload)));
}

/**
 * @param {Reload} reload
 * @returns {Promise<void>}
 */
async function pauseRepair(reload) {
  const effect = async () => {
    const { shards, bytes: waiting, urgent } = await get("/api/v1/repair");
    return {
      content: [
        h("p", null, "No node rebuilds lost data until you resume repairs. Drains and disk retirements stop too."),
        urgent > 0 && banner("bad", "Some studies may not survive one more failure",
          h("p", null, "They are waiting for repair now.")),
        h("p", null,
          shards > 0 ? `Right now, ${bytes(waiting)} are waiting.` : "Right now, nothing is waiting for repair."),
      ],
    };
  };
  await confirmChange({
    title: "Pause repairs in the whole ring?", verb: "Pause repairs", undoable: true, effect,
    apply: (reason) => post("/api/v1/repair/pause", null, { reason }),
  });
  await reload();
}

/**
 * @param {Reload} reload
 * @returns {Promise<void>}
 */
async function resumeRepair(reload) {
  await post("/api/v1/repair/resume", null);
  await reload();
}

/**
 * @param {NodeAnswer<Scrub>[]} answers
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
function scrubCard(answers, reload) {
  const start = async (/** @type {Member} */ node) => {
    await post("/api/v1/nodes/{node}/scrub", null, { path: { node: node.node } });
    toast(`Node ${node.name} is checking all its data.`);
    await reload();
  };
  return card({ title: "Checking stored data" },
    h("p", { class: "muted" },
      "Each node slowly reads all its data again and again (a scrub), and repairs any damage that it finds."),
    table("Checks of stored data", answers, [
      { title: "Node", cell: ({ node }) => h("strong", null, node.name) },
      {
        title: "Result",
        cell: ({ value, problem }) => (value ? scrubResult(value) : twoLines(badge("neutral", "Unknown"), problem)),
      },
      {
        title: "This round", class: "ring-bar",
        cell: ({ node, value }) => value && [progress(`Check of node ${node.name}`, value.percent / 100),
          note(`${value.percent}%`, value.running && ", at full speed")],
      },
      { title: "Oldest check", cell: ({ value }) => value && (when(value.oldest) || "First round") },
      may("operate") && {
        title: "Actions", hideTitle: true, class: "end",
        cell: ({ node, value }) =>
          value && button("Check now", () => start(node), { kind: "small", name: `Check now: node ${node.name}` }),
      },
    ]));
}

/**
 * @param {Scrub} scrub
 * @returns {Content}
 */
function scrubResult({ waiting, why, bad, quarantined, quarantined_bytes: unknown }) {
  if (waiting > 0) return twoLines(badge("bad", `${count(waiting, "damaged piece")} to repair`), sentence(why ?? ""));
  return twoLines(bad > 0 ? badge("warn", `${count(bad, "damaged piece")} repaired`) : badge("good", "No damage found"),
    quarantined > 0 && `${bytes(unknown)} that the ring does not know are in quarantine.`);
}

/** @type {Record<string, string>} */
const queueStates = {
  sealing: "Securing the images", reporting: "Answering", waiting: "Waiting",
};

/**
 * @param {{state: string, why?: string}} entry
 * @returns {Content}
 */
function queueState({ state, why }) {
  return twoLines(state === "failing" ? badge("bad", "Failing") : badge("info", queueStates[state] ?? state),
    sentence(why ?? ""));
}

/**
 * @param {unknown[]} rows
 * @param {string} command
 * @returns {Content}
 */
function moreRows(rows, command) {
  return rows.length > queueRowsMax
    && note(`These are the first ${queueRowsMax}. `, h("code", null, command), " lists all.");
}

/**
 * @param {Schemas["admin.CommitmentLine"][]} open
 * @returns {Content}
 */
function commitmentCard(open) {
  return card({ title: "Storage Commitment" }, open.length === 0
    ? h("p", { class: "muted" }, "No scanner is waiting to hear that its images are safe.")
    : table("Open requests for Storage Commitment", open.slice(0, queueRowsMax), [
      { title: "Device", cell: (request) => request.ae },
      { title: "Asked", cell: (request) => when(request.at) },
      { title: "Images", class: "end", cell: (request) => number(request.instances) },
      { title: "State", cell: queueState },
    ]), moreRows(open, "osteon commitment list"));
}

/**
 * @param {Schemas["health.NodeJobs"][]} nodes
 * @returns {Content}
 */
function backgroundCard(nodes) {
  const all = nodes.flatMap(({ node, jobs }) => (jobs ?? []).map((job) => ({ node, ...job })));
  const failing = all.filter((job) => job.failures);
  /** @type {(name: string, jobs: typeof all) => Content} */
  const list = (name, jobs) => table(name, jobs, [
    { title: "Job", cell: (job) => job.name },
    { title: "Node", cell: (job) => job.node },
    { title: "Last success", cell: (job) => when(job.last_success) || "Not yet" },
    {
      title: "State",
      cell: (job) => (job.failures
        ? twoLines(badge("bad", "Failing"), [sentence(job.cause ?? ""), " It began ", when(job.failing_since), "."])
        : badge("good", "Working")),
    },
  ]);
  const showAll = () => void showDialog({ title: "Background jobs", wide: true, content: list("All background jobs", all) });
  return card({ title: "Background jobs", actions: button("Show all", showAll, { kind: "small" }) },
    failing.length > 0 ? list("Failing background jobs", failing)
      : h("p", { class: "muted" }, `The nodes report ${count(all.length, "job")}, and none is failing.`),
    nodes.map(({ node, error }) => error && note(`Node ${node} did not report its jobs: ${error}.`)));
}
