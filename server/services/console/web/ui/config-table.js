// The settings of a topic, broker or group, with each value's origin and default.

import { MISSING } from "../lib/format.js";
import { html } from "../lib/html.js";
import { useParam } from "../lib/router.js";
import { Badge } from "./display.js";
import { CheckboxField } from "./fields.js";
import { Table } from "./table.js";

/**
 * @typedef {{name: string, value: string | null, origin: string, default?: string | null,
 *   isDefault: boolean, isSecret?: boolean, doc?: string | null}} Config
 */

/** @param {string | null | undefined} value */
function text(value) {
  if (value === "") return html`<i class="muted">empty</i>`;
  return html`<span class="mono">${value ?? MISSING}</span>`;
}

/** @type {import("./table.js").Column<Config>[]} */
const COLUMNS = [
  {
    key: "name",
    label: "Setting",
    wrap: true,
    render: ({ name, doc, isDefault }) => html`
      <span class=${isDefault ? "mono nowrap" : "mono nowrap strong"}>${name}</span>
      ${doc && html`<div class="hint config-doc">${doc}</div>`}
    `,
  },
  {
    key: "value",
    label: "Value",
    wrap: true,
    render: ({ value, isSecret }) =>
      isSecret ? html`<${Badge} icon="lock">secret<//>` : text(value),
  },
  {
    key: "origin",
    label: "Origin",
    render: ({ origin, isDefault }) =>
      isDefault
        ? html`<span class="muted">${origin}</span>`
        : html`<${Badge} tone="info">${origin}<//>`,
  },
  {
    key: "default",
    label: "Default",
    wrap: true,
    render: (config) => html`<span class="muted">${text(config.default)}</span>`,
  },
];

/**
 * Changed settings come first.
 * @param {{configs: Config[], id?: string, label?: string,
 *   action?: (config: Config) => import("../lib/html.js").View}} props
 */
export function ConfigTable({ configs, id = "", label = "Settings", action }) {
  const [changed, setChanged] = useParam(id ? `${id}.changed` : "changed");
  const rows = configs
    .filter((config) => !changed || !config.isDefault)
    .sort((a, b) => Number(a.isDefault) - Number(b.isDefault) || a.name.localeCompare(b.name));
  const hasDefaults = configs.some((config) => config.default !== undefined);
  const columns = COLUMNS.filter(({ key }) => key !== "default" || hasDefaults);
  if (action) columns.push({ key: "actions", label: "Actions", hideLabel: true, render: action });
  return html`<${Table}
    id=${id}
    label=${label}
    rows=${rows}
    columns=${columns}
    rowKey=${(/** @type {Config} */ config) => config.name}
    search="Search ${label.toLowerCase()}"
    empty=${changed ? "Every setting has its default" : "No settings"}
    toolbar=${html`<${CheckboxField}
      label="Changed only"
      value=${Boolean(changed)}
      onChange=${(/** @type {boolean} */ isOn) => setChanged(isOn ? "1" : "")}
    />`}
  />`;
}
