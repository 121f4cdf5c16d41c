// Pause, resume, promote and fail over.

import { flag, plural } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import {
  Action,
  AmountField,
  CheckboxField,
  Notice,
  Table,
  TextField,
  useForm,
} from "../../ui/index.js";
import { LAG_COLUMNS, mirrored, Problems, seconds } from "./model.js";

/** @typedef {import("./model.js").Mirror} Mirror */
/**
 * @typedef {{topic: string, partition: number}} Place
 * @typedef {Place & import("./model.js").Lag & {contact_age_seconds: number | null}} Loss
 * @typedef {Place & {start_offset: import("./model.js").Int}} Aborted
 * @typedef {{dry_run: boolean, promoted: string[], failed_over: string[], losses: Loss[],
 *   aborted_transactions: Aborted[], problems: import("./model.js").Problem[]}} Sealed
 */

const NAMED = 10;
const SEALED = "The mirror is promoted or failed over.";
const TOPICS_HINT = "A regular expression for whole names. Empty: the whole mirror.";

const nameOf = (/** @type {Place} */ row) => `${row.topic}-${row.partition}`;

/** @type {import("../../ui/table.js").Column<Loss>[]} */
const LOSSES = [
  { key: "partition", label: "Partition", value: nameOf },
  ...LAG_COLUMNS,
  {
    key: "contact_age_seconds",
    label: "Last contact",
    numeric: true,
    render: (row) => seconds(row.contact_age_seconds),
  },
];
/** @type {import("../../ui/table.js").Column<Aborted>[]} */
const ABORTED = [
  { key: "partition", label: "Partition", value: nameOf },
  { key: "start_offset", label: "From offset", numeric: true },
  { key: "producer_id", label: "Producer" },
];

/** @param {Sealed} sealed */
function showSealed(sealed) {
  const { dry_run: isPlan, losses, aborted_transactions: aborted, problems } = sealed;
  const topics = [...sealed.promoted, ...sealed.failed_over];
  const title = `${isPlan ? "Makes" : "Made"} ${plural(topics.length, "topic")} writable`;
  const tone = problems.some((one) => one.is_fault) ? "warn" : isPlan ? "info" : "ok";
  const keyOf = (/** @type {Aborted} */ row) => `${nameOf(row)} ${row.start_offset}`;
  return html`<div class="stack">
    <${Notice} tone=${tone} title=${title}>
      ${topics.slice(0, NAMED).join(", ")}${topics.length > NAMED && ", …"}
    <//>
    ${losses.length > 0 &&
    html`<p>May be lost: the last known lag, and what the source got after the last contact.</p>
      <${Table} label="Losses" rows=${losses} columns=${LOSSES} rowKey=${nameOf} />`}
    ${aborted.length > 0 &&
    html`<p>These transactions are aborted, even if the source has committed them.</p>
      <${Table} label="Transactions" rows=${aborted} columns=${ABORTED} rowKey=${keyOf} />`}
    <${Problems} problems=${problems} />
  </div>`;
}

/**
 * The props that both ways of sealing share.
 * @param {string} name
 * @param {string[]} words The verb and its flags.
 */
function sealing(name, words) {
  return {
    args: ["mirror", ...words, "--", name],
    preview: ["mirror", ...words, "--dry-run", "--", name],
    renderPreview: showSealed,
    renderResult: showSealed,
    confirm: name,
    wide: true,
  };
}

/** @param {{mirror: Mirror}} props */
export function Promote({ mirror: { name, state } }) {
  const { values, field, reset } = useForm({ topics: "", wait: "", "ignore-groups": false });
  const flags = Object.entries(values).flatMap(([key, value]) => flag(key, value));
  return html`<${Action}
    label="Promote"
    title="Promote ${name}"
    icon="check"
    kind="primary"
    disabled=${state === "sealed" ? SEALED : state === "paused" && "Resume the mirror first."}
    labels=${{ wait: "Give up after" }}
    onOpen=${reset}
    ...${sealing(name, ["promote", ...flags])}
  >
    <p>
      ${"Waits until the copy is complete, and makes its topics writable. " +
      "Stop the source's producers and consumers first."}
    </p>
    <${TextField} label="Topics" mono hint=${TOPICS_HINT} ...${field("topics")} />
    <${AmountField}
      label="Give up after"
      unit="milliseconds"
      placeholder="60s"
      ...${field("wait")}
    />
    <${CheckboxField}
      label="Ignore groups"
      hint="Go on although groups still run at the source, or their offsets cannot be synced."
      ...${field("ignore-groups")}
    />
  <//>`;
}

/** @param {{mirror: Mirror}} props */
export function Failover({ mirror }) {
  const { values, field, reset } = useForm({ topics: "" });
  return html`<${Action}
    label="Fail over"
    title="Fail over ${mirror.name}"
    icon="warn"
    kind="danger"
    disabled=${mirror.state === "sealed" && mirrored(mirror).length === 0 && SEALED}
    onOpen=${reset}
    ...${sealing(mirror.name, ["failover", ...flag("topics", values.topics)])}
  >
    <p>Makes the topics writable without the source. What is not copied by now never will be.</p>
    <${TextField} label="Topics" mono hint=${TOPICS_HINT} ...${field("topics")} />
  <//>`;
}

/** @param {{mirror: Mirror}} props */
export function Pause({ mirror: { name, state } }) {
  const isPaused = state === "paused";
  // The state changes under the open dialog, which must keep its meaning.
  const [wasPaused, setWasPaused] = useState(isPaused);
  const verb = wasPaused ? "Resume" : "Pause";
  return html`<${Action}
    label=${isPaused ? "Resume" : "Pause"}
    icon=${isPaused ? "play" : "pause"}
    title="${verb} ${name}"
    submit=${verb}
    disabled=${state === "sealed" && SEALED}
    args=${["mirror", verb.toLowerCase(), "--", name]}
    done="${verb}d mirror ${name}"
    onOpen=${() => setWasPaused(isPaused)}
  >
    <p>
      ${wasPaused
        ? "Continues the copy where it has stopped."
        : "Stops the copy. Resume it before the source's retention deletes what is not copied."}
    </p>
  <//>`;
}
