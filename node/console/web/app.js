// Starts the console: finds out who the user is, draws the menu, and shows the page that the URL names.

import { post, sessionEnded } from "./lib/api.js";
import { languageChooser } from "./lib/chooser.js";
import { fill, h } from "./lib/dom.js";
import { icon } from "./lib/icons.js";
import { language, t, useLanguage } from "./lib/language.js";
import { failure, loading } from "./lib/load.js";
import { arrive, here, href, match, resumePlace } from "./lib/route.js";
import { access, accessChanged, may, refreshAccess } from "./lib/session.js";
import { button, empty, linkButton, note, pageHeader, row } from "./lib/ui.js";
import { pages } from "./pages.js";

/** @import {Page, Render} from "./pages.js" */

// The console asks this often whether the session still holds, so that an unattended screen stops
// showing patients when its session ends.
const sessionCheckMillis = 30000;
// A longer menu would not fit a laptop's window, so it shows one group at a time.
const unfoldedPagesMax = 10;
const themeKey = "osteon-theme";

const app = /** @type {HTMLElement} */ (document.getElementById("app"));
const main = h("main", { tabindex: -1 });
const sidebar = h("aside", { class: "sidebar", "aria-label": t("Menu") });
// Tells the browser's other tabs of a sign-out. OHIF's tabs listen too.
const signOuts = new BroadcastChannel("osteon-sign-out");
let leaving = new AbortController();

/** @returns {Page[]} */
function permittedPages() {
  return pages.filter((page) => page.action === "" || may(page.action) || may(page.orAction ?? ""));
}

/** @returns {void} */
function drawFrame() {
  useLanguage("user");
  document.getElementById("toasts")?.replaceChildren();
  if (!access.caller) {
    fill(app, main);
  } else {
    const skip = button(t("Skip to the page"), () => main.focus(), { kind: "skip" });
    fill(sidebar, h("div", { class: "sidebar-body" }, skip, brand(), h("div", { class: "menu" }, menu(), menuFoot())));
    fill(app, h("div", { class: "frame" }, sidebar, main));
  }
  showPage();
}

/** @returns {HTMLElement} */
function brand() {
  const toggle = button(t("Menu"), () => setMenuOpen(!sidebar.classList.contains("open")), { icon: "menu", kind: "small" });
  return h("div", { class: "brand" }, h("img", { src: "console/icon.svg", alt: "", width: 26, height: 26 }), "Osteon", toggle);
}

/**
 * Opens or closes the menu of a narrow screen.
 * @param {boolean} open
 * @returns {void}
 */
function setMenuOpen(open) {
  sidebar.classList.toggle("open", open);
  sidebar.querySelector(".brand button")?.setAttribute("aria-expanded", String(open));
}

/** @returns {HTMLElement} */
function menu() {
  const listed = permittedPages().filter((page) => page.group);
  const groups = [...new Set(listed.map((page) => page.group))];
  const folds = listed.length > unfoldedPagesMax;
  return h("nav", { "aria-label": t("Pages") }, groups.map((group) => h(folds ? "details" : "div", { name: folds && "menu" },
    h(folds ? "summary" : "p", { class: "menu-title" }, group),
    h("ul", null, listed.filter((page) => page.group === group).map((page) => h("li", null,
      h("a", { href: href(page.path), lang: !page.translated && "en" }, page.icon && icon(page.icon), page.title)))))));
}

/** @returns {HTMLElement} */
function menuFoot() {
  const anonymous = access.demo ? t("Demo, no sign-in") : t("Not signed in");
  return h("div", { class: "menu-foot stack tight" },
    h("div", null,
      h("a", { href: href("/account") }, access.caller === "anonymous" ? anonymous : access.name),
      note(t("Node {{node}}, site {{site}}", { node: access.node, site: access.site }))),
    row(access.caller === "person" && button(t("Sign out"), signOut, { kind: "small" }),
      button(null, switchTheme, { kind: "small", icon: "theme", name: t("Switch between light and dark") })),
    languageChooser());
}

/** @returns {Promise<void>} */
async function signOut() {
  await post("/api/v1/logout", null);
  signOuts.postMessage(null);
  startOver();
}

/** @returns {void} */
function startOver() {
  document.body.hidden = true; // the node may be slow to send the next page
  location.replace(location.pathname); // the next user must not land on this user's patient
}

/** @returns {void} */
function switchTheme() {
  const { dataset } = document.documentElement;
  const dark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = dark ? "light" : "dark";
  localStorage.setItem(themeKey, dataset.theme);
}

/** @returns {Promise<void>} */
async function showPage() {
  speak("user");
  leaving.abort();
  leaving = new AbortController();
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  if (here().path === "/welcome") return render({ title: "Create the first admin", module: "welcome" }, {});
  if (!access.caller) return render({ title: t("Sign in"), module: "signin", translated: true }, {});
  if (here().path === "/") history.replaceState(null, "", href(permittedPages()[0].path));
  const { path } = here();
  const page = pages.find((candidate) => match(candidate.path, path));
  setMenuOpen(false);
  for (const link of sidebar.querySelectorAll("a")) {
    link.ariaCurrent = page && link.hash === href(page.under ?? page.path) ? "page" : null;
    if (link.ariaCurrent) link.closest("details")?.setAttribute("open", "");
  }
  if (!page) return explain(t("Page not found"), t("The console has no page at this address."));
  if (!permittedPages().includes(page)) {
    return explain(t("Not allowed"), access.caller === "anonymous"
      ? t("This page needs a sign-in. Create the first user on a node with: osteon user add NAME --role admin")
      : t("Your role does not include this page. Ask an admin if you need it."));
  }
  return render(page, match(page.path, path) ?? {});
}

/**
 * @param {string} title
 * @param {string} advice
 * @returns {void}
 */
function explain(title, advice) {
  document.title = `${title} · Osteon`;
  fill(main, pageHeader(title), empty(t("There is nothing to show"), advice, linkButton(t("Go to the first page"), href("/"))));
}

/**
 * @param {"en" | "user"} which the language of the page; the menu keeps the user's
 * @returns {void}
 */
function speak(which) {
  useLanguage(which);
  main.lang = language;
}

/**
 * @param {Pick<Page, "title" | "module" | "translated">} page
 * @param {Record<string, string>} params
 * @returns {Promise<void>}
 */
async function render({ title, module, translated }, params) {
  const { signal } = leaving;
  document.title = `${title} · Osteon`;
  main.replaceChildren(loading());
  try {
    /** @type {{default: Render}} */
    // eslint-disable-next-line no-unsanitized/method -- the name comes from the table of pages
    const loaded = await import(`./pages/${module}.js`);
    if (signal.aborted) return;
    if (!translated) speak("en"); // only now, since translated pages share modules with this one
    arrive();
    main.replaceChildren(h("div", { class: "stack" }, loaded.default({ params, query: here().query, signal })));
    scrollTo(0, 0);
    (/** @type {HTMLElement | null} */ (main.querySelector("[autofocus]")) ?? main).focus({ preventScroll: true });
  } catch (error) {
    if (!signal.aborted) fill(main, h("div", { class: "stack" }, pageHeader(title), failure(error, () => location.reload())));
  }
}

/** @returns {void} */
function checkSession() {
  refreshAccess().catch(() => {}); // the page's own requests report a node that does not answer
}

document.documentElement.dataset.theme = localStorage.getItem(themeKey) ?? "";
resumePlace();
addEventListener(accessChanged, drawFrame);
addEventListener(sessionEnded, checkSession);
addEventListener("hashchange", showPage);
signOuts.addEventListener("message", startOver);
document.addEventListener("visibilitychange", () => document.hidden || checkSession());
// The Back button can restore a page that has missed a sign-out.
addEventListener("pagehide", () => (document.body.hidden = true));
addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
setInterval(checkSession, sessionCheckMillis);
refreshAccess().catch((error) => fill(app, h("main", { class: "empty" }, failure(error, () => location.reload()))));
