// Describes the settings of an AE in plain words.

/** @import {Schemas} from "../lib/api.js" */

/** @typedef {Omit<Schemas["admin.ListedAE"], "source" | "shadowed">} AE */

/** @type {Record<string, string[]>} the label and the DICOM name of each service */
export const services = {
  store: ["Send images", "C-STORE"],
  commitment: ["Ask whether its images are safe", "Storage Commitment"],
  query: ["Search for studies", "C-FIND"],
  retrieve: ["Retrieve studies", "C-MOVE and C-GET"],
  worklist: ["Read the worklist", "Modality Worklist"],
  mpps: ["Report examinations", "MPPS"],
  quality: ["See images rejected for quality", "For quality assurance"],
  links: ["Find the studies of linked patients", "For viewers that span hospitals"],
};

export const usualServices = Object.keys(services).filter((name) => name !== "quality" && name !== "links");

/** @type {Record<string, string[]>} the services that each kind of device starts with */
export const deviceKinds = {
  "Scanner": ["store", "commitment", "worklist", "mpps"],
  "Workstation or viewer": ["store", "query", "retrieve"],
  "Another archive": ["store", "commitment", "query", "retrieve"],
};

/** @type {Record<string, string[]>} */
export const notices = {
  studies: ["Each complete study"],
  commitment: ["A request to confirm each study"],
  ian: ["A notice that a study is available"],
  mpps: ["Copies of MPPS messages"],
  rejection: ["Rejection notes"],
};

/** @type {Record<string, string>} */
export const ackPolicies = {
  "": "As the node is configured",
  journalled: "Once it is stored (journalled)",
  catalogued: "Once every node can find it (catalogued)",
};

/** @type {Record<string, string>} */
export const degradedPolicies = {
  "": "As the node is configured",
  local: "Keep its images at this site",
  refuse: "Refuse its images",
};

/** @type {Record<string, string>} */
export const cipherSets = {
  "": "Modern only", legacy: "Legacy: also RSA key exchange and CBC", obsolete: "Obsolete: also TLS 1.0 and 1.1",
};

/** @type {Record<string, string>} */
export const webAuths = {
  "": "Nothing", token: "A bearer token", password: "A user name and password",
  oauth: "OAuth client credentials", command: "A token command",
};

/**
 * @param {Record<string, string[]>} options
 * @param {string[] | null | undefined} chosen
 * @returns {string} the labels of the chosen options, as one phrase
 */
export function phrase(options, chosen) {
  return (chosen ?? []).map((name) => options[name]?.[0] ?? name)
    .map((label, i) => (i === 0 ? label : label[0].toLowerCase() + label.slice(1))).join(", ");
}

/**
 * @param {AE} ae
 * @returns {string[]}
 */
export function addressesOf(ae) {
  return [ae.address, ...(ae.addresses ?? [])].filter(Boolean);
}

/**
 * @param {AE} ae
 * @returns {string} where the AE may call from; a network of one address is shown as that address
 */
export function originsOf(ae) {
  return ae.from?.map((network) => network.replace(/^([\d.]+)\/32$|^(.+)\/128$/, "$1$2")).join(", ") ?? "";
}

/**
 * Lists every setting, always in the same order. A setting that is off has the value "".
 * @param {AE} ae
 * @returns {[name: string, value: string][]}
 */
export function settingsOf(ae) {
  const views = ae.views?.map(({ alias, keys }) => `${keys?.join(" and ")}${alias ? ` when it calls ${alias}` : ""}`);
  const web = ae.dicomweb;
  return [
    ["Address", addressesOf(ae).join(", ")],
    ["DICOMweb URL", web?.url ?? ""],
    ["Signs in to DICOMweb with", web?.auth ? [webAuths[web.auth], web.user, web.client_id, web.token_command].filter(Boolean).join(": ") : ""],
    ["DICOMweb token or password", web?.token || web?.password || web?.client_secret ? "A new one" : ""],
    ["OAuth token URL", web?.token_url ?? ""],
    ["OAuth scope", web?.scope ?? ""],
    ["CA for DICOMweb", web?.ca?.trim() ?? ""],
    ["May call from", originsOf(ae) || "Any address"],
    ["May", phrase(services, Object.keys(services).filter((name) => ae.services?.includes(name)))],
    ["Finds", views?.join("; ") || "All studies"],
    ["Is sent", phrase(notices, Object.keys(notices).filter((name) => ae.notices?.includes(name)))],
    ["Must call over TLS", ae.tls?.required ? "Yes" : ""],
    ["Is called over TLS", ae.tls?.dial ? "Yes" : ""],
    ["Ciphers for calls to it", ae.tls?.ciphers ? cipherSets[ae.tls.ciphers] : ""],
    ["Certificates", ae.tls?.certificates?.join(", ") ?? ""],
    ["Certificate authorities", ae.tls?.cas?.join(", ") ?? ""],
    ["Names in its certificate", ae.tls?.names?.join(", ") ?? ""],
    ["Must identify its user", ae.user_required ? "Yes" : ""],
    ["Other titles it may call", ae.aliases?.join(", ") ?? ""],
    ["Issuer of patient IDs", ae.issuer ?? ""],
    ["Prefix for foreign IDs", ae.foreign_prefix ?? ""],
    ["Gets other hospitals' studies unchanged", ae.keep_foreign_ids ? "Yes" : ""],
    ["Character set", ae.character_set ?? ""],
    ["Address for commitment reports", ae.commitment ?? ""],
    ["AE title for commitment reports", ae.commitment_title ?? ""],
    ["An image is confirmed", ae.ack ? ackPolicies[ae.ack] : ""],
    ["While no other site answers", ae.degraded ? degradedPolicies[ae.degraded] : ""],
  ];
}
