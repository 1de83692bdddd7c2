// Starts the page of an upload link: choose the files, add a message, send.

import { RequestError } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { field } from "../lib/form.js";
import { bytes, moment } from "../lib/format.js";
import { t, tn } from "../lib/language.js";
import { loading } from "../lib/load.js";
import { banner, button, card, messageOf, note, pageHeader, progress, row } from "../lib/ui.js";
import { dropZone } from "../pages/import/files.js";
import { bundle } from "./bundle.js";
import { panel } from "./gate.js";
import { showLetterhead } from "./letterhead.js";
import { ask, cancel, hasUnfinished, resumes, secret, sendBundle } from "./sender.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Source} from "../pages/import/files.js" */
/** @import {Bundle} from "./bundle.js" */
/** @import {Terms} from "./sender.js" */

const messageLengthMax = 1000;
const askAgain = t("If you still have files to send, ask the hospital for a new link.");

/** @type {Record<string, [title: string, advice: string] | undefined>} */
const endings = {
  expired: [t("This link has expired"), askAgain],
  revoked: [t("This link was revoked"), askAgain],
  suspended: [t("This link is suspended"), askAgain],
  unknown: [t("This link does not work"),
    `${t("Check that you copied the whole address, with the part after the # sign.")} ${askAgain}`],
};

const main = /** @type {HTMLElement} */ (document.getElementById("link"));
const message = h("textarea", { rows: 3, maxlength: messageLengthMax, autocomplete: "off", spellcheck: "false" });
const zone = dropZone(new AbortController().signal, offer, {
  title: t("Choose the disc's folder, or a ZIP or ISO file"),
  advice: t("You can also send DICOM files, reports as PDF, and photos. On a computer, you can drop them here."),
});
/** @type {Terms} */
let terms;
/** @type {number | undefined} the mark of the bundle that the message is about */
let described;

/** @param {...Content} content */
function show(...content) {
  main.replaceChildren(h("div", { class: "stack" }, content));
  main.focus({ preventScroll: true });
}

/** @param {...Content} content */
function showStep(...content) {
  const where = terms.copies > 1 ? t("Files that arrive are stored encrypted on two of the hospital's servers.")
    : t("Files that arrive are stored encrypted on the hospital's server.");
  show(pageHeader(t("Send your images"), { lead: t("You need no account and no app.") }), content,
    h("div", { class: "stack tight" },
      note(where, " ", t("Staff check them before they enter a patient's record.")),
      !isSecureContext && banner("warn", t("This connection is not encrypted"),
        h("p", null, t("Others in the network could read your files on their way. Ask the hospital for an https link."))),
      note(t("This link works until {{time}}. It cannot show any images.", { time: moment(terms.expires) }))));
}

/** @param {Content} [outcome] of the last step */
async function start(outcome) {
  const notice = outcome && h("div", { role: "status" }, outcome);
  show(loading());
  try {
    if (!secret()) throw new RequestError(404, "", "unknown");
    terms = await ask("GET", "link");
  } catch (error) {
    const ending = error instanceof RequestError && endings[error.code];
    const [title, advice] = ending || [t("The link did not open"), messageOf(error)];
    show(notice, panel(title, h("p", null, advice), !ending && button(t("Try again"), () => start(), { kind: "primary" })));
    return;
  }
  showStep(notice,
    hasUnfinished() && banner("info", t("An upload is unfinished"),
      h("p", null, t("Choose the same files again to continue it."))),
    zone, note(t("This link has room for {{size}}.", { size: bytes(terms.bytes_left) })));
}

/** @param {Promise<Source[]>} listing */
async function offer(listing) {
  showStep(loading(t("Listing the files…")));
  const sources = await listing.catch(() => null);
  const entries = sources?.flatMap(({ path, file }) => (file ? [{ path, file }] : [])) ?? [];
  if (!sources || entries.length === 0) {
    await start(banner("bad", sources ? t("No file could be read there") : t("These are too many files"),
      h("p", null, t("Choose the folder of one disc, or a ZIP file of it."))));
    return;
  }
  const chosen = bundle(entries);
  if (chosen.mark !== described) message.value = ""; // it may name another patient
  described = chosen.mark;
  const unread = sources.filter(({ file }) => !file);
  showStep(card({ title: chosen.label },
    h("p", null, `${tn(entries.length, "{{count}} file", "{{count}} files")}, ${bytes(chosen.content.size)}`),
    unread.length > 0 && banner("warn", tn(unread.length, "{{count}} file cannot be read, and will not be sent",
      "{{count}} files cannot be read, and will not be sent"),
      h("p", null, t("The first is {{path}}. The disc may be damaged.", { path: unread[0].path }))),
    resumes(chosen) ? note(t("This upload goes on with the message that you wrote for it."))
      : field(t("Message"), message, t("Optional. The patient's name, date of birth and phone number help the staff.")),
    row(button(t("Send"), () => send(chosen), { kind: "primary", icon: "upload" }), button(t("Back"), () => start()))));
}

/** @param {Bundle} chosen */
async function send(chosen) {
  const { size } = chosen.content;
  const [bar, words, stopping] = [progress(t("Sending"), 0), h("p", null, t("Starting…")), new AbortController()];
  showStep(card({ title: t("Sending {{name}}", { name: chosen.label }) }, words, bar,
    note(t("Keep this page open until it says that your files have arrived.")),
      row(button(t("Cancel"), () => stopping.abort()))));
  const release = keepPageOpen();
  try {
    await sendBundle(chosen, {
      message: message.value, pieceBytes: terms.piece_bytes, signal: stopping.signal,
      onSent(sent) {
        bar.setAttribute("value", (sent / size).toFixed(3));
        words.textContent = t("{{part}} of {{whole}}", { part: bytes(sent), whole: bytes(size) });
      },
      onStall: () => (words.textContent = t("The upload is interrupted. This page keeps trying…")),
    });
    await start(receipt(chosen));
  } catch (error) {
    if (stopping.signal.aborted) await start(await cancel().catch(() => true) ? null : receipt(chosen));
    else showFailure(chosen, error);
  } finally {
    release();
  }
}

/**
 * @param {Bundle} chosen
 * @returns {HTMLElement}
 */
function receipt({ label, content }) {
  return banner("good", t("Your files have arrived"), h("p", null,
    t("The hospital has {{name}} ({{size}}). Nobody has looked at it yet. You can close this page, or send more.",
      { name: label, size: bytes(content.size) })));
}

/**
 * @param {Bundle} chosen
 * @param {unknown} error
 */
function showFailure(chosen, error) {
  const isFinal = error instanceof RequestError && [400, 410, 413].includes(error.status);
  showStep(h("div", { role: "alert" }, banner("bad", t("Your files have not arrived"), h("p", null, messageOf(error)))),
    row(!isFinal && button(t("Try again"), () => send(chosen), { kind: "primary" }), button(t("Back"), () => start())));
}

/**
 * Asks before the page is closed, and keeps a phone from sleeping.
 * @returns {() => void} ends both
 */
function keepPageOpen() {
  const ended = new AbortController();
  addEventListener("beforeunload", (event) => event.preventDefault(), { signal: ended.signal });
  const awake = navigator.wakeLock?.request("screen").catch(() => null);
  return () => {
    ended.abort();
    awake?.then((lock) => lock?.release());
  };
}

addEventListener("hashchange", () => location.reload());
document.title = t("Send your images");
showLetterhead(main);
start();
