// The pages about nodes, disks, jobs, drills and backups, on one ring of three sites.

import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, newUID, openConsole, shot, startRing, study, visit } from "./harness.js";

let ring;
const ask = async (args, node) => JSON.parse(await ring.osteon([...args, "--json"], node));

before(async () => {
  ring = await startRing({ sites: 3 });
  await ring.addUser("ada", "admin");
  const uid = newUID();
  await ring.store(study({ uid }).files);
  await eventually("the study is sealed", () => ring.osteon(["study", "seal", uid]));
});
after(() => ring?.stop());

const open = (t, path) => openConsole(t, ring.nodes[0].http, { user: "ada", path });
const press = (within, name) => within.getByRole("button", { name, exact: true }).click();
const rowOf = (page, text) => page.getByRole("row").filter({ hasText: text });
// A row also shows a temporary folder, whose random name can contain that of a node.
const diskOf = (page, node) => page.getByRole("row").filter({ has: page.getByText(node, { exact: true }) });

async function confirm(page, verb, reason) {
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("button", { name: verb, exact: true, disabled: false }).waitFor();
  await dialog.getByLabel("Reason").fill(reason);
  for (const box of await dialog.getByLabel("I accept these risks").all()) await box.check();
  await press(dialog, verb);
}

test("a disk of another node is added and retired", async (t) => {
  const other = ring.nodes[1];
  const path = join(ring.dir, "extra");
  await mkdir(path);
  const page = await open(t, "/disks");
  await press(page, "Add a disk");
  await page.getByLabel("Node", { exact: true }).selectOption({ label: `${other.id} (site ${other.site})` });
  await page.getByLabel("Mount point").fill(path);
  await page.getByLabel("Allow a directory").check();
  await shot(page, "disk-add");
  await press(page, "Add the disk");
  await rowOf(page, path).getByText("Working").waitFor();
  assert.equal((await ask(["disk", "list"], other)).at(-1).path, path);
  await shot(page, "disks");

  await press(page, `Retire ${path} of ${other.id}`);
  await confirm(page, "Retire", "too small");
  await rowOf(page, path).getByText(/Being emptied|Retired/).waitFor();
  await eventually("the audit log has the reason", async () =>
    (await ring.osteon(["audit", "list", "--json"])).includes("too small"));
});

test("a drill runs and shows its report", async (t) => {
  const page = await open(t, "/drills");
  await page.getByText("No drill has run yet").waitFor();
  await press(page, "Run a drill");
  await page.getByLabel("Pretend to lose").selectOption("Site b");
  await shot(page, "drill-run");
  await press(page, "Run the drill");
  await page.getByText("Without site b, every image of 1 study was read").waitFor();
  await shot(page, "drill-report");
  await visit(page, "/drills");
  await rowOf(page, "site b").getByText("Passed").waitFor();
  await shot(page, "drills");
});

test("the backups page knows of a manual backup at another node", async (t) => {
  const passphrase = join(ring.dir, "passphrase");
  await writeFile(passphrase, "a passphrase for this test");
  const page = await open(t, "/backups");
  await page.getByText("Never", { exact: true }).waitFor();
  await ring.osteon(["backup", join(ring.dir, "keys"), "--passphrase-file", passphrase], ring.nodes[1]);
  await ring.osteon(["key", "escrow", "--save-recovery-key", join(ring.dir, "recovery.key")]);
  await visit(page, "/backups");
  await page.getByText("Only your recovery key opens it.").waitFor();
  await page.locator(".card", { hasText: "Last manual key backup" }).getByText(/just now|ago/).waitFor();
  await shot(page, "backups");
});

test("a drain shows as a job, and can be cancelled", async (t) => {
  const page = await open(t, "/jobs");
  await press(page, "Pause repairs");
  await confirm(page, "Pause repairs", "network work");
  await page.getByRole("button", { name: "Resume repairs" }).waitFor();

  await visit(page, "/nodes");
  await press(page, "Manage node c1");
  await shot(page, "node-manage");
  await press(page, "Drain");
  await rowOf(page, "Reading stored images").waitFor();
  await shot(page, "node-drain");
  await page.getByLabel("I accept these risks").check(); // two sites survive less than three
  await confirm(page, "Drain", "new hardware");
  await rowOf(page, "c1").getByText("Draining").waitFor();
  await shot(page, "nodes");

  await visit(page, "/jobs");
  await page.getByRole("progressbar", { name: "Emptying node c1" }).waitFor();
  await page.getByText("reason: new hardware").waitFor();
  await shot(page, "jobs");

  await visit(page, "/nodes");
  await press(page, "Manage node c1");
  await press(page, "Return to service");
  await rowOf(page, "c1").getByText("Draining").waitFor({ state: "detached" });
  await visit(page, "/jobs");
  await press(page, "Resume repairs");
  await page.getByRole("button", { name: "Pause repairs" }).waitFor();
});

test("a site gets a limit, and loses it", async (t) => {
  const page = await open(t, "/nodes");
  await press(page, "Limit the background traffic of site b");
  await page.getByLabel("Limit in Mbit/s").fill("2,5");
  await page.getByLabel("Hours").fill("7-19");
  await checkAccessible(page);
  await shot(page, "site-limit");
  await press(page, "Save");
  await page.locator(".card").getByText("limited to 2.5 Mbit/s during 07:00-19:00").waitFor();
  assert.deepEqual(await ask(["site", "limit", "b"]), [{ site: "b", rate: 312500, hours: "07:00-19:00" }]);
  await press(page, "Limit the background traffic of site b");
  await page.getByLabel("Limit in Mbit/s").fill("");
  await press(page, "Save");
  await page.getByText("Site b has no limit.").waitFor();
});

test("a site is paused, and pausing a second one needs consent", async (t) => {
  const page = await open(t, "/nodes");
  await press(page, "Pause site b");
  await page.getByLabel("Pause for").selectOption("2 hours");
  await shot(page, "site-pause");
  await confirm(page, "Pause", "power work");
  await rowOf(page, "b1").getByText("Paused").waitFor();

  await press(page, "Pause site c");
  await page.getByText("Site b is paused already.").waitFor();
  await page.getByLabel("Reason").fill("more power work");
  await checkAccessible(page);
  await shot(page, "site-pause-unsafe");
  await press(page.getByRole("dialog"), "Pause");
  assert.ok(await page.getByLabel("I accept these risks").evaluate((box) => box.validity.valueMissing));
  await press(page, "Cancel");
  assert.deepEqual((await ask(["status"])).nodes.map((node) => node.state), ["active", "paused", "active"]);

  await press(page, "Resume site b");
  await rowOf(page, "b1").getByText("Paused").waitFor({ state: "detached" });
});

test("a dead node is replaced with the page's command, and a node that is alone says so", async (t) => {
  await ring.kill("c1");
  const page = await open(t, "/nodes");
  await page.getByText("Node c1 does not answer").waitFor();
  await visit(page, "/disks");
  await page.getByText("The state of the disks of c1 is unknown").waitFor();
  await diskOf(page, "b1").getByText("Main disk").waitFor();

  await visit(page, "/nodes");
  await press(page, "Manage node c1");
  await press(page, "Replace");
  await page.getByRole("table", { name: "Which loss each service survives" }).waitFor();
  await shot(page, "node-remove");
  await confirm(page, "Remove", "the machine is dead");
  await page.getByRole("dialog", { name: "Add the replacement for c1" }).waitFor();
  const name = "c1-new";
  await page.getByLabel("Host name").fill(name);
  await shot(page, "node-add");
  await press(page, "Create the join command");
  const text = await page.getByRole("dialog", { name: "Join c1-new at site c" }).locator("pre").textContent();
  await shot(page, "node-join");
  const [, token] = /^sudo osteon setup --host c1-new --join (\S+)$/.exec(text);
  await ring.osteon(["join", token, "--name", name, "--link", "127.0.0.1:0"], { dir: join(ring.dir, name) });
  await press(page, "Close");
  await page.getByRole("button", { name: "Manage node c1-new" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Manage node c1", exact: true }).count(), 0);

  await ring.kill("b1");
  await page.getByText("This node cannot reach enough other nodes to make changes").waitFor();
  await shot(page, "nodes-cut-off");
  await visit(page, "/disks");
  await diskOf(page, "a1").getByText("Main disk").waitFor();
  await visit(page, "/jobs");
  await diskOf(page, "a1").getByText("No damage found").waitFor();
  await shot(page, "jobs-cut-off");
});
