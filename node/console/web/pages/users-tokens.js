// Lists, creates and revokes the tokens with which programs use the HTTP port.

import { get, post, remove } from "../lib/api.js";
import { confirmChange, formDialog, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { field, input, select } from "../lib/form.js";
import { day } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href } from "../lib/route.js";
import { badge, banner, button, card, command, empty, facts, linkButton, note, row, table, toast } from "../lib/ui.js";
import { checkboxes, columns, nameHint, nameInput, twoLines } from "./config-parts.js";
import { showRemoval } from "./users-removal.js";
import { limitsEditor, limitsOf, roleName, tokenRoles } from "./users-roles.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Region} from "../lib/load.js" */

/** @typedef {Schemas["admin.HTTPToken"]} Token */

/**
 * @param {AbortSignal} signal
 * @returns {Region}
 */
export function tokenList(signal) {
  return load(signal, (options) => get("/api/v1/http-tokens", options), (tokens, reload) => {
    if (!tokens?.length) {
      return card({}, empty("There are no tokens", "Create one for each program that uses DICOMweb or the admin API."));
    }
    /** @param {Token} token */
    const actions = (token) => row(
      linkButton("Activity", href("/audit", { user: token.name }),
        { kind: "small", name: `Activity of ${token.name}` }),
      button("Revoke", async () => await revoke(token) && reload(),
        { kind: "small danger", name: `Revoke ${token.name}` }));
    return table("Tokens", tokens, [
      { title: "Name", cell: (token) => h("strong", null, token.name) },
      { title: "Roles", cell: (token) => twoLines(rolesOf(token), limitsOf(token) && `Only ${limitsOf(token)}`) },
      { title: "Created", class: "nowrap", cell: (token) => day(token.created) },
      { title: "Created by", cell: (token) => twoLines(token.created_by ?? "Not recorded", token.creator_removed && "Removed") },
      { title: "Expires", class: "nowrap", cell: expiry },
      { title: "Actions", hideTitle: true, class: "end", cell: actions },
    ]);
  });
}

/**
 * @param {Token} token
 * @returns {string}
 */
function rolesOf(token) {
  return `${token.roles?.map(roleName).join(", ") ?? ""}${token.follow_links ? " (follows patient links)" : ""}`;
}

/**
 * @param {Token} token
 * @returns {Content}
 */
function expiry({ expires, lent, creator_removed: isOrphan }) {
  if (lent && isOrphan) return badge("warn", "Ended with its maker");
  if (!expires) return "Never";
  return Date.parse(expires) < Date.now() ? badge("warn", `Expired on ${day(expires)}`) : day(expires);
}

/** @returns {Promise<boolean>} */
export async function createToken() {
  const name = nameInput((await get("/api/v1/http-tokens") ?? []).map((token) => token.name),
    { placeholder: "viewer" });
  const valid = select([["1d", "A day"], ["30d", "30 days"], ["365d", "A year"], ["0s", "Until it is revoked"]],
    "365d");
  const from = input({ placeholder: "10.1.2.4" });
  const roles = checkboxes("Roles", tokenRoles, ["read"]);
  const limits = limitsEditor({});
  const searches = checkboxes("Searches", { links: ["Follow patient links", "Also finds linked identities"] }, []);
  return formDialog({
    title: "Create a token",
    wide: true,
    content: [
      columns(field("Name", name, nameHint), field("Valid for", valid)),
      field("Addresses of the system", from, "The token then works only from there, and outlives you. Without them, it works only while you are an admin."),
      roles.content, searches.content, limits.content,
    ],
    verb: "Create token",
    async submit() {
      if (roles.read().length === 0) throw new Error("Choose at least one role");
      const created = await post("/api/v1/http-tokens", {
        name: name.value.trim(), valid: valid.value, roles: roles.read(), ...limits.read(),
        follow_links: searches.read().length > 0, from: from.value.split(/[\s,;]+/).filter(Boolean),
      });
      showDialog({
        title: `The token ${created.name}`,
        content: [
          banner("warn", "Copy it now", h("p", null, "Osteon does not keep the token, and cannot show it again.")),
          command(created.token), note("A program sends it in the header Authorization: Bearer TOKEN."),
        ],
      });
    },
  });
}

/**
 * @param {Token} token
 * @returns {Promise<boolean>}
 */
async function revoke(token) {
  /** @type {Schemas["admin.OwnerRemoval"] | undefined} */
  let removal;
  const revoked = await confirmChange({
    title: `Revoke the token ${token.name}?`,
    effect: () => ({
      content: [h("p", null, "Every program that uses this token is refused from now on. This cannot be undone."),
        facts([["Roles", rolesOf(token)], ["Limited to", limitsOf(token)], ["Created", day(token.created)]])],
    }),
    verb: "Revoke token",
    async apply(reason) {
      removal = await remove("/api/v1/http-tokens/{name}", { path: { name: token.name }, reason });
      toast(`The token ${token.name} was revoked.`);
    },
  });
  await showRemoval(token.name, removal);
  return revoked;
}
