// Explains how to make browsers and devices trust the certificates that the ring issues.

import { get } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { live } from "../../lib/load.js";
import { card, disclosure, facts, linkButton, note, row } from "../../lib/ui.js";

/** @type {[string, string][]} */
const ways = [
  ["Windows", "Open the file, choose Install Certificate, and place it in Trusted Root Certification Authorities. "
    + "Group Policy can do this for every computer."],
  ["macOS", "Open the file in Keychain Access, open the certificate, and set Trust to Always Trust."],
  ["Linux, Firefox", "Search the browser's settings for “certificates”, and import the file as an authority."],
  ["Scanners with TLS", "Have the service technician add the file to the device's trusted certificates."],
];

/**
 * The ring cannot know what a browser trusts, so this is not one of the counted steps.
 * @param {AbortSignal} signal
 * @returns {HTMLElement} hidden if the node does not use a certificate of the ring's CA
 */
export function trustCard(signal) {
  const region = live(signal, (options) => get("/api/v1/setup/addresses", options), (node) => {
    region.hidden = !node.ca_url;
    return node.ca_url && card({}, disclosure("Does your browser call this site unsafe? Trust the ring's certificate",
      h("p", null, "The ring has its own certificate authority (CA). Install its certificate on each computer ",
        "that opens the console, and restart the browser."),
      h("p", null, "The certificate covers only the nodes that the ring has now. Add your nodes first, ",
        "or install it again afterwards."),
      row(linkButton("Download the CA certificate", `.${new URL(node.ca_url, location.href).pathname}`, { icon: "download" })),
      facts([["SHA-256 fingerprint", h("span", { class: "mono" }, node.ca_fingerprint)], ...ways]),
      note("Compare the certificate's fingerprint with the one that osteon setup printed on the newest node. ",
        "If they differ, do not trust it.")));
  });
  return region;
}
