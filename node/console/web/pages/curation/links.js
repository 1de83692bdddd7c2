// Links between the identities of one patient, and the questions of quality control about them.

import { post, RequestError } from "../../lib/api.js";
import { confirmChange, formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input } from "../../lib/form.js";
import { dicomDate, moment } from "../../lib/format.js";
import { t } from "../../lib/language.js";
import { href, patientHref } from "../../lib/route.js";
import { may } from "../../lib/session.js";
import { button, card, note, table, toast } from "../../lib/ui.js";
import { beside } from "./fields.js";
import { idRefusal, nameOf, patientKey, patientLabel, plainly, sexOf } from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */

/** @typedef {Schemas["identity.Identity"]} Identity */

/** @type {Record<string, string>} */
const doubtTitles = {
  "duplicate": "One person under two IDs?",
  "two-patients": "A message names two patients",
  "reversed-merge": "A merge in the opposite direction",
  "id-taken": "A new ID belongs to another patient",
  "other-patient": "A message about another patient's study or order",
  "report-of-stranger": "A report with another name and birth date than its study",
  "other-issuer": "A report with the accession number of another hospital",
  "moved-report": "A report that may be about another patient",
  "other-person": "A message describes another person",
  "failed-message": "An HL7 message that was not applied",
  "waiting-report": "A report without images",
  "waiting-upload": "An upload that nobody has accepted",
  "rejection-note": "A rejection note from outside the study or its hospital",
};

/** @type {Record<string, [label: string, effect: string]>} */
const doubtAnswers = {
  link: ["Link them", "They are one person. Both keep their IDs, and the timeline shows all their studies."],
  apply: ["Apply the message", "The message is right. It is replayed, and changes the records as it says."],
  reject: ["Reject the objects", "The note is right. What it names is hidden, and can be restored."],
  drop: ["Drop it", "Nobody needs it. It is not filed, and the log keeps its message for 30 days from its arrival."],
  keep: ["Change nothing", "The records stay as they are, and this question is not asked again."],
};

/**
 * @param {string} kind
 * @returns {string}
 */
export function doubtTitle(kind) {
  return doubtTitles[kind] ?? "A question about a patient";
}

/**
 * @param {{id: string, issuer: string}} identity
 * @returns {string}
 */
export function identityLabel({ id, issuer }) {
  return patientLabel(patientKey(id, issuer));
}

/**
 * @param {string} title
 * @param {Identity[]} identities
 * @param {(identity: Identity) => Content} [link] describes the link to an identity
 * @returns {HTMLElement}
 */
function identityTable(title, identities, link) {
  return table(title, identities, [
    { title: t("Patient ID"), cell: (i) => h("a", { href: patientHref(i.id, i.issuer) }, identityLabel(i)) },
    { title: t("Name"), cell: (i) => (i.studies > 0 ? nameOf(i.name) : t("No studies yet")) },
    { title: t("Born"), cell: (i) => dicomDate(i.birth_date ?? "") },
    { title: t("Sex"), cell: (i) => sexOf(i.sex ?? "") },
    link !== undefined && { title: t("Link", { context: "patients" }), cell: link },
  ]);
}

/**
 * @param {Identity[]} identities the patient of the page, and then the linked ones
 * @param {() => unknown} reload
 * @returns {Content}
 */
export function linkedIdentities([own, ...others], reload) {
  /** @param {Identity} other */
  const unlink = async (other) => await confirmChange({
    title: "Unlink these patients?", verb: "Unlink", undoable: true,
    effect: () => ({
      content: [h("p", null, "They are different people. Each timeline will show only its own studies."),
        identityTable("Patients", [own, other])],
    }),
    apply: (why) => post("/api/v1/patient/unlink", { ...pair(own, other), why }, { reason: why }).catch(plainly),
  }) && reload();
  return others.length > 0 && card({ title: t("Linked identities") }, identityTable(t("Linked identities"), others, (i) => [
    may("curate") && button(t("Unlink…"), () => unlink(i), { kind: "small", name: t("Unlink {{id}}", { id: identityLabel(i) }) }),
    i.linked_at && note([moment(i.linked_at), i.linked_by, i.why].filter(Boolean).join(" · ")),
  ]));
}

/**
 * @param {Identity} own
 * @param {Identity} other
 * @returns {{patient: string, other: string}}
 */
function pair(own, other) {
  return { patient: patientKey(own.id, own.issuer), other: patientKey(other.id, other.issuer) };
}

/**
 * Asks for another identity of a patient, shows who would be joined, and links them.
 * @param {Identity} own
 * @param {() => unknown} reload
 * @returns {Promise<unknown>}
 */
export async function linkPatient(own, reload) {
  const [id, issuer] = [input({ required: true, maxlength: 64 }), input({ maxlength: 64 })];
  return await formDialog({
    title: "Link to another identity", verb: "Preview",
    content: [h("p", null, "Use this when the same person has an ID at another hospital."),
      beside(field("Patient ID", id), field("Issuer of the ID", issuer))],
    async submit() {
      const refusal = idRefusal(id.value.trim());
      if (refusal) throw new RequestError(-1, refusal);
      const patient = patientKey(id.value.trim(), issuer.value.trim());
      const others = (await post("/api/v1/search/links", { patient })).identities ?? [];
      if (others.length === 0) throw new RequestError(-1, "Your role covers no study of this patient.");
      return confirmChange({
        title: "Link these patients?", verb: "Link", undoable: true,
        effect: () => ({ content: [h("p", null, doubtAnswers.link[1]), identityTable("Patients", [own, ...others])] }),
        apply: (why) => post("/api/v1/patient/link", { ...pair(own, others[0]), why }, { reason: why }).catch(plainly),
      });
    },
  }) && reload();
}

/**
 * @param {string} id
 * @param {Schemas["admin.Doubt"]} doubt
 * @returns {Content} the patients of a question, and its answers
 */
export function doubtBody(id, { patients, message, answers }) {
  const compared = () => identityTable("Patients", patients ?? []);
  /** @param {string} answer */
  const decide = async (answer) => {
    const [label, effect] = doubtAnswers[answer];
    const done = await confirmChange({
      title: `${label}?`, verb: label, undoable: true,
      effect: () => ({ content: [h("p", null, effect), compared()] }),
      apply: (why) => post("/api/v1/qc/{id}", { answer, why }, { path: { id }, reason: why }).catch(plainly),
    });
    if (!done) return;
    toast("The question is answered.");
    location.hash = href("/qc");
  };
  return [
    card({ title: "Patients" }, compared(), message && note(`Raised by the HL7 message ${message}`),
      note("To merge or correct a patient instead, open that patient.")),
    h("h2", null, "Your answer"),
    h("div", { class: "grid answers" }, (answers ?? []).map((answer) =>
      card({}, h("p", null, doubtAnswers[answer][1]), button(doubtAnswers[answer][0], () => decide(answer))))),
  ];
}
