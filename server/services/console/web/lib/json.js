// JSON without rounding: integers beyond 2^53 are bigint, and text is laid out without parsing.

// Marks an integer that passes through the built-in parser as a string. Random, so that no
// user's string has the mark.
const MARK = `int${crypto.getRandomValues(new Uint32Array(4)).join("x")}:`;
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, "g");
const LONG_NUMBER = /(?:^|[:,[])\s*-?\d{16}/;
// Deeper levels are not indented further, which keeps the output linear in the input.
const MAX_INDENT = 40;

/** @typedef {"key" | "string" | "number" | "literal" | "space" | "mark"} Kind */

/**
 * The position after the string that starts at `start`. A regular expression would overflow its
 * stack on megabytes of escapes.
 * @param {string} text
 * @param {number} start
 */
function endOfString(text, start) {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let slashes = 0;
    while (text[at - 1 - slashes] === "\\") slashes += 1;
    if (slashes % 2 === 0) return at + 1;
  }
  return text.length;
}

/**
 * Splits any text, also JSON that is cut short, into tokens that add up to the text.
 * @param {string} text
 * @returns {Generator<[Kind, string]>}
 */
export function* tokens(text) {
  const plain = /(-?\d[\d.eE+-]*)|([a-zA-Z]+)|(\s+)|[^]/uy;
  const colon = /\s*:/y;
  for (let at = 0; at < text.length;) {
    if (text[at] === '"') {
      const end = endOfString(text, at);
      colon.lastIndex = end;
      yield [colon.test(text) ? "key" : "string", text.slice(at, end)];
      at = end;
    } else {
      plain.lastIndex = at;
      const [token, number, word, space] = /** @type {RegExpExecArray} */ (plain.exec(text));
      yield [number ? "number" : word ? "literal" : space ? "space" : "mark", token];
      at += token.length;
    }
  }
}

/**
 * @param {string} text
 * @returns {any}
 */
export function parse(text) {
  if (!LONG_NUMBER.test(text)) return JSON.parse(text);
  let marked = "";
  for (const [kind, token] of tokens(text)) {
    const isLong = kind === "number" && /^-?[1-9]\d{15,}$/.test(token);
    marked += isLong && !Number.isSafeInteger(Number(token)) ? `"${MARK}${token}"` : token;
  }
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value,
  );
}

/**
 * @param {unknown} value
 * @param {number} [spaces]
 */
export function stringify(value, spaces) {
  const text = JSON.stringify(value, (_, v) => (typeof v === "bigint" ? MARK + v : v), spaces);
  return (text ?? "null").replace(MARKED, "$1");
}

/**
 * Lays out JSON text with one member a line. Numbers and the order of keys stay as written.
 * @param {string} text
 */
export function indent(text) {
  let result = "";
  let depth = 0;
  let previous = "";
  for (const [kind, token] of tokens(text)) {
    if (kind === "space") continue;
    const opened = previous === "{" || previous === "[";
    const closes = token === "}" || token === "]";
    depth = Math.max(0, depth + Number(opened) - Number(closes));
    if (opened !== closes || previous === ",") {
      result += `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
    }
    result += token === ":" ? ": " : token;
    previous = token;
  }
  return result;
}
