// One subject: a version's schema, all versions, and their differences.

import { useCommand } from "../../lib/api.js";
import { integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { href, paths, useParam } from "../../lib/router.js";
import { Badge, Loaded, Name, Page, Stat, Stats, Table, Tabs, useTab } from "../../ui/index.js";
import { DeleteSubject, DeleteVersion } from "./delete.js";
import { Differences } from "./differences.js";
import { formatName, REFRESH_MS, topicOf, versionName } from "./model.js";
import { Check, Register } from "./register.js";
import { SetLevel, SetMode, SettingStats, useSettings } from "./settings.js";
import { VersionView } from "./version.js";

/** @typedef {import("./model.js").Version} Version */

const CRUMBS = [{ label: "Schemas", href: paths.schemas() }];

/** @param {{subject: string}} props */
export function Subject({ subject }) {
  /** @type {import("../../lib/api.js").Query<Version[]>} */
  const query = useCommand(["schema", "list", "--deleted", "--", subject], {
    refreshMs: REFRESH_MS,
  });
  const settings = useSettings(subject);
  const live = query.data?.filter((one) => !one.deleted) ?? [];
  const latest = live.at(-1) ?? query.data?.at(-1);
  /** @type {import("../../lib/api.js").Query<import("./model.js").Details>} */
  const draft = useCommand(
    latest ? ["schema", "show", "--details", "--", versionName(latest)] : null,
  );
  const actions =
    latest &&
    html`
      <${Register} subject=${subject} latest=${draft.data} />
      <${Check} subject=${subject} latest=${draft.data} />
      <${SetLevel} subject=${subject} current=${settings.level.data} />
      <${SetMode} subject=${subject} current=${settings.mode.data} />
      <${DeleteSubject} subject=${subject} isDeleted=${latest.deleted} />
    `;
  const badges =
    latest &&
    html`<${Badge} tone="info">${formatName(latest.schemaType)}<//>
      ${latest.deleted && html`<${Badge} tone="warn">deleted<//>`}`;
  const subtitle = html`<${TopicLinks} subject=${subject} />`;
  /** @param {Version[]} versions */
  const content = (versions) => html`
    <${Stats}>
      <${Stat}
        label="Latest version"
        value=${integer(live.at(-1)?.version)}
        hint="${live.length} live, ${versions.length - live.length} deleted"
      />
      <${SettingStats} ...${settings} />
    <//>
    <${Sections} versions=${versions} latest=${latest} />
  `;
  return html`<${Page} title=${subject} crumbs=${CRUMBS} ...${{ actions, badges, subtitle }}>
    <${Loaded} query=${query} what="the subject" isEmpty=${() => !latest}>${content}<//>
  <//>`;
}

/**
 * Links to the topic that the subject's name stands for, if there is such a topic.
 * @param {{subject: string}} props
 */
function TopicLinks({ subject }) {
  const topic = topicOf(subject);
  const { data } = useCommand(topic ? ["topic", "describe", "--no-configs", "--", topic] : null);
  if (!topic || !data) return null;
  return html`For the ${subject.endsWith("-key") ? "keys" : "values"} of topic${" "}
    <${Name} text=${topic} href=${paths.topic(topic)} /> ·${" "}
    <a href=${paths.records(topic)}>Browse its records</a>`;
}

/** @param {{versions: Version[], latest: Version}} props */
function Sections({ versions, latest }) {
  const tabs = [
    { id: "schema", label: "Schema" },
    { id: "versions", label: "Versions", count: versions.length },
    { id: "differences", label: "Differences" },
  ];
  const tab = useTab(tabs);
  // A version that does not exist is the command's to refuse.
  const [version] = useParam("version", String(latest.version));
  const shown = { subject: latest.subject, versions, version };
  return html`
    <${Tabs} tabs=${tabs} />
    ${tab === "schema" && html`<${VersionView} ...${shown} />`}
    ${tab === "versions" && html`<${Versions} versions=${versions} />`}
    ${tab === "differences" && html`<${Differences} ...${shown} />`}
  `;
}

/** @param {{versions: Version[]}} props */
function Versions({ versions }) {
  /** @param {Version} row */
  const buttons = ({ subject, version, deleted }) => html`<div class="row schema-buttons">
    ${
      version !== versions[0].version &&
      html`<a href=${href(paths.schemas(), { subject, version, tab: "differences" })}>Changes</a>`
    }
    <${DeleteVersion} subject=${subject} version=${version} isDeleted=${deleted} />
  </div>`;
  /** @type {import("../../ui/table.js").Column<Version>[]} */
  const columns = [
    {
      key: "version",
      label: "Version",
      render: ({ subject, version }) =>
        html`<a href=${paths.subject(subject, version)}>Version ${version}</a>`,
    },
    { key: "id", label: "Schema id", numeric: true, render: (row) => row.id },
    { key: "format", label: "Format", value: (row) => formatName(row.schemaType) },
    {
      key: "references",
      label: "References",
      numeric: true,
      value: (row) => row.references?.length ?? 0,
    },
    {
      key: "deleted",
      label: "State",
      render: (row) => html`<${State} isDeleted=${row.deleted} />`,
    },
    { key: "actions", label: "Actions", hideLabel: true, render: buttons },
  ];
  return html`<${Table}
    label="Versions"
    rows=${versions}
    columns=${columns}
    rowKey=${(/** @type {Version} */ row) => String(row.version)}
    sort="-version"
  />`;
}

/** @param {{isDeleted: boolean}} props */
function State({ isDeleted }) {
  return isDeleted ? html`<${Badge}>deleted<//>` : html`<${Badge} tone="ok">live<//>`;
}
