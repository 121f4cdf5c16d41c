// Declares tests, and what they share and leave behind.

import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, inspect } from "node:util";
import { options } from "./runner.js";

/** The deadline of every wait. A shorter CONSOLE_WAIT_MS helps while a spec is written. */
export const WAIT_MS = Number(process.env.CONSOLE_WAIT_MS ?? 60_000);

/** @type {Map<string, () => Promise<void>>} */
export const tests = new Map();
const cleanUps = [];
let area = "";
let lastNumber = 0;

export async function loadSpec(name, url) {
  area = name;
  await import(url);
}

/** pytest finds a test by its line, which must start with the call and the name in quotes. */
export function test(name, body) {
  const whole = `${area}/${name}`;
  if (tests.has(whole)) throw new Error(`two tests are named ${whole}`);
  tests.set(whole, async () => body());
}

/** A test that pytest marks as `soak`. */
test.long = test;

/** Runs `step` at the end of the running test, also after a failure. */
export function after(step) {
  cleanUps.push(step);
}

export async function cleanUp() {
  const step = cleanUps.pop();
  if (step) await (async () => step())().finally(cleanUp);
}

/** A function that runs `make` at its first call, for data that several tests share. */
export function once(make) {
  let made;
  return () => (made ??= make());
}

/** A name that no other test has. */
export function unique(prefix) {
  return `${prefix}-${++lastNumber}`;
}

/** A new directory, which pytest removes. */
export function scratch() {
  return mkdtempSync(join(options.directory, "scratch-"));
}

/**
 * Calls `probe` until it returns `wanted` without throwing, or without `wanted` a truthy value.
 * Returns that value.
 */
export async function eventually(probe, wanted, waitMs = WAIT_MS) {
  const deadline = Date.now() + waitMs;
  for (let pauseMs = 50; ; pauseMs = Math.min(2 * pauseMs, 500)) {
    let found, failure;
    try {
      found = await probe();
      if (wanted === undefined ? found : isDeepStrictEqual(found, wanted)) return found;
    } catch (error) {
      failure = error;
    }
    if (Date.now() > deadline) {
      if (failure) throw new Error(failure.message);
      const expected = wanted === undefined ? `a result of ${probe}` : inspect(wanted);
      throw new Error(`expected ${expected}, found ${inspect(found, { depth: 5 })}`);
    }
    await sleep(pauseMs);
  }
}
