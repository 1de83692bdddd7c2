// Formats values for people. Dates name their month, so that no reader takes it for the day.

const numbers = new Intl.NumberFormat("en");
const months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/**
 * @param {number} n
 * @returns {string} such as 12,345
 */
export function number(n) {
  return numbers.format(n);
}

/**
 * @param {number} n
 * @param {string} one
 * @param {string} [many]
 * @returns {string} such as "1 study" or "2 studies"
 */
export function count(n, one, many = one.replace(/([^aeiou])y$/, "$1ie") + "s") {
  return `${number(n)} ${n === 1 ? one : many}`;
}

/**
 * @param {number} n
 * @returns {string} such as 1.5 GB, in powers of 1,000
 */
export function bytes(n) {
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  let unit = 0;
  for (; Math.abs(n) >= 999.5 && unit < units.length - 1; unit++) n /= 1000;
  return `${n.toFixed(unit > 0 && Math.abs(n) < 9.95 ? 1 : 0)} ${units[unit]}`;
}

/**
 * @param {number} seconds
 * @returns {string} such as "3 minutes"
 */
export function duration(seconds) {
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  if (seconds < 90) return count(Math.round(seconds), "second");
  if (seconds < 90 * 60) return count(Math.round(seconds / 60), "minute");
  if (seconds < 48 * 3600) return count(Math.round(seconds / 3600), "hour");
  if (seconds < 730 * 86400) return count(Math.round(seconds / 86400), "day");
  return count(Math.round(seconds / (365.25 * 86400)), "year");
}

/**
 * @param {string | number | Date | null | undefined} time
 * @returns {Date | null} null for a missing time, and for Go's zero time
 */
export function toDate(time) {
  const date = new Date(time ?? NaN);
  return date.getTime() > 0 ? date : null;
}

/**
 * @param {string | number | Date | null | undefined} time
 * @returns {string} such as "31 Jan 2024" in the browser's time zone, or ""
 */
export function day(time) {
  const d = toDate(time);
  return d ? `${d.getDate()} ${months[d.getMonth()]} ${d.getFullYear()}` : "";
}

/**
 * @param {string | number | Date | null | undefined} time
 * @returns {string} such as "31 Jan 2024, 14:05" in the browser's time zone, or ""
 */
export function moment(time) {
  const d = toDate(time);
  return d ? `${day(d)}, ${d.toTimeString().slice(0, "14:05".length)}` : "";
}

/**
 * @param {string | number | Date | null | undefined} time
 * @returns {string} such as "3 minutes ago" or "in 2 days", or ""
 */
export function ago(time) {
  const d = toDate(time);
  if (!d) return "";
  const seconds = (Date.now() - d.getTime()) / 1000;
  if (Math.abs(seconds) < 60) return "just now";
  return seconds > 0 ? `${duration(seconds)} ago` : `in ${duration(-seconds)}`;
}

/** @returns {string} today in the browser's time zone, as YYYY-MM-DD */
export function today() {
  const now = new Date();
  return new Date(now.getTime() - now.getTimezoneOffset() * 60000).toISOString().split("T")[0];
}

/**
 * @param {string | undefined} da a DICOM date
 * @returns {string} such as "31 Jan 2024"; a malformed date stays as it is
 */
export function dicomDate(da = "") {
  const [, year, month, date] = /^(\d{4})[.-]?(0[1-9]|1[0-2])[.-]?(\d\d)$/.exec(da.trim()) ?? [];
  return year ? `${Number(date)} ${months[Number(month) - 1]} ${year}` : da;
}

/**
 * @param {string | undefined} tm a DICOM time
 * @returns {string} such as 14:05; a malformed time stays as it is
 */
export function dicomTime(tm = "") {
  const [, hour, minute] = /^(\d\d):?(\d\d)/.exec(tm) ?? [];
  return hour ? `${hour}:${minute}` : tm;
}

/**
 * @param {string | undefined} pn a DICOM person name
 * @returns {string} such as "Doe, Jane"; other spellings of the name follow in brackets
 */
export function personName(pn = "") {
  const [first = "", ...others] = pn.split("=").map((group) => {
    const [family, given, middle, prefix, suffix] = group.split("^").map((part) => part.trim());
    return [family, [prefix, given, middle].filter(Boolean).join(" "), suffix].filter(Boolean).join(", ");
  }).filter(Boolean);
  return others.length > 0 ? `${first} (${others.join("; ")})` : first;
}

/**
 * @param {string[]} items
 * @returns {string} such as "a, b and c"
 */
export function list(items) {
  return new Intl.ListFormat("en-GB").format(items);
}

/**
 * @param {string} text a message of the node
 * @returns {string} the message with a capital and a full stop
 */
export function sentence(text) {
  const startsWithWord = /^[a-z]+[ :,]/.test(text) && !text.startsWith("osteon ");
  return (startsWithWord ? text[0].toUpperCase() + text.slice(1) : text) + (/[.?!]$|^$/.test(text) ? "" : ".");
}
