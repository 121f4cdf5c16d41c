// The JSON of `corelog group describe`.

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * @typedef {{id: string, instance: string | null, client: string, host: string,
 *   epoch: number | null, partitions: Record<string, number[]>}} Member
 * @typedef {{topic: string, partition: number, committed: Int | null, latest: Int | null,
 *   lag: Int | null, lag_seconds: Int | null, member: string | null}} Partition
 * @typedef {{seconds_ago: number, number: number | null, milliseconds: number, moved: number,
 *   cause: string}} Rebalance
 * @typedef {{name: string, type: string, state: string, protocol_type: string | null,
 *   assignor: string | null, epoch: number | null, members: Member[], partitions: Partition[],
 *   rebalances: Rebalance[]}} Group
 */

export {};
