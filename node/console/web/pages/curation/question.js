// One question of quality control: the two versions side by side, and the answers.

import { get, post, remove } from "../../lib/api.js";
import { confirmChange } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { count, dicomDate, moment } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { href, studyHref } from "../../lib/route.js";
import { may } from "../../lib/session.js";
import { banner, button, card, disclosure, facts, note, pageHeader, table, toast } from "../../lib/ui.js";
import { offerUndo } from "./change.js";
import { consequencesView } from "./consequences.js";
import { doubtBody, doubtTitle } from "./links.js";
import { moveStudy } from "./move.js";
import {
  attributeName, attributeValue, nameOf, patientKey, patientLabel, patientLink, plainly, sexOf, studyFacts,
  studyLabel, studyLink, summaries,
} from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Summary} from "./shared.js" */

/** @typedef {Schemas["admin.Question"]} Question */
/** @typedef {"keep" | "serve" | "both" | "readmit" | "discard"} Answer */

/**
 * @typedef {object} Kind
 * @property {string} title
 * @property {string} lead
 * @property {[served: string, other: string]} columns
 * @property {[answer: Answer, label: string, effect: string][]} answers
 */

/** @type {Kind["answers"]} */
const versionAnswers = [
  ["keep", "Keep the first", "Viewers go on showing the first version. The later one stays stored, out of sight."],
  ["serve", "Use the later one", "Viewers and searches show the later version instead. The first one stays stored, out of sight."],
  ["both", "Keep both", "They are different images. The later ones get IDs of their own, and viewers show both."],
  ["discard", "Delete the later one", "Viewers go on showing the first version. The later one is deleted for good."],
];

/** @type {Kind["answers"][number]} */
const keepStudy = ["keep", "The patient ID is right",
  "The studies with this description belong to the patient who has the ID, and take their name and details."];
/** @type {Kind["answers"][number]} */
const takeID = ["serve", "This study's patient has the ID",
  "The studies with this description keep their name. The known patient loses the ID, and their studies stay in question."];
const meanwhile = "Staff see it with a warning. Patients and links do not get it. Whose is it?";

/** @type {Record<string, Kind>} */
const kinds = {
  identity: {
    title: "Two people under one ID",
    lead: `This study describes another person than the one who has its patient ID. ${meanwhile}`,
    columns: ["This study", "The known patient"],
    answers: [keepStudy],
  },
  order: {
    title: "A study contradicts its order",
    lead: `This study names another patient than its order does. ${meanwhile}`,
    columns: ["This study", "The order"],
    answers: [keepStudy, ["serve", "The order is right", "The study moves to the patient of the order."]],
  },
  move: {
    title: "A move needs confirming",
    lead: "An earlier move has put images under this patient. Check that they belong there. "
      + "If they do not, undo the move under Corrections. "
      + "Staff see the study with a warning. Patients and links do not get it.",
    columns: ["This patient", "Received as"],
    answers: [["keep", "The patient is right", "The study's images all belong to this patient."]],
  },
  digest: {
    title: "A study was sent again",
    lead: "A device sent images again, with different content. Readers get the first version with a warning. Which version is right?",
    columns: ["First version, shown now", "Later version"],
    answers: versionAnswers,
  },
  place: {
    title: "One image in two places",
    lead: "An image arrived under an ID that another series or study already uses. Where does it belong?",
    columns: ["First version, shown now", "Later version"],
    answers: versionAnswers,
  },
  patient: {
    title: "Two patients in one study",
    lead: "An image names another patient than its study does. "
      + `${meanwhile} One answer settles all images that name this patient; a split settles the series.`,
    columns: ["Another image of the study", "This image"],
    answers: [
      ["keep", "The study's patient is right", "All images that name this image's patient get the study's patient."],
      ["serve", "This image's patient is right", "The whole study moves to the patient whom this image names."],
      ["both", "Split the study", "The series of this image becomes a new study of the patient whom it names."],
    ],
  },
  erased: {
    title: "A deleted image was sent again",
    lead: "This image was deleted, and a device has sent it again. It is stored, but nobody sees it.",
    columns: ["", "The image that arrived"],
    answers: [
      ["keep", "Leave it hidden", "The image stays stored, out of sight."],
      ["readmit", "Take it back in", "Searches and viewers show the image as if it had never been deleted."],
      ["discard", "Delete it again", "The image is deleted for good."],
    ],
  },
};

const identifyingKeywords = /^(Patient(Name|ID|BirthDate|Sex)|IssuerOfPatientID|Study(Date|Description))$/;

/** @type {Record<Answer, string>} */
const actionOf = { keep: "curate", serve: "curate", both: "curate", readmit: "readmit", discard: "delete" };

/**
 * @param {Question} question
 * @returns {string}
 */
export function questionTitle({ kind, doubt }) {
  return doubt ? doubtTitle(kind) : (kinds[kind] ?? kinds.digest).title;
}

/** @returns {[kind: string, title: string][]} the kinds of questions about studies and images */
export function questionKinds() {
  return Object.entries(kinds).map(([name, { title }]) => [name, title]);
}

/**
 * @param {string} kind
 * @returns {Kind["answers"]} those that can be undone, and so can be given to many questions at once
 */
export function bulkAnswers(kind) {
  return kinds[kind]?.answers.filter(([answer]) => actionOf[answer] === "curate") ?? [];
}

/**
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Content}
 */
export function questionPage(id, signal) {
  const back = { label: "Quality control", href: href("/qc") };
  let header = pageHeader("Question", { back });
  const body = load(signal, async (options) => {
    const question = await get("/api/v1/qc/{id}", { ...options, path: { id } }).catch((error) => {
      if (error.status === 404) error.message = "This question is not open. Somebody may have answered it.";
      throw error;
    });
    return { question, studies: await summaries([question.study, question.servedStudy], options) };
  }, ({ question, studies }) => {
    if (question.doubt) {
      header.replaceWith(header = pageHeader(questionTitle(question), { back, lead: question.doubt.why }));
      return doubtBody(question.id, question.doubt);
    }
    const kind = kinds[question.kind] ?? kinds.digest;
    header.replaceWith(header = pageHeader(kind.title, { back, lead: [kind.lead, question.why].filter(Boolean).join(" ") }));
    return [
      card({}, context(question, studies)),
      card({ title: kind.columns[0] ? "What differs" : "What arrived" }, differences(question, kind)),
      question.kind === "identity" && card({ title: "Studies under this ID" }, descriptionTable(question)),
      h("h2", null, "Your answer"),
      h("div", { class: "grid answers" }, answersOf(question, kind).filter(([answer]) => may(actionOf[answer]))
        .map(([answer, label, effect]) => card({}, h("p", null, effect), outcome(question, answer),
          button(label, () => decide(question, answer, label,
            [h("p", null, effect), subject(question, answer, studies), differences(question, kind)]),
            { kind: answer === "discard" ? "danger" : "" }))),
      !question.sopInstanceUID && moveAnswer(studies.get(question.study), question)),
    ];
  });
  return [header, body];
}

/**
 * @param {Question} question
 * @param {Kind} kind
 * @returns {Kind["answers"]} those that fit; an answer about an ID is labelled with its person
 */
function answersOf({ kind: name, answers: fitting }, kind) {
  if (!fitting) return kind.answers;
  const isIdentity = name === "identity";
  return (isIdentity ? [keepStudy, takeID] : kind.answers).flatMap(([answer, label, effect]) => {
    const text = fitting.find((one) => one.answer === answer)?.text;
    return text ? [[answer, isIdentity ? text : label, effect]] : [];
  });
}

/**
 * @param {Question} question
 * @param {Answer} answer
 * @returns {Content} the person whom an answer gives the images
 */
function outcome({ answers }, answer) {
  const to = answers?.find((one) => one.answer === answer);
  return to && facts([["The images then belong to", h("strong", null, [
    nameOf(to.name), to.id && patientLabel(patientKey(to.id, to.issuer)), dicomDate(to.birth_date), sexOf(to.sex),
  ].filter(Boolean).join(" · "))]]);
}

/**
 * @param {Question} question
 * @returns {Content} each description of the patient, with its studies
 */
function descriptionTable({ descriptions, study }) {
  return table("Descriptions", descriptions ?? [], [
    { title: "Name", class: "wraps", cell: (d) => nameOf(d.name) },
    { title: "Born", class: "nowrap", cell: (d) => dicomDate(d.birth_date) },
    { title: "Sex", cell: (d) => sexOf(d.sex) },
    {
      title: "Studies",
      cell: ({ studies, exams }) => disclosure(count(studies?.length ?? 0, "study"), studies?.map((uid, i) =>
        h("div", null, h("a", { href: studyHref(uid) }, dicomDate(exams?.[i]) || "No date")))),
    },
    {
      title: "State", class: "wraps",
      cell: (d) => (d.studies?.includes(study) ? h("strong", null, "Your answer settles these")
        : !d.in_question ? "Counts as the patient"
          : [h("a", { href: href("/qc", { id: d.question }) }, "In question"), note(d.why)]),
    },
  ]);
}

/**
 * @param {Summary | undefined} summary
 * @param {Question} question
 * @returns {Content} the answer that gives whole studies to a patient of the curator's choice
 */
function moveAnswer(summary, { kind, descriptions }) {
  if (!summary) return null;
  const [patientID, issuer = ""] = summary.patient.split("^^^");
  const target = { study: summary.study, patientID, issuer, series: [] };
  const alike = kind === "identity" ? (descriptions?.[0]?.studies?.length ?? 1) - 1 : 0;
  return card({}, h("p", null, "The study belongs to somebody else. Choose that patient, or enter a new one."),
    button("Move the study…", () => moveStudy(target, () => (location.hash = href("/qc")), alike)));
}

/**
 * @param {Question} question
 * @param {Map<string | undefined, Summary>} studies
 * @returns {Content}
 */
function context(question, studies) {
  const study = studies.get(question.study);
  const first = question.servedStudy !== question.study && studies.get(question.servedStudy);
  return [
    facts([
      ["Patient", study && [nameOf(study.patient_name), " · ", patientLink(study.patient)]],
      ["Study", studyLink(study)],
      ["First version is in",
        first && [studyLink(first), ` of ${nameOf(first.patient_name)} · `, patientLink(first.patient)]],
      ["Sent again", !!question.versions && count(question.versions, "image")],
      ["Arrived", moment(question.at)],
    ]),
    disclosure("Details", facts([
      ["Question", h("code", null, question.id)],
      ["SOP Instance UID", question.sopInstanceUID && h("code", null, question.sopInstanceUID)],
      ["Series Instance UID", question.series && h("code", null, question.series)],
      ["Study Instance UID", h("code", null, question.study)],
    ])),
  ];
}

/**
 * @param {Question} question
 * @param {Kind} kind
 * @returns {Content}
 */
function differences(question, { columns: [served, other] }) {
  const all = question.differences ?? [];
  if (all.length === 0) {
    return banner("info", "No difference shows in the attributes", h("p", null,
      "The versions differ in their pixels, inside a sequence or a long value, or in their encoding. ",
      "Ask the sending department which one is right."));
  }
  /** @param {Schemas["curate.Difference"][]} rows @param {string} name */
  const sideBySide = (rows, name) => h("div", { class: "differences" }, table(name, rows, [
    { title: "Attribute", class: "wraps", cell: (d) => attributeName(d.Keyword) },
    served !== "" && { title: served, class: "wraps", cell: (d) => marked(d.Keyword, d.Served, d.Other) },
    { title: other, class: "wraps", cell: (d) => marked(d.Keyword, d.Other, served ? d.Served : d.Other) },
  ]));
  const identifying = all.filter(({ Keyword }) => identifyingKeywords.test(Keyword));
  const rest = all.filter((d) => !identifying.includes(d));
  if (identifying.length === 0 || !["patient", "erased", "identity", "order", "move"].includes(question.kind)) {
    return [sideBySide([...identifying, ...rest], "Differences"),
      note("Pixels and sequences are compared by their size only.")];
  }
  return [
    sideBySide(identifying, "Differences"),
    rest.length > 0 && disclosure(count(rest.length, "more attribute"), sideBySide(rest, "More differences")),
  ];
}

/**
 * @param {string} keyword
 * @param {string} value
 * @param {string} counterpart
 * @returns {Content} the value, with a mark on the words that its counterpart lacks
 */
function marked(keyword, value, counterpart) {
  if (!value) return h("span", { class: "muted" }, "Empty");
  const [own, theirs] = [value, counterpart].map((text) => attributeValue(keyword, text).split(/([\s\\,]+)/));
  let from = 0;
  let to = own.length;
  while (from < to && own[from] === theirs[from]) from++;
  while (to > from && own[to - 1] === theirs[to - 1 - own.length + theirs.length]) to--;
  return [own.slice(0, from).join(""), from < to && h("mark", null, own.slice(from, to).join("")),
    own.slice(to).join("")];
}

/**
 * @param {Question} question
 * @param {Answer} answer
 * @param {Map<string | undefined, Summary>} studies
 * @returns {Content} the patient and the study that an answer changes, and where the images go
 */
function subject(question, answer, studies) {
  const study = studies.get(question.study);
  const first = question.servedStudy !== question.study && studies.get(question.servedStudy);
  return [
    study ? studyFacts(study) : facts([["Study Instance UID", h("code", null, question.study)]]),
    first && facts([["First version is in",
      `${studyLabel(first)} of ${nameOf(first.patient_name)} · ${patientLabel(first.patient)}`]]),
    outcome(question, answer),
  ];
}

/**
 * @param {Question} question
 * @param {Answer} answer
 * @param {string} label
 * @param {Content} effect
 * @returns {Promise<void>}
 */
async function decide(question, answer, label, effect) {
  const isFinal = answer === "discard" || answer === "readmit";
  const path = { id: question.id, uid: question.study };
  const instances = [question.sopInstanceUID];
  /** @type {Schemas["admin.Correction"] | undefined} */
  let made;
  /** @param {string} reason */
  const request = async (reason) => {
    const options = { path, reason };
    if (answer === "discard") await remove("/api/v1/qc/{id}", options);
    else if (answer === "readmit") await post("/api/v1/studies/{uid}/readmit", { instances, reason }, options);
    else made = await post("/api/v1/qc/{id}", { answer, why: reason }, options);
  };
  const isAnswered = await confirmChange({
    title: label, verb: answer === "discard" ? "Delete for good" : "Confirm", undoable: !isFinal, wide: true,
    effect: () => ({
      content: [
        effect,
        consequencesView(question.consequences),
        isFinal ? banner("warn", "This cannot be undone") : note("You can undo this under Corrections."),
      ],
    }),
    apply: (reason) => request(reason).catch(plainly),
  });
  if (!isAnswered) return;
  if (made) offerUndo("The question is answered.", made, location.hash);
  else toast("The question is answered.");
  location.hash = href("/qc");
}
