// The page of the de-identification profiles.

import { get } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { load } from "../lib/load.js";
import { button, note, pageHeader, row, table } from "../lib/ui.js";
import { twoLines } from "./config-parts.js";
import { editProfile, removeProfile } from "./deidentify/form.js";
import { allowed, retained } from "./deidentify/words.js";

/** @import {Content} from "../lib/dom.js" */
/** @import {Visit} from "../lib/route.js" */
/** @import {Profile} from "./deidentify/words.js" */

/**
 * @param {Visit} visit
 * @returns {Content}
 */
export default function render({ signal }) {
  const region = load(signal, (options) => get("/api/v1/deidentify/profiles", options), (profiles, reload) => [
    table("Profiles", profiles ?? [], [
      { title: "Name", cell: (p) => twoLines(h("strong", null, p.name), p.name === "basic" ? "Built in" : "") },
      { title: "Retains", cell: retained },
      { title: "Exceptions", cell: (p) => p.exceptions?.length ? count(p.exceptions.length, "attribute") : "None" },
      { title: "Masks", cell: (p) => p.masks?.length ? count(p.masks.length, "mask") : "None" },
      { title: "Leaves unchecked", cell: allowed },
      { title: "Actions", hideTitle: true, class: "end", cell: (p) => p.name !== "basic" && actions(p, reload) },
    ]),
    note("Each profile gives patients its own pseudonyms and UIDs. Add one for each project or recipient, ",
      "so that they cannot match their data by these."),
  ]);
  return [
    pageHeader("De-identification", {
      lead: "A profile says what is kept when a study is downloaded, shared, sent or routed without the patient's identity.",
      actions: button("Add a profile", async () => await editProfile() && region.reload(), { kind: "primary", icon: "plus" }),
    }),
    region,
  ];
}

/**
 * @param {Profile} profile
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function actions(profile, reload) {
  return row(
    button("Edit", async () => await editProfile(profile) && reload(), { kind: "small", name: `Edit ${profile.name}` }),
    button("Remove", async () => await removeProfile(profile) && reload(), { kind: "small danger", name: `Remove ${profile.name}` }));
}
