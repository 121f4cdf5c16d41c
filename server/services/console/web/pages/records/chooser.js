// The choice of a topic, for a URL that names none.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { paths, useParam } from "../../lib/router.js";
import { Button, CheckboxField, Empty, Loaded, Name, Page, Table } from "../../ui/index.js";

/** @typedef {{name: string, partitions: number, internal: boolean}} Topic */

/** @type {import("../../ui/table.js").Column<Topic>[]} */
const COLUMNS = [
  {
    key: "name",
    label: "Topic",
    render: ({ name }) => html`<${Name} text=${name} href=${paths.records(name)} />`,
  },
  { key: "partitions", label: "Partitions", numeric: true },
  {
    key: "live",
    label: "Live view",
    hideLabel: true,
    render: ({ name }) =>
      html`<${Button} small icon="play" href=${paths.records(name, { mode: "live" })}>Live<//>`,
  },
];

export function Chooser() {
  const query = useCommand(["topic", "list"], { refreshMs: 30_000 });
  const [internal, setInternal] = useParam("internal");
  const toolbar = html`<${CheckboxField}
    label="Show internal topics"
    value=${Boolean(internal)}
    onChange=${(/** @type {boolean} */ isShown) => setInternal(isShown ? "1" : "")}
  />`;
  const empty = html`<${Empty} title="No topics">
    Create one under <a href=${paths.topics()}>Topics</a>. Only topics that you may describe are
    listed.
  <//>`;
  return html`<${Page} title="Records" subtitle="Choose a topic to read, search or write.">
    <${Loaded} query=${query} what="topics">
      ${(/** @type {{topics: Topic[]}} */ { topics }) => html`<${Table}
        label="Topics"
        search="Search topics"
        sort="name"
        rows=${topics.filter((topic) => internal || !topic.internal)}
        rowKey=${(/** @type {Topic} */ topic) => topic.name}
        columns=${COLUMNS}
        ...${{ toolbar, empty }}
      />`}
    <//>
  <//>`;
}
