// Every view of the shop, and a walk through the views and their tabs.

import { open } from "./browser.js";
import { settled } from "./page.js";
import { eventually } from "./tests.js";

/** For each area: a view's name, its URL, and a text that it shows to the super user. */
export const VIEWS = {
  overview: [["overview", "/", "Throughput"]],
  nodes: [
    ["nodes", "/nodes", "127.0.0.1"],
    ["node", "/nodes?id=1", "127.0.0.1"],
  ],
  mirrors: [["mirrors", "/mirrors", "No mirrors"]],
  git: [["git", "/git", "Show difference"]],
  changes: [["changes", "/changes", "User:admin"]],
  topics: [
    ["topics", "/topics", "customers"],
    ["topic", "/topics?name=orders", "Partitions"],
  ],
  records: [
    ["records-choice", "/records", "customers"],
    ["records", "/records?topic=orders", "customer-1"],
    ["records-avro", "/records?topic=payments", "EUR"],
  ],
  clients: [["clients", "/clients", "User:admin"]],
  groups: [
    ["groups", "/groups", "fulfilment"],
    ["group", "/groups?name=billing", "payments"],
  ],
  transactions: [
    ["transactions", "/transactions", "refunds-1"],
    ["transaction", "/transactions?id=refunds-1", "orders-failed"],
  ],
  schemas: [
    ["schemas", "/schemas", "shipments-value"],
    ["subject", "/schemas?subject=payments-value", "currency"],
  ],
  security: [["security", "/security", "checkout"]],
  connect: [["connect", "/connect", "main"]],
};

/** The views that need `archiveOrders`. */
export const WORKER_VIEWS = [
  ["connectors", "/connect?cluster=main", "orders-archive"],
  ["connector", "/connect?cluster=main&name=orders-archive", "FileStreamSink"],
];

const loading = new WeakMap();

/** `open`, for a page that `idle` can wait for. */
export async function openWatched(settings) {
  const page = await open("/no-such-page", settings);
  const requests = new Set();
  loading.set(page, requests);
  page.on("request", (request) => {
    if (!/"is_background":true|--follow/.test(request.postData() ?? "")) requests.add(request);
  });
  page.on("requestfinished", (request) => requests.delete(request));
  page.on("requestfailed", (request) => requests.delete(request));
  return page;
}

/** Unlike `settled`, also waits for requests that show no placeholder. Polls do not count. */
export async function idle(page) {
  await eventually(async () => {
    await settled(page);
    const wasQuiet = loading.get(page).size === 0;
    // An effect of the last render may start a request after the next frame.
    await page.evaluate(async () => {
      for (let frame = 0; frame < 3; frame++) await new Promise(requestAnimationFrame);
    });
    return wasQuiet && loading.get(page).size === 0;
  });
}

/** Loads `path`, or the same URL again. */
export async function load(page, path) {
  // Requests that a navigation cuts off have no end.
  page.once("framenavigated", () => loading.get(page).clear());
  await (path ? page.goto(path) : page.reload());
  await idle(page);
}

/** Calls `check(name, text)` on each view and each of its tabs. Only a first tab has a `text`. */
export async function walk(page, views, check) {
  for (const [name, path, text] of views) {
    await load(page, path);
    const others = page.locator("nav.tabs a:not([aria-current])");
    const tabs = await others.evaluateAll((links) => links.map((it) => it.getAttribute("href")));
    await check(name, text);
    for (const tab of tabs) {
      await page.locator(`nav.tabs a[href="${tab}"]`).click();
      await idle(page);
      // The tabs of Connect's list are its clusters.
      const { searchParams } = new URL(page.url());
      await check(`${name}-${searchParams.get("tab") ?? searchParams.get("cluster")}`);
    }
  }
}
