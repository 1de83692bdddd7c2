// Checks what the light viewer draws, on the study page at a desk and on a link's page on a phone.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { hasKnownOrder } from "../web/pages/study/order.js";
import { checkAccessible, openConsole, settled, shot, startRing } from "./harness.js";
import { code, file, greyImage, items, newUID, overlayPlane, quarterGreys, seriesOf, studyElements } from "./instances.js";

const uid = newUID();
const instances = [];
function add(...args) {
  const added = seriesOf(studyElements({ uid }), ...args);
  instances.push(...added);
  return added;
}

const ds = (...values) => ["DS", values.join("\\")];
const plane = (...cosines) => ({ "00200037": ds(...cosines) });
const axial = plane(1, 0, 0, 0, 1, 0);
const sagittal = plane(0, 1, 0, 0, 0, -1);
const reference = (image) => ({ "00081150": image["00080016"], "00081155": image["00080018"] });

add("1.2", "MG", "Mammography", ...[["L", "MLO", "A\\FR", "01"], ["R", "CC", "P\\L", "00"]].map((words) => ({
  ...greyImage(), "00200011": ["IS", 1], "00080031": ["TM", "101500"],
  "00200062": ["CS", words[0]], "00185101": ["CS", words[1]], "00200020": ["CS", words[2]], "00282110": ["CS", words[3]],
})));
const [head] = add("2", "CT", "Head",
  { ...greyImage({ columns: 96, rows: 48 }), ...plane(1, 0, 0, 0, 0.94, -0.34), "00280030": ds(3, 1) },
  { ...greyImage({ columns: 48, rows: 48 }), "00280034": ["IS", "4\\3"] },
  { ...greyImage(), ...overlayPlane({ columns: 32, rows: 32, origin: [33, 1], isSet: () => true }) },
  { ...greyImage(), ...axial, "00280004": ["CS", "HSV"] });
add("11.1", "PR", "Turned", {
  "00081115": items({ "0020000E": head["0020000E"], "00081140": items(reference(head)) }),
  "00700041": ["CS", "Y"], "00700042": ["US", 90],
});
const [enhanced] = add("4.1", "MR", "Enhanced", {
  ...greyImage({ frames: 2 }),
  "52009229": items({ "00209071": items({ "00209072": ["CS", "R"] }) }),
  "52009230": items({ "00209116": items(axial) },
    { "00209116": items(sagittal), "00289110": items({ "00280030": ds(1, 2) }) }),
});
add("2", "CT", "Unnumbered", ...[3, 1, 2].map((place) => ({
  ...greyImage({ grey: () => 40 * place }), ...sagittal, "00200013": ["IS", ""], "00200032": ds(-place, 0, 0),
  "00080008": ["CS", "ORIGINAL\\PRIMARY\\AXIAL"],
})));
const slide = (flavour, side, image) => ({
  ...greyImage(image), "00080008": ["CS", `ORIGINAL\\PRIMARY\\${flavour}\\NONE`], "00209311": ["CS", "TILED_FULL"],
  "00480006": ["UL", side], "00480007": ["UL", side],
});
add("77.1.6", "SM", "Immunohistochemistry", slide("LABEL", 64, { grey: () => 10 }),
  slide("VOLUME", 120, { frames: 4, grey: (x, y, tile) => quarterGreys[tile] }));
const key = (named) => ({ "0040A040": ["CS", "IMAGE"], "00081199": items(named) });
add("88.59", "KO", "Chosen", {
  "0040A043": code("Of Interest"),
  "0040A730": items(key({ ...reference(enhanced), "00081160": ["IS", 2] }), key({ "00081155": ["UI", "1.2.3"] }),
    key({ ...reference(head), "00081199": items({ "00081155": ["UI", "1.2.4"] }) }),
    { "0040A040": ["CS", "TEXT"], "0040A160": ["UT", "<b>lesion</b>"] }),
});

// Channel c rises by (c + 1) / 10 mV for 0.2 s, every 2.5 s. After ten seconds it falls instead.
const leadNumbers = [1, 2, 3, 4, 5, 6, 7, 8, 61, 62, 63, 64];
const samples = Int16Array.from({ length: 12 * 2000 }, (_, at) => {
  const time = Math.floor(at / 12);
  return time % 250 >= 100 && time % 250 < 120 ? 20 * ((at % 12) + 1) * (time < 1000 ? 1 : -1) : 0;
});
const channel = (source, unit) => ({
  "003A0208": source, "003A0210": ds(2.5), "003A0211": code(unit, unit, "UCUM"), "003A0212": ds(2),
  "003A0205": ["CS", "OK"],
});
const rhythm = {
  "003A0005": ["US", 12], "003A0010": ["UL", 2000], "003A001A": ds(100), "54001004": ["US", 16], "54001006": ["CS", "SS"],
  "003A0200": items(...leadNumbers.map((n) => channel(code("Ableitung", `2:${n}`, "MDC"), "uV"))),
  "54001010": ["OW", Buffer.from(samples.buffer)],
};
const pressure = {
  ...rhythm, "003A0005": ["US", 1], "003A0010": ["UL", 6], "5400100A": ["OW", Buffer.of(0, 0x80)],
  "003A0200": items({ ...channel(code("Aorta"), "mm[Hg]"), "003A0213": ds(80), "003A0205": ["CS", "UNZEROED"] }),
  "54001010": ["OW", Buffer.from(Int16Array.of(0, 8, -32768, 4, 4, 4).buffer)],
};
add("9.1.1", "ECG", "Resting", { "54000100": items(rhythm, pressure, { ...rhythm, "003A0005": ["US", 11] }) });

let ring;
before(async () => {
  ring = await startRing();
  await ring.store(instances.map(file));
});
after(() => ring?.stop());

const tile = (page, name) => page.getByRole("navigation", { name: "Series" }).getByRole("button", { name });
const choose = (page, name) => tile(page, name).dispatchEvent("click");
const click = (page, name) => page.getByRole("button", { name, exact: true }).dispatchEvent("click");
const next = (page) => page.getByRole("application").press("ArrowDown");

// Runs in the browser. Returns a picture's height divided by its width, and its quarters' greys.
async function measure(picture) {
  await Object.assign(picture, { loading: "eager" }).decode?.();
  const context = new OffscreenCanvas(40, 40).getContext("2d", { willReadFrequently: true });
  context.drawImage(picture, 0, 0, 40, 40);
  const grey = (x, y) => 10 * Math.floor((context.getImageData(x, y, 1, 1).data[0] + 4) / 10);
  const shape = (picture.naturalHeight ?? picture.height) / (picture.naturalWidth ?? picture.width);
  return { shape: Number(shape.toFixed(1)), greys: [grey(10, 10), grey(30, 10), grey(10, 30), grey(30, 30)] };
}

// Runs in the browser. Reads the letters by their place on the screen, clockwise from the top.
function readLabels(stage) {
  const box = stage.getBoundingClientRect();
  const letters = [];
  for (const label of stage.querySelectorAll(".viewer-edge")) {
    const { x, y } = label.getBoundingClientRect();
    const [across, down] = [(x - box.x) / box.width, (y - box.y) / box.height];
    letters[[down < 0.2, across > 0.8, down > 0.8, across < 0.2].indexOf(true)] = label.textContent;
  }
  return { letters: letters.join(" "), marks: [...stage.querySelectorAll(".viewer-marks > *")].map((mark) => mark.innerText) };
}

async function see(page, want) {
  await settled(page);
  const got = { ...await page.locator("canvas").evaluate(measure), ...await page.locator(".viewer-stage").evaluate(readLabels) };
  assert.deepEqual(got, { shape: 1, greys: quarterGreys, letters: "", marks: [], ...want });
}

// Returns how far a lead rises and falls from its start, and its width, in squares of the fine grid.
async function lead(page, name) {
  await settled(page);
  return page.locator(`.paper g:has(text:text-is("${name}")) path`).first().evaluate((trace) => {
    const { y, width, height } = trace.getBBox();
    const start = trace.getPointAtLength(0).y;
    return [start - y, y + height - start, width + 0.25].map((n) => Math.round(2 * n) / 2);
  });
}

const tilted = { shape: 1.5, letters: "AH L PF R" };
const transposed = { shape: 0.7, greys: [200, 100, 150, 50], letters: "R PF L AH" };
const secondFrame = { shape: 0.5, letters: "H P F A", marks: ["Side: Right"] };

async function checkOrder(page) {
  for (const grey of [40, 80, 120]) {
    await see(page, { greys: Array(4).fill(grey), letters: "H P F A" });
    await next(page);
  }
}

const checks = {
  async "each mammogram has its side, view, letters and mark of loss"(page, snap) {
    await see(page, { letters: "HL A FR P", marks: ["Side: Left · MLO", "Lossy compression"] });
    await snap("side");
    await next(page);
    await see(page, { letters: "R P L A", marks: ["Side: Right · CC"] });
  },

  async "shape and letters follow every rotation and flip"(page) {
    await choose(page, "Head");
    await see(page, tilted);
    assert.deepEqual(await tile(page, "Head").locator("img").evaluate(measure), { shape: 1.5, greys: quarterGreys });
    await click(page, "Rotate");
    await see(page, { shape: 0.7, greys: [100, 200, 50, 150], letters: "R AH L PF", marks: ["Rotated 90°"] });
    await click(page, "Flip");
    await see(page, { ...transposed, marks: ["Rotated 90°", "Flipped"] });
    await click(page, "Rotate");
    await see(page, { shape: 1.5, greys: [150, 200, 50, 100], letters: "AH R PF L", marks: ["Flipped"] });
    await click(page, "Reset");
    await see(page, tilted);
    await choose(page, "Turned");
    await see(page, transposed);
  },

  async "an aspect ratio and an overlay are drawn, and a failure has no labels"(page) {
    await choose(page, "Head");
    await next(page);
    await see(page, { shape: 1.3 });
    await next(page);
    await see(page, { greys: [200, 150, 250, 50] });
    await page.getByRole("application").press("Home");
    await see(page, tilted);
    await page.getByRole("application").press("End");
    await page.getByText("The preview cannot show this image").waitFor();
    assert.equal(await page.locator(".viewer-edge").count(), 0);
  },

  async "each frame has its own letters and shape"(page) {
    await choose(page, "Enhanced");
    await see(page, { letters: "A L P R", marks: ["Side: Right"] });
    await next(page);
    await see(page, secondFrame);
  },

  async "slices without numbers follow their positions"(page) {
    await choose(page, "Unnumbered");
    await checkOrder(page);
  },

  async "a slide and its thumbnail are stitched"(page, snap) {
    await choose(page, "Immuno");
    await see(page, {});
    assert.equal(await page.getByRole("button", { name: "Play" }).count(), 0);
    assert.deepEqual(await tile(page, "Immuno").locator("img").evaluate(measure), { shape: 1, greys: quarterGreys });
    const [choice, image] = await Promise.all([page.getByLabel("Part of the series"), page.locator("canvas")]
      .map((part) => part.boundingBox()));
    assert.ok(choice.y < image.y, "the choice of a part is above the image");
    await snap("slide");
  },

  async "key images are shown, and absent ones counted"(page, snap) {
    await choose(page, "Chosen");
    await see(page, secondFrame);
    assert.match(await page.locator(".study-pane").innerText(),
      /Of Interest: <b>lesion<\/b>.*1 of 3 key images cannot be found.*marks and window are not shown/s);
    assert.match(await page.getByRole("application").innerText(), /Enhanced.*Image 1 of 2/s);
    await snap("keys");
    await next(page);
    await see(page, tilted);
    assert.match(await page.getByRole("application").innerText(), /Head.*Image 2 of 2/s);
  },

  async "an ECG is drawn to scale"(page, snap) {
    await choose(page, "Resting");
    assert.deepEqual(await lead(page, "aVR"), [10, 0, 62.5]);
    assert.deepEqual(await lead(page, "V1"), [3, 0, 62.5]);
    assert.equal((await page.locator(".paper text").allTextContents()).join(" "), "I aVR V1 V4 II aVL V2 V5 III aVF V3 V6 II");
    assert.equal(await page.locator(".paper-pulse").first().evaluate((pulse) => pulse.getBBox().height), 10);
    await snap("ecg");
    await page.getByLabel("Layout").selectOption("One lead a row");
    await page.getByLabel("Gain").selectOption("20 mm/mV");
    await page.getByLabel("Time", { exact: true }).fill("1");
    assert.deepEqual(await lead(page, "III"), [0, 18, 250]);
    await page.getByLabel("Recording").selectOption("1");
    assert.deepEqual(await lead(page, "Aorta: 80 to 120 mmHg, 10 mmHg a large square (unzeroed)"), [20, 0, 1.5]);
    await page.getByLabel("Recording").selectOption("2");
    await page.getByText("Its number of channels contradicts").waitFor();
  },

  async "a tile has its number and time, and breaks no word"(page) {
    assert.match(await tile(page, "Mammography").innerText(), /No\. 1 · 10:15/);
    const lines = await tile(page, "Immuno").locator(".study-tile-name").evaluate((name) => {
      const range = new Range();
      range.selectNodeContents(name);
      return new Set([...range.getClientRects()].map(({ y }) => y)).size;
    });
    assert.equal(lines, 1);
  },
};

async function checkAll(t, page, place) {
  for (const [name, check] of Object.entries(checks)) {
    await t.test(name, () => check(page, (subject) => shot(page, `light-${place}-${subject}`)));
  }
}

async function openLink(t, ...flags) {
  const [address, path] = JSON.parse(await ring.osteon(["share", "create", uid, "--content", "all", ...flags, "--json"])).url.split("/#");
  return openConsole(t, address, { path, viewport: { width: 390, height: 664 }, isMobile: true });
}

test("the study page", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { path: `/studies/${uid}`, viewport: { width: 1366, height: 800 } });
  await checkAll(t, page, "desk");
  await choose(page, "Resting");
  await settled(page);
  await checkAccessible(page);
});

test("a link's page", async (t) => checkAll(t, await openLink(t), "phone"));

test("a de-identified link orders slices too, or says that it cannot", async (t) => {
  const page = await openLink(t, "--deidentify");
  await choose(page, "CT · 3 files");
  await checkOrder(page);
  const warning = page.getByText("The order of these images is unknown");
  assert.equal(await warning.count(), 0);

  // A node that cannot read the headers answers without the attributes that only they have.
  await page.route(/ImagePositionPatient/, (route) => route.continue({ url: route.request().url().split("?")[0] }));
  await choose(page, "CT · 3 files");
  await warning.waitFor();
  await shot(page, "light-phone-unordered");
});

test("slices have a known order only if one measure places them all", () => {
  const orientation = [1, 0, 0, 0, 1, 0];
  for (const [want, ...places] of [
    [false, { position: [0, 0, 9], orientation }, { location: 5 }],
    [false, { position: [0, 0, 9], orientation }, { position: [0, 0, 5] }],
    [false, { position: [0, 0, 9] }, { location: -5 }],
    [false, { position: [9, 0, 0] }, { position: [5, 0, 0] }],
    [true, { position: [0, 0, 9], orientation, location: 1 }, { position: [0, 0, 5], orientation }],
    [true, { position: [0, 0, 9] }, { position: [0, 0, 5] }],
    [true, { position: [0, 0, 9], location: -9 }, { location: -5 }],
  ]) {
    const slices = places.map((place) => ({ number: "", position: [], orientation: [], ...place }));
    assert.equal(hasKnownOrder(slices), want, JSON.stringify(places));
  }
});
