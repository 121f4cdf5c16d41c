// All transactional ids: overdue transactions first, then the open ones by age.

import { useDetailedList } from "../../lib/costly.js";
import { duration, integer, plural } from "../../lib/format.js";
import { html, useMemo } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Gaps, LoadingDetails } from "../../ui/gaps.js";
import { Empty, Loaded, Name, Notice, Page, Table } from "../../ui/index.js";
import { TopicLinks } from "../../ui/names.js";
import { Hanging } from "./hanging.js";
import { isOpen, TransactionState } from "./state.js";

/** @typedef {import("./state.js").Transaction} Transaction */

const topicsOf = (/** @type {Transaction} */ row) => Object.keys(row.partitions ?? {});

/** @type {import("../../ui/table.js").Column<Transaction>[]} */
const COLUMNS = [
  {
    key: "id",
    label: "Transactional id",
    render: ({ id }) => html`<${Name} text=${id} href=${paths.transaction(id)} />`,
  },
  {
    key: "state",
    label: "State",
    value: (row) => (row.overdue ? `Overdue ${row.state}` : row.state),
    render: (row) => html`<${TransactionState} transaction=${row} />`,
  },
  { key: "producer_id", label: "Producer" },
  {
    key: "topics",
    label: "Topics",
    value: topicsOf,
    render: (row) => html`<${TopicLinks} names=${topicsOf(row)} />`,
  },
  { key: "open_ms", label: "Open for", numeric: true, render: (row) => duration(row.open_ms) },
  { key: "timeout_ms", label: "Timeout", numeric: true, render: (row) => duration(row.timeout_ms) },
];

/** @type {(a: Transaction, b: Transaction) => number} */
const byUrgency = (a, b) =>
  Number(b.overdue ?? false) - Number(a.overdue ?? false) ||
  Number(isOpen(b)) - Number(isOpen(a)) ||
  (b.open_ms ?? 0) - (a.open_ms ?? 0);

export function TransactionList() {
  const args = ["transaction", "list"];
  /** @type {ReturnType<typeof useDetailedList<Transaction>>} */
  const { list, details } = useDetailedList(args, "--details", "transactions", "id");
  const rows = useMemo(() => [...(list.data ?? [])].sort(byUrgency), [list.data]);
  const overdue = rows.filter((row) => row.overdue).length;
  const open = integer(rows.filter(isOpen).length);
  const subtitle = list.data && `${plural(rows.length, "transactional id")} · ${open} open`;
  const empty = html`<${Empty} icon="transactions" title="No transactions">
    No producer has used a transactional.id that you may describe.
  <//>`;
  return html`<${Page} title="Transactions" subtitle=${subtitle}>
    ${overdue > 0 &&
    html`<${Notice} tone="warn" title=${plural(overdue, "overdue transaction")}>
      ${"The coordinator cannot end a transaction while one of its partitions takes no writes. " +
      "Consumers with read_committed wait until then."}
    <//>`}
    <${Hanging} />
    <${Loaded} query=${list} what="the transactions">
      ${() => html`
        <${Gaps} query=${details} />
        <${Table}
          label="Transactions"
          search="Search transactions"
          rowKey=${(/** @type {Transaction} */ row) => row.id}
          toolbar=${html`<${LoadingDetails} query=${details} />`}
          ...${{ rows, empty, columns: COLUMNS }}
        />
      `}
    <//>
  <//>`;
}
