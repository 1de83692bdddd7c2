// The dialogs that add, edit, remove and fetch worklist entries.

import { get, post, remove, send } from "../../lib/api.js";
import { confirmChange, formDialog, showDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input, select } from "../../lib/form.js";
import { count, dicomDate, dicomTime, sentence } from "../../lib/format.js";
import { may } from "../../lib/session.js";
import { banner, facts, note, toast } from "../../lib/ui.js";
import { beside, editor, patientEditors } from "./fields.js";
import { nameOf, patientKey, patientLabel, plainly, textOf } from "./shared.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {DataSet} from "./shared.js" */

/** @typedef {ReturnType<typeof entryOf>} Entry */

const stepSequence = "00400100";

/** @type {Record<string, [tag: string, vr: string, isInStep?: boolean]>} */
const attributes = {
  PatientName: ["00100010", "PN"],
  PatientID: ["00100020", "LO"],
  IssuerOfPatientID: ["00100021", "LO"],
  PatientBirthDate: ["00100030", "DA"],
  PatientSex: ["00100040", "CS"],
  AccessionNumber: ["00080050", "SH"],
  StudyInstanceUID: ["0020000D", "UI"],
  RequestedProcedureDescription: ["00321060", "LO"],
  Modality: ["00080060", "CS", true],
  ScheduledStationAETitle: ["00400001", "AE", true],
  ScheduledProcedureStepStartDate: ["00400002", "DA", true],
  ScheduledProcedureStepStartTime: ["00400003", "TM", true],
  ScheduledProcedureStepDescription: ["00400007", "LO", true],
  ScheduledProcedureStepID: ["00400009", "SH", true],
  ScheduledProcedureStepStatus: ["00400020", "CS", true],
};

/**
 * Reads the values that the console shows from a worklist item.
 * @param {DataSet} set
 */
export function entryOf(set) {
  /** @param {string} keyword */
  const text = (keyword) => {
    const [tag, , isInStep] = attributes[keyword];
    return textOf(isInStep ? set[stepSequence]?.Value?.[0] ?? {} : set, tag);
  };
  return {
    set, study: text("StudyInstanceUID"), step: text("ScheduledProcedureStepID"),
    status: text("ScheduledProcedureStepStatus"),
    name: text("PatientName"), id: text("PatientID"), issuer: text("IssuerOfPatientID"),
    birth_date: text("PatientBirthDate"), sex: text("PatientSex"), accession: text("AccessionNumber"),
    description: text("ScheduledProcedureStepDescription") || text("RequestedProcedureDescription"),
    modality: text("Modality"), station: text("ScheduledStationAETitle"),
    date: text("ScheduledProcedureStepStartDate"), time: text("ScheduledProcedureStepStartTime"),
  };
}

/**
 * @param {DataSet} set
 * @param {string} keyword
 * @param {string} text
 * @returns {void}
 */
function setValue(set, keyword, text) {
  const [tag, vr, isInStep] = attributes[keyword];
  const [Alphabetic, Ideographic, Phonetic] = text.split("=");
  const values = vr === "PN" ? [{ Alphabetic, Ideographic, Phonetic }] : text.split("\\");
  const owner = isInStep ? set[stepSequence].Value?.[0] : set;
  owner[tag] = text ? { vr, Value: values } : { vr };
}

/**
 * Edits an entry, or adds one. Attributes that the form does not show stay as they are.
 * @param {Entry | undefined} known
 * @param {string} day the day of a new entry
 * @param {(date: string) => unknown} saved gets the DICOM date of the entry
 * @returns {Promise<void>}
 */
export async function editEntry(known, day, saved) {
  const entry = known ?? { ...entryOf({ [stepSequence]: { vr: "SQ", Value: [{}] } }), date: day.replaceAll("-", "") };
  const patient = patientEditors(entry, true);
  const required = true;
  const date = editor("ScheduledProcedureStepStartDate", "Date", entry.date, { required });
  const ids = [
    editor("PatientID", "Patient ID", entry.id, { required, maxlength: 64 }),
    editor("IssuerOfPatientID", "Issuer of the ID", entry.issuer, { maxlength: 64 }),
  ];
  const order = [
    editor("ScheduledProcedureStepDescription", "Procedure", entry.description, { maxlength: 64 }),
    editor("AccessionNumber", "Accession number", entry.accession, { maxlength: 16 }),
  ];
  const start = [date, editor("ScheduledProcedureStepStartTime", "Time", entry.time, { required })];
  const place = [
    editor("Modality", "Modality", entry.modality, { required, maxlength: 16, hint: "Such as CT, MR or US." }),
    editor("ScheduledStationAETitle", "Station", entry.station, { required, hint: "The AE title of the modality." }),
  ];
  const lines = [ids, order, start, place];
  const isSaved = await formDialog({
    title: known ? "Edit the worklist entry" : "Add a worklist entry", verb: known ? "Save" : "Add",
    content: [
      patient.content, lines.map((line) => beside(...line.map(({ element }) => element))),
      known && note("If this entry came from a RIS, the next fetch replaces your changes."),
    ],
    submit: () => {
      const set = structuredClone(entry.set);
      for (const { keyword, before, read } of [...patient.editors, ...lines.flat()]) {
        if (!known || read() !== before) setValue(set, keyword, read());
      }
      if (!known) setValue(set, "RequestedProcedureDescription", order[0].read());
      return send("POST", "/dicom-web/mwlitems", set);
    },
  });
  if (!isSaved) return;
  toast(known ? "The entry is saved." : "The entry is on the worklist.");
  saved(date.read());
}

/**
 * @param {Entry} entry
 * @param {() => unknown} reload
 * @returns {Promise<void>}
 */
export async function removeEntry(entry, reload) {
  const { study, step } = entry;
  const isRemoved = await confirmChange({
    title: "Remove this entry?", verb: "Remove",
    effect: () => ({
      content: [
        facts([
          ["Patient", `${nameOf(entry.name)} · ${patientLabel(patientKey(entry.id, entry.issuer))}`],
          ["Procedure", entry.description || entry.modality],
          ["Start", `${dicomDate(entry.date)}, ${dicomTime(entry.time)}`],
        ]),
        banner("warn", "Modalities will no longer get this entry",
          h("p", null, "Images are not affected. If a RIS still lists the entry, the next fetch brings it back.")),
      ],
    }),
    apply: (reason) => remove("/api/v1/worklist/{study}/{step}", { path: { study, step }, reason }).catch(plainly),
  });
  if (!isRemoved) return;
  toast("The entry is removed.");
  reload();
}

/**
 * @param {() => unknown} reload
 * @returns {Promise<void>}
 */
export async function fetchFromRIS(reload) {
  const sources = (may("observe") && await get("/api/v1/worklist-sources")) || [];
  const title = input({ required: true, maxlength: 16, value: sources[0]?.ae });
  const rhythm = select([
    ["", "Once, now"], ["1m", "Now and every minute"], ["5m", "Now and every 5 minutes"],
    ["1h", "Now and every hour"], ["stop", "Stop fetching regularly"],
  ]);
  /** @type {Schemas["workflow.FetchedWorklist"] | undefined} */
  let result;
  await formDialog({
    title: "Fetch the worklist from a RIS", verb: "Apply",
    content: [
      h("p", null, "Osteon asks the RIS for its entries from today on. ",
        "It removes the entries that the RIS no longer lists."),
      sources.map(({ ae, every }) => note(`${ae} is asked every ${String(every).replace(/(\D)(0m)?0s$/, "$1")}.`)),
      field("AE title of the RIS", title, "An admin must have added it, with its address, under Devices."),
      field("When", rhythm),
    ],
    submit: async () => {
      const body = rhythm.value === "stop" ? { stop: true } : { every: rhythm.value || undefined };
      result = await post("/api/v1/ae/{title}/worklist", body, { path: { title: title.value.trim() } }).catch(plainly);
    },
  });
  if (!result) return;
  if (rhythm.value === "stop") return toast("The worklist is no longer fetched from this RIS.");
  reportFetch(result);
  reload();
}

/**
 * @param {Schemas["workflow.FetchedWorklist"]} result
 * @returns {void}
 */
function reportFetch(result) {
  const summary = `The RIS listed ${count(result.listed, "entry")}: ${result.new} new, ${result.removed} removed here.`;
  if (!result.refused && !result.unproven) return toast(summary);
  showDialog({
    title: "The worklist may be incomplete",
    content: [
      h("p", null, summary),
      result.refused > 0 && banner("warn", `${count(result.refused, "entry")} could not be used`,
        sentence(result.why ?? "")),
      result.unproven && banner("warn", "The RIS may have more entries", sentence(result.unproven)),
    ],
  });
}
