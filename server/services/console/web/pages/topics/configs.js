// The configs of a topic against their defaults; each can be edited and reset.

import { bytes, duration } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { missingUnit, withUnit } from "../../ui/amount.js";
import {
  Action,
  AmountField,
  ConfigTable,
  Facts,
  Loaded,
  Notice,
  useForm,
} from "../../ui/index.js";
import { renderLoss, renderUndo } from "./loss.js";

/** @typedef {import("./types.js").Config} Config */

export const TARGET = "delivery.target.topic";

const UNIT_HINTS = { milliseconds: "Such as 30s, 12h or 7d. ", bytes: "Such as 512KiB or 1GiB. " };
// A new value of these can delete records.
const DELETING = [
  "retention.ms",
  "retention.bytes",
  "cleanup.policy",
  "delete.retention.ms",
  "min.compaction.lag.ms",
];
const UNTIERING = "Turning tiering off deletes the records that are only in the object store.";
const WARNING = "Records that the new setting does not keep are deleted.";
const STOPPING = "Without a target, waiting records are not sent, and retention may delete them.";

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
 * @param {boolean} isHolding Retention spares the waiting records of a holding topic.
 */
function warningOf({ name, value }, size, isHolding) {
  if (name === TARGET) return STOPPING;
  if (name === "remote.storage.enable" && value?.toLowerCase() === "true") return UNTIERING;
  if (isHolding) return false;
  return DELETING.includes(name) && `${WARNING} The setting covers all records${size}.`;
}

/**
 * The props of an action that alters a topic. One with a warning has a dry run first.
 * @param {string} topic
 * @param {string | null} change Null while the form is incomplete.
 * @param {string | false} warning
 */
function altering(topic, change, warning) {
  /** @param {string[]} more */
  const command = (...more) => (change ? ["topic", "alter", change, ...more, "--", topic] : null);
  if (!warning) return { args: command() };
  const views = { renderPreview: renderUndo, renderWarning: renderLoss };
  return { args: command(), preview: command("--dry-run"), confirm: topic, ...views };
}

/** @param {{topic: string, config: Config, warning: string | false}} props */
function Edit({ topic, config, warning }) {
  const { name, unit, allowed } = config;
  const { values, field, reset } = useForm({ value: withUnit(config.value ?? "", unit) });
  const change = missingUnit(values.value, unit) ? null : `--config=${name}=${values.value}`;
  return html`<${Action}
    label="Edit ${name}"
    submit="Save"
    icon="edit"
    small
    iconOnly
    ...${altering(topic, change, warning)}
    done="Changed ${name}"
    onOpen=${reset}
  >
    ${config.documentation && html`<p>${meaning(config)}</p>`}
    <${AmountField}
      label="Value"
      unit=${unit}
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
    ...${altering(topic, `--unset=${config.name}`, warning)}
    done="Reset ${config.name}"
  >
    <p>The topic follows the brokers' setting again.</p>
    <${Facts} items=${[["Now", now], ["Afterwards", defaultOf(config)]]} />
    ${warning && html`<${Notice} tone="warn">${warning}<//>`}
  <//>`;
}

/** @param {{name: string, size: string, query: import("./types.js").Configs}} props */
export function Configs({ name: topic, size, query }) {
  const isHolding = Boolean(valueOf(query, TARGET));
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
    const props = { topic, config, warning: warningOf(config, size, isHolding) };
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
