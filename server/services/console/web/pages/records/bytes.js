// Keys, values and headers as `corelog consume -o json` prints them, and their other spellings.

/** @typedef {import("../../lib/api.js").Int} Int */
/** @typedef {string | {base64: string}} Whole */
/** @typedef {Whole | {prefix: Whole, bytes: number} | null} Field */
/** @typedef {{name: Field, value: Field}} Header */
/**
 * @typedef {{id: ?number, subject: ?string, version: ?number, format: string,
 *   message?: string}} Schema
 */
/**
 * @typedef {object} KafkaRecord
 * @property {number} partition
 * @property {Int} offset
 * @property {Int} timestamp
 * @property {Field} key
 * @property {Field} value
 * @property {Header[]} headers
 * @property {?number} [key_bytes]
 * @property {?number} [value_bytes]
 * @property {number} [omitted_headers]
 * @property {Schema} [key_schema]
 * @property {Schema} [value_schema]
 * @property {string} [key_error]
 * @property {string} [value_error]
 */
/** @typedef {"key" | "value"} Part */

// A longer list of arguments would overflow the stack.
const CHUNK_BYTES = 8192;

/**
 * The stored bytes of the key and the value.
 * @param {KafkaRecord} record
 */
export function sizeOf(record) {
  return (record.key_bytes ?? 0) + (record.value_bytes ?? 0);
}

/** @param {Field} field */
export function isTruncated(field) {
  return typeof field === "object" && field !== null && "prefix" in field;
}

/**
 * What was printed of a field.
 * @param {NonNullable<Field>} field
 * @returns {Whole}
 */
export function printed(field) {
  return typeof field === "object" && "prefix" in field ? field.prefix : field;
}

/** @param {Whole} whole */
export function toBytes(whole) {
  if (typeof whole === "string") return new TextEncoder().encode(whole);
  const binary = atob(whole.base64);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at += 1) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

/** @param {Uint8Array} bytes */
export function toBase64(bytes) {
  let binary = "";
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    binary += String.fromCharCode(...bytes.subarray(at, at + CHUNK_BYTES));
  }
  return btoa(binary);
}

/**
 * Bytes that are not UTF-8 become U+FFFD.
 * @param {Whole} whole
 */
export function toText(whole) {
  if (typeof whole === "string") return whole;
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(toBytes(whole));
}

/**
 * The text of a field that people would read as text, or else null.
 * @param {Whole} whole
 */
export function readable(whole) {
  return typeof whole === "string" && !whole.includes("\0") ? whole : null;
}

/**
 * The same bytes as a string, if a form can hold that string without changing a character.
 * @param {Whole} whole
 * @returns {Whole}
 */
export function editable(whole) {
  const text = toText(whole);
  if (!/(?![\t\n])[\p{Cc}\ufffd]/u.test(text)) return text;
  return typeof whole === "string" ? { base64: toBase64(toBytes(whole)) } : whole;
}

/** @param {Uint8Array} bytes */
export function toHex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/**
 * Null unless the text is pairs of hexadecimal digits.
 * @param {string} text
 */
export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits)) return null;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/**
 * Null unless the text is base64.
 * @param {string} text
 */
export function fromBase64(text) {
  try {
    return toBytes({ base64: text });
  } catch {
    return null;
  }
}

/**
 * Rows of a position, bytes and their ASCII, as `hexdump -C` prints them.
 * @param {Uint8Array} bytes
 * @param {number} width Bytes in a row.
 */
export function hexDump(bytes, width) {
  const rows = [];
  for (let at = 0; at < bytes.length; at += width) {
    const row = bytes.subarray(at, at + width);
    const ascii = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
    rows.push(`${at.toString(16).padStart(5, "0")}  ${toHex(row).padEnd(3 * width)} ${ascii}`);
  }
  return rows.join("\n");
}

/**
 * Whether a field is a JSON object or array. Of a truncated field only the start can be checked.
 * @param {NonNullable<Field>} field
 */
export function isJson(field) {
  const text = printed(field);
  if (typeof text !== "string" || !/^\s*[[{]/.test(text)) return false;
  if (isTruncated(field)) return /^\s*(\{\s*"|\[\s*["[{\d-])/.test(text);
  try {
    // The result would round large numbers, and is not used.
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
