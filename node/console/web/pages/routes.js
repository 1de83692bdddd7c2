// The page on which an admin manages the rules that send new studies on.

import { get, post, remove } from "../lib/api.js";
import { confirmChange, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { count, number, sentence } from "../lib/format.js";
import { live } from "../lib/load.js";
import { href } from "../lib/route.js";
import { badge, banner, button, card, empty, facts, note, pageHeader, row, table } from "../lib/ui.js";
import { when } from "./config-parts.js";
import { matchWords } from "./routes-criteria.js";
import { editRoute, reportView } from "./routes-form.js";
import { webhookHosts } from "./routes-hosts.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Render} from "../pages.js" */

/** @typedef {Schemas["route.Status"]} Route */

/** @type {Render} */
export default function routesPage({ signal }) {
  const routes = live(signal, (options) => get("/api/v1/routes", options), (list, reload) => (list?.length
    ? list.map((route) => routeCard(route, reload))
    : card({}, empty("There is no route", "A route sends each new study that meets a condition to another system."))));
  const add = async () => {
    if (await editRoute()) await routes.reload();
  };
  return [
    pageHeader("Routes", {
      lead: "Send new studies to other systems by rule, or announce them to a webhook.",
      actions: button("Add route", add, { kind: "primary", icon: "plus" }),
    }),
    routes,
    webhookHosts(signal),
  ];
}

/**
 * @param {Route} route
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function routeCard(route, reload) {
  const { name } = route;
  /** @type {(label: string, act: () => unknown, kind?: string) => HTMLElement} */
  const action = (label, act, kind = "") => button(label, async () => {
    await act();
    await reload();
  }, { kind: `small ${kind}`, name: `${label}: ${name}` });
  const actions = [
    action("Dry run", async () => showDialog({
      title: `Dry run of ${name}`, wide: true, content: reportView(await post("/api/v1/route-tests", { name })),
    })),
    action("Edit", () => editRoute(route)),
    route.on ? action("Turn off", () => turnOff(name)) : action("Turn on", () => post("/api/v1/routes/{name}", { on: true }, { path: { name } })),
    action("Remove", () => removeRoute(name), "danger"),
  ];
  return card({ title: [name, " ", route.on ? badge("good", "On") : badge("neutral", "Off")], actions },
    facts([
      ["Condition", route.match ? matchWords(route.match) : h("code", null, route.when)],
      ["Destination", route.to], ["Webhook", route.webhook],
      ["De-identified", route.profile ? `With the profile ${route.profile}` : "No"],
      ["Matched", route.on && [count(route.matched, "time"), route.matched > 0 && [", last ", when(route.last_match)]]],
      ["Changed", [when(route.changed), route.changed_by && ` by ${route.changed_by}`]],
    ]),
    route.mistake && banner("bad", "The condition is wrong", h("p", null, route.mistake)),
    route.failed > 0 && banner("bad", `The condition failed for ${count(route.failed, "study")}`,
      h("p", null, "These studies were not routed. Correct the condition, and send those that should go from their pages."),
      row(button("Show the causes", () => showFaults(route), { kind: "small" }))));
}

/**
 * @param {Route} route
 * @returns {void}
 */
function showFaults({ name, failed, faults }) {
  const shown = faults ?? [];
  showDialog({
    title: `Studies that ${name} could not judge`, wide: true,
    content: [
      table("Failed studies", shown, [
        { title: "Study", class: "mono", cell: (f) => f.study && h("a", { href: href(`/studies/${encodeURIComponent(f.study)}`) }, f.study) },
        { title: "Cause", cell: (f) => sentence(f.why) },
        { title: "Time", cell: (f) => when(f.at) },
      ]),
      failed > shown.length && note(`These are the latest ${shown.length} of ${number(failed)}. A dry run finds the others.`),
    ],
  });
}

/**
 * @param {string} name
 * @returns {Promise<boolean>}
 */
function turnOff(name) {
  return confirmChange({
    title: `Turn the route ${name} off?`, verb: "Turn off", undoable: true,
    effect: () => ({ content: h("p", null, "Studies that arrive while it is off are not sent later. Queued studies are dropped.") }),
    apply: (reason) => post("/api/v1/routes/{name}", { on: false }, { path: { name }, reason }),
  });
}

/**
 * @param {string} name
 * @returns {Promise<boolean>}
 */
function removeRoute(name) {
  return confirmChange({
    title: `Remove the route ${name}?`, verb: "Remove route",
    effect: () => ({ content: h("p", null, "The studies that it has queued are no longer sent.") }),
    apply: (reason) => remove("/api/v1/routes/{name}", { path: { name }, reason }),
  });
}
