// Searches a FHIR server with Medplum's client: node fhir.js ORIGIN SEARCH...
// It prints one line of JSON for each search, with the bundle and the faults that two validators find.
// A search "metadata" reads the CapabilityStatement.

globalThis.WebSocket ??= class {}; // Medplum wants the name, which Node 20 lacks
const { MedplumClient, indexStructureDefinitionBundle, validateResource } = require("@medplum/core");
const { readJson } = require("@medplum/definitions");
const { Fhir } = require("fhir");

indexStructureDefinitionBundle(readJson("fhir/r4/profiles-types.json"));
indexStructureDefinitionBundle(readJson("fhir/r4/profiles-resources.json"));
const second = new Fhir();

function faults(resource) {
  const found = second.validate(resource, { errorOnUnexpected: true }).messages
    .filter(({ severity }) => severity === "error" || severity === "fatal")
    .map(({ location, message }) => `fhir: ${location}: ${message}`);
  try {
    validateResource(resource);
  } catch (error) {
    found.push(`medplum: ${error.message}`);
  }
  return found;
}

async function main(origin, ...searches) {
  const blind = faults({ resourceType: "ImagingStudy", patient: {} });
  if (!["fhir:", "medplum:"].every((name) => blind.some((fault) => fault.startsWith(name)))) {
    throw new Error(`a validator accepts an invalid resource: ${blind}`);
  }
  const client = new MedplumClient({ baseUrl: `${origin}/`, fhirUrlPath: "fhir/", fetch });
  for (const search of searches) {
    const [type, query] = search.split("?");
    const answer = await (type === "metadata" ? client.get(client.fhirUrl(type)) : client.search(type, query));
    const resources = (answer.entry ?? []).map(({ resource }) => resource);
    console.log(JSON.stringify({ resources, faults: [answer, ...resources].flatMap(faults) }));
  }
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exitCode = 1;
});
