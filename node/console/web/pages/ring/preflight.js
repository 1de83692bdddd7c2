// Shows what a change of a node, a site or a disk would do to the ring, before it is made.

import { confirmChange } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { choice, input } from "../../lib/form.js";
import { bytes, count, sentence } from "../../lib/format.js";
import { badge, banner, table } from "../../lib/ui.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */

/** @typedef {Schemas["safety.Survival"]} Survival */
/**
 * @typedef {Pick<Schemas["safety.DutyResult"],
 *   "now" | "after" | "stops" | "lost_studies" | "bytes" | "rewrite" | "callers">} Preflight
 */

/** The losses that a service can survive, from the weakest to the strongest. */
const margins = new Map([
  ["lost", "Stopped"],
  ["none", "No further failure"],
  ["node", "Losing a node"],
  ["site", "Losing a site"],
  ["site+node", "Losing a site and a node"],
  ["two-sites", "Losing two sites"],
]);

/** @type {[keyof Survival, string][]} */
const services = [
  ["data", "Reading stored images"],
  ["stores", "Receiving new images"],
  ["commitment", "Storage Commitment"],
  ["quorum", "Changes and repairs"],
];

/**
 * @param {Preflight} preflight
 * @param {keyof Survival} service
 * @returns {boolean}
 */
function weakens({ now, after }, service) {
  const order = [...margins.keys()];
  return order.indexOf(after[service]) < order.indexOf(now[service]);
}

/**
 * @param {Preflight} preflight
 * @returns {string[]} the reasons for which the node refuses the change unless it is forced
 */
function obstacles({ lost_studies: lost, stops }) {
  return [...(lost ? [`${count(lost, "study")} would be lost for good`] : []), ...(stops ?? [])];
}

/**
 * @param {Preflight} preflight
 * @returns {HTMLElement}
 */
function verdict(preflight) {
  const found = obstacles(preflight);
  if (found.length > 0) {
    return banner("bad", "This is not safe now", h("ul", null, found.map((text) => h("li", null, sentence(text)))));
  }
  return services.some(([service]) => weakens(preflight, service))
    ? banner("warn", "The archive will survive fewer failures")
    : banner("good", "The archive stays as safe as it is now");
}

/**
 * @param {Preflight} preflight
 * @param {string} [afterTitle]
 * @returns {Content} a verdict, and what each service survives before and after the change
 */
export function preflightView(preflight, afterTitle = "Afterwards") {
  const label = (/** @type {string} */ margin) => margins.get(margin) ?? "Not known yet";
  const after = (/** @type {keyof Survival} */ service) => {
    const margin = preflight.after[service];
    return weakens(preflight, service) ? badge(margin === "lost" ? "bad" : "warn", label(margin)) : label(margin);
  };
  const { rewrite } = preflight;
  const callers = Object.keys(preflight.callers ?? {});
  return [verdict(preflight),
    rewrite && banner("warn", `The smaller ring rewrites about ${count(rewrite.packs, "pack")}`,
      `It writes ${bytes(rewrite.bytes)}, frees ${bytes(rewrite.frees)}, and has room for ${bytes(rewrite.room)}. `
      + (rewrite.lacks ? `Another ${bytes(rewrite.lacks)} are needed at ${rewrite.lacks_at?.join(", ")}. ` : "")
      + "An off-ring copy gets these packs again. To avoid this, join the new node first."),
    callers.length > 0 && banner("warn", "Point these devices at another node", callers.join(", ")),
    h("div", { class: "ring-preflight" }, table("Which loss each service survives", services, [
    { title: "Service", cell: ([, name]) => name },
    { title: "Survives now", cell: ([service]) => label(preflight.now[service]) },
    { title: afterTitle, cell: ([service]) => after(service) },
  ]))];
}

/**
 * Runs a change as a dry run, shows its preflight, and makes the change once the user confirms. The
 * change is forced only if the user has seen and accepted its obstacles.
 * @param {object} spec
 * @param {string} spec.title
 * @param {string} spec.verb
 * @param {(preflight: Preflight) => Content} spec.explain
 * @param {(request: Schemas["safety.DutyRequest.Input"], reason?: string) => Promise<Preflight>} spec.send
 * @param {string[]} [spec.stops] obstacles that the dry run does not report
 * @param {Content} [spec.fields] more controls of the form
 * @param {string} [spec.afterTitle]
 * @param {boolean} [spec.undoable]
 * @returns {Promise<boolean>} whether the change was made
 */
export function confirmPreflight({ title, verb, explain, send, stops = [], fields, afterTitle, undoable }) {
  const force = input({ type: "checkbox", required: true });
  const effect = async () => {
    const answer = await send({ dry_run: true });
    const preflight = { ...answer, stops: [...stops, ...(answer.stops ?? [])] };
    const accept = obstacles(preflight).length > 0 && choice("I accept these risks", force);
    return { content: [h("p", null, explain(preflight)), preflightView(preflight, afterTitle), fields, accept] };
  };
  const apply = (/** @type {string} */ why) => send({ why, force: force.checked }, why);
  return confirmChange({ title, verb, undoable, effect, apply });
}
