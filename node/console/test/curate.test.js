import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const unknown = study({ name: "Trauma^Unknown", id: "TEMP1", issuer: "NORTH", birth: "19700101" });
const doe = study({ name: "Doe^Jane^^Dr", id: "4711", issuer: "NORTH", description: "CT Chest", accession: "A17" });
const namesake = study({ name: "Roe^Richard", id: "4711", issuer: "SOUTH", sex: "M" });
// The API would read this ID as that of Jane Doe.
const marked = study({ name: "Caret^Carl", id: "4711^^^NORTH", slices: 1 });
// Either series may be stored first, so both carry the same study attributes.
const abdomen = { name: "Meier^Anna", id: "M1", description: "CT Abdomen", accession: "A20" };
const meier = study(abdomen);
const scout = study({ ...abdomen, uid: meier.uid, slices: 1, more: { "0008103E": ["LO", "Scout"] } });
const twice = { name: "Okafor^Ada", id: "Q1", slices: 1 };
const first = study({ ...twice, more: { "00204000": ["LT", "Marker on the left side"] } });
const later = study({ ...twice, uid: first.uid, series: first.series,
  more: { "00204000": ["LT", "Marker on the right side"] } });

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([unknown, doe, namesake, marked, meier, scout, first].flatMap(({ files }) => files));
  await ring.store(later.files);
  await ring.addUser("carol", "curator");
  await ring.addUser("root", "admin");
});
after(() => ring.stop());

const open = (t, user, path) => openConsole(t, ring.nodes[0].http, { user, path });
const click = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const dialog = (page) => page.getByRole("dialog").last();

async function ask(page, path) {
  const response = await page.request.get(ring.nodes[0].http + path, { headers: { Accept: "application/json" } });
  assert.ok(response.ok(), await response.text());
  return response.status() === 204 ? [] : response.json();
}

// Returns the values of a tag in what a DICOMweb search finds.
async function found(page, search, tag) {
  return (await ask(page, `/dicom-web/${search}`)).map((set) => set[tag]?.Value?.[0]);
}

// Gives the reason in the topmost dialog, confirms, and waits until all dialogs have closed.
async function confirm(page, verb, reason) {
  await dialog(page).getByLabel("Reason", { exact: true }).fill(reason);
  await click(dialog(page), verb);
  await page.waitForFunction(() => !document.querySelector("dialog"));
}

test("a patient ID that would address another patient is refused", async (t) => {
  const page = await open(t, "carol", "/patient?id=TEMP1&issuer=NORTH");
  await click(page, "Merge…");
  await page.getByLabel("Patient to keep").fill("caret");
  assert.ok(await page.getByRole("radio", { name: "Caret, Carl" }).isDisabled());
  await dialog(page).getByText(/mistaken for another patient/).waitFor();
  await page.getByLabel("A patient ID that is not in the archive yet").check();
  await dialog(page).getByRole("textbox", { name: /patient ID$/i }).first().fill("NEW^");
  await click(page, "Preview");
  await dialog(page).getByRole("alert").getByText(/mistaken for another patient/).waitFor();
  await click(page, "Cancel");

  await visit(page, `/patient?id=${encodeURIComponent("4711^^^NORTH")}`);
  assert.match(await page.locator("main").textContent(), /Caret, Carl/);
  assert.equal(await page.getByRole("link", { name: "History" }).count(), 0);
  for (const name of ["Correct…", "Merge…"]) {
    await click(page, name);
    assert.match(await dialog(page).textContent(), /mistaken for another patient/);
    await click(page, "Close");
  }
});

test("a curator merges two patients after a preview, and undoes the merge", async (t) => {
  const page = await open(t, "carol", "/patient?id=TEMP1&issuer=NORTH");
  const owner = () => found(page, `studies?StudyInstanceUID=${unknown.uid}`, "00100020");
  await click(page, "Merge…");
  await page.getByLabel("Patient to keep").fill("ichard");
  await page.getByText("Nothing matches exactly").waitFor();
  await page.getByLabel("Patient to keep").fill("4711");
  await page.getByText("Nothing matches exactly").waitFor({ state: "detached" });
  await page.getByRole("radio", { name: "Roe, Richard" }).waitFor();
  await click(page, "Preview");
  await page.getByText("choose one of the matches").waitFor();
  await page.getByRole("radio", { name: "Doe, Dr Jane" }).check();
  await shot(page, "merge-choose");
  await click(page, "Preview");
  await page.getByText("will get the ID and the details").waitFor();
  assert.equal(await page.getByText("These may be two people").count(), 0); // an alias contradicts nobody
  assert.deepEqual(await owner(), ["TEMP1"]);
  await shot(page, "merge-preview");
  await checkAccessible(page);
  await confirm(page, "Merge", "Identified by her sister");
  await page.getByRole("heading", { name: "Doe, Dr Jane" }).waitFor();
  assert.deepEqual(await found(page, `studies?StudyInstanceUID=${unknown.uid}&includefield=all`, "00100021"),
    ["NORTH"]);
  assert.deepEqual(await owner(), ["4711"]);
  await shot(page, "merge-done");

  await page.getByRole("link", { name: "History" }).click();
  await page.getByRole("row", { name: /Patients merged.*Identified by her sister/ }).getByRole("button").click();
  await page.getByText("The two patients are separate again").waitFor();
  await shot(page, "undo");
  await confirm(page, "Undo the correction", "It was another woman");
  await page.getByRole("row", { name: /It was another woman.*Undone/ }).waitFor();
  assert.deepEqual(await owner(), ["TEMP1"]);

  await visit(page, "/patient?id=4711&issuer=NORTH");
  await click(page, "Correct…");
  await page.getByLabel("Given name").fill("Janet");
  await shot(page, "correct-patient");
  await click(page, "Preview");
  await confirm(page, "Correct", "Misspelt");
  assert.deepEqual(await found(page, `studies?StudyInstanceUID=${doe.uid}`, "00100010"),
    [{ Alphabetic: "Doe^Janet^^Dr" }]);
});

test("a curator corrects, moves, rejects and restores parts of a study", async (t) => {
  const page = await open(t, "carol", `/studies/${meier.uid}`);
  const seriesOf = ({ uid }) => found(page, `studies/${uid}/series`, "0020000E");
  await click(page, "Correct…");
  assert.equal(await page.getByRole("button", { name: "Hold…" }).count(), 0);
  await dialog(page).getByLabel("Accession number").fill("A21");
  await dialog(page).getByLabel("Date", { exact: true }).fill("2999-01-01");
  await click(page, "Preview");
  await page.getByText("Study date: the date is in the future").waitFor();
  await click(dialog(page), "Cancel");
  await dialog(page).getByLabel("Date", { exact: true }).fill("2026-01-15");
  await shot(page, "correct-study");
  await click(page, "Preview");
  await page.getByRole("row", { name: "Accession number A20 A21" }).waitFor();
  await shot(page, "correct-preview");
  await confirm(page, "Correct", "Wrong order");
  assert.deepEqual(await found(page, `studies?StudyInstanceUID=${meier.uid}`, "00080050"), ["A21"]);

  await settled(page);
  await click(page, "Move…");
  await page.getByLabel("What to move").selectOption(scout.series);
  await page.getByLabel("Right study").fill("A17");
  await page.getByRole("radio", { name: /CT Chest/ }).check();
  await shot(page, "move");
  await click(page, "Preview");
  await page.getByText("of another patient.").waitFor();
  await confirm(page, "Move", "Scanned under the wrong order");
  assert.deepEqual(await seriesOf(meier), [meier.series]);
  assert.equal((await seriesOf(doe)).length, 2);

  await visit(page, `/studies/${meier.uid}`);
  await click(page, "Reject…");
  await page.getByLabel("Rejected for").selectOption("Patient safety");
  await page.getByText("3 images will disappear").waitFor();
  await shot(page, "reject");
  await confirm(page, "Reject", "Left and right are swapped");
  const rejected = page.getByRole("row", { name: /Meier, Anna.*3 images.*Patient safety/ });
  await rejected.waitFor();
  assert.deepEqual(await found(page, `studies?StudyInstanceUID=${meier.uid}`, "0020000D"), []);
  await shot(page, "rejected");
  await click(rejected, "Restore…");
  await page.getByText("Axial, 3 images").first().waitFor();
  await shot(page, "restore");
  await confirm(page, "Restore", "They were right");
  await page.getByText("No images are rejected").waitFor();
  assert.deepEqual(await seriesOf(meier), [meier.series]);
});

test("quality control shows two versions side by side and takes an answer", async (t) => {
  const page = await open(t, "carol", "/qc");
  await eventually("the question is open", async () => (await ask(page, "/api/v1/qc")).length === 1);
  await visit(page, "/qc");
  await shot(page, "qc");
  await page.getByRole("row", { name: /Okafor, Ada/ }).getByRole("link", { name: "A study was sent again" }).click();
  await page.getByRole("row", { name: /Image comments/ }).waitFor();
  assert.deepEqual(await page.locator("mark").allTextContents(), ["left", "right"]);
  assert.equal(await page.getByRole("button", { name: /Delete/ }).count(), 0);
  await shot(page, "qc-question");
  await checkAccessible(page);
  await click(page, "Use the later one");
  await dialog(page).getByText("You can undo this").waitFor();
  assert.match(await dialog(page).textContent(), /Okafor, Ada · Q1.*CT Head.*left side.*right side/);
  await confirm(page, "Confirm", "The technician corrected the side");
  await page.getByText("No open questions").waitFor();
  assert.deepEqual(await found(page, `studies/${first.uid}/metadata`, "00204000"), ["Marker on the right side"]);
  await visit(page, "/corrections");
  await page.getByRole("row", { name: /Switched to the later image/ }).waitFor();
  await shot(page, "corrections");

  await page.route("**/api/v1/qc/mixed", (route) => route.fulfill({ json: {
    id: "mixed", kind: "patient", study: first.uid, differences: [
      { Keyword: "PatientName", Served: "Okafor^Ada", Other: "Roe^Rita" },
      { Keyword: "PatientID", Served: "Q1", Other: "R2" }],
    answers: [{ answer: "serve", text: "R2 is Rita Roe", id: "R2", issuer: "", name: "Roe^Rita", birth_date: "", sex: "" }],
  } }));
  await visit(page, "/qc?id=mixed");
  await click(page, "This image's patient is right");
  await dialog(page).getByText("Roe, Rita · R2").waitFor();
});

test("a curator adds, edits and removes a worklist entry", async (t) => {
  const page = await open(t, "carol", "/worklist?day=2030-05-06");
  await page.getByText("Nothing is scheduled for 6 May 2030").waitFor();
  await click(page, "Add an entry…");
  const values = {
    "Family name": "Müller", "Given name": "Jörg", "Patient ID": "W1", Procedure: "MR Knee", Time: "10:30",
    Modality: "mr", Station: "MR1",
  };
  for (const [label, value] of Object.entries(values)) await dialog(page).getByLabel(label,
    { exact: true }).fill(value);
  await shot(page, "worklist-add");
  await click(page, "Add");
  await page.getByRole("row", { name: /10:30.*Müller, Jörg.*MR Knee.*MR MR1/ }).getByRole("button",
    { name: /Edit/ }).click();
  await dialog(page).getByLabel("Time").fill("11:15");
  await click(page, "Save");
  await page.getByRole("row", { name: /11:15.*Müller, Jörg/ }).waitFor();
  assert.deepEqual((await ask(page, "/api/v1/worklist")).map(({ start }) => start), ["20300506 1115"]);
  await page.getByLabel("Search").fill("nobody");
  await page.getByText("No entry matches").waitFor();
  await page.getByLabel("Search").fill("jorg muller");
  await page.getByLabel("Include finished").check();
  await settled(page);
  await shot(page, "worklist");
  // The entry lies beyond the part of a long list that the page loads.
  const isWholeList = (/** @type {URL} */ url) => url.pathname.endsWith("/mwlitems") && url.searchParams.size === 2;
  await page.route(isWholeList, (route) => route.fulfill({ json: Array(2001).fill({}) }), { times: 1 });
  await page.getByLabel("Include finished").uncheck();
  await page.getByText("In a list this long").waitFor();
  await page.getByRole("button", { name: /Remove/ }).click();
  await confirm(page, "Remove", "Cancelled by phone");
  await page.getByText("Nothing is scheduled for 6 May 2030").waitFor();
  assert.deepEqual(await ask(page, "/api/v1/worklist"), []);
});

test("an admin places and releases a hold", async (t) => {
  const page = await open(t, "root", "/holds");
  await page.getByText("No study is on hold").waitFor();
  await click(page, "Place a hold…");
  await dialog(page).getByLabel("Study", { exact: true }).fill("richard roe");
  await page.getByRole("radio", { name: /CT Head/ }).check();
  await shot(page, "hold-place");
  await confirm(page, "Place the hold", "Claim 2026-114");
  await page.getByRole("row", { name: /Roe, Richard.*Claim 2026-114/ }).waitFor();
  await shot(page, "holds");
  await visit(page, `/studies/${namesake.uid}`);
  await click(page, "Hold…");
  await page.getByRole("button", { name: "Release the hold: Claim 2026-114" }).click();
  await page.getByText("The study can be deleted again").waitFor();
  await shot(page, "hold-release");
  await confirm(page, "Release", "The claim is settled");
  assert.deepEqual(await ask(page, "/api/v1/holds"), []);
});
