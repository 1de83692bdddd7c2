// Ties the viewer to the visitor's session or shared link, and takes the patient off the screen when
// that ends. Every address derives from this script's own, so any sub-path of a proxy works.

import { ohif } from "./images.js";

export const viewerRoot = new URL(".", import.meta.url);
/** The console, or the page of a shared link. */
export const home = new URL("..", viewerRoot);
export const dicomWeb = new URL("dicom-web", home).href;
export const byLink = /\/share\/[a-z2-7]{16}\/$/.test(home.pathname);

/** What the viewer offers. The node enforces the rights itself. */
export const may = { save: false, download: !byLink };

const checkMillis = 15000;
let checking = false;
/** @type {string | undefined} who opened the viewer */
export let user;
let hadEmergency = false;
/** Whether the user has worked since the last check. Work on loaded images sends no request. */
let worked = false;

/**
 * Clears the page first, because the next page may be slow to come.
 * @param {string | URL} address
 * @returns {void}
 */
function leave(address) {
  document.body.hidden = true;
  location.replace(address);
}

/**
 * @param {string} path
 * @param {boolean} [prolongs] whether the request keeps an idle session alive
 * @returns {Promise<Response>}
 */
function ask(path, prolongs = false) {
  const signal = AbortSignal.timeout(checkMillis);
  return fetch(new URL(path, home), { cache: "no-store", headers: prolongs ? {} : { "Osteon-Background": "1" }, signal });
}

/** @returns {Promise<void>} */
async function checkLink() {
  const response = await ask("link");
  if ([401, 403, 404, 410].includes(response.status)) return leave(home); // that page says why
  if (!response.ok) return;
  may.download = (await response.json()).download;
  document.body.classList.toggle("view-only", !may.download);
}

/** @returns {Promise<boolean>} whether the user's roles cover all open studies, priors included */
async function seesOpenStudies() {
  const named = new URLSearchParams(location.search).getAll("StudyInstanceUIDs").flatMap((list) => list.split(","));
  /** @type {{StudyInstanceUID: string}[]} */
  const loaded = ohif.services?.displaySetService.getActiveDisplaySets() ?? [];
  for (const uid of new Set([...named, ...loaded.map((set) => set.StudyInstanceUID)])) {
    const response = await ask(`dicom-web/studies?StudyInstanceUID=${encodeURIComponent(uid)}`);
    if (!response.ok) throw new Error(`status ${response.status}`);
    if (response.status === 204 || (await response.json()).length === 0) return false;
  }
  return true;
}

/** @returns {Promise<void>} */
async function checkSession() {
  const prolongs = worked;
  worked = false;
  const response = await ask("api/v1/access", prolongs);
  if (!response.ok) return;
  const { actions, name, emergency_until: emergency } = await response.json();
  if (!actions.includes("retrieve")) { // the console comes back after a sign-in
    const to = location.pathname.slice(viewerRoot.pathname.length) + location.search;
    return leave(`${home}#/ohif?${new URLSearchParams({ to })}`);
  }
  user ??= name;
  if (name !== user) return leave(home);
  may.save = actions.includes("store") || actions.includes("annotate");
  if (hadEmergency && !emergency && !(await seesOpenStudies())) return leave(home);
  hadEmergency = Boolean(emergency);
}

/** @returns {Promise<void>} */
export async function checkAccess() {
  if (checking) return;
  checking = true;
  await (byLink ? checkLink() : checkSession()).catch(() => {}); // the next check tries again
  checking = false;
}

/** @returns {void} */
export function watchAccess() {
  checkAccess();
  setInterval(checkAccess, checkMillis);
  for (const input of ["pointerdown", "keydown", "wheel"]) {
    addEventListener(input, () => (worked = true), { capture: true, passive: true });
  }
  document.addEventListener("visibilitychange", () => document.hidden || checkAccess());
  // The Back button can restore a page that has missed a sign-out.
  addEventListener("pagehide", () => (document.body.hidden = true));
  addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
  if (!byLink) new BroadcastChannel("osteon-sign-out").onmessage = () => leave(home);
}

/**
 * @param {string} [study] by default the first open one
 * @returns {string} the address of the page that shows a study in the light viewer
 */
export function studyPage(study = new URLSearchParams(location.search).get("StudyInstanceUIDs")?.split(",")[0]) {
  return byLink ? home.href : `${home}#/studies${study ? `/${encodeURIComponent(study)}` : ""}`;
}
