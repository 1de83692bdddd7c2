// Three calls to the help desk, each answered from the console alone. DCMTK is the device.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { checkAccessible, eventually, openConsole, shot, startRing, study, visit } from "./harness.js";

let ring, node, host, port;
before(async () => {
  ring = await startRing();
  [node] = ring.nodes;
  [host, port] = node.dimse.split(":");
  await ring.addUser("root", "admin");
});
after(() => ring?.stop());

// Runs a program of DCMTK as a device, and returns whether it succeeded.
function device(program, title, args, to = port) {
  return promisify(execFile)(program, ["-aet", title, "-aec", node.aet, host, to, ...args], { env: { ...process.env, TCP_NODELAY: "1" } })
    .then(() => true, (error) => (error.code === "ENOENT" ? Promise.reject(error) : false));
}

function saved({ series, files }) {
  return Promise.all(files.map(async (file, i) => {
    await writeFile(join(ring.dir, `${series}.${i}.dcm`), file);
    return join(ring.dir, `${series}.${i}.dcm`);
  }));
}

async function openDevice(t, title) {
  const page = await openConsole(t, node.http, { user: "root", path: "/aes" });
  await page.getByRole("link", { name: title, exact: true }).click();
  await page.getByRole("heading", { name: title, exact: true }).waitFor();
  return page;
}

// Loads the page again until it has a text.
function shows(page, text) {
  return eventually(`the page says ${text}`, async () => {
    await page.reload();
    return page.locator("main").getByText(text).first().waitFor({ timeout: 3000 }).then(() => true, () => false);
  });
}

test("the CT cannot send", async (t) => {
  await ring.osteon(["ae", "add", "CT1", "--from", host, "--allow", "worklist"]);
  const files = await saved(study());
  await eventually("the node refuses the images", async () => !await device("storescu", "CT1", files));
  const page = await openDevice(t, "CT1");
  await shows(page, "The device asked for something that it may not do.");
  await checkAccessible(page);
  await shot(page, "device-refused");
  await page.getByRole("row", { name: /may not do/ }).getByRole("button", { name: "Edit CT1" }).click();
  await page.getByRole("dialog").getByRole("checkbox", { name: /^Send images/ }).check();
  await page.getByRole("button", { name: "Review changes" }).click();
  assert.ok(await device("echoscu", "CT1", []), "the device goes on calling meanwhile");
  await page.getByLabel("Reason").fill("it is a scanner");
  await page.getByRole("button", { name: "Save changes" }).click();
  await eventually("the CT sends", () => device("storescu", "CT1", files));
  await shows(page, "Open the study");
});

test("my worklist is empty", async (t) => {
  await ring.osteon(["ae", "add", "MR1", "--from", host, "--allow", "worklist"]);
  const value = (vr, text) => ({ vr, Value: [text] });
  const path = join(ring.dir, "entry.json");
  await writeFile(path, JSON.stringify({
    "00100010": value("PN", { Alphabetic: "Zimmerli^Quirin" }), "00100020": value("LO", "Z1"),
    "00400100": value("SQ", {
      "00080060": value("CS", "MR"), "00400001": value("AE", "MR1"), "00400003": value("TM", "0900"),
      "00400002": value("DA", new Date().toISOString().slice(0, 10).replaceAll("-", "")),
    }),
  }));
  await ring.osteon(["worklist", "add", path]);
  const step = "ScheduledProcedureStepSequence[0]";
  assert.ok(await device("findscu", "MR1",
    ["-W", "-k", "PatientName=Zimm*", "-k", `${step}.Modality=MR`, "-k", `${step}.ScheduledProcedureStepStartDate=20010101`]));
  const page = await openDevice(t, "MR1");
  await shows(page, "Nothing found. Without Scheduled Procedure Step Start Date, 1 entry matches.");
  const text = await page.locator("main").innerText();
  assert.match(text, /Start Date=20010101/);
  assert.doesNotMatch(text, /Zimm/);
  await shot(page, "device-worklist");
});

test("images are missing", async (t) => {
  await ring.osteon(["ae", "add", "CT2", "--from", host, "--allow", "store"]);
  const exam = study({ id: "CUT", name: "Cut^Carl", slices: 6, size: 512 });
  const files = await saved(exam);
  // The line breaks in the middle of the third image.
  const line = createServer((near) => {
    const far = connect(Number(port), host);
    let left = 2.5 * exam.files[0].length;
    for (const end of [near, far]) end.on("error", () => {});
    far.pipe(near);
    near.on("data", (bytes) => {
      if ((left -= bytes.length) > 0) far.write(bytes);
      else far.end() && near.destroy();
    });
  }).listen(0, host);
  t.after(() => line.close());
  await once(line, "listening");
  assert.equal(await device("storescu", "CT2", files, String(line.address().port)), false);

  const page = await openDevice(t, "CT2");
  await shows(page, "The transfer broke off.");
  await page.getByRole("link", { name: "Open the study" }).first().click();
  await shows(page, "2 of 3 announced images have arrived.");
  await shot(page, "study-incomplete");
  await visit(page, "/studies");
  await page.getByRole("row", { name: /Cut/ }).getByText("Incomplete").waitFor();
  await page.goto(`${node.http}/ohif/viewer?StudyInstanceUIDs=${exam.uid}`);
  await page.getByText("This study is incomplete.").waitFor();

  assert.ok(await device("storescu", "CT2", files));
  await eventually("the study is whole", async () => !JSON.parse(await ring.osteon(["study", "show", exam.uid, "--json"])).missing);
});
