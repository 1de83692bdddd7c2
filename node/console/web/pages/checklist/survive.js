// Chooses the loss that stored images survive, and shows what each level costs.

import { get, post } from "../../lib/api.js";
import { confirmChange } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { badge, banner, button, note, row, table, toast } from "../../lib/ui.js";
import { losses, meets } from "../overview/verdict.js";
import { twoLines } from "../ring/parts.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Step} from "./steps.js" */

/** @typedef {Schemas["admin.SurviveChoice"]} Choice */
/** @typedef {Schemas["safety.SurvivePolicy"]} Policy */

/** @type {Record<string, string>} */
const needs = {
  node: "Needs two nodes",
  site: "Needs two sites",
  "site+node": "Needs three sites, or two nodes at each of two",
  "two-sites": "Needs three sites",
};

/** @type {Step<{policy: Policy, choices: Choice[]}>} */
export const survive = {
  title: "Choose what to survive",
  watched: true,
  fetch: async (options) => ({
    policy: await get("/api/v1/survive/rules", options),
    choices: await get("/api/v1/survive/choices", options) ?? [],
  }),
  isDone: ({ policy, choices }) => choices.some((c) => c.survive === chosen(policy) && c.commits),
  view: ({ policy, choices }, reload) => [
    h("p", null, "Stronger protection takes more disk space. ",
      !chosen(policy) && "Until you choose, the ring raises the level as you add nodes, up to a site plus a node.",
      chosen(policy) === "none" && "The ring is set to survive no loss."),
    policy.configured && banner("info", "This node's configuration file sets the level",
      "To choose here, remove the setting survive from that file, and restart the node."),
    table("Levels of protection", choices, [
      { title: "Images survive the loss of", cell: (c) => twoLines(losses[c.survive], drawback(c)) },
      { title: "1 TB of images takes", cell: cost },
      { title: "Choice", hideTitle: true, class: "end", cell: (c) => control(c, policy, reload) },
    ]),
    note("The sizes add up the disks of all nodes, and leave out what compression saves."),
  ],
};

/**
 * @param {Policy} policy
 * @returns {string} "" if the ring chooses by itself
 */
function chosen(policy) {
  return policy.configured || policy.survive;
}

/**
 * @param {Choice} choice
 * @returns {Content}
 */
function drawback({ possible, commits }) {
  return possible && !commits && "Too weak for Storage Commitment, so scanners keep their images.";
}

/**
 * @param {Choice} choice
 * @returns {Content}
 */
function cost({ survive: level, possible, overhead, layout }) {
  return possible ? [h("strong", null, `${Number(overhead.toFixed(2))} TB`), `, as ${layout}`] : note(needs[level]);
}

/**
 * @param {Choice} choice
 * @param {Policy} policy
 * @param {() => Promise<void>} reload
 * @returns {Content}
 */
function control(choice, policy, reload) {
  if (choice.survive === chosen(policy)) return badge("good", "Chosen");
  const current = chosen(policy) || policy.best;
  return row(choice.survive === current && badge("info", "In use"),
    choice.possible && !policy.configured && button("Choose", () => choose(choice, current).then(reload),
      { kind: "small", name: `Choose ${losses[choice.survive]}` }));
}

/**
 * Sets a level. It asks first if the change touches stored studies or stops Storage Commitment.
 * @param {Choice} choice
 * @param {string} current
 * @returns {Promise<unknown>}
 */
async function choose(choice, current) {
  const rule = { survive: choice.survive };
  const apply = async (reason = "") => {
    await post("/api/v1/survive/rules", rule, { reason });
    toast(`New studies survive the loss of ${losses[rule.survive]}.`);
  };
  const { matched, partial } = await post("/api/v1/dry-run/survive", rule);
  if (choice.commits && (rule.survive === current || (matched === 0 && !partial))) return apply();
  const weakens = !meets(rule.survive, current);
  const content = [
    h("p", null, `The level applies to ${partial ? "at least " : ""}${count(matched, "stored study")} too. `,
      "The ring rewrites them in the background where needed. 1 TB then takes ", cost(choice), "."),
    weakens && banner("warn", "This lowers the protection", `The level is now ${losses[current]}.`),
    !choice.commits && banner("warn", drawback(choice)),
  ];
  const title = `Survive the loss of ${losses[rule.survive]}?`;
  return confirmChange({ title, verb: "Change the level", undoable: !weakens, effect: () => ({ content }), apply });
}
