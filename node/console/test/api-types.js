// Writes build/api.d.ts from the OpenAPI document of the built program, so that tsc checks the
// console's requests against the real API.

import { mkdir, writeFile } from "node:fs/promises";
import openapiTS, { astToString } from "openapi-typescript";
import { startRing } from "./ring.js";

const ring = await startRing();
try {
  const document = await (await fetch(`${ring.nodes[0].http}/api/v1/openapi.json`)).json();
  const folder = new URL("../build/", import.meta.url);
  await mkdir(folder, { recursive: true });
  await writeFile(new URL("api.d.ts", folder), astToString(await openapiTS(document)));
} finally {
  await ring.stop();
}
