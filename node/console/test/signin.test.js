// Tests the sign-in, the account page, sessions, and the console behind a proxy.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import { homedir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { checkAccessible, eventually, openConsole, password, settled, shot, startRing, study, visit } from "./harness.js";

const prefix = "/imaging/pacs";
const ct = study({ name: "Doe^Jane", issuer: "NORTH" });
let ring, address;

before(async () => {
  ring = await startRing();
  address = ring.nodes[0].http;
  await ring.store(ct.files);
  await ring.addUser("ada", "admin");
});
after(() => ring?.stop());

async function serve(t, handler) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

// Serves the node under the prefix, and lists the requests that miss the prefix.
async function startProxy(t, headers = {}) {
  const strays = [];
  const origin = await serve(t, (req, res) => {
    if (!req.url.startsWith(`${prefix}/`)) {
      strays.push(req.url);
      res.writeHead(404).end();
      return;
    }
    const options = { method: req.method, headers: { ...req.headers, ...headers } };
    const forward = request(address + req.url.slice(prefix.length), options, (answer) => {
      answer.pipe(res.writeHead(answer.statusCode, answer.headers));
    });
    req.pipe(forward).on("error", () => res.destroy());
  });
  return { address: origin + prefix, strays };
}

// Starts the OpenID provider of the Go tests, and returns its issuer.
async function startProvider(t) {
  const script = fileURLToPath(new URL("../../idp/idptest/provider.cjs", import.meta.url));
  const redirects = [`http://127.0.0.1${prefix}/api/v1/login/oidc/sso/callback`];
  const settings = { clientID: "osteon", clientSecret: password, password, redirects };
  const cache = process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache");
  const env = { ...process.env, NODE_PATH: join(cache, "osteon-test-clients", "node_modules") };
  const provider = spawn(process.execPath, [script, JSON.stringify(settings)], { env, stdio: ["pipe", "pipe", "ignore"] });
  t.after(() => provider.kill());
  for await (const line of createInterface(provider.stdout)) {
    if (line.startsWith("issuer ")) return line.slice("issuer ".length);
  }
  throw new Error(`oidc-provider did not start; is it in ${env.NODE_PATH}? Run make deps`);
}

async function signIn(page, user, secret = password) {
  await page.getByLabel("User name").fill(user);
  await page.getByLabel("Password", { exact: true }).fill(secret);
  await page.keyboard.press("Enter");
}

// Returns the current one-time code of a secret in Base32, as RFC 6238 defines it.
function oneTimeCode(secret) {
  const bits = [...secret].map((c) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(c).toString(2).padStart(5, "0"));
  const key = Buffer.from(bits.join("").match(/.{8}/g).map((byte) => parseInt(byte, 2)));
  const step = Buffer.alloc(8);
  step.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30000)));
  const mac = createHmac("sha1", key).update(step).digest();
  return String((mac.readUInt32BE(mac.at(-1) & 15) & 0x7fffffff) % 1e6).padStart(6, "0");
}

test("a user signs in with a one-time code, and an ended session clears the screen", async (t) => {
  await ring.addUser("tom", "clinician");
  const [, secret] = /secret=(\w+)/.exec(await ring.osteon(["user", "set", "tom", "--totp", "--json"]));
  const page = await openConsole(t, address, { path: `/studies/${ct.uid}` });
  await settled(page);
  await shot(page, "signin");
  await signIn(page, "tom");
  await page.getByRole("alert").getByText("one-time code is wrong").waitFor();
  await checkAccessible(page);
  await shot(page, "signin-refused");
  await page.getByLabel("One-time code").fill(oneTimeCode(secret));
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "Doe, Jane" }).waitFor();
  const [cookie] = await page.context().cookies();
  assert.deepEqual([cookie.httpOnly, cookie.sameSite], [true, "Lax"]);

  await ring.osteon(["session", "revoke", "--user", "tom"]);
  await page.evaluate(() => (location.hash = "#/account"));
  await page.getByText("Your session has ended").waitFor();
  assert.doesNotMatch(await page.locator("body").innerText(), /Doe/);
});

test("a limited clinician begins emergency access and changes the password", async (t) => {
  await ring.addUser("carl", "clinician", "--issuer", "SOUTH");
  const page = await openConsole(t, address, { user: "carl", path: "/account" });
  await page.getByText("Patient IDs issued by SOUTH").waitFor();
  await shot(page, "account");
  await page.getByRole("button", { name: "Begin emergency access" }).click();
  await page.getByLabel("Reason").fill("Schlaganfall, Tür 3");
  await shot(page, "account-emergency");
  await page.keyboard.press("Enter");
  await page.getByText("You have emergency access until").waitFor();
  assert.match(await ring.osteon(["audit", "list", "--user", "carl"]), /reason: Schlaganfall, Tür 3/);

  await page.getByRole("button", { name: "Change password" }).click();
  await page.getByLabel("Current password").fill("not the password");
  await page.getByLabel("New password", { exact: true }).fill("another long password");
  await page.getByLabel("New password again").fill("another long password");
  await page.keyboard.press("Enter");
  await page.getByText("The current password is wrong.").waitFor();
  await checkAccessible(page);
  await shot(page, "account-password");
  await page.getByLabel("Current password").fill(password);
  await page.keyboard.press("Enter");
  await page.getByText("Your password is changed").waitFor();
  await signIn(page, "carl", "another long password");
  await page.getByRole("heading", { name: "Your account" }).waitFor();
});

test("a page of another origin cannot act with the session", async (t) => {
  const page = await openConsole(t, address, { user: "ada", path: "/account" });
  await settled(page);
  // Another port is the same site, so the browser does send the cookie.
  const form = `<form method="post" action="${address}/api/v1/repair/pause"><button>Send</button></form>`;
  await page.goto(await serve(t, (_, res) => res.setHeader("Content-Type", "text/html").end(form)));
  const [answer] = await Promise.all([page.waitForResponse(/repair\/pause/), page.getByRole("button").click()]);
  assert.match(await answer.request().headerValue("cookie"), /osteon-session=/);
  assert.equal(answer.status(), 403);
});

for (const [how, headers] of [["tells", { "X-Forwarded-Prefix": prefix }], ["does not tell", {}]]) {
  test(`the console works behind a proxy that ${how} its sub-path`, async (t) => {
    const proxy = await startProxy(t, headers);
    const page = await openConsole(t, proxy.address, { path: "/studies" });
    await signIn(page, "ada");
    await page.getByText("Doe, Jane").first().waitFor();
    await visit(page, `/studies/${ct.uid}`);
    await page.waitForFunction(() => [...document.querySelectorAll("main img")].some((img) => img.naturalWidth > 0));
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByRole("heading", { name: "Sign in" }).waitFor();
    assert.equal(page.url(), `${proxy.address}/`);
    assert.deepEqual(proxy.strays, []);
  });
}

test("single sign-on behind a proxy returns to the page that was asked for", async (t) => {
  const [proxy, issuer] = await Promise.all([startProxy(t), startProvider(t)]);
  const secret = join(ring.dir, "client-secret");
  await writeFile(secret, password);
  const add = (name, ...flags) => ring.osteon(["idp", "add", name, "--group", "radiology=clinician", ...flags]);
  await add("sso", "--oidc", issuer, "--client-id", "osteon", "--secret-file", secret);
  const path = "/studies?q=doe";
  const page = await openConsole(t, proxy.address, { path, colorScheme: "dark" });
  const asked = [];
  page.on("request", (sent) => sent.isNavigationRequest() && asked.push(sent.url()));
  const signInAs = async (login) => {
    await page.getByRole("link", { name: "Continue with sso" }).click();
    await page.locator("[name=login]").fill(login);
    await page.locator("[name=password]").fill(password);
    await page.keyboard.press("Enter");
  };
  await signInAs("carol");
  await page.getByText("Your account has no access to Osteon").waitFor();
  await checkAccessible(page);
  await shot(page, "signin-sso");
  await page.context().clearCookies();
  await signInAs("alice");
  await page.getByText("Doe, Jane").first().waitFor();
  assert.equal(page.url(), `${proxy.address}/#${path}`);
  const states = asked.map((to) => Buffer.from(new URL(to).searchParams.get("state")?.split(".")[0] ?? "", "base64url"));
  assert.doesNotMatch([...asked, ...states].join(" "), /q(=|%3D)doe/);

  // A link from the health record survives the same round trip.
  await page.context().clearCookies();
  await page.goto(`${proxy.address}/IHEInvokeImageDisplay?requestType=STUDY&studyUID=${ct.uid}`);
  await signInAs("alice");
  await page.waitForURL((url) => url.href.startsWith(proxy.address) && /(UIDs=|studies\/)[\d.]+/.exec(url.href)?.[0].endsWith(ct.uid), { waitUntil: "commit" });
  assert.deepEqual(proxy.strays, []);
});

test("the name of a directory's user gets the directory's name", async (t) => {
  const page = await openConsole(t, address);
  await page.route("**/api/v1/access", (route) => route.fulfill({
    json: { caller: "", has_users: true, providers: [{ name: "corp", kind: "ldap" }] },
  }));
  await page.reload();
  const sentName = async (typed) => {
    const [answer] = await Promise.all([page.waitForResponse("**/api/v1/login"), signIn(page, typed)]);
    await eventually("the form is ready", async () => (await page.locator("button[aria-busy]").count()) === 0);
    return answer.request().postDataJSON().user;
  };
  assert.equal(await sentName("ann"), "ann@corp");
  assert.equal(await sentName("ben@corp"), "ben@corp");
  await shot(page, "signin-directory");
  await page.getByLabel("Account type").selectOption("Osteon account");
  assert.equal(await sentName("cyd"), "cyd");
});
