// The migration page, with another ring as the old archive.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, shot, startRing, study } from "./harness.js";

let old, ring;
before(async () => {
  [old, ring] = await Promise.all([startRing(), startRing()]);
  await old.store([study({ id: "OLD-1" }), study({ id: "<b id=injected>" })].flatMap(({ files }) => files));
  await ring.osteon(["ae", "add", old.nodes[0].aet, "--address", old.nodes[0].dimse]);
  await ring.addUser("root", "admin");
});
after(() => Promise.all([old?.stop(), ring?.stop()]));

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const json = async (...args) => JSON.parse(await ring.osteon([...args, "--json"]));

test("an admin takes the inventory, migrates with an ID table, pauses, reports and stops", async (t) => {
  const source = old.nodes[0].aet;
  const page = await openConsole(t, ring.nodes[0].http, { user: "root", path: "/migration" });
  await press(page, "Take inventory");
  assert.match(await page.getByRole("table", { name: "Studies by modality" }).innerText(), /CT\s+2\s+6/);
  assert.deepEqual(await json("study", "list"), []);

  await press(page, "Compare both sides");
  assert.match(await page.getByRole("table", { name: "Differences" }).innerText(), /missing\s+<b id=injected>/);
  await checkAccessible(page);
  await shot(page, "migration-checks");

  await press(page, "Start migration");
  await page.getByLabel("Hours").fill("at night");
  await press(page, "Start");
  await page.getByRole("dialog").getByText("two different times of day").waitFor();
  await page.getByLabel("Hours").fill("");
  await page.getByLabel("Rate limit").fill("2.5");
  await page.getByLabel("Issuer of its Patient IDs").fill("NORTH");
  await page.getByLabel("Table of ID mappings").setInputFiles({
    name: "ids.csv", mimeType: "text/csv", buffer: Buffer.from("\ufeffOld ID;New ID\r\nOLD-1;NEW-1\r\n", "utf16le"),
  });
  await checkAccessible(page);
  await press(page, "Start");
  await page.getByText("2 of 2 studies copied").waitFor();
  await eventually("the study has its new ID", async () => (await json("study", "list", "--patient", "NEW-1")).length === 1);

  await press(page, `Pause: ${source}`);
  await page.getByRole("button", { name: `Resume: ${source}` }).waitFor();
  const { state, rate, mappings } = await json("migrate", "status", source);
  assert.deepEqual({ state, rate, mappings }, { state: "paused", rate: 2500000, mappings: 1 });

  // A ring of one site cannot survive the loss of a site.
  await press(page, `Report: ${source}`);
  await page.getByText(`Keep ${source} running`).waitFor();
  assert.doesNotMatch(await page.getByRole("table", { name: "Differences" }).innerText(), /missing/);
  const saved = async (name) => (await Promise.all([page.waitForEvent("download"), press(page, name)]))[0].path();
  const [csv, summary] = [await saved("Download CSV"), await saved("Download signed summary")];
  assert.match(await ring.osteon(["migrate", "verify", summary, "--csv", csv]), /signature is valid/);
  await checkAccessible(page);
  await shot(page, "migration");

  await press(page, `Stop: ${source}`);
  await page.getByLabel("Reason").fill("test");
  await press(page, "Stop migration");
  await page.getByText("No migration is running").waitFor();
  assert.deepEqual(await json("migrate", "list"), []);
});
