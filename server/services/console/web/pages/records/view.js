// The view that the URL describes, and the `corelog consume` commands that show that view.

import { flag } from "../../lib/format.js";
import { paths, setParams, useRoute } from "../../lib/router.js";

/** @typedef {{partition: number, offset: import("../../lib/api.js").Int}} Place */
/**
 * @typedef {object} RecordsView
 * @property {string} topic
 * @property {string} mode One of `MODES`.
 * @property {string} partition Empty for all.
 * @property {string} offset
 * @property {string} time Milliseconds since 1970.
 * @property {string[]} filters
 * @property {boolean} decodes
 * @property {boolean} isCommitted Whether open and aborted transactions are omitted.
 * @property {string} size Records on a page.
 * @property {string} older The cursor of a page that was reached backwards.
 * @property {string} newer The cursor of a page that was reached forwards.
 * @property {Place | null} record The record whose details are open.
 */

export const MODES = [
  { value: "newest", label: "Newest" },
  { value: "oldest", label: "Oldest" },
  { value: "offset", label: "Offset" },
  { value: "time", label: "Time" },
  { value: "live", label: "Live" },
];
export const SIZES = ["25", "50", "100", "500"];
export const DEFAULT_SIZE = "50";
/** Bytes of a field in the details. */
export const DETAIL_BYTES = 256 * 1024;
const ROW_BYTES = 256;
// A live view takes this many records twice a second, and skips the others.
const LIVE_ROUND = 100;
const UNCOMMITTED = "--isolation-level=read_uncommitted";

/**
 * @param {string} topic
 * @returns {RecordsView}
 */
export function useView(topic) {
  const { params } = useRoute();
  const digits = (/** @type {string} */ name) => params.get(name)?.match(/^\d+$/)?.[0] ?? "";
  const [offset, time] = [digits("offset"), digits("time")];
  const implied = offset ? "offset" : time ? "time" : "newest";
  const mode = MODES.find(({ value }) => value === params.get("mode"))?.value ?? implied;
  const place = params.get("record")?.match(/^(\d{1,9}):(\d{1,19})$/);
  return {
    topic,
    mode,
    offset,
    time,
    partition: digits("partition") || (mode === "offset" ? "0" : ""),
    filters: (params.get("filter") ?? "").split("\n").filter(Boolean),
    decodes: params.get("decode") !== "off",
    isCommitted: params.get("committed") !== "off",
    size: SIZES.find((size) => size === params.get("size")) ?? DEFAULT_SIZE,
    older: params.get("older") ?? "",
    newer: params.get("newer") ?? "",
    record: place ? { partition: Number(place[1]), offset: BigInt(place[2]) } : null,
  };
}

/**
 * Changes what is searched, which starts again at the first page.
 * @param {import("../../lib/router.js").Params} changes
 */
export function search(changes) {
  setParams({ older: null, newer: null, ...changes }, { push: true });
}

/** @param {Place} place */
export function placeName({ partition, offset }) {
  return `${partition}:${offset}`;
}

/**
 * The URL of one record, among those that follow it.
 * @param {string} topic
 * @param {Place} place
 */
export function recordPath(topic, place) {
  const { partition, offset } = place;
  return paths.records(topic, { partition, offset, record: placeName(place) });
}

/** @param {boolean} decodes */
export function decodeFlags(decodes) {
  return decodes ? ["--decode=key,value", "--lenient"] : [];
}

/**
 * @param {RecordsView} view
 * @param {string[]} flags
 */
function consume({ topic, partition, filters, decodes, isCommitted }, flags) {
  const chosen = [...flag("partition", partition), ...flag("filter", filters)];
  if (!isCommitted) chosen.push(UNCOMMITTED);
  return ["consume", ...flags, ...chosen, ...decodeFlags(decodes), "--", topic];
}

/**
 * Where the results begin.
 * @param {RecordsView} view
 */
function start({ mode, partition, offset, time }) {
  if (mode === "offset" && offset) return `${partition}:${offset}`;
  return mode === "time" && time ? `@${time}` : "";
}

const ROW_FLAGS = ["--cursors", "--skip-offline", `--max-field-bytes=${ROW_BYTES}`];

/**
 * The command of a page, and whether it prints the rows in the reverse of their shown order.
 * @param {RecordsView} view
 */
export function pageCommand(view) {
  const { mode, older, newer, size } = view;
  const isBackwards = Boolean(older) || (mode === "newest" && !newer);
  const range = isBackwards
    ? [`--newest=${size}`, ...flag("to", older)]
    : [`--oldest=${size}`, ...flag("from", newer || start(view))];
  const args = consume(view, [...range, ...ROW_FLAGS]);
  return { args, isReversed: isBackwards !== (mode === "newest") };
}

/**
 * @param {RecordsView} view
 * @param {{newer: string, topic_id: string} | null} [cursors] Where an earlier stream has ended.
 */
export function liveCommand(view, cursors) {
  const from = [`--from=${cursors?.newer ?? -LIVE_ROUND}`, ...flag("topic-id", cursors?.topic_id)];
  return consume(view, [`--newest=${LIVE_ROUND}`, "--follow", ...from, ...ROW_FLAGS]);
}

/**
 * All results, whole.
 * @param {RecordsView} view
 * @param {boolean} isCsv
 */
export function exportCommand(view, isCsv) {
  return consume(view, [...flag("csv", isCsv), ...flag("from", start(view))]);
}

/**
 * Prints one record, whatever has become of its transaction, or nothing if that record is gone.
 * @param {string} topic
 * @param {Place} place
 * @param {string[]} flags
 */
export function recordCommand(topic, { partition, offset }, flags) {
  const range = [`--from=${partition}:${offset}`, `--to=${partition}:${BigInt(offset) + 1n}`];
  return ["consume", `--partition=${partition}`, ...range, UNCOMMITTED, ...flags, "--", topic];
}

/**
 * A terminal prints JSON only on request.
 * @param {string[]} args
 */
export function atTerminal(args) {
  return args.includes("--csv") ? args : [args[0], "--output=json", ...args.slice(1)];
}
