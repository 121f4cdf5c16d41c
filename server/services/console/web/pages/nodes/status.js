// The output of `corelog cluster status`, and the badges of a node's state.

import { run } from "../../lib/api.js";
import { restAfter } from "../../lib/costly.js";
import { html, useRef } from "../../lib/html.js";
import { useLoader } from "../../lib/query.js";
import { paths } from "../../lib/router.js";
import { Badge, Meter } from "../../ui/display.js";
import { bytes } from "../../lib/format.js";

/** @typedef {import("../../lib/api.js").Int} Int */
/** @typedef {import("../../ui/remote.js").Remote} Remote */
/**
 * @typedef {{kind: string, is_fault: boolean, problem: string, remedy: string,
 *   node: number | null}} Finding
 * @typedef {{path: string, online: boolean, cordoned: boolean, replicas: number, bytes: Int,
 *   free_bytes: Int | null, total_bytes: Int | null}} Directory
 * @typedef {{id: number, roles: string[], rack: string | null, address: string | null,
 *   state: string, drained: boolean, replicas: number | null, leaders: number | null,
 *   bytes: Int | null, free_bytes: Int | null, directories: Directory[], remote?: Remote}} Node
 * @typedef {{id: number, address: string | null, state: string, lag: Int | null,
 *   last_contact_ms_ago: number | null}} Voter
 * @typedef {{leader: number, epoch: number, high_watermark: Int, voters: Voter[],
 *   observers: Voter[]}} Quorum
 * @typedef {{topic: string, partition: number, from: number[], to: number[], bytes: Int}} Move
 * @typedef {{healthy: boolean, cluster_id: string | null, topics: number, partitions: number,
 *   nodes: Node[], quorum: Quorum | null, findings: Finding[], is_single_node: boolean,
 *   reassigning: number | null, reassignments: Move[], remote?: Remote}} Status
 * @typedef {import("../../lib/api.js").Query<Status>} StatusQuery
 */

// The status costs the cluster a look at every partition, so a large one is asked more rarely.
const REFRESH_MS = 10_000;
const SLOWEST_REFRESH_MS = 30_000;
// Where `corelog status` begins to warn of a disk.
const FULL = 0.9;

/** @returns {StatusQuery} */
export function useStatus() {
  const last = useRef({ refreshMs: REFRESH_MS }).current;
  return useLoader("cluster status", last.refreshMs, async (context) => {
    const started = performance.now();
    last.refreshMs = REFRESH_MS;
    const { value, exit, notes } = await run(["cluster", "status"], context);
    // A node that is down makes the command slow, just when its result matters most.
    if (value?.healthy && value.reassignments.length === 0) {
      last.refreshMs = Math.max(REFRESH_MS, Math.min(SLOWEST_REFRESH_MS, restAfter(started)));
    }
    return { data: value ?? null, exit, notes };
  });
}

/** @param {string} text */
export function capitalised(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {{id: number, tab?: string}} props */
export function NodeLink({ id, tab }) {
  return html`<a class="name nowrap" href=${paths.node(id, tab)}>Node ${id}</a>`;
}

/** @param {{node: Node}} props */
export function StateBadges({ node }) {
  return html`<span class="badges">
    <${Badge} tone=${node.state === "up" ? "ok" : "bad"}>${capitalised(node.state)}<//>
    ${node.drained && html`<${Badge} tone="warn">Drained<//>`}
  </span>`;
}

/** @param {Directory} directory */
export function usedShare({ free_bytes: free, total_bytes: total }) {
  return free === null || !total ? null : 1 - Number(free) / Number(total);
}

/** @param {{directory: Directory | undefined}} props */
export function DiskMeter({ directory }) {
  const used = directory ? usedShare(directory) : null;
  if (!directory || used === null) return "–";
  return html`<${Meter}
    label="Used share of the disk of ${directory.path}"
    value=${used}
    tone=${used > FULL ? "bad" : "info"}
    text="${bytes(directory.free_bytes)} free"
  />`;
}
