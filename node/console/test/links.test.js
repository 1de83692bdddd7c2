// Tests likely duplicates in quality control, and the timeline of linked patients.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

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
