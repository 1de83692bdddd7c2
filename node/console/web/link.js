// Starts the page that a share link opens. It asks for the PIN, shows the studies, and takes them
// off the screen when the link ends. The node enforces the link's scope; this page only explains.

import { sessionEnded } from "./lib/api.js";
import { h } from "./lib/dom.js";
import { t } from "./lib/language.js";
import { loading, plainFailures } from "./lib/load.js";
import { arrive, here } from "./lib/route.js";
import { pinForm, refusalView } from "./link/gate.js";
import { showLetterhead } from "./link/letterhead.js";
import { currentLink, openLink } from "./link/session.js";
import { studiesView } from "./link/studies.js";

/** @import {Content} from "./lib/dom.js" */
/** @import {Outcome} from "./link/session.js" */

// An unattended screen shows a revoked link's images for at most this long.
const checkMillis = 15000;
// These answers mean that the link or its session is over. After any other, the images stay.
const endings = ["closed", "unknown", "expired", "revoked", "locked", "suspended"];

const main = /** @type {HTMLElement} */ (document.getElementById("link"));
/** @type {AbortController | undefined} set while studies are on the screen */
let showing;

/** @returns {string} the link's secret, from the URL's fragment, which a browser never sends */
function secret() {
  const { path } = here();
  return path === "/" ? "" : path;
}

/**
 * @param {Content} content
 * @returns {void}
 */
function replace(content) {
  showing?.abort();
  showing = undefined;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  main.replaceChildren(h("div", { class: "stack" }, content));
  /** @type {HTMLElement} */ (main.querySelector("[autofocus]") ?? main).focus({ preventScroll: true });
}

/**
 * @param {Outcome} outcome
 * @returns {void}
 */
function show({ opened, refusal }) {
  if (opened) {
    const visit = new AbortController();
    arrive();
    replace(studiesView(opened, visit.signal));
    showing = visit;
  } else if (refusal.code === "pin") {
    replace(pinForm((pin) => openLink(secret(), pin), show));
  } else {
    replace(refusalView(refusal, start));
  }
}

/** @returns {Promise<void>} */
async function start() {
  replace(loading());
  const outcome = await currentLink();
  show(outcome.refusal?.code === "closed" ? await openLink(secret()) : outcome);
}

/** @returns {Promise<void>} */
async function check() {
  const checked = showing;
  if (!checked) return;
  const { refusal } = await currentLink();
  if (checked !== showing || !refusal || !endings.includes(refusal.code)) return;
  if (refusal.code === "closed") await start();
  else show({ refusal });
}

plainFailures
  .set(0, [t("No connection"), t("The archive does not answer. Check your internet connection.")])
  .set(403, [t("This link does not allow that"), t("Ask the sender if you need it.")])
  .set(404, [t("Not found"), t("It is no longer in the archive. Ask the sender.")])
  .set(503, [t("The images are not available right now"), t("Try again in a few minutes.")]);
addEventListener(sessionEnded, check);
addEventListener("hashchange", start);
document.addEventListener("visibilitychange", check);
setInterval(check, checkMillis);
document.title = t("Shared images");
showLetterhead(main);
start();
