// Tests the languages of the pages for patients and clinicians.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, file, openConsole, password, settled, shot, startRing, study, visit } from "./harness.js";
import { code, greyImage, items, seriesOf } from "./instances.js";

const [desk, phone] = [{ width: 1366, height: 800 }, { width: 390, height: 664 }];
// The data is in capitals, so that each word in small Latin letters is a text of the page.
const patient = { name: "ROE^ANN", id: "P1", issuer: "NORTH", birth: "19700301", institution: "NORTH" };
const axial = { "0008103E": ["LO", "AXIAL"] };
const ct = study({ ...patient, description: "CT HEAD", more: axial });
const prior = study({ ...patient, description: "CT NECK", date: "20240301", slices: 1, more: axial });
// Both are keys of the catalogue, and must stay as they are in a report.
const finding = ["Images", "No description"];
const [report] = seriesOf(ct.shared, "88.11", "SR", "LETTER", {
  "0040A040": ["CS", "CONTAINER"], "0040A043": code("LETTER"), "0040A491": ["CS", "COMPLETE"], "0040A493": ["CS", "VERIFIED"],
  "0040A730": items({
    "0040A010": ["CS", "CONTAINS"], "0040A040": ["CS", "TEXT"], "0040A043": code(finding[0]), "0040A160": ["UT", finding[1]],
  }),
});
const [hand] = seriesOf(ct.shared, "1.1", "DX", "HAND", { ...greyImage(), "00200020": ["CS", "L\\F"], "00200062": ["CS", "R"] });

let ring, http;
before(async () => {
  ring = await startRing();
  ({ http } = ring.nodes[0]);
  await ring.store([...ct.files, ...prior.files, file(report), file(hand)]);
  await ring.osteon(["ae", "add", "FAR", "--address", ring.nodes[0].dimse]);
  await ring.addUser("u1", "clinician", "--issuer", "NORTH");
  await ring.addUser("u2", "clinician");
  await ring.addUser("u3", "admin");
  const [host, port] = ring.nodes[0].hl7.split(":");
  const socket = connect(Number(port), host);
  socket.write("\x0bMSH|^~\\&|RIS|NORTH|||20260101120000||ORM^O01|1|P|2.5\rPID|1||P1^^^NORTH||ROE^ANN||19700301|F\r"
    + "ORC|NW|O2|||||^^^20260201090000\rOBR|1|O2||K^KNEE||||||||||||||A2|R2|S2||||MR\r\x1c\r");
  assert.match(String(await once(socket, "data")), /MSA\|AA/);
  socket.destroy();
  await eventually("the order is scheduled", async () =>
    JSON.parse(await ring.osteon(["hl7", "log", "--state", "applied", "--json"])).length === 1);
});
after(() => ring?.stop());

const messagesOf = async (tag) => (await (await fetch(`${http}/console/languages.json?lng=${tag}`)).json()).messages;

// Goes through the pages and dialogs in the language of messages, and calls look on each.
async function tour(page, messages, look) {
  const say = (text) => messages[text] ?? assert.fail(`the catalogue lacks "${text}"`);
  const press = (text, scope = page) => scope.getByRole("button", { name: say(text), exact: true }).click();
  const dialog = page.getByRole("dialog").last();
  const see = async (name) => {
    await settled(page);
    await look(name);
  };
  const seeDialog = async (name, text) => {
    await press(text);
    await dialog.waitFor();
    await see(name);
    await page.keyboard.press("Escape");
  };
  const seePage = async (name, path) => {
    await visit(page, path);
    await look(name);
  };
  const createLink = async (name) => {
    await dialog.waitFor();
    await see(`${name}-form`);
    await press("Create the link");
    const texts = await page.locator("dialog pre").first().waitFor().then(() => page.locator("dialog pre").allInnerTexts());
    await see(`${name}-ready`);
    await press("Close");
    return texts;
  };
  const checkDiscLanguage = async () => assert.equal(
    new URL(await page.getByRole("link", { name: say("Download ZIP") }).evaluate((a) => a.href)).searchParams.get("language"),
    await page.locator("html").getAttribute("lang"));
  const signIn = async (secret) => {
    await page.locator("[name=username]").fill("u1");
    await page.locator("[name=password]").fill(secret);
    await press("Sign in");
  };

  await signIn("wrong");
  await page.getByText(say("You are not signed in")).waitFor();
  await see("sign-in");
  await signIn(password);
  await page.getByRole("table").waitFor();
  await press("More filters");
  await page.getByLabel(say("Select this page")).check();
  await see("studies");
  await seeDialog("columns", "Columns");
  await seeDialog("download", "Download…");
  await seeDialog("label", "Label…");
  await seePage("no-match", "/studies?q=Q9");

  await seePage("patient", "/patient?id=P1&issuer=NORTH");
  await seeDialog("patient-share", "Share…");
  await press("Make a disc…");
  await dialog.waitFor();
  await see("disc");
  await press("Download the disc");
  await page.locator("dialog progress").waitFor();
  await see("batch");
  await checkDiscLanguage();

  await seePage("study", `/studies/${ct.uid}`);
  await seeDialog("key-image", "Key image…");
  await seeDialog("tags", "DICOM tags");
  if (page.viewportSize().width === phone.width) await press("More");
  await seeDialog("de-identified", "Download de-identified");
  await press("Send…");
  await dialog.getByLabel(say("Destination")).selectOption("FAR");
  await see("send");
  await press("Send", dialog);
  await dialog.waitFor({ state: "detached" });
  await press("Share…");
  await dialog.getByLabel(say("Ask for a PIN")).check();
  await dialog.getByLabel(say("Allow download")).check();
  const [link, pin] = await createLink("share");
  await page.getByRole("button", { name: "LETTER" }).click();
  await see("report");

  await seePage("shares", "/shares");
  await seePage("upload-links", "/shares?tab=uploads");
  await press("New upload link…");
  const [uploadLink] = await createLink("upload-link");
  await seePage("queue", "/sends");
  await seePage("batches", "/sends?show=batches");
  await seePage("display", `/display?link=${encodeURIComponent("requestType=PATIENT&patientID=P1^^^NORTH")}`);
  await seePage("no-page", "/nowhere");
  await seePage("account", "/account");
  await seeDialog("password", "Change password");
  await seeDialog("emergency", "Begin emergency access");

  await page.request.post(`${http}/api/v1/login`, { data: { user: "u2", password } }); // a limited role has no worklist
  await page.goto(`${http}/?again#/worklist?day=all`);
  await page.getByRole("table").waitFor();
  await see("worklist");

  await page.goto(link);
  await page.getByLabel(say("PIN")).fill("1");
  await press("Open the images");
  await page.getByText(say("This PIN is wrong")).waitFor();
  await see("link-pin");
  await page.getByLabel(say("PIN")).fill(pin);
  await press("Open the images");
  await page.locator(".viewer-stage canvas").waitFor();
  await see("link");
  await checkDiscLanguage();

  await page.goto(uploadLink);
  await see("upload");
  await page.locator("input[type=file]").first().setInputFiles({ name: "IM1", mimeType: "application/dicom", buffer: prior.files[0] });
  await page.getByLabel(say("Message")).waitFor();
  await see("upload-chosen");
  await press("Send");
  await page.getByText(say("Your files have arrived")).waitFor();
  await see("upload-done");
}

// Runs in the browser. It returns the texts that a user can see or hear, apart from addresses,
// commands, the names of languages, reports and DICOM tags.
function textsOfPage() {
  const exempt = "pre, code, .language option[lang], .report h3, .report .facts, [translate=no], .tags td";
  return [document.title, ...[...document.body.querySelectorAll("*")].filter((element) => !element.closest(exempt))
    .flatMap((element) => [
      ...[...element.childNodes].filter((node) => node instanceof Text).map((node) => node.data),
      ...["title", "aria-label", "placeholder", "alt"].map((name) => element.getAttribute(name) ?? ""),
    ])];
}

test("a pseudo-language leaves no fixed text on the pages and dialogs", async (t) => {
  // Intl writes Russian in Cyrillic too. The markup must stay text.
  const disguise = (text) => text.replace(/\{\{\w+\}\}|[a-z]/gi,
    (found) => (found.length > 1 ? found : String.fromCharCode(found.charCodeAt(0) + 0x3cf)));
  const messages = Object.fromEntries(Object.entries(await messagesOf("en")).map(([key, text]) => [key, `<B>${disguise(text)}`]));
  const page = await openConsole(t, http, { viewport: desk });
  await page.route("**/languages.json*", (route) => route.fulfill({ json: { language: "ru", languages: ["en", "ru"], messages } }));
  await page.reload();
  const names = /Osteon|DICOMweb|Weasis|devel|dirty|basic|\b[a-z2-7]{16}\b|\b\w*\d\w*\b/g; // of products, profiles, links and users
  const fixed = new Set();
  await tour(page, messages, async (name) => {
    for (const text of await page.evaluate(textsOfPage)) {
      if (/[a-z]{2}|\{\{/.test(text.replace(names, ""))) fixed.add(`${name}: ${text}`);
    }
    assert.equal(await page.locator("b").count(), 0);
  });
  assert.deepEqual([...fixed], []);
});

test("in German, the pages and dialogs fit a phone", async (t) => {
  const page = await openConsole(t, http, { locale: "de-CH", viewport: phone });
  const tooWide = [];
  await tour(page, await messagesOf("de"), async (name) => {
    const overflows = () => [document.documentElement, ...document.querySelectorAll("dialog, .card, .button:not(.skip)")]
      .filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => box.className || box.localName);
    tooWide.push(...(await page.evaluate(overflows)).map((box) => `${name}: ${box}`));
    if (!process.env.CONSOLE_SHOTS) return;
    for (const [size, viewport] of Object.entries({ desk, phone })) {
      await page.setViewportSize(viewport);
      await shot(page, `de-${name}-${size}`);
    }
  });
  assert.deepEqual(tooWide, []);
});

test("the browser's language holds until the user chooses another", async (t) => {
  const [de, fr] = await Promise.all(["de", "fr"].map(messagesOf));
  const page = await openConsole(t, http, { user: "u1", path: `/studies/${ct.uid}`, locale: "de-DE", timezoneId: "Pacific/Honolulu" });
  const speaks = (tag) => page.locator(`html[lang=${tag}] .study-browser`).waitFor();
  await speaks("de");
  await page.getByText("1. März 1970").waitFor();
  assert.match(await page.getByRole("link", { name: de["Open in OHIF"] }).getAttribute("href"), /[?&]lng=de$/);
  await checkAccessible(page);

  await page.getByLabel(de.Language).selectOption({ label: "Français" });
  await speaks("fr");
  await page.reload();
  await page.getByText("1 mars 1970").waitFor();

  await t.test("reports, side markers and orientation letters stay as they are", async () => {
    await page.getByRole("button", { name: "HAND" }).click();
    await page.getByText("Side: Right").waitFor();
    assert.deepEqual(await page.locator(".viewer-edge").allInnerTexts(), ["H", "L", "F", "R"]);
    await page.getByRole("button", { name: "LETTER" }).click();
    assert.equal(await page.locator(".report-content").innerText(), finding.join(": "));
  });

  await t.test("an impossible date does not become another day", async () => {
    const dates = await page.evaluate(async () => ["20240229", "20230229", "20241301"]
      .map((await import("./console/lib/format.js")).dicomDate));
    assert.deepEqual(dates, ["29 févr. 2024", "20230229", "20241301"]);
  });

  await page.getByLabel(fr.Language).selectOption("");
  await speaks("de");
  await t.test("without the translations, the page works in English", async () => {
    await page.route("**/languages.json*", (route) => route.abort());
    await page.reload();
    await speaks("en");
    await page.getByText("Born 1 Mar 1970").waitFor();
  });
});

test("an admin page is in English, and the next page is not", async (t) => {
  const page = await openConsole(t, http, { user: "u3", path: "/users", locale: "de-DE" });
  await page.locator("main[lang=en]").getByRole("button", { name: /^Add/ }).first().click();
  await page.locator("dialog[lang=en]").getByRole("button", { name: "Cancel" }).click();
  await visit(page, "/studies");
  await page.locator("main[lang=de]").getByText("1. März 1970").first().waitFor();
});

test("the first tab stop of a study's page leads to the viewer", async (t) => {
  const page = await openConsole(t, http, { user: "u1", path: `/studies/${ct.uid}` });
  await page.getByRole("img", { name: "Image 1 of 3" }).waitFor();
  for (const key of ["Tab", "Enter", "ArrowDown"]) await page.keyboard.press(key);
  await page.getByRole("img", { name: "Image 2 of 3" }).waitFor();
});
