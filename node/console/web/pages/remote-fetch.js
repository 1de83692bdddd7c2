// Fetches a study from another archive, after asking whose it is.

import { get, jsonLines, post, RequestError, send } from "../lib/api.js";
import { formDialog } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { count, dicomDate, number } from "../lib/format.js";
import { loading } from "../lib/load.js";
import { studyHref } from "../lib/route.js";
import { banner, button, facts, linkButton, note, progress, toast } from "../lib/ui.js";
import { alternatives, patientPicker } from "./curation/pick.js";
import { nameOf, patientLabel, sexOf, studyLabel } from "./curation/shared.js";
import { compare } from "./import/target.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */

/** @typedef {Schemas["admin.outsideStudy"]} Match */
/** @typedef {Schemas["admin.outsideLine"]} Line */
/** @typedef {{patient?: string, apart?: boolean}} Filing */

/**
 * @param {string | undefined} id
 * @param {{birth_date: string, sex: string}} person
 * @returns {string}
 */
export function particulars(id, { birth_date: born, sex }) {
  return [id ? `ID ${patientLabel(id)}` : "No ID", born && `born ${dicomDate(born)}`, sexOf(sex)]
    .filter(Boolean).join(" · ");
}

/**
 * @param {string} title the other archive
 * @param {Match} match
 * @returns {HTMLElement} how much of the study is here, and the buttons that fetch and open it
 */
export function fetchCell(title, match) {
  const cell = h("div");
  const draw = () => {
    const { here, instances } = match;
    const isWhole = instances > 0 && here >= instances;
    fill(cell,
      !isWhole && button(here ? "Fetch the rest…" : "Fetch…", () => askAndFetch(title, match).finally(draw),
        { kind: "small", icon: "download" }),
      here > 0 && [" ", linkButton("Open", studyHref(match.study), { kind: "small" }), note(`${count(here, "file")} here`)]);
  };
  draw();
  return cell;
}

/**
 * @param {string} title
 * @param {Match} match its counts follow the fetch
 * @returns {Promise<boolean>}
 */
async function askAndFetch(title, match) {
  await refresh(title, match);
  const { filed } = match;
  const owner = filed ? null : ownerChoice(match);
  const status = h("div", { class: "stack tight", role: "status" });
  const closing = new AbortController();
  /** @param {Line} line */
  const show = ({ here, received, listed }) => {
    match.here = here + received;
    fill(status, progress("Files fetched", match.here / listed),
      note(`${number(match.here)} of ${count(listed, "file")}. Cancel keeps the files that have arrived.`));
  };
  const submit = async () => {
    const filing = owner?.read() ?? (filed?.patient && !filed.alike ? { patient: exact(filed.patient) } : {});
    const consent = filing.patient ? await confirmPerson(match, filing.patient) : {};
    if (!consent) return false;
    fill(status, loading(`Waiting for ${title}…`));
    const end = await fetchStudy(title, { study: match.study, ...filing, ...consent }, closing.signal, show)
      .finally(() => fill(status));
    if (!end.unproven) match.instances = match.here;
    toast([`Fetched ${count(end.received, "file")} from ${title}.`,
      end.deleted > 0 && `Left out ${count(end.deleted, "file")} that had been deleted here.`,
      end.unproven && `${title} may have more: ${end.unproven}.`].filter(Boolean).join(" "), end.unproven ? "bad" : "good");
    return true;
  };
  const content = [
    facts([["Patient there", theirs(match)], ["Study", studyLabel(match)]]),
    owner && match.ours?.alike === false && banner("warn", "Our patient with this ID may be another person",
      h("p", null, `${nameOf(match.ours.name)} · ${particulars(match.ours.patient, match.ours)}`)),
    filed?.alike === false && banner("warn", "Our part of this study is under another name or date of birth",
      h("p", null, `${nameOf(filed.name)} · ${particulars(filed.patient, filed)}`)),
    owner?.element ?? note("The missing files join the study that is here."), status,
  ];
  const done = formDialog({ title: `Fetch from ${title}`, verb: "Fetch", content, submit });
  status.closest("dialog")?.addEventListener("close", () => closing.abort());
  return done;
}

/**
 * An earlier fetch, even a cancelled one, changes which files and patients are here.
 * @param {string} title
 * @param {Match} match
 * @returns {Promise<void>}
 */
async function refresh(title, match) {
  const keys = [`StudyInstanceUID=${match.study}`];
  const { matches } = await post("/api/v1/ae/{title}/search", { keys }, { path: { title } });
  const now = matches?.find(({ study }) => study === match.study);
  if (!now) throw new RequestError(-1, `${title} no longer lists this study. Search again.`);
  Object.assign(match, { ours: undefined, filed: undefined }, now);
}

/**
 * @param {string} patient
 * @returns {string} the ID in the form that matches no other issuer
 */
function exact(patient) {
  return patient.includes("^^^") ? patient : `${patient}^^^`;
}

/**
 * @param {Match} match
 * @returns {string}
 */
function theirs(match) {
  return `${nameOf(match.patient_name)} · ${particulars(match.patient_id, match)}`;
}

/**
 * Our patient with the same ID is the first choice only if the name and the date of birth agree too.
 * @param {Match} match
 * @returns {{element: HTMLElement, read: () => Filing}}
 */
function ownerChoice({ ours, apart }) {
  const picker = patientPicker("Our patient", { patientID: "", issuer: "", name: "" });
  /** @type {{label: string, hint?: string, content?: Content, read: () => Filing}[]} */
  const options = [
    {
      label: "A separate patient", read: () => ({ apart: true }),
      hint: `${apart && `The ID will be ${patientLabel(apart)}. `}You can move the study later.`,
    },
    { label: "A patient whom I choose", content: picker.element, read: () => ({ patient: picker.chosen() }) },
  ];
  if (ours?.alike) {
    const patient = exact(ours.patient);
    options.unshift({ label: `Our patient ${nameOf(ours.name)}`, hint: particulars(patient, ours), read: () => ({ patient }) });
  }
  return alternatives("File under", options);
}

/**
 * Asks once more unless the node finds that the study is the chosen patient's.
 * @param {Match} match
 * @param {string} id
 * @returns {Promise<{same_person?: boolean} | null>} the user's consent, or null if they decline
 */
async function confirmPerson(match, id) {
  const [{ verdict, why }] = await compare({ patient: id }, [match]);
  if (verdict === "same") return {};
  const { values } = await get("/api/v1/patient", { query: { id } });
  const chosen = { birth_date: values?.PatientBirthDate ?? "", sex: values?.PatientSex ?? "" };
  const isAgreed = await formDialog({
    title: "This may be another person", verb: "It is the same person", danger: true, submit: () => true,
    content: [h("p", null, why), facts([
      ["Patient there", theirs(match)], ["Our patient", `${nameOf(values?.PatientName)} · ${particulars(id, chosen)}`],
    ])],
  });
  return isAgreed ? { same_person: true } : null;
}

/**
 * @param {string} title
 * @param {Filing & {study: string, same_person?: boolean}} request
 * @param {AbortSignal} signal
 * @param {(line: Line) => void} show
 * @returns {Promise<Line>} the last line; it throws if a file is still missing
 */
async function fetchStudy(title, request, signal, show) {
  const response = await send("POST", "/api/v1/ae/{title}/import", request, { path: { title }, signal });
  for await (const line of /** @type {AsyncIterable<Line>} */ (jsonLines(response))) {
    show(line);
    if (line.error) throw new RequestError(-1, line.error);
    if (line.end && line.failed) {
      throw new RequestError(-1, `${count(line.failed.length, "file")} did not arrive: ${line.failed[0].why}`);
    }
    if (line.end) return line;
  }
  signal.throwIfAborted();
  throw new RequestError(0, "The connection ended before the study was whole. Fetch it again to get the rest.");
}
