// The groups that read a topic, with their lag in it.

import { useCostlyCommand } from "../../lib/costly.js";
import { html } from "../../lib/html.js";
import { Gaps } from "../../ui/gaps.js";
import { Empty, Loaded, Table } from "../../ui/index.js";
import { GROUP_COLUMNS } from "../groups/columns.js";

/** @typedef {import("../groups/columns.js").Listed} Listed */

const COLUMNS = GROUP_COLUMNS.filter(({ key }) => key !== "topics");

/** @param {{name: string}} props */
export function Consumers({ name }) {
  const query = useCostlyCommand(["group", "list", "--lag", `--topic=${name}`]);
  const empty = html`<${Empty} icon="groups" title="No consumers">
    No group that you may describe has offsets or members in this topic.
  <//>`;
  return html`<${Loaded} query=${query} what="the consumers">
    ${(/** @type {{groups: Listed[]}} */ { groups }) => html`
      <${Gaps} query=${query} />
      <${Table}
        label="Consumers"
        search="Search groups"
        sort="-lag"
        rows=${groups}
        columns=${COLUMNS}
        rowKey=${(/** @type {Listed} */ row) => row.name}
        empty=${empty}
      />
    `}
  <//>`;
}
