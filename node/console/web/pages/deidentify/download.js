// The de-identified download of a study.

import { get, url } from "../../lib/api.js";
import { showDialog } from "../../lib/dialog.js";
import { fill, h } from "../../lib/dom.js";
import { field, select } from "../../lib/form.js";
import { sentence } from "../../lib/format.js";
import { t, tn } from "../../lib/language.js";
import { load } from "../../lib/load.js";
import { banner, button, facts, row, table } from "../../lib/ui.js";
import { saveLink } from "../study/documents.js";
import { successive } from "../study/series.js";
import { allowed, retained } from "./words.js";

/** @import {Schemas} from "../../lib/api.js" */
/** @import {Content} from "../../lib/dom.js" */
/** @import {Profile} from "./words.js" */

const heldShownMax = 20;

/** @type {(text: string) => HTMLElement} the node's own words, which name a SOP class or an admin's next step */
const english = (text) => h("span", { lang: "en", translate: "no" }, text);

/**
 * @param {string} uid
 * @returns {HTMLElement}
 */
export function deidentifiedButton(uid) {
  return button(t("Download de-identified"), async () => {
    const profiles = await get("/api/v1/deidentify/profiles") ?? [];
    const open = new AbortController(), nextSignal = successive(open.signal);
    const chosen = select(profiles.map((p) => [p.name, p.name]));
    const effect = h("div", { "aria-live": "polite" });
    const show = () => fill(effect, preview(uid, profiles[chosen.selectedIndex], nextSignal()));
    chosen.addEventListener("change", show);
    show();
    showDialog({ title: t("Download de-identified"), wide: true, content: [field(t("Profile"), chosen), effect] })
      .addEventListener("close", () => open.abort());
  }, { icon: "download" });
}

/**
 * @param {string} uid
 * @param {Profile} profile
 * @param {AbortSignal} signal
 * @returns {Content}
 */
function preview(uid, profile, signal) {
  const request = { path: { uid }, query: { profile: profile.name } };
  return load(signal, (options) => Promise.all([
    get("/api/v1/studies/{uid}/held-back", { ...options, ...request }), get("/api/v1/studies/{uid}/pseudonym", { ...options, ...request }),
  ]), ([{ instances, held_back }, { pseudonym }]) => {
    const held = held_back ?? [], leaving = instances - held.length;
    return [
      facts([
        [t("Pseudonym"), h("span", { class: "mono" }, pseudonym)], [t("Retains"), retained(profile)],
        [t("Leaves unchecked"), allowed(profile)], [t("Content"), tn(leaving, "{{count}} object", "{{count}} objects")],
      ]),
      held.length > 0 && heldBack(held),
      leaving > 0 && row(saveLink(t("Download ZIP"), url("/api/v1/studies/{uid}/deidentified",
        { ...request, query: { ...request.query, content: "current" } }), "", "primary")),
    ];
  });
}

/**
 * @param {Schemas["export.Held"][]} held
 * @returns {Content}
 */
function heldBack(held) {
  return banner("warn", tn(held.length, "{{count}} object is held back", "{{count}} objects are held back"),
    table(t("Held-back objects"), held.slice(0, heldShownMax), [
      { title: t("Series", { context: "single" }), cell: (o) => String(o.series_number) },
      { title: t("Instance"), cell: (o) => String(o.instance_number) },
      { title: t("Kind"), cell: (o) => english(o.kind) },
      { title: t("Reason"), cell: (o) => [t("It may identify the patient."), " ", english(sentence(o.reason))] },
    ]),
    held.length > heldShownMax && h("p", null,
      t("These are the first {{max}}. HELDBACK.TXT in the ZIP lists all.", { max: heldShownMax })));
}
