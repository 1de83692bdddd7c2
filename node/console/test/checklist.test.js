// Goes from the one-time address through the setup checklist.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { chmod, mkdir, mkdtemp, readFile, rm } from "node:fs/promises";
import { request } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { checkAccessible, eventually, openConsole, password, settled, shot, startRing, study, visit } from "./harness.js";

test("a newcomer sets a ring up in the browser", async (t) => {
  const ring = await startRing({ sites: 2 });
  const [node] = ring.nodes;
  const page = await openConsole(t, node.http, { path: "/aes" });
  t.after(() => ring.stop());
  const ask = async (...args) => JSON.parse(await ring.osteon([...args, "--json"]));
  // A button ignores clicks until its step has reloaded.
  const press = (name) => page.getByRole("button", { name, exact: true }).and(page.locator(":not([aria-busy])")).click();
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
    await stepShows("Add nodes", "To do");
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

  await t.test("two sites get a witness or a site with the majority", async () => {
    const warnings = async () => JSON.parse(await ring.osteon(["doctor", "--json"]).catch(({ stdout }) => stdout))
      .findings.filter(({ check, health }) => ["witness", "key lock"].includes(check) && health !== "ok").length;
    assert.equal(await warnings(), 2);
    await press("Add a witness");
    await type("Host name", "witness.example.org");
    await type("Site", "c");
    await press("Create the join command");
    await page.getByText(/osteon setup .* --witness --join/).waitFor();
    await press("Close");
    await press("Choose the site…");
    await page.getByLabel("Site", { exact: true }).selectOption(ring.nodes[1].site);
    await shot(page, "checklist-majority");
    await press("Give it the majority");
    await stepShows("Add nodes", "Done");
    await stepShows("Protect the disks against theft", "To do");
    assert.equal(await warnings(), 1); // only the machine can lock its key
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
    await ring.osteon(["erase", "withdraw", requests.at(-1).id]);
  });

  await t.test("approvers sign every kind of request in the browser, and their keys stay there", async () => {
    const { uid, files } = study({ slices: 1 });
    await ring.store(files);
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "a passphrase", "-f", join(ring.dir, "di")]);
    await ring.osteon(["study", "hold", uid, "--reason", "lawsuit"]);
    await ring.osteon(["erase", "freeze", "--reason", "a test"]);
    const sent = new Set();
    page.on("request", (call) => call.url().includes("/requests/") && sent.add(Object.keys(call.postDataJSON()).join()));
    const signAs = async (name, key = name) => {
      await page.getByLabel("Approver", { exact: true }).selectOption(name);
      await page.getByLabel("Private key").setInputFiles(join(ring.dir, key));
      await type("Passphrase", key === "di" ? "a passphrase" : "");
      await press("Sign and approve");
    };
    for (const [title, second, ...args] of [
      ["End the freeze", "cy", "erase", "unfreeze"],
      ["Make di an approver", "cy", "approver", "add", "di", join(ring.dir, "di.pub")],
      ["Remove the approver cy", "di", "approver", "remove", "cy"],
      ["Let erasures wait 36 hours", "di", "erase", "limits", "--delay", "36h"],
      ["Change the retention rules", "di", "retention", "set", "all", "--years", "90"],
      ["Release all holds on 1 study", "di", "study", "release", uid],
      ["Erase the patient P1 with 1 study", "di", "patient", "erase", "P1"],
    ]) {
      const { id } = await ask(...args, "--reason", "<b>geprüft</b>");
      await visit(page, "/approvals");
      for (const name of ["bo", second]) {
        await page.getByRole("region", { name: title }).getByText(`${Number(name !== "bo")} of 2 approvals`).waitFor();
        await press("Approve…");
        assert.equal(await page.locator("dialog pre").textContent(), (await ask("erase", "text", id)).text);
        if (args[0] === "patient" && name === "bo") {
          await page.getByRole("dialog").getByText("Doe, Jane").waitFor();
          await signAs("bo", "cy");
          await page.getByText("This is not the key of bo").waitFor();
          await checkAccessible(page);
          await shot(page, "approve");
        }
        await signAs(name);
        await page.getByRole("dialog").waitFor({ state: "detached" });
      }
      const { state } = (await ask("erase", "list")).requests.find((r) => r.id === id);
      assert.equal(state, args[0] === "patient" ? "approved" : "done", title);
    }
    assert.deepEqual([...sent], ["approver,signature"]);
    await page.getByText("An approved change waits for its delay").waitFor();
    await shot(page, "approvals");
    await visit(page, "/checklist");
  });

  await t.test("the RIS and staff are added, and an optional step is put aside for the whole ring", async () => {
    await press("Put aside: Connect the RIS");
    await eventually("the other node knows", async () =>
      await (await page.request.get(`${ring.nodes[1].http}/api/v1/setup/aside`)).text() === '["ris"]\n');
    await visit(page, "/overview");
    assert.doesNotMatch(await page.getByText("Still to do").textContent(), /RIS/);
    await visit(page, "/checklist");
    await press("Take up again: Connect the RIS");
    await press("Add a sender");
    await type("Name", "RIS");
    await type("Sending application", "RIS");
    await type("May connect from", "127.0.0.1");
    await press("Add sender");
    await stepShows("Connect the RIS", "Done");
    await stepShows("Let staff sign in", "To do");
    await press("Add a user");
    await type("User name", "eve");
    await type("Password", password);
    await press("Add user");
    await stepShows("Let staff sign in", "Done");
  });

  await t.test("a link warns until it has a public address", async () => {
    for (const [address, warning] of [["https://pacs.hospital.internal", 1], ["https://images.example.org/pacs", 0]]) {
      await stepShows("Set the public address for links", "To do");
      await press("Set the address…");
      await type("Address", address.replace("https", "http"));
      await press("Save");
      await page.getByText("would send images unencrypted").waitFor();
      await type("Address", `${address}/`);
      await press("Save");
      await stepShows("Set the public address for links", address);
      await visit(page, "/shares?tab=uploads");
      await press("New upload link…");
      await press("Create the link");
      await page.getByRole("dialog").getByText(`${address}/share/`).waitFor();
      assert.equal(await page.getByRole("dialog").getByText("This link has an internal name").count(), warning);
      await shot(page, `link-warning-${warning}`);
      await press("Close");
      await visit(page, "/checklist");
    }
    await stepShows("Set the public address for links", "Done");
  });

  await t.test("the off-ring copy is tested, and every node restarts only for a change of it", async () => {
    await visit(page, "/overview");
    await page.getByRole("heading", { name: "but has no off-ring copy" }).waitFor();
    await shot(page, "overview-no-copy");
    await visit(page, "/checklist");
    const volume = await mkdtemp("/dev/shm/osteon-"); // another file system than that of the nodes
    t.after(() => rm(volume, { recursive: true }));
    const [first, share] = [join(volume, "first"), join(volume, "share")];
    await press("Choose a location…");
    await type("Location", "s3://copy");
    await shot(page, "checklist-copy");
    for (const [to, fault] of [["s3://copy", "needs an access key"], [ring.dir, "own disks"], [share, "volume is mounted"]]) {
      await type("Location", to);
      await press("Test and save");
      await page.getByRole("alert").getByText(fault).waitFor();
    }
    await Promise.all([mkdir(first), mkdir(share)]);
    await type("Location", first);
    await press("Test and save");
    await stepShows("Keep an off-ring copy", `The copy goes to ${first}.`);
    await rm(first, { recursive: true }).then(() => mkdir(first)); // the ring may leave an empty location
    await press("Change the location…");
    await type("Location", share);
    await press("Test and save");
    await page.getByRole("dialog", { name: "Restart the nodes" }).getByRole("button", { name: "Cancel" }).click();
    await page.getByText("must restart to use the location").waitFor();
    await press("Restart…");
    await page.getByText(`While ${ring.nodes[1].id} is away`).waitFor();
    await shot(page, "checklist-restart");
    await press("Restart one at a time");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    for (const each of ring.nodes) {
      assert.equal(JSON.parse(await ring.osteon(["copy", "--json"], each).catch(({ stdout }) => stdout)).to, share);
    }
    await stepShows("Keep an off-ring copy", `The copy goes to ${share}.`);
    await visit(page, "/backups");
    await shot(page, "backups-copy");
    await visit(page, "/checklist");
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
