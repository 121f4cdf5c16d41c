// One topic: its actions, its key figures and its tabs.

import { useCommand } from "../../lib/api.js";
import { useCostlyCommand } from "../../lib/costly.js";
import { bound, byteRate, bytes, integer, plural, rate, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { href, paths } from "../../lib/router.js";
import { Badge, Button, Empty, Loaded, Page, Stat, Stats, Tabs, useTab } from "../../ui/index.js";
import { RemoteStat } from "../../ui/remote.js";
import { ClientTable } from "../clients/table.js";
import { ChangeList } from "../changes/list.js";
import { Acls } from "./acls.js";
import { DeleteTopic, Grow, Pin, Protect, Replicate, RESTORE, SCHEMAS } from "./actions.js";
import { Configs, TARGET, valueOf } from "./configs.js";
import { Consumers } from "./consumers.js";
import { Health } from "./health.js";
import { Partitions, recordsOf } from "./partitions.js";
import { Retention } from "./retention.js";
import { extent } from "./tiers.js";
import { Trim } from "./trim.js";
import { UsageStats } from "./usage.js";

/** @typedef {import("./types.js").Topic} Topic */
/** @typedef {import("./types.js").Activity} Activity */

const CRUMBS = [{ label: "Topics", href: paths.topics() }];
const TABS = [
  { id: "partitions", label: "Partitions" },
  { id: "consumers", label: "Consumers" },
  { id: "clients", label: "Clients" },
  { id: "configs", label: "Configs" },
  { id: "retention", label: "Retention" },
  { id: "acls", label: "ACLs" },
  { id: "changes", label: "Changes" },
];
const IDLE = { bytes_in_per_second: 0, bytes_out_per_second: 0, records_in_per_second: 0 };
const POLL_MS = 5000;

/** @param {{topic: Topic, activity?: Activity}} props */
function Figures({ topic, activity }) {
  const counts = topic.partitions.map(recordsOf);
  const rates = activity?.topics ? (activity.topics[0] ?? IDLE) : undefined;
  const known = (/** @type {string} */ text) => bound(text, !activity?.are_rates_complete);
  return html`<${Stats}>
    <${Stat}
      label="Partitions"
      value=${integer(topic.partitions.length)}
      hint="${plural(topic.partitions[0]?.replicas.length, "replica")} each"
    />
    <${Stat}
      label="Records"
      value=${integer(counts.includes(null) ? null : sum(counts))}
      hint="By offsets"
    />
    <${Stat}
      label=${topic.remote ? "Local" : "Size"}
      value=${bytes(topic.bytes)}
      hint=${topic.disk_bytes !== null && `${bytes(topic.disk_bytes)} with replicas`}
    />
    <${RemoteStat} remote=${topic.remote} />
    <${Stat}
      label="In"
      value=${known(byteRate(rates?.bytes_in_per_second))}
      hint=${rates && known(rate(rates.records_in_per_second, "records"))}
    />
    <${Stat} label="Out" value=${known(byteRate(rates?.bytes_out_per_second))} />
    <${UsageStats} topic=${topic} />
  <//>`;
}

/** @param {import("./types.js").Configs} configs */
function isProtected(configs) {
  return valueOf(configs, "deletion.protection") === "true";
}

/** @param {{topic: Topic, configs: import("./types.js").Configs}} props */
function Badges({ topic, configs }) {
  const led = topic.partitions.filter(({ leader }) => leader !== null);
  const behind = led.filter(({ in_sync, replicas }) => in_sync.length < replicas.length);
  const offline = topic.partitions.filter((one) => one.leader === null || one.remote?.held);
  const cores = valueOf(configs, "pinned.cores");
  const mirror = valueOf(configs, "mirror.name");
  const target = valueOf(configs, TARGET);
  const isPaused = valueOf(configs, "delivery.paused") === "true";
  return html`
    <${Health} offline=${offline.length} underReplicated=${behind.length} />
    ${topic.internal && html`<${Badge}>internal<//>`}
    ${topic.name === SCHEMAS && html`<${Badge} tone="info" icon="schemas">Holds all schemas<//>`}
    ${valueOf(configs, "cleanup.policy")?.includes("compact") && html`<${Badge}>compacted<//>`}
    ${topic.remote?.tiered && html`<${Badge}>tiered<//>`}
    ${isProtected(configs) && html`<${Badge} tone="info" icon="lock">Protected<//>`}
    ${mirror === RESTORE && html`<${Badge} tone="warn">Being restored<//>`}
    ${mirror &&
    mirror !== RESTORE &&
    html`<a href=${paths.mirrors(mirror)} title="Read-only until it is promoted">
      <${Badge} tone="info" icon="mirrors">Mirrored by ${mirror}<//>
    </a>`}
    ${target &&
    html`<a href=${paths.topic(target)} title="Records go to that topic when they are due">
      <${Badge} tone="info" icon="clock">Holding topic of ${target}<//>
    </a>`}
    ${target && isPaused && html`<${Badge} tone="warn">Delivery paused<//>`}
    ${cores && html`<${Badge} tone="info" icon="pin">Pinned to ${cores}<//>`}
  `;
}

/** @param {{name: string}} props */
function Missing({ name }) {
  return html`<${Page} title=${name} crumbs=${CRUMBS}>
    <${Empty} icon="topics" title="There is no such topic">
      <${Button} href=${paths.topics()}>Show all topics<//>
      <${Button} icon="clock" href=${paths.history(name)}>Look in the history<//>
    <//>
  <//>`;
}

/** @param {{name: string}} props */
export function TopicPage({ name }) {
  /** @type {import("../../lib/api.js").Query<Topic>} */
  const described = useCostlyCommand(["topic", "describe", "--no-configs", "--", name]);
  const topic = described.data;
  const configs = useCommand(["config", "get", "--all", "--details", "--", "topic", name], {
    refreshMs: 6 * POLL_MS,
  });
  const asked = topic ? ["cluster", "activity", `--topic=${name}`, "--no-history"] : null;
  const activity = useCommand(asked, { refreshMs: POLL_MS }).data;
  const tab = useTab(TABS);
  if (described.error?.kind === "no_topic") {
    return html`<${Missing} name=${name} />`;
  }
  // A user without rights on the cluster is warned of the reassignments, every time.
  const notes = described.notes.filter((note) => note.kind !== "denied");
  const actions = html`
    <${Button} kind="primary" icon="records" href=${paths.records(name)}>Records<//>
    <${Button} icon="schemas" href=${href(paths.schemas(), { q: `${name}-` })}>Schemas<//>
    ${topic?.remote && html`<${Button} icon="clock" href=${paths.history(name)}>History<//>`}
    ${configs.data && html`<${Protect} name=${name} isOn=${isProtected(configs)} />`}
    <${Trim} name=${name} isTiered=${Boolean(topic?.remote?.tiered)} configs=${configs} />
    <${DeleteTopic} name=${name} topic=${topic} mirror=${valueOf(configs, "mirror.name")} />
  `;
  const badges = topic && html`<${Badges} topic=${topic} configs=${configs} />`;
  const subtitle = topic && html`ID <span class="mono">${topic.id}</span>`;
  return html`<${Page} title=${name} crumbs=${CRUMBS} ...${{ actions, badges, subtitle }}>
    <${Loaded} query=${{ ...described, notes }} what="this topic">
      ${() => html`<${Figures} topic=${topic} activity=${activity} />`}
    <//>
    <${Tabs} tabs=${TABS} />
    ${tab === "partitions" &&
    topic &&
    html`<${Partitions} topic=${topic}>
      <${Grow} topic=${topic} />
      <${Replicate} topic=${topic} />
      <${Pin} name=${name} current=${valueOf(configs, "pinned.cores")} activity=${activity} />
    <//>`}
    ${tab === "consumers" && html`<${Consumers} name=${name} />`}
    ${tab === "clients" && html`<${ClientTable} topic=${name} />`}
    ${tab === "configs" && html`<${Configs} name=${name} size=${extent(topic)} query=${configs} />`}
    ${tab === "retention" && html`<${Retention} name=${name} configs=${configs} />`}
    ${tab === "acls" && html`<${Acls} name=${name} />`}
    ${tab === "changes" && html`<${ChangeList} topic=${name} />`}
  <//>`;
}
