// Lists and ends the open sessions, and sets when an idle session ends.

import { get, post, put, remove } from "../lib/api.js";
import { confirmChange } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { field, input } from "../lib/form.js";
import { duration, moment } from "../lib/format.js";
import { load } from "../lib/load.js";
import { badge, button, card, empty, row, table, toast } from "../lib/ui.js";
import { when } from "./config-parts.js";
import { personHref } from "./users-people.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Region} from "../lib/load.js" */

/** @typedef {Schemas["people.Session"]} Session */

/**
 * @param {AbortSignal} signal
 * @returns {Region}
 */
export function sessionList(signal) {
  return load(signal, (options) => Promise.all([get("/api/v1/sessions", options),
    get("/api/v1/session-policy", options)]),
    ([sessions, policy], reload) => {
      const idle = secondsOf(policy.idle);
      return [
        sessions?.length ? sessionTable(sessions, reload)
          : card({}, empty("Nobody is signed in", "People appear here once they sign in.")),
        card({ title: "Automatic sign-out", actions: button("Change", async () => await setIdle(idle) && reload()) },
          h("p", null, `A session ends after ${duration(idle)} without use, and after 12 hours at the latest.`)),
      ];
    });
}

/**
 * @param {string} text a duration as Go writes it, such as 1h30m0s
 * @returns {number}
 */
function secondsOf(text) {
  const [, hours = 0, minutes = 0, seconds = 0] = /^(?:(\d+)h)?(?:(\d+)m)?(?:([\d.]+)s)?$/.exec(text) ?? [];
  return Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds);
}

/**
 * @param {Session[]} sessions
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function sessionTable(sessions, reload) {
  /** @param {Session} s */
  const end = (s) =>
    button("Sign out", async () => await endSession(s) && reload(), { kind: "small", name: `Sign out ${s.user}` });
  return table("Open sessions", sessions.toReversed(), [
    { title: "User", cell: (s) => h("a", { href: personHref(s.user) }, s.user) },
    { title: "From", cell: (s) => row(s.from, s.access_token && badge("neutral", "Access token")) },
    { title: "Signed in", class: "nowrap", cell: (s) => moment(s.began) },
    { title: "Last active", cell: (s) => when(s.last_used) },
    { title: "Actions", hideTitle: true, class: "end", cell: end },
  ]);
}

/**
 * @param {Session} session
 * @returns {Promise<boolean>}
 */
function endSession({ id, user, began }) {
  return confirmChange({
    title: `Sign out ${user}?`,
    effect: () => ({ content: h("p", null, `The session of ${moment(began)} ends. ${user} can sign in again.`) }),
    verb: "Sign out",
    async apply(reason) {
      const ended = await remove("/api/v1/sessions/{id}", { path: { id }, reason });
      if (ended.ring_wide) toast(`${user} was signed out.`);
      else toast("The session has ended here. Unreachable nodes accept it until they are connected again.", "warn");
    },
  });
}

/** @returns {Promise<boolean>} */
export function endAllSessions() {
  return confirmChange({
    title: "Sign out everybody?",
    effect: () => ({ content: h("p", null, "Every session ends, yours too. Devices and tokens go on working.") }),
    verb: "Sign out everybody",
    apply: (reason) => post("/api/v1/sessions/revoke", { all: true }, { reason }),
  });
}

/**
 * @param {number} seconds the present idle time
 * @returns {Promise<boolean>}
 */
function setIdle(seconds) {
  const minutes = input({ type: "number", required: true, min: 1, max: 720, value: Math.ceil(seconds / 60) });
  return confirmChange({
    title: "Change the automatic sign-out",
    undoable: true,
    effect: () => ({
      content: field("Minutes without use", minutes, "An unattended screen shows patients for this long."),
    }),
    verb: "Save",
    apply: (reason) => put("/api/v1/session-policy", { idle: `${minutes.valueAsNumber}m` }, { reason }),
  });
}
