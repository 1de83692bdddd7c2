// Tests share links: the console creates and revokes them, and a visitor without an account opens them.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { checkAccessible, eventually, file, newUID, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const markup = "<b id=injected>";
const patient = { name: "Zimmerli^Quirin", id: "ZQ-48151623" };
const ct = study({ ...patient, description: "CT Head" });
const prior = study({ ...patient, slices: 2, date: "20240301", description: `Prior ${markup}` });
const letter = file({
  ...ct.shared,
  "00080016": ["UI", "1.2.840.10008.5.1.4.1.1.104.1"], "00080018": ["UI", newUID()], "00080060": ["CS", "DOC"],
  "0008103E": ["LO", "Letter"], "0020000E": ["UI", newUID()], "00200011": ["IS", 9], "0040A493": ["CS", "VERIFIED"],
  "00420011": ["OB", Buffer.from("%PDF-1.4 Dear Mr Zimmerli")], "00420012": ["LO", "application/pdf"],
});
const phone = { viewport: { width: 375, height: 720 }, hasTouch: true, isMobile: true };

let ring;
before(async () => {
  ring = await startRing({ nodes: 2 });
  await ring.store([...ct.files, letter, ...prior.files]);
  await ring.addUser("clinician", "clinician");
});
after(() => ring?.stop());

const create = async (...args) => JSON.parse(await ring.osteon(["share", "create", ...args, "--json"]));
const image = (page, position) => page.getByRole("img", { name: `Image ${position}`, exact: true });
const heading = (page, name) => page.getByRole("heading", { level: 1, name });

// Opens a link in a new browser profile, which has no session of the console.
function openLink(t, url, options) {
  const [address, secret = ""] = url.split("#");
  return openConsole(t, address.replace(/\/$/, ""), { path: secret, ...options });
}

// Sends a GET request from the link's page, with the link's cookie.
function ask(page, path) {
  return page.evaluate(async (target) => {
    const response = await fetch(target);
    return { status: response.status, text: await response.text() };
  }, path);
}

// Returns what a scanner reads in the page's print layout.
async function scan(page) {
  const path = join(ring.dir, "sheet.png");
  await writeFile(path, await page.screenshot());
  return (await promisify(execFile)("zbarimg", ["--quiet", "--raw", "--nodbus", path])).stdout.trim();
}

async function enterPIN(page, pin) {
  await page.getByLabel("PIN").fill(pin);
  await Promise.all([page.waitForResponse(/\/open$/), page.getByRole("button", { name: "Open the images" }).click()]);
  await page.locator("button[aria-busy]").waitFor({ state: "detached" });
}

const otherPIN = (pin) => (pin === "000000" ? "000001" : "000000");

test("a link from the console opens its study on a phone, reaches no other, and dies on revocation", async (t) => {
  const desk = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}` });
  await desk.getByRole("button", { name: "Share…" }).click();
  await desk.getByLabel("For whom").fill(`Dr ${markup}`);
  await desk.getByLabel("Ask for a PIN").check();
  await desk.getByLabel("Allow download").check();
  await checkAccessible(desk);
  await shot(desk, "share-form");
  await desk.getByRole("button", { name: "Create the link" }).click();
  const [url, pin] = await Promise.all(["Link", "PIN"].map((name) =>
    desk.getByRole("group", { name, exact: true }).locator("pre").innerText()));
  await shot(desk, "share-ready");

  await desk.emulateMedia({ media: "print", colorScheme: "dark" });
  assert.equal(await scan(desk), url);
  const printed = (await desk.locator("body").innerText()).replace(url, "");
  assert.match(printed, /asks for a PIN/);
  for (const hidden of [pin, "Zimmerli"]) assert.ok(!printed.includes(hidden), printed);
  await shot(desk, "share-print");
  await desk.emulateMedia({ media: "screen", colorScheme: "light" });
  await desk.getByRole("button", { name: "Close" }).click();
  await desk.locator(".sheet").waitFor({ state: "detached" });

  // The visitor comes to the other node.
  const elsewhere = url.replace(new URL(url).origin, ring.nodes[1].http);
  const page = await openLink(t, elsewhere, phone);
  const asked = [];
  page.on("request", (request) => asked.push(request.url()));
  await enterPIN(page, otherPIN(pin));
  await page.getByText("You have 9 attempts left").waitFor();
  await checkAccessible(page);
  await shot(page, "link-pin");
  await enterPIN(page, pin);
  await image(page, "1 of 3").waitFor();
  assert.match(await page.getByRole("heading", { level: 1 }).innerText(), /Zimmerli/);
  await eventually("the thumbnail is shown", () => page.locator(".study-thumbnail img").evaluate((img) => img.naturalWidth));
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= phone.viewport.width, "wider than a phone");
  const stage = await page.locator(".viewer-stage").boundingBox();
  assert.ok(stage.y + stage.height <= phone.viewport.height, "the image is not on the first screen");
  await checkAccessible(page);
  await shot(page, "link-phone");

  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Download ZIP" }).click()]);
  const zip = await readFile(await download.path());
  assert.ok(zip.subarray(0, 2).equals(Buffer.from("PK")) && zip.includes("DICOMDIR"));

  await page.getByRole("button", { name: "Letter" }).click();
  assert.match((await ask(page, await page.getByRole("link", { name: "Save the PDF" }).getAttribute("href"))).text, /^%PDF/);
  await page.reload(); // a reload asks for no PIN
  await page.getByRole("button", { name: "Axial" }).click();
  await image(page, "1 of 3").waitFor();
  assert.deepEqual(asked.filter((address) => address.split("#")[0].includes(url.split("#")[1])), []);

  // A viewer looks for earlier studies by the patient's ID.
  const found = await ask(page, `./dicom-web/studies?PatientID=${patient.id}`);
  assert.deepEqual(JSON.parse(found.text).map((match) => match["0020000D"].Value[0]), [ct.uid]);
  const rendered = ({ uid, series }) => `dicom-web/studies/${uid}/series/${series}/instances/${series}.1/rendered`;
  assert.equal((await ask(page, `./${rendered(ct)}`)).status, 200);
  for (const path of [
    `./${rendered(prior)}`, `./dicom-web/studies/${prior.uid}/metadata`, `./zip?study=${prior.uid}`, "./api/v1/studies",
    `/${rendered(ct)}`, `/api/v1/studies/${ct.uid}`, "/api/v1/shares",
  ]) assert.ok([401, 403, 404].includes((await ask(page, path)).status), path);

  await visit(desk, `/shares?study=${ct.uid}`);
  const row = desk.getByRole("row", { name: `Dr ${markup}` });
  assert.match(await row.innerText(), /Zimmerli[^]*CT Head[^]*Download · PIN[^]*Active[^]*1 time/);
  await checkAccessible(desk);
  await shot(desk, "shares");
  await row.getByRole("button", { name: "Revoke" }).click();
  await desk.getByLabel("Reason").fill("Sent to the wrong address");
  await desk.getByRole("dialog").getByRole("button", { name: "Revoke" }).click();
  await row.getByText("Revoked").waitFor();

  assert.equal((await ask(page, `./${rendered(ct)}`)).status, 410);
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange"))); // saves the wait for the next check
  await heading(page, "This link was revoked").waitFor();
  assert.equal(await page.locator("canvas").count(), 0);
  assert.doesNotMatch(await page.locator("body").textContent(), /Zimmerli/);
  await shot(page, "link-revoked");
  await page.reload();
  await heading(page, "This link was revoked").waitFor();
});

test("a view-only link shows several studies, and its next request after a revocation ends it", async (t) => {
  const sheet = join(ring.dir, "sheet.html");
  const link = await create(ct.uid, prior.uid, "--page", sheet);
  const page = await openLink(t, link.url);
  const menu = page.getByLabel("Study (2 are shared)");
  await menu.selectOption(prior.uid);
  await image(page, "1 of 2").waitFor();
  await page.getByText(`Prior ${markup}`).last().waitFor();
  assert.equal(await page.locator("#injected").count(), 0);
  assert.equal(await page.getByRole("link", { name: "Download" }).count(), 0);
  assert.equal((await ask(page, "./zip")).status, 403);
  await shot(page, "link-desk");

  await page.context().setOffline(true);
  await menu.selectOption(ct.uid);
  await page.getByText("Check your internet connection").waitFor();
  await page.context().setOffline(false);

  await ring.osteon(["share", "revoke", link.id]);
  await menu.selectOption(prior.uid);
  await heading(page, "This link was revoked").waitFor();

  const paper = await page.context().newPage();
  await paper.setContent(await readFile(sheet, "utf8"));
  assert.equal(await scan(paper), link.url);
});

test("a de-identified link shows the images, and no answer names the patient", async (t) => {
  await ring.osteon(["deidentify", "profile", "add", "trial"]);
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}` });
  await page.getByRole("button", { name: "Share…" }).click();
  await page.getByLabel("Patient's identity").selectOption("trial");
  await page.getByRole("button", { name: "Create the link" }).click();
  const url = await page.getByRole("link", { name: "Open the link" }).getAttribute("href");
  await page.goto("about:blank"); // the console's session stays, and must add nothing to the link
  const answers = [];
  page.on("requestfinished", (request) => {
    if (request.url().includes("/share/")) answers.push(request.response().then((response) => response.text()));
  });
  await page.goto(url);
  await image(page, "1 of 3").waitFor();
  await page.getByText("1 file could not be shared").waitFor();
  await shot(page, "link-deidentified");
  await page.getByRole("button", { name: "DICOM tags" }).click();
  await page.getByRole("dialog").getByText("Patient Identity Removed").waitFor();
  await settled(page);
  page.removeAllListeners("requestfinished");
  const seen = (await Promise.all(answers)).join();
  assert.match(seen, /"0020000D"/);
  for (const secret of ["Zimmerli", patient.id, ct.uid, ct.series, "North Hospital"]) assert.ok(!seen.includes(secret), secret);
});

test("a link that does not open says why", async (t) => {
  const brief = await create(ct.uid, "--valid", "1s");
  const { url, pin } = await create(ct.uid, "--pin");
  const page = await openLink(t, url.split("#")[0]);
  await heading(page, "This link is incomplete").waitFor();
  await page.goto(url.slice(0, -1));
  await heading(page, "This link does not work").waitFor();

  await page.goto(url);
  await page.getByLabel("PIN").waitFor();
  await page.context().setOffline(true);
  await page.getByLabel("PIN").fill(pin);
  await page.keyboard.press("Enter");
  await page.getByText("No connection").waitFor();
  await page.context().setOffline(false);
  for (let attempt = 0; attempt < 10; attempt++) await enterPIN(page, otherPIN(pin));
  await heading(page, "This link is locked").waitFor();

  await eventually("the brief link has expired", () => Date.now() > Date.parse(brief.expires));
  await page.goto(brief.url);
  await heading(page, "This link has expired").waitFor();
});

test("an admin sees everybody's links, each with its study", async (t) => {
  await ring.addUser("admin", "admin");
  await create(ct.uid, "--note", "For Alpha");
  await create(prior.uid, ct.uid, "--note", "For Beta");
  const page = await openConsole(t, ring.nodes[0].http, { user: "admin", path: "/shares" });
  assert.match(await page.getByRole("row", { name: "For Alpha" }).innerText(), /CT Head/);
  assert.match(await page.getByRole("row", { name: "For Beta" }).innerText(), /Prior[^]*and 1 other study/);
});

test("the sender hears of files that the link cannot show, and of an address that nobody reaches", async (t) => {
  const mixed = study({ id: "MIXED", slices: 1 });
  const plan = file({
    ...mixed.shared, "00080016": ["UI", "1.2.840.10008.5.1.4.1.1.481.5"], "00080018": ["UI", newUID()],
    "00080060": ["CS", "RTPLAN"], "0020000E": ["UI", newUID()],
  });
  await ring.store([...mixed.files, plan]);
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${mixed.uid}` });
  const press = (name) => page.getByRole("button", { name }).click();
  await press("Share…");
  await page.getByText("The recipient will not see 1 of 2 files (RTPLAN)").waitFor();
  await press("Cancel");
  await page.route(/\/rendered/, (route) => route.fulfill({ status: 406 })); // as from a node without the decoder
  await press("Share…");
  await page.getByText("The recipient will not see 2 of 2 files (CT, RTPLAN)").waitFor();
  await press("Create the link");
  await page.getByText("This link works only on this computer").waitFor();
});
