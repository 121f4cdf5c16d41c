// All groups, with their members and their lag.

import { useDetailedList } from "../../lib/costly.js";
import { plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Gaps, LoadingDetails } from "../../ui/gaps.js";
import { Empty, Loaded, Page, Table } from "../../ui/index.js";
import { GROUP_COLUMNS } from "./columns.js";
import { RestoreGroup } from "./restore.js";

/** @typedef {import("./columns.js").Listed} Listed */

export function GroupList() {
  /** @type {ReturnType<typeof useDetailedList<Listed>>} */
  const { list, details } = useDetailedList(["group", "list"], "--lag", "groups", "name");
  const empty = html`<${Empty} icon="groups" title="No groups">
    A group appears when a consumer joins it or commits an offset, if you may describe the group.
  <//>`;
  const subtitle = list.data && plural(list.data.length, "group");
  return html`<${Page} title="Groups" subtitle=${subtitle} actions=${html`<${RestoreGroup} />`}>
    <${Loaded} query=${list} what="the groups">
      ${(/** @type {Listed[]} */ rows) => html`
        <${Gaps} query=${details} />
        <${Table}
          label="Groups"
          search="Search groups"
          sort="name"
          rows=${rows}
          columns=${GROUP_COLUMNS}
          rowKey=${(/** @type {Listed} */ row) => row.name}
          toolbar=${html`<${LoadingDetails} query=${details} />`}
          empty=${empty}
        />
      `}
    <//>
  <//>`;
}
