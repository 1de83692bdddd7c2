// Upload links, from their creation to the curator's decision, and the letterhead of all links.

import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { iso, zip } from "./discs.js";
import { checkAccessible, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const [desk, phone] = [{ width: 1366, height: 800 }, { width: 390, height: 664 }];
const local = study({ name: "Local^Lena", id: "L1", issuer: "NORTH", birth: "19800202", slices: 1 });
const outside = (slices) => study({ name: "Local^Lena", id: "OUT-7", birth: "19800202", slices });
const hospital = "St. Anne <b>Hospital</b>";
const logo = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 60 40" width="60" height="40">
  <rect width="60" height="40" fill="#0b6e75"/><path d="M8 20h24M20 8v24" stroke="#fff" stroke-width="8"/></svg>`;

let ring;
before(async () => {
  ring = await startRing();
  await ring.store(local.files);
  await ring.addUser("ada", "admin");
});
after(() => ring?.stop());

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const payload = (name, buffer, mimeType = "application/octet-stream") => ({ name, buffer, mimeType });

async function shots(page, name) {
  if (!process.env.CONSOLE_SHOTS) return;
  const size = page.viewportSize();
  for (const [label, viewport] of Object.entries({ desk, phone })) {
    await page.setViewportSize(viewport);
    await shot(page, `upload-${name}-${label}`);
  }
  await page.setViewportSize(size);
}

async function checkLetterhead(page) {
  await page.getByRole("banner").getByText(hospital).waitFor();
  await page.waitForFunction(() => document.querySelector(".letterhead img").naturalWidth === 180);
  const links = await page.getByRole("contentinfo").getByRole("link").evaluateAll((all) => all.map((a) => a.href));
  assert.deepEqual(links, ["tel:+41440000000", "mailto:images@example.org"]);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
}

test("a disc comes through an upload link", async (t) => {
  const { http } = ring.nodes[0];
  const staff = await openConsole(t, http, { user: "ada", path: "/shares?tab=uploads", viewport: desk });
  const dialog = staff.getByRole("dialog").last();
  const disc = outside(3);
  const found = async () => (await staff.request.get(`${http}/dicom-web/studies?StudyInstanceUID=${disc.uid}`)).text();
  let sender;

  await t.test("an admin sets the letterhead, and makes the link", async () => {
    await press(staff, "Letterhead…");
    await dialog.getByLabel("Hospital's name").fill(hospital);
    await dialog.getByLabel("Contact").fill("Radiology, +41 (0)44 000 00 00\nWrite to images@example.org.");
    await dialog.locator("input[type=file]").setInputFiles(payload("logo.svg", Buffer.from(logo), "image/svg+xml"));
    await dialog.locator("img").waitFor();
    await shots(staff, "letterhead");
    await press(dialog, "Save");
    await press(staff, "New upload link…");
    await dialog.getByLabel("For whom").fill("Knee MRI from Lakeside");
    await dialog.getByLabel("The files are for a known patient").check();
    await dialog.getByLabel("Patient", { exact: true }).fill("Local");
    await dialog.getByLabel("Local, Lena").check();
    await shots(staff, "create");
    await press(dialog, "Create the link");
    const [address, path] = (await dialog.locator("pre").innerText()).split("/#");
    await staff.locator(".sheet .letterhead").waitFor({ state: "attached" });
    await press(dialog, "Close");
    sender = await openConsole(t, address, { path, viewport: phone, hasTouch: true });
    await settled(sender);
    await checkLetterhead(sender);
    await checkAccessible(sender);
    await shots(sender, "start");
  });

  await t.test("a folder arrives despite a lost connection and a reload", async () => {
    const folder = join(ring.dir, "Knee CD");
    for (const [name, content] of Object.entries({
      "DICOM/A": disc.files[0], "DICOM/Gelenk ü/B": disc.files[1], [`DICOM/${"long".repeat(30)}/C`]: disc.files[2],
      "report.pdf": "%PDF-1.4\n%%EOF\n", "viewer/data.dll": Buffer.alloc(4 << 20), "viewer/empty.txt": "",
    })) {
      await mkdir(dirname(join(folder, name)), { recursive: true });
      await writeFile(join(folder, name), content);
    }
    const pieces = [];
    sender.on("request", (request) => request.method() === "PUT" && pieces.push(request.url().at(-1)));
    const faults = [(route) => route.abort(), (route) => route.fulfill({ status: 403 })];
    await sender.route(/files\/\w+\/1$/, (route) => faults.shift()(route), { times: 2 });
    await sender.locator("input[webkitdirectory]").setInputFiles(folder);
    await sender.getByLabel("Message").fill("Lena Local, born 2 Feb 1980\n<i>left knee</i>");
    await shots(sender, "offer");
    await press(sender, "Send");
    await sender.getByText("Your files have not arrived").waitFor();
    await shots(sender, "failed");
    await sender.reload();
    await sender.getByText("An upload is unfinished").waitFor();
    await sender.locator("input[webkitdirectory]").setInputFiles(folder);
    await press(sender, "Send");
    await sender.getByText("The hospital has Knee CD").waitFor();
    assert.deepEqual(pieces, ["0", "1", "1", "1"]);
    await shots(sender, "done");
  });

  await t.test("a curator accepts it with its report", async () => {
    await visit(staff, "/studies");
    await staff.getByText("1 upload waits for a curator").waitFor();
    await shots(staff, "reminder");
    await staff.getByRole("link", { name: "Review the uploads" }).click();
    await shots(staff, "inbox");
    await staff.getByRole("link", { name: "Knee CD.tar" }).click();
    assert.match(await staff.getByRole("table", { name: "Studies found" }).innerText(), /OUT-7.*\b3\b.*New/s);
    await staff.getByText("<i>left knee</i>").waitFor();
    assert.doesNotMatch(await found(), /Lena/);
    assert.equal(await staff.getByLabel("The patients named in the files").count(), 0);
    const download = await staff.getByRole("link", { name: "Download" }).evaluate((link) => link.href);
    assert.equal((await staff.request.get(download)).status(), 200);
    await staff.getByLabel("report.pdf").check();
    await checkAccessible(staff);
    await shots(staff, "review");
    await press(staff, "Import");
    await press(dialog, "Import");
    await staff.getByText("4 files stored", { exact: true }).waitFor();
    assert.match(await found(), /"L1"/);
    await shots(staff, "result");
  });

  await t.test("one of two patients is accepted from a ZIP archive and an ISO image", async () => {
    const stranger = study({ name: "Brown^Bob", id: "OUT-8", sex: "M", slices: 1, uid: local.uid, series: local.series });
    await sender.locator("input[multiple]").setInputFiles([
      payload("a.zip", zip({ IM: outside(1).files[0] })), payload("b.iso", iso({ IM: stranger.files[0] })),
    ]);
    await press(sender, "Send");
    await sender.getByText("The hospital has Files").waitFor();
    const erased = ["patient L2^^^NORTH", `study 2.25.${"1234567890".repeat(5)}`];
    await staff.route("**/api/v1/uploads", async (route) => {
      const uploads = await (await route.fetch()).json();
      await route.fulfill({ json: uploads.map((upload) => ({ ...upload, erased })) });
    });
    await visit(staff, "/import");
    await staff.getByText("Delays an erasure").waitFor();
    await shots(staff, "erasure");
    await staff.getByRole("link", { name: "Files.tar" }).click();
    await staff.getByText(erased[0]).waitFor();
    await staff.getByRole("table", { name: "Studies found" }).locator("tbody tr").nth(1).waitFor();
    await staff.unroute("**/api/v1/uploads");
    await staff.getByText("This upload cannot be downloaded").waitFor();
    assert.equal(await staff.getByRole("link", { name: "Download" }).count(), 0);
    await shots(staff, "marked");
    await staff.getByText("a study with the same UID under the patient L1").waitFor();
    await press(staff, "Import");
    await staff.getByText("Tick the person").waitFor();
    await staff.getByRole("checkbox", { name: "Local, Lena" }).check();
    await shots(staff, "people");
    await press(staff, "Import");
    await press(dialog, "Import");
    await staff.getByText("1 file stored", { exact: true }).waitFor();
    await staff.getByText("The upload still waits").waitFor();
    await press(staff, "Discard…");
    await dialog.getByLabel("Reason").fill("not ours");
    await press(dialog, "Discard");
    await staff.getByText("No upload is waiting").waitFor();
  });

  await t.test("a revoked link and a link to a study show the letterhead", async () => {
    await visit(staff, "/shares?tab=uploads");
    assert.match(await staff.getByRole("table", { name: "Upload links" }).innerText(), /2 uploads\s+4\.\d MB of 10 GB/);
    await shots(staff, "links");
    await staff.getByRole("button", { name: "Revoke the link" }).click();
    await dialog.getByLabel("Reason").fill("the disc is here");
    await press(dialog, "Revoke");
    await staff.getByText("Revoked", { exact: true }).waitFor();
    await sender.reload();
    await sender.getByRole("heading", { name: "This link was revoked" }).waitFor();
    await checkLetterhead(sender);
    await shots(sender, "revoked");
    const sheet = join(ring.dir, "sheet.html");
    await sender.goto(JSON.parse(await ring.osteon(["share", "create", disc.uid, "--json", "--page", sheet])).url);
    await settled(sender);
    await checkLetterhead(sender);
    await shots(sender, "study");
    await sender.goto(`file://${sheet}`);
    assert.equal(await sender.getByRole("banner").innerText(), hospital);
    assert.equal(await sender.locator("img").evaluate((image) => image.naturalWidth), 180);
    assert.match(await sender.getByRole("contentinfo").innerText(), /00 00\nWrite to/);
    await shots(sender, "sheet");
  });
});
