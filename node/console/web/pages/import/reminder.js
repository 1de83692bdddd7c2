// Tells a curator, on the pages of daily work, that uploads wait.

import { get } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { count, day } from "../../lib/format.js";
import { href } from "../../lib/route.js";
import { access } from "../../lib/session.js";
import { banner } from "../../lib/ui.js";

/**
 * @param {AbortSignal} signal
 * @returns {HTMLElement | null}
 */
export function uploadReminder(signal) {
  if (!access.reviews_uploads) return null;
  const place = h("div", { hidden: true });
  get("/api/v1/uploads", { signal }).then((uploads) => {
    const waiting = uploads?.filter(({ state }) => state !== "arriving") ?? [];
    if (waiting.length === 0) return;
    const [verb, oldest] = waiting.length === 1 ? ["waits", "It"] : ["wait", "The oldest"];
    const erased = waiting.filter((upload) => upload.erased).length;
    fill(place, banner("info", `${count(waiting.length, "upload")} ${verb} for a curator`,
      h("p", null, `${oldest} will be deleted on ${day(waiting[0].expires)}. `,
        erased > 0 && `An erasure waits for ${count(erased, "upload")}. `,
        h("a", { href: href("/import") }, "Review the uploads"))));
    place.hidden = false;
  }, () => { /* the page's own request reports a node that does not answer */ });
  return place;
}
