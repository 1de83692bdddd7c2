// Lists and manages local users, and explains anybody's rights.

import { get, post, remove } from "../lib/api.js";
import { confirmChange, formDialog, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { choice, field, input } from "../lib/form.js";
import { day, sentence } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href } from "../lib/route.js";
import { access, refreshAccess } from "../lib/session.js";
import {
  badge, banner, button, card, command, empty, facts, linkButton, note, pageHeader, row, table, toast,
} from "../lib/ui.js";
import { checkbox, nameHint, nameInput, twoLines } from "./config-parts.js";
import { showRemoval } from "./users-removal.js";
import { grantText, limitsOf, personRoles, roleChanges, roleName, rolesEditor } from "./users-roles.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Region} from "../lib/load.js" */

/** @typedef {Schemas["people.User"]} User */

const passwordHint = "At least 8 characters. The user can change it after signing in.";

/**
 * @param {string} name
 * @returns {string}
 */
export function personHref(name) {
  return href("/users", { user: name });
}

/**
 * @param {AbortSignal} signal
 * @returns {Region}
 */
export function userList(signal) {
  return load(signal, (options) => get("/api/v1/users", options), (users) => {
    if (!users?.length) {
      return card({}, empty("There are no local users",
        "Add yourself as an admin first. People who have a hospital account can use single sign-on instead."));
    }
    return table("Local users", users, [
      { title: "Name", cell: (user) => h("a", { href: personHref(user.name) }, user.name) },
      { title: "Roles", cell: (user) => user.grants?.map(grantText).join(", ") },
      { title: "Signs in with", cell: (user) => (user.totp ? badge("good", "Password and code") : "Password") },
      { title: "Added", class: "nowrap", cell: (user) => day(user.created) },
    ], { href: (user) => personHref(user.name) });
  });
}

/** @returns {HTMLInputElement} */
function passwordInput() {
  return input({ type: "password", required: true, minlength: 8, autocomplete: "new-password" });
}

/** @returns {Promise<boolean>} */
export async function addUser() {
  const isFirst = access.caller === "anonymous";
  const name = nameInput((await get("/api/v1/users") ?? []).map((user) => user.name),
    { pattern: "[\\p{L}\\p{M}\\p{Nd}_.\\-]+" });
  const [password, totp] = [passwordInput(), checkbox()];
  const roles = rolesEditor([{ grant: { role: isFirst ? "admin" : "clinician" } }]);
  return formDialog({
    title: "Add a user",
    content: [
      isFirst && banner("warn", "Afterwards everybody must sign in", h("p", null, "Make this first user an admin.")),
      field("User name", name, nameHint), field("Password", password, passwordHint), roles.content,
      choice("Also ask for a code from an authenticator app", totp),
    ],
    verb: "Add user",
    async submit() {
      const grants = roles.read().map(({ grant }) => grant);
      const user = await post("/api/v1/users",
        { name: name.value.trim(), password: password.value, grants, totp: totp.checked });
      await finish(user, `${user.name} can now sign in.`);
    },
  });
}

/**
 * Reports a change to a user, and shows the user's new TOTP secret if there is one.
 * @param {User} user
 * @param {string} message
 * @returns {Promise<void>}
 */
async function finish({ name, enrollment }, message) {
  // The change may have ended this session. The switch to the sign-in page closes all dialogs, so
  // it must come before the secret, which has to be shown even if the node no longer answers.
  await refreshAccess().catch(() => {});
  toast(message);
  if (!enrollment) return;
  const png = Uint8Array.from(atob(enrollment.qr_png ?? ""), (char) => char.charCodeAt(0));
  const src = URL.createObjectURL(new Blob([png], { type: "image/png" }));
  showDialog({
    title: `Set up the authenticator app of ${name}`,
    content: [
      banner("warn", "This is shown only once", h("p", null, `${name} cannot sign in until the app has this secret.`)),
      h("img", { src, class: "config-qr", alt: "QR code for the authenticator app" }),
      note("Scan the code with the app, or type this secret into it:"), command(enrollment.secret),
    ],
  }).addEventListener("close", () => URL.revokeObjectURL(src));
}

/**
 * The page of one person, who is a local user or is signed in through a provider.
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Content}
 */
export function personPage(name, signal) {
  return [
    pageHeader(name, {
      back: { label: "Users and roles", href: href("/users") },
      actions: linkButton("Show in the audit log", href("/audit", { user: name }), { icon: "eye" }),
    }),
    load(signal, (options) => get("/api/v1/users/{name}", { ...options, path: { name } }), personCards),
  ];
}

/**
 * @param {User} user
 * @param {() => unknown} reload
 * @returns {Content}
 */
function personCards(user, reload) {
  /** @type {(label: string, change: (user: User) => Promise<boolean>, kind?: string) => HTMLElement} */
  const action = (label, change, kind) => button(label, async () => await change(user) && reload(), { kind });
  const rights = card({ title: "Rights", actions: !user.provider && action("Change roles", editRoles) },
    table("Rights", user.grants ?? [], [
      { title: "Role", cell: (right) => twoLines(roleName(right.role), personRoles[right.role]?.[1]) },
      { title: "Covers", cell: (right) => (limitsOf(right) ? `Only ${limitsOf(right)}` : "The whole archive") },
      { title: "Why", cell: (right) => (user.provider ? sentence(right.because ?? "") : "Given to this local user") },
    ]));
  if (user.provider) return [rights, note(`The provider ${user.provider} manages this account and its groups.`)];
  return [rights, card({ title: "Sign-in" },
    facts([
      ["Signs in with", user.totp ? "A password and a code from an authenticator app" : "A password"],
      ["Added", `${day(user.created)} by ${user.created_by}`],
    ]),
    row(action("Set a new password", resetPassword),
      action(user.totp ? "Replace the authenticator app" : "Require an authenticator app", (u) => setTOTP(u, true)),
      user.totp && action("Stop asking for a code", (u) => setTOTP(u, false)),
      button("Remove user", () => removeUser(user), { kind: "danger" })))];
}

/**
 * @param {User} user
 * @param {string} consequence
 * @returns {Content} a warning if the admin is changing their own account
 */
function ownAccount(user, consequence) {
  return access.caller === "person" && access.name === user.name
    && banner("warn", "This is your own account", h("p", null, consequence));
}

/**
 * @param {User} user
 * @returns {Promise<Content>} a warning if the user is the only local admin
 */
async function lastAdmin(user) {
  const admins = (await get("/api/v1/users") ?? []).filter((other) => other.roles?.includes("admin"));
  return admins.length === 1 && admins[0].name === user.name && banner("bad", "No local admin would be left",
    h("p", null, "Unless a provider's group has that role, you then need the command line on a node to add an admin."));
}

/**
 * @param {User} user
 * @returns {Promise<boolean>}
 */
function editRoles(user) {
  const before = (user.grants ?? []).map((grant) => ({ grant }));
  const roles = rolesEditor(before);
  const submit = () => {
    const changes = roleChanges(before, roles.read());
    const grants = roles.read().map(({ grant }) => grant);
    const losesAdmin = user.roles?.includes("admin") && !grants.some((grant) => grant.role === "admin");
    return changes.length === 0 || confirmChange({
      title: `Change the roles of ${user.name}?`,
      undoable: true,
      effect: async () => ({
        content: [facts(changes), note("The change counts at once, in open sessions too."),
          losesAdmin && [ownAccount(user, "You lose this page."), await lastAdmin(user)]],
      }),
      verb: "Change roles",
      apply: (reason) => changeUser(user, { grants }, reason, `The roles of ${user.name} were changed.`),
    });
  };
  return formDialog({ title: `Roles of ${user.name}`, content: roles.content, verb: "Review changes", submit });
}

/**
 * @param {User} user
 * @param {Schemas["people.UserChange.Input"]} change
 * @param {string} reason
 * @param {string} message
 * @returns {Promise<void>}
 */
async function changeUser(user, change, reason, message) {
  await finish(await post("/api/v1/users/{name}", change, { path: { name: user.name }, reason }), message);
}

/**
 * @param {User} user
 * @returns {Promise<boolean>}
 */
function resetPassword(user) {
  const password = passwordInput();
  return confirmChange({
    title: `Set a new password for ${user.name}?`,
    effect: () => ({
      content: [h("p", null, `The old password stops working, and ${user.name} is signed out everywhere.`),
        ownAccount(user, "You must sign in again."), field("New password", password, passwordHint)],
    }),
    verb: "Set password",
    apply: (reason) => changeUser(user, { password: password.value }, reason, `${user.name} has a new password.`),
  });
}

/**
 * @param {User} user
 * @param {boolean} totp
 * @returns {Promise<boolean>}
 */
function setTOTP(user, totp) {
  const effect = totp
    ? `${user.name} is signed out everywhere, and needs an app with the QR code that you see next to sign in again.`
    : `Anybody who knows the password of ${user.name} can then sign in.`;
  return confirmChange({
    title: totp ? `Set up an authenticator app for ${user.name}?` : `Stop asking ${user.name} for a code?`,
    undoable: totp,
    effect: () => ({ content: [h("p", null, effect), totp && ownAccount(user, "Have your phone at hand.")] }),
    verb: totp ? "Show the QR code" : "Stop asking",
    apply: (reason) => changeUser(user, { totp }, reason,
      `${user.name} ${totp ? "now needs" : "no longer needs"} a code.`),
  });
}

/**
 * @param {User} user
 * @returns {Promise<void>}
 */
async function removeUser(user) {
  /** @type {Schemas["admin.OwnerRemoval"] | undefined} */
  let removal;
  const removed = await confirmChange({
    title: `Remove ${user.name}?`,
    effect: async () => ({
      content: [h("p", null, `${user.name} is signed out and cannot sign in again. The audit records stay.`),
        ownAccount(user, "You lock yourself out."), await lastAdmin(user)],
    }),
    verb: "Remove user",
    async apply(reason) {
      removal = await remove("/api/v1/users/{name}", { path: { name: user.name }, reason });
    },
  });
  if (!removed) return;
  toast(`${user.name} was removed.`);
  await showRemoval(user.name, removal);
  location.hash = href("/users");
}
