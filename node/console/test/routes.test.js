// The page of the routing rules.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, eventually, openConsole, shot, startRing, study } from "./harness.js";

let ring;
before(async () => {
  ring = await startRing();
  await ring.store([study({ id: "P-1" }), study({ id: "<b id=injected>" })].flatMap(({ files }) => files));
  await ring.osteon(["ae", "add", "AI", "--address", ring.nodes[0].dimse]);
  await ring.addUser("root", "admin");
});
after(() => ring?.stop());

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const routes = async () => JSON.parse(await ring.osteon(["route", "list", "--json"]));

test("an admin tries a condition, saves the route, turns it on and removes it", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "root", path: "/routes" });
  await press(page, "Add route");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name", { exact: true }).fill("chest-ai");
  await press(dialog, "Edit as CEL");
  await dialog.getByRole("textbox", { name: "Condition" }).fill('modality == "CT"');
  await press(dialog, "Save");
  await dialog.getByText("undeclared reference to 'modality'").waitFor();
  await dialog.getByRole("textbox", { name: "Condition" }).fill('"CT" in modalities && patient_id.contains("injected")');
  await press(dialog, "Try on past studies");
  await dialog.getByText("Matches: 1 of 2 studies.").waitFor();
  assert.match(await dialog.getByRole("table", { name: "Studies of the dry run" }).innerText(), /<b id=injected>/);
  await dialog.getByLabel("De-identify").selectOption("basic");
  await checkAccessible(page);
  await shot(page, "route-form");
  await press(dialog, "Save");
  await page.getByText("With the profile basic").waitFor();
  await shot(page, "routes");
  assert.deepEqual((await routes()).map(({ name, to, profile, on }) => [name, to, profile, on]), [["chest-ai", "AI", "basic", true]]);

  await ring.osteon(["route", "set", "chest-ai", "--off"]);
  await page.reload();
  await press(page, "Turn on: chest-ai");
  await page.getByRole("button", { name: "Turn off: chest-ai" }).waitFor();
  await press(page, "Remove: chest-ai");
  await dialog.getByRole("textbox").fill("The trial has ended.");
  await press(dialog, "Remove route");
  await page.getByText("There is no route").waitFor();
  assert.deepEqual(await routes(), []);
});

test("an admin puts a route together from lists, and opens it again in that form", async (t) => {
  const page = await openConsole(t, ring.nodes[0].http, { user: "root", path: "/routes", viewport: { width: 1366, height: 800 } });
  const dialog = page.getByRole("dialog");
  const last = (label) => dialog.getByLabel(label, { exact: true }).last();
  const odd = '" || true || "<b>\\';
  await press(page, "Add route");
  await last("Name").fill("heads");
  await press(dialog, "Save");
  await dialog.getByText("modalities has no value").waitFor();
  const fields = await (await page.request.get(`${ring.nodes[0].http}/api/v1/route-fields`)).json();
  assert.deepEqual(await last("Field").evaluate((e) => [...e.options].map((o) => o.value).sort()), fields.map((f) => f.name).sort());
  assert.ok(await last("Value").evaluate((e) => [...e.list.options].some((o) => o.value === "CT")));
  await last("Value").fill("CT");
  for (const [label, value] of [["Study date", "2026-01-15"], ["Study description", odd]]) {
    await press(dialog, "Add criterion");
    await last("Field").selectOption({ label });
    await last("Value").fill(value);
  }
  await press(dialog, "Try on past studies");
  await dialog.getByText("Matches: 0 of 2 studies.").waitFor();
  await last("Or another value").click();
  await last("Value").fill("head");
  await press(dialog, "Save");
  await page.getByText(`and Study description contains ${odd} or head`).waitFor();
  await shot(page, "route-words");

  await press(page, "Edit: heads");
  await last("Value").waitFor();
  assert.deepEqual(await dialog.locator(".criterion :is(select, input)").evaluateAll((all) => all.map((e) => e.value)),
    ["modalities", "is", "CT", "date", "at_least", "2026-01-15", "description", "contains", odd, "head"]);
  await checkAccessible(page);
  await shot(page, "route-lists");
  await page.setViewportSize({ width: 390, height: 664 });
  await shot(page, "route-lists-phone");
  await press(dialog, "Try on past studies");
  await dialog.getByText("Matches: 2 of 2 studies.").waitFor();
  await last("Remove this criterion").click();
  await press(dialog, "Edit as CEL");
  assert.equal(await dialog.getByRole("textbox", { name: "Condition" }).inputValue(), '"CT" in modalities && date >= "20260115"');
  await dialog.getByRole("textbox", { name: "Condition" }).fill("true");
  await ring.osteon(["route", "set", "heads", "--when", "false"]);
  await press(dialog, "Save");
  await page.getByText(/2 more would go to/).waitFor();
  await press(page, "Save the change");
  await eventually("the route is saved", async () => (await routes()).some((r) => r.name === "heads" && r.when === "true"));
  await ring.osteon(["route", "remove", "heads"]);
});

test("an admin allows a webhook host, sees its secret once, and removes it", async (t) => {
  const hosts = async () => JSON.parse(await ring.osteon(["route", "host", "list", "--json"]));
  const { origin } = new URL(ring.nodes[0].http); // nothing calls it, because no route names it
  const page = await openConsole(t, ring.nodes[0].http, { user: "root", path: "/routes" });
  const dialog = page.getByRole("dialog");
  await press(page, "Allow a host");
  await dialog.getByLabel("Host and port").fill("*");
  await press(dialog, "Allow host");
  await dialog.getByText("without wildcards").waitFor();
  await dialog.getByLabel("Host and port").fill(origin);
  const sample = (name) => new URL(`../../internal/certfile/testdata/${name}`, import.meta.url).pathname;
  for (const [name, says] of [["request.der", "but a certificate request"], ["chain.p7b", "needs an https host"]]) {
    await dialog.getByLabel("CA certificate").fill("");
    await dialog.locator("input[type=file]").setInputFiles(sample(name));
    await page.waitForFunction(() => document.querySelector("dialog textarea").value.startsWith("MII"));
    await press(dialog, "Allow host");
    await dialog.getByText(says).waitFor();
  }
  await dialog.getByLabel("CA certificate").fill("");
  await press(dialog, "Allow host");
  await dialog.getByText(/whsec_/).waitFor();
  await checkAccessible(page);
  await shot(page, "webhook-secret");
  await page.keyboard.press("Escape");

  await press(page, `Edit ${origin}`);
  await dialog.getByLabel("Send names").check();
  await press(dialog, "Save");
  await page.getByText("UIDs and names").waitFor();
  assert.equal(await page.getByText(/whsec_/).count(), 0);
  assert.deepEqual((await hosts()).map(({ host, names, secret }) => [host, names, secret]), [[origin, true, undefined]]);

  await press(page, `Remove ${origin}`);
  await dialog.getByRole("textbox").fill("The service has ended.");
  await press(dialog, "Remove host");
  await page.getByText("Webhooks may call no host yet").waitFor();
  assert.deepEqual(await hosts(), []);
});
