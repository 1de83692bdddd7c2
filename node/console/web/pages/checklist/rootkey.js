// Shows the nodes whose root key is a plain file. The console cannot lock a key:
// a TPM needs permissions on the machine, and a key command would let it run any program there.

import { get } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { sentence } from "../../lib/format.js";
import { withManualLinks } from "../../lib/manual.js";
import { facts } from "../../lib/ui.js";

/** @import {Step} from "./steps.js" */

/** @typedef {{node: string, found: string, isOpen: boolean}} Lock */

/** @type {Step<Lock[]>} */
export const rootKey = {
  title: "Protect the disks against theft",
  watched: true,
  async fetch(options) {
    const live = (await get("/api/v1/status", options)).nodes?.filter((node) => node.live) ?? [];
    return Promise.all(live.map(async ({ name: node }) => {
      const report = await get("/api/v1/nodes/{node}/backups", { ...options, path: { node } });
      const lock = report.findings?.find(({ check }) => check === "key lock");
      const isOpen = lock?.health !== "ok";
      return { node, found: lock?.found ?? "it runs an older release", isOpen };
    }));
  },
  isDone: (locks) => !locks.some(({ isOpen }) => isOpen),
  view: (locks) => [
    h("p", null, withManualLinks("Each node's root key opens its disks. A TPM or a key service can lock that key, "
      + "which is set up on the machine; see guide/root-key.md in the manual.")),
    facts(locks.map(({ node, found }) => [node, sentence(found)])),
  ],
};
