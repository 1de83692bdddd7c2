// The study list and a patient's timeline.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, settled, shot, startRing, study, visit } from "./harness.js";
import { code, file, seriesOf } from "./instances.js";

const anna = { name: "Müller^Anna", id: "4711", issuer: "NORTH", birth: "19610304" };
const referred = { "00080090": ["PN", "Weber^Eva"], "00081010": ["SH", "ROOM4"] };
const studies = [
  { ...anna, date: "20260301", description: "Chest with contrast", accession: "N26-0311" },
  { ...anna, date: "20260112", description: "Left knee", modality: "MR", accession: "S26-0007", institution: "South Clinic" },
  { ...anna, date: "20230920", description: "Abdomen", modality: "US", accession: "N23-9120", name: "Berg^Anna" },
  { name: "Zimmer^Paul", id: "4711", issuer: "SOUTH", sex: "M", date: "20250505", description: "Head", more: referred },
  { ...anna, name: "MUELLER^ANNA", id: "W-90", issuer: "WEST", date: "20240202", description: "Spine" },
  ...Array.from({ length: 50 }, (_, i) => ({
    name: `Adams^Kim ${i}`, id: `P${1000 + i}`, issuer: "NORTH", date: `${1970 + i}0615`, accession: `OLD-${i}`,
  })),
];

let ring;
before(async () => {
  ring = await startRing();
  const made = studies.map((s) => study({ ...s, slices: 1, size: 8 }));
  const titles = [["Report", "18748-4", "LN"], ["Report", "126000", "DCM"], ["Report", "113701", "DCM"]];
  const documents = titles.flatMap((title, i) => seriesOf(made[i].shared, "88.22", "SR", "", { "0040A043": code(...title) }));
  await ring.store([...made.flatMap(({ files }) => files), ...documents.map((elements) => file(elements))]);
  await ring.addUser("carla", "curator");
  await ring.addUser("cleo", "clinician", "--site", ring.nodes[0].site);
});
after(() => ring?.stop());

// Waits until the list shows these studies, in this order.
async function shows(page, descriptions) {
  await eventually(`the list shows ${descriptions}`, async () => {
    assert.deepEqual(await page.locator("td.study-name > a").allTextContents(), descriptions);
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

test("a limited clinician filters, chooses columns, labels, selects and exports", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "cleo", path: "/studies?q=4 Mar 1961" });
  const click = (name) => page.getByRole("button", { name, exact: true }).click();
  await shows(page, ["Chest with contrast", "Left knee", "Spine", "Abdomen"]);
  const reported = page.locator("td.study-name", { hasText: "Has a report" }).getByRole("link");
  assert.deepEqual(await reported.allTextContents(), ["Chest with contrast"]);
  await reported.click();
  await click("Add label");
  await page.getByRole("dialog").getByLabel("Label").fill("Teaching, =1+1, <b>to do");
  await click("Add");
  await click("Remove the label <b>to do");
  await page.getByText("<b>to do").waitFor({ state: "detached" });
  await shots(page, "labels");
  await page.getByRole("link", { name: "Teaching" }).click();
  await shows(page, ["Chest with contrast"]);

  await click("Columns");
  await page.getByRole("checkbox", { name: "Device" }).check();
  await page.getByRole("checkbox", { name: "Accession" }).uncheck();
  await shots(page, "list-columns");
  // The user leaves before the list has heard that the dialog closed. The label must not come along.
  await page.evaluate(() => addEventListener("close", () => { location.hash = "#/studies"; }, { capture: true, once: true }));
  await click("Apply");
  await page.getByRole("columnheader", { name: "Device" }).waitFor();
  assert.equal(new URL(page.url()).hash, "#/studies");
  for (const [filter, text, found] of [["Referrer", "weber", "Head"], ["Institution", "south", "Left knee"], ["Device", "room", "Head"]]) {
    await visit(page, "/studies");
    await click("More filters");
    await page.getByRole("textbox", { name: filter }).fill(text);
    await shows(page, [found]);
  }
  await page.getByRole("cell", { name: "ROOM4" }).waitFor();
  assert.equal(await page.getByRole("columnheader", { name: "Accession" }).count(), 0);
  await shots(page, "list-filters");

  await visit(page, "/studies");
  const boxes = page.locator("tbody input");
  await boxes.nth(0).click();
  await boxes.nth(2).click({ modifiers: ["Shift"] });
  await shots(page, "list-selection");
  await click("Next");
  await page.getByText("3 selected, 3 not on this page").waitFor();
  await checkAccessible(page);
  await click("Previous");
  await click("Select all matches"); // the limit stops the page's count at 51
  await page.getByText("All 55 matches selected").waitFor();
  assert.equal(await page.locator("tbody :checked").count(), 50);

  const [download] = await Promise.all([page.waitForEvent("download"), click("Export CSV")]);
  const lines = (await readFile(await download.path(), "utf8")).split(/(?<=\r\n)/);
  assert.equal(lines.length, 1 + 55);
  assert.match(lines[0], /^\ufeffpatient_name,/);
  assert.match(lines[1], /^Müller\^Anna,4711,NORTH,1961-03-04,F,2026-03-01,09:30:00,.*,true,"'=1\+1,Teaching",/);
  await page.route("**/list/csv", (route) => route.fulfill({ body: lines.slice(0, -1).join("") }));
  await click("Export CSV");
  await page.getByText("The export was cut off").waitFor();

  await page.getByRole("searchbox").fill("zimmer");
  await shows(page, ["Head"]);
  assert.ok(await page.getByRole("region", { name: "Selection" }).isHidden());
});

// Saves screenshots at the sizes of a phone and a laptop, if screenshots are wanted.
async function shots(page, name) {
  for (const [width, height] of process.env.CONSOLE_SHOTS ? [[390, 664], [1366, 800]] : []) {
    await page.setViewportSize({ width, height });
    await page.screenshot({ path: `${process.env.CONSOLE_SHOTS}/${name}-${width}.png` });
  }
}
