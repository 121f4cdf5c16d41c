// Loads the specs, and runs the tests that pytest names.

import { readdirSync } from "node:fs";
import { closeBrowser, closePages, savePages } from "./browser.js";
import { options, serve } from "./runner.js";
import { cleanUp, loadSpec, tests } from "./tests.js";

const SPECS = new URL("../specs/", import.meta.url);
const TEST_MS = 600_000 + 1000 * options.trafficSeconds;

/** Fails the running test. */
let fail = (error) => console.error(error);
process.on("unhandledRejection", (error) => fail(error));

async function list() {
  const files = readdirSync(SPECS).filter((file) => file.endsWith(".js"));
  for (const file of files.sort()) await loadSpec(file.slice(0, -3), new URL(file, SPECS));
  return [...tests.keys()];
}

/** The error's text, after the line of the spec that has led to it. */
function explain(error) {
  const place = /specs\/([\w/-]+\.js:\d+)/.exec(error?.stack ?? "");
  const text = String(error?.message ?? error).replace(/\p{Cc}\[\d+m/gu, "");
  return place ? `${place[1]}: ${text}` : text;
}

async function run(name) {
  const failures = [];
  const note = (error) => failures.push(explain(error));
  let timer;
  await new Promise((resolve, reject) => {
    fail = reject;
    timer = setTimeout(() => reject(new Error(`no end after ${TEST_MS} ms`)), TEST_MS);
    tests.get(name)().then(resolve, reject);
  }).catch(note);
  clearTimeout(timer);
  const pictures = failures.length > 0 ? await savePages(name) : [];
  failures.push(...(await closePages()));
  await cleanUp().catch(note);
  if (failures.length === 0) return;
  const details = [...failures, ...pictures.map((path) => `see ${path}`)].join("\n");
  throw new Error(details.slice(0, 20_000));
}

await serve((request) => (request.list ? list() : run(request.run)));
await cleanUp().finally(closeBrowser);
process.exit(0);
