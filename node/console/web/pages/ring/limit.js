// The limit on a site's background traffic.

import { post } from "../../lib/api.js";
import { formDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { field, input } from "../../lib/form.js";
import { toast } from "../../lib/ui.js";

/** @import {Schemas} from "../../lib/api.js" */

/** @typedef {Schemas["admin.SiteLimit"]} Limit */

/**
 * @param {Limit} limit
 * @returns {string} its rate in Mbit/s
 */
function mbit(limit) {
  return String((limit.rate * 8) / 1e6);
}

/**
 * @param {Limit | undefined} limit
 * @returns {string} empty if there is no limit
 */
export function describeLimit(limit) {
  if (!limit?.rate) return "";
  const zone = limit.timezone ?? "each machine's time zone, because the site has none";
  const hours = limit.hours ? ` during ${limit.hours} (${zone})` : "";
  return `Background traffic is limited to ${mbit(limit)} Mbit/s${hours}.`;
}

/**
 * @param {string} site
 * @param {Limit | undefined} limit
 * @returns {Promise<void>}
 */
export async function limitSite(site, limit) {
  const rate = input({ value: limit?.rate ? mbit(limit) : "", inputmode: "decimal" });
  const hours = input({ value: limit?.hours ?? "" });
  await formDialog({
    title: `Limit the background traffic of site ${site}`,
    verb: "Save",
    content: [
      h("p", null, "Sealing, repair, migrations and bulk readers share this limit. Scanners and viewers never wait for it."),
      field("Limit in Mbit/s", rate, "It holds in each direction. Leave it empty for no limit."),
      field("Hours", hours, "Such as 7-19, in the site's time zone. Leave it empty for the whole day."),
    ],
    submit: async () => {
      const typed = rate.value.trim();
      const request = { rate: /\d$/.test(typed) ? `${typed} Mbit` : typed || "none", hours: hours.value };
      const saved = await post("/api/v1/sites/{site}/limit", request, { path: { site } });
      toast(describeLimit(saved) || `Site ${site} has no limit.`);
    },
  });
}
