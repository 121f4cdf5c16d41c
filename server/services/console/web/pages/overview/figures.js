// The key figures of the cluster.

import { byteRate, bytes, compact, duration, integer, plural, rate } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Stat, Stats } from "../../ui/index.js";
import { RemoteStat } from "../../ui/remote.js";
import { highest, latest, lowest } from "../nodes/series.js";

/**
 * A figure whose source is missing shows a dash.
 * @param {{status?: import("../nodes/status.js").Status,
 *   activity?: import("../nodes/activity.js").Activity}} props
 */
export function Figures({ status, activity }) {
  const nodes = status?.nodes ?? [];
  const up = nodes.filter(({ state }) => state === "up").length;
  const leader = status?.quorum ? `node ${status.quorum.leader} is controller` : "no controller";
  const records = latest(activity, "records_in_per_second");
  const [lag, age] = [latest(activity, "lag_records"), latest(activity, "lag_seconds", highest)];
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
      value: byteRate(latest(activity, "bytes_in_per_second")),
      hint: records !== null && rate(records, "records"),
    },
    {
      label: "Consumed",
      value: byteRate(latest(activity, "bytes_out_per_second")),
      hint: records !== null && "without replication",
    },
    {
      label: "Unread records",
      value: compact(lag),
      hint: lag !== null && (lag && age ? `oldest: ${duration(age * 1000)}` : "by consumer groups"),
      href: paths.groups(),
    },
    {
      label: status?.remote ? "On disk" : "Stored",
      value: bytes(latest(activity, "log_bytes")),
      hint: free !== null && `${isAlone ? "free" : "least free"}: ${bytes(free)}`,
      href: paths.nodes(),
    },
  ];
  return html`<${Stats}>
    ${figures.map((figure) => html`<${Stat} ...${figure} />`)}
    <${RemoteStat} remote=${status?.remote} />
  <//>`;
}
