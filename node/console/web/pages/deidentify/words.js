// Describes de-identification profiles.

/** @import {Schemas} from "../../lib/api.js" */

/** @typedef {Schemas["deid.Profile"]} Profile */

/** @type {[option: string, label: string][]} */
export const dateOptions = [["retain-modified-dates", "Shifted dates with times of day"], ["retain-full-dates", "Real dates"]];

/** @type {[option: string, label: string][]} */
export const otherOptions = [
  ["retain-patient-characteristics", "Age, sex, size and weight"],
  ["retain-device-identity", "Identity of the device"],
  ["retain-institution-identity", "Identity of the institution"],
  ["retain-safe-private", "Private attributes that are known to be safe"],
  ["retain-uids", "Original UIDs"],
];

/** @type {[kind: string, label: string][]} */
export const allowances = [["pixels", "Images that may show text or a face"], ["documents", "Embedded documents"]];

const labels = new Map([...dateOptions, ...otherOptions, ...allowances]);

/** @type {(words?: string[] | null) => string} */
const listed = (words) => words?.map((word) => labels.get(word) ?? word).join("; ") || "Nothing";

/** @type {(profile: Profile) => string} */
export const retained = (profile) => profile.options?.length ? listed(profile.options) : "No options";

/** @type {(profile: Profile) => string} */
export const allowed = (profile) => listed(profile.allow);
