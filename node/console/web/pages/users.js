// The page of everybody who may sign in: local users, sessions, tokens and identity providers.

import { href } from "../lib/route.js";
import { button, card, facts, pageHeader, tabs } from "../lib/ui.js";
import { addUser, personPage, userList } from "./users-people.js";
import { addProvider, providerList } from "./users-providers.js";
import { personRoles } from "./users-roles.js";
import { endAllSessions, sessionList } from "./users-sessions.js";
import { createToken, tokenList } from "./users-tokens.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {ButtonLook} from "../lib/ui.js" */

/** @type {ButtonLook} */
const adding = { kind: "primary", icon: "plus" };

const parts = [
  { tab: "", label: "Local users", list: userList, verb: "Add a user", act: addUser, look: adding },
  { tab: "sso", label: "Single sign-on", list: providerList, verb: "Add a provider", act: addProvider, look: adding },
  { tab: "tokens", label: "Tokens", list: tokenList, verb: "Create a token", act: createToken, look: adding },
  { tab: "sessions", label: "Signed in now", list: sessionList, verb: "Sign out everybody", act: endAllSessions },
];

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function render({ query, signal }) {
  const user = query.get("user");
  if (user) return personPage(user, signal);
  const part = parts.find(({ tab }) => tab === query.get("tab")) ?? parts[0];
  const region = part.list(signal);
  return [
    pageHeader("Users and roles", {
      lead: "Who may use the archive, and what they may do. A change applies to every node.",
      actions: button(part.verb, async () => await part.act() && region.reload(), part.look),
    }),
    tabs(parts.map(({ tab, label }) => ({ label, href: href("/users", { tab }), current: tab === part.tab }))),
    region,
    part === parts[0] && card({ title: "What each role does" },
      facts(Object.values(personRoles).map(([name, description]) => [name, description]))),
  ];
}
