// Compares the console's SSH keys with those of ssh-keygen.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { newKeyPair, parsePublicKey } from "../web/pages/checklist/sshkey.js";

test("ssh-keygen reads a new key of any padding, and the console reads what ssh-keygen exports", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "osteon-"));
  t.after(() => rmSync(dir, { recursive: true }));
  const path = join(dir, "key");
  const keygen = (flag) => execFileSync("ssh-keygen", [flag, "-f", path], { encoding: "utf8" });
  for (let length = 1; length <= 8; length++) {
    const { publicLine, privateFile } = await newKeyPair("x".repeat(length));
    writeFileSync(path, privateFile, { mode: 0o600 });
    assert.equal(keygen("-y").trim(), publicLine);
    const key = [...Buffer.from(publicLine.split(" ")[1], "base64").subarray(-32)];
    const exported = keygen("-e");
    for (const text of [`\uFEFF ${publicLine}\r\n`, exported, exported.replace(/AAAA.{60}/, "$&\r\n")]) {
      assert.deepEqual(parsePublicKey(text), key, text);
    }
  }
});

test("a cut, private or second key is refused in plain words", async () => {
  const { publicLine, privateFile } = await newKeyPair("");
  for (let end = 0; end < publicLine.trim().length; end++) {
    assert.throws(() => parsePublicKey(publicLine.slice(0, end)), /not a whole Ed25519/);
  }
  assert.throws(() => parsePublicKey(privateFile), /private key/);
  assert.throws(() => parsePublicKey(`${publicLine}\n${publicLine}`), /several keys/);
});
