// The key figures of the cluster.

import {
  bound, byteRate, bytes, compact, duration, integer, MISSING, plural, rate,
} from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Stat, Stats } from "../../ui/index.js";
import { RemoteStat } from "../../ui/remote.js";
import { highest, latest, lowest, total } from "../nodes/series.js";

/** @typedef {import("../nodes/activity.js").Activity} Activity */

/**
 * A partial figure is a bound, and says nothing if it is zero.
 * @param {import("../nodes/series.js").Figure} figure
 * @param {(value: number | null) => string} format
 * @param {string} [sign]
 */
function shown({ value, isPartial }, format, sign) {
  return isPartial && !value ? MISSING : bound(format(value), isPartial, sign);
}

/** @param {Activity | undefined} activity */
function unread(activity) {
  const [lag, age] = [latest(activity, "lag_records"), latest(activity, "lag_seconds", highest)];
  // A broker that lacks a partition has no sum, but still lists the groups that are behind.
  const listed = total(activity?.groups.map(({ records }) => Number(records)) ?? []);
  const value = lag.isPartial ? Math.max(lag.value ?? 0, listed) : lag.value;
  let hint = value === null ? "" : "by consumer groups";
  if (lag.isPartial) hint = "a part of the lag is unknown";
  else if (value && age.value) hint = `oldest: ${bound(duration(age.value * 1000), age.isPartial)}`;
  return { value: shown({ ...lag, value }, compact), hint };
}

/**
 * A figure whose source is missing shows a dash.
 * @param {{status?: import("../nodes/status.js").Status, activity?: Activity}} props
 */
export function Figures({ status, activity }) {
  const nodes = status?.nodes ?? [];
  const up = nodes.filter(({ state }) => state === "up").length;
  const leader = status?.quorum ? `node ${status.quorum.leader} is controller` : "no controller";
  const records = latest(activity, "records_in_per_second");
  const free = latest(activity, "disk_free_bytes", lowest);
  const isAlone = activity?.brokers.length === 1;
  const figures = [
    {
      label: "Nodes up",
      value: status && `${up} of ${nodes.length}`,
      hint: status && (status.is_single_node ? "a single node" : leader),
      tone: up < nodes.length ? "bad" : undefined,
      href: paths.nodes(),
    },
    {
      label: "Topics",
      value: integer(status?.topics),
      hint: status && `with internal ones; ${plural(status.partitions, "partition")}`,
      href: paths.topics(),
    },
    {
      label: "Produced",
      value: shown(latest(activity, "bytes_in_per_second"), byteRate),
      hint: records.value !== null && bound(rate(records.value, "records"), records.isPartial),
    },
    {
      label: "Consumed",
      value: shown(latest(activity, "bytes_out_per_second"), byteRate),
      hint: records.value !== null && "without replication",
    },
    { label: "Unread records", ...unread(activity), href: paths.groups() },
    {
      label: status?.remote ? "On disk" : "Stored",
      value: shown(latest(activity, "log_bytes"), bytes),
      hint: free.value !== null && `${isAlone ? "free" : "least free"}: ${shown(free, bytes, "≤")}`,
      href: paths.nodes(),
    },
  ];
  return html`<${Stats}>
    ${figures.map((figure) => html`<${Stat} ...${figure} />`)}
    <${RemoteStat} remote=${status?.remote} />
  <//>`;
}
