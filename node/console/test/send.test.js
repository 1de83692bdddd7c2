// Sending from the study page and the command line, with another ring as the destination.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, shot, startRing, study } from "./harness.js";

const clean = study({ id: "SEND-1", name: "Zimmerli^Quirin", issuer: "NORTH" });
const burned = study({ id: "<b id=injected>", issuer: "SOUTH", more: { "00280301": ["CS", "YES"] } });

let far, ring, to;
before(async () => {
  [far, ring] = await Promise.all([startRing(), startRing()]);
  to = far.nodes[0].aet;
  await ring.store([...clean.files, ...burned.files]);
  await ring.osteon(["ae", "add", to, "--address", far.nodes[0].dimse]);
  await ring.addUser("carla", "curator");
  await ring.addUser("north", "curator", "--issuer", "NORTH");
});
after(() => Promise.all([far?.stop(), ring?.stop()]));

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const json = async (at, ...args) => JSON.parse(await at.osteon([...args, "--json"]));

test("a study is sent de-identified from its page, and a failure is explained, retried and cancelled", async (t) => {
  const failure = await ring.osteon(["study", "send", burned.uid, "--to", to, "--deidentify"]).catch((error) => error);
  assert.equal(failure.code, 5);
  assert.match(failure.stdout, /failed .*held back every object/);

  const page = await openConsole(t, ring.nodes[0].http, { user: "carla", path: `/studies/${clean.uid}` });
  await press(page, "Send…");
  await page.getByLabel("Destination").selectOption(to);
  await page.getByLabel("Patient's identity").selectOption("basic");
  await checkAccessible(page);
  await press(page.getByRole("dialog"), "Send");
  await page.getByRole("link", { name: "Show progress" }).click();
  await page.getByText("3 of 3 sent").waitFor();
  const [arrived] = await eventually("the study has arrived", async () => {
    const list = await json(far, "study", "list");
    return list.length === 1 && list;
  });
  assert.doesNotMatch(JSON.stringify(arrived), new RegExp(`Zimmerli|SEND-1|${clean.uid}`));

  await page.getByRole("link", { name: "Show all" }).click();
  await press(page, "3 held back");
  assert.equal(await page.getByRole("dialog").getByText("Held back.").count(), 3);
  await press(page, "Close");
  assert.equal(await page.locator("#injected").count(), 0);
  await checkAccessible(page);
  await shot(page, "sends");

  await press(page, "Retry all failed");
  await page.getByText("Queued 1 study again.").waitFor();
  await press(page, `Cancel: <b id=injected> to ${to}`);
  await page.getByLabel("Reason").fill("test");
  await press(page, "Stop sending");
  await page.getByText("Cancelled", { exact: true }).waitFor();

  const [sent] = await json(ring, "study", "send", burned.uid, "--to", to);
  assert.deepEqual([sent.state, sent.sent], ["sent", 3]);
  assert.equal((await json(ring, "route", "queue", "--state", "sent")).entries.length, 2);
});

test("a limited role neither sends nor sees a study of another issuer", async (t) => {
  await ring.osteon(["study", "send", clean.uid, burned.uid, "--to", to, "--no-wait"]);
  const page = await openConsole(t, ring.nodes[0].http, { user: "north", path: "/sends" });
  const listed = await page.getByRole("table", { name: "Outgoing studies" }).innerText();
  assert.match(listed, /SEND-1/);
  assert.doesNotMatch(listed, /injected/);
  const refusal = await page.evaluate(async (request) => {
    const { post } = await import(new URL("console/lib/api.js", document.baseURI).href);
    return post("/api/v1/sends", request).catch((error) => error.status);
  }, { studies: [burned.uid], to });
  assert.equal(refusal, 403);
});
