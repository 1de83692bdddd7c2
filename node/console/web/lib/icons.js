// The console's icons, as outlines on a grid of 24.

import { svg } from "./dom.js";

const ring = "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18";
const shield = "M12 3 4.5 6v6c0 4.5 3 7.5 7.5 9 4.5-1.5 7.5-4.5 7.5-9V6z";

const outlines = {
  good: `${ring}M8 12.5l3 3 5-6`,
  warn: "M12 4 2.5 20h19zM12 10v4.5M12 17.3v.2",
  bad: `${ring}M9 9l6 6M15 9l-6 6`,
  info: `${ring}M12 11v5.5M12 7.7v.2`,
  neutral: `${ring}M8.5 12h7`,
  shield: `${shield}M9 12l2.3 2.3L15 10`,
  search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.5 15.5 20 20",
  image: "M4 5h16v14H4zM4 16l5-5 4 4 2-2 5 5M15.5 9v.2",
  document: "M6 3h8l4 4v14H6zM14 3v4h4M9 12h6M9 16h6",
  calendar: "M4 6h16v14H4zM4 10h16M8 3v4M16 3v4",
  checklist: "M4 7l2 2 3-4M4 16l2 2 3-4M13 7h7M13 16h7",
  edit: "M4 20l1-4L16 5l3 3L8 19zM14 7l3 3",
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  pie: `${ring}M12 3v9h9`,
  pulse: "M3 12h4l3-7 4 14 3-7h4",
  server: "M4 4h16v7H4zM4 13h16v7H4zM7.5 7.5h.2M7.5 16.5h.2",
  disk: "M5 6c0-4 14-4 14 0s-14 4-14 0v12c0 4 14 4 14 0V6M5 12c0 4 14 4 14 0",
  clock: `${ring}M12 7v5l3 2`,
  target: `${ring}M12 8a4 4 0 1 0 0 8 4 4 0 0 0 0-8`,
  box: "M3 5h18v4H3zM5 9v11h14V9M10 13h4",
  plug: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
  hourglass: "M6 3h12M6 21h12M7 3c0 7 10 11 10 18M17 3c0 7-10 11-10 18",
  person: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4.5 20c1-7 14-7 15 0",
  eye: "M2.5 12C7 3.5 17 3.5 21.5 12 17 20.5 7 20.5 2.5 12M12 9.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5",
  menu: "M4 7h16M4 12h16M4 17h16",
  theme: `${ring}M12 3v18M12 8l5-3M12 13l8-5M12 18l9-5`,
  plus: "M12 5v14M5 12h14",
  download: "M12 4v11M7 11l5 5 5-5M5 20h14",
  upload: "M12 15V4M7 8l5-5 5 5M5 20h14",
  external: "M14 4h6v6M20 4l-9 9M18 14v6H4V6h6",
  link: "M10 14l4-4M11 7l1.5-1.5a4.2 4.2 0 0 1 6 6L17 13M13 17l-1.5 1.5a4.2 4.2 0 0 1-6-6L7 11",
  play: "M7 5v14l12-7z",
  pause: "M8 5v14M16 5v14",
  undo: "M8 5 4 9l4 4M4 9h10a5.5 5.5 0 0 1 0 11h-3",
};

/** @typedef {keyof typeof outlines} IconName */

/**
 * @param {IconName} name
 * @returns {SVGSVGElement} an icon that screen readers pass over
 */
export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: outlines[name] }));
}
