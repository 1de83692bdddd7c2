// Tests how the viewers show a study that is only a part, and how a curator accepts it.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { showSeries } from "./drawn.js";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";
import { seeSlices } from "./slices.js";

const whole = study({ description: "Whole CT" });
const short = study({ description: "Short CT", date: "20250101" });
const other = study({ id: "P2", name: "Cut^Carl", description: "Other CT" });

let ring, http;
before(async () => {
  ring = await startRing();
  http = ring.nodes[0].http;
  await ring.store([...whole.files, ...short.files.slice(0, 2), ...other.files.slice(0, 2)]);
  for (const { files } of [short, other]) { // the transfer of the third image ends early
    await fetch(`${http}/dicom-web/studies`, {
      method: "POST",
      headers: { Authorization: `Bearer ${ring.token}`, "Content-Type": 'multipart/related; type="application/dicom"; boundary=part' },
      body: new Blob(["--part\r\nContent-Type: application/dicom\r\n\r\n", files[2].subarray(0, -2000)]),
    });
  }
  await eventually("two studies are incomplete", async () => (await incomplete()).studies.length === 2);
  await ring.addUser("carol", "curator");
});
after(() => ring?.stop());

const incomplete = async () => JSON.parse(await ring.osteon(["qc", "incomplete", "list", "--json"]));
const open = (t, path) => openConsole(t, http, { user: "carol", path });
const caution = (page, text) => page.locator("#caution", { hasText: text }).waitFor();
const image = (page) => page.getByRole("img", { name: /^Image \d of \d$/ }).waitFor();

async function confirm(page, verb) {
  await page.getByRole("dialog").getByLabel("Reason").fill("the scanner no longer has them");
  await page.getByRole("dialog").getByRole("button", { name: verb }).click();
  await page.waitForFunction(() => !document.querySelector("dialog"));
}

test("OHIF shows the images of a part, and warns only of that study", async (t) => {
  const page = await open(t, "");
  const metadata = page.waitForResponse(/\/metadata$/);
  await page.goto(`${http}/ohif/viewer?StudyInstanceUIDs=${short.uid}`);
  assert.equal((await metadata).status(), 206);
  await seeSlices(page);
  await caution(page, /^This study is incomplete/);
  await shot(page, "ohif-part");

  await page.goto(`${http}/ohif/viewer?StudyInstanceUIDs=${whole.uid}`);
  await seeSlices(page);
  assert.equal(await page.locator("#caution").textContent(), "");
  assert.equal(await showSeries(page, short.uid, short.series), "image");
  await caution(page, /^Short CT, 2025-01-01: This study is incomplete[^\n]*$/);
});

test("the study's page and its links show the images of a part, and say so", async (t) => {
  const pages = [await open(t, `/studies/${short.uid}`)];
  for (const flags of [[], ["--deidentify"]]) {
    const [address, secret] = JSON.parse(await ring.osteon(["share", "create", short.uid, ...flags, "--json"])).url.split("#");
    pages.push(await openConsole(t, address.replace(/\/$/, ""), { path: secret }));
  }
  for (const page of pages) {
    await page.getByText("2 of 3 announced images have arrived.").waitFor();
    await image(page);
  }
  await visit(pages[0], `/studies/${whole.uid}`);
  await pages[0].getByText("Whole CT").first().waitFor();
  await image(pages[0]);
  assert.doesNotMatch(await pages[0].locator("main").innerText(), /incomplete|may be missing|not up to date/);
});

test("each viewer has words for each code", async (t) => {
  const [address, secret] = JSON.parse(await ring.osteon(["share", "create", whole.uid, "--json"])).url.split("#");
  const [desk, link] = [await open(t, `/studies/${whole.uid}`), await openConsole(t, address.replace(/\/$/, ""), { path: secret })];
  const texts = [/does not answer/, /old archive did not send/, /newer version|earlier version/, /not up to date/];
  for (const page of [desk, link]) {
    await image(page);
    await page.route(/\/dicom-web\/studies\/[\d.]+\/series(\?|$)/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, headers: { ...response.headers(), "osteon-warning": "node-unheard, incomplete, newer-version-waits, stale" } });
    });
    await page.reload();
    for (const text of texts) await page.locator(".banner", { hasText: text }).waitFor();
  }
  await desk.goto(`${http}/ohif/viewer?StudyInstanceUIDs=${whole.uid}`);
  for (const text of texts) await caution(desk, text);
});

test("a curator accepts incomplete studies, and ends a device's excuse", async (t) => {
  await ring.osteon(["qc", "incomplete", "excuse", "CT9"]);
  const page = await open(t, "/qc?show=incomplete");
  await page.getByRole("row", { name: /Short CT.*1 image/ }).waitFor();
  await settled(page);
  await checkAccessible(page);
  await shot(page, "incomplete-studies");
  await page.getByRole("button", { name: "Accept these 2 studies…" }).click();
  await confirm(page, "Accept as complete");
  await page.getByText("No study lacks images").waitFor();
  await page.getByRole("button", { name: "Count its announcements…" }).click();
  await confirm(page, "Count them");
  assert.deepEqual(await incomplete(), { excused: [], studies: [] });
  assert.equal((await page.request.get(`${http}/dicom-web/studies/${short.uid}/metadata`)).status(), 200);
});
