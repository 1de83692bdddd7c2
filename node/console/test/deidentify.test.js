// The page of the de-identification profiles, and the de-identified download.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before, test } from "node:test";
import { checkAccessible, openConsole, shot, startRing, study, visit } from "./harness.js";

const plain = study({ name: "Zimmerli^Quirin", id: "ZQ-48151623", description: "Xiphoid survey" });
const burned = study({ uid: plain.uid, name: "Zimmerli^Quirin", id: "ZQ-48151623", slices: 1, more: { "00280301": ["CS", "YES"] } });

let ring;
before(async () => {
  ring = await startRing();
  await ring.addUser("root", "admin");
  await ring.store([...plain.files, ...burned.files]);
});
after(() => ring?.stop());

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const type = (scope, label, text) => scope.getByLabel(label, { exact: true }).fill(text);
const shown = async () => JSON.parse(await ring.osteon(["deidentify", "profile", "show", "trial", "--json"]));

test("an admin adds and changes a profile, and downloads a study under it", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "root", path: "/deidentify" });
  await press(page, "Add a profile");
  await type(page, "Name", "trial");
  await page.getByLabel("Dates", { exact: true }).selectOption("retain-modified-dates");
  await press(page, "Add exception");
  await type(page, "Attribute", "StudyDescription");
  await press(page, "Add mask");
  for (const [label, text] of [["Station", "US1"], ["Columns", "800"], ["Rows", "600"], ["Regions", "800x60+0+10"]]) await type(page, label, text);
  await checkAccessible(page);
  await shot(page, "deidentify-form");
  await press(page, "Add profile");
  await press(page, "Edit trial");
  await page.getByLabel("Age, sex, size and weight").check();
  await press(page, "Review changes");
  await page.getByRole("dialog").getByText(/The profile lets more out/).waitFor();
  await type(page, "Reason", "test");
  await press(page, "Save changes");
  await page.getByRole("cell", { name: "times of day; Age, sex" }).waitFor();
  await shot(page, "deidentify");
  assert.deepEqual(await shown(), {
    name: "trial", options: ["retain-modified-dates", "retain-patient-characteristics"],
    exceptions: [{ attribute: "StudyDescription", action: "keep" }],
    masks: [{ station: "US1", columns: 800, rows: 600, regions: [{ x: 0, y: 10, width: 800, height: 60 }] }],
  });

  await visit(page, `/studies/${plain.uid}`);
  await press(page, "Download de-identified");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Profile").selectOption("trial");
  await dialog.getByText("Shifted dates").waitFor();
  await dialog.getByText("1 object is held back").waitFor();
  await checkAccessible(page);
  await shot(page, "deidentify-download");
  const [download] = await Promise.all([page.waitForEvent("download"), dialog.getByRole("link", { name: "Download ZIP" }).click()]);
  const zip = await readFile(await download.path(), "latin1") + download.suggestedFilename();
  for (const text of ["DICOMDIR", "HELDBACK.TXT", "Xiphoid survey", await dialog.getByText(/^ANON/).textContent()]) assert.ok(zip.includes(text), text);
  for (const text of ["Zimmerli", "ZQ-48151623", plain.uid]) assert.ok(!zip.includes(text), text);
});
