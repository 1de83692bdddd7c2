// Tests the link from the health record (IHE Invoke Image Display).

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, openConsole, password, settled, shot, startRing, study } from "./harness.js";

const jane = { id: "4711", issuer: "NORTH", name: "Doe^Jane" };
const current = study({ ...jane, description: "Current CT", date: "20260105", accession: "A1", slices: 1 });
const earlier = study({ ...jane, description: "Earlier CT", date: "20250101", accession: "A2", slices: 1 });
const stranger = study({ id: "4711", issuer: "SOUTH", name: "Roe^Richard", description: "South CT", accession: "A1", slices: 1 });
const linked = study({ id: "88", issuer: "EAST", name: "Doe^Jane", description: "East CT", date: "20240101", accession: "A3", slices: 1 });

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([current, earlier, stranger, linked].flatMap(({ files }) => files));
  await ring.addUser("clinician", "clinician");
  await ring.addUser("south", "clinician", "--issuer", "SOUTH");
});
after(() => ring?.stop());

const linkTo = (query) => `${ring.nodes[0].http}/IHEInvokeImageDisplay?${query}`;
const inViewer = ({ uid }) => (url) => url.search.includes(`StudyInstanceUIDs=${uid}`) || url.hash === `#/studies/${uid}`;

// Follows a link, and returns the descriptions of the listed studies.
async function listed(page, query) {
  await page.goto("about:blank");
  await page.goto(linkTo(query));
  await page.locator("main table, main .empty").first().waitFor();
  await settled(page);
  return page.locator("main a[data-key]").allTextContents();
}

test("a link leads through the sign-in to the viewer", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http);
  await page.goto(linkTo(`requestType=STUDY&studyUID=${current.uid}`));
  await page.getByLabel("User name").fill("clinician");
  await page.getByLabel("Password", { exact: true }).fill(password);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.waitForURL(inViewer(current), { waitUntil: "commit" });
  await page.goto(linkTo("requestType=PATIENT&patientID=4711^^^NORTH&mostRecentResults=1&upperDateTime=2025-12-31"), { waitUntil: "commit" });
  await page.waitForURL(inViewer(earlier), { waitUntil: "commit" });
});

test("equal numbers of different hospitals are never mixed", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "clinician" });
  const warning = page.getByText("Check that you choose the right patient");
  assert.deepEqual(await listed(page, "requestType=PATIENT&patientID=4711^^^NORTH%261.2.3%26ISO"), ["Current CT", "Earlier CT"]);
  assert.equal(await warning.count(), 0);
  assert.deepEqual(await listed(page, "requestType=PATIENT&patientID=4711^^^WEST"), []);
  for (const query of ["requestType=STUDY&accessionNumber=A1", "requestType=PATIENT&patientID=4711"]) {
    assert.ok((await listed(page, query)).includes("South CT"), query);
    assert.equal(await warning.count(), 1, query);
    assert.equal(await page.locator("main table").count(), 2, query);
  }
  await checkAccessible(page);
  await shot(page, "display");
  assert.deepEqual(await listed(page, "requestType=STUDY&accessionNumber=A2,A9"), ["Earlier CT"]);
  await page.getByText("1 study of this link could not be found").waitFor();

  await ring.osteon(["patient", "link", "4711^^^NORTH", "88^^^EAST", "--reason", "one person"]);
  assert.deepEqual(await listed(page, "requestType=PATIENT&patientID=4711^^^NORTH"), ["Current CT", "Earlier CT", "East CT"]);
});

test("a link shows nothing outside the limits of the role", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "south" });
  assert.deepEqual(await listed(page, "requestType=PATIENT&patientID=4711^^^NORTH"), []);
  assert.deepEqual(await listed(page, `requestType=STUDY&studyUID=${current.uid}`), []);
});
