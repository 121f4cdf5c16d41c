// Runs `corelog consume`, and keeps its records and its progress as they come.

import { CommandError, isAbort, messageOf, run, useIsVisible } from "../../lib/api.js";
import { useEffect, useMemo, useState } from "../../lib/html.js";
import { liveCommand } from "./view.js";

/** @typedef {import("./bytes.js").KafkaRecord} KafkaRecord */
/**
 * @typedef {{older: string, has_older: boolean, newer: string, has_newer: boolean,
 *   remaining: import("../../lib/api.js").Int, read: number, topic_id: string}} Cursors
 */

/** Rows of a live view. */
export const LIVE_ROWS = 300;
const DRAW_MS = 100;
const RECONNECT_MS = 3000;
const MAX_NOTES = 5;

/** The state of a scan. Its owner redraws at most every `DRAW_MS`, however fast records come. */
export class Scan {
  /** @type {"running" | "done" | "cancelled" | "failed"} */
  status = "running";
  /** @type {KafkaRecord[]} The rows of the pages that have ended, the latest page first. */
  ended = [];
  /** @type {KafkaRecord[]} The rows of the page that is arriving. */
  arriving = [];
  /** @type {Cursors | null} */
  cursors = null;
  /** @type {CommandError | null} */
  error = null;
  /** @type {string[]} */
  notes = [];
  percent = 0;
  read = 0;
  /** Why the command retries. */
  remark = "";
  /** Offsets that a live view has passed over. */
  skipped = 0;
  /** The topic of a live view was deleted, so the view has begun again. */
  hasRestarted = false;
  #controller = new AbortController();
  #timer = 0;
  #isLive = false;
  #draw;

  /** @param {() => void} draw */
  constructor(draw) {
    this.#draw = draw;
  }

  get rows() {
    const rows = [...this.arriving, ...this.ended];
    return this.#isLive ? rows.slice(0, LIVE_ROWS) : rows;
  }

  /**
   * @param {string[]} args
   * @param {boolean} [isBackground]
   */
  async start(args, isBackground) {
    const { signal } = (this.#controller = new AbortController());
    this.#isLive = args.includes("--follow");
    Object.assign(this, { status: "running", arriving: [], notes: [] });
    this.#changed();
    try {
      await run(args, {
        signal,
        isBackground,
        onValue: (value) => this.#take(value),
        onProgress: (text, progress) => this.#progress(text, progress),
        onNote: (note) => {
          this.notes = [...new Set([...this.notes, note])].slice(-MAX_NOTES);
          this.#changed();
        },
      });
      this.status = "done";
    } catch (error) {
      if (isAbort(error) || signal.aborted) return;
      this.error = error instanceof CommandError ? error : new CommandError(messageOf(error));
      this.status = "failed";
      if (this.#isLive && this.cursors && this.error.kind === "no_topic") {
        Object.assign(this, { cursors: null, hasRestarted: true });
        this.clear();
      }
    }
    this.#draw();
  }

  cancel() {
    this.#controller.abort();
    if (this.status === "running") this.status = "cancelled";
    this.#draw();
  }

  clear() {
    Object.assign(this, { ended: [], arriving: [], skipped: 0 });
    this.#draw();
  }

  /** @param {KafkaRecord | {cursors: Cursors}} value */
  #take(value) {
    if ("cursors" in value) {
      if (this.cursors) this.skipped += Number(value.cursors.remaining);
      this.ended = this.rows;
      Object.assign(this, { cursors: value.cursors, read: value.cursors.read });
      Object.assign(this, { arriving: [], error: null, remark: "" });
    } else this.arriving.push(value);
    this.#changed();
  }

  /**
   * @param {string} text
   * @param {import("../../lib/api.js").Progress} progress
   */
  #progress(text, { percent, read, is_retry }) {
    this.remark = is_retry ? text : "";
    // Progress is sent at its own pace, and may come after the page's end.
    if (percent !== undefined && !this.cursors) Object.assign(this, { percent, read });
    this.#changed();
  }

  #changed() {
    if (this.#timer) return;
    this.#timer = setTimeout(() => {
      this.#timer = 0;
      this.#draw();
    }, DRAW_MS);
  }
}

/**
 * A new scan for each new key.
 * @param {string} key
 */
function useScan(key) {
  const [, setDrawn] = useState(0);
  return useMemo(() => new Scan(() => setDrawn((count) => count + 1)), [key]);
}

/**
 * One page. It is read again when `attempt` changes.
 * @param {string[]} args
 * @param {number} attempt
 */
export function usePage(args, attempt) {
  const scan = useScan(JSON.stringify([args, attempt]));
  useEffect(() => {
    scan.start(args);
    return () => scan.cancel();
  }, [scan]);
  return scan;
}

/**
 * New records. After a pause, a hidden tab or an outage the stream goes on at its last cursor.
 * @param {import("./view.js").RecordsView} view
 * @param {boolean} isPaused
 * @param {number} attempt
 */
export function useLive(view, isPaused, attempt) {
  const scan = useScan(JSON.stringify(liveCommand(view)));
  const isActive = useIsVisible() && !isPaused;
  useEffect(() => {
    if (!isActive) return undefined;
    let [timer, isWanted] = [0, true];
    /** @param {boolean} isBackground */
    const connect = async (isBackground) => {
      await scan.start(liveCommand(view, scan.cursors), isBackground);
      if (isWanted && mayRecover(scan)) timer = setTimeout(() => connect(true), RECONNECT_MS);
    };
    connect(false);
    return () => {
      isWanted = false;
      clearTimeout(timer);
      scan.cancel();
    };
  }, [scan, isActive, attempt]);
  return scan;
}

/**
 * Whether a live view that has worked before tries again by itself.
 * @param {Scan} scan
 */
export function mayRecover({ cursors, hasRestarted, error }) {
  const isRefused = error?.isDenied || Math.floor((error?.status ?? 0) / 100) === 4;
  return (cursors !== null || hasRestarted) && !isRefused;
}
