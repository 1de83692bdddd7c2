// Visits every page with every role, on a ring whose data is full of markup.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { pages } from "../web/pages.js";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const markup = "<script>alert(1)</script><img src=x onerror=alert(2)>";
const plain = study({ name: "Zimmerli^Quirin", id: "ZQ-48151623", accession: "ACC-7729104", description: "Xiphoid survey" });
const hostile = study({
  name: "<script>alert(1)</script>^<b id=injected>", id: "\"><b id=injected>", issuer: "<i id=injected>", accession: "<b id=injected>",
  description: markup, institution: markup, more: { "0008103E": ["LO", markup] },
});
// Another image with the same UID raises a question in quality control.
const conflicting = study({ uid: hostile.uid, series: hostile.series, slices: 1, name: "<img src=x onerror=alert(3)>" });
const patientData = ["Zimmerli", "Quirin", "ZQ-48151623", "ACC-7729104", "Xiphoid", plain.uid, hostile.uid];

const addresses = {
  "/device": `/device?${new URLSearchParams({ title: markup })}`,
  "/studies/{uid}": `/studies/${hostile.uid}`,
  "/patient": `/patient?${new URLSearchParams({ id: "\"><b id=injected>", issuer: "<i id=injected>" })}`,
};
const addressOf = (page) => addresses[page.path] ?? page.path;

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([...plain.files, ...hostile.files]);
  await ring.store(conflicting.files);
  for (const role of ["admin", "clinician", "curator", "operator", "auditor"]) await ring.addUser(role, role);
  await ring.osteon(["study", "hold", hostile.uid, "--reason", markup]);
  await eventually("the study is sealed", () => ring.osteon(["study", "seal", plain.uid]).then(() => true));
});
after(() => ring?.stop());

const menuOf = (page) => page.getByRole("navigation", { name: "Pages" }).locator("a").allTextContents();

test("every page shows markup as text, and axe finds no serious violation in light or dark", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "admin" });
  const showMarkup = [];
  for (const entry of pages) {
    await page.emulateMedia({ colorScheme: "light" });
    await page.setViewportSize({ width: 1360, height: 900 });
    await visit(page, addressOf(entry));
    assert.deepEqual(await page.locator("main [role=alert]:visible").allTextContents(), [], entry.path);
    assert.equal(await page.locator("#injected, body script, img[src=x]").count(), 0, entry.path);
    if ((await page.locator("main").innerText()).includes("<script>alert(1)</script>")) showMarkup.push(entry.path);
    await checkAccessible(page);
    await shot(page, `every-${entry.module}`);

    await page.emulateMedia({ colorScheme: "dark" });
    await page.setViewportSize({ width: 820, height: 1180 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${entry.path} is wider than a tablet`);
    await checkAccessible(page);
    await shot(page, `every-${entry.module}-tablet`);
  }
  for (const path of ["/studies", "/studies/{uid}", "/patient", "/qc", "/holds"]) assert.ok(showMarkup.includes(path), path);
});

test("an admin's menu fits a laptop's window, and offers every page", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "admin", path: "/holds" });
  await settled(page);
  const nav = page.getByRole("navigation", { name: "Pages" });
  assert.ok(await nav.getByRole("link", { name: "Holds" }).isVisible(), "an address opens its group");
  for (const height of [800, 650]) {
    await page.setViewportSize({ width: 1366, height });
    const offered = [];
    for (const group of await nav.locator("summary").all()) {
      await group.press("Enter");
      offered.push(...await nav.getByRole("link").allTextContents());
      const signOut = await page.getByRole("button", { name: "Sign out" }).boundingBox();
      assert.ok(signOut.y + signOut.height <= height, `Sign out is below ${height}`);
      assert.ok(await nav.evaluate((e) => e.scrollHeight <= e.clientHeight), `the menu scrolls at ${height}`);
    }
    assert.deepEqual(offered, pages.filter(({ group }) => group).map(({ title }) => title));
  }
  await shot(page, "menu");
  await page.setViewportSize({ width: 390, height: 664 });
  await page.getByRole("button", { name: "Menu" }).click();
  await nav.getByText("Health").click();
  await checkAccessible(page);
  await shot(page, "menu-phone");
});

const menus = {
  clinician: ["Studies", "Worklist", "Shares", "Outgoing queue"],
  curator: ["Studies", "Worklist", "Shares", "Outgoing queue", "Import", "Quality control", "Corrections", "HL7 messages", "Holds"],
  auditor: ["Audit log"],
};
for (const [role, menu] of Object.entries(menus)) {
  test(`the ${role} sees only the pages of that role, and they work`, async (t) => {
    const page = await openConsole(t, ring.nodes[0].http, { user: role });
    await settled(page);
    assert.deepEqual(await menuOf(page), menu);
    for (const entry of pages.filter(({ title, under }) => menu.includes(title) || (under && menu.includes("Studies")))) {
      await visit(page, addressOf(entry));
      assert.deepEqual(await page.locator("main [role=alert]:visible").allTextContents(), [], entry.path);
    }
    await visit(page, "/nodes");
    assert.equal(await page.getByRole("heading", { level: 1 }).innerText(), "Not allowed");
  });
}

test("an operator finds no patient data", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "operator" });
  const answers = [];
  const keep = (request) => {
    if (request.url().includes("/api/")) answers.push(request.response().then((response) => response.text()));
  };
  page.on("requestfinished", keep);
  await settled(page);
  const menu = await menuOf(page);
  assert.ok(menu.includes("Overview") && !menu.includes("Studies"), menu.join());

  const seen = [];
  for (const entry of pages) {
    await visit(page, addressOf(entry));
    assert.deepEqual(await page.locator("main [role=alert]:visible").allTextContents(), [], entry.path);
    seen.push(await page.locator("body").textContent());
  }
  page.off("requestfinished", keep); // the page goes on polling
  seen.push(...await Promise.all(answers));
  assert.ok(seen.some((text) => text.includes('"nodes"')), "the test saw no answer of the API");
  for (const secret of patientData) assert.deepEqual(seen.filter((text) => text.includes(secret)), [], secret);

  const study = `/dicom-web/studies/${plain.uid}`;
  for (const path of ["/api/v1/studies", `/api/v1/studies/${plain.uid}`, "/api/v1/qc", "/dicom-web/studies", `${study}/metadata`]) {
    assert.equal((await page.request.get(ring.nodes[0].http + path)).status(), 403, path);
  }
});
