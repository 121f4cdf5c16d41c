// Everything that a spec imports; see ../README.md.

export { default as assert } from "node:assert/strict";
export { allowErrors, open, visit } from "./browser.js";
export * from "./clients.js";
export * from "./nodes.js";
export * from "./page.js";
export { reverseProxy } from "./proxy.js";
export { options } from "./runner.js";
export { after, eventually, once, scratch, test, unique } from "./tests.js";

/** Markup that raises a browser error, and so fails the test, unless it stays text. */
export const HOSTILE = `<img src=x onerror=alert(1)>"'&amp;/../?a=b#%41`;
