// Loads and polls data for a component: one request at a time, and none while the tab is hidden.

import { useCallback, useLayoutEffect, useRef, useState } from "./html.js";
import { CommandError, messageOf } from "./http.js";
import { Store, useStore } from "./store.js";

/**
 * @template T
 * @typedef {object} Query
 * @property {T | undefined} data The last result; it stays when a refresh fails.
 * @property {CommandError | undefined} error
 * @property {boolean} isLoading True until the first result or failure, and during `refresh`.
 * @property {number | undefined} exit
 * @property {import("./api.js").Note[]} notes
 * @property {string | undefined} progress
 * @property {number | undefined} updatedAt
 * @property {() => void} refresh
 */
/**
 * @typedef {{signal: AbortSignal, isBackground: boolean,
 *   onProgress: (text: string) => void}} Context
 * @typedef {(context: Context) => Promise<Partial<Query<any>>>} Loader
 */

// A browser opens six connections to a host. Two stay free for a live stream and an action.
const MAX_RUNNING = 4;
// A slow command is polled less often, so that it runs at most a third of the time.
const REST_FACTOR = 2;

const isVisible = new Store(!document.hidden);
document.addEventListener("visibilitychange", () => isVisible.set(!document.hidden));
const refreshes = new Store(0);
/** @type {(() => void)[]} */
const waiting = [];
let running = 0;

export function useIsVisible() {
  return useStore(isVisible);
}

/** Loads every query on the page again. */
export function refreshAll() {
  refreshes.set(refreshes.value + 1);
}

/**
 * @template T
 * @param {() => Promise<T>} task
 */
async function inTurn(task) {
  if (running < MAX_RUNNING) running += 1;
  else await new Promise((resolve) => waiting.push(() => resolve(null)));
  try {
    return await task();
  } finally {
    const next = waiting.shift();
    if (next) next();
    else running -= 1;
  }
}

/** The requests of one query with one key. */
class Poller {
  #controller = new AbortController();
  #timer = 0;
  #isDue = false;
  #refreshMs = 0;
  #isIdle = false;

  /**
   * @param {Loader} load
   * @param {(change: Partial<Query<any>>) => void} report
   */
  constructor(load, report) {
    this.load = load;
    this.report = report;
  }

  /** Replaces a request in flight, whose answer may predate a change. */
  async start(isBackground = false) {
    this.stop();
    const { signal } = (this.#controller = new AbortController());
    /** @type {typeof this.report} */
    const report = (change) => void (signal.aborted || this.report(change));
    /** @type {Context["onProgress"]} */
    const onProgress = (progress) => void (isBackground || report({ progress }));
    const started = performance.now();
    const ended = { isLoading: false, progress: undefined };
    try {
      const result = await inTurn(() => {
        signal.throwIfAborted();
        return this.load({ signal, isBackground, onProgress });
      });
      report({ ...result, ...ended, error: undefined, updatedAt: Date.now() });
    } catch (cause) {
      const error = cause instanceof CommandError ? cause : new CommandError(messageOf(cause));
      report({ ...ended, error });
    }
    if (signal.aborted) return;
    this.#isIdle = true;
    this.#schedule(Math.min(REST_FACTOR * (performance.now() - started), 3 * this.#refreshMs));
  }

  /** @param {number} refreshMs 0 for no polls. */
  setInterval(refreshMs) {
    this.#refreshMs = refreshMs;
    if (this.#isIdle) this.#schedule(0);
  }

  /** @param {number} leastMs */
  #schedule(leastMs) {
    clearTimeout(this.#timer);
    this.#isDue = false;
    if (!this.#refreshMs) return;
    const poll = () => {
      this.#isDue = true;
      this.resume();
    };
    this.#timer = setTimeout(poll, Math.max(this.#refreshMs, leastMs));
  }

  resume() {
    if (this.#isDue && isVisible.value) this.start(true);
  }

  stop() {
    this.#controller.abort();
    clearTimeout(this.#timer);
    this.#isDue = this.#isIdle = false;
  }
}

/**
 * @param {string | null} key
 * @param {number | undefined} refreshMs
 * @param {Loader} load
 * @returns {Query<any>}
 */
export function useLoader(key, refreshMs, load) {
  const [, redraw] = useState({});
  const poller = useRef(/** @type {Poller | null} */ (null));
  const refresh = useCallback(() => {
    poller.current?.report({ isLoading: true });
    poller.current?.start();
  }, []);
  // Replaced during the render, so that not even one frame shows the data of another key.
  const slot = useRef({ key, load, query: initial(key, refresh) });
  if (slot.current.key !== key) slot.current = { key, load, query: initial(key, refresh) };
  const own = slot.current;
  own.load = load;

  useLayoutEffect(() => {
    if (key === null) return undefined;
    const started = new Poller(
      (context) => own.load(context),
      (change) => {
        own.query = { ...own.query, ...change };
        redraw({});
      },
    );
    poller.current = started;
    started.start();
    const ends = [
      refreshes.subscribe(() => started.start()),
      isVisible.subscribe(() => started.resume()),
    ];
    return () => {
      for (const end of ends) end();
      started.stop();
      poller.current = null;
    };
  }, [own]);
  useLayoutEffect(() => poller.current?.setInterval(refreshMs ?? 0), [own, refreshMs]);
  return own.query;
}

/**
 * @param {string | null} key
 * @param {() => void} refresh
 * @returns {Query<any>}
 */
function initial(key, refresh) {
  const unknown = { data: undefined, error: undefined, exit: undefined, progress: undefined };
  return { ...unknown, updatedAt: undefined, notes: [], isLoading: key !== null, refresh };
}
