// The one browser, and its pages. Whatever goes wrong in a page fails the test.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { launch } from "./chromium.js";
import { node as sharedNode } from "./nodes.js";
import { settled } from "./page.js";
import { options } from "./runner.js";
import { eventually, WAIT_MS } from "./tests.js";

let browser;
let contexts = [];
let errors = [];
let allowed = [];

/** Lets the running test pass with browser errors that match, such as that of a status 401. */
export function allowErrors(...patterns) {
  allowed.push(...patterns);
}

function watch(context, origins) {
  context.on("weberror", (event) => errors.push(`exception: ${event.error().stack}`));
  // Chromium also logs each violation of the content security policy as an error.
  context.on("console", (message) => {
    if (message.type() === "error") errors.push(`${message.text()} (${message.location().url})`);
  });
  context.on("request", (request) => {
    const url = new URL(request.url());
    const isOwn = url.protocol === "data:" || origins.includes(url.origin);
    if (!isOwn) errors.push(`a request to ${url}`);
  });
  context.on("dialog", (dialog) => {
    errors.push(`the browser's own dialog: ${dialog.message()}`);
    return dialog.dismiss();
  });
  context.on("page", (page) => page.on("crash", () => errors.push("the page has crashed")));
}

/** Replaces the binary's files with those of `--web`. The page keeps the server's headers. */
async function serveFiles(context) {
  await context.route(
    (url) => !url.pathname.startsWith("/api/"),
    async (route) => {
      const { pathname } = new URL(route.request().url());
      if (pathname.startsWith("/assets/")) {
        const path = join(options.web, pathname.slice("/assets/".length));
        return route.fulfill(existsSync(path) ? { path } : { status: 404 });
      }
      const response = await route.fetch().catch(() => null);
      if (!response) return route.abort("connectionrefused");
      const headers = { "content-security-policy": response.headers()["content-security-policy"] };
      return route.fulfill({ headers, path: join(options.web, "index.html") });
    },
  );
}

/** Retries, since a node learns of a new user a moment after the controller. */
async function logIn(context, node, user, password) {
  const request = { data: { user, password }, headers: { Origin: node.url } };
  await eventually(async () => {
    const response = await context.request.post("/api/session", request);
    return response.ok() || `${response.status()} ${await response.text()}`;
  }, true);
}

/**
 * Opens `path` in a new profile, and waits until nothing is loading. `user` is logged in, unless
 * null. `on` is a node; by default the shared node 1. `certificate` is PEM with the key.
 * `others` are further nodes that the page may visit.
 */
export async function open(path, settings = {}) {
  const { user = "admin", password, on, theme = "light", width = 1280, height = 800 } = settings;
  browser ??= launch();
  const [running, node] = await Promise.all([browser, on ?? sharedNode()]);
  const pem = settings.certificate && Buffer.from(settings.certificate);
  const context = await running.newContext({
    baseURL: node.url,
    viewport: { width, height },
    // The browser does not know the tests' authority.
    ignoreHTTPSErrors: true,
    clientCertificates: pem ? [{ origin: node.url, cert: pem, key: pem }] : undefined,
    colorScheme: theme,
    reducedMotion: "reduce",
    locale: "en-US",
    timezoneId: "UTC",
    permissions: ["clipboard-read", "clipboard-write"],
  });
  contexts.push(context);
  context.setDefaultTimeout(WAIT_MS);
  watch(context, [node, ...(settings.others ?? [])].map(({ url }) => url));
  if (options.web) await serveFiles(context);
  if (user && node.isSecured) await logIn(context, node, user, password ?? node.passwords[user]);
  const page = await context.newPage();
  await visit(page, path);
  return page;
}

/** Loads `path`, and waits until nothing is loading. */
export async function visit(page, path) {
  await page.goto(path);
  await settled(page);
}

/** Saves a picture of each open page of a failed test, and returns the paths. */
export async function savePages(testName) {
  const pages = contexts.flatMap((context) => context.pages());
  const saved = pages.map(async (page, index) => {
    const path = join(options.directory, `${testName.replace(/\W+/g, "-")}-${index}.png`);
    return page.screenshot({ path, fullPage: true, timeout: 20_000 }).then(
      () => [path],
      () => [],
    );
  });
  return (await Promise.all(saved)).flat();
}

/** Ends the test's pages, and returns the errors that the test has not allowed. */
export async function closePages() {
  const unexpected = errors.filter((text) => !allowed.some((pattern) => pattern.test(text)));
  for (const context of contexts) {
    await context.unrouteAll({ behavior: "ignoreErrors" }).catch(() => {});
    await context.close();
  }
  [contexts, errors, allowed] = [[], [], []];
  return [...new Set(unexpected)].map((text) => `browser error: ${text}`);
}

export async function closeBrowser() {
  await browser?.then((running) => running.close());
}
