// Line icons on a grid of 24 units. An icon decorates: the text beside it carries the meaning.

import { html } from "../lib/html.js";

/** @type {(x: number, y: number, r: number) => string} */
const circle = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
/** @type {(x: number, y: number, width: number, height: number) => string} */
const box = (x, y, width, height) =>
  `M${x + 2} ${y}h${width - 4}q2 0 2 2v${height - 4}q0 2-2 2h${4 - width}q-2 0-2-2` +
  `v${4 - height}q0-2 2-2`;
const RING = circle(12, 12, 9);

/** @type {Record<string, string>} */
const PATHS = {
  overview: "M3 12h4l3-8 4 16 3-8h4",
  nodes: `${box(3, 4, 18, 7)}${box(3, 13, 18, 7)}M7 7.5h.01M7 16.5h.01`,
  mirrors: "M12 3v18M8 7v10H2zM16 7v10h6z",
  git: `${circle(6, 5, 2)}${circle(6, 19, 2)}${circle(18, 7, 2)}M6 7v10M18 9c0 6-12 2-12 8`,
  changes: "M4 10a8.5 8.5 0 1 1 .5 5.5M3.5 5v5h5M12.5 8v4.5l3 2",
  topics: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  records: "M9 6h12M9 12h12M9 18h12M4 6h1M4 12h1M4 18h1",
  clients: `${box(3, 4, 18, 12)}M8 20h8M12 16v4`,
  groups: `${circle(9, 8, 3.5)}M2.5 20c0-8 13-8 13 0M16 4.5c4 1 4 6 0 7M18 14.5q3.5 1.5 3.5 5.5`,
  transactions: "M4 8h16l-4-4M20 16H4l4 4",
  schemas: "M9 4C4 4 9 12 4 12c5 0 0 8 5 8M15 4c5 0 0 8 5 8-5 0 0 8-5 8",
  security: "M12 3l8 3v6q0 6-8 9-8-3-8-9V6zM9 12l2 2 4-4",
  connect: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
  plus: "M12 5v14M5 12h14",
  trash: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5",
  edit: "M4 20l1-5L16 4l4 4L9 19zM13 7l4 4",
  copy: `${box(9, 9, 12, 12)}M5 15q-2 0-2-2V5q0-2 2-2h8q2 0 2 2`,
  check: "M5 13l4 4L19 7",
  close: "M6 6l12 12M18 6L6 18",
  search: `${circle(11, 11, 7)}M16 16l5 5`,
  refresh: "M20 14a8 8 0 1 1-1-6l1 1M20 4v5h-5",
  play: "M7 4l13 8-13 8z",
  pause: "M8 5v14M16 5v14",
  stop: box(5, 5, 14, 14),
  download: "M12 4v11M7 11l5 5 5-5M4 20h16",
  send: "M21 3L3 10l7 4 4 7zM10 14L21 3",
  filter: "M3 5h18l-7 8v7l-4-2v-5z",
  pin: "M8 3h8M10 3v6l-4 6h12l-4-6V3M12 15v6",
  scissors: `${circle(6, 6, 3)}${circle(6, 18, 3)}M8 8l12 12M8 16L20 4`,
  balance: "M12 4v16M8 20h8M5 7h14M5 7l-3 7q3 3 6 0zM19 7l-3 7q3 3 6 0z",
  clock: `${RING}M12 7v5l3 2`,
  user: `${circle(12, 8, 4)}M4 21c0-8 16-8 16 0`,
  key: `${circle(8, 16, 4)}M11 13l9-9M16 8l3 3`,
  info: `${RING}M12 11v5M12 8h.01`,
  warn: "M12 3l10 17H2zM12 10v4M12 17h.01",
  bad: "M8 3h8l5 5v8l-5 5H8l-5-5V8zM9 9l6 6M15 9l-6 6",
  ok: `${RING}M8 12l3 3 5-6`,
  left: "M15 6l-6 6 6 6",
  right: "M9 6l6 6-6 6",
  down: "M6 9l6 6 6-6",
  up: "M6 15l6-6 6 6",
  sun: `${circle(12, 12, 4)}M12 2v2M12 20v2M2 12h2M20 12h2M5 5l1 1M18 18l1 1M5 19l1-1M18 6l1-1`,
  moon: "M21 13A9 9 0 1 1 11 3a7 7 0 0 0 10 10",
  menu: "M4 6h16M4 12h16M4 18h16",
  logout: "M10 4H4v16h6M10 12h11M17 8l4 4-4 4",
  jobs: "M3 6l2 2 3-4M3 16l2 2 3-4M12 7h9M12 17h9",
  lock: `${box(5, 11, 14, 10)}M8 11V7a4 4 0 0 1 8 0v4`,
  terminal: "M4 6l6 6-6 6M13 18h7",
  inbox: "M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5",
};

/** @param {{name: string}} props */
export function Icon({ name }) {
  return html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    <path d=${PATHS[name] ?? RING} />
  </svg>`;
}
