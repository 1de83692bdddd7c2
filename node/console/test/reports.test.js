// Tests the versions of an HL7 report, on the study page and behind a link.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { checkAccessible, eventually, openConsole, shot, startRing, study, visit } from "./harness.js";

const ct = study({ id: "P1", issuer: "NORTH", slices: 1 });
const earlier = study({ id: "P1", issuer: "NORTH", date: "20240301", accession: "E1", description: "CT Before", slices: 1 });
const stranger = study({ id: "P10", issuer: "NORTH", name: "Poe^Bob", birth: "19550505", sex: "M", accession: "B1", slices: 1 });

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([...ct.files, ...earlier.files, ...stranger.files]);
  await ring.addUser("clinician", "clinician");
  const [host, port] = ring.nodes[0].hl7.split(":");
  const socket = connect(Number(port), host);
  for (const [state, text] of [["P", "No pneumothorax"], ["F", "No pneumothorax"], ["C", "Small left pneumothorax"]]) {
    socket.write(`\x0bMSH|^~\\&|RIS|NORTH|||20260101120000||ORU^R01|${state}|P|2.5\rPID|1||P1^^^NORTH\r` +
      `OBR|1|||C^Chest\rOBX|1|TX|||${text}||||||${state}\rZDS|${ct.uid}\r\x1c\r`);
    assert.match(String(await once(socket, "data")), /MSA\|AA/);
  }
  socket.destroy();
  await eventually("the reports are filed", async () =>
    JSON.parse(await ring.osteon(["hl7", "log", "--state", "applied", "--json"])).length === 3);
});
after(() => ring?.stop());

async function checkVersions(page, name) {
  const tiles = page.getByRole("navigation", { name: "Series" }).getByRole("button", { name: /report/ });
  await tiles.nth(1).click();
  assert.deepEqual((await tiles.allInnerTexts()).map((text) => text.trim().split(",")[0]),
    ["Corrected report", "Replaced: Final report", "Replaced: Preliminary report"]);
  await page.getByText("This report was replaced").waitFor();
  await page.getByText("Replaced: Final report, complete").waitFor();
  await checkAccessible(page);
  await shot(page, name);
  await page.getByRole("button", { name: "Show the current version" }).click();
  await page.getByText("Small left pneumothorax").waitFor();
  assert.equal(await page.getByText("This report was replaced").count(), 0);
}

test("the study page puts the current report first, and a replaced one leads to it", async (t) => {
  await checkVersions(await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}` }), "report-replaced");
});

test("a link with everything does the same on a phone", async (t) => {
  const [address, secret] = JSON.parse(await ring.osteon(["share", "create", ct.uid, "--content", "all", "--json"])).url.split("#");
  const page = await openConsole(t, address.replace(/\/$/, ""), { path: secret, viewport: { width: 390, height: 664 } });
  await checkVersions(page, "report-replaced-link");
});

test("OHIF lists the current report first, although all have one time", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}` });
  await page.goto(`${ring.nodes[0].http}/ohif/viewer?StudyInstanceUIDs=${ct.uid}`);
  const reports = page.getByText(/ report, /);
  await reports.nth(2).waitFor({ timeout: 60_000 });
  assert.match(await reports.first().innerText(), /^Corrected report/);
  await page.getByText(/^Replaced: Final/).dblclick();
  await page.locator(".report-pane").getByText("No pneumothorax").waitFor();
  assert.match(await page.locator(".report-title").innerText(), /^Replaced: Final report, \d{4}-/);
  await shot(page, "report-replaced-ohif");
});

test("one button compares a study with the earlier one", async (t) => {
  const home = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}` });
  const [page] = await Promise.all([home.context().waitForEvent("page"), home.getByRole("link", { name: /^Compare with CT of 1 Mar 2024/ }).click()]);
  await shot(home, "compare-button");
  const panes = page.locator("[data-cy=viewport-pane]");
  await panes.nth(1).getByText(/2024/).waitFor({ timeout: 60_000 });
  await panes.first().getByText(/2026/).waitFor();
  assert.equal(await panes.count(), 2);
  await shot(page, "ohif-compared");

  const unnamed = ["20240301", "20260115"].map((date) => study({ id: "UNKNOWN", name: "Unknown^Male", date, accession: date, slices: 1 }));
  await ring.store(unnamed.flatMap(({ files }) => files));
  await visit(home, "/patient?id=UNKNOWN");
  await home.getByText("2 studies").waitFor();
  assert.equal(await home.getByRole("link", { name: /^Compare with/ }).count(), 0, "a placeholder is no patient");
});

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();

test("the sender sees what a link shows, and the patient prints the final report", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}` });
  const dialog = page.getByRole("dialog").last();
  await press(page, "Share…");
  await dialog.getByText("Replaced: Preliminary report").waitFor();
  assert.match(await dialog.innerText(), /recipient gets\s+1 image\s+Corrected report.*\s+Left out\s+Replaced/);
  await checkAccessible(page);
  await shot(page, "share-content");
  await press(dialog, "Create the link");
  const [address, secret] = (await page.getByRole("link", { name: "Open the link" }).getAttribute("href")).split("#");
  const visitor = await openConsole(t, address.replace(/\/$/, ""), { path: secret });
  const tiles = visitor.getByRole("navigation", { name: "Series" }).getByRole("button", { name: /report/ });
  await tiles.first().click();
  await visitor.getByRole("button", { name: "Print the report" }).waitFor();
  assert.equal(await tiles.count(), 1);
  await visitor.emulateMedia({ media: "print" });
  assert.match(await visitor.locator("body").innerText(), /^Diagnostic Imaging Report[^]*Jane Doe[^]*Small left pneumothorax\s*$/);
  await shot(visitor, "report-printed");
});

test("a clerk makes a patient's disc, and is warned of several patients", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: "/studies" });
  const dialog = page.getByRole("dialog").last();
  await page.getByLabel("Select this page").check();
  await press(page, "Make a disc…");
  await dialog.getByText(/These studies belong to \d patients/).waitFor();
  await press(dialog, "Download the disc");
  await dialog.getByText(/disc is for one patient/).waitFor();
  await shot(page, "disc-refused");
  await press(dialog, "Cancel");

  await page.goto(`${ring.nodes[0].http}/#/patient?id=P1&issuer=NORTH`);
  await press(page, "Make a disc…");
  await dialog.getByText(/Doe.* ID P1/).waitFor();
  await checkAccessible(page);
  await shot(page, "disc-dialog");
  const [saved] = await Promise.all([page.waitForEvent("download"), press(dialog, "Download the disc")]);
  const dir = join(ring.dir, "disc");
  assert.match(saved.suggestedFilename(), /^Doe-Jane_disc_/);
  await promisify(execFile)("python3", ["-m", "zipfile", "-e", await saved.path(), dir]);
  assert.doesNotMatch(await readFile(join(dir, "INDEX.HTM"), "utf8"), /No pneumothorax/);
  await page.context().setOffline(true);
  await page.goto(pathToFileURL(join(dir, "INDEX.HTM")).href);
  await page.getByText("Small left pneumothorax").waitFor();
  assert.ok(await page.getByRole("img").first().evaluate((image) => image.naturalWidth > 0));
  await shot(page, "disc-page");
});
