// The buttons that act on the selected studies of the list. Each starts a batch.

import { get, post } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input, select } from "../../lib/form.js";
import { count } from "../../lib/format.js";
import { may } from "../../lib/session.js";
import { button, row } from "../../lib/ui.js";
import { suggestLabels } from "../labels.js";
import { leavingFields } from "../leaving.js";
import { identityChoice, sendDialog } from "../study/send.js";
import { createLinks, linkFields } from "./links.js";
import { showBatch, zipLink } from "./progress.js";

/** @import {Body} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Batch} from "./progress.js" */

/** @typedef {Body<"/api/v1/batches", "post">} Request */
/** @typedef {(task: Request) => Promise<Batch>} Start */
/** @typedef {Pick<Request, "studies" | "patients" | "matches">} Chosen */

const reasonLengthMax = 200;

/**
 * @param {{studies: string[], patients: Request["patients"]} | {matches: Request["matches"], total: number}} selection
 * @param {() => unknown} reload called once labels may have changed
 * @returns {Content}
 */
export function bulkBar(selection, reload) {
  const isList = "studies" in selection;
  const what = isList ? count(selection.studies.length, "study") : `all ${count(selection.total, "match", "matches")}`;
  const chosen = isList ? selection : { matches: selection.matches }, start = starter(chosen);
  const kind = "small";
  return row(
    may("send") && button("Send…", () => send(what, chosen), { kind, icon: "upload" }),
    may("share") && button("Share…", () => share(what, chosen), { kind, icon: "link" }),
    may("retrieve") && button("Download…", () => download(what, chosen), { kind, icon: "download" }),
    may("retrieve") && button("Make a disc…", () => disc(what, chosen), { kind, icon: "download" }),
    may("hold") && button("Hold…", () => hold(what, start), { kind, icon: "lock" }),
    may("annotate") && button("Label…", () => label(what, start, reload), { kind, icon: "edit" }));
}

/**
 * @param {Chosen} chosen the studies of one patient
 * @returns {Content[]} the buttons of that patient's page
 */
export function patientButtons(chosen) {
  const what = count(chosen.studies?.length ?? 0, "study");
  return [
    may("retrieve") && button("Make a disc…", () => disc(what, chosen), { icon: "download" }),
    may("share") && button("Share…", () => share(what, chosen), { icon: "link" }),
    may("send") && button("Send…", () => send(what, chosen), { icon: "upload" }),
  ];
}

/** @type {(chosen: Chosen) => Start} */
const starter = (chosen) => (task) => post("/api/v1/batches", { ...task, ...chosen }, { reason: task.reason });

/** @type {(what: string, chosen: Chosen) => Promise<unknown>} */
const send = (what, chosen) =>
  sendDialog(`Send ${what}`, null, chosen, async (choice) => showBatch(await starter(chosen)({ action: "send", ...choice })));

/** @returns {Promise<ReturnType<typeof identityChoice>>} */
async function identityField() {
  const profiles = await get("/api/v1/deidentify/profiles") ?? [];
  return identityChoice(profiles.map(({ name }) => name), "Kept");
}

/**
 * @param {string} what
 * @param {Chosen} chosen
 * @returns {Promise<boolean>}
 */
async function share(what, chosen) {
  const identity = await identityField(), options = linkFields(), leaving = leavingFields({ action: "share", ...chosen });
  return formDialog({
    title: `Share ${what}`, verb: "Create the links", content: [leaving.content, identity.element, options.content],
    submit: async () => {
      const batch = await starter(chosen)({ action: "share", profile: identity.menu.value, content: leaving.menu.value });
      showBatch(batch, await createLinks(batch.id, options.read()));
    },
  }).finally(leaving.close);
}

/**
 * @param {Batch} batch
 * @returns {void}
 */
function fetchZIP(batch) {
  showBatch(batch);
  if (batch.parts === 1 && batch.waiting > 0) zipLink(batch, 1).click();
}

/**
 * @param {string} what
 * @param {Chosen} chosen
 * @returns {Promise<boolean>}
 */
async function download(what, chosen) {
  const identity = await identityField(), leaving = leavingFields({ action: "download", ...chosen });
  return formDialog({
    title: `Download ${what}`, verb: "Download",
    content: [h("p", null, "You get a ZIP with one folder for each study."), leaving.content, identity.element],
    submit: async () => fetchZIP(await starter(chosen)({ action: "download", profile: identity.menu.value, content: leaving.menu.value })),
  }).finally(leaving.close);
}

/**
 * @param {string} what
 * @param {Chosen} chosen
 * @returns {Promise<boolean>}
 */
function disc(what, chosen) {
  const task = { action: "download", disc: true }, leaving = leavingFields({ ...task, ...chosen });
  return formDialog({
    title: `Make a disc of ${what}`, verb: "Download the disc",
    content: [h("p", null, "You get a ZIP. Unpack it onto a disc or a USB stick. Its page INDEX.HTM opens in any browser."), leaving.content],
    submit: async () => fetchZIP(await starter(chosen)({ ...task, content: leaving.menu.value })),
  }).finally(leaving.close);
}

/**
 * @param {string} what
 * @param {Start} start
 * @returns {Promise<boolean>}
 */
function hold(what, start) {
  const reason = input({ required: true, maxlength: reasonLengthMax, pattern: ".*\\S.*" });
  return formDialog({
    title: `Hold ${what}`, verb: "Hold",
    content: [
      h("p", null, "Nobody can delete a study while it is on hold. Holds are released one study at a time."),
      field("Reason", reason, "Such as a case number. Do not name a patient."),
    ],
    submit: async () => showBatch(await start({ action: "hold", reason: reason.value.trim() })),
  });
}

/**
 * @param {string} what
 * @param {Start} start
 * @param {() => unknown} reload
 * @returns {Promise<boolean>}
 */
function label(what, start, reload) {
  const name = input({ required: true, pattern: ".*\\S.*" });
  const change = select([["add", "Add the label"], ["remove", "Remove the label"]]);
  return formDialog({
    title: `Label ${what}`, verb: "Apply",
    content: [field("Label", name, "Separate several labels with commas."), suggestLabels(name), field("Change", change)],
    submit: async () => {
      const batch = await start({ action: "label", [change.value]: name.value.split(",").filter((part) => part.trim()) });
      showBatch(batch).addEventListener("close", () => reload());
    },
  });
}
