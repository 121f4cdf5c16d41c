// The JSON of `corelog schema`, and the names that its commands take.

/** @typedef {{name: string, subject: string, version: number}} Reference */
/** @typedef {{subject: string, version: number}} Place */
/**
 * @typedef {object} Version
 * @property {string} subject
 * @property {number} version
 * @property {number} id
 * @property {string} [guid]
 * @property {string} schemaType
 * @property {Reference[]} [references]
 * @property {unknown} [metadata]
 * @property {unknown} [ruleSet]
 * @property {string} schema
 * @property {boolean} deleted
 */
/** @typedef {Version & {indented: string, targets: Place[], referencedBy: Place[]}} Details */
/** @typedef {{value: string, is_inherited: boolean}} Setting */

export const REFRESH_MS = 15_000;

/** The registry's name of each format, in lower case, is the value of `--format`. */
export const FORMATS = [
  { value: "avro", label: "Avro" },
  { value: "protobuf", label: "Protobuf" },
  { value: "json", label: "JSON Schema" },
];

/** @param {string} schemaType */
export function formatName(schemaType) {
  return FORMATS.find(({ value }) => value === schemaType.toLowerCase())?.label ?? schemaType;
}

/**
 * Whether a command would read the end of this subject's name as a version.
 * @param {string} subject
 */
export function endsLikeVersion(subject) {
  return /@(latest|\d*)$/.test(subject);
}

/** @param {Place} place */
export function versionName({ subject, version }) {
  return `${subject}@${version}`;
}

/**
 * The topic that a subject is for under the default naming strategy.
 * @param {string} subject
 */
export function topicOf(subject) {
  return /^([\w.-]{1,249})-(?:key|value)$/.exec(subject)?.[1];
}
