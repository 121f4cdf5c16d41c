// One version: its text, its ids, and its references in both directions.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { paths, setParams } from "../../lib/router.js";
import { Card, Facts, Json, Loaded, Name, Notice, SelectField, Table } from "../../ui/index.js";
import { formatName, REFRESH_MS, versionName } from "./model.js";
import { SchemaText } from "./text.js";

/** @typedef {import("./model.js").Version} Version */
/** @typedef {import("./model.js").Details} Details */
/** @typedef {import("./model.js").Place & {name?: string}} Link */

/**
 * Chooses a version, and keeps the choice in the URL's parameter `param`.
 * @param {{label: string, param: string, value: string, versions: Version[]}} props
 */
export function VersionField({ label, param, value, versions }) {
  const options = versions.map(({ version, deleted }) => ({
    value: String(version),
    label: `Version ${version}${deleted ? " (deleted)" : ""}`,
  }));
  const onChange = (/** @type {string} */ to) => setParams({ [param]: to }, { push: true });
  return html`<${SelectField} ...${{ label, value, onChange }} options=${options.reverse()} />`;
}

/** @param {{subject: string, versions: Version[], version: string}} props */
export function VersionView({ subject, versions, version }) {
  const query = useCommand(["schema", "show", "--details", "--", `${subject}@${version}`], {
    refreshMs: REFRESH_MS,
  });
  return html`
    <div class="toolbar">
      <${VersionField} label="Version" param="version" value=${version} versions=${versions} />
    </div>
    <${Loaded} query=${query} what="the version">
      ${(/** @type {Details} */ details) => html`<${Shown} details=${details} />`}
    <//>
  `;
}

/** @param {{details: Details}} props */
function Shown({ details }) {
  const { id, guid, schemaType, indented, metadata, ruleSet, references, targets } = details;
  const facts = [
    ["Schema id", String(id)],
    ["Format", formatName(schemaType)],
    guid && ["GUID", html`<span class="mono break">${guid}</span>`],
  ];
  const uses = targets.map((target, index) => ({ ...target, name: references?.[index].name }));
  return html`
    ${
      details.deleted &&
      html`<${Notice} tone="warn" title="This version is deleted">
        Records with its schema id can still be decoded.
      <//>`
    }
    <div class="schema-version">
      <div class="stack">
        <${SchemaText} text=${indented} schemaType=${schemaType} />
        <${Attachment} title="Metadata" value=${metadata} />
        <${Attachment} title="Rules" value=${ruleSet} />
      </div>
      <div class="stack">
        <${Card}><${Facts} items=${facts} /><//>
        <${Links} id="uses" title="References" links=${uses} none="It refers to no other schema." />
        <${Links}
          id="users"
          title="Referenced by"
          links=${details.referencedBy}
          none="No live version that you may see refers to it."
        />
      </div>
    </div>
  `;
}

/** @param {{title: string, value: unknown}} props */
function Attachment({ title, value }) {
  return value && html`<${Card} title=${title}><${Json} value=${value} label=${title} /><//>`;
}

/** @param {{id: string, title: string, links: Link[], none: string}} props */
function Links({ id, title, links, none }) {
  if (links.length === 0) return html`<${Card} title=${title}><p class="muted">${none}</p><//>`;
  /** @type {import("../../ui/table.js").Column<Link>[]} */
  const columns = [
    {
      key: "subject",
      label: "Subject",
      wrap: true,
      render: ({ subject, version, name }) => html`
        <${Name} text=${subject} href=${paths.subject(subject, version)} />
        ${name && html`<div class="muted small">as <${Name} text=${name} /></div>`}
      `,
    },
    { key: "version", label: "Version", numeric: true },
  ];
  const rowKey = (/** @type {Link} */ link) => `${link.name}=${versionName(link)}`;
  return html`<${Card} title=${title} flush>
    <${Table} label=${title} rows=${links} pageSize=${10} ...${{ id, columns, rowKey }} />
  <//>`;
}
