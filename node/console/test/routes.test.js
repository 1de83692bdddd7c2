// The page of the routing rules.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { checkAccessible, openConsole, shot, startRing, study } from "./harness.js";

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
