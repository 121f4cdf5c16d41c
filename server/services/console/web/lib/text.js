// Makes visible the characters that would hide in a text or reorder the text around them.

// The joiners U+200C and U+200D stay: emoji and several scripts need them.
const FORMATS = "\\u061c\\u200b\\u200e\\u200f\\u2028-\\u202e\\u2060\\u2066-\\u2069\\ufeff";
const HIDDEN = new RegExp(`(?![\\t\\n]|\\r\\n)[\\p{Cc}${FORMATS}]`, "gu");
const HIDDEN_OR_BREAK = new RegExp(`[\\p{Cc}${FORMATS}]`, "gu");
/** @type {Record<string, string>} */
const SHORT = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** @param {string} character */
function escaped(character) {
  return SHORT[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/**
 * Escapes control and bidirectional characters, except line breaks and tabs.
 * @param {string} text
 */
export function escapeHidden(text) {
  return text.replace(HIDDEN, escaped);
}

/**
 * Escapes line breaks and tabs too: for names.
 * @param {string} text
 * @param {(character: string) => string} [escape]
 */
export function visible(text, escape = escaped) {
  return text.replace(HIDDEN_OR_BREAK, escape);
}
