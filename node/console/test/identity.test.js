// Tests how staff learn that a study may be another person's, and how a curator decides on it.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, shot, startRing, study, visit } from "./harness.js";

const jane = { id: "4711", issuer: "NORTH", slices: 1 };
const richard = { ...jane, name: "Roe^Richard", birth: "19551224", sex: "M" };
const current = study({ ...jane, description: "Current CT" });
const earlier = study({ ...jane, description: "Earlier CT", date: "20240101" });
const doubted = study({ ...richard, description: "Doubted CT", date: "20260601" });
const host = study({ ...jane, id: "H1", name: "Host^Hanna", birth: "19820202" });
const stray = study({ ...richard, id: "S1", issuer: "SOUTH", uid: host.uid, slices: 2, more: { "0008103E": ["LO", "Stray"] } });
const shared = study({ ...jane, id: "L1", name: "Link^Lena", birth: "19930303" });

let ring, http;
before(async () => {
  ring = await startRing();
  http = ring.nodes[0].http;
  await ring.store([current, earlier, host, shared].flatMap(({ files }) => files));
  await ring.store([...doubted.files, ...stray.files]);
  await ring.addUser("carol", "curator");
  await ring.addUser("north", "clinician", "--issuer", "NORTH");
});
after(() => ring?.stop());

const open = (t, path, user = "carol") => openConsole(t, http, { user, path });
const click = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const dialog = (page) => page.getByRole("dialog").last();
const heading = (page, name) => page.getByRole("heading", { level: 1, name }).waitFor();
const json = async (page, path) => (await page.request.get(http + path)).json();
const warning = async (page, path) => (await page.request.get(`${http}/dicom-web/${path}`)).headers().warning ?? "";
const questions = async (kind) => JSON.parse(await ring.osteon(["qc", "list", "--json"])).filter((q) => q.kind === kind);
const question = (kind) => eventually(`quality control asks about ${kind}`, async () => (await questions(kind))[0]);

async function confirm(page, verb) {
  await dialog(page).getByLabel("Reason", { exact: true }).fill("checked with admissions");
  await click(dialog(page), verb);
  await page.waitForFunction(() => !document.querySelector("dialog"));
}

test("DICOMweb and FHIR warn only the callers who get something in question", async (t) => {
  const page = await open(t, "");
  const series = `/series/${doubted.series}`;
  for (const path of ["", "/metadata", "/series", "/instances", series]) {
    assert.match(await warning(page, `studies/${doubted.uid}${path}`), /in question/, path);
  }
  for (const path of ["/series?Modality=MR", `${series}/instances/${doubted.series}.1/frames/1`]) {
    assert.equal(await warning(page, `studies/${doubted.uid}${path}`), "", path);
  }
  const metadata = `${http}/dicom-web/studies/${doubted.uid}/metadata`;
  const again = await page.request.get(metadata, { headers: { "If-None-Match": (await page.request.get(metadata)).headers().etag } });
  assert.equal(again.status(), 304);
  assert.match(again.headers().warning, /in question/);
  assert.equal(await warning(page, `studies/${current.uid}/metadata`), "");
  assert.match(await warning(page, `studies/${host.uid}/metadata`), /another patient/);
  assert.match((await json(page, `/fhir/ImagingStudy/${doubted.uid}`)).note[0].text, /in question/);
  assert.equal((await json(page, "/fhir/Patient/4711..NORTH")).name[0].family, "Doe");
  const preview = await json(page, `/api/v1/studies/${host.uid}/held-back?profile=basic`);
  assert.deepEqual(preview.held_back?.map(({ cause }) => cause), ["patient", "patient"], preview.detail);

  const limited = await open(t, "", "north");
  assert.equal(await warning(limited, `studies/${host.uid}/metadata`), "");
  const { note, numberOfInstances } = await json(limited, `/fhir/ImagingStudy/${host.uid}`);
  assert.deepEqual([note, numberOfInstances], [undefined, 1]);
});

test("a doubted study is marked, and does not pass as its patient's", async (t) => {
  const page = await open(t, `/studies/${doubted.uid}`);
  await page.getByText("The patient of this study is in question").waitFor();
  await visit(page, "/studies");
  assert.match(await page.getByRole("row", { name: /Patient in question/ }).textContent(), /Doubted CT/);
  await visit(page, "/patient?id=4711&issuer=NORTH");
  await heading(page, "Doe, Jane");
  assert.match(await page.locator(".timeline li", { hasText: "Patient in question" }).textContent(), /Roe, Richard/);
  await checkAccessible(page);
  await shot(page, "doubted-timeline");
  const found = page.waitForResponse(/search\/display$/);
  await page.goto(`${http}/IHEInvokeImageDisplay?requestType=PATIENT&patientID=4711^^^NORTH&mostRecentResults=1`);
  assert.equal((await found).headers()["osteon-warning"], "study-left-out");
  await page.getByText("Not listed: 1 study").waitFor();
  assert.deepEqual(await page.locator("main a[data-key]").allTextContents(), ["Current CT"]);
});

test("OHIF offers no doubted prior, and no priors for a doubted study", async (t) => {
  const page = await open(t, "");
  for (const [{ uid }, want] of [[current, ["Current CT", "Earlier CT"]], [doubted, ["Doubted CT"]]]) {
    await page.goto(`${http}/ohif/viewer?StudyInstanceUIDs=${uid}`);
    await page.getByText(want.at(-1)).first().waitFor();
    assert.deepEqual([...new Set(await page.getByText(/^\w+ CT$/).allTextContents())].sort(), want);
    await page.locator("#caution", { hasText: uid === current.uid ? /is not listed/ : /is in question/ }).waitFor();
  }
  await page.goto(`${http}/#/studies/${current.uid}`);
  await page.getByText("1 study under this ID is in question, and is not offered for comparison.").waitFor();
  await page.getByRole("link", { name: /^Compare with CT of .*2024/ }).waitFor();
});

test("OHIF warns of a doubted study and of stray images", async (t) => {
  const page = await open(t, "");
  for (const [{ uid }, text] of [[host, /name another patient/], [doubted, /is in question/]]) {
    await page.goto(`${http}/ohif/viewer?StudyInstanceUIDs=${uid}`);
    await page.locator("#caution", { hasText: text }).waitFor();
  }
  await page.getByText("Doubted CT").first().waitFor();
  await shot(page, "ohif-doubted");
  await page.evaluate((uid) => history.pushState(null, "", `?StudyInstanceUIDs=${uid}`), current.uid);
  await page.locator("#caution:empty").waitFor({ state: "attached" });
});

test("a stray series is marked, and one answer settles its instances", async (t) => {
  const page = await open(t, `/studies/${host.uid}`);
  await page.getByRole("button", { name: /Other patient/ }).click();
  await page.getByText("This series names another patient").waitFor();
  assert.doesNotMatch(await page.locator(".study-pane").textContent(), /Hanna/);
  await shot(page, "stray-series");
  await visit(page, `/qc?id=${(await question("patient")).id}`);
  await click(page, "The study's patient is right");
  await dialog(page).getByText("user carol").waitFor();
  await confirm(page, "Confirm");
  assert.deepEqual(await questions("patient"), []);
});

test("a curator keeps a doubted study, undoes that, and moves it", async (t) => {
  const { id } = await question("identity");
  assert.match(await ring.osteon(["qc", "show", id]), /Roe\^Richard +Doe\^Jane.* keep .*study move/s);
  const page = await open(t, `/qc?id=${id}`);
  await heading(page, "Two people under one ID");
  assert.deepEqual(await page.locator(".answers button").allTextContents(), ["4711 is Jane Doe", "Move the study…"]);
  await checkAccessible(page);
  await shot(page, "identity-question");
  await click(page, "4711 is Jane Doe");
  await confirm(page, "Confirm");
  assert.equal(await warning(page, `studies/${doubted.uid}/metadata`), "");
  await visit(page, "/corrections");
  await page.getByRole("button", { name: /^Undo correction/ }).first().click();
  await dialog(page).getByText("user carol").waitFor();
  await confirm(page, "Undo the correction");
  await visit(page, `/qc?id=${id}`);
  await click(page, "Move the study…");
  await page.getByLabel("Right patient").fill("hanna");
  await page.getByRole("radio", { name: "Host, Hanna" }).check();
  await click(page, "Preview");
  await confirm(page, "Move");
  assert.deepEqual(await questions("identity"), []);
});

test("a study that contradicts its order goes to the order's patient", async (t) => {
  const scanned = study({ ...richard, id: "W1" });
  const value = (vr, one) => ({ vr, Value: [one] });
  const entry = join(ring.dir, "entry.json");
  await writeFile(entry, JSON.stringify({
    "00100010": value("PN", { Alphabetic: "Order^Olga" }), "00100020": value("LO", "O1"), "00100030": value("DA", "20010101"),
    "0020000D": value("UI", scanned.uid),
    "00400100": value("SQ", {
      "00080060": value("CS", "CT"), "00400001": value("AE", "CT1"), "00400009": value("SH", "1"), "00400003": value("TM", "0900"),
      "00400002": value("DA", new Date().toISOString().slice(0, 10).replaceAll("-", "")),
    }),
  }));
  await ring.osteon(["worklist", "add", entry]);
  await ring.store(scanned.files);
  const { id } = await question("order");
  const page = await open(t, "/patient?id=W1&issuer=NORTH");
  await heading(page, "Patient W1");
  const patient = await json(page, "/fhir/Patient/W1..NORTH");
  assert.deepEqual([patient.resourceType, patient.name], ["Patient", undefined]);
  await visit(page, `/qc?id=${id}`);
  await click(page, "The order is right");
  await confirm(page, "Confirm");
  await visit(page, `/studies/${scanned.uid}`);
  await heading(page, "Order, Olga");
});

test("a curator applies a message that describes another person", async (t) => {
  await ring.osteon(["hl7", "sender", "add", "HIS", "--from", "127.0.0.1", "--issuer", "NORTH"]);
  const update = async (n, person) => {
    const socket = connect(Number(ring.nodes[0].hl7.split(":")[1]), "127.0.0.1");
    socket.write(`\x0bMSH|^~\\&|HIS|NORTH|||2026010112000${n}||ADT^A08|M${n}|P|2.5\rPID|1||A1^^^NORTH||${person}\r\x1c\r`);
    await once(socket, "data");
    socket.destroy();
  };
  await update(1, "First^Fay||19400404|F");
  await update(2, "Second^Sam||19951115|M");
  const page = await open(t, `/qc?id=${(await question("other-person")).id}`);
  const isNamed = (family) => eventually(`the patient is named ${family}`,
    async () => (await json(page, "/fhir/Patient/A1..NORTH")).name[0].family === family);
  await click(page, "Apply the message");
  await confirm(page, "Apply the message");
  await isNamed("Second");
  await update(3, "Third^Thea||19620626|F");
  await ring.osteon(["qc", "resolve", (await question("other-person")).id, "apply", "--reason", "test"]);
  await isNamed("Third");
});

test("a move names the study's link and its recipients, and suspends the link", async (t) => {
  const page = await open(t, `/studies/${shared.uid}`);
  const link = await (await page.request.post(`${http}/api/v1/shares`, { data: { studies: [shared.uid] } })).json();
  const [address, secret] = link.url.split("#");
  const visitor = await openConsole(t, address.replace(/\/$/, ""), { path: secret });
  await visitor.getByRole("img", { name: /^Image 1/ }).waitFor();
  const received = new RegExp(`link ${link.id} by carol.*Already received by:\n +link ${link.id}\n`, "s");
  await eventually("the preview names the link as a recipient", async () =>
    received.test(await ring.osteon(["study", "move", shared.uid, "--patient", "4711^^^NORTH", "--reason", "test", "--dry-run"])));
  await click(page, "Move…");
  await page.getByLabel("Right patient").fill("jane");
  await page.getByRole("radio", { name: "Doe, Jane" }).check();
  await click(page, "Preview");
  await dialog(page).getByText(`link ${link.id} by carol`).waitFor();
  await shot(page, "move-consequences");
  await confirm(page, "Move");
  await click(page, "Who is affected");
  await dialog(page).getByText(`link ${link.id}`, { exact: true }).waitFor();
  await click(page, "Close");

  await visitor.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await heading(visitor, "This link is suspended");
  assert.match(await ring.osteon(["share", "list"]), /is suspended: a study's patient has changed/);
  await visit(page, "/shares");
  await page.getByRole("cell", { name: /Suspended.*patient has changed/ }).waitFor();
  await click(page, `Revoke the link ${link.id}`);
  await confirm(page, "Revoke");
  await page.getByText("Revoked", { exact: true }).waitFor();
});
