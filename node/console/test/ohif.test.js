// Tests the embedded OHIF viewer behind a proxy that serves the ring under a sub-path.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { eventually, file, newUID, openConsole, password, shot, startRing, study } from "./harness.js";
import { seeSlices } from "./slices.js";

const prefix = "/radiology/archive";
const north = { id: "4711", issuer: "NORTH", name: "<script>alert(1)</script>^Jane" };
const current = study({ ...north, description: "Current CT" });
const earlier = study({ ...north, description: "Earlier CT", date: "20250101" });
const south = study({ id: "4711", issuer: "SOUTH", name: "Roe^Richard", description: "South CT" });
const unissued = study({ id: "4711", name: "Poe^Paula", description: "Unissued CT", slices: 6 });

// This object claims to be a PDF by its class, and a page by its media type.
const pageAsDocument = file({
  ...current.shared,
  "00080016": ["UI", "1.2.840.10008.5.1.4.1.1.104.1"], "00080018": ["UI", newUID()], "00080060": ["CS", "DOC"],
  "0008103E": ["LO", "Letter"], "0020000E": ["UI", newUID()], "00200011": ["IS", 2],
  "00420011": ["OB", "<html><script>alert(2)</script></html>"], "00420012": ["LO", "text/html"],
});

let ring, proxy;

// Compresses a file as JPEG-LS, so that OHIF must find its decoder under the sub-path.
function compressed(plain) {
  const [from, to] = ["plain.dcm", "compressed.dcm"].map((name) => join(ring.dir, name));
  writeFileSync(from, plain);
  execFileSync("dcmcjpls", [from, to]);
  return readFileSync(to);
}

// Starts a proxy that strips the prefix and does not tell the nodes. It takes its nodes in turn.
async function startProxy(nodes) {
  const state = { nodes, turn: 0, strays: [] };
  state.server = createServer((from, to) => {
    if (!from.url.startsWith(`${prefix}/`)) {
      if (from.url !== "/favicon.ico") state.strays.push(from.url);
      return to.writeHead(404).end();
    }
    const { http } = state.nodes[state.turn++ % state.nodes.length];
    const onward = request(http + from.url.slice(prefix.length), { method: from.method, headers: from.headers });
    onward.on("response", (answer) => answer.pipe(to.writeHead(answer.statusCode, answer.headers)));
    from.pipe(onward).on("error", () => to.destroy());
  });
  await once(state.server.listen(0, "127.0.0.1"), "listening");
  state.address = `http://127.0.0.1:${state.server.address().port}${prefix}`;
  return state;
}

before(async () => {
  ring = await startRing({ sites: 3 });
  const access = await (await fetch(`${ring.nodes[0].http}/api/v1/access`)).json();
  assert.ok(access.ohif, "this build has no OHIF; run make build OHIF=need");
  await ring.store([...current.files.map(compressed), pageAsDocument, ...earlier.files, ...south.files, ...unissued.files]);
  await ring.addUser("clinician", "clinician");
  proxy = await startProxy([ring.nodes[0]]);
});

after(async () => {
  proxy?.server.close().closeAllConnections();
  await ring?.stop();
});

// Returns the descriptions of the studies in OHIF's side panel.
async function listedStudies(page, expected) {
  await page.getByText(expected).first().waitFor();
  return [...new Set(await page.getByText(/^(Current|Earlier|South|Unissued) CT$/).allTextContents())].sort();
}

test("a link to a study leads through the sign-in to its slices", async (t) => {
  const page = await openConsole(t, proxy.address);
  const link = `${proxy.address}/ohif/viewer?StudyInstanceUIDs=${current.uid}`;
  await page.goto(link, { waitUntil: "commit" });
  await page.getByLabel("User name").fill("clinician");
  await page.getByLabel("Password", { exact: true }).fill(password);
  await page.getByRole("button", { name: "Sign in", exact: true }).click();
  await page.waitForURL(link);
  await seeSlices(page);
  await shot(page, "viewer");

  assert.deepEqual(await listedStudies(page, "Earlier CT"), ["Current CT", "Earlier CT"]);

  await page.getByText("Letter", { exact: true }).first().dblclick();
  const address = await page.locator("object[data]").getAttribute("data");
  assert.match(address, /^http.*\/rendered$/);
  assert.equal((await page.request.get(address)).headers()["content-type"], "application/pdf");

  await page.locator("[data-cy=return-to-work-list]").click();
  await page.waitForURL(`${proxy.address}/#/studies/${current.uid}`);
  assert.deepEqual(proxy.strays, []);
});

test("slices come from any node while the one that received them is dead", async (t) => {
  const page = await openConsole(t, proxy.address, { user: "clinician" });
  await page.goto("about:blank");
  const [receiver, ...others] = ring.nodes;
  const instances = `dicom-web/studies/${unissued.uid}/instances`;
  const readable = () => Promise.all(others.map((node) => eventually(`${node.id} knows the session and the study`,
    async () => (await (await page.request.get(`${node.http}/${instances}`)).json()).length === unissued.files.length)));
  await readable();
  await ring.kill(receiver.id);
  await readable();
  proxy.nodes = others;

  const failures = [];
  const frames = new Set();
  page.on("response", (response) => {
    if (response.status() >= 400) failures.push(`${response.status()} ${response.url()}`);
    else if (response.url().includes("/frames/")) frames.add(response.url());
  });
  await page.goto(`${proxy.address}/ohif/viewer?StudyInstanceUIDs=${unissued.uid}`);
  await seeSlices(page);
  await eventually("OHIF has every slice", () => frames.size === unissued.files.length || failures.length > 0);
  assert.deepEqual(failures, []);
  assert.deepEqual(await listedStudies(page, "Unissued CT"), ["Unissued CT"]);

  // The dead node was alone at its site, so another node has a copy of all that it has acknowledged.
  const series = await page.request.get(`${others[0].http}/dicom-web/studies/${unissued.uid}/series`);
  assert.equal(series.headers()["osteon-warning"], undefined);
  assert.equal(await page.locator("#caution").textContent(), "");
});
