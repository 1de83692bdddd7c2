// Builds elements. A string always becomes a text node, so data can never become markup.

/** @typedef {Node | string | number | null | undefined | false | Child[]} Content */
/** @typedef {Node | string | number | null | undefined | false | unknown[]} Child */

/**
 * Attributes by name. A name such as onclick adds a listener. True sets an empty attribute, and
 * false, null and undefined set none, so give aria-* attributes as strings.
 * @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Attributes
 */

/**
 * Returns a new HTML element.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes | null} [attributes]
 * @param {...Content} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function h(tag, attributes, ...children) {
  return build(document.createElement(tag), attributes, children);
}

/**
 * Returns a new SVG element.
 * @template {keyof SVGElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes | null} [attributes]
 * @param {...Content} children
 * @returns {SVGElementTagNameMap[T]}
 */
export function svg(tag, attributes, ...children) {
  return build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes | null | undefined} attributes
 * @param {Content[]} children
 * @returns {E}
 */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, String(value));
  }
  element.append(...nodes(children));
  return element;
}

/**
 * @param {unknown} content
 * @returns {(Node | string)[]}
 */
function nodes(content) {
  if (Array.isArray(content)) return content.flatMap(nodes);
  if (content === null || content === undefined || content === false) return [];
  return [content instanceof Node ? content : String(content)];
}

const focusable = "a[href], button, input, select, textarea, summary, [tabindex]";

/**
 * Replaces the children of an element. The keyboard focus and the open disclosures move to their
 * counterparts in the new content. A counterpart has the same data-key, or else the same text.
 * @param {Element} element
 * @param {...Content} children
 * @returns {void}
 */
export function fill(element, ...children) {
  const focused = places(element).find(({ item }) => item === document.activeElement)?.key;
  const opened = new Set(places(element).filter(({ item }) => disclosureOf(item)?.open).map(({ key }) => key));
  element.replaceChildren(...nodes(children));
  if (focused === undefined && opened.size === 0) return;
  const now = places(element);
  for (const { item, key } of now) {
    const disclosure = disclosureOf(item);
    if (disclosure && opened.has(key)) disclosure.open = true;
  }
  now.find(({ key }) => key === focused)?.item.focus({ preventScroll: true });
}

/**
 * Lists the controls inside an element, each with a key that survives a new rendering.
 * @param {Element} element
 * @returns {{item: HTMLElement, key: string}[]}
 */
function places(element) {
  /** @type {Map<string, number>} */
  const seen = new Map();
  return [.../** @type {NodeListOf<HTMLElement>} */ (element.querySelectorAll(focusable))].map((item) => {
    const name = item.dataset.key ?? item.getAttribute("aria-label") ?? item.textContent;
    const count = (seen.get(name) ?? 0) + 1;
    seen.set(name, count);
    return { item, key: `${count} ${name}` };
  });
}

/**
 * @param {HTMLElement} item
 * @returns {HTMLDetailsElement | null} the disclosure of which item is the summary
 */
function disclosureOf(item) {
  return item.localName === "summary" ? item.closest("details") : null;
}

let lastID = 0;

/** @returns {string} an element ID that no other element has */
export function newID() {
  return `id-${++lastID}`;
}
