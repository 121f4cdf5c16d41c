// The clients of the cluster or of one topic, with their habits and what is left out.

import { useCostlyCommand } from "../../lib/costly.js";
import { byteRate, bytes, duration, integer, MISSING, plural, rate } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Gaps } from "../../ui/gaps.js";
import { Badge, Empty, Facts, Loaded, Message, Name, Notice, Table, Time } from "../../ui/index.js";
import { TopicLinks } from "../../ui/names.js";

/**
 * @typedef {{name: string, last_write_ms: number | null, last_read_ms: number | null}} Use
 * @typedef {object} Client
 * @property {string} principal
 * @property {string} client_id
 * @property {string} address
 * @property {string | null} library
 * @property {string | null} version
 * @property {string} kind
 * @property {number[]} brokers
 * @property {number} open_connections
 * @property {number} last_seen_ms
 * @property {number} bytes_in_per_second
 * @property {number} bytes_out_per_second
 * @property {number} records_in_per_second
 * @property {number} requests_per_second
 * @property {number} connections_per_second
 * @property {number} commits_per_second
 * @property {number | null} batch_bytes
 * @property {number} errors
 * @property {number} throttled_ms
 * @property {{name: string, time_ms: number} | null} last_error
 * @property {Use[]} topics
 * @property {string[]} groups
 * @property {{name: string, problem: string, remedy: string}[]} habits
 * @typedef {{clients: Client[], more_clients: number}} Listing
 * @typedef {import("../../ui/table.js").Column<Client>} Column
 */

const ROWS = 2000;

/** @type {(client: Client, last: "last_write_ms" | "last_read_ms") => string[]} */
const used = (client, last) => client.topics.filter((it) => it[last] !== null).map((it) => it.name);
/** @type {(client: Client) => string} */
const software = ({ library, version }) => [library, version].filter(Boolean).join(" ");
/** @type {(client: Client) => string} */
const keyOf = (it) =>
  JSON.stringify([it.client_id, it.principal, it.address, software(it), it.kind]);

/** @type {(key: string, label: string, value: (client: Client) => string) => Column} */
const named = (key, label, value) => ({
  ...{ key, label, value },
  render: (client) => html`<${Name} text=${value(client)} />`,
});

/** @type {(key: keyof Client, label: string, format: (value: number) => string) => Column} */
const figure = (key, label, format) => ({
  ...{ key, label, numeric: true },
  render: (client) => format(Number(client[key])),
});

/** @type {(label: string, last: "last_write_ms" | "last_read_ms") => Column} */
const topics = (label, last) => ({
  key: label.toLowerCase(),
  label,
  value: (client) => used(client, last),
  render: (client) => html`<${TopicLinks} names=${used(client, last)} />`,
});

/** @type {Column} */
const ROLE = {
  key: "role",
  label: "Role",
  value: (client) => [
    ...used(client, "last_write_ms").map(() => "Writes"),
    ...used(client, "last_read_ms").map(() => "Reads"),
  ],
};

/** @type {(uses: Column[]) => Column[]} */
const columnsWith = (uses) => [
  named("client_id", "Client id", (client) => client.client_id),
  named("principal", "Principal", (client) => client.principal),
  { key: "address", label: "Address" },
  named("library", "Library", (client) => software(client) || MISSING),
  ...uses,
  {
    key: "habits",
    label: "Habits",
    value: ({ habits }) => habits.map(({ name }) => name),
    render: ({ habits }) =>
      habits.length ? habits.map(({ name }) => html`<${Badge} tone="warn">${name}<//>`) : MISSING,
  },
  figure("bytes_in_per_second", "In", byteRate),
  figure("bytes_out_per_second", "Out", byteRate),
  figure("requests_per_second", "Requests", rate),
  figure("errors", "Errors", integer),
  figure("throttled_ms", "Throttled", (ms) => (ms > 0 ? duration(ms) : MISSING)),
];
const OF_CLUSTER = columnsWith([
  topics("Writes", "last_write_ms"),
  topics("Reads", "last_read_ms"),
]);
const OF_TOPIC = columnsWith([ROLE]);

/** @type {(names: string[], path: (name: string) => string) => import("../../lib/html.js").View} */
const links = (names, path) =>
  names.length === 0
    ? MISSING
    : names.map((name) => html`<div><${Name} text=${name} href=${path(name)} /></div>`);

/** @param {Client} client */
function details(client) {
  const error = client.last_error;
  const facts = [
    ["Last seen", html`<${Time} ms=${client.last_seen_ms} />`],
    ["Open connections", integer(client.open_connections)],
    ["New connections", rate(client.connections_per_second)],
    ["Records in", rate(client.records_in_per_second)],
    ["Mean batch", bytes(client.batch_bytes)],
    ["Commits", rate(client.commits_per_second)],
    ["Brokers", client.brokers.join(", ")],
    error && ["Last error", html`${error.name}, <${Time} ms=${error.time_ms} />`],
    ["Groups", links(client.groups, paths.group)],
    ["Writes", links(used(client, "last_write_ms"), paths.topic)],
    ["Reads", links(used(client, "last_read_ms"), paths.topic)],
  ];
  return html`
    ${client.habits.map(
      ({ problem, remedy }) =>
        html`<${Notice} tone="warn" title=${problem[0].toUpperCase() + problem.slice(1)}>
          <${Message} text="Remedy: ${remedy}" />
        <//>`,
    )}
    <${Facts} items=${facts} />
  `;
}

/** @param {{listing: Listing}} props */
function Remarks({ listing: { clients, more_clients: more } }) {
  const harmful = clients.filter(({ habits }) => habits.length > 0).length;
  return html`
    ${harmful > 0 &&
    html`<${Notice} tone="warn" title="${plural(harmful, "client")} with a harmful habit">
      Open a client's row for the remedy.
    <//>`}
    ${more > 0 &&
    html`<${Notice} title="${plural(more, "more client")} with less load">
      <${Message} text=${"`corelog client list` finds them by principal, client id or address."} />
    <//>`}
  `;
}

/** @param {{topic?: string}} props */
export function ClientTable({ topic }) {
  const filter = topic === undefined ? [] : [`--topic=${topic}`];
  const query = useCostlyCommand(["client", "list", `--rows=${ROWS}`, ...filter]);
  const empty = html`<${Empty} icon="clients" title="No clients">
    No client has used ${topic === undefined ? "the cluster" : "this topic"} in the last 15 minutes.
  <//>`;
  return html`<${Loaded} query=${query} what="the clients">
    ${(/** @type {Listing} */ listing) => html`
      <${Gaps} query=${query} />
      <${Remarks} listing=${listing} />
      <${Table}
        label="Clients"
        search="Search clients"
        rows=${listing.clients}
        columns=${topic === undefined ? OF_CLUSTER : OF_TOPIC}
        rowKey=${keyOf}
        expand=${details}
        empty=${empty}
      />
    `}
  <//>`;
}
