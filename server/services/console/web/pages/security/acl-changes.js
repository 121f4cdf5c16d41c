// Adds ACLs by role or by operation, and removes them after a preview.

import { flag, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Action, CheckboxField, SelectField, TextField, useForm } from "../../ui/index.js";
import { AclTable, KINDS, operationWord, ResourceFields, resourceFlags } from "./model.js";

/** @typedef {import("./model.js").Acl} Acl */
/** @typedef {ReturnType<typeof useForm<typeof BLANK>>} Form */

const ROLES = [
  { value: "producer", label: "Producer" },
  { value: "consumer", label: "Consumer" },
  { value: "custom", label: "Single operations" },
];
/** @type {Record<string, string>} */
const ROLE_HINTS = {
  producer: "Write, describe and create on the topic; write and describe on the transactional id.",
  consumer: "Read and describe on the topic; read on the group.",
};
const PERMISSIONS = ["Allow", "Deny"];
const PRINCIPAL_HINT = "A user, Group:NAME, or * for all.";
const ANY_NAME = "* stands for all.";
const BLANK = {
  principal: "",
  role: "producer",
  topic: "",
  group: "",
  transactionalId: "",
  type: "TOPIC",
  name: "",
  operations: /** @type {string[]} */ ([]),
  isPrefixed: false,
  permission: "Allow",
  host: "",
};

/**
 * Null while the form is incomplete.
 * @param {typeof BLANK} values
 */
function grantFlags({ role, topic, group, type, name, ...values }) {
  if (role === "producer") {
    const id = flag("transactional-id", values.transactionalId);
    return topic ? ["--producer", ...flag("topic", topic), ...id] : null;
  }
  if (role === "consumer") {
    return topic && group ? ["--consumer", ...flag("topic", topic), ...flag("group", group)] : null;
  }
  const resource = resourceFlags(type, name);
  const operations = flag("operation", values.operations.map(operationWord).join(","));
  const denies = values.permission === "Deny";
  const isComplete = resource.length > 0 && operations.length > 0;
  return isComplete ? [...operations, ...resource, ...flag("deny", denies)] : null;
}

/** @param {Partial<typeof BLANK> & {label?: string}} props The form's first values. */
export function AddAcls({ label = "Add ACLs", ...first }) {
  const form = useForm({ ...BLANK, ...first });
  const { field, values } = form;
  const { principal, role, host, isPrefixed } = values;
  const grant = principal ? grantFlags(values) : null;
  const scope = [...flag("prefixed", isPrefixed), ...flag("host", host)];
  return html`<${Action}
    label=${label}
    title="Add ACLs"
    submit="Add"
    icon="plus"
    kind="primary"
    args=${grant && ["acl", "add", ...flag("principal", principal), ...grant, ...scope]}
    labels=${{ prefixed: "The names are prefixes" }}
    done="Added ACLs for ${principal}"
    onOpen=${form.reset}
  >
    <div class="fields">
      <${TextField} label="Principal" hint=${PRINCIPAL_HINT} ...${field("principal")} />
      <${TextField} label="Host" hint="An address or range." placeholder="*" ...${field("host")} />
    </div>
    <${SelectField} label="Role" options=${ROLES} hint=${ROLE_HINTS[role]} ...${field("role")} />
    <${role === "custom" ? OperationFields : RoleFields} form=${form} />
    <${CheckboxField} label="The names are prefixes" ...${field("isPrefixed")} />
  <//>`;
}

/** @param {{form: Form}} props */
function RoleFields({ form }) {
  return html`<div class="fields">
    <${TextField} label="Topic" hint=${ANY_NAME} ...${form.field("topic")} />
    ${form.values.role === "consumer"
      ? html`<${TextField} label="Group" hint=${ANY_NAME} ...${form.field("group")} />`
      : html`<${TextField}
          label="Transactional id"
          hint="Optional."
          ...${form.field("transactionalId")}
        />`}
  </div>`;
}

/** @param {{form: Form}} props */
function OperationFields({ form }) {
  const { type, operations } = form.values;
  /** @param {string} operation */
  const checkbox = (operation) => {
    const others = operations.filter((other) => other !== operation);
    return html`<${CheckboxField}
      label=${operation}
      value=${operations.includes(operation)}
      onChange=${(/** @type {boolean} */ isOn) =>
        form.set({ operations: isOn ? [...others, operation] : others })}
    />`;
  };
  /** @param {string} chosen */
  const onChange = (chosen) => form.set({ type: chosen, operations: [] });
  return html`
    <div class="fields">
      <${ResourceFields}
        type=${{ value: type, onChange }}
        name=${form.field("name")}
        hint=${ANY_NAME}
      />
    </div>
    <fieldset class="field">
      <legend>Operations</legend>
      <div class="fields">${[...KINDS[type].operations, "ALL"].map(checkbox)}</div>
    </fieldset>
    <${SelectField} label="Permission" options=${PERMISSIONS} ...${form.field("permission")} />
  `;
}

/**
 * The props of an action that removes the ACLs with these flags.
 * @param {string} principal
 * @param {string[] | null} flags
 */
function removal(principal, flags) {
  const words = flags && ["acl", "remove", ...flag("principal", principal), ...flags];
  return {
    submit: "Remove",
    icon: "trash",
    wide: true,
    args: words && [...words, "--yes"],
    preview: words && [...words, "--dry-run"],
    confirm: words ? principal : undefined,
    done: `Removed ACLs of ${principal}`,
    renderPreview: (/** @type {{acls: Acl[]}} */ { acls }) => html`
      <p>This removes ${plural(acls.length, "ACL")}.</p>
      <${AclTable} label="ACLs to remove" acls=${acls} />
    `,
  };
}

/** @param {{acl: Acl}} props */
export function RemoveAcl({ acl }) {
  const resource = resourceFlags(acl.resource_type, acl.resource_name);
  const flags = [
    ...flag("operation", operationWord(acl.operation)),
    ...resource,
    ...flag("prefixed", acl.pattern_type === "PREFIXED"),
    // Otherwise `*` would stand for the wildcard, and not for this prefix.
    ...flag("verbatim", acl.pattern_type === "PREFIXED" && acl.resource_name === "*"),
    ...flag("host", acl.host !== "*" && acl.host),
    ...flag("deny", acl.permission === "DENY"),
  ];
  // Without a flag for each part, the command would also remove other ACLs.
  const isExact = resource.length > 0 && acl.host !== "" && acl.principal !== "";
  return html`<${Action}
    label="Remove ACL"
    small
    iconOnly
    disabled=${!isExact && "This ACL has an empty name or host: use kafka-acls"}
    ...${removal(acl.principal, flags)}
  />`;
}

/** @param {{principal: string}} props */
export function RemoveAcls({ principal: first }) {
  const form = useForm({ principal: first, type: "", name: "", isPrefixed: false });
  const { principal, type, name, isPrefixed } = form.values;
  const resource = resourceFlags(type, name);
  const isComplete = principal !== "" && (type === "" || resource.length > 0);
  const flags = isComplete ? [...resource, ...flag("prefixed", isPrefixed)] : null;
  return html`<${Action} label="Remove ACLs" onOpen=${form.reset} ...${removal(principal, flags)}>
    <p>Removes a principal's ACLs, also those that deny.</p>
    <div class="fields">
      <${TextField} label="Principal" ...${form.field("principal")} />
      <${ResourceFields} any="Any" type=${form.field("type")} name=${form.field("name")} />
    </div>
    <${CheckboxField} label="Only ACLs on prefixes" ...${form.field("isPrefixed")} />
  <//>`;
}
