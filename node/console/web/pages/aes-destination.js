// Says what to enter on a scanner so that it reaches this node.

import { h } from "../lib/dom.js";
import { access } from "../lib/session.js";
import { banner, facts, note } from "../lib/ui.js";

/** @import {Answer} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */

/** @typedef {Answer<"/api/v1/setup/addresses", "get">} Addresses */

/**
 * @param {Addresses} addresses
 * @returns {Content}
 */
export function destination({ host, loopback, ae_title: title, dicom_port: port, dicom_tls_port: tlsPort }) {
  if (!port && !tlsPort) {
    return banner("warn", `Node ${access.node} has no DICOM port`, "Open the console of another node.");
  }
  return [
    loopback && banner("warn", "A scanner on another machine cannot reach this address",
      h("p", null, "Set ", h("code", null, "dimse.listen"), " in the node's configuration file to an address in ",
        "the scanners' network. Then restart the node.")),
    facts([["Called AE title", title], ["Host", host], ["Port", port || null], ["Port with TLS", tlsPort || null]]),
    note("If the device takes a second destination, enter a node of another site there."),
  ];
}
