// Warns of a study that is in question or incomplete.

import { h } from "../../lib/dom.js";
import { number } from "../../lib/format.js";
import { t, tn } from "../../lib/language.js";
import { href } from "../../lib/route.js";
import { may } from "../../lib/session.js";
import { banner } from "../../lib/ui.js";

/**
 * @param {string} title
 * @param {string} [text]
 * @returns {HTMLElement} a warning that ends with the user's next step
 */
export function cautionBanner(title, text) {
  return banner("warn", title, h("p", null, text, " ",
    may("curate") ? h("a", { href: href("/qc") }, t("Answer the open question.")) : t("Ask a curator.")));
}

/**
 * Says why a study is, or may be, only a part. A finished study gets no warning.
 * @param {{size: number, modality: string}[]} series
 * @param {{missing: number, incomplete: boolean, unheard: boolean, stale: boolean}} is
 * @returns {import("../../lib/dom.js").Content}
 */
export function partBanners(series, is) {
  return [
    missingBanner(series, is.missing),
    is.incomplete && banner("warn", t("This study is incomplete"),
      h("p", null, t("The old archive did not send all of its images. Reload the page to try again."))),
    is.unheard && banner("warn", t("A part of the archive does not answer. The newest images of this study may be missing.")),
    is.stale && staleBanner(),
  ];
}

/** @returns {HTMLElement} */
export function staleBanner() {
  return banner("info", t("The archive is not up to date here. Recent changes at other sites may not be shown."));
}

/**
 * @param {{size: number, modality: string}[]} series
 * @param {number} missing the announced images that have not arrived
 * @returns {HTMLElement | false}
 */
function missingBanner(series, missing) {
  const arrived = series.filter(({ modality }) => !["SR", "DOC", "KO", "PR"].includes(modality))
    .reduce((sum, { size }) => sum + size, 0);
  return missing > 0 && banner("warn", t("This study is incomplete"),
    h("p", null, tn(arrived, "{{count}} of {{total}} announced images has arrived.",
      "{{count}} of {{total}} announced images have arrived.", { total: number(arrived + missing) }), " ",
      t("Ask the department to send the study again.")));
}
