// The access report, fetching from another archive, the buttons of a study, and links to the manual.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, password, settled, shot, startRing, study, visit } from "./harness.js";

const ann = { name: "Roe^Ann", issuer: "N" };
const ours = {
  merged: study({ ...ann, id: "TEMP" }), own: study({ ...ann, id: "A", accession: "A&1 \"$x" }),
  moved: study({ ...ann, id: "WRONG" }), linked: study({ ...ann, id: "L", issuer: "S" }),
  namesake: study({ name: "Poe^Al", id: "A", issuer: "S", birth: "19330303", sex: "M" }),
  jane: study({ id: "7" }), kim: study({ name: "Kim^Lee", id: "8", issuer: "N" }),
};
const theirs = {
  // Another name alone would raise no question in quality control.
  stranger: study({ name: "Müller^Eva", id: "7" }),
  withIssuer: study({ name: "Øst^Ola", id: "8", issuer: "N", birth: "19550505", sex: "M", slices: 12 }),
  jane: study({ id: "99", issuer: "X", birth: "19750613", accession: "J" }),
};

let other, ring, address;
const tokens = {};

// Calls the node as a user, or with a token.
async function call(who, path, data, method = data ? "POST" : "GET") {
  const headers = { Authorization: `Bearer ${tokens[who] ?? who}` };
  const response = await fetch(new URL(path, `${address}/api/v1/`), { method, headers, body: JSON.stringify(data) });
  const text = await response.text();
  return { status: response.status, text, json: () => JSON.parse(text) };
}

async function ok(...request) {
  const answer = await call(...request);
  assert.equal(answer.status, 200, `${request[1]}: ${answer.text}`);
  return answer;
}

before(async () => {
  [other, ring] = await Promise.all([startRing(), startRing()]);
  address = ring.nodes[0].http;
  await other.store(Object.values(theirs).flatMap(({ files }) => files));
  await ring.store(Object.values(ours).flatMap(({ files }) => files));
  for (const [user, ...role] of [["root", "admin"], ["cleo", "clinician", "--issuer", "S"]]) {
    await ring.addUser(user, ...role);
    tokens[user] = (await ok("", "login", { user, password })).json().token;
  }
  await ring.addUser("audrey", "auditor");
  const { token } = JSON.parse(await other.osteon(["token", "create", "--http", "--name", "us", "--role", "read", "--json"]));
  await ring.osteon(["ae", "add", other.nodes[0].aet, "--address", other.nodes[0].dimse]);
  await ok("root", "ae", { title: "WEB", dicomweb: { url: `${other.nodes[0].http}/dicom-web`, token } });
});
after(() => Promise.all([other?.stop(), ring?.stop()]));

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const web = ({ uid }) => `/dicom-web/studies/${uid}`;
const image = (one) => `${web(one)}/series/${one.series}/instances/${one.series}.1/rendered`;

async function checkBothSizes(page, name) {
  for (const [width, height] of [[390, 664], [1366, 800]]) {
    await page.setViewportSize({ width, height });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
    await shot(page, `${name}-${width}`);
  }
}

// Reads a URL as Weasis does, and returns the token of its one command.
function weasisToken(url, uid) {
  const [scheme, ...commands] = decodeURIComponent(url).split("$");
  const token = /Bearer ([\w.-]+)"$/.exec(commands[0])[1];
  assert.deepEqual([scheme, commands], ["weasis://?",
    [`dicom:rs --url "${address}/dicom-web" -r "studyUID=${uid}" -H "Authorization: Bearer ${token}"`]]);
  return token;
}

test("an auditor prints one line for each reader, across a merge, a move, links and an emergency", async (t) => {
  for (const name of ["merged", "moved", "linked", "namesake"]) {
    const { token } = (await ok("root", "http-tokens", { name: `of-${name}`, roles: ["read"] })).json();
    await eventually("the node knows the token", () => ok(token, web(ours[name])));
  }
  const weasis = [`studies/${ours.own.uid}/button`, { label: "Open in Weasis" }];
  assert.equal((await call("cleo", ...weasis)).status, 404);
  await ok("cleo", "emergency", { reason: "unconscious" });
  await ok(weasisToken((await ok("cleo", ...weasis)).json().url, ours.own.uid), web(ours.own));
  await ok("cleo", `${web(ours.own)}/metadata`);
  for (let i = 0; i < 4; i++) await ok("cleo", image(ours.own));
  await ok("root", "corrections", { kind: "patient merge", patient: "TEMP^^^N", to: "A^^^N", why: "test" });
  await ok("root", "corrections", { kind: "study move", study: ours.moved.uid, to: "A^^^N", why: "test" });
  await ok("root", "patient/link", { patient: "A^^^N", other: "L^^^S", why: "test" });
  const link = (await ok("root", "shares", { studies: [ours.own.uid], note: "Dr <b>Weiss" })).json();

  const page = await openConsole(t, address, { user: "audrey" });
  await Promise.all([page.waitForResponse(/\/rendered/), page.goto(link.url)]);
  await page.goto(`${address}/#/audit?patient=A&issuer=N`);
  const log = await page.getByRole("table", { name: "Audit records" }).innerText();
  for (const words of [/View images or reports.*\s+4 requests/, /Download files\s+3 files/, /Link “Dr <b>Weiss”/]) {
    assert.match(log, words);
  }
  await checkBothSizes(page, "audit");

  await page.getByRole("link", { name: "Access report" }).click();
  const readers = page.getByRole("table", { name: "Readers" });
  await readers.waitFor();
  assert.deepEqual((await readers.locator("strong").allTextContents()).sort(),
    ["Dr <b>Weiss", "cleo", "of-linked", "of-merged", "of-moved", "root"]);
  assert.match(await readers.getByRole("row", { name: "cleo" }).innerText(), /Viewed.*Downloaded.*Emergency unconscious/s);
  assert.match(await readers.getByRole("row", { name: "Weiss" }).innerText(), /made by root.*Viewed/s);
  assert.doesNotMatch(await page.locator("main").innerText(), /Roe|incomplete/i);
  await checkAccessible(page);
  await checkBothSizes(page, "report");
  await page.emulateMedia({ media: "print" });
  assert.equal(await page.locator(":is(.sidebar, form, .button):visible").count(), 0);
  assert.ok(await readers.isVisible());
  await shot(page, "report-print");
  await page.emulateMedia({ media: "screen" });

  for (const [id, words] of [["A", "ID^^^N or ID^^^S"], ["TEMP", "L (S) and TEMP (N)"], ["B", "may be incomplete"]]) {
    await page.getByLabel("Patient ID").fill(id);
    await press(page, "Show report");
    await page.getByText(words).waitFor();
  }
  assert.deepEqual((await ok("root", "audit/report?patient=TEMP&until=2020-01-01")).json().readers, []);
  assert.equal((await call("cleo", "audit/report?patient=TEMP")).status, 403);
});

test("a fetched study joins one of our patients only by choice", async (t) => {
  const { aet } = other.nodes[0];
  const request = { study: theirs.stranger.uid };
  assert.equal((await call("root", "ae/WEB/import", request)).status, 409);
  assert.equal((await call("root", "ae/WEB/import", { ...request, patient: "NOBODY" })).status, 404);
  assert.equal((await call("cleo", "ae/WEB/import", { ...request, apart: true })).status, 403);
  assert.equal((await call("root", "ae/WEB/search", { keys: [] })).status, 400);

  const page = await openConsole(t, address, { user: "root", path: "/studies" });
  await page.getByRole("link", { name: "Search another archive" }).click();
  const dialog = page.getByRole("dialog");
  async function begin(archive, name) {
    await page.getByLabel("Archive", { exact: true }).selectOption(archive);
    await page.getByLabel("Patient name").fill(name);
    await press(page, "Search");
    await press(page, "Fetch…");
  }
  async function arrived({ uid, files }, want) {
    await page.getByText(`${files.length} files here`).waitFor();
    const objects = (await ok("root", `${web({ uid })}/instances?includefield=all`)).json();
    const [found] = (await ok("root", "search/list", { text: uid, limit: 1 })).json().studies;
    assert.deepEqual([found.patient_name, found.patient_id, found.issuer, objects.length], [...want, files.length]);
    assert.ok(!(await ok("root", "corrections")).text.includes(uid), "the study was first under another patient");
  }

  await begin(aet, "Müller, E");
  await dialog.getByText("may be another person").waitFor();
  await checkAccessible(page);
  await checkBothSizes(page, "fetch");
  await press(dialog, "Fetch");
  await arrived(theirs.stranger, ["Müller^Eva", "7", `FROM-${aet}`]);
  await checkBothSizes(page, "remote");

  await begin("WEB", "Øst");
  await press(dialog, "Fetch");
  await arrived(theirs.withIssuer, ["Øst^Ola", "8", "FROM-WEB"]);

  await begin("WEB", "Doe");
  await dialog.getByLabel("A patient whom I choose").check();
  await dialog.getByLabel("Our patient").fill("Doe");
  await dialog.getByRole("radio", { name: /Doe/i }).check();
  await press(dialog, "Fetch");
  await press(page, "It is the same person");
  await arrived(theirs.jane, ["Doe^Jane", "7", ""]);
  assert.equal((await ok("root", "patient?id=8^^^N")).json().values.PatientName, "Kim^Lee");
  assert.deepEqual((await ok("root", "qc")).json().filter(({ kind }) => kind !== "duplicate"), []);
});

test("buttons open a study in other programs, and remedies link to the manual", async (t) => {
  const { own } = ours;
  const page = await openConsole(t, address, { user: "root", path: `/studies/${own.uid}` });
  await press(page, "Edit buttons…");
  await press(page, "Add a button");
  await page.getByRole("dialog").getByLabel("Label").last().fill("RIS");
  await page.getByLabel("URL").last().fill("javascript:alert(1)");
  await press(page, "Save");
  await page.getByText("javascript: is not allowed").waitFor();
  await page.getByLabel("URL").last().fill(`${address}/healthz?order={accession}`);
  await checkBothSizes(page, "buttons");
  await press(page, "Save");
  const opened = async (click) => (await Promise.all([page.context().waitForEvent("page"), click()]))[0];
  const ris = await opened(() => press(page, "RIS"));
  await ris.waitForURL((url) => url.searchParams.get("order") === "A&1 \"$x");
  await ris.close();
  assert.equal((await call("cleo", "buttons", { buttons: [] }, "PUT")).status, 403);
  await checkBothSizes(page, "study-header");

  await page.setViewportSize({ width: 390, height: 664 });
  assert.ok(await page.locator(".page-header .button:visible").count() <= 2);
  assert.ok((await page.locator(".viewer-stage").boundingBox()).y < 500, "the image begins on the first screen");
  await press(page.locator(".page-header"), "More");
  await shot(page, "study-header-unfolded");
  await page.evaluate(() => navigation.addEventListener("navigate", (event) => {
    window.launched = event.destination.url;
    event.preventDefault();
  }, { once: true }));
  await press(page, "Open in Weasis");
  const token = weasisToken(await (await page.waitForFunction(() => window.launched)).jsonValue(), own.uid);
  assert.equal((await ok(token, `/dicom-web/studies?0020000D=${own.uid}&includefield=00080020,00100021`)).json().length, 1);
  const [series] = (await ok(token, `${web(own)}/series?includefield=0008103E,00081190`)).json();
  await ok(token, `${series["00081190"].Value[0]}/instances/${own.series}.1`);
  assert.equal((await ok(token, "/dicom-web/studies")).json().length, 1);
  assert.equal((await call(token, web(ours.jane))).status, 404);
  assert.equal((await call(token, web(own), undefined, "DELETE")).status, 403);
  assert.equal((await call(token, "users")).status, 401);

  await page.getByRole("link", { name: "Patient timeline" }).click();
  await page.getByRole("link", { name: "Access report" }).waitFor();
  await checkBothSizes(page, "patient");
  await page.getByRole("link", { name: "Access report" }).click();
  await page.locator(".printable").getByText(/Roe, Ann/i).waitFor();

  await visit(page, "/overview");
  const manual = await opened(() => page.getByRole("link", { name: "guide/root-key.md" }).click());
  await settled(manual);
  assert.match(await manual.getByRole("heading", { level: 1 }).innerText(), /root key/i);
  await checkBothSizes(manual, "manual");
});
