// The disks of every node: how full and how healthy they are, and how to add, find and retire one.

import { get, post } from "../lib/api.js";
import { formDialog, showDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { choice, field, input, select } from "../lib/form.js";
import { bytes, count, list, sentence } from "../lib/format.js";
import { live } from "../lib/load.js";
import { may } from "../lib/session.js";
import {
  badge, banner, button, command, disclosure, facts, note, pageHeader, progress, row, table, toast,
} from "../lib/ui.js";
import { askNodes, dataNodes, twoLines } from "./ring/parts.js";
import { confirmPreflight } from "./ring/preflight.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Render} from "../pages.js" */
/** @import {Member, NodeAnswer} from "./ring/parts.js" */

/** @typedef {Schemas["disks.DiskReport"]} Disk */
/** @typedef {() => Promise<void>} Reload */

// Each node reads its list of packs to answer, so this page asks less often than others.
const refreshMillis = 15000;
const nearlyFull = 0.85;

/** @type {Render} */
export default function disksPage({ signal }) {
  const region = live(signal, (options) => askNodes(options, (at) => get("/api/v1/nodes/{node}/disks", at)),
    (answers, reload) => [verdict(answers), diskTable(answers, reload)], refreshMillis);
  return [
    pageHeader("Disks", {
      lead: "The disks of all nodes. The ring fills the emptiest disk first, and rebuilds the data of one that fails.",
      actions: may("operate") && button("Add a disk", () => addDisk(region.reload), { kind: "primary", icon: "plus" }),
    }),
    region,
  ];
}

/**
 * @param {Disk} disk
 * @returns {number} the share of the file system that is in use
 */
function used(disk) {
  return disk.total_bytes ? 1 - disk.free_bytes / disk.total_bytes : 0;
}

/**
 * @param {NodeAnswer<Disk[] | null>[]} answers
 * @returns {Content}
 */
function verdict(answers) {
  const disks = answers.flatMap(({ value }) => value ?? []).filter((disk) => disk.state !== "retired");
  const active = disks.filter((disk) => disk.state === "active");
  const failed = disks.filter((disk) => disk.state === "failed").length;
  const faulty = active.filter((disk) => disk.errors > 0).length;
  const full = active.filter((disk) => used(disk) >= nearlyFull).length;
  const silent = answers.filter(({ problem }) => problem).map(({ node }) => node.name);
  const alarms = [
    failed > 0 && banner("bad", `${count(failed, "disk has", "disks have")} failed`,
      h("p", null, "If the disk is only unmounted, mount it. Otherwise locate the drive, swap it, and add the new one. Jobs shows how far the rebuild is.")),
    faulty > 0 && banner("warn", `${count(faulty, "disk reports", "disks report")} errors`,
      h("p", null, "Retire such a disk before it fails. If it is the main disk of a node, drain the node.")),
    full > 0
      && banner("warn", `${count(full, "disk is", "disks are")} nearly full`, h("p", null, "Add a disk or a node.")),
    silent.length > 0 && banner("warn", `The state of the disks of ${list(silent)} is unknown`),
  ].filter(Boolean);
  if (alarms.length > 0) return alarms;
  return banner("good", disks.length === 1 ? "The disk works" : `All ${count(disks.length, "disk")} work`);
}

/**
 * @param {NodeAnswer<Disk[] | null>[]} answers
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
function diskTable(answers, reload) {
  /** @type {{node: Member, disk?: Disk, problem?: string}[]} */
  const rows = answers.flatMap(({ node, value, problem }) =>
    (value ?? [undefined]).map((disk) => ({ node, disk, problem })));
  return table("Disks", rows, [
    { title: "Node", class: "nowrap", cell: ({ node }) => twoLines(h("strong", null, node.name), `Site ${node.site}`) },
    {
      title: "Disk",
      cell: ({ disk, problem }) => (disk ? twoLines(h("code", null, disk.path), disk.first && "Main disk") : problem),
    },
    { title: "State", cell: ({ disk }) => (disk ? stateOf(disk) : badge("neutral", "Unknown")) },
    { title: "Space", class: "nowrap ring-bar", cell: ({ node, disk }) => disk && space(node, disk) },
    { title: "Stored", class: "end nowrap", cell: ({ disk }) => disk && bytes(disk.holds.bytes) },
    { title: "Actions", hideTitle: true, class: "end", cell: ({ node, disk }) => disk && actions(node, disk, reload) },
  ]);
}

/**
 * @param {Disk} disk
 * @returns {Content}
 */
function stateOf({ state, why, errors }) {
  if (state === "failed") return twoLines(badge("bad", "Failed"), sentence(why ?? ""));
  if (state === "retiring") return twoLines(badge("info", "Being emptied"), why);
  if (state === "retired") return twoLines(badge("neutral", "Retired"), "You can take it out.");
  return errors > 0 ? badge("warn", count(errors, "error")) : badge("good", "Working");
}

/**
 * @param {Member} node
 * @param {Disk} disk
 * @returns {Content}
 */
function space(node, disk) {
  return disk.total_bytes > 0 && [
    progress(`Space used on ${disk.path} of ${node.name}`, used(disk), used(disk) >= nearlyFull ? "warn" : "info"),
    note(`${bytes(disk.free_bytes)} free of ${bytes(disk.total_bytes)}`),
  ];
}

/**
 * @param {Member} node
 * @param {Disk} disk
 * @param {Reload} reload
 * @returns {HTMLElement}
 */
function actions(node, disk, reload) {
  /** @type {(label: string, action: () => unknown) => HTMLElement} */
  const small = (label, action) =>
    button(label, action, { kind: "small", name: `${label} ${disk.path} of ${node.name}` });
  const changeable = may("operate") && !disk.first;
  return row(
    changeable && (disk.state === "active" || disk.state === "failed")
      && small("Retire", () => retire(node, disk, reload)),
    changeable && disk.state === "retiring" && small("Keep", () => keep(node, disk, reload)),
    small("Locate", () => locate(node, disk)));
}

/**
 * @param {Reload} reload
 * @returns {Promise<void>}
 */
async function addDisk(reload) {
  const nodes = (await dataNodes()).filter((node) => node.live);
  const node = select(nodes.map(({ node: id, name, site }) => [id, `${name} (site ${site})`]));
  const path = input({ required: true, pattern: "/.*", title: "A full path", placeholder: "/var/lib/osteon/disks/c" });
  const shared = input({ type: "checkbox" });
  const made = await formDialog({
    title: "Add a disk",
    verb: "Add the disk",
    content: [
      field("Node", node),
      field("Mount point", path,
        "An empty directory where the new disk is mounted."),
      choice("Allow a directory on a disk that is in use", shared,
        "For trials only. It adds neither space nor safety."),
      disclosure("How to prepare a disk",
        h("p", null, "Run this as root on the node, and add the mount to /etc/fstab. It erases the drive sdX."),
        command(["mkfs.ext4 /dev/sdX", "mkdir -p /var/lib/osteon/disks/c", "mount /dev/sdX /var/lib/osteon/disks/c",
          "chown osteon: /var/lib/osteon/disks/c"].join("\n"))),
    ],
    submit: () => post("/api/v1/nodes/{node}/disks/add", { path: path.value.trim(), same_file_system: shared.checked },
      { path: { node: node.value } }),
  });
  if (!made) return;
  toast("The disk is added.");
  await reload();
}

/**
 * @param {Member} node
 * @param {Disk} disk
 * @param {Reload} reload
 * @returns {Promise<void>}
 */
async function retire(node, disk, reload) {
  const failed = disk.state === "failed";
  const made = await confirmPreflight({
    title: `Retire ${disk.path} of ${node.name}?`, verb: "Retire", undoable: !failed,
    explain: (preflight) => (failed
      ? `The ring gives the disk up, and rebuilds its ${bytes(preflight.bytes)} from the other disks.`
      : `The ring moves ${bytes(preflight.bytes)} to other disks. Leave the drive in until it shows as retired.`),
    send: (request, reason) =>
      post("/api/v1/nodes/{node}/disks/retire", { ...request, disk: disk.disk }, { reason, path: { node: node.node } }),
  });
  if (!made) return;
  toast("The disk is being retired. Follow the progress under Jobs.");
  await reload();
}

/**
 * Cancels the retirement of a disk.
 * @param {Member} node
 * @param {Disk} disk
 * @param {Reload} reload
 * @returns {Promise<void>}
 */
async function keep(node, disk, reload) {
  await post("/api/v1/nodes/{node}/disks/add", { path: disk.path }, { path: { node: node.node } });
  toast("The disk stays in use.");
  await reload();
}

/**
 * Shows which drive a disk is. Its light blinks for a minute, or until the dialog closes.
 * @param {Member} node
 * @param {Disk} disk
 * @returns {void}
 */
function locate(node, disk) {
  const closed = new AbortController();
  const status = h("span", { class: "muted", role: "status" });
  const blink = async () => {
    status.textContent = "The activity light is blinking.";
    try {
      await post("/api/v1/nodes/{node}/disks/blink", { disk: disk.disk, for: "1m" },
        { signal: closed.signal, path: { node: node.node } });
    } finally {
      status.textContent = "";
    }
  };
  const drives = (disk.devices ?? []).map((device) => facts([
    ["Device", h("code", null, `/dev/${device.name}`)], ["Model", device.model], ["Serial number", device.serial],
    ["Plugged in at", device.path],
  ]));
  const written = disk.state === "active" || disk.state === "retiring";
  showDialog({
    title: `Locate ${disk.path}`,
    content: [
      h("p", null, `The disk is in node ${node.name} at site ${node.site}.`),
      drives.length > 0
        ? drives : note("The operating system does not say which drive this is, as is usual in a container."),
      written && may("operate") && row(button("Blink its light for a minute", blink), status),
      disclosure("Details", facts([["Disk ID", h("code", null, disk.disk)], ["Shards", disk.holds.shards]])),
    ],
  }).addEventListener("close", () => closed.abort());
}
