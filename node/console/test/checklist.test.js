// Goes from the one-time address through the setup checklist.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { chmod, readFile } from "node:fs/promises";
import { request } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { checkAccessible, eventually, openConsole, password, settled, shot, startRing, visit } from "./harness.js";

test("a newcomer sets a ring up in the browser", async (t) => {
  const ring = await startRing({ sites: 2 });
  const [node] = ring.nodes;
  const page = await openConsole(t, node.http, { path: "/aes" });
  t.after(() => ring.stop());
  const ask = async (...args) => JSON.parse(await ring.osteon([...args, "--json"]));
  const press = (name) => page.getByRole("button", { name, exact: true }).click();
  const type = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
  const stepShows = (name, text) => page.getByRole("region", { name }).getByText(text, { exact: true }).waitFor();
  const download = async (button, name) => {
    const [file] = await Promise.all([page.waitForEvent("download"), press(button)]);
    await file.saveAs(join(ring.dir, name));
    return join(ring.dir, name);
  };
  const onNode = join(node.dir, "recovery.key");
  await ring.osteon(["key", "escrow", "--save-recovery-key", onNode]);

  await t.test("the one-time address creates the admin, once", async () => {
    await page.getByText("Create the first admin to set up this archive").waitFor();
    await page.getByText("A scanner on another machine cannot reach this address").waitFor();
    await shot(page, "devices-without-admin");
    const asking = request({ socketPath: join(node.dir, "admin.sock"), method: "POST", path: "/v1/first-admin/link" });
    const { path } = await json((await once(asking.end(), "response"))[0]);
    const create = async (place) => {
      await visit(page, place.slice("/#".length));
      await type("User name", "ada");
      await type("Password", password);
      await type("Repeat the password", password);
      await press("Create the admin");
    };
    await create(path.slice(0, -1));
    await page.getByText("This address is incomplete").waitFor();
    await checkAccessible(page);
    await create(path);
    await stepShows("Add nodes", "Done");
    assert.equal(new URL(page.url()).hash, "#/checklist");
    await visit(page, path.slice("/#".length));
    await page.getByText("This address no longer works").waitFor();
    assert.equal((await page.request.post(`${node.http}/api/v1/first-admin/link`)).status(), 400);
    await visit(page, "/overview");
    await page.getByRole("link", { name: "Open the checklist" }).click();
  });

  await t.test("the recovery key does not count as saved while its node does not answer", async () => {
    await stepShows("Save the recovery key", "To do");
    const reopen = async () => {
      await visit(page, "/aes");
      await page.getByRole("region", { name: "Add nodes" }).waitFor({ state: "detached" });
      await visit(page, "/checklist");
    };
    const holder = await ask("status");
    const backups = `**/api/v1/nodes/${holder.node}/backups`;
    await page.route(backups, (route) => route.fulfill({ status: 503, json: { error: "no answer" } }));
    await reopen();
    const step = page.getByRole("region", { name: "Save the recovery key" });
    const mark = await step.getByText(/^(To do|Done)$/).textContent();
    const text = await step.textContent();
    await page.unroute(backups);
    await reopen();
    assert.equal(mark, "To do");
    assert.ok(text.includes(`The key may still be on ${holder.name}`), text);
  });

  await t.test("the node's copy of the recovery key goes only after the saved file is shown", async () => {
    await stepShows("Save the recovery key", "To do");
    await press("Save the key…");
    const saved = await download("Download the key", "first.key");
    const key = await readFile(saved);
    await page.getByLabel("The saved file").setInputFiles({ name: "cut", mimeType: "text/plain", buffer: key.subarray(0, -9) });
    await press("Check the file");
    await page.getByText("This file does not hold the key").waitFor();
    await shot(page, "checklist-key");
    assert.deepEqual(await readFile(onNode), key);
    await page.getByLabel("The saved file").setInputFiles(saved);
    await press("Check the file");
    await stepShows("Save the recovery key", "Done");
    assert.ok(!existsSync(onNode));

    await press("Save another key…");
    const second = await download("Download the key", "second.key");
    await page.getByLabel("The saved file").setInputFiles(second);
    await press("Check the file");
    await page.getByText("2 recovery keys open").waitFor();
  });

  await t.test("a level is chosen with its cost", async () => {
    await stepShows("Choose what to survive", "To do");
    await page.getByRole("row", { name: /any one site 2 TB, as 2 copies/ }).waitFor();
    await page.getByRole("row", { name: /any two sites Needs three sites/ }).waitFor();
    await press("Choose any one site");
    await stepShows("Choose what to survive", "Done");
    assert.equal((await ask("survive", "rules")).survive, "site");
  });

  await t.test("approvers can sign with the keys from the browser", async () => {
    for (const name of ["bo", "cy"]) {
      await stepShows("Name approvers", "To do");
      await press("Add an approver");
      await type("Name", name);
      await chmod(await download("Create and download a key", name), 0o600);
      await shot(page, "checklist-approver");
      await press("Add the approver");
    }
    await stepShows("Name approvers", "Done");
    await ring.osteon(["approver", "remove", "cy", "--reason", "left", "--as", "bo", "--key", join(ring.dir, "bo")]);
    const { requests } = await (await page.request.get(`${node.http}/api/v1/requests`)).json();
    assert.deepEqual(requests.at(-1).approvals, ["bo"]);
  });

  await t.test("a scanner is registered, and a step opens again when its work is undone", async () => {
    await press("Add a device");
    await type("AE title", "CT1");
    await type("May call from", "127.0.0.1");
    await press("Add device");
    await stepShows("Connect a scanner", "Done");
    await stepShows("Connect a scanner", (await ask("status")).dimse.split(":")[1]);
    await stepShows("Set up alerts", "To do");
    await settled(page);
    await shot(page, "checklist");
    await ring.osteon(["survive", "set", "auto"]);
    await visit(page, "/checklist");
    await stepShows("Choose what to survive", "To do");
  });

  await t.test("both saved keys open the node's backup", async () => {
    const verify = (key) => ring.osteon(["key", "verify", join(node.dir, "keys.age"), "--identity", join(ring.dir, key)]);
    await eventually("the backup is written for the second key", () => verify("second.key"));
    await verify("first.key");
  });
});
