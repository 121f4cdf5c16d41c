// The configs of a topic against their defaults; each can be edited and reset.

import { bytes, duration } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Action, ConfigTable, Facts, Loaded, Notice, TextField, useForm } from "../../ui/index.js";

/** @typedef {import("./types.js").Config} Config */

const UNIT_HINTS = { milliseconds: "Such as 30s, 12h or 7d. ", bytes: "Such as 512KiB or 1GiB. " };
// A new value of these can delete records.
const DELETING = ["retention.ms", "retention.bytes", "cleanup.policy"];
const UNTIERING = "Turning tiering off deletes the records that are only in the object store.";
const WARNING = "Records that the new setting does not keep are deleted for good.";

/**
 * @param {import("./types.js").Configs} configs
 * @param {string} name
 */
export function valueOf(configs, name) {
  return configs.data?.configs.find((config) => config.name === name)?.value ?? undefined;
}

/**
 * Such as `604800000 (7 d)`.
 * @param {string | null} value
 * @param {Config["unit"]} unit
 */
function readable(value, unit) {
  const number = Number(value);
  if (!unit || !Number.isSafeInteger(number) || number < 1000) return value;
  return `${value} (${(unit === "bytes" ? bytes : duration)(number).replaceAll(" ", "\u00a0")})`;
}

/** The settings' table is written in Markdown. @param {Config} config */
function meaning({ documentation }) {
  return documentation?.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").replaceAll("`", "");
}

/** @param {Config} config */
function defaultOf({ default: value, default_source: source, unit }) {
  if (source === "unknown") return "The broker's, which you may not see";
  return `${readable(value, unit) || "empty"}${source === "default" ? "" : `, from ${source}`}`;
}

/**
 * @param {Config} config
 * @param {string} size Of the topic's records, in parentheses.
 */
function warningOf({ name, value }, size) {
  if (name === "remote.storage.enable" && value?.toLowerCase() === "true") return UNTIERING;
  return DELETING.includes(name) && `${WARNING} The setting covers all records${size}.`;
}

/** @param {{topic: string, config: Config, warning: string | false}} props */
function Edit({ topic, config, warning }) {
  const { name, unit, allowed } = config;
  const { values, field, reset } = useForm({ value: config.value ?? "" });
  return html`<${Action}
    label="Edit ${name}"
    submit="Save"
    icon="edit"
    small
    iconOnly
    args=${["topic", "alter", `--config=${name}=${values.value}`, "--", topic]}
    confirm=${warning ? topic : undefined}
    done="Changed ${name}"
    onOpen=${reset}
  >
    ${config.documentation && html`<p>${meaning(config)}</p>`}
    <${TextField}
      label="Value"
      mono
      hint="${unit ? UNIT_HINTS[unit] : ""}${allowed ? `Allowed: ${allowed}.` : ""}"
      ...${field("value")}
    />
    <${Facts} items=${[["Default", defaultOf(config)]]} />
    ${warning && html`<${Notice} tone="warn">${warning}<//>`}
  <//>`;
}

/** @param {{topic: string, config: Config, warning: string | false}} props */
function Reset({ topic, config, warning }) {
  const now = readable(config.value, config.unit);
  return html`<${Action}
    label="Reset ${config.name}"
    submit="Reset"
    icon="refresh"
    small
    iconOnly
    args=${["topic", "alter", `--unset=${config.name}`, "--", topic]}
    confirm=${warning ? topic : undefined}
    done="Reset ${config.name}"
  >
    <p>The topic follows the brokers' setting again.</p>
    <${Facts} items=${[["Now", now], ["Afterwards", defaultOf(config)]]} />
    ${warning && html`<${Notice} tone="warn">${warning}<//>`}
  <//>`;
}

/** @param {{name: string, size: string, query: import("./types.js").Configs}} props */
export function Configs({ name: topic, size, query }) {
  /** @param {Config} config */
  const row = (config) => ({
    config,
    name: config.name,
    value: readable(config.value, config.unit),
    origin: config.source,
    default: readable(config.default, config.unit),
    isDefault: config.source === "default",
    isSecret: config.sensitive,
    doc: meaning(config),
  });
  /** @param {{config: Config}} row */
  const action = ({ config }) => {
    const props = { topic, config, warning: warningOf(config, size) };
    return html`
      ${config.source === "topic" && html`<${Reset} ...${props} />`}
      ${!config.read_only && html`<${Edit} ...${props} />`}
    `;
  };
  return html`<${Loaded} query=${query} what="the configs">
    ${(/** @type {{configs: Config[]}} */ { configs }) =>
      html`<${ConfigTable} label="Configs" configs=${configs.map(row)} action=${action} />`}
  <//>`;
}
