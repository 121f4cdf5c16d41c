// The changes of a whole topic: more partitions, other replicas, other cores, its protection and
// its deletion.

import { flag, percent, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { navigate, paths } from "../../lib/router.js";
import {
  Action,
  AmountField,
  Facts,
  Notice,
  NumberField,
  TextField,
  useForm,
} from "../../ui/index.js";
import { renderLoss, renderUndo } from "./loss.js";
import { extent } from "./tiers.js";

/** @typedef {import("./types.js").Topic} Topic */

/** The topic of the schema registry. */
export const SCHEMAS = "_schemas";
/** The name of the mirror that an unfinished restore gives its topic. */
export const RESTORE = "corelog.restore";

/** @param {{topic: Topic}} props */
export function Grow({ topic: { name, partitions } }) {
  const { values, field, reset } = useForm({ count: String(partitions.length + 1) });
  const isMore = Number(values.count) > partitions.length;
  return html`<${Action}
    label="Add partitions"
    icon="plus"
    small
    args=${isMore ? ["topic", "grow", `--partitions=${values.count}`, "--", name] : null}
    done="${name} has ${plural(Number(values.count), "partition")}"
    onOpen=${reset}
  >
    <${NumberField}
      label="Partitions"
      min=${partitions.length + 1}
      hint="The new total. The topic has ${partitions.length} now."
      required
      ...${field("count")}
    />
    <${Notice} tone="warn">
      ${"Partitions cannot be removed. New records of a key may go to another partition than its " +
      "old ones, which breaks their order."}
    <//>
  <//>`;
}

/** @param {{topic: Topic}} props */
export function Replicate({ topic: { name, partitions } }) {
  const current = partitions.reduce((most, { replicas }) => Math.max(most, replicas.length), 0);
  const isEven = partitions.every(({ replicas }) => replicas.length === current);
  const { values, field, reset } = useForm({ factor: String(current), throttle: "" });
  const factor = Number(values.factor);
  const flags = [`--replication-factor=${values.factor}`, ...flag("throttle", values.throttle)];
  return html`<${Action}
    label="Change replicas"
    icon="nodes"
    small
    args=${factor >= 1 ? ["topic", "alter", ...flags, "--", name] : null}
    confirm=${factor >= 1 && factor < current ? name : undefined}
    done="${name} has ${plural(factor, "replica")}"
    onOpen=${reset}
  >
    <div class="fields">
      <${NumberField}
        label="Replication factor"
        min=${1}
        hint="The topic has ${isEven ? "" : "up to "}${plural(current, "replica")} now."
        required
        ...${field("factor")}
      />
      <${AmountField}
        label="Throttle"
        unit="bytes"
        placeholder="None"
        hint="Bytes per second and node, such as 50MiB"
        ...${field("throttle")}
      />
    </div>
    <p class="muted">The change ends when every new replica has copied its partition.</p>
  <//>`;
}

/** @param {{activity?: import("./types.js").Activity}} props */
function CoreLoads({ activity }) {
  /** @param {import("./types.js").Core} core */
  const words = ({ core, busy, pinned }) =>
    `core ${core ?? "?"}: ${percent(busy)} busy${pinned ? ", pinned" : ""}`;
  const items = (activity?.brokers ?? []).map(
    ({ id, cores }) => cores?.length && [`Node ${id}`, cores.map(words).join("; ")],
  );
  return html`<${Facts} items=${items.filter(Boolean)} />`;
}

/** @param {{name: string, current?: string, activity?: import("./types.js").Activity}} props */
export function Pin({ name, current = "", activity }) {
  const { values, field, reset } = useForm({ cores: current });
  const cores = values.cores.replaceAll(" ", "");
  const change = cores ? `--config=pinned.cores=${cores}` : "--unset=pinned.cores";
  return html`<${Action}
    label="Pin to cores"
    submit=${current && !cores ? "Unpin" : "Pin"}
    icon="pin"
    small
    args=${cores || current ? ["topic", "alter", change, "--", name] : null}
    done=${cores ? `Pinned ${name} to ${cores}` : `Unpinned ${name}`}
    onOpen=${reset}
  >
    <p>
      ${"These cores serve the topic, and other topics leave them. No data is copied. A node " +
      "that has none of the cores ignores the pin."}
    </p>
    <${TextField}
      label="Cores"
      mono
      hint="CPU numbers, such as 2,4-5. Leave the field empty to unpin the topic."
      ...${field("cores")}
    />
    <${CoreLoads} activity=${activity} />
  <//>`;
}

/** @param {{name: string, isOn: boolean}} props */
export function Protect({ name, isOn }) {
  return html`<${Action}
    label=${isOn ? "Lift protection" : "Protect"}
    icon="lock"
    args=${["topic", "alter", `--config=deletion.protection=${!isOn}`, "--", name]}
    done=${isOn ? `Lifted the protection of ${name}` : `Protected ${name}`}
  >
    <p>
      ${"While a topic is protected, no client can delete it, trim it or shorten its retention. " +
      "Its present retention goes on."}
    </p>
  <//>`;
}

/** @param {{name: string, topic?: Topic, mirror?: string}} props */
export function DeleteTopic({ name, topic, mirror }) {
  const size = extent(topic);
  return html`<${Action}
    label="Delete"
    title="Delete topic"
    submit="Delete topic"
    icon="trash"
    kind="danger"
    args=${["topic", "delete", ...flag("yes", name === SCHEMAS), "--", name]}
    preview=${["topic", "delete", "--dry-run", "--", name]}
    renderPreview=${renderUndo}
    renderWarning=${renderLoss}
    confirm=${name}
    done="Deleted topic ${name}"
    onDone=${() => navigate(paths.topics())}
  >
    <p>The topic, all its records${size} and its groups' offsets are deleted.</p>
    ${name === SCHEMAS &&
    html`<${Notice} tone="warn" title="All schemas of the registry are deleted with it">
      ${"Records that were written with them can no longer be decoded. Save the schemas first, " +
      "with corelog schema export."}
    <//>`}
    ${mirror && mirror !== RESTORE && html`<p>The mirror ${mirror} will copy the topic again.</p>`}
  <//>`;
}
