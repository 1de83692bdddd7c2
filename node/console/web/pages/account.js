// Shows the user's own rights, changes the password, and begins emergency access.

import { get, post, RequestError } from "../lib/api.js";
import { confirmChange, formDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { field, input } from "../lib/form.js";
import { list, moment, sentence } from "../lib/format.js";
import { load } from "../lib/load.js";
import { access, may, refreshAccess } from "../lib/session.js";
import { badge, banner, button, card, command, facts, note, pageHeader, row, table, toast } from "../lib/ui.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Render} from "../pages.js" */

/** @typedef {import("../lib/api.js").Answer<"/api/v1/whoami", "get">} User */

const passwordLengthMin = 8;

/** @type {Render} */
export default function account({ signal }) {
  if (access.caller === "anonymous") return [pageHeader("Your account"), withoutSignIn(), about()];
  return [
    pageHeader("Your account", { lead: `You are signed in as ${access.name}.` }),
    emergencyCard(),
    load(signal, (options) => get("/api/v1/whoami", options), (user) => [
      rightsCard(user),
      h("div", { class: "grid" }, access.caller === "person" && signInCard(user), about()),
    ]),
  ];
}

/** @returns {HTMLElement} */
function withoutSignIn() {
  return card({ title: access.demo ? "The demo needs no sign-in" : "This node needs no sign-in" },
    h("p", null, access.demo
      ? "You can use every page. Only keys, tokens and new users are left to the command line."
      : "Anybody on this machine can see the studies. The pages that change something need a user."),
    h("p", null, "Create the first user with this command. From then on, everybody must sign in."),
    command("osteon user add NAME --role admin"),
    note(`Add --dir with the node's directory${access.demo ? ", which the demo has printed" : " if it is not the default"}.`));
}

/** @returns {HTMLElement} */
function about() {
  return card({ title: "This node" }, facts([["Node", access.node], ["Site", access.site], ["Version", access.version]]));
}

/**
 * @param {User} user
 * @returns {HTMLElement}
 */
function rightsCard(user) {
  const grants = user.grants ?? [];
  return card({ title: "What you may do" }, grants.length === 0
    ? h("p", null, "You have no role. Ask an admin for one.")
    : table("Your roles", grants, [
      { title: "Role", cell: (grant) => h("strong", null, grant.role[0].toUpperCase() + grant.role.slice(1)) },
      { title: "What it does", cell: (grant) => sentence(grant.may) },
      may("query") && { title: "Which studies", cell: reach },
      { title: "Why you have it", cell: ({ because }) => (because === "local user" ? "An admin gave it to you." : sentence(because ?? "")) },
    ]));
}

/**
 * @param {NonNullable<User["grants"]>[number]} grant
 * @returns {Content}
 */
function reach({ role, sites, issuers, view }) {
  if (role === "operator" || role === "auditor") return "None";
  const limits = [
    sites?.length && `Stored at site ${sites.join(" or ")}`,
    issuers?.length && `Patient IDs issued by ${issuers.join(" or ")}`,
    view?.length && `Matching ${list(view)}`,
  ].filter(Boolean);
  return limits.length > 0 ? limits.map((limit) => h("p", null, limit)) : "All";
}

/**
 * @param {User} user
 * @returns {HTMLElement}
 */
function signInCard(user) {
  if (!access.local) {
    return card({ title: "Sign-in" }, h("p", null, `You sign in through ${user.provider}. Change your password there.`));
  }
  return card({ title: "Sign-in" },
    facts([["One-time code", user.totp ? badge("good", "On") : [badge("neutral", "Off"), " An admin can turn it on."]]]),
    row(button("Change password", () => changePassword(user), { icon: "lock" })));
}

/**
 * @param {User} user
 * @returns {Promise<void>}
 */
async function changePassword(user) {
  const current = input({ type: "password", autocomplete: "current-password", required: true });
  const code = input({ autocomplete: "one-time-code", inputmode: "numeric", required: true });
  const fresh = { type: "password", autocomplete: "new-password", required: true, minlength: passwordLengthMin };
  const [next, again] = [input(fresh), input(fresh)];
  const submit = async () => {
    if (next.value !== again.value) throw new RequestError(-1, "The two new passwords differ. Type them again.");
    const change = { password: current.value, code: code.value.replace(/\s/g, ""), new_password: next.value };
    await post("/api/v1/password", change).catch((error) => {
      if (error.status !== 401) throw error;
      throw new RequestError(error.status, `The current password ${user.totp ? "or the one-time code " : ""}is wrong.`);
    });
  };
  const content = [
    h("p", null, "This signs you out everywhere, in this browser too."),
    field("Current password", current),
    user.totp && field("One-time code", code),
    field("New password", next, `At least ${passwordLengthMin} characters. Several words make a good password.`),
    field("New password again", again),
  ];
  if (!(await formDialog({ title: "Change password", content, verb: "Change password", submit }))) return;
  await refreshAccess();
  toast("Your password is changed. Sign in with the new one.");
}

/** @returns {HTMLElement | false} */
function emergencyCard() {
  if (access.emergency_until) {
    return banner("warn", `You have emergency access until ${moment(access.emergency_until)}`,
      "You can see every patient. Auditors see your reason and everything that you open.");
  }
  return may("emergency") && !!access.limited && !!access.roles?.includes("clinician") && card({ title: "Emergency access" },
    h("p", null, "Your role shows only some patients. If a patient's care cannot wait, you can see all for one hour."),
    row(button("Begin emergency access", beginEmergency, { kind: "danger" })));
}

/** @returns {Promise<void>} */
async function beginEmergency() {
  let everywhere = true;
  const begun = await confirmChange({
    title: "Begin emergency access",
    verb: "Begin emergency access",
    effect: () => ({
      content: banner("warn", "You will see every patient for one hour",
        "Auditors see your reason and everything that you open in that hour. It cannot be ended early."),
    }),
    apply: async (reason) => {
      ({ everywhere } = await post("/api/v1/emergency", { reason }, { reason }));
    },
  });
  if (!begun) return;
  await refreshAccess();
  if (!everywhere) toast("This node cannot reach the other sites, so the access holds at this node only.", "warn");
}
