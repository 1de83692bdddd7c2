// The Import page, and the button that adds documents.

import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";
import { iso, zip } from "./discs.js";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const local = study({ name: "Local^Lena", id: "L1", issuer: "NORTH", birth: "19800202", accession: "LOCAL1", slices: 1 });
const pdf = (words) => Buffer.from(`%PDF-1.4\n% ${words}\n%%EOF\n`);
const numbered = (prefix, { files }) => Object.fromEntries(files.map((file, i) => [`${prefix}${i}`, file]));

let ring;
before(async () => {
  ring = await startRing();
  await ring.store(local.files);
  for (const role of ["curator", "clinician"]) await ring.addUser(role, role);
});
after(() => ring?.stop());

const open = (t, path = "/import", user = "curator") => openConsole(t, ring.nodes[0].http, { user, path });
const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const rows = (page, name) => page.getByRole("table", { name }).locator("tbody tr");
const payloads = (files) => Object.entries(files).map(([name, buffer]) => ({ name, buffer, mimeType: "application/octet-stream" }));

async function choose(page, files) {
  await page.getByRole("button", { name: "Choose files…" }).waitFor();
  await page.locator("input[type=file][multiple]").setInputFiles(payloads(files));
}

// Writes the files to disk, and drops their top folder on the page as a desktop does.
async function dropFolder(page, folder, files) {
  for (const [name, content] of Object.entries(files)) {
    const path = join(ring.dir, folder, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, content);
  }
  const { x, y } = await page.getByText("Drop files, folders").boundingBox();
  const devtools = await page.context().newCDPSession(page);
  const data = { items: [], files: [join(ring.dir, folder)], dragOperationsMask: 1 };
  for (const type of ["dragEnter", "dragOver", "drop"]) await devtools.send("Input.dispatchDragEvent", { type, x, y, data });
}

async function result(page) {
  await page.getByRole("heading", { name: "Result" }).waitFor();
  return page.locator("main [role=status] .banner-title").innerText();
}

async function instancesOf(page, uid) {
  const response = await page.request.get(`${ring.nodes[0].http}/dicom-web/studies/${uid}/instances?includefield=all`);
  return response.status() === 200 ? response.json() : [];
}

test("a dropped disc is previewed and imported, and its viewer is passed over", async (t) => {
  // A browser lists a folder 100 entries at a time.
  const outside = study({ name: "<i>Ek</i>^Otto", id: "<b id=injected>", slices: 105, size: 8 });
  const large = study({ name: "Large^Lars", id: "X2", slices: 2, size: 512 });
  const page = await open(t);
  await settled(page);
  await shot(page, "import-start");
  await dropFolder(page, "disc", {
    ...numbered("DICOM/A/IM", outside), "DICOM/B/WHOLE": large.files[0], "DICOM/B/CUT": large.files[1].subarray(0, 400000),
    "viewer/manual.pdf": pdf("manual"), "autorun.inf": "[autorun]",
  });
  await rows(page, "Studies found").first().waitFor();
  assert.match(await rows(page, "Studies found").filter({ hasText: "Otto" }).innerText(), /<i>Ek<\/i>, Otto.*<b id=injected>.*105.*New/s);
  await page.getByText("2 files passed over").click();
  assert.match(await page.getByRole("table", { name: "Files passed over" }).innerText(), /disc\/viewer\/manual.pdf/);
  assert.deepEqual(await instancesOf(page, outside.uid), []);
  await checkAccessible(page);
  await shot(page, "import-preview");

  await press(page, "Import");
  assert.equal(await result(page), "106 files stored and 1 failed");
  assert.match(await rows(page, "Files that failed").innerText(), /^disc\/DICOM\/B\/CUT\s+\w/);
  assert.equal(await page.locator("#injected").count(), 0);
  await eventually("the study is complete", async () => (await instancesOf(page, outside.uid)).length === 105);
  await checkAccessible(page);
  await shot(page, "import-result");
});

test("a ZIP archive and an ISO image are imported, and a second run stores nothing", async (t) => {
  const [zipped, burnt] = [study({ id: "Z1", size: 256 }), study({ id: "I1", size: 256 })];
  const files = {
    "mail.zip": zip({ ...numbered("DICOM/", zipped), "help.pdf": pdf("help") }),
    "disc.iso": iso(numbered("IM", burnt)),
  };
  const page = await open(t);
  for (const [status, want] of [["New", "6 files stored"], ["Already stored", "0 files stored and 6 already stored"]]) {
    await choose(page, files);
    await page.getByText("1 file passed over").waitFor();
    await rows(page, "Studies found").first().waitFor();
    assert.deepEqual(await page.locator("main .badge").allTextContents(), [status, status]);
    await press(page, "Import");
    assert.equal(await result(page), want);
  }
});

test("an outside study is filed under a local patient, after a warning about the birth date", async (t) => {
  const outside = study({ name: "Outside^Olga", id: "L1", issuer: "NORTH", birth: "19550505" });
  const page = await open(t);
  await choose(page, numbered("IM", outside));
  await page.getByText(/Local\^Lena.*has the same ID, and seems to be another person/).waitFor();
  assert.ok(await page.getByLabel("A local patient").isChecked());
  await press(page, "Import");
  await page.getByRole("alert").getByText("choose one of the matches").waitFor();
  await page.getByLabel("Patient", { exact: true }).fill("Local");
  await page.getByLabel("Local, Lena").check();
  await press(page, "Import");
  const dialog = page.getByRole("dialog");
  assert.match(await dialog.innerText(), /Local, Lena.*2 Feb 1980.*Outside, Olga.*5 May 1955.*the birth dates differ/s);
  await checkAccessible(page);
  await shot(page, "import-confirm");
  await press(dialog, "Import anyway");
  assert.equal(await result(page), "3 files stored");

  await choose(page, numbered("IM", outside));
  await rows(page, "Studies found").getByText("Already stored").waitFor();
  await press(page, "Import");
  assert.equal(await result(page), "0 files stored and 3 already stored");
  assert.match(await rows(page, "Studies imported").innerText(), /Outside, Olga.*Local, Lena.*L1/s);
  await rows(page, "Studies imported").getByRole("link").click();
  await page.getByRole("heading", { level: 1, name: "Local, Lena" }).waitFor();
});

test("a document goes to an order, and an unknown order is refused", async (t) => {
  const page = await open(t, "/worklist");
  await press(page, "Add an entry…");
  const form = page.getByRole("dialog");
  const entry = { "Family name": "Order", "Patient ID": "O1", "Accession number": "ORD1", Time: "10:30", Modality: "CT", Station: "CT1" };
  for (const [label, text] of Object.entries(entry)) await form.getByLabel(label, { exact: true }).fill(text);
  await form.locator("[type=submit]").click();
  await form.waitFor({ state: "detached" });

  await visit(page, "/import");
  await choose(page, { "consent.pdf": pdf("consent") });
  await page.getByLabel("An order").check();
  await page.getByLabel("Accession number").fill("NONE");
  await press(page, "Import");
  await page.getByRole("alert").getByText(/no such order/i).waitFor();
  await page.getByLabel("Accession number").fill("ORD1");
  await press(page, "Import");
  await press(page.getByRole("dialog"), "Import");
  assert.equal(await result(page), "1 file stored");
  await rows(page, "Studies imported").getByRole("link").click();
  await page.getByText("ORD1").waitFor();
});

test("after a lost connection and a stop, only the rest is sent again", async (t) => {
  const page = await open(t);
  await choose(page, numbered("IM", study({ id: "R1" })));
  const isImport = (url) => url.pathname.endsWith("/v1/import");
  const nameOf = (route) => new URL(route.request().url()).searchParams.get("name");
  await page.route(isImport, (route) => ({ IM0: () => route.abort(), IM1: () => {}, IM2: () => route.continue() })[nameOf(route)]());
  await press(page, "Import");
  await page.getByText("Importing… 66 %").waitFor();
  await press(page, "Stop");
  assert.equal(await result(page), "1 file stored, 1 failed and 1 not finished");
  assert.match(await rows(page, "Files that failed").innerText(), /^IM0\s+The connection/);

  const sent = [];
  await page.route(isImport, (route) => sent.push(nameOf(route)) && route.continue());
  await press(page, "Try the rest again");
  await page.getByText("3 files stored").waitFor();
  assert.deepEqual(sent.sort(), ["IM0", "IM1"]);
});

test("an answer that ends early is a failure, and leaving the page is reported", async (t) => {
  const page = await open(t);
  await choose(page, { "short.zip": zip(numbered("IM", study({ id: "S1" }))) });
  const isImport = (url) => url.pathname.endsWith("/v1/import");
  await page.route(isImport, (route) => route.fulfill({ body: '{"name":"short.zip/IM0","outcome":"stored","of":3}\n' }));
  await press(page, "Import");
  assert.equal(await result(page), "1 file stored and 1 failed");

  await page.route(isImport, () => {});
  await press(page, "Try the rest again");
  await page.getByRole("progressbar").waitFor();
  await visit(page, "/studies");
  await page.getByText("The import stopped when you left its page").waitFor();
});

test("pictures and archives that are not stored fail by name, and a file's warning is shown", async (t) => {
  const page = await open(t);
  await settled(page);
  await dropFolder(page, "mixed", {
    "IM0.gz": gzipSync(study({ id: "G1", slices: 1 }).files[0]),
    "index.htm": "<html>", "report.pdf": pdf("report"),
    IM1: study({ id: "G1", slices: 1 }).files[0], IM2: Buffer.alloc(500),
    "prior.exe": Buffer.concat([Buffer.from("MZ"), Buffer.alloc(300000), zip({ a: pdf("a") })]),
    "more.rar": "Rar!\x1A\x07\x00", "wound.jpg": Buffer.from([0xFF, 0xD8, 0xFF, 0xE0]),
  });
  await press(page, "Import");
  assert.equal(await result(page), "2 files stored and 4 failed");
  assert.match(await rows(page, "Files with a warning").innerText(), /report.pdf\s+Not stored/);
  const failed = (await rows(page, "Files that failed").allInnerTexts()).sort().join();
  assert.match(failed, /IM2.*not DICOM.*more.rar.*unpack it.*prior.exe.*self-extracting.*wound.jpg.*drop it by itself/s);

  await choose(page, numbered("IM", study({ id: "G2", slices: 1 })));
  const line = { name: "a.heic", kind: "document", outcome: "stored", warning: "viewers cannot show it" };
  await page.route((url) => url.pathname.endsWith("/v1/import"), (route) => route.fulfill({ body: `${JSON.stringify(line)}\n` }));
  await press(page, "Import");
  assert.match(await rows(page, "Files with a warning").innerText(), /a.heic\s+Viewers cannot show it/);
  assert.equal(await page.getByText("This may be another person").count(), 0);
});

test("files without images or documents leave nothing to import", async (t) => {
  const page = await open(t);
  await choose(page, { "notes.txt": Buffer.from("hello"), empty: Buffer.alloc(0), "cut.zip": zip({ a: pdf("a") }).subarray(0, 50) });
  await page.getByText("There is nothing to import").waitFor();
  assert.match(await page.getByRole("table", { name: "Files that cannot be read" }).innerText(), /cut.zip/);
});

test("a curator adds documents to a study and a patient, and a clinician cannot", async (t) => {
  const page = await open(t, `/studies/${local.uid}`);
  const add = async (files) => {
    if (await page.getByRole("dialog").count() === 0) await press(page, "Add document…");
    await page.getByLabel("Files", { exact: true }).setInputFiles(payloads(files));
    await press(page, "Add");
  };
  await add({ image: study().files[0] });
  await page.getByRole("alert").getByText("Use the Import page").waitFor();
  await checkAccessible(page);
  await shot(page, "import-document");
  await add({ "Referral letter.pdf": pdf("referral") });
  await page.locator("main").getByText("Referral letter").first().waitFor();
  assert.equal((await instancesOf(page, local.uid)).length, 2);

  await visit(page, "/patient?id=L1&issuer=NORTH");
  await add({ "Discharge note.pdf": pdf("discharge") });
  await page.getByRole("link", { name: "Discharge note" }).first().waitFor();

  const other = await open(t, `/studies/${local.uid}`, "clinician");
  await other.getByRole("link", { name: "Patient timeline" }).waitFor();
  assert.equal(await other.getByRole("button", { name: "Add document…" }).count(), 0);
});
