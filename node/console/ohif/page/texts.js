// Gives OHIF the console's language. OHIF's own German and Spanish lack most of its main screen, so
// the console's catalogue fills those gaps.

import { t, translated } from "./language.js";

/** @returns {Record<string, Record<string, string>>} by OHIF's namespace and key */
const mainScreen = () => ({
  SidePanel: { Studies: t("Studies"), Measurements: t("Measurements") },
  Buttons: { Capture: t("Screenshot") },
  ToolbarLayoutSelector: { "Change layout": t("Change layout") },
  MeasurementTable: {
    Measurements: t("Measurements"),
    "No tracked measurements": t("No tracked measurements"),
    "Track measurements for this series?": t("Track measurements for this series?"),
    Yes: t("Yes"),
    No: t("No"),
    "No, do not ask again": t("No, do not ask again"),
    Save: t("Save"),
  },
  InvestigationalUseDialog: {
    "Learn more about OHIF Viewer": t("Learn more about OHIF Viewer"),
    "Confirm and hide": t("Confirm and hide"),
  },
});

/**
 * @param {any} i18n OHIF's instance of i18next
 * @returns {Promise<void>}
 */
export async function useLanguage(i18n) {
  if (!i18n) throw new Error("This build has an outdated copy of OHIF. Run make ohif, and build again.");
  await translated;
  const { lang } = document.documentElement;
  for (const [namespace, texts] of Object.entries(lang === "en" ? {} : mainScreen())) {
    i18n.addResourceBundle(lang, namespace, texts, true, false); // OHIF's own texts stay
  }
  await i18n.changeLanguage(lang);
}
