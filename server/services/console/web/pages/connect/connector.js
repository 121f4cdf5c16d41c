// One connector: its tasks with their errors, and its config.

import { useCommand } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import {
  Badge,
  Card,
  Code,
  CopyButton,
  Facts,
  Loaded,
  Name,
  Notice,
  Page,
  Table,
  Tabs,
  useTab,
} from "../../ui/index.js";
import { EditConnector } from "./configure.js";
import { Delete, PauseOrResume, Restart, RestartTask } from "./controls.js";
import { command, HIDDEN, REFRESH_MS, State } from "./model.js";

/** @typedef {import("./model.js").Connector} Connector */
/** @typedef {import("./model.js").Instance} Instance */
/** @typedef {{cluster: string, connector: Connector}} Props */
/** @typedef {{name: string, value: string | null}} Setting */

const TABS = [
  { id: "tasks", label: "Tasks" },
  { id: "config", label: "Config" },
];
const MAX_TOPICS = 30;

/** @param {Connector} connector */
const failures = (connector) =>
  [connector, ...connector.tasks].filter(({ state }) => state === "FAILED");

/** @param {{cluster: string, name: string}} props */
export function ConnectorPage({ cluster, name }) {
  /** @type {import("../../lib/api.js").Query<Connector>} */
  const query = useCommand(command("describe", cluster, name), { refreshMs: REFRESH_MS });
  const [connector, target, tab] = [query.data, { cluster, name }, useTab(TABS)];
  const crumbs = [
    { label: "Connect", href: paths.connect() },
    { label: cluster, href: paths.connect(cluster) },
  ];
  const actions =
    connector &&
    html`
      <${EditConnector} cluster=${cluster} connector=${connector} />
      <${PauseOrResume} ...${target} state=${connector.state} />
      <${Restart} ...${target} hasFailed=${failures(connector).length > 0} />
      <${Delete} ...${target} />
    `;
  const badges = connector && html`<${State} state=${connector.state} />`;
  return html`<${Page} title=${name} ...${{ crumbs, badges, actions }}>
    <${Loaded} query=${query} what="the connector">
      ${(/** @type {Connector} */ loaded) => html`
        <${Failures} connector=${loaded} />
        <${Summary} connector=${loaded} />
        <${Tabs} tabs=${TABS} />
        <${tab === "tasks" ? Tasks : Settings} cluster=${cluster} connector=${loaded} />
      `}
    <//>
  <//>`;
}

/** @param {{connector: Connector}} props */
function Failures({ connector }) {
  const failed = failures(connector);
  if (failed.length === 0) return null;
  const isWhole = connector.state === "FAILED";
  const title = isWhole ? "The connector has failed" : `${plural(failed.length, "task")} failed`;
  return html`
    <${Notice} tone="bad" title=${title}>
      <p class="mono break">${failed[0].error}</p>
      <p>Connect does not retry by itself. Correct the cause, then restart what has failed.</p>
    <//>
    ${connector.trace && html`<${Code} text=${connector.trace} label="Trace" wrap=${false} />`}
  `;
}

/** @param {{connector: Connector}} props */
function Summary({ connector: { name, type, topics, config, ...connector } }) {
  const links = topics.slice(0, MAX_TOPICS).map((topic) => {
    return html`<${Name} text=${topic} href=${paths.topic(topic)} />`;
  });
  const more = topics.length > MAX_TOPICS && `and ${topics.length - MAX_TOPICS} more`;
  const group = config["consumer.override.group.id"] ?? `connect-${name}`;
  const groupLink = html`<${Name} text=${group} href=${paths.group(group)} />`;
  const items = [
    ["Type", type],
    ["Plugin", html`<span class="break">${connector.class}</span>`],
    ["Worker", connector.worker_id],
    ["Topics in use", links.length ? html`<div class="row">${links}${more}</div>` : "None yet"],
    type === "sink" && ["Consumer group", groupLink],
  ];
  return html`<${Card}><${Facts} items=${items} /><//>`;
}

/** @param {Props} props */
function Tasks({ cluster, connector: { name, tasks } }) {
  /** @type {import("../../ui/table.js").Column<Instance>[]} */
  const columns = [
    { key: "id", label: "Task" },
    { key: "state", label: "State", render: ({ state }) => html`<${State} state=${state} />` },
    { key: "worker_id", label: "Worker" },
    { key: "error", label: "Error", wrap: true },
    {
      key: "actions",
      label: "Actions",
      hideLabel: true,
      render: ({ id }) => html`<${RestartTask} cluster=${cluster} name=${name} task=${id} />`,
    },
  ];
  /** @param {Instance} task */
  const expand = ({ id, trace }) =>
    trace
      ? html`<${Code} text=${trace} label="Trace of task ${id}" />`
      : html`<p class="muted">This task has no error.</p>`;
  return html`<${Table}
    label="Tasks"
    sort="id"
    empty="The connector has no tasks"
    rowKey=${(/** @type {Instance} */ task) => task.id}
    ...${{ rows: tasks, columns, expand }}
  />`;
}

/** @type {import("../../ui/table.js").Column<Setting>[]} */
const SETTING_COLUMNS = [
  { key: "name", label: "Setting", render: ({ name }) => html`<span class="mono">${name}</span>` },
  {
    key: "value",
    label: "Value",
    wrap: true,
    render: ({ value }) =>
      value === HIDDEN
        ? html`<${Badge} icon="lock">secret<//>`
        : html`<span class="mono"><${Name} text=${value} /></span>`,
  },
];

/** @param {Props} props */
function Settings({ connector: { config } }) {
  return html`<${Table}
    label="Config"
    search="Search settings"
    sort="name"
    rows=${Object.entries(config).map(([name, value]) => ({ name, value }))}
    columns=${SETTING_COLUMNS}
    rowKey=${(/** @type {Setting} */ setting) => setting.name}
    toolbar=${html`<${CopyButton} label="Copy as JSON" text=${JSON.stringify(config, null, 2)} />`}
  />`;
}
