// The quotas of users, client ids and IP addresses.

import { useCommand } from "../../lib/api.js";
import { byteRate, MISSING } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { withUnit } from "../../ui/amount.js";
import {
  Action,
  AmountField,
  Badge,
  CheckboxField,
  Empty,
  Loaded,
  Name,
  SelectField,
  Table,
  TextField,
  useForm,
} from "../../ui/index.js";

/**
 * @typedef {Record<string, string | null>} Entity A name for each type; null is the default.
 * @typedef {{entity: Entity, values: Record<string, number>}} EntityQuotas
 * @typedef {{entity: Entity, key: string, value: number}} Quota
 */

/** @type {Record<string, string>} */
const TYPES = { user: "User", "client-id": "Client id", ip: "IP address" };
const SCOPES = [
  { value: "user", label: "A user" },
  { value: "client-id", label: "A client id" },
  { value: "user client-id", label: "A client id of a user" },
  { value: "ip", label: "An IP address" },
];
const IP_KEY = "connection_creation_rate";
const SIZE = "Bytes a second, such as 10MiB.";
/**
 * @type {Record<string, {label: string, hint: string, unit?: "bytes",
 *   show: (value: number) => string}>}
 */
const KEYS = {
  producer_byte_rate: { label: "Produce rate", hint: SIZE, unit: "bytes", show: byteRate },
  consumer_byte_rate: { label: "Consume rate", hint: SIZE, unit: "bytes", show: byteRate },
  request_percentage: {
    label: "Request time",
    hint: "Percent of one core.",
    show: (value) => `${value} %`,
  },
  controller_mutation_rate: {
    label: "Partition changes",
    hint: "Created or deleted a second.",
    show: (value) => `${value}/s`,
  },
  [IP_KEY]: { label: "New connections", hint: "A second.", show: (value) => `${value}/s` },
};

/** @param {Entity} entity */
function entityFlags(entity) {
  return Object.entries(entity).map(([type, name]) =>
    name === null ? `--default-${type}` : `--${type}=${name}`,
  );
}

/** @param {string | null | undefined} name */
function part(name) {
  if (name === undefined) return MISSING;
  return name === null ? html`<${Badge}>default<//>` : html`<${Name} text=${name} />`;
}

/** @type {import("../../ui/table.js").Column<Quota>[]} */
const COLUMNS = [
  ...Object.entries(TYPES).map(([type, label]) => ({
    key: type,
    label,
    value: (/** @type {Quota} */ { entity }) => (entity[type] === null ? "default" : entity[type]),
    render: (/** @type {Quota} */ { entity }) => part(entity[type]),
  })),
  {
    key: "key",
    label: "Quota",
    render: ({ key }) => html`${KEYS[key]?.label} <span class="mono muted small">${key}</span>`,
  },
  {
    key: "value",
    label: "Limit",
    numeric: true,
    render: ({ key, value }) => KEYS[key]?.show(value) ?? String(value),
  },
  {
    key: "actions",
    label: "Actions",
    hideLabel: true,
    render: (quota) => html`<${ChangeQuota} quota=${quota} /><${RemoveQuota} quota=${quota} />`,
  },
];

export function Quotas() {
  /** @type {import("../../lib/api.js").Query<{quotas: EntityQuotas[]}>} */
  const query = useCommand(["quota", "list"], { refreshMs: 30_000 });
  const rows = (query.data?.quotas ?? []).flatMap(({ entity, values }) =>
    Object.entries(values).map(([key, value]) => ({ entity, key, value })),
  );
  const empty = html`<${Empty} icon="balance" title="No quotas">
    A quota keeps one client from taking a broker's whole capacity.
  <//>`;
  return html`
    <div class="spread">
      <p class="muted">Each broker enforces a quota separately, by delaying the client.</p>
      ${query.data && html`<${SetQuotas} />`}
    </div>
    <${Loaded} query=${query} what="the quotas" isEmpty=${() => rows.length === 0} empty=${empty}>
      ${() => html`<${Table}
        label="Quotas"
        search="Search quotas"
        rows=${rows}
        columns=${COLUMNS}
        rowKey=${(/** @type {Quota} */ { entity, key }) => JSON.stringify([entity, key])}
      />`}
    <//>
  `;
}

function SetQuotas() {
  /** Has the scope, a name or `default-TYPE` for each type, and a text for each quota. */
  const form = useForm(/** @type {Record<string, any>} */ ({ scope: "user" }));
  const { values } = form;
  /** @type {string[]} */
  const types = values.scope.split(" ");
  const keys = Object.keys(KEYS).filter((key) => (key === IP_KEY) === (values.scope === "ip"));
  const names = types.map((it) => [it, values[`default-${it}`] ? null : (values[it] ?? "")]);
  const pairs = keys.filter((key) => values[key]).map((key) => `${key}=${values[key]}`);
  const flags = entityFlags(Object.fromEntries(names));
  const isComplete = pairs.length > 0 && names.every(([, name]) => name !== "");
  /** @param {string} name */
  const text = (name) => ({ ...form.field(name), key: name, value: values[name] ?? "" });
  /** @param {string} type */
  const nameFields = (type) => html`<div class="stack" key=${type}>
    <${TextField} label=${TYPES[type]} disabled=${values[`default-${type}`]} ...${text(type)} />
    <${CheckboxField}
      label="Each ${type === "ip" ? TYPES.ip : TYPES[type].toLowerCase()} without its own quota"
      ...${form.field(`default-${type}`)}
      value=${Boolean(values[`default-${type}`])}
    />
  </div>`;
  /** @param {string} key */
  const limit = (key) => {
    const { label, hint, unit } = KEYS[key];
    return html`<${AmountField} ...${{ label, hint, unit }} ...${text(key)} />`;
  };
  return html`<${Action}
    label="Set quotas"
    icon="plus"
    kind="primary"
    args=${isComplete ? ["quota", "set", ...flags, ...pairs] : null}
    done="Set the quotas"
    onOpen=${form.reset}
  >
    <${SelectField} label="Applies to" options=${SCOPES} ...${form.field("scope")} />
    <div class="fields">${types.map(nameFields)}</div>
    <div class="fields">${keys.slice(0, 2).map(limit)}</div>
    ${keys.length > 2 && html`<div class="fields">${keys.slice(2).map(limit)}</div>`}
  <//>`;
}

/** @param {{quota: Quota}} props */
function ChangeQuota({ quota: { entity, key, value } }) {
  const { label, hint, unit } = KEYS[key] ?? { label: key };
  const form = useForm({ limit: withUnit(String(value), unit) });
  const { limit } = form.values;
  return html`<${Action}
    label="Change quota"
    icon="edit"
    small
    iconOnly
    args=${limit ? ["quota", "set", ...entityFlags(entity), `${key}=${limit}`] : null}
    done="Changed ${key}"
    onOpen=${form.reset}
  >
    <${AmountField} ...${{ label, hint, unit }} ...${form.field("limit")} />
  <//>`;
}

/** @param {{quota: Quota}} props */
function RemoveQuota({ quota: { entity, key } }) {
  return html`<${Action}
    label="Remove quota"
    icon="trash"
    small
    iconOnly
    args=${["quota", "remove", ...entityFlags(entity), key]}
    confirm=${entity.user || entity["client-id"] || entity.ip || "default"}
    done="Removed ${key}"
  >
    <p>The clients then get the next quota that matches them, or no limit.</p>
  <//>`;
}
