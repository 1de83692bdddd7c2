// The changes that take a node or a site out of service, and back.

import { post } from "../../lib/api.js";
import { confirmChange, showDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, select } from "../../lib/form.js";
import { bytes } from "../../lib/format.js";
import { load } from "../../lib/load.js";
import { may } from "../../lib/session.js";
import { button, note, toast } from "../../lib/ui.js";
import { addNode } from "./join.js";
import { sitesOf } from "./parts.js";
import { confirmPreflight, preflightView } from "./preflight.js";

/** @import {Options, Schemas} from "../../lib/api.js" */
/** @import {Member} from "./parts.js" */

/** @typedef {{self: string, nodes: Member[], reload: () => Promise<void>, signal: AbortSignal}} Ring */
/** @typedef {{label: string, hint: string, run?: () => Promise<unknown> | void, danger?: boolean}} Duty */

/**
 * @param {Member} node
 * @param {string} act
 * @param {Schemas["safety.DutyRequest.Input"]} request
 * @param {Options} [options]
 * @returns {Promise<Schemas["safety.DutyResult"]>}
 */
function changeNode(node, act, request, options) {
  return post("/api/v1/nodes/{node}/{act}", request, { ...options, path: { node: node.node, act } });
}

/** @type {Record<string, {verb: string, done: string, undoable?: boolean, explain: (held: string) => string}>} */
const changes = {
  cordon: {
    verb: "Cordon", done: "gets no new images", undoable: true,
    explain: (held) => `The node keeps the ${held} that it holds, but new images go to other nodes.`,
  },
  drain: {
    verb: "Drain", done: "is being drained. Follow the progress under Jobs", undoable: true,
    explain: (held) =>
      `The ring moves ${held} to other nodes. You can cancel this, or remove the node once it is empty.`,
  },
  revoke: {
    verb: "Lock out", done: "is locked out",
    explain: () =>
      "The other nodes refuse every connection from this node. Replace it next, so that its data is rebuilt. "
      + "After a theft, also run osteon key rotate at once.",
  },
  remove: {
    verb: "Remove", done: "is removed. Stop the service on its machine if it still runs",
    explain: (held) =>
      `The node leaves the ring for good. It holds ${held}; the ring rebuilds that on the other nodes.`,
  },
  replace: {
    verb: "Remove", done: "is removed. Join its replacement next",
    explain: (held) => `The node leaves the ring for good. It holds ${held}; its replacement rebuilds that.`,
  },
};

/**
 * @param {Member} node
 * @param {string} act
 * @returns {Promise<boolean>}
 */
async function confirmDuty(node, act) {
  const { verb, done, undoable, explain } = changes[act];
  const made = await confirmPreflight({
    title: `${verb} node ${node.name}?`, verb, undoable,
    explain: (preflight) => explain(bytes(preflight.bytes)),
    send: (request, reason) => changeNode(node, act, request, { reason }),
  });
  if (made) toast(`Node ${node.name} ${done}.`);
  return made;
}

/**
 * @param {Member} node
 * @param {Ring} ring
 * @returns {Promise<void>}
 */
async function replace(node, ring) {
  if (!(await confirmDuty(node, "replace"))) return;
  ring.reload();
  const { name, site, role } = node;
  await addNode(ring.nodes,
    { title: `Add the replacement for ${name}`, site, witness: role !== "data" });
}

/**
 * @param {Member} node
 * @returns {Promise<void>}
 */
async function returnToService(node) {
  if (node.state !== "revoked") {
    await changeNode(node, "uncordon", {});
  } else if (!(await confirmChange({
    title: `Trust node ${node.name} again?`,
    verb: "Return to service",
    effect: () =>
      ({ content: h("p", null, "Whoever controls this machine gets access to all images and keys again.") }),
    apply: (why) => changeNode(node, "uncordon", { why }, { reason: why }),
  }))) return;
  toast(`Node ${node.name} is back in service.`);
}

/**
 * @param {Member} node
 * @param {AbortSignal} signal
 * @returns {void}
 */
function checkRestart(node, signal) {
  const check = load(signal, (options) => changeNode(node, "restart-check", {}, options),
    (preflight) => preflightView(preflight, "While it is off"));
  showDialog({ title: `Can node ${node.name} be restarted?`, content: [check, note("This check changes nothing.")] });
}

/**
 * Lists the changes that apply to a node. One without run cannot be made now, and its hint says why.
 * @param {Member} node
 * @param {Ring} ring
 * @returns {Duty[]}
 */
function dutiesOf(node, ring) {
  const { state, live } = node;
  const inService = state === "active" || state === "paused";
  const gone = !live || state === "revoked";
  const notHere = node.node === ring.self
    && "This console runs on this node. Open the console of another node for this.";
  const notEmpty = !gone && state !== "drained" && "Drain the node first.";
  /** @type {(label: string, hint: string, act: string, obstacle?: string | false) => Duty} */
  const duty = (label, hint, act, obstacle) => ({
    label, hint: obstacle || hint, danger: !changes[act].undoable,
      run: obstacle ? undefined : () => confirmDuty(node, act),
  });
  return [
    !inService && {
      label: "Return to service", hint: "The node takes new images again.", run: () => returnToService(node),
    },
    live && {
      label: "Check a restart", hint: "See what would stop while the node is off.",
      run: () => checkRestart(node, ring.signal),
    },
    gone && !notHere && may("admin")
      && {
        label: "Replace", hint: "Remove a dead node, and join a new machine in its place.",
        run: () => replace(node, ring),
      },
    inService && duty("Cordon", "Send no new images to the node. Nothing moves.", "cordon"),
    !gone && (inService || state === "cordoned")
      && duty("Drain", "Move all data to other nodes, so that this one can be removed.", "drain"),
    state !== "revoked" && duty("Lock out", "Cut off a machine that was stolen or broken into.", "revoke", notHere),
    duty("Remove", "Take the node out of the ring for good.", "remove", notHere || notEmpty),
  ].filter((item) => item !== false);
}

/**
 * Offers the changes that apply to a node.
 * @param {Member} node
 * @param {Ring} ring
 * @returns {void}
 */
export function manageNode(node, ring) {
  const rows = dutiesOf(node, ring).map(({ label, hint, run, danger }) => {
    const start = button(label, async () => {
      dialog.close();
      await run?.();
      await ring.reload();
    }, { kind: danger ? "danger" : "" });
    start.disabled = !run;
    return [start, h("p", { class: "muted" }, hint)];
  });
  const dialog = showDialog({ title: `Node ${node.name}`, content: h("div", { class: "ring-duties" }, rows) });
}

/**
 * @param {string} site
 * @param {Ring} ring
 * @returns {Promise<void>}
 */
export async function pauseSite(site, ring) {
  const length = select([["2h", "2 hours"], ["8h", "8 hours"], ["24h", "1 day"], ["72h", "3 days"], ["168h", "7 days"]],
    "8h");
  const paused = sitesOf(ring.nodes.filter((node) => node.state === "paused" && node.site !== site));
  const made = await confirmPreflight({
    title: `Pause site ${site} for maintenance?`, verb: "Pause", undoable: true, afterTitle: "While it is off",
    explain: () =>
      "You can then switch the site off. The ring sends it no new images, and does not rebuild its data elsewhere.",
    stops: paused.map((other) => `site ${other} is paused already`),
    fields: field("Pause for", length),
    send: (request, reason) =>
      post("/api/v1/sites/{site}/{act}", { ...request, for: length.value }, { reason, path: { site, act: "pause" } }),
  });
  if (made) toast(`Site ${site} is paused. Point its scanners at another site before you switch it off.`);
  await ring.reload();
}

/**
 * @param {string} site
 * @param {Ring} ring
 * @returns {Promise<void>}
 */
export async function resumeSite(site, ring) {
  await post("/api/v1/sites/{site}/{act}", {}, { path: { site, act: "resume" } });
  toast(`Site ${site} is back in service.`);
  await ring.reload();
}
