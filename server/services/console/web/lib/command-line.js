// Builds the words of a command, and writes them as a line that a shell reads back exactly.

import { session } from "./session.js";
import { visible } from "./text.js";

const DEFAULT_BOOTSTRAP = /^(127\.0\.0\.1|localhost):9092$/;
const DEFAULT_REGISTRY = /^http:\/\/(127\.0\.0\.1|localhost):8081$/;

/** @typedef {string | number | bigint | boolean | null | undefined} FlagValue */

/**
 * `--name=value`; nothing for an empty value; `--name` for true; one word for each of a list.
 * @param {string} name
 * @param {FlagValue | FlagValue[]} value
 * @returns {string[]}
 */
export function flag(name, value) {
  if (Array.isArray(value)) return value.flatMap((each) => flag(name, each));
  if (value === null || value === undefined || value === "" || value === false) return [];
  return [value === true ? `--${name}` : `--${name}=${value}`];
}

/** @param {string} character */
function hexBytes(character) {
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");
}

/** @param {string} word */
export function quote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  const lineless = word.replaceAll("\n", "");
  if (visible(lineless) === lineless) return `'${word.replaceAll("'", "'\\''")}'`;
  return `$'${visible(word.replace(/[\\']/g, "\\$&"), hexBytes)}'`;
}

/**
 * The flags that lead a terminal to this cluster.
 * @param {string[]} args
 */
function addressFlags([command, ...rest]) {
  const { bootstrap = "", registry = "" } = session.value ?? {};
  if (command === "connect") return [];
  const toRegistry = DEFAULT_REGISTRY.test(registry ?? "") ? [] : flag("registry", registry);
  if (command === "schema") return toRegistry;
  const toBrokers = DEFAULT_BOOTSTRAP.test(bootstrap) ? [] : flag("bootstrap", bootstrap);
  const usesSchemas = rest.some((word) => /^--(de|en)code=/.test(word));
  return usesSchemas ? [...toBrokers, ...toRegistry] : toBrokers;
}

/**
 * @param {string[]} args
 * @param {{input?: string, inputFile?: string}} [options] `inputFile` stands for a secret input.
 */
export function commandLine(args, { input, inputFile } = {}) {
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  const names = args.slice(end + 1);
  const words = args.slice(0, end);
  words.push(...addressFlags(words));
  if (names.length > 0) words.push("--", ...names);
  const line = ["corelog", ...words.map(quote)].join(" ");
  if (inputFile) return `${line} < ${quote(inputFile)}`;
  if (input === undefined) return line;
  // A shell's word cannot hold a zero byte, but the format of printf can stand for one.
  const parts = input.replace(/\n$/, "").split("\0");
  const format = parts.map(() => "%s").join("\\000") + (input.endsWith("\n") ? "\\n" : "");
  return `printf ${[format, ...parts].map(quote).join(" ")} | ${line}`;
}
