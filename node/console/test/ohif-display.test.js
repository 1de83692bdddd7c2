// Checks what OHIF draws, what it saves, and when it leaves the screen. OHIF is slow to start, so
// the checks share two visits.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { difference, isAlike, mammograms } from "./drawn.js";
import { eventually, file, newUID, openConsole, shot, startRing, study, visit } from "./harness.js";
import { clip, code, encapsulated, greyImage, items, overlayPlane, quarterGreys, seriesOf, studyElements } from "./instances.js";
import { seeSlices } from "./slices.js";

const uid = newUID();
const patient = { id: "77", issuer: "NORTH", name: "Müller^Anna" };
const shared = studyElements({ uid, ...patient });
const contains = (type, more) => ({ "0040A010": ["CS", "CONTAINS"], "0040A040": ["CS", type], ...more });
const report = (...content) => ({ "0040A040": ["CS", "CONTAINER"], "0040A043": code("Report"), "0040A730": items(...content) });
const mammogram = (side, view, orientation) =>
  ({ ...greyImage(), "00200062": ["CS", side], "00185101": ["CS", view], "00200020": ["CS", orientation] });

const objects = [
  seriesOf(shared, "7", "OT", "Overlaid", {
    ...greyImage({ rows: 32 }), "00280030": ["DS", "2\\1"], "00200011": ["IS", 1],
    ...overlayPlane({ columns: 16, rows: 8, origin: [5, 41] }),
  }),
  seriesOf(shared, "1.2", "MG", "One breast", {
    ...mammogram("L", "MLO", "A\\FR"), "00282110": ["CS", "01"], "00282112": ["DS", 12],
    ...overlayPlane({ group: "6002", columns: 256, rows: 256, isSet: (x, y) => x < 1 / 16 && y < 1 / 8 }),
  }),
  seriesOf(shared, "1.2", "MG", "Other breast", { ...mammogram("R", "CC", "P\\L"), "00280004": ["CS", "MONOCHROME1"] }),
  seriesOf(shared, "6", "US", "Retired", { ...greyImage({ rows: 48 }), "00280034": ["IS", "4\\3"] }),
  seriesOf(shared, "7", "OT", "Spare bit", {
    ...greyImage({ grey: (x, y) => 60 + 128 * (x >= 0.75 && y >= 0.5) }), "00280101": ["US", 7], "00280102": ["US", 6],
    ...overlayPlane(), 60003000: undefined, 60000100: ["US", 8], 60000102: ["US", 7],
  }),
  seriesOf(shared, "88.11", "SR", "Nameless", report(contains("TEXT", {
    "0040A160": ["UT", "No name"], "0040A730": items(contains("TEXT", { "0040A160": ["UT", "Nested finding"] })),
  }))),
  seriesOf(shared, "88.11", "SR", "Broken", report(contains("TEXT", { "0040A160": ["OB", "bytes"] }))),
  ...["LINEAR", "SIGMOID", "ODD"].map((name) => seriesOf(shared, "1.2", "MG", `Function ${name}`, {
    ...greyImage(), "00281050": ["DS", 96], "00281051": ["DS", 120], "00281056": ["CS", name],
  })),
  mammograms(shared, 64, 80).filter((elements) => !elements["00281050"] && elements[20500020]),
  seriesOf(shared, "2", "CT", "Padded", { ...greyImage(), "00281050": undefined, "00281051": undefined, "00280120": ["US", 200] }),
  seriesOf(shared, "7", "OT", "Mixed", ...[{ "00280004": ["CS", "MONOCHROME1"] }, { "00281056": ["CS", "SIGMOID"] }, {}]
    .map((elements) => ({ ...greyImage(), "00281051": ["DS", 120], ...elements }))),
  seriesOf(shared, "66", "OT", "Raw", {}),
  seriesOf(shared, "7", "OT", "No pixels", { ...greyImage(), "7FE00010": undefined }),
].flat();
const ct = study({ ...patient, description: "Shared CT" });
const viewport = { width: 1366, height: 800 };

let ring, address;

before(async () => {
  ring = await startRing();
  address = ring.nodes[0].http;
  const [video] = seriesOf(shared, "77.1.1.1", "ES", "Endoscopy", greyImage({ columns: 80, rows: 48, frames: 20 }));
  await ring.store([...objects.map(file), encapsulated(video, 102, await clip("bar.m2t")), ...ct.files]);
  await ring.addUser("clinician", "clinician");
});

after(() => ring?.stop());

// Runs in the browser. Finds the image on the pane's canvas, and returns its width over its height,
// the greys of its quarters, and the box of the overlay's ink in sixteenths of the image.
function drawnImage() {
  const boxOf = (canvas) => {
    const { width, height } = canvas;
    const { data } = canvas.getContext("2d").getImageData(0, 0, width, height);
    let [left, top, right, bottom] = [width, height, 0, 0];
    for (let at = 0; at < width * height; at++) {
      if (data[4 * at] < 20) continue;
      const [x, y] = [at % width, Math.floor(at / width)];
      left = Math.min(left, x), top = Math.min(top, y), right = Math.max(right, x + 1), bottom = y + 1;
    }
    return { left, top, right, bottom, grey: (x, y) => data[4 * (Math.floor(y) * width + Math.floor(x))] };
  };
  const pane = document.querySelector(".cornerstone-viewport-element");
  const { left, top, right, bottom, grey } = boxOf(pane.querySelector(".cornerstone-canvas"));
  const [width, height] = [right - left, bottom - top];
  const ink = [...pane.querySelectorAll(".overlay-planes canvas")].flatMap((plane) => {
    const box = boxOf(plane);
    return [{ x: box.left, y: box.top }, { x: box.right, y: box.bottom }]
      .map((corner) => new DOMMatrix(getComputedStyle(plane).transform).transformPoint(corner))
      .flatMap(({ x, y }) => [(x - left) / width, (y - top) / height].map((part) => Math.round(16 * part) + 0));
  });
  const greys = [0.25, 0.75].flatMap((y) => [0.25, 0.75].map((x) => 50 * Math.round(grey(left + x * width, top + y * height) / 50)));
  const letters = [...document.querySelectorAll(".orientation-marker-value")].map((marker) => marker.textContent);
  return { shape: Number((width / height).toFixed(1)), greys, ink, letters };
}

function seeImage(page, want) {
  return eventually("OHIF draws the image", async () => {
    const got = await page.evaluate(drawnImage);
    assert.deepEqual(got, { ...got, ...want });
    return true;
  });
}

const tile = (page, name) => page.locator("[data-cy^=study-browser-thumbnail]").filter({ hasText: name });
const inPane = (page, text) => page.locator("[data-cy=viewport-pane]").getByText(text);

// A message about a broken thumbnail can cover this button, and stays while the pointer is over it.
const hideDisclaimer = (page) => page.getByRole("button", { name: /Confirm and hide/i }).dispatchEvent("click");

async function measure(page, tool = "Length", down = 60) {
  await page.evaluate((toolName) => window.commandsManager.run("setToolActive", { toolName }), tool);
  const { x, y, width, height } = await page.locator("[data-cy=viewport-pane]").first().boundingBox();
  await page.mouse.move(x + width / 2, y + height / 2);
  await page.mouse.down();
  await page.mouse.move(x + width / 2 + 120, y + height / 2 + down, { steps: 3 });
  await page.mouse.up();
  await page.getByRole("button", { name: "Yes" }).click();
  await showMeasurements(page);
}

async function showMeasurements(page) {
  await page.evaluate(() => window.services.panelService.activatePanel(
    "@ohif/extension-measurement-tracking.panelModule.trackedMeasurements", true));
  await page.getByRole("button", { name: "CSV", exact: true }).waitFor();
}

async function shots(page, name) {
  if (!process.env.CONSOLE_SHOTS) return;
  await shot(page, name);
  await page.setViewportSize({ width: 390, height: 664 });
  await shot(page, `${name}-phone`);
  await page.setViewportSize(viewport);
}

test("a clinician's visit", async (t) => {
  const home = await openConsole(t, address, { user: "clinician", path: `/studies/${uid}`, viewport });
  const stored = async (modality) => {
    const response = await home.request.get(`${address}/dicom-web/studies/${uid}/instances?Modality=${modality}`);
    return (await response.json()).map((instance) => instance["00081190"].Value[0]);
  };

  await t.test("the study's page saves a valid key image", async () => {
    await home.getByRole("button", { name: "Key image…" }).click();
    await home.getByLabel("Note").fill("Größter Herd");
    await shots(home, "key-image");
    await home.getByRole("button", { name: "Save", exact: true }).click();
    await home.getByText("The key image is saved").waitFor();
    const path = join(ring.dir, "key.dcm");
    writeFileSync(path, await (await home.request.get(`${await stored("KO")}?accept=application/dicom`)).body());
    const { stdout, stderr } = spawnSync("dsrdump", ["+Pu", path], { encoding: "utf8" });
    assert.ok(stdout.includes(objects[0]["00080018"][1]), stdout);
    assert.doesNotMatch(stderr, /^E:|absent/m);
  });

  const page = await home.context().newPage();
  await page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${uid}`);
  await seeSlices(page);
  await hideDisclaimer(page);

  await t.test("an overlay lies at its origin on oblong pixels, and follows a flip", async () => {
    await seeImage(page, { shape: 1, greys: quarterGreys, ink: [10, 2, 14, 6], letters: [] });
    await page.keyboard.press("h");
    await seeImage(page, { greys: [150, 200, 50, 100], ink: [6, 2, 2, 6] });
    await tile(page, "Spare bit").dblclick();
    await seeImage(page, { ink: [12, 8, 16, 16] });
  });

  await t.test("mammograms have their side, view, letters and lossy mark", async () => {
    await tile(page, "One breast").dblclick();
    await seeImage(page, { greys: quarterGreys, letters: ["HL", "P"], ink: [0, 0, 4, 8] });
    await inPane(page, "Left MLO").waitFor();
    await inPane(page, "Lossy 12:1").waitFor();
    await shot(page, "ohif-mammogram");
    await page.keyboard.press("r");
    await seeImage(page, { greys: [100, 200, 50, 150], letters: ["P", "FR"], ink: [16, 0, 8, 4] });
    await tile(page, "Other breast").dblclick();
    await seeImage(page, { greys: quarterGreys.toReversed(), letters: ["R", "A"], ink: [] });
    await inPane(page, "Right CC").waitFor();
    assert.equal(await inPane(page, "Lossy").count(), 0);
  });

  await t.test("an image is drawn with its VOI LUT Function", async () => {
    for (const [name, second] of [["LINEAR", 250], ["SIGMOID", 200], ["ODD", 250]]) {
      await tile(page, `Function ${name}`).dblclick();
      await inPane(page, `Function ${name}`).waitFor();
      await seeImage(page, { greys: [250, second, 150, 50] });
    }
  });

  await t.test("an image without a window is drawn as the server draws it", async () => {
    for (const [name, marks] of [["only a table", 1], ["Padded", 0]]) {
      await tile(page, name).dblclick();
      await inPane(page, name).waitFor();
      await eventually(`${name} is drawn alike`, async () => {
        const instance = await page.evaluate(() => window.cornerstone.getEnabledElements()[0].viewport.csImage.imageId);
        const { "0020000E": [, series] } = objects.find((elements) => elements["0008103E"][1].includes(name));
        return instance.includes(series) && isAlike(await page.evaluate(difference));
      });
      assert.equal(await inPane(page, "8-bit rendering").count(), marks);
    }
  });

  await t.test("each image of a stack has its own polarity and window function", async () => {
    await tile(page, "Mixed").dblclick();
    await page.waitForFunction(() => window.cornerstone.getEnabledElements()[0].viewport.csImage?.windowWidth === 120);
    for (const index of [0, 1, 2, 0]) {
      await page.evaluate((index) => window.cornerstone.getEnabledElements()[0].viewport.setImageIdIndex(index), index);
      assert.ok(isAlike(await page.evaluate(difference)), `image ${index}`);
    }
  });

  await t.test("the thumbnail of MONOCHROME1 is no negative", async () => {
    const grey = await tile(page, "Other breast").locator("img").evaluate(async (image) => {
      const small = new OffscreenCanvas(8, 8).getContext("2d");
      await image.decode();
      small.drawImage(image, 0, 0, 8, 8);
      return small.getImageData(2, 2, 1, 1).data[0];
    });
    assert.ok(Math.abs(grey - (255 - quarterGreys[0])) < 5, `the top left is ${grey}`);
  });

  await t.test("a video has the lossy mark and no orientation letters", async () => {
    await tile(page, "Endoscopy").dblclick();
    await page.waitForFunction(() => window.cornerstone.getEnabledElements()[0]?.viewport.videoElement?.readyState > 1);
    await inPane(page, "Endoscopy").waitFor();
    await inPane(page, "Lossy").waitFor();
    await shot(page, "ohif-video");
    assert.deepEqual(await page.locator(".orientation-marker-value").allTextContents(), []);
  });

  await t.test("odd objects are shown, or say that they are not", async () => {
    for (const [name, text] of [
      ["Nameless", "Nested finding"], ["Broken", "cannot read its content"], ["Größter Herd", "Overlaid, image 1"],
      ["Raw", "cannot show this kind of object"], ["No pixels", "cannot show this image"],
    ]) {
      await tile(page, name).dblclick();
      await inPane(page, text).waitFor();
      await shot(page, `ohif-${name}`);
    }
  });

  await t.test("a retired class is drawn with its Pixel Aspect Ratio", async () => {
    await tile(page, "Retired").dblclick();
    await seeImage(page, { shape: 1, greys: quarterGreys });
    assert.equal(await inPane(page, "cannot show").count(), 0);
  });

  await t.test("a measurement is listed only once it is saved", async () => {
    const save = async (button = "Save as new") => {
      await page.getByRole("button", { name: "Save", exact: true }).click();
      await page.getByRole("dialog").getByRole("textbox").fill("My length");
      await page.getByRole("dialog").getByRole("button", { name: button, exact: true }).click();
    };
    const earlier = await stored("SR");
    await measure(page);
    await inPane(page, /\d px/).waitFor();
    await Promise.all([page.waitForEvent("download"), save("Download")]);
    const message = page.getByText(/saved successfully|not in the archive/).first();
    assert.match(await message.innerText(), /not in the archive/);
    await shot(page, "ohif-downloaded");
    await page.route(/dicom-web\/studies$/, (route) => route.fulfill({ status: 503 }), { times: 1 });
    await save();
    await page.getByText("Not saved: the archive answered with status 503").waitFor();
    await shot(page, "ohif-not-saved");
    assert.equal(await tile(page, "My length").count(), 0);
    await save();
    await tile(page, "My length").waitFor();
    const [saved] = (await stored("SR")).filter((instance) => !earlier.includes(instance));
    const metadata = await (await home.request.get(`${saved}/metadata`)).text();
    assert.match(metadata, /Müller\^Anna.*NORTH/);
    assert.match(metadata, /"0040A123":[^}]*"clinician"/, "the author");
    assert.match(metadata, /"004008EA":[^}]*"{pixels}"/, "the unit");
    const points = JSON.parse(/"00700022":.*?(\[.*?\])/.exec(metadata)[1]);
    assert.deepEqual(points.slice(0, 2).map(Math.round), [32, 24], "the line begins in the middle");
    await seeImage(page, { shape: 1, greys: quarterGreys });
    await shot(page, "ohif-saved");
    await page.getByRole("button", { name: "Yes" }).click();
    await inPane(page, /\d px/).waitFor();
  });

  await t.test("signing out clears every tab", async () => {
    const other = await home.context().newPage();
    await other.goto(address);
    await visit(other, "/account");
    await other.getByRole("button", { name: "Sign out" }).click();
    for (const tab of [page, home]) {
      await tab.getByRole("heading", { name: "Sign in" }).waitFor();
      assert.equal(tab.url(), `${address}/`);
    }
  });
});

test("a region keeps its plane and its values", async (t) => {
  const volume = study({ id: "79", slices: 8 });
  await ring.store(volume.files);
  const page = await openConsole(t, address, { user: "clinician", viewport });
  await page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${volume.uid}&hangingProtocolId=mpr`);
  await seeSlices(page);
  await hideDisclaimer(page);
  const panes = page.locator("[data-cy=viewport-pane]");
  const means = async () => (await panes.locator("svg text").allTextContents()).map((text) => /Mean: \S+ HU/.exec(text)?.[0]);
  const dialog = page.getByRole("dialog");
  const showReformats = async () => {
    await page.evaluate(() => window.commandsManager.run("setHangingProtocol", { protocolId: "mpr" }));
    await eventually("all three planes are drawn", async () => (await page.locator(".orientation-marker-value").count()) === 6);
  };

  // The circle's centre lies on all three planes.
  await measure(page, "CircleROI");
  await inPane(page, "Mean").first().waitFor();
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await dialog.getByRole("textbox").fill("My circle");
  const drawn = await means();
  assert.equal(drawn.length, 1, "only the axial pane has the circle");
  await dialog.getByRole("button", { name: "Save as new" }).click();
  await tile(page, "My circle").waitFor();

  await page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${volume.uid}`);
  await seeSlices(page);
  await tile(page, "My circle").dblclick();
  await page.getByRole("button", { name: "Yes" }).click();
  const seeMean = () => eventually("the circle has its mean again", async () => String(await means()) === String(drawn));
  await seeMean();
  await showReformats();
  await seeMean();

  await showMeasurements(page);
  await page.getByRole("button", { name: "Save", exact: true }).click();
  assert.deepEqual(await dialog.getByRole("tab").allTextContents(), ["Save as new"]);
  assert.equal(await dialog.getByRole("textbox").inputValue(), "Measurements", "the last name is not proposed");
});

test("a saved circle that fits two planes gets no mean from either", async (t) => {
  const volume = study({ id: "80", slices: 8 });
  await ring.store(volume.files);
  const page = await openConsole(t, address, { user: "clinician", viewport });
  await page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${volume.uid}&hangingProtocolId=mpr`);
  await seeSlices(page);
  await hideDisclaimer(page);
  await measure(page, "CircleROI", 0); // a report keeps only the centre and this level radius
  await inPane(page, "Mean").first().waitFor();
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByRole("dialog").getByRole("textbox").fill("Level circle");
  await page.getByRole("dialog").getByRole("button", { name: "Save as new" }).click();
  await tile(page, "Level circle").waitFor();

  await page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${volume.uid}`);
  await seeSlices(page);
  await tile(page, "Level circle").dblclick();
  await page.getByRole("button", { name: "Yes" }).click();
  const texts = () => page.locator("[data-cy=viewport-pane] svg text").allTextContents();
  const seeOnlySize = async () => {
    await eventually("the circle has its area", async () => String(await texts()).includes("Area"));
    assert.doesNotMatch(String(await texts()), /Mean|Max|Min|Infinity|NaN/);
  };
  await seeOnlySize();
  await page.evaluate(() => window.commandsManager.run("setHangingProtocol", { protocolId: "mpr" }));
  await eventually("all three planes are drawn", async () => (await page.locator(".orientation-marker-value").count()) === 6);
  await seeOnlySize();
});

test("OHIF has the language of its address, and keeps sides and orientation letters", async (t) => {
  const page = await openConsole(t, address, { user: "clinician", viewport });
  const series = objects.find((elements) => elements["0008103E"][1] === "One breast")["0020000E"][1];
  const open = (lng) => page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${uid}&SeriesInstanceUIDs=${series}&lng=${lng}`);
  await open("de");
  await page.getByText("Untersuchungen", { exact: true }).waitFor(); // from the console's catalogue
  await page.getByLabel("Länge").waitFor(); // from OHIF's own
  await seeImage(page, { letters: ["HL", "P"] });
  await inPane(page, "Left MLO").waitFor();
  await shot(page, "ohif-german");
  await open("xx");
  await page.getByText("Studies", { exact: true }).waitFor();
});

test("the viewer follows its user's work and rights", async (t) => {
  await ring.addUser("visitor", "clinician", "--issuer", "SOUTH");
  const own = study({ id: "78", issuer: "SOUTH" });
  await ring.store(own.files);
  const page = await openConsole(t, address, { user: "visitor" });
  await page.route(/\.bundle\./, (route) => route.abort()); // the checks need only Osteon's scripts
  const check = () => page.evaluate(async () => (await import("/ohif/session.js")).checkAccess());
  const prolonging = [];
  let until;
  await page.route(/v1\/access$/, async (route) => {
    const json = { ...(await (await route.fetch()).json()), emergency_until: until };
    prolonging.push(!route.request().headers()["osteon-background"]);
    await route.fulfill({ json });
  });
  const checks = (count) => {
    const end = prolonging.length + count;
    return eventually("the viewer asks the node", () => check().then(() => prolonging.length >= end));
  };
  const outlastEmergency = async (shown) => {
    until = "2100-01-01T00:00:00Z";
    await page.goto(`${address}/ohif/viewer?StudyInstanceUIDs=${shown}`);
    await checks(2);
    until = undefined;
  };

  await t.test("the end of emergency access closes only a study beyond the limit", async () => {
    await outlastEmergency(uid);
    await eventually("the viewer closes", () => !page.url().includes("ohif") || check());
    await page.getByRole("heading", { level: 1 }).waitFor();
    await outlastEmergency(own.uid);
    await checks(3);
    assert.match(page.url(), /ohif\/viewer/);
  });

  await t.test("input prolongs the session, and waiting does not", async () => {
    assert.ok(!prolonging.includes(true));
    await page.keyboard.press("ArrowDown");
    await checks(3);
    assert.equal(prolonging.filter(Boolean).length, 1);
  });
});

test("a link opens OHIF within its rules", async (t) => {
  const link = JSON.parse(await ring.osteon(["share", "create", ct.uid, "--pin", "--deidentify", "--json"]));
  const home = await openConsole(t, address, { viewport });
  await home.context().route(/\/share\/\w+\/letterhead$/, (route) => route.fulfill({ json: { name: "Saint <b>Anne</b>" } }));
  await home.goto(link.url);
  await home.getByLabel("PIN").fill(link.pin);
  await home.keyboard.press("Enter");
  const opened = home.context().waitForEvent("page");
  const outside = [];
  home.context().on("request", (request) => /^http:..[^/]*\/(?!share\/)/.test(request.url()) && outside.push(request.url()));
  await home.getByRole("link", { name: "Open in OHIF" }).click();
  const page = await opened;
  await seeSlices(page);
  await hideDisclaimer(page);
  await page.locator("#sender").getByText("Saint <b>Anne</b>").waitFor();
  await shots(page, "ohif-link");
  await measure(page);
  assert.doesNotMatch(await page.locator("body").innerText(), /Müller|CT Head|Save/);
  assert.equal(await page.locator("[data-cy=Capture]").first().evaluate((button) => button.checkVisibility()), false);
  assert.deepEqual(outside, []);

  // A second pane gets letters of its own.
  await page.evaluate(() => window.commandsManager.run("setViewportGridLayout", { numRows: 1, numCols: 2 }));
  await page.locator("[data-cy=viewport-pane]").nth(1).click();
  await tile(page, "CT").dblclick();
  await seeImage(page, { letters: ["A", "R", "A", "R"] });

  await ring.osteon(["share", "revoke", link.id]);
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await page.getByText(/link.*revoked/).first().waitFor();
});
