// Leads an admin through the setup of a ring. Nothing records that a step was taken: each step reads
// the ring's state, so work on the command line counts too.

import { fill, h } from "../lib/dom.js";
import { live } from "../lib/load.js";
import { badge, card, pageHeader } from "../lib/ui.js";
import { steps } from "./checklist/steps.js";
import { trustCard } from "./checklist/trust.js";

/** @import {Render} from "../pages.js" */

const refreshMillis = 3000;

/** @type {Render} */
export default function checklist({ signal }) {
  const done = steps.map(() => false);
  const tally = h("strong", { role: "status" });
  const cards = steps.map((step, i) => {
    const mark = h("span");
    const body = live(signal, step.fetch, (state, reload) => {
      done[i] = step.isDone(state);
      fill(mark, done[i] ? badge("good", "Done") : badge("warn", "To do"));
      fill(tally, `${done.filter(Boolean).length} of ${steps.length} steps done.`);
      return step.view(state, reload);
    }, step.watched ? refreshMillis : 0);
    return Object.assign(card({ title: `${i + 1}. ${step.title}`, actions: mark }, body), { ariaLabel: step.title });
  });
  return h("div", { class: "checklist stack" },
    pageHeader("Set up your archive", { lead: [tally, " You can leave this page and come back."] }),
    trustCard(signal), cards);
}
