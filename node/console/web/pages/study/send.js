// The button that queues a study for another system.

import { get, post } from "../../lib/api.js";
import { formDialog, showDialog } from "../../lib/dialog.js";
import { field, select } from "../../lib/form.js";
import { href } from "../../lib/route.js";
import { may } from "../../lib/session.js";
import { button, empty, facts, linkButton, toast } from "../../lib/ui.js";

/**
 * @param {string} study the study's UID
 * @param {[string, string][]} about says in words which study it is
 * @returns {HTMLElement | false} false if the user may not send
 */
export function sendButton(study, about) {
  return may("send") && button("Send…", () => send(study, about), { icon: "upload" });
}

/**
 * @param {string} study
 * @param {[string, string][]} about
 * @returns {Promise<void>}
 */
async function send(study, about) {
  const title = "Send to another system";
  const { destinations, profiles } = await get("/api/v1/sends/choices");
  if (!destinations?.length) {
    showDialog({ title, content: empty("No destination is registered", "An admin registers it as a device with an address or a DICOMweb URL.") });
    return;
  }
  // Nothing is chosen at first, so that a hasty click sends the study nowhere.
  const to = select([["", "Choose…"]], "", { required: true });
  to.append(...destinations.map((each) => new Option(each.protocol === "dicomweb" ? `${each.title} (DICOMweb)` : each.title, each.title)));
  const identity = select([["", "Sent as it is"]], "");
  identity.append(...(profiles ?? []).map((name) => new Option(`Removed (profile ${name})`, name)));
  await formDialog({
    title,
    verb: "Send",
    content: [
      facts(about),
      field("Destination", to),
      field("Patient's identity", identity, "Removing it holds back files that may show the identity in an image or a document."),
    ],
    submit: async () => {
      await post("/api/v1/sends", { studies: [study], to: to.value, profile: identity.value });
      toast(`The study is queued for ${to.value}.`, "good", linkButton("Show progress", href("/sends", { study }), { kind: "small" }));
    },
  });
}
