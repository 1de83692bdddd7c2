// The compression figures, and the job that compresses older studies, on a ring of one node.

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, shot, startRing, study, visit } from "./harness.js";

let ring;
const usage = async () => JSON.parse(await ring.osteon(["status", "--json"])).usage;

async function restart(compress) {
  const path = `${ring.nodes[0].dir}.yaml`;
  await ring.kill("a1");
  await writeFile(path, (await readFile(path, "utf8")).replace(/\bcompress: \w+/, `compress: ${compress}`));
  await ring.start("a1");
  await eventually("the node is ready", () => ring.osteon(["status", "--ready"]));
}

before(async () => {
  ring = await startRing();
  await ring.addUser("ada", "admin");
  await restart(false);
  const old = study({ size: 256 });
  await ring.store(old.files);
  await eventually("the study is sealed", () => ring.osteon(["study", "seal", old.uid]));
});
after(() => ring?.stop());

test("older studies are compressed from the capacity page", async (t) => {
  await assert.rejects(ring.osteon(["job", "compress"]), /set storage.compress to true/);
  assert.match(await ring.osteon(["status"]), /\(1\.00 to 1\).*\n.* is not compressed/);
  const plain = await usage();
  await restart(true);

  const page = await openConsole(t, ring.nodes[0].http, { user: "ada", path: "/capacity" });
  await page.getByText("1.0 to 1").waitFor();
  await checkAccessible(page);
  await shot(page, "compression");
  await page.getByRole("button", { name: "Compress older studies" }).click();
  await page.getByLabel("Reason").fill("save space");
  await shot(page, "compression-start");
  await page.getByRole("dialog").getByRole("button", { name: "Compress", exact: true }).click();
  await eventually("the pack is compressed", async () => (await usage()).uncompressed_packs === 0);

  const small = await usage();
  assert.equal(small.received_bytes, plain.received_bytes);
  assert.ok(small.ratio > 2 && small.shard_bytes < plain.shard_bytes / 2, JSON.stringify(small));
  await page.reload();
  await page.getByText(`${small.ratio.toFixed(1)} to 1`).waitFor();
  assert.match(await ring.osteon(["job", "compress"]), /every pack is compressed already/);
  const metrics = await (await fetch(`${ring.nodes[0].http}/metrics`)).text();
  assert.match(metrics, new RegExp(`^osteon_ring_compression_ratio ${small.ratio}$`, "m"));
});

test("the jobs page shows the job and stops it", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "ada" });
  // A real job on so small a ring ends before the page can show it.
  const job = { kind: "compress", since: new Date().toISOString(), left: 9, left_bytes: 3e9, total_bytes: 4e9 };
  await page.route("**/api/v1/jobs", (route) => route.fulfill({ json: [job] }));
  await visit(page, "/jobs");
  await page.getByRole("progressbar", { name: "Compressing older studies" }).waitFor();
  await shot(page, "compression-job");
  await page.getByRole("button", { name: "Stop compressing" }).click();
  await page.getByText("The job is stopped").waitFor();
});

test("old studies become dense, and the capacity page says what that saves", async (t) => {
  await assert.rejects(ring.osteon(["job", "compress", "--older-than", "1d"]), /needs --dense/);
  assert.match(await ring.osteon(["job", "compress", "--dense", "--stop"]), /the job is off/);
  const page = await openConsole(t, ring.nodes[0].http, { user: "ada", path: "/capacity" });
  await page.getByRole("button", { name: "Turn on" }).click();
  await page.getByLabel("Reason").fill("save space");
  await page.getByRole("dialog").getByRole("button", { name: "Turn on" }).click();
  await page.getByText(/On, for studies older than/).waitFor();

  const before = await usage();
  assert.match(await ring.osteon(["job", "compress", "--dense", "--older-than", "1s"]), /received nothing for 1s/);
  await eventually("the pack is dense", async () => (await usage()).shard_bytes < before.shard_bytes);
  assert.equal((await usage()).received_bytes, before.received_bytes);
  await page.reload();
  await page.getByRole("button", { name: "Turn off" }).waitFor();
  await checkAccessible(page);
  await shot(page, "dense");
  await page.getByRole("button", { name: "Turn off" }).click();
  await page.getByText("The job is off").waitFor();
});
