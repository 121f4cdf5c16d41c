// All mirrors, with their lag and their faults.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { CommandLine, Empty, Loaded, Name, Page, Table } from "../../ui/index.js";
import { LAG_COLUMNS, mirrored, POLL_MS, Problems, showState } from "./model.js";

/** @typedef {import("./model.js").Mirror} Mirror */

/** @type {import("../../ui/table.js").Column<Mirror>[]} */
const COLUMNS = [
  {
    key: "name",
    label: "Mirror",
    render: ({ name }) => html`<${Name} text=${name} href=${paths.mirrors(name)} />`,
  },
  { key: "from", label: "Source", render: ({ from }) => html`<${Name} text=${from} />` },
  { key: "state", label: "State", render: showState },
  { key: "topics", label: "Mirrored topics", numeric: true, value: (row) => mirrored(row).length },
  ...LAG_COLUMNS,
];

/** @param {Mirror} mirror */
function faults({ name, problems }) {
  const own = problems.filter((one) => one.is_fault);
  return own.map((one) => ({ ...one, problem: `mirror \`${name}\`: ${one.problem}` }));
}

export function MirrorList() {
  const query = useCommand(["mirror", "status"], { refreshMs: POLL_MS });
  const empty = html`<${Empty} icon="mirrors" title="No mirrors">
    <p>A mirror copies another cluster with the same offsets. Create one at a terminal:</p>
    <${CommandLine} args=${["mirror", "create", "NAME", "--from=HOST:PORT"]} />
  <//>`;
  return html`<${Page} title="Mirrors">
    <${Loaded} query=${query} what="the mirrors">
      ${(/** @type {{mirrors: Mirror[]}} */ { mirrors }) => html`
        <${Problems} problems=${mirrors.flatMap(faults)} />
        <${Table}
          label="Mirrors"
          rowKey=${(/** @type {Mirror} */ row) => row.name}
          ...${{ rows: mirrors, empty, columns: COLUMNS }}
        />
      `}
    <//>
  <//>`;
}
