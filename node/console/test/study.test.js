// Tests the study page: the light viewer, documents, tags, storage and the download.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, file, newUID, openConsole, settled, shot, startRing, study, visit } from "./harness.js";

const ct = study({ slices: 12, issuer: "NORTH", more: { "00090010": ["LO", "ACME"], "00091001": ["LO", "<b>bold</b>"] } });
const script = "<html><script>top.ran = true; alert('ran')</script></html>";
const code = (meaning) => ["SQ", [{ "00080100": ["SH", "1"], "00080102": ["SH", "99TEST"], "00080104": ["LO", meaning] }]];

// Returns an instance in a series of its own.
function instance(sopClass, modality, description, elements) {
  return file({
    ...ct.shared,
    "00080016": ["UI", `1.2.840.10008.5.1.4.1.1.${sopClass}`], "00080018": ["UI", newUID()], "00080060": ["CS", modality],
    "0008103E": ["LO", description], "0020000E": ["UI", newUID()], "00200011": ["IS", 9], ...elements,
  });
}

// Each frame of the clip is one grey: 50, 100 and 150. It names no window.
const clip = instance("3.1", "US", "Clip", {
  "00181063": ["DS", 40], "00280002": ["US", 3], "00280004": ["CS", "RGB"], "00280006": ["US", 0], "00280008": ["IS", 3],
  "00280010": ["US", 16], "00280011": ["US", 16], "00280100": ["US", 8], "00280101": ["US", 8], "00280102": ["US", 7],
  "00280103": ["US", 0], "7FE00010": ["OB", Buffer.concat([50, 100, 150].map((grey) => Buffer.alloc(16 * 16 * 3, grey)))],
});
const report = instance("88.11", "SR", "Findings", {
  "0040A040": ["CS", "CONTAINER"], "0040A043": code("Radiology Report"),
  "0040A730": ["SQ", [{ "0040A040": ["CS", "TEXT"], "0040A043": code("Impression"), "0040A160": ["UT", `Normal. ${script}`] }]],
});
const encapsulated = { "00420011": ["OB", Buffer.from(script)], "00420012": ["LO", "text/html"] };

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([...ct.files, clip, report, instance("104.1", "DOC", "Letter", encapsulated),
    instance("104.2", "DOC", "Summary", encapsulated), instance("481.5", "RTPLAN", "Plan", {})]);
  await ring.addUser("clinician", "clinician");
});
after(() => ring?.stop());

async function openStudy(t, options) {
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician", path: `/studies/${ct.uid}`, ...options });
  await image(page, "1 of 12").waitFor();
  return page;
}

const image = (page, position) => page.getByRole("img", { name: `Image ${position}`, exact: true });
const choose = (page, name) => page.getByRole("navigation", { name: "Series" }).getByRole("button", { name }).click();

// Waits until the pixel at the centre of the image has a grey, give or take the error of JPEG.
function centreBecomes(page, grey) {
  return eventually(`the centre is ${grey}`, () => page.locator("canvas").evaluate((canvas, wanted) => {
    const [red] = canvas.getContext("2d").getImageData(canvas.width / 2, canvas.height / 2, 1, 1).data;
    return Math.abs(red - wanted) <= 4;
  }, grey));
}

test("the viewer scrolls, windows, zooms and plays", async (t) => {
  const page = await openStudy(t, { hasTouch: true });
  const stage = page.getByRole("application", { name: "Image viewer" });
  await centreBecomes(page, 166); // 100 HU in the stored window of 400 about 40
  await settled(page);
  await checkAccessible(page);
  await shot(page, "study");

  await stage.hover();
  await page.mouse.wheel(0, 100);
  await image(page, "2 of 12").waitFor();
  await stage.press("End");
  await image(page, "12 of 12").waitFor();
  await page.getByLabel("Window preset").selectOption("Bone");
  await centreBecomes(page, 85);
  await stage.press("r");
  await centreBecomes(page, 166);

  await page.getByRole("button", { name: "Window", exact: true }).click();
  const box = await stage.boundingBox();
  const [x, y] = [Math.round(box.x + box.width / 2), Math.round(box.y + box.height / 2)];
  await page.mouse.move(x, y);
  await page.mouse.down();
  await page.mouse.move(x, y + 75);
  await page.mouse.up();
  await stage.getByText("W 400 · L 140").waitFor();
  await centreBecomes(page, 102);

  const touch = await page.context().newCDPSession(page);
  const fingers = (gap) => [{ x: x - gap, y, id: 1 }, { x: x + gap, y, id: 2 }];
  await touch.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: fingers(50) });
  await touch.send("Input.dispatchTouchEvent", { type: "touchMove", touchPoints: fingers(100) });
  await touch.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
  await stage.getByText("Zoom 200%").waitFor();

  await choose(page, "Clip");
  await centreBecomes(page, 50);
  await eventually("the clip's own rate is set", async () => (await page.getByLabel("Images per second").inputValue()) === "25");
  await stage.press("Shift+ArrowUp");
  await centreBecomes(page, 67);
  await stage.press("r");
  await page.getByRole("button", { name: "Play" }).click();
  await centreBecomes(page, 150);
  await centreBecomes(page, 50);
  await page.reload();
  await image(page, "1 of 3").waitFor();
});

test("an image at rest is shown without loss, and never over its successor", async (t) => {
  const page = await openStudy(t);
  const stage = page.getByRole("application");
  const isLossless = (request) => request.headers().accept === "image/png";
  const path = (number) => `/instances/${ct.series}.${number}/rendered`;
  // Compares the canvas with the node's PNG of an image.
  const shows = (url) => page.locator("canvas").evaluate(async (canvas, address) => {
    const bitmap = await createImageBitmap(await (await fetch(`${address}&accept=image/png`)).blob());
    const [wanted, seen] = [bitmap, canvas].map((source) => {
      const context = new OffscreenCanvas(bitmap.width, bitmap.height).getContext("2d");
      context.drawImage(source, 0, 0);
      return context.getImageData(0, 0, bitmap.width, bitmap.height).data;
    });
    return wanted.every((value, i) => value === seen[i]);
  }, url);

  await page.route(`**${path(2)}*`, (route) => (isLossless(route.request()) ? undefined : route.continue())); // never answered
  const held = page.waitForRequest((request) => isLossless(request) && request.url().includes(path(2)));
  await stage.press("ArrowDown");
  const overtaken = await held;
  const dropped = page.waitForEvent("requestfailed", (request) => request === overtaken);
  const last = page.waitForRequest((request) => isLossless(request) && request.url().includes(path(12)));
  await stage.press("End");
  await dropped;
  const url = (await last).url();
  await eventually("the screen equals the PNG", () => shows(url));
});

test("a failed image is never replaced by its neighbour", async (t) => {
  const page = await openStudy(t);
  const last = `**/instances/${ct.series}.12/rendered*`;
  await page.route(last, (route) => route.abort());
  await page.reload();
  await image(page, "1 of 12").waitFor();
  await page.getByRole("application").press("End");
  await page.getByText("No connection").waitFor();
  assert.equal(await page.locator("canvas").isVisible(), false);
  await page.unroute(last);
  await page.getByRole("button", { name: "Try again" }).click();
  await image(page, "12 of 12").waitFor();
});

test("reports, documents and tags stay text, and the study downloads", async (t) => {
  const page = await openStudy(t);
  await page.getByRole("button", { name: "DICOM tags" }).click();
  await page.getByRole("row", { name: "(0010,0010) Patient Name PN Doe^Jane" }).waitFor();
  await checkAccessible(page);
  await shot(page, "study-tags");
  await page.getByLabel("Find a tag").fill("0009,1001");
  assert.deepEqual(await page.getByRole("dialog").getByRole("cell").allTextContents(),
    ["(0009,1001)", "Private (ACME)", "LO", "<b>bold</b>"]);
  await page.getByRole("button", { name: "Close" }).click();

  await choose(page, "Findings");
  await page.getByRole("heading", { name: "Radiology Report" }).waitFor();
  await page.getByText(`Impression: Normal. ${script}`).waitFor();
  await checkAccessible(page);

  const saved = async (name) => {
    const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name }).click()]);
    return readFile(await download.path(), "latin1");
  };
  await choose(page, "Letter");
  assert.equal(await saved("Save the PDF"), script);
  const pdf = await page.request.get(await page.getByRole("link", { name: "Save the PDF" }).evaluate((link) => link.href));
  assert.equal(pdf.headers()["content-type"], "application/pdf");
  assert.equal(pdf.headers()["x-content-type-options"], "nosniff");
  assert.match(pdf.headers()["content-security-policy"], /^default-src 'none'(?!.*script-src)/);
  await choose(page, "Summary");
  assert.equal(await saved("Save the CDA document"), script);
  assert.equal(await page.evaluate(() => window.ran), undefined);
  await choose(page, "Plan");
  await page.getByText("This object has no image or text to show").waitFor();

  const zip = await saved("Download ZIP");
  assert.match(zip, /^PK.*DICOMDIR/s);
  assert.equal(new Set(zip.match(/DICOM\/S\d{7}\/I\d{7}/g)).size, 17);

  await page.getByText("This study may not survive the loss of a node").waitFor();
  await page.getByRole("button", { name: "Check every file" }).click();
  await page.getByText("17 files read back").waitFor();

  await visit(page, "/studies/1.2.3");
  await page.getByText("This study was not found").waitFor();
});
