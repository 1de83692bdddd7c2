// Tells a curator that another archive has not followed a correction or a rejection.

import { post } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { href } from "../../lib/route.js";
import { banner } from "../../lib/ui.js";

/**
 * @param {AbortSignal} signal
 * @returns {HTMLElement}
 */
export function oldCopyReminder(signal) {
  const place = h("div", { hidden: true });
  const filter = { state: "failed" };
  Promise.all(["forward", "rejection", "send"].map((kind) => post("/api/v1/queue/list", { ...filter, kind }, { signal }))).then((lists) => {
    const open = lists.flatMap(({ entries }) => entries ?? []).filter((e) => e.old_copy).length;
    if (open === 0) return;
    fill(place, banner("warn", `Another archive keeps its old copy of ${count(open, "study")}`,
      h("p", null, "Correct it there. Then retry or cancel its entry in the ",
        h("a", { href: href("/sends", filter) }, "outgoing queue"), ".")));
    place.hidden = false;
  }, () => { /* the page's own request reports a node that does not answer */ });
  return place;
}
