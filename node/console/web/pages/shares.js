// Lists share links, and revokes them.

import { remove, send } from "../lib/api.js";
import { confirmChange } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { ago, count, moment, sentence } from "../lib/format.js";
import { load } from "../lib/load.js";
import { href, studyHref } from "../lib/route.js";
import { may } from "../lib/session.js";
import { button, empty, facts, linkButton, note, pageHeader, table, tabs, toast } from "../lib/ui.js";
import { inServerPages, nameOf, studyLabel } from "./curation/shared.js";
import { editLetterhead } from "./share/letterhead.js";
import { stateBadge, uploadLinkButton, uploadLinks } from "./share/uploadlinks.js";
import { text } from "./study/dicomweb.js";
import { contents } from "./leaving.js";

/** @import {Answer} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Dataset} from "./study/dicomweb.js" */

/** @typedef {Answer<"/api/v1/shares/{id}", "delete">} Link */
/** @typedef {Map<string, Dataset>} Studies */

/** @type {import("../pages.js").Render} */
export default function render({ query, signal }) {
  const study = query.get("study");
  const whose = may("admin") ? "Everybody's links" : "Your links";
  const uploads = query.get("tab") === "uploads" && uploadLinks(signal);
  const purpose = uploads ? "An upload link takes files, which then wait for a curator under Import."
    : "A link opens its studies without an account, until it expires or is revoked.";
  return [
    pageHeader("Shares", {
      lead: `${whose}${study ? " to one study" : ""}. ${purpose}`,
      actions: [
        study && linkButton("Show all links", href("/shares")),
        uploads && uploadLinkButton(uploads.reload),
        may("admin") && button("Letterhead…", editLetterhead, { icon: "edit" }),
      ],
    }),
    tabs([
      { label: "Links to studies", href: href("/shares"), current: !uploads },
      { label: "Upload links", href: href("/shares", { tab: "uploads" }), current: Boolean(uploads) },
    ]),
    uploads || inServerPages(signal, "/api/v1/shares",
      (/** @type {Link[]} */ page, reload) =>
        load(signal, (options) => firstStudies(page, options), (studies) => linkTable(page, studies, reload)),
      empty("There are no links", "To create a link, open a study and choose Share."), { study }),
  ];
}

/**
 * @param {Link[]} links
 * @param {import("../lib/load.js").Fetching} options
 * @returns {Promise<Studies>} the first study of each link, if the user can find it
 */
async function firstStudies(links, options) {
  const uids = [...new Set(links.flatMap((link) => link.studies?.[0] ?? []))];
  if (uids.length === 0) return new Map();
  const response = await send("GET", "/dicom-web/studies", null, {
    ...options,
    query: { StudyInstanceUID: uids.join(","), includefield: "StudyDescription" },
    headers: { Accept: "application/dicom+json" },
  });
  /** @type {Dataset[]} */
  const found = response.status === 204 ? [] : await response.json();
  return new Map(found.map((study) => [text(study, "0020000D"), study]));
}

/**
 * @param {Link} link
 * @param {Studies} studies
 * @returns {Content}
 */
function studyCell(link, studies) {
  const [uid, ...others] = link.studies ?? [];
  const study = studies.get(uid);
  return [
    study ? [
      h("a", { href: studyHref(uid) }, nameOf(text(study, "00100010"))),
      note(studyLabel({ description: text(study, "00081030"), date: text(study, "00080020") })),
    ] : h("span", { class: "muted" }, "A study that no search finds"),
    others.length > 0 && note(`and ${count(others.length, "other study")}`),
  ];
}

/**
 * @param {Link} link
 * @returns {string}
 */
function terms(link) {
  const content = link.content !== "final" && contents.find(([value]) => value === link.content)?.[1];
  return [link.download ? "Download" : "View only", content, link.has_pin && "PIN", link.profile && `De-identified (${link.profile})`]
    .filter(Boolean).join(" · ");
}

/**
 * @param {Link[]} links
 * @param {Studies} studies
 * @param {() => unknown} reload
 * @returns {HTMLElement}
 */
function linkTable(links, studies, reload) {
  return table("Links", links, [
    { title: "Study", class: "wraps", cell: (link) => studyCell(link, studies) },
    { title: "For", class: "wraps", cell: (link) => [link.note, note(terms(link))] },
    { title: "Created", cell: (link) => [h("div", { class: "nowrap" }, moment(link.created)), note(link.creator)] },
    { title: "State", class: "wraps", cell: (link) => [
      stateBadge(link.state),
      link.state === "active" && note(`until ${moment(link.expires)}`),
      link.suspended_why && note(sentence(link.suspended_why)),
      link.state === "expired" && note(moment(link.expires)),
    ] },
    { title: "Opened", cell: (link) => (link.opened ? [count(link.opened, "time"), note(ago(link.last_opened))] : "Never") },
    { title: "Revoke", hideTitle: true, class: "end", cell: (link) => ["active", "locked", "suspended"].includes(link.state)
      && button("Revoke…", () => revoke(link, studies, reload), { kind: "small danger", name: `Revoke the link ${link.id}` }) },
  ]);
}

/**
 * @param {Link} link
 * @param {Studies} studies
 * @param {() => unknown} reload
 * @returns {Promise<void>}
 */
async function revoke(link, studies, reload) {
  const done = await confirmChange({
    title: "Revoke this link?",
    verb: "Revoke",
    effect: () => ({ content: [
      facts([["Study", studyCell(link, studies)], ["For", link.note], ["Created", moment(link.created)]]),
      h("p", null, "The link stops working at every node, also where it is open now. The recipient keeps what was already saved."),
    ] }),
    apply: (reason) => remove("/api/v1/shares/{id}", { path: { id: link.id }, reason }),
  });
  if (!done) return;
  toast("The link is revoked.");
  await reload();
}
