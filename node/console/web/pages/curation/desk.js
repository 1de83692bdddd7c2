// The open questions of quality control: their filters, their pages, and one answer to many.

import { post, RequestError } from "../../lib/api.js";
import { confirmChange } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input, select } from "../../lib/form.js";
import { ago, count, dicomDate, moment } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { href } from "../../lib/route.js";
import { badge, banner, button, empty, note, row, table, toast } from "../../lib/ui.js";
import { returnTo } from "./change.js";
import { doubtTitle, identityLabel } from "./links.js";
import { bulkAnswers, questionKinds, questionTitle } from "./question.js";
import { nameOf, plainly, studyLink, summaries } from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */

/** @typedef {Schemas["admin.Question"]} Question */
/** @typedef {{kind?: string, patient?: string, source?: string, site?: string, sure?: boolean}} Filter */
/** @typedef {[answer: string, label: string, effect: string]} Answer */

const pageSize = 50;
const callMax = 500;
const previewedMax = 10;
const typingPauseMillis = 250;

/** @type {Answer[]} */
const pairAnswers = [
  ["link", "Link them", "Each pair is one person. Both keep their IDs, and the timeline shows all their studies."],
  ["keep", "They are two people", "The records stay as they are, and these questions are not asked again."],
];

/**
 * A curator who has answered a question finds the list as it was.
 * @type {Filter}
 */
let filter = {};

/**
 * @param {AbortSignal} signal
 * @returns {Content}
 */
export function questionList(signal) {
  const cursors = [""];
  const list = load(signal, async (options) => {
    const page = await post("/api/v1/search/questions", { ...filter, limit: pageSize, after: cursors.at(-1) }, options);
    const questions = page.questions ?? [];
    return { ...page, questions, studies: await summaries(questions.map(({ study }) => study), options) };
  }, ({ questions, total, next, studies }, reload) => {
    if (questions.length === 0 && cursors.length === 1) {
      return Object.values(filter).some(Boolean) ? empty("No open question matches", "Change or empty the filters.")
        : empty("No open questions",
          "A question appears here when an image conflicts with a stored one, or a patient's identity is in doubt.");
    }
    const answers = filter.kind === "duplicate" ? pairAnswers : bulkAnswers(filter.kind ?? "");
    const boxes = new Map(questions.map((q) =>
      [q, input({ type: "checkbox", "aria-label": `Select ${patientsText(q)}` })]));
    const scope = select([["ticked", "The ticked questions"], ["all", "All that match the filters"]]);
    /** @param {Answer} answer */
    const decide = (answer) => answerMany(answer,
      scope.value === "all" ? findAll(filter) : questions.filter((q) => boxes.get(q)?.checked));
    /** @param {Question} question */
    const link = ({ id }) => href("/qc", { id });
    return [
      h("div", { class: "row spread" },
        note(total > 0 && `${count(total, "open question")}, without likely duplicates. `, "Patients in care come first.",
          !filter.kind && " Choose a kind to answer many at once."),
        [undefined, "", "duplicate"].includes(filter.kind) && button("Link the sure duplicates…",
          () => answerMany(pairAnswers[0], findAll({ ...filter, sure: true })), { kind: "small" })),
      table("Open questions", questions, [
        answers.length > 0 && { title: "Select", hideTitle: true, cell: (q) => boxes.get(q) },
        {
          title: "Question",
          cell: (q) => [h("div", null, h("a", { href: link(q) }, questionTitle(q))),
            q.inCare && badge("warn", "In care"), " ", q.doubt?.sure && badge("good", "Sure")],
        },
        { title: "Patient", class: "wraps", cell: patientsCell },
        { title: "Study", cell: (q) => !q.doubt && [studyLink(studies.get(q.study)), q.source && note(`From ${q.source}`)] },
        { title: "Arrived", class: "nowrap", cell: (q) => [moment(q.at), note(ago(q.at))] },
      ], { href: link }),
      answers.length > 0 && h("div", { class: "filters" }, field("Answer", scope),
        button("Tick all", () => boxes.forEach((box) => (box.checked = true))),
        answers.map((answer) => button(`${answer[1]}…`, () => decide(answer)))),
      (next || cursors.length > 1) && h("div", { class: "row spread" }, note(`Page ${cursors.length}`),
        row(cursors.length > 1 && button("Previous", () => cursors.pop() && reload()),
          next && button("Next", () => cursors.push(next) && reload()))),
    ];
  });
  return [filterForm(() => cursors.splice(1) && list.reload()), list];
}

/**
 * @param {() => unknown} changed
 * @returns {HTMLElement}
 */
function filterForm(changed) {
  const kind = select([["", "All kinds"], ...questionKinds(), ...["duplicate", "other-person", "two-patients"]
    .map((name) => /** @type {[string, string]} */ ([name, doubtTitle(name)]))], filter.kind);
  const [patient, source, site] = [filter.patient, filter.source, filter.site]
    .map((value) => input({ type: "search", value, maxlength: 64 }));
  let timer = 0;
  /** @param {Event} event */
  const read = (event) => {
    event.preventDefault();
    filter = { kind: kind.value, patient: patient.value.trim(), source: source.value.trim(), site: site.value.trim() };
    clearTimeout(timer);
    timer = setTimeout(changed, typingPauseMillis);
  };
  return h("form", { class: "filters", role: "search", oninput: read, onsubmit: read },
    field("Kind", kind), field("Name or patient ID", patient), field("Sent by (AE title)", source), field("Site", site));
}

/**
 * @param {Question} question
 * @returns {string}
 */
function patientsText({ doubt, descriptions }) {
  return (doubt?.patients ?? descriptions ?? []).map((p) => `${nameOf(p.name)}, ${identityLabel(p)}`).join(" and ");
}

/**
 * @param {Question} question
 * @returns {Content}
 */
function patientsCell({ kind, doubt, descriptions }) {
  return (doubt?.patients ?? descriptions ?? []).map((p) => [
    h("div", null, nameOf(p.name)),
    note([identityLabel(p), p.birth_date && `born ${dicomDate(p.birth_date)}`,
      kind === "identity" && Array.isArray(p.studies) && count(p.studies.length, "study")].filter(Boolean).join(" · ")),
  ]);
}

/**
 * @param {Filter} wanted
 * @returns {Promise<Question[]>}
 */
async function findAll(wanted) {
  /** @type {Question[]} */
  const all = [];
  let after = "";
  do {
    const page = await post("/api/v1/search/questions", { ...wanted, limit: callMax, after });
    all.push(...page.questions ?? []);
    after = page.next ?? "";
  } while (after);
  return all;
}

/**
 * Gives an answer, or previews it if there is no reason.
 * @param {Question[]} questions
 * @param {string} answer
 * @param {string} reason
 * @returns {Promise<Schemas["desk.Outcome"]>} the sum of all calls
 */
async function send(questions, answer, reason) {
  /** @type {Schemas["desk.Outcome"]} */
  const sum = { answered: 0, studies: 0, conflicts: 0, grants: 0, left: [] };
  for (let from = 0; from < questions.length; from += callMax) {
    const body = { questions: questions.slice(from, from + callMax).map(({ id }) => id), answer, why: reason, batch: sum.batch };
    const part = await (reason ? post("/api/v1/answers", body, { reason }) : post("/api/v1/dry-run/answers", body))
      .catch(plainly);
    for (const key of /** @type {const} */ (["answered", "studies", "conflicts", "grants"])) sum[key] += part[key];
    sum.left?.push(...part.left ?? []);
    sum.batch = part.batch;
  }
  return sum;
}

/**
 * @param {Answer} answer
 * @param {Question[] | Promise<Question[]>} chosen
 * @returns {Promise<void>}
 */
async function answerMany([answer, label, effect], chosen) {
  let previewed = "";
  /** @type {Schemas["desk.Outcome"] | undefined} */
  let made;
  await confirmChange({
    title: `${label}?`, verb: label, undoable: true, wide: true,
    effect: async () => {
      const questions = await chosen;
      const outcome = await send(questions, answer, "");
      previewed = JSON.stringify(outcome);
      if (questions.length === 0) return { refused: true, content: h("p", null, "There is no such question, or none is ticked.") };
      return { refused: outcome.answered === 0, content: [h("p", null, effect), preview(questions, outcome)] };
    },
    async apply(reason) {
      if (JSON.stringify(await send(await chosen, answer, "")) !== previewed) {
        throw new RequestError(-1, "The questions have changed since this preview. Nothing was answered. Cancel, and try again.");
      }
      made = await send(await chosen, answer, reason);
    },
  });
  if (!made) return;
  const { batch, answered, left } = made;
  const undo = button("Undo", async () => (await undoBatch(batch)) && undo.closest(".banner")?.remove(),
    { kind: "small", icon: "undo" });
  toast(`${count(answered, "question")} answered in the batch ${batch}.${left?.length ? ` ${left.length} stay open.` : ""}`,
    "good", undo);
  returnTo(href("/qc"));
}

/**
 * @param {Question[]} questions
 * @param {Schemas["desk.Outcome"]} outcome
 * @returns {Content}
 */
function preview(questions, { answered, studies, conflicts, grants, left }) {
  return [
    h("p", null, h("strong", null, `This answers ${count(answered, "question")}`),
      studies > 0 && ` about ${count(studies, "study")}`, ". You can undo it in one step."),
    conflicts > 0 && banner("warn", `In ${count(conflicts, "question")} the descriptions contradict each other`,
      h("p", null, "These studies would take the known patient's name. Make sure that they are the same person.")),
    grants > 0 && note(`Shared links, sends or erasure requests of these studies: ${grants}. `,
      "Each stops if its study becomes another person's."),
    !!left?.length && banner("info", `Left open: ${count(left.length, "question")}`,
      [...new Set(left.map(({ why }) => why))].slice(0, previewedMax).map((why) => h("p", null, why))),
    table("Chosen questions", questions.slice(0, previewedMax), [
      { title: "Question", cell: questionTitle }, { title: "Patient", class: "wraps", cell: patientsCell },
    ]),
    questions.length > previewedMax && note(`These are the first ${previewedMax}.`),
  ];
}

/**
 * @param {string | undefined} batch
 * @returns {Promise<boolean>}
 */
async function undoBatch(batch) {
  let confirm = "";
  const isUndone = await confirmChange({
    title: `Undo the batch ${batch}`, verb: "Undo the answers", undoable: true,
    effect: async () => {
      const found = await post("/api/v1/dry-run/corrections/undo", { batch });
      confirm = found.confirm ?? "";
      return { refused: !confirm, content: h("p", null, `${count(found.count + found.links, "decision")} will be undone. `,
        "Their questions return to quality control.") };
    },
    async apply(reason) {
      const { failed } = await post("/api/v1/corrections/undo", { batch, confirm, why: reason }, { reason }).catch(plainly);
      if (failed?.length) toast(`${count(failed.length, "decision")} could not be undone. See Corrections.`, "bad");
      else toast("The answers are undone.");
    },
  });
  if (isUndone) returnTo(href("/qc"));
  return isUndone;
}
