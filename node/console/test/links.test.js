// Tests likely duplicates in quality control, and the timeline of linked patients.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const north = study({ id: "4711", issuer: "NORTH", description: "North CT", slices: 1 });
const south = study({ id: "S208", issuer: "SOUTH", description: "South CT", date: "20260301", slices: 1 });
const stranger = study({ name: "Roe^Richard", id: "S208", issuer: "NORTH", description: "Stranger CT", slices: 1 });

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([north, south, stranger].flatMap(({ files }) => files));
  await ring.addUser("carol", "curator");
});
after(() => ring.stop());

async function confirm(page, verb) {
  const dialog = page.getByRole("dialog").last();
  await dialog.getByLabel("Reason").fill("checked with admissions");
  await dialog.getByRole("button", { name: verb, exact: true }).click();
  await page.waitForFunction(() => !document.querySelector("dialog"));
}

async function timeline(page, last) {
  await page.locator(".timeline li").first().getByText(last).waitFor();
  await settled(page);
  return page.locator(".timeline").getByText(/ CT$/).allTextContents();
}

test("a curator links a proposed duplicate, unlinks it and links it again", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "carol", path: "/qc" });
  await page.getByRole("link", { name: "One person under two IDs?" }).click();
  await page.getByRole("button", { name: "Link them" }).waitFor();
  await checkAccessible(page);
  await shot(page, "duplicate");
  await page.getByRole("button", { name: "Link them" }).click();
  await confirm(page, "Link them");
  await page.getByText("No open questions").waitFor();

  await visit(page, "/patient?id=4711&issuer=NORTH");
  assert.deepEqual(await timeline(page, "South CT"), ["South CT", "North CT"]);
  await checkAccessible(page);
  await shot(page, "linked");

  await page.getByRole("button", { name: "Unlink S208 (SOUTH)" }).click();
  await confirm(page, "Unlink");
  assert.deepEqual(await timeline(page, "North CT"), ["North CT"]);

  await page.getByRole("button", { name: "Link…" }).click();
  await page.getByLabel("Patient ID").fill("S208");
  await page.getByLabel("Issuer of the ID").fill("SOUTH");
  await page.getByRole("button", { name: "Preview" }).click();
  await page.getByRole("heading", { name: "Link these patients?" }).waitFor();
  await confirm(page, "Link");
  assert.deepEqual(await timeline(page, "South CT"), ["South CT", "North CT"]);
});

test("a curator links the sure duplicates at once, answers in bulk, and undoes both", async (t) => {
  const people = [["B1", "Birch^Bella", "19510203"], ["B2", "Cedar^Cora", "19520304"]];
  for (const [id, name, birth] of people) {
    await ring.store([{ issuer: "NORTH" }, { issuer: "SOUTH" }].flatMap((more) => study({ id, name, birth, slices: 1, ...more }).files));
  }
  await ring.store(people.flatMap(([id, name]) => study({ id, issuer: "NORTH", name: name.split("^")[0], birth: "", slices: 1 }).files));
  const page = await openConsole(t, ring.nodes[0].http, { user: "carol", path: "/qc" });
  const rows = (count) => eventually(`${count} questions are listed`, async () => {
    await settled(page);
    return await page.getByRole("table", { name: "Open questions" }).getByRole("row").count() === count + 1;
  });
  const click = (name) => page.getByRole("button", { name, exact: true }).last().click();
  await rows(4);
  await click("Link the sure duplicates…");
  await page.getByText("This answers 2 questions").waitFor();
  await confirm(page, "Link them");
  await rows(2);
  await click("Undo");
  await confirm(page, "Undo the answers");
  await rows(4);

  await page.getByLabel("Kind").selectOption("identity");
  await rows(2);
  await checkAccessible(page);
  await shot(page, "qc-bulk");
  await page.getByRole("checkbox", { name: /Birch/ }).check();
  await click("The patient ID is right…");
  await page.getByText("This answers 1 question").waitFor();
  await shot(page, "qc-bulk-preview");
  await confirm(page, "The patient ID is right");
  await rows(1);
  await page.getByLabel("Name or patient ID").fill("birch");
  await page.getByText("No open question matches").waitFor();
});
