// A record that is being written in a form, and the `corelog produce` command that sends it.

import { flag } from "../../lib/format.js";
import { stringify } from "../../lib/json.js";
import { editable, fromBase64, fromHex, isTruncated } from "./bytes.js";
import { toBase64, toBytes, toHex, toText } from "./bytes.js";
import { DETAIL_BYTES } from "./view.js";

/** @typedef {import("./bytes.js").KafkaRecord} KafkaRecord */
/** @typedef {import("./bytes.js").Whole} Whole */
/** @typedef {import("./bytes.js").Part} Part */
/**
 * A key or a value. `kept` is sent in place of the text, until the user changes something.
 * @typedef {object} PartDraft
 * @property {string} encoding "text", "base64", "hex" or "schema".
 * @property {string} text
 * @property {string} subject
 * @property {string} message
 * @property {Whole | null} [kept]
 * @property {boolean} [isLarge] The kept bytes are too many to edit.
 */
/**
 * A header. `kept` is its value as long as the form shows `shown`.
 * @typedef {{key: string, value: string, shown?: string, kept?: Whole | null}} HeaderDraft
 */
/**
 * @typedef {object} Draft
 * @property {PartDraft} key
 * @property {PartDraft} value
 * @property {boolean} isTombstone
 * @property {HeaderDraft[]} headers
 */
/**
 * `deliver` is "after" for the `delay`, "at" for the `time`, and otherwise means at once.
 * @typedef {{topic: string, partition: string, compression: string, timestamp?: unknown,
 *   deliver?: string, delay?: string, time?: string}} Target
 */

const PARTS = /** @type {const} */ (["key", "value"]);
// Base64 has four characters for three bytes.
const EDITABLE_CHARACTERS = (DETAIL_BYTES * 4) / 3;
const EDITABLE_HEADER_CHARACTERS = 4096;
const SHOWN_INPUT_CHARACTERS = 8192;

/** @type {PartDraft} */
const BLANK = { encoding: "text", text: "", subject: "", message: "" };
/** @type {Draft} */
export const NEW_DRAFT = { key: BLANK, value: BLANK, isTombstone: false, headers: [] };

/**
 * @param {KafkaRecord} stored Whole, and in base64.
 * @param {KafkaRecord} shown As the details show it.
 * @param {Part} part
 * @returns {PartDraft}
 */
function partOf(stored, shown, part) {
  const bytes = /** @type {{base64: string} | null} */ (stored[part]);
  if (bytes === null) return { ...BLANK, kept: null };
  if (bytes.base64.length > EDITABLE_CHARACTERS) return { ...BLANK, kept: bytes, isLarge: true };
  const [kept, schema] = [editable(bytes), shown[`${part}_schema`]];
  if (schema && !isTruncated(shown[part])) {
    const subject = schema.subject === null ? "" : `${schema.subject}@${schema.version}`;
    const text = String(shown[part]);
    return { encoding: "schema", text, subject, message: schema.message ?? "", kept };
  }
  if (typeof kept === "string") return { ...BLANK, text: kept, kept };
  return { ...BLANK, encoding: "base64", text: kept.base64, kept };
}

/**
 * @param {import("./bytes.js").Header} header
 * @returns {HeaderDraft}
 */
function headerOf({ name, value }) {
  const bytes = /** @type {{base64: string} | null} */ (value);
  const isLong = bytes !== null && bytes.base64.length > EDITABLE_HEADER_CHARACTERS;
  const kept = bytes === null || isLong ? bytes : editable(bytes);
  const isLine = typeof kept === "string" && !kept.includes("\n");
  const shown = isLine ? kept : kept === null ? "(null)" : "(the original bytes)";
  return { key: toText(/** @type {Whole} */ (name)), value: shown, shown, kept };
}

/**
 * The draft that sends a record again, byte for byte.
 * @param {KafkaRecord} stored Whole, and in base64.
 * @param {KafkaRecord} shown As the details show it.
 * @returns {Draft}
 */
export function draftOf(stored, shown) {
  return {
    key: partOf(stored, shown, "key"),
    value: partOf(stored, shown, "value"),
    isTombstone: stored.value === null,
    headers: stored.headers.map(headerOf),
  };
}

/**
 * The bytes of a key or a value, or undefined if its text does not fit its encoding.
 * @param {PartDraft} draft
 * @param {Part} part
 * @returns {Whole | null | undefined}
 */
export function bytesOf({ encoding, text, kept }, part) {
  if (kept !== undefined) return kept ?? (part === "key" ? null : "");
  if (part === "key" && text === "") return null;
  if (encoding === "text" || encoding === "schema") return text;
  const bytes = encoding === "hex" ? fromHex(text) : fromBase64(text);
  return bytes ? { base64: toBase64(bytes) } : undefined;
}

/**
 * The draft in another encoding. Bytes that came from a record are spelled anew, and so are base64
 * and hex that become text. Any other text is what the user has typed for the new encoding.
 * @param {PartDraft} draft
 * @param {string} encoding
 * @returns {PartDraft}
 */
export function withEncoding(draft, encoding) {
  const isBinary = (/** @type {string} */ name) => name === "base64" || name === "hex";
  const changed = { ...draft, encoding, kept: undefined };
  if (isBinary(encoding)) {
    if (!draft.kept) return changed;
    const spell = encoding === "hex" ? toHex : toBase64;
    return { ...draft, encoding, text: spell(toBytes(draft.kept)) };
  }
  const bytes = isBinary(draft.encoding) && bytesOf(draft, "value");
  if (!bytes) return changed;
  // A field turns CR LF into LF and cannot show binary, so the bytes count until the first edit.
  return { ...changed, text: toText(bytes), kept: encoding === "text" ? bytes : undefined };
}

/**
 * Whether two drafts have the same key.
 * @param {Draft} one
 * @param {Draft} other
 */
export function haveSameKey({ key: one }, { key: other }) {
  if (one.kept !== undefined && one.kept === other.kept) return true;
  const spelled = (/** @type {PartDraft} */ key) => {
    const bytes = bytesOf(key, "key");
    return bytes && toBase64(toBytes(bytes));
  };
  return spelled(one) === spelled(other);
}

/**
 * @param {Draft} draft
 * @param {Part[]} parts Those that a schema encodes.
 */
function schemaFlags(draft, parts) {
  const names = parts.map((part) => `__${part}_schema_id`);
  const hasHeader = draft.headers.some(({ key }) => names.includes(key));
  return [
    ...flag("encode", parts.join(",")),
    ...parts.flatMap((part) => flag(`${part}-schema`, draft[part].subject)),
    ...parts.flatMap((part) => flag(`${part}-message`, draft[part].message)),
    ...flag("schema-header", hasHeader),
  ];
}

/**
 * The properties of an Action. Its arguments are null while the form has a mistake.
 * @param {Draft} draft
 * @param {Target} target
 * @returns {{args: string[] | null, input?: string, inputFile?: string, copiesInput?: boolean}}
 */
export function produceCommand(draft, target) {
  const { topic, partition, compression, timestamp, deliver } = target;
  const when = (deliver === "after" ? target.delay : target.time)?.trim();
  const waits = deliver === "after" || deliver === "at";
  const key = bytesOf(draft.key, "key");
  const value = draft.isTombstone ? null : bytesOf(draft.value, "value");
  if (key === undefined || value === undefined || !topic || (waits && !when)) return { args: null };
  const headers = draft.headers
    .filter((header) => header.key || header.value || header.shown !== undefined)
    .map((it) => ({ name: it.key, value: it.value === it.shown ? it.kept : it.value }));
  const record = { timestamp, key, value, headers: headers.length > 0 ? headers : undefined };
  const encoded = PARTS.filter((part) => {
    const { encoding, kept } = draft[part];
    return encoding === "schema" && kept === undefined && record[part] !== null;
  });
  const flags = [
    ...flag("partition", partition),
    ...flag("compression", compression !== "none" && compression),
    ...flag(`deliver-${deliver}`, waits && when),
    ...schemaFlags(draft, encoded),
  ];
  const input = `${stringify(record)}\n`;
  const inputFile = input.length > SHOWN_INPUT_CHARACTERS ? "record.json" : undefined;
  const args = ["produce", "--json", ...flags, "--", topic];
  return { args, input, inputFile, copiesInput: true };
}
