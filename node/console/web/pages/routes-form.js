// The form that adds or changes a route, with a dry run of its condition.

import { get, post } from "../lib/api.js";
import { formDialog } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { field, group, input, select } from "../lib/form.js";
import { count, dicomDate, number, sentence } from "../lib/format.js";
import { failure } from "../lib/load.js";
import { access } from "../lib/session.js";
import { button, disclosure, note, row, table } from "../lib/ui.js";
import { criteriaEditor } from "./routes-criteria.js";

/** @import {Schemas} from "../lib/api.js" */
/** @import {Content} from "../lib/dom.js" */
/** @import {Route} from "./routes.js" */
/** @import {Lists, Match} from "./routes-criteria.js" */

const commonModalities = ["CR", "CT", "DX", "MG", "MR", "NM", "PT", "US", "XA"];

/**
 * @param {string[]} names
 * @param {string} [current] stays a choice even if it no longer exists, so that saving cannot replace it unseen
 * @returns {[string, string][]}
 */
function choices(names, current) {
  return [...new Set(current ? [...names, current] : names)].toSorted().map((name) => [name, name]);
}

/**
 * @param {Route} [route] the route to change
 * @returns {Promise<boolean>} whether it was saved
 */
export async function editRoute(route) {
  const [aes, profiles, fields, seen] = await Promise.all([
    get("/api/v1/ae"), get("/api/v1/deidentify/profiles"), get("/api/v1/route-fields"),
    get("/api/v1/statistics").catch(() => undefined), // it only suggests values
  ]);
  const titles = (aes ?? []).filter((ae) => !ae.shadowed && (ae.address || ae.dicomweb)).map((ae) => ae.title);
  const name = input({ required: true, maxlength: 64, value: route?.name ?? "", readonly: !!route, placeholder: "chest-ai" });
  /** @type {(groups?: {name: string}[] | null) => string[]} */
  const names = (groups) => (groups ?? []).map((g) => g.name).filter(Boolean);
  const condition = conditionEditor(route, {
    fields: fields ?? [],
    known: {
      modalities: [...commonModalities, ...names(seen?.modalities)], patient_sex: ["F", "M", "O"],
      senders: [...(aes ?? []).map((ae) => ae.title), ...names(seen?.devices)],
      sites: names([{ name: access.site ?? "" }, ...seen?.sites ?? []]), stations: names(seen?.stations),
    },
  });
  const to = select([...choices(titles, route?.to), ["", "A webhook"]], route && (route.to ?? ""));
  const webhook = input({ type: "url", value: route?.webhook ?? "", placeholder: "https://ai.example.org/studies" });
  const webhookField = h("div", null, field("Webhook URL", webhook, "Its host must be allowed first."));
  const showWebhook = () => {
    webhook.required = to.value === "";
    webhook.disabled = webhookField.hidden = !webhook.required;
  };
  to.addEventListener("change", showWebhook);
  showWebhook();
  const profile = select([["", "No, send as it is"], ...choices((profiles ?? []).map((p) => p.name), route?.profile)], route?.profile ?? "");
  return formDialog({
    title: route ? `Route ${route.name}` : "Add a route", verb: "Save", wide: true,
    content: [
      field("Name", name),
      condition.element,
      field("Destination", to), webhookField, field("De-identify", profile),
    ],
    submit: async () => {
      const request = { name: name.value, ...condition.read(), to: to.value, webhook: to.value ? "" : webhook.value, profile: profile.value };
      if (!route) return post("/api/v1/routes", request);
      const path = { name: route.name };
      const save = () => post("/api/v1/routes/{name}", request, { path });
      const { widening } = await post("/api/v1/dry-run/routes/{name}", request, { path });
      if (!widening?.warning) return save();
      return formDialog({ title: "This change lets more out", content: note(widening.warning), verb: "Save the change", danger: true, submit: save });
    },
  });
}

/**
 * Edits a condition with lists or in CEL. The form that is in view is the one that counts.
 * @param {Route | undefined} route
 * @param {Lists} lists
 * @returns {{element: HTMLElement, read: () => {when: string} | {match: Match}}}
 */
function conditionEditor(route, lists) {
  const criteria = criteriaEditor(route?.match, lists);
  /** @type {HTMLTextAreaElement} */
  const text = h("textarea", {
    class: "mono", rows: 3, required: true, spellcheck: "false", autocapitalize: "off",
    placeholder: '"CT" in modalities && description.matches("(?i)chest")',
  }, route?.when);
  const element = h("div", { class: "stack tight" });
  const read = () => (element.contains(text) ? { when: text.value } : { match: criteria.read() });
  const result = h("div", { class: "stack tight", "aria-live": "polite" });
  /** @type {(label: string, act: () => Promise<Content | void>) => HTMLElement} */
  const action = (label, act) => button(label, async () => fill(result, await act().catch(failure) ?? null), { kind: "small" });
  const dryRun = action("Try on past studies", () => post("/api/v1/route-tests", read()).then(reportView));
  let translated = JSON.stringify(criteria.read());
  const translate = async () => {
    const match = criteria.read();
    if (JSON.stringify(match) !== translated) { // unchanged lists must not replace typed CEL
      // A dry run of a day without studies translates, and puts no patient into the audit log.
      text.value = (await post("/api/v1/route-tests", { match, date: "19000102", limit: 1 })).when ?? "";
      translated = JSON.stringify(match);
    }
    showCEL();
  };
  /** @type {() => void} */
  const showLists = () => fill(element,
    group("Condition", criteria.element), row(dryRun, action("Edit as CEL", translate)), result);
  const showCEL = () => fill(element,
    field("Condition", text, "In CEL, the Common Expression Language. Write true for every study."),
    disclosure("Fields for conditions", table("Fields", lists.fields, [
      { title: "Field", class: "mono", cell: (f) => f.name }, { title: "Type", cell: (f) => f.type }, { title: "Meaning", cell: (f) => f.meaning },
    ])),
    row(dryRun, action("Use lists instead", async () => showLists())), result);
  if (route && !route.match) showCEL();
  else showLists();
  return { element, read };
}

/**
 * @param {Schemas["route.Report"]} report
 * @returns {Content}
 */
export function reportView({ tested, matched, failed, more, studies }) {
  return [
    h("p", null, `Matches: ${number(matched)} of ${more ? "the newest " : ""}${count(tested, "study")}.`,
      failed > 0 && ` The condition failed for ${number(failed)}.`),
    !!studies?.length && table("Studies of the dry run", studies, [
      { title: "Date", cell: (s) => dicomDate(s.date) },
      { title: "Patient ID", cell: (s) => s.patient_id },
      { title: "Modalities", cell: (s) => s.modalities?.join(", ") },
      { title: "Description", cell: (s) => s.description },
      failed > 0 && { title: "Failure", cell: (s) => s.error && sentence(s.error) },
    ]),
    note("Nothing was sent."),
  ];
}
