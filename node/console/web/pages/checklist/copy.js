// Sets the location of the off-ring copy, and restarts the nodes if they must leave an earlier one.

import { get, post, put, RequestError } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { fill, h } from "../../lib/dom.js";
import { choice, field, input } from "../../lib/form.js";
import { list, sentence } from "../../lib/format.js";
import { loading } from "../../lib/load.js";
import { href } from "../../lib/route.js";
import { may } from "../../lib/session.js";
import { banner, button, linkButton, note, row } from "../../lib/ui.js";
import { bullets, columns } from "../config-parts.js";
import { part, showPart } from "../curation/pick.js";
import { askNodes } from "../ring/parts.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Step} from "./steps.js" */

/** @typedef {import("../ring/parts.js").NodeAnswer<Schemas["health.Backups"]>[]} Answers */

const restartSecondsMax = 180;

/** @type {(report?: Schemas["health.Backups"]) => boolean} */
const isPending = (report) => !!report?.findings?.some(({ key }) => key === "copy/pending");
/** @type {(answer: Answers[0]) => boolean} */
const isCopying = ({ value }) => !!value?.copy?.looked && !value.copy.why && !isPending(value);

/** @type {Step<Answers>} */
export const copy = {
  title: "Keep an off-ring copy",
  aside: "copy",
  watched: true,
  fetch: (options) => askNodes(options, (at) => get("/api/v1/nodes/{node}/backups", at)),
  isDone: (answers) => answers.length > 0 && answers.every(isCopying),
  view(answers, reload) {
    const places = [...new Set(answers.flatMap(({ value }) => value?.copy?.to ?? []))];
    const behind = answers.filter((answer) => !isCopying(answer) && !isPending(answer.value));
    return [
      h("p", null, places.length > 0 ? `The copy goes to ${list(places)}.`
        : "If all nodes are lost to a fire or an attack, only a copy outside the ring brings the images back."),
      places.length > 0 && behind.map(({ node, value, problem }) =>
        note(`Node ${node.name}: `, problem ?? value?.copy?.why ?? (value?.copy ? "it starts to copy within two minutes." : "no copy is set."))),
      copyControls(answers, reload, places.length > 0 && linkButton("See the progress", href("/backups"))),
    ];
  },
};

/**
 * @param {Answers} answers
 * @param {() => Promise<void>} reload
 * @param {Content} [more] further buttons
 * @returns {Content}
 */
export function copyControls(answers, reload, more) {
  if (!may("admin")) return null;
  const pending = answers.filter(({ value }) => isPending(value)).map(({ node }) => node.name);
  const isSet = pending.length > 0 || answers.some(({ value }) => value?.copy);
  const choose = async () => {
    const following = answers.filter(({ value }) => value?.copy && !value.copy_in_file).map(({ node }) => node.name);
    if (!(await chooseLocation(isSet))) return;
    if (following.length > 0) await restart(following).finally(reload);
    else await pause().then(pause).then(reload); // a node begins its first copy by itself, within a second
  };
  return [
    pending.length > 0 && banner("warn", `${list(pending)} must restart to use the location`),
    row(pending.length > 0 && button("Restart…", () => restart(pending).finally(reload), { kind: "primary" }),
      answers.every(({ value }) => value?.copy_in_file) ? note("The nodes' configuration files set the location.")
        : button(isSet ? "Change the location…" : "Choose a location…", choose, { kind: isSet ? "" : "primary" }), more),
  ];
}

/**
 * @param {boolean} isSet
 * @returns {Promise<boolean>}
 */
function chooseLocation(isSet) {
  const to = input({ required: !isSet, placeholder: "s3://archive-copy/osteon" });
  const [endpoint, region, accessKey] = [input({ type: "url", placeholder: "https://s3.amazonaws.com" }), input(), input()];
  const [secretKey, lock] = [input({ type: "password", autocomplete: "new-password" }), input({ type: "checkbox" })];
  const ofBucket = part(
    columns(field("Endpoint", endpoint), field("Region", region, "Optional.")),
    columns(field("Access key", accessKey), field("Secret key", secretKey)),
    choice("The bucket has object lock", lock, "Nobody can then delete the copy for 30 days, not even with these keys."));
  const isBucket = () => to.value.trim().startsWith("s3://");
  to.addEventListener("input", () => showPart(ofBucket, isBucket()));
  showPart(ofBucket, false);
  return formDialog({
    title: "Location of the off-ring copy",
    verb: "Test and save",
    content: [
      field("Location", to, "An S3 bucket, or the directory at which every node has mounted the same share."), ofBucket,
      note("Keep these exact values with the recovery key. Osteon never shows the keys again, and you need them when the ring is gone."),
      isSet && note("Enter the same location to change its keys. To move the copy, or to turn it off with an empty location, ",
        "first create the empty file end-copy in this node's data directory. The old copy stays there, and erasures no longer reach it."),
    ],
    submit: () => put("/api/v1/copy/location", {
      to: to.value.trim(),
      ...isBucket() && {
        endpoint: endpoint.value.trim(), region: region.value.trim(), access_key: accessKey.value.trim(),
        secret_key: secretKey.value.trim(), lock: lock.checked,
      },
    }),
  });
}

/** @type {(node: string) => Promise<string[]>} what stops while a node is down */
const stopsWithout = async (node) =>
  (await post("/api/v1/nodes/{node}/{act}", {}, { path: { node, act: "restart-check" } })).stops ?? [];

/**
 * Restarts one node after the other. No restart stops more than the dialog has said.
 * @param {string[]} names
 * @returns {Promise<boolean>}
 */
async function restart(names) {
  const stops = await Promise.all(names.map(stopsWithout));
  const progress = h("div");
  return formDialog({
    title: "Restart the nodes to use the location?",
    verb: "Restart one at a time",
    content: [
      h("p", null, `This restarts ${list(names)}. Each gives running transfers 20 seconds to finish, and is then away for a moment. `,
        "Devices may have to send again."),
      names.map((node, i) => stops[i].length > 0 && banner("warn", `While ${node} is away`, bullets(stops[i].map(sentence)))),
      progress,
    ],
    async submit() {
      try {
        for (const [i, node] of names.entries()) {
          fill(progress, loading(`Restarting ${node}…`));
          await apply(node, stops[i].length, () => progress.isConnected);
          if (!progress.isConnected) return false;
          await until(`Node ${node} has not come back`, async () =>
            !isPending(await get("/api/v1/nodes/{node}/backups", { path: { node } })) && (await get("/api/v1/status")).ready);
        }
        return true;
      } finally {
        fill(progress);
      }
    },
  });
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 1000));

/**
 * Asks a node to restart. It asks again while the node refuses, because the last node may still be catching up.
 * @param {string} node
 * @param {number} accepted how many stops the dialog has shown
 * @param {() => boolean} isWanted
 * @returns {Promise<void>}
 */
async function apply(node, accepted, isWanted) {
  for (let left = restartSecondsMax; isWanted(); left--) {
    try {
      await post("/api/v1/nodes/{node}/copy/apply", { accepted_stops: accepted }, { path: { node } });
      return;
    } catch (error) {
      if (left === 0 || !(error instanceof RequestError && [409, 503].includes(error.status))) throw error;
    }
    await pause();
  }
}

/**
 * @param {string} failure
 * @param {() => Promise<boolean | undefined>} check may fail, because the node that serves this page restarts too
 * @returns {Promise<void>}
 */
async function until(failure, check) {
  for (const end = performance.now() + restartSecondsMax * 1000; performance.now() < end;) {
    if (await check().catch(() => false)) return;
    await pause();
  }
  throw new Error(`${failure}, so no further node was restarted. Look at the Nodes page.`);
}
