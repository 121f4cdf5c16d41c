// The last transaction of one transactional id, and its abort.

import { useCommand } from "../../lib/api.js";
import { duration, integer, plural, sum } from "../../lib/format.js";
import { html, useRef, useState } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import {
  Action,
  Button,
  Empty,
  Loaded,
  Name,
  Notice,
  Page,
  Stat,
  Stats,
  Table,
} from "../../ui/index.js";
import { ranges } from "../../ui/names.js";
import { TransactionState } from "./state.js";

/** @typedef {import("./state.js").Transaction} Transaction */
/** @typedef {{topic: string, partitions: number[]}} Row */

const CRUMBS = [{ label: "Transactions", href: paths.transactions() }];
const POLL_MS = 3000;
/** @type {import("../../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    key: "topic",
    label: "Topic",
    render: ({ topic }) => html`<${Name} text=${topic} href=${paths.topic(topic)} />`,
  },
  {
    key: "partitions",
    label: "Partition numbers",
    wrap: true,
    render: (row) => ranges(row.partitions),
  },
];

/**
 * @param {Transaction} before
 * @param {Transaction} now
 */
function continues(before, now) {
  return (
    now.state === "Ongoing" &&
    now.producer_id === before.producer_id &&
    now.producer_epoch === before.producer_epoch &&
    (now.open_ms ?? 0) >= (before.open_ms ?? 0)
  );
}

/** @param {{transaction: Transaction}} props */
function Abort({ transaction }) {
  const { id, state } = transaction;
  // The command names only the id, so it would abort whichever transaction is open by then.
  const seen = useRef({ transaction, hasEnded: false });
  const hasEnded = seen.current.hasEnded || !continues(seen.current.transaction, transaction);
  seen.current = { transaction, hasEnded };
  const [, redraw] = useState({});
  const open = () => {
    seen.current.hasEnded = false;
    redraw({});
  };
  return html`<${Action}
    label="Abort"
    title="Abort transaction"
    submit="Abort transaction"
    icon="stop"
    kind="danger"
    disabled=${state !== "Ongoing" && "Only an ongoing transaction can be aborted"}
    outdated=${hasEnded && "The transaction has ended. Close this dialog to see the next one."}
    args=${["transaction", "abort", `--id=${id}`]}
    confirm=${id}
    onOpen=${open}
    done="Aborted the transaction of ${id}"
  >
    <p>
      ${"Consumers with read_committed never see the transaction's records. Its producer is " +
      "fenced, and must be started again."}
    </p>
  <//>`;
}

/** @param {{transaction: Transaction}} props */
function Details({ transaction }) {
  const { overdue, open_ms: open, timeout_ms: timeout, partitions = {} } = transaction;
  const rows = Object.entries(partitions).map(([topic, all]) => ({ topic, partitions: all }));
  return html`
    ${overdue &&
    html`<${Notice} tone="warn" title="The transaction has outlasted its timeout">
      ${"The coordinator ends it as soon as the partitions below take writes. Check that each " +
      "has a leader and enough in-sync replicas."}
    <//>`}
    <${Stats}>
      <${Stat} label="Open for" value=${duration(open)} tone=${overdue ? "bad" : "neutral"} />
      <${Stat} label="Timeout" value=${duration(timeout)} />
      <${Stat}
        label="Producer"
        value=${String(transaction.producer_id)}
        hint="Epoch ${transaction.producer_epoch}"
      />
      <${Stat}
        label="Partitions"
        value=${integer(sum(rows.map((row) => row.partitions.length)))}
        hint="In ${plural(rows.length, "topic")}"
      />
    <//>
    <${Table}
      label="Partitions"
      rows=${rows}
      columns=${COLUMNS}
      empty="No partition waits for an outcome"
    />
  `;
}

/** @param {{id: string}} props */
export function TransactionPage({ id }) {
  /** @type {import("../../lib/api.js").Query<{transactions: Transaction[]}>} */
  const query = useCommand(["transaction", "describe", "--", id], { refreshMs: POLL_MS });
  const transaction = query.data?.transactions[0];
  if (query.error?.kind === "no_transactional_id") {
    return html`<${Page} title=${id} crumbs=${CRUMBS}>
      <${Empty} icon="transactions" title="There is no such transactional id">
        <${Button} href=${paths.transactions()}>Show all transactions<//>
      <//>
    <//>`;
  }
  return html`<${Page}
    title=${id}
    crumbs=${CRUMBS}
    badges=${transaction && html`<${TransactionState} transaction=${transaction} />`}
    actions=${transaction && html`<${Abort} transaction=${transaction} />`}
  >
    <${Loaded} query=${query} what="this transaction">
      ${() => html`<${Details} transaction=${transaction} />`}
    <//>
  <//>`;
}
