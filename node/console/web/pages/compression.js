// Shows how much space compression saves, and starts or stops the job that compresses old studies.

import { post } from "../lib/api.js";
import { confirmChange } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { bytes, duration } from "../lib/format.js";
import { href } from "../lib/route.js";
import { may } from "../lib/session.js";
import { button, card, facts, note, toast } from "../lib/ui.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */

/** @typedef {Schemas["health.CompressionReport"]} Report */
/** @typedef {() => Promise<void>} Reload */

/**
 * @param {Report} report
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
export function compressionCard({ usage, finalized, job }, reload) {
  const title = "Compression";
  if (!usage?.received_bytes) {
    return card({ title }, h("p", { class: "muted" },
      usage ? "No study is sealed yet." : "This node is still counting the stored studies."));
  }
  const old = usage.uncompressed_bytes;
  const actions = old > 0 && finalized && !job && may("operate")
    && button("Compress older studies", () => start(old, reload), { kind: "small", icon: "play" });
  return card({ title, actions },
    h("p", null, h("span", { class: "stat-value" }, `${usage.ratio.toFixed(1)} to 1`),
      h("span", { class: "muted" }, " without any loss")),
    facts([
      ["Received", bytes(usage.received_bytes)],
      ["Stored", bytes(usage.stored_bytes)],
      ["With redundancy", bytes(usage.shard_bytes)],
      ["Not compressed yet", old > 0 && bytes(old)],
    ]),
    !finalized && note("Compression begins after ", h("code", null, "osteon upgrade finalize"), "."),
    job && note("Older studies are being compressed. ", h("a", { href: href("/jobs") }, "See the progress"), "."));
}

/**
 * @param {number} size the bytes that are not compressed
 * @param {Reload} reload
 * @returns {Promise<void>}
 */
async function start(size, reload) {
  await confirmChange({
    title: "Compress older studies?", verb: "Compress", undoable: true,
    effect: () => Promise.resolve({
      content: [
        h("p", null, `The ring rewrites ${bytes(size)} in the background. Every image stays readable and unchanged.`),
        h("p", null, "An off-ring copy receives these studies again, and keeps the old form for a while."),
      ],
    }),
    apply: (reason) => post("/api/v1/compression/start", null, { reason }),
  });
  await reload();
}

/**
 * @param {Reload} reload
 * @returns {Content}
 */
export function stopCompressionButton(reload) {
  const stop = async () => {
    await post("/api/v1/compression/stop", null);
    toast("The job is stopped. You can start it again on the Capacity page.");
    await reload();
  };
  return may("operate") && button("Stop compressing", stop, { kind: "small", icon: "pause" });
}

/**
 * @param {Schemas["seal.DenseReport"]} report
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
export function denseCard({ on, older_than_seconds: seconds, saved_bytes: saved, would_save_bytes: more }, reload) {
  const age = duration(seconds);
  const start = () => confirmChange({
    title: "Make old studies dense?", verb: "Turn on", undoable: true,
    effect: () => Promise.resolve({
      content: [
        h("p", null, `The ring rewrites each study that has received nothing for ${age}. Every image stays readable and unchanged.`),
        h("p", null, "Reading such a study takes more processor time. An off-ring copy receives it again."),
      ],
    }),
    apply: (reason) => post("/api/v1/compression/dense/start", {}, { reason }),
  });
  const stop = async () => {
    await post("/api/v1/compression/dense/stop", null);
    toast("The job is off. Dense studies stay dense.");
  };
  const change = async () => {
    await (on ? stop() : start());
    await reload();
  };
  const actions = may("operate") && button(on ? "Turn off" : "Turn on", change, { kind: "small", icon: on ? "pause" : "play" });
  return card({ title: "Dense packs", actions },
    facts([
      ["Job", on ? `On, for studies older than ${age}` : "Off"],
      ["Saved", bytes(saved)],
      [on ? "Still to save" : "Would save", more > 0 && `About ${bytes(more)}`],
    ]),
    note("Old studies take less space in dense packs, without any loss. The sizes leave out redundancy."));
}
