// The dialogs that register, edit and remove an AE.

import { get, post, remove } from "../lib/api.js";
import { confirmChange, formDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { choice, field, input, select } from "../lib/form.js";
import { banner, disclosure, facts, table, toast } from "../lib/ui.js";
import {
  ackPolicies, addressesOf, cipherSets, degradedPolicies, deviceKinds, notices, originsOf, services, settingsOf, webAuths,
} from "./aes-words.js";
import { caField } from "./ca-field.js";
import { checkbox, checkboxes, columns, linesInput, nameInput, requireUnchanged, valuesOf } from "./config-parts.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {AE} from "./aes-words.js" */
/** @import {Editor} from "./config-parts.js" */

/**
 * Asks for a new AE and registers it.
 * @param {string[]} taken the titles that are registered
 * @param {Partial<AE>} [known] what a refused call has told about the AE
 * @returns {Promise<boolean>}
 */
export function addAE(taken, known) {
  const ae = { title: "", address: "", services: deviceKinds.Scanner, ...known };
  const title = nameInput(taken, { value: ae.title, maxlength: 16, pattern: null, title: null, placeholder: "CT1" });
  const settings = settingsEditor(ae);
  const warning = known && banner("warn", "Register only a device that you know",
    h("p", null, "Anybody on the network can claim an AE title. Check that this IP address is your device's."));
  return formDialog({
    title: "Add a device",
    wide: true,
    content: [warning, columns(field("AE title", title, "Exactly as it is set on the device, case included.")),
      settings.content],
    verb: "Add device",
    async submit() {
      const added = await post("/api/v1/ae", { ...settings.read(), title: title.value.trim() });
      toast(`${added.title} is registered at every node.`);
    },
  });
}

/**
 * @param {AE} ae
 * @returns {Promise<boolean>}
 */
export function editAE(ae) {
  const settings = settingsEditor(ae);
  return formDialog({
    title: `Edit ${ae.title}`,
    wide: true,
    content: settings.content,
    verb: "Review changes",
    submit: () => confirmEdit(ae, { ...ae, ...settings.read() }),
  });
}

/**
 * @param {AE} before
 * @param {AE} after
 * @returns {Promise<boolean>}
 */
function confirmEdit(before, after) {
  const old = new Map(settingsOf(before));
  const changes = settingsOf(after).filter(([name, value]) => value !== old.get(name));
  if (changes.length === 0) return Promise.resolve(true);
  return confirmChange({
    title: `Change ${before.title}?`,
    wide: true,
    undoable: true,
    effect: () => ({
      content: table("Changes", changes, [
        { title: "Setting", cell: ([name]) => name },
        { title: "Now", cell: ([name]) => old.get(name) || "Not set", class: "config-wrap" },
        { title: "Afterwards", cell: ([, value]) => h("strong", null, value || "Not set"), class: "config-wrap" },
      ]),
    }),
    verb: "Save changes",
    async apply(reason) {
      const now = (await get("/api/v1/ae"))?.find(({ title }) => title === before.title);
      const answered = { source: undefined, last_heard: undefined }; // these are no settings
      requireUnchanged(before.title, { ...before, ...answered }, now && { ...now, ...answered });
      const record = { ...after, ...answered, replace: true };
      await post("/api/v1/ae", record, { reason });
      toast(`${before.title} was changed.`);
    },
  });
}

/**
 * @param {AE} ae
 * @returns {Promise<boolean>}
 */
export function removeAE(ae) {
  return confirmChange({
    title: `Remove ${ae.title}?`,
    effect: () => ({
      content: [
        h("p", null, `${ae.title} loses these settings, and is treated like any unknown device. Its studies stay.`),
        facts(settingsOf(ae)),
      ],
    }),
    verb: "Remove device",
    async apply(reason) {
      await remove("/api/v1/ae/{title}", { path: { title: ae.title }, reason });
      toast(`${ae.title} was removed.`);
    },
  });
}

/**
 * @param {AE} ae
 * @returns {Editor<Partial<AE>>}
 */
function settingsEditor(ae) {
  const parts = [connectionEditor, forwardingEditor, securityEditor, webEditor, compatibilityEditor]
    .map((editor) => editor(ae));
  return {
    content: parts.map((part) => part.content),
    read() {
      /** @type {Partial<AE>} */
      const read = Object.assign({}, ...parts.map((part) => part.read()));
      // The node reads an empty list as "any address", unless the device only speaks DICOMweb.
      const isWebOnly = Boolean(read.dicomweb) && !read.address;
      if (read.from?.length === 0 && !isWebOnly) {
        throw new Error('Enter the IP address that the device may call from, or "any"');
      }
      if (read.from?.join().toLowerCase() === "any") read.from = isWebOnly ? ["0.0.0.0/0", "::/0"] : [];
      return read;
    },
  };
}

/**
 * @param {string} summary
 * @param {...Content} fields
 * @returns {HTMLElement}
 */
function section(summary, ...fields) {
  return disclosure(summary, h("div", { class: "stack" }, fields));
}

/**
 * @param {string[]} addresses each as HOST:PORT
 * @returns {string[]} the hosts that are IP addresses
 */
function ipAddresses(addresses) {
  const hosts = addresses.map((address) => /^(\d+(?:\.\d+){3})(?::|$)|^\[([\da-f:.]+)\]/i.exec(address));
  return [...new Set(hosts.flatMap((host) => (host ? [host[1] ?? host[2]] : [])))];
}

/**
 * @param {AE} ae
 * @returns {Editor<Partial<AE>>}
 */
function connectionEditor(ae) {
  const addresses = input({ value: addressesOf(ae).join(", "), placeholder: "10.1.2.3:104" });
  const isNew = !("source" in ae);
  const from = input({ value: originsOf(ae) || (isNew ? "" : "any"), placeholder: "10.1.2.3" });
  // As with osteon ae add, a new device may by default call only from its own IP addresses.
  let followsAddress = ae.title === "";
  from.addEventListener("input", () => (followsAddress = false));
  addresses.addEventListener("input", () => {
    if (followsAddress) from.value = ipAddresses(valuesOf(addresses)).join(", ");
  });
  let allowed = checkboxes("The device may", services, ae.services ?? []);
  const shown = h("div", null, allowed.content);
  const kind = select(Object.keys(deviceKinds).map((name) => [name, name]));
  kind.addEventListener("change", () => {
    allowed = checkboxes("The device may", services, deviceKinds[kind.value]);
    shown.replaceChildren(h("div", null, allowed.content));
  });
  return {
    content: [
      isNew && columns(field("Kind of device", kind, "A scanner cannot search for studies or retrieve them.")),
      columns(
        field("Address and port", addresses, "Needed to test it, and to send it studies and reports."),
        field("May call from", from, 'IP addresses or networks, separated by commas, or "any".')),
      shown,
    ],
    read() {
      // The node reads an empty list as the default services.
      if (allowed.read().length === 0) throw new Error("Choose at least one thing that the device may do");
      const [address = "", ...fallbacks] = valuesOf(addresses);
      return { address, addresses: fallbacks, from: valuesOf(from), services: allowed.read() };
    },
  };
}

/**
 * @param {AE} ae
 * @returns {Editor<Partial<AE>>}
 */
function forwardingEditor(ae) {
  const sent = checkboxes("Send it automatically", notices, ae.notices ?? []);
  const view = linesInput(ae.views?.find(({ alias }) => !alias)?.keys);
  const aliasViews = ae.views?.filter(({ alias }) => alias) ?? [];
  return {
    content: section("Forwarding and limits", sent.content,
      field("Only studies that match", view,
        "One condition on each line, such as Modality=US. It limits searching, retrieving and forwarding.")),
    read() {
      const views = [...(valuesOf(view).length > 0 ? [{ keys: valuesOf(view) }] : []), ...aliasViews];
      return { notices: sent.read(), views };
    },
  };
}

/**
 * @param {AE} ae
 * @returns {Editor<Partial<AE>>}
 */
function securityEditor(ae) {
  const [required, dial, user] = [ae.tls?.required, ae.tls?.dial, ae.user_required].map(checkbox);
  const [certificates, cas, names] = [ae.tls?.certificates, ae.tls?.cas, ae.tls?.names].map(linesInput);
  const ciphers = select(Object.entries(cipherSets), ae.tls?.ciphers);
  return {
    content: section("Encryption and identity",
      h("div", { class: "stack tight" },
        choice("The device must call over TLS", required),
        choice("Call the device over TLS", dial),
        choice("The device must identify its user", user)),
      field("Ciphers for calls to the device", ciphers, "Allow old ones only if the device's test asks for them."),
      field("Certificates", certificates, "SHA-256 fingerprints of its certificates, one on each line."),
      columns(
        field("Certificate authorities", cas, "Names that you registered with osteon ca add, one on each line."),
        field("Names in its certificate", names, "With none, any certificate of these authorities is accepted."))),
    read: () => ({
      user_required: user.checked,
      tls: {
        required: required.checked, dial: dial.checked, ciphers: dial.checked ? ciphers.value : "",
        certificates: valuesOf(certificates), cas: valuesOf(cas), names: valuesOf(names),
      },
    }),
  };
}

/**
 * @param {AE} ae
 * @returns {Editor<Partial<AE>>}
 */
function webEditor({ dicomweb: web }) {
  const url = input({ value: web?.url, placeholder: "https://pacs.example.org/dicom-web" });
  const auth = select(Object.entries(webAuths), web?.auth);
  const user = input({ value: web?.user, autocomplete: "off" });
  const secret = input({ type: "password", autocomplete: "new-password" });
  const ca = linesInput(web?.ca ? [web.ca] : []);
  const tokenURL = input({ value: web?.token_url });
  const clientID = input({ value: web?.client_id, autocomplete: "off" });
  const scope = input({ value: web?.scope });
  const command = input({ value: web?.token_command });
  const credentials = () => {
    switch (auth.value) {
      case "password":
        return { user: user.value.trim(), password: secret.value };
      case "oauth":
        return { token_url: tokenURL.value, client_id: clientID.value, client_secret: secret.value, scope: scope.value };
      case "command":
        return { token_command: command.value };
      default:
        return { token: secret.value };
    }
  };
  return {
    content: section("DICOMweb server",
      columns(
        field("DICOMweb URL", url, "Searches and migrations use it instead of the address and port."),
        field("Sign in with", auth),
        field("User name", user, "Only with a password."),
        field("Token or password", secret, web?.auth ? "Leave it empty to keep the stored one." : "It is not shown again."),
        field("OAuth token URL", tokenURL, "Only with OAuth."),
        field("OAuth client ID", clientID, "Enter the client secret as the password."),
        field("OAuth scope", scope, "Separate several scopes with spaces."),
        field("Token command", command, "A name under token_commands in each node's configuration file.")),
      caField("CA certificate", ca, "Needed only if a private CA signed the server's certificate.")),
    read() {
      if (url.value.trim() === "") return { dicomweb: undefined };
      if (secret.value && !auth.value) throw new Error("Choose whether the secret is a token or a password");
      return { dicomweb: { url: url.value.trim(), auth: auth.value, ca: ca.value, ...credentials() } };
    },
  };
}

/**
 * @param {AE} ae
 * @returns {Editor<Partial<AE>>}
 */
function compatibilityEditor(ae) {
  const [issuer, prefix, charset, reportAddress, reportTitle] = [ae.issuer, ae.foreign_prefix, ae.character_set,
    ae.commitment, ae.commitment_title].map((value) => input({ value }));
  const keeps = checkbox(ae.keep_foreign_ids);
  const aliases = linesInput(ae.aliases);
  const ack = select(Object.entries(ackPolicies), ae.ack);
  const degraded = select(Object.entries(degradedPolicies), ae.degraded);
  return {
    content: section("Advanced settings", columns(
      field("Issuer of patient IDs", issuer, "Assumed for images that name no issuer. The device gets other hospitals' studies under the patient's ID of this issuer."),
      field("Prefix for foreign IDs", prefix, "Marks the ID of a patient who has none of this issuer. Empty means X."),
      field("Character set", charset, "Assumed for images that name none, such as ISO_IR 100."),
      field("Address for commitment reports", reportAddress, "Only if it differs from the device's address."),
      field("AE title for commitment reports", reportTitle, "Only if it differs from the device's title."),
      field("An image is confirmed", ack),
      field("While no other site answers", degraded),
      field("Other titles it may call", aliases, "Such as the title of your former archive, one on each line.")),
    choice("Send other hospitals' studies unchanged", keeps, "Only for a device that files by ID and issuer.")),
    read: () => ({
      foreign_prefix: prefix.value.trim(), keep_foreign_ids: keeps.checked,
      issuer: issuer.value.trim(), character_set: charset.value.trim(), aliases: valuesOf(aliases),
      commitment: reportAddress.value.trim(), commitment_title: reportTitle.value.trim(),
      ack: ack.value, degraded: degraded.value,
    }),
  };
}
