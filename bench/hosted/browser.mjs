// Chromium for bench/console. Each line of input calls a function; see `Browser` in consoles.py.
/* global document, MutationObserver, requestAnimationFrame */

import { createInterface } from "node:readline";
import { launch } from "../../tests/console/lib/chromium.js";

const WAIT_MS = 180_000;
/** A list's second request comes this early once, and says nothing about its period. */
const EARLY_POLL_MS = 4000;
const browser = await launch();
/** The pages that `openPages` has opened, each with its requests by command. */
let recordings = [];

/** A page in a new profile, with an empty cache. */
async function newPage() {
  const page = await browser.newPage({ baseURL: process.argv[2] });
  page.setDefaultTimeout(WAIT_MS);
  return page;
}

async function load(page, path) {
  await page.goto(path);
  await page.locator("body:has(h1):not(:has([aria-busy=true]))").waitFor({ state: "attached" });
}

/** The bytes on the wire of all files that these views load, with their headers. */
async function transferred({ paths }) {
  const page = await newPage();
  const sizes = new Map();
  page.on("requestfinished", (request) => {
    const { pathname } = new URL(request.url());
    const name = pathname.startsWith("/assets/") ? pathname : "index.html";
    if (!pathname.startsWith("/api/") && !sizes.has(name)) sizes.set(name, request.sizes());
  });
  let bytes = 0;
  for (const path of paths) {
    await load(page, path);
    // A chart loads its library after its data.
    await page.waitForLoadState("networkidle");
    await Promise.all(sizes.values());
  }
  for (const one of await Promise.all(sizes.values())) {
    bytes += one.responseHeadersSize + one.responseBodySize;
  }
  await page.close();
  return bytes;
}

/**
 * In the page: follows a link, and returns the milliseconds until a table with `text` is drawn,
 * and until nothing is loading any more.
 */
async function follow({ path, text, waitMs }) {
  const started = performance.now();
  const drawn = (isReady) =>
    new Promise((resolve, reject) => {
      const check = () => {
        if (!isReady()) return;
        observer.disconnect();
        requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - started)));
      };
      const observer = new MutationObserver(check);
      observer.observe(document.body, { subtree: true, childList: true, attributes: true });
      setTimeout(() => reject(new Error(document.body.innerText)), waitMs);
    });
  const hasRows = () => document.querySelector("main tbody")?.textContent.includes(text);
  const isLoading = () => document.querySelector("main [aria-busy=true], main .spinner");
  const times = Promise.all([drawn(hasRows), drawn(() => hasRows() && !isLoading())]);
  const link = Object.assign(document.createElement("a"), { href: path });
  document.querySelector("main").append(link);
  link.click();
  link.remove();
  const [rows, complete] = await times;
  const failure = document.querySelector("main .notice.bad, main .notice.warn");
  if (failure) throw new Error(failure.innerText);
  return { rows, complete };
}

/** `follow` in a console that has shown `first` until its connections were idle. */
async function appear({ first, path, text }) {
  const page = await newPage();
  await load(page, first);
  await page.waitForLoadState("networkidle");
  const times = await page.evaluate(follow, { path, text, waitMs: WAIT_MS });
  await page.close();
  return times;
}

/** Opens each view, and records its requests until `closePages`. */
async function openPages({ paths }) {
  for (const path of paths) {
    const [page, requests] = [await newPage(), new Map()];
    page.on("request", (request) => {
      if (!request.url().endsWith("/api/command")) return;
      const { args, is_background: isPoll } = request.postDataJSON();
      const key = JSON.stringify(args.filter((word) => !word.startsWith("--since=")));
      const [at, previous] = [Date.now(), requests.get(key)?.at];
      const isSteady = isPoll && previous && at - previous > EARLY_POLL_MS;
      requests.set(key, { args, at, period_ms: isSteady ? at - previous : null });
    });
    recordings.push({ page, requests });
    await load(page, path);
  }
  return null;
}

/** The last request of each page for each command that the page repeats or follows. */
function polls() {
  const last = recordings.flatMap(({ requests }) => [...requests.values()]);
  return last.filter(({ args, period_ms: period }) => period || args.includes("--follow"));
}

async function closePages() {
  for (const { page } of recordings) await page.close();
  recordings = [];
  return null;
}

const FUNCTIONS = { transferred, appear, openPages, polls, closePages };
try {
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, args] = JSON.parse(line);
    console.log(JSON.stringify(await FUNCTIONS[name](args)));
  }
} finally {
  await browser.close();
}
