// ACLs as `corelog acl` prints and takes them, and the parts that show them.

import { flag } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Name, SelectField, Table, TextField } from "../../ui/index.js";

/**
 * @typedef {{resource_type: string, resource_name: string, pattern_type: string, principal: string,
 *   host: string, operation: string, permission: string, suspect?: string}} Acl
 * @typedef {{label: string, flag: string, operations: string[],
 *   path?: (name: string) => string}} Kind
 * @typedef {{value: string, onChange: (value: string) => void}} Bound
 */

const CONFIGS = ["DESCRIBE_CONFIGS", "ALTER_CONFIGS"];

/** @type {Record<string, Kind>} */
export const KINDS = {
  TOPIC: {
    label: "Topic",
    flag: "topic",
    operations: ["READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", ...CONFIGS],
    path: paths.topic,
  },
  GROUP: {
    label: "Group",
    flag: "group",
    operations: ["READ", "DELETE", "DESCRIBE", ...CONFIGS],
    path: paths.group,
  },
  CLUSTER: {
    label: "Cluster",
    flag: "cluster",
    operations: ["DESCRIBE", "ALTER", "CREATE", ...CONFIGS, "CLUSTER_ACTION", "IDEMPOTENT_WRITE"],
  },
  TRANSACTIONAL_ID: {
    label: "Transactional id",
    flag: "transactional-id",
    operations: ["WRITE", "DESCRIBE", "TWO_PHASE_COMMIT"],
    path: paths.transaction,
  },
  DELEGATION_TOKEN: {
    label: "Delegation token",
    flag: "delegation-token",
    operations: ["DESCRIBE"],
  },
  USER: { label: "User", flag: "user-principal", operations: ["CREATE_TOKENS", "DESCRIBE_TOKENS"] },
};

/**
 * The type of resource that a URL names, if there is one.
 * @param {string | null} text
 */
export function typeOf(text) {
  const type = text?.toUpperCase() ?? "";
  return Object.hasOwn(KINDS, type) ? type : "";
}

/**
 * Nothing while the type or the name is missing.
 * @param {string} type
 * @param {string} name
 */
export function resourceFlags(type, name) {
  return type ? flag(KINDS[type].flag, type === "CLUSTER" || name) : [];
}

/** @param {string} operation */
export function operationWord(operation) {
  return operation.toLowerCase().replaceAll("_", "-");
}

/** @param {{type: Bound, name: Bound, any?: string, hint?: string}} props `any` labels no type. */
export function ResourceFields({ type, name, any, hint }) {
  const kinds = Object.entries(KINDS).map(([value, { label }]) => ({ value, label }));
  const hasName = type.value !== "" && type.value !== "CLUSTER";
  return html`
    <${SelectField}
      label="Resource type"
      options=${any ? [{ value: "", label: any }, ...kinds] : kinds}
      ...${type}
    />
    <${TextField}
      label="Resource name"
      hint=${hint}
      disabled=${!hasName}
      value=${hasName ? name.value : ""}
      onChange=${name.onChange}
    />
  `;
}

/** @param {{acl: Acl}} props */
function Resource({ acl: { resource_type: type, resource_name: name, ...acl } }) {
  const isPrefix = acl.pattern_type === "PREFIXED";
  const href = isPrefix || name === "*" ? undefined : KINDS[type]?.path?.(name);
  return html`
    <span class="row">
      <${Name} text=${name} href=${href} />
      ${isPrefix ? html`<${Badge}>prefix<//>` : name === "*" && html`<${Badge}>all<//>`}
    </span>
    ${acl.suspect && html`<div class="hint tone-warn">May never match: ${acl.suspect}</div>`}
  `;
}

/** @type {import("../../ui/table.js").Column<Acl>[]} */
export const ACL_COLUMNS = [
  { key: "principal", label: "Principal", render: (it) => html`<${Name} text=${it.principal} />` },
  {
    key: "permission",
    label: "Permission",
    render: ({ permission }) =>
      permission === "DENY"
        ? html`<${Badge} tone="bad">Deny<//>`
        : html`<${Badge} tone="ok">Allow<//>`,
  },
  { key: "operation", label: "Operation" },
  { key: "type", label: "Type", value: (acl) => KINDS[acl.resource_type]?.label },
  {
    key: "resource",
    label: "Resource",
    value: (acl) => acl.resource_name + (acl.pattern_type === "PREFIXED" ? " prefix" : ""),
    render: (acl) => html`<${Resource} acl=${acl} />`,
  },
  { key: "host", label: "Host" },
];

/** @param {{acls: Acl[], label: string}} props */
export function AclTable({ acls, label }) {
  const table = { label, rows: acls, columns: ACL_COLUMNS };
  return html`<${Table} id="acl" pageSize=${10} empty="No ACL matches" ...${table} />`;
}
