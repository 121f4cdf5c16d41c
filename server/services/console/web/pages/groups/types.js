// The JSON of `corelog group describe`.

/** @typedef {import("../../lib/api.js").Int} Int */
/**
 * @typedef {{id: string, instance: string | null, client: string, host: string,
 *   epoch: number | null, partitions: Record<string, number[]>}} Member
 * @typedef {{topic: string, partition: number, committed: Int | null, latest: Int | null,
 *   lag: Int | null, lag_seconds: Int | null, member: string | null}} Partition
 * @typedef {{seconds_ago: number, number: number | null, milliseconds: number, moved: number,
 *   cause: string}} Rebalance
 * @typedef {{subtopology: string, partition: number, role: string, member: string,
 *   topics: string[], lag: Int | null, changelog_lag: Int | null}} Task
 * @typedef {{name: string, type: string, state: string, protocol_type: string | null,
 *   assignor: string | null, epoch: number | null, members: Member[], partitions: Partition[],
 *   rebalances: Rebalance[], tasks?: Task[], uncommitted_partitions?: number,
 *   pace: Pace | null}} Group
 * @typedef {{read_per_second: number, written_per_second: number, measured_seconds: number,
 *   trend: string | null, catch_up_seconds: Int | null}} Pace
 * @typedef {{offset: Int, age_seconds: Int | null, delivery_count: number | null,
 *   holder: string | null, held_ms: Int | null}} Oldest
 * @typedef {{topic: string, partition: number, start: Int | null, latest: Int | null,
 *   depth: Int | null, waiting: Int | null, acquired: Int | null, redeliveries: Int | null,
 *   oldest: Oldest | null}} Queue
 * @typedef {Omit<Group, "partitions"> & {partitions: Queue[],
 *   dead_letters: {topic: string, waiting: Int | null, unread: Int} | null}} ShareGroup
 */

export {};
