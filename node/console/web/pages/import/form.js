// The form that chooses the target of an import, and starts it.

import { fill, h } from "../../lib/dom.js";
import { banner, button, isAbort, messageOf, row } from "../../lib/ui.js";
import { confirmTarget, targetChooser } from "./target.js";

/** @import {Query} from "../../lib/api.js" */
/** @import {Line} from "./upload.js" */

/**
 * @param {Parameters<typeof targetChooser>[0]} contents
 * @param {AbortSignal} signal
 * @param {(query: Query) => unknown} start
 * @param {() => unknown} cancel
 * @param {() => Line[]} [chosen] returns the images to import, or throws why there are none
 * @returns {HTMLElement}
 */
export function importForm(contents, signal, start, cancel, chosen = () => contents.images) {
  const chooser = targetChooser(contents);
  const problem = h("div", { role: "alert", hidden: true });
  const confirm = h("button", { type: "submit", class: "button primary" }, "Import");

  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (confirm.ariaBusy) return;
    confirm.ariaBusy = "true";
    problem.hidden = true;
    try {
      const target = chooser.read();
      const confirmed = target ? await confirmTarget(target, chosen(), signal) : {};
      if (confirmed) start({ ...confirmed });
    } catch (error) {
      if (isAbort(error)) return;
      fill(problem, banner("bad", "Nothing was imported", h("p", null, messageOf(error))));
      problem.hidden = false;
    } finally {
      confirm.ariaBusy = null;
    }
  }

  return h("form", { class: "stack import-form", onsubmit }, chooser.element, problem,
    row(confirm, button("Cancel", cancel)));
}
