// The study list and a patient's timeline.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const anna = { name: "Müller^Anna", id: "4711", issuer: "NORTH", birth: "19610304" };
const studies = [
  { ...anna, date: "20260301", description: "Chest with contrast", accession: "N26-0311" },
  { ...anna, date: "20260112", description: "Left knee", modality: "MR", accession: "S26-0007", institution: "South Clinic" },
  { ...anna, date: "20230920", description: "Abdomen", modality: "US", accession: "N23-9120", name: "Berg^Anna" },
  { name: "Zimmer^Paul", id: "4711", issuer: "SOUTH", sex: "M", date: "20250505", description: "Head" },
  { ...anna, name: "MUELLER^ANNA", id: "W-90", issuer: "WEST", date: "20240202", description: "Spine" },
  ...Array.from({ length: 50 }, (_, i) => ({
    name: `Adams^Kim ${i}`, id: `P${1000 + i}`, issuer: "NORTH", date: `${1970 + i}0615`, accession: `OLD-${i}`,
  })),
];

let ring;
before(async () => {
  ring = await startRing();
  await ring.store(studies.flatMap((s) => study({ ...s, slices: 1, size: 8 }).files));
  await ring.addUser("carla", "curator");
});
after(() => ring?.stop());

// Waits until the list shows these studies, in this order.
async function shows(page, descriptions) {
  await eventually(`the list shows ${descriptions}`, async () => {
    assert.deepEqual(await page.locator("td.study-name a").allTextContents(), descriptions);
    return true;
  });
}

test("the list searches as the user types, sorts all matches, and keeps its state in the URL", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "carla", path: "/studies" });
  await page.getByText("1–50 of 55 studies").waitFor();
  await shot(page, "list");
  await page.getByRole("button", { name: "Patient", exact: true }).click();
  await page.locator("th[aria-sort=ascending]").waitFor();
  await page.getByRole("button", { name: "Next" }).click();
  await shows(page, ["Abdomen", "Spine", "Chest with contrast", "Left knee", "Head"]);
  assert.equal(new URL(page.url()).hash, "#/studies?sort=patient&page=2");

  const box = page.getByRole("searchbox", { name: "Search" });
  await box.pressSequentially("anna müll");
  await shows(page, ["Spine", "Chest with contrast", "Left knee"]);
  await page.getByLabel("Modality").selectOption("MR");
  await shows(page, ["Left knee"]);
  await page.reload();
  await shows(page, ["Left knee"]);
  assert.equal(await box.inputValue(), "anna müll");
  await box.press("ArrowDown");
  assert.equal(await page.locator(":focus").textContent(), "Left knee");

  await page.getByRole("button", { name: "Clear filters" }).click();
  await box.fill("Simmer");
  await page.getByText("Nothing matches exactly").waitFor();
  await shows(page, ["Head"]);
  await checkAccessible(page);
  await visit(page, "/studies?when=today");
  await page.getByText("No study matches").waitFor();
  await shot(page, "list-empty");

  await page.setViewportSize({ width: 820, height: 700 });
  await page.emulateMedia({ colorScheme: "dark" });
  await visit(page, "/studies?id=4711&from=2025-01-01&sort=-received");
  assert.equal(await page.locator("td.study-name").count(), 3);
  await shot(page, "list-tablet");

  // A slow search is given up when the user types on, so its answer cannot replace the newer one.
  const isSlow = (request) => request.postData()?.includes("zimmer");
  await page.route("**/search/list", (route) => isSlow(route.request()) || route.fallback());
  await Promise.all([page.waitForRequest(isSlow), box.fill("zimmer")]);
  await Promise.all([page.waitForEvent("requestfailed", isSlow), box.fill("chest")]);
  await shows(page, ["Chest with contrast"]);
});

test("a timeline has the patient's studies from all hospitals, and only points to other records", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "carla", path: "/studies?q=n26-0311" });
  await page.getByRole("link", { name: "Müller, Anna", exact: true }).click();
  await page.getByText("3 studies from North Hospital and South Clinic.").waitFor();
  await settled(page);
  assert.deepEqual(await page.locator(".timeline-study a").allTextContents(), ["Chest with contrast", "Left knee", "Abdomen"]);
  await page.getByText("Recorded as Berg, Anna").waitFor();
  await page.getByRole("table", { name: "Same name and date of birth" }).getByText("W-90").waitFor();
  await checkAccessible(page);
  await shot(page, "patient");

  await page.getByRole("table", { name: "Same ID from another issuer" }).getByRole("link", { name: "Zimmer, Paul" }).click();
  await page.getByRole("heading", { name: "Zimmer, Paul" }).waitFor();
  assert.deepEqual(await page.locator(".timeline-study a").allTextContents(), ["Head"]);
  await visit(page, "/patient?id=4711");
  await page.getByText("No studies under this ID without an issuer").waitFor();
});
