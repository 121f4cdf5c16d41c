// The form for a new topic.

import { flag } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { navigate, paths } from "../../lib/router.js";
import { missingUnit, unitOf } from "../../ui/amount.js";
import {
  Action,
  AmountField,
  NumberField,
  PairsField,
  SelectField,
  TextField,
  useForm,
} from "../../ui/index.js";

const MAX_NAME_LENGTH = 249;
const POLICIES = [
  { value: "", label: "Broker's default" },
  { value: "delete", label: "Delete old records" },
  { value: "compact", label: "Compact by key" },
  { value: "compact,delete", label: "Compact and delete" },
];
const COMMON_CONFIGS = [
  "compression.type",
  "delete.retention.ms",
  "deletion.protection",
  "local.retention.bytes",
  "local.retention.ms",
  "max.message.bytes",
  "message.timestamp.type",
  "min.compaction.lag.ms",
  "min.insync.replicas",
  "pinned.cores",
  "remote.storage.enable",
  "retention.bytes",
  "segment.bytes",
  "segment.ms",
];
const BLANK = {
  name: "",
  partitions: "",
  replicas: "",
  policy: "",
  retention: "",
  configs: /** @type {import("../../ui/fields.js").Pair[]} */ ([]),
};

/** @param {string} name */
export function nameProblem(name) {
  if (/[^\w.-]/.test(name)) return "Use only letters, digits, dots, underscores and hyphens.";
  return name.length > MAX_NAME_LENGTH ? `Use at most ${MAX_NAME_LENGTH} characters.` : "";
}

/** @param {typeof BLANK.configs} configs */
function unitProblem(configs) {
  const problems = configs.map(({ key, value }) => {
    const problem = missingUnit(value, unitOf(key.trim()));
    return problem && `${key.trim()}: ${problem}`;
  });
  return problems.find(Boolean);
}

/** @param {typeof BLANK} values */
function command({ name, partitions, replicas, policy, retention, configs }) {
  if (!name || nameProblem(name)) return null;
  if (missingUnit(retention, "milliseconds") || unitProblem(configs)) return null;
  const settings = [
    policy && `cleanup.policy=${policy}`,
    retention && `retention.ms=${retention}`,
    ...configs.map(({ key, value }) => key.trim() && `${key.trim()}=${value}`),
  ];
  const sizes = [...flag("partitions", partitions), ...flag("replication-factor", replicas)];
  return ["topic", "create", ...sizes, ...flag("config", settings), "--", name];
}

export function CreateTopic() {
  const { values, field, reset } = useForm(BLANK);
  const [problem, unitless] = [nameProblem(values.name), unitProblem(values.configs)];
  const optional = { placeholder: "Broker's default" };
  return html`<${Action}
    label="Create topic"
    icon="plus"
    kind="primary"
    args=${command(values)}
    done="Created topic ${values.name}"
    onOpen=${reset}
    onDone=${() => navigate(paths.topic(values.name))}
  >
    <${TextField} label="Name" mono required error=${problem} ...${field("name")} />
    <div class="fields">
      <${NumberField} label="Partitions" min=${1} ...${optional} ...${field("partitions")} />
      <${NumberField} label="Replication factor" min=${1} ...${optional} ...${field("replicas")} />
    </div>
    <div class="fields">
      <${SelectField} label="Cleanup policy" options=${POLICIES} ...${field("policy")} />
      <${AmountField}
        label="Retention"
        unit="milliseconds"
        hint="Such as 12h or 7d; -1 for no limit"
        ...${optional}
        ...${field("retention")}
      />
    </div>
    <${PairsField}
      label="Other configs"
      keyLabel="Config"
      addLabel="Add config"
      suggestions=${COMMON_CONFIGS}
      hint=${unitless && html`<span class="tone-bad">${unitless}</span>`}
      ...${field("configs")}
    />
  <//>`;
}
