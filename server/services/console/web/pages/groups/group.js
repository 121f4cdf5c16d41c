// One group: its key figures, its tabs and its actions.

import { useCostlyCommand } from "../../lib/costly.js";
import { bound, integer, plural, sum } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Gaps } from "../../ui/gaps.js";
import { Button, Empty, Loaded, Page, Stat, Stats, Tabs, useTab } from "../../ui/index.js";
import { DeleteGroup, ResetOffsets } from "./actions.js";
import { age, GroupState, lagGaps } from "./columns.js";
import { PaceStats } from "./pace.js";
import { Queues, Redrive } from "./queues.js";
import { RestoreGroup } from "./restore.js";
import { Lag, Members, Rebalances, Tasks } from "./tables.js";

/** @typedef {import("./types.js").Group} Group */

const CRUMBS = [{ label: "Groups", href: paths.groups() }];
/** @type {Record<string, (props: {group: Group}) => unknown>} */
const TABS = { lag: Lag, tasks: Tasks, members: Members, rebalances: Rebalances };
/** @type {Record<string, string>} */
const TYPES = { classic: "Classic protocol", share: "Share group", streams: "Streams group" };

/** @param {{group: Group}} props */
function Figures({ group: { members, partitions, rebalances, uncommitted_partitions, pace } }) {
  const committed = partitions.filter((row) => row.committed !== null);
  const known = committed.filter((row) => row.lag !== null);
  const lag = known.length > 0 ? sum(known.map((row) => row.lag)) : null;
  const oldest = known.reduce((most, row) => Math.max(most, Number(row.lag_seconds ?? -1)), -1);
  const isAgeKnown = known.some((row) => row.lag_seconds !== null && (row.lag || !lag));
  const gaps = lagGaps(committed.length - known.length, uncommitted_partitions);
  const isAgePartial = gaps !== "" || known.some((row) => row.lag_seconds === null);
  const topics = new Set(partitions.map((row) => row.topic));
  const last = rebalances.at(-1);
  return html`<${Stats}>
    <${Stat} label="Lag in records" value=${bound(integer(lag), gaps !== "")} hint=${gaps} />
    <${Stat}
      label="Lag in time"
      value=${bound(age(isAgeKnown ? oldest : null), isAgePartial)}
      hint="Oldest unread record"
    />
    <${PaceStats} pace=${pace} isPartial=${Boolean(uncommitted_partitions)} />
    <${Stat} label="Members" value=${integer(members.length)} />
    <${Stat}
      label="Partitions"
      value=${integer(partitions.length)}
      hint="In ${plural(topics.size, "topic")}"
    />
    <${Stat} label="Last rebalance" value=${last && `${age(last.seconds_ago)} ago`} />
  <//>`;
}

/** @param {{group: Group}} props */
function Details({ group }) {
  const tabs = [
    { id: "lag", label: "Lag" },
    ...(group.tasks ? [{ id: "tasks", label: "Tasks", count: group.tasks.length }] : []),
    { id: "members", label: "Members", count: group.members.length },
    { id: "rebalances", label: "Rebalances", count: group.rebalances.length },
  ];
  const tab = useTab(tabs);
  return html`
    <${Figures} group=${group} />
    <${Tabs} tabs=${tabs} />
    <${TABS[tab]} group=${group} />
  `;
}

/** @param {Group} group */
function summary({ type, protocol_type: purpose, assignor, epoch }) {
  const parts = [
    TYPES[type] ?? "Consumer protocol",
    purpose && purpose !== "consumer" && purpose !== type && `protocol type ${purpose}`,
    assignor && `assignor ${assignor}`,
    epoch !== null && `epoch ${epoch}`,
  ];
  return parts.filter(Boolean).join(" · ");
}

/** @param {{name: string}} props */
export function GroupPage({ name }) {
  /** @type {import("../../lib/api.js").Query<Group>} */
  const query = useCostlyCommand(["group", "describe", "--", name]);
  const group = query.data;
  const isShare = group?.type === "share";
  const title = name || "(empty)";
  const restore = html`<${RestoreGroup} key="restore" name=${name} exists=${Boolean(group)} />`;
  if (query.error?.kind === "no_group") {
    return html`<${Page} title=${title} crumbs=${CRUMBS} actions=${restore}>
      <${Empty} icon="groups" title="There is no such group">
        <${Button} href=${paths.groups()}>Show all groups<//>
      <//>
    <//>`;
  }
  return html`<${Page}
    title=${title}
    crumbs=${CRUMBS}
    subtitle=${group && summary(group)}
    badges=${group && html`<${GroupState} state=${group.state} />`}
    actions=${group &&
    html`
      ${isShare && html`<${Redrive} group=${group} />`}
      <${ResetOffsets} group=${group} />
      ${restore}
      <${DeleteGroup} group=${group} />
    `}
  >
    <${Loaded} query=${query} what="this group">
      ${() => html`
        <${Gaps} query=${query} />
        <${isShare ? Queues : Details} group=${group} />
      `}
    <//>
  <//>`;
}
