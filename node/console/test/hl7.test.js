// The pages and the commands for HL7 messages and senders.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, shot, startRing, visit } from "./harness.js";

let ring;
before(async () => {
  ring = await startRing();
  await ring.addUser("root", "admin");
});
after(() => ring?.stop());

const open = (t, path) => openConsole(t, ring.nodes[0].http, { user: "root", path });
const json = async (...args) => JSON.parse(await ring.osteon(["hl7", ...args, "--json"]));
const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const type = (scope, label, text) => scope.getByLabel(label, { exact: true }).fill(text);

async function confirm(page, title, verb) {
  const dialog = page.getByRole("dialog", { name: title });
  await type(dialog, "Reason", "test");
  await press(dialog, verb);
  await dialog.waitFor({ state: "detached" });
}

// Sends a patient update, and returns the acknowledgement code.
async function update(application, controlID, patient) {
  const [host, port] = ring.nodes[0].hl7.split(":");
  const socket = connect(Number(port), host);
  socket.write(`\x0bMSH|^~\\&|${application}|NORTH|||20260101120000||ADT^A08|${controlID}|P|2.5\rPID|1||${patient}||<b id=injected>^Jane\r\x1c\r`);
  const [answer] = await once(socket, "data");
  socket.destroy();
  return /MSA\|(\w+)/.exec(answer.toString())[1];
}

test("an admin registers a sender, finds its refused message, corrects the sender and replays", async (t) => {
  const page = await open(t, "/hl7-senders");
  await press(page, "Add a sender");
  await type(page, "Name", "HIS");
  await type(page, "May connect from", "127.0.0.1");
  await type(page, "Issuer of its patient IDs", "NORTH");
  await checkAccessible(page);
  await shot(page, "hl7-add");
  await press(page, "Add sender");
  await page.getByRole("button", { name: "Edit HIS" }).waitFor();
  assert.equal(await update("HIS", "M1", "P1^^^NORTH"), "AA");
  assert.equal(await update("HIS", "M2", "P2^^^SOUTH"), "AE");

  await press(page, "Edit HIS");
  await type(page, "Other trusted issuers", "SOUTH");
  await press(page, "Review changes");
  await confirm(page, "Change HIS?", "Save changes");
  assert.deepEqual((await json("sender", "show", "his")).issuers, ["SOUTH"]);

  await eventually("both messages are logged", async () => (await json("log", "--sender", "HIS")).length === 2);
  await visit(page, "/hl7");
  await shot(page, "hl7-log");
  await page.getByLabel("State", { exact: true }).selectOption("refused");
  await page.getByText("1 message, newest first.").waitFor();
  await page.getByRole("row", { name: /M2/ }).getByRole("link").first().click();
  await page.getByText("<b id=injected>^Jane").waitFor();
  assert.equal(await page.locator("#injected").count(), 0);
  await checkAccessible(page);
  await shot(page, "hl7-message");
  await press(page, "Replay");
  await confirm(page, "Replay this message?", "Replay");
  await page.getByRole("link", { name: "P2 (SOUTH)" }).waitFor();
  await eventually("the replay is applied", async () => (await json("log", "--patient", "P2^^^SOUTH", "--state", "applied")).length === 1);

  await visit(page, "/hl7-senders");
  await press(page, "Remove HIS");
  await confirm(page, "Remove HIS?", "Remove sender");
  assert.deepEqual(await json("sender", "list"), []);
});

test("a refused system is registered from its message", async (t) => {
  const page = await open(t, "/overview");
  // A trial ring refuses no system, so the log's answer is replaced.
  const refused = { id: "0", received: new Date(), unknown_sender: true, application: "LAB 2", facility: "EAST", from: "127.0.0.2" };
  await page.route("**/api/v1/hl7/messages?*", (route) => route.fulfill({ json: [refused, refused] }));
  await visit(page, "/hl7-senders");
  await shot(page, "hl7-senders");
  await press(page, "Register LAB 2");
  await press(page, "Add sender");
  await page.getByRole("button", { name: "Edit LAB-2" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Register LAB 2" }).count(), 0);
  assert.deepEqual(await json("sender", "show", "LAB-2"), { name: "LAB-2", application: "LAB 2", facility: "EAST", from: ["127.0.0.2"] });
});

test("osteon hl7 sender set changes only what it names", async () => {
  await assert.rejects(json("sender", "add", "RIS"), { code: 2 });
  await json("sender", "add", "RIS", "--from", "any", "--timezone", "Europe/Berlin", "--trust-issuer", "A,B", "--tls",
    "--field", "accession=ORC-2.1", "--field", "modality=OBR-21");
  assert.deepEqual(await json("sender", "set", "RIS", "--timezone", "", "--field", "modality=", "--no-tls"),
    { name: "RIS", application: "RIS", issuers: ["A", "B"], fields: { accession: "ORC-2.1" } });
  await assert.rejects(json("sender", "set", "RIS"), { code: 2 });
  await assert.rejects(json("sender", "set", "PACS", "--issuer", "A"), { code: 3 });
  await assert.rejects(json("replay", "0123"), { code: 3 });
});
