// The browser's part of TestJourney in cmd/osteon. The browser checks certificates as usual.
//
//   node journey.js checklist ONE-TIME-ADDRESS   prints what the pages gave, as JSON
//   node journey.js sign-in ADDRESS

import { chromium } from "playwright-core";

const [task, address] = process.argv.slice(2);
const password = "a long and unusual phrase";
const browser = await chromium.launch({ executablePath: "/usr/bin/chromium-headless-shell" });
const page = await browser.newPage();
page.setDefaultTimeout(90_000);

const press = (name) => page.getByRole("button", { name, exact: true }).click();
const type = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
const step = (name) => page.getByRole("region", { name });
const awaitDone = (name) => step(name).getByText("Done", { exact: true }).waitFor();

async function joinLine(site) {
  await press("Add a node");
  await type("Host name", `${site}.hospital.test`);
  await type("Site", site);
  await press("Create the join command");
  const line = await page.getByRole("dialog", { name: `at site ${site}` }).locator("pre").textContent();
  await press("Close");
  return line;
}

async function registerScanner() {
  await press("Add a device");
  await type("AE title", "CT1");
  await type("May call from", "10.78.0.4");
  await press("Add device");
  await awaitDone("Connect a scanner");
  const fact = (name) => step("Connect a scanner").locator(`dt:text-is("${name}") + dd`).textContent();
  return {
    title: await fact("Called AE title"), host: await fact("Host"),
    port: await fact("Port"), tlsPort: await fact("Port with TLS"),
  };
}

try {
  await page.goto(address);
  await type("User name", "ada");
  await type("Password", password);
  if (task === "checklist") {
    await type("Repeat the password", password);
    await press("Create the admin");
    await awaitDone("Save the recovery key"); // setup has shown it
    const lines = [await joinLine("south"), await joinLine("east")];
    console.log(JSON.stringify({ lines, ...await registerScanner() }));
  } else {
    await press("Sign in");
    await page.getByRole("link", { name: "Open the checklist" }).waitFor();
  }
} catch (error) {
  console.error(await page.locator("body").innerText());
  throw error;
} finally {
  await browser.close();
}
