// The page on which an admin takes over an old archive: inventory, start, progress and report.

import { get, post, remove } from "../lib/api.js";
import { confirmChange, showDialog } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { field, select } from "../lib/form.js";
import { bytes, count, duration, number, sentence } from "../lib/format.js";
import { live, load } from "../lib/load.js";
import { href } from "../lib/route.js";
import { may } from "../lib/session.js";
import { badge, banner, button, card, empty, facts, linkButton, note, pageHeader, progress, row, table } from "../lib/ui.js";
import { when } from "./config-parts.js";
import { inventory, report } from "./migration-checks.js";
import { editMigration } from "./migration-form.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Tone} from "../lib/ui.js" */
/** @import {Render} from "../pages.js" */

/** @typedef {Schemas["migrate.Status"]} Migration */
/** @typedef {(check: typeof inventory, source: string) => void} RunCheck */

const failuresShown = 200;

/** @type {Record<string, Tone>} */
const tones = { "paused": "neutral", "outside hours": "neutral", "stalled": "bad", "incomplete": "warn", "up to date": "good" };

/** @type {Render} */
export default function migrationPage({ signal }) {
  const results = h("div", { class: "stack" });
  /** @type {Map<string, HTMLElement>} */
  const places = new Map();
  /** @type {RunCheck} */
  const run = (check, source) => {
    const key = `${check.name} ${source}`;
    const place = places.get(key) ?? h("div");
    places.set(key, place);
    // A check may take hours, so a second click only shows the one that is running.
    if (!place.querySelector("[aria-busy]")) fill(place, check(source, signal));
    results.prepend(place);
    place.scrollIntoView({ block: "nearest" });
  };
  const jobs = live(signal, (options) => get("/api/v1/migrations", options), (list, reload) => (list?.length
    ? list.map((job) => jobCard(job, reload, run))
    : card({}, empty("No migration is running", "A migration copies all studies of an old archive into the ring."))));
  return [
    pageHeader("Migration", { lead: "Take over an old archive. Its studies can be found and opened here from the first day." }),
    jobs,
    may("curate") && load(signal, (options) => get("/api/v1/ae", options), (aes) => sourceCard(aes ?? [], jobs.reload, run)),
    results,
  ];
}

/**
 * @param {Schemas["admin.ListedAE"][]} aes
 * @param {() => unknown} reload
 * @param {RunCheck} run
 * @returns {HTMLElement}
 */
function sourceCard(aes, reload, run) {
  const titles = aes.filter((ae) => !ae.shadowed && (ae.address || ae.dicomweb)).map((ae) => ae.title).toSorted();
  const title = "Take over an archive";
  if (titles.length === 0) {
    return card({ title }, empty("No archive is registered yet", "Register the old archive as a device with its address.",
      row(linkButton("Open the devices", href("/aes")))));
  }
  const source = select(titles.map((each) => [each, each]));
  const start = async () => {
    const running = (await get("/api/v1/migrations"))?.find((job) => job.source === source.value);
    if (await editMigration(source.value, running)) reload();
  };
  return card({ title },
    field("Old archive", source, "Begin with the inventory. It moves no images, and shows the trouble ahead."),
    row(button("Take inventory", () => run(inventory, source.value)),
      button("Start migration", start, { kind: "primary", icon: "play" }),
      button("Compare both sides", () => run(report, source.value))));
}

/**
 * @param {Migration} job
 * @param {() => unknown} reload
 * @param {RunCheck} run
 * @returns {HTMLElement}
 */
function jobCard(job, reload, run) {
  const tone = tones[job.state] ?? "info";
  const pace = [
    `${number(job.copied)} of ${count(job.studies, "study")} copied`, bytes(job.bytes),
    job.bytes_per_second && `${bytes(job.bytes_per_second)}/s`,
    job.remaining_seconds && `about ${duration(job.remaining_seconds)} to go`,
  ].filter(Boolean).join(" · ");
  return card({ title: [job.source, " ", badge(tone, sentence(job.state).slice(0, -1))], actions: may("curate") && controls(job, reload, run) },
    progress(`Migration from ${job.source}`, job.copied / job.studies, tone),
    h("p", null, pace),
    advice(job),
    facts([
      ["Instances", job.instances > 0 && `${number(job.copied_instances)} of ${number(job.instances)}`],
      ["Rate limit", job.rate ? `${bytes(job.rate)}/s` : "None"],
      ["Hours", job.hours ? `${job.hours} ${job.zone ?? ""}` : "Always"],
      ["Issuer", job.issuer], ["ID mappings", !!job.mappings && number(job.mappings)],
      ["Last listed", when(job.listed)],
      ["Started", [when(job.started), job.started_by && ` by ${job.started_by}`]],
    ]));
}

/**
 * @param {Migration} job
 * @returns {Content}
 */
function advice(job) {
  return [
    job.state === "stalled" && banner("bad", ["The migration stalled ", when(job.stalled_since)], h("p", null, sentence(job.why ?? ""))),
    job.state === "paused" && note("Studies that somebody opens are still fetched."),
    job.state === "up to date" && note("New studies are still picked up. Run the report before you turn the old archive off."),
    job.failed > 0 && banner("warn", `${count(job.failed, "study")} could not be copied completely`,
      may("curate") && row(button("Show the causes", () => showFailures(job.source), { kind: "small" }))),
    !!job.gaps?.length && banner("warn", "The list of studies may be incomplete",
      h("p", null, sentence(job.gaps[0].why), " Raise the old archive's limit on query results.")),
  ];
}

/**
 * @param {Migration} job
 * @param {() => unknown} reload
 * @param {RunCheck} run
 * @returns {Content}
 */
function controls(job, reload, run) {
  const { source } = job;
  const path = { source };
  /** @type {(label: string, act: () => unknown, kind?: string) => HTMLElement} */
  const action = (label, act, kind = "") => button(label, async () => {
    await act();
    await reload();
  }, { kind: `small ${kind}`, name: `${label}: ${source}` });
  const resume = () => post("/api/v1/migrations/{source}/resume", null, { path });
  const paused = job.state === "paused";
  return [
    paused ? action("Resume", resume, "primary") : action("Pause", () => post("/api/v1/migrations/{source}/pause", null, { path })),
    !paused && job.failed > 0 && action("Retry now", resume),
    action("Settings", () => editMigration(source, job)),
    action("Report", () => run(report, source)),
    action("Stop", () => stop(job), "danger"),
  ];
}

/**
 * @param {Migration} job
 * @returns {Promise<boolean>}
 */
function stop({ source, waiting, failed }) {
  return confirmChange({
    title: `Stop the migration from ${source}?`, verb: "Stop migration", undoable: true,
    effect: () => ({
      content: [
        h("p", null, "The copied studies stay. The ring no longer picks up what the old archive receives."),
        waiting + failed > 0 && banner("warn", `Not copied yet: ${count(waiting + failed, "study")}`,
          h("p", null, "Nobody can find these here until you start the migration again.")),
      ],
    }),
    apply: (reason) => remove("/api/v1/migrations/{source}", { path: { source }, reason }),
  });
}

/**
 * @param {string} source
 * @returns {Promise<void>}
 */
async function showFailures(source) {
  const failures = await get("/api/v1/migrations/{source}/failures", { path: { source } }) ?? [];
  showDialog({
    title: `Failed studies of ${source}`, wide: true,
    content: [
      table("Failed studies", failures.slice(0, failuresShown), [
        { title: "Study", class: "mono", cell: (f) => f.study },
        { title: "Cause", cell: (f) => sentence(f.why) },
        { title: "Tries", class: "end", cell: (f) => number(f.tries) },
        { title: "Last try", cell: (f) => when(f.last) },
      ]),
      failures.length > failuresShown && note(`These are the first ${failuresShown}. The report lists all.`),
    ],
  });
}
