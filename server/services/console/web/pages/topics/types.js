// The JSON of `corelog topic` and `corelog config get`, as far as the pages read it.

/** @typedef {import("../../lib/api.js").Int} Int */
/** @typedef {import("../../ui/remote.js").Remote} Remote */
/**
 * @typedef {{last_write_ms?: number | null, last_read_ms?: number | null,
 *   is_use_partial?: boolean, watched_ms?: number | null}} Usage
 * @typedef {Listing & Usage} Listed
 */
/**
 * A row of `topic list`. The optional fields come with `--details`.
 * @typedef {object} Listing
 * @property {string} name
 * @property {number} partitions
 * @property {number} replication_factor
 * @property {boolean} internal
 * @property {string} [mirror]
 * @property {Int | null} [records]
 * @property {Int | null} [bytes]
 * @property {Remote} [remote]
 * @property {number | null} [bytes_in_per_second]
 * @property {number | null} [bytes_out_per_second]
 * @property {number} [under_replicated_partitions]
 * @property {number} [offline_partitions]
 */
/**
 * @typedef {object} Partition
 * @property {number} partition
 * @property {number | null} leader
 * @property {number[]} replicas
 * @property {number[]} in_sync
 * @property {number[]} offline_replicas
 * @property {number[] | null} adding_replicas
 * @property {number[] | null} removing_replicas
 * @property {Int | null} earliest
 * @property {Int | null} latest
 * @property {Int | null} bytes
 * @property {Remote} [remote]
 * @property {{broker: number, lag: Int | null}[]} followers
 * @property {{broker: number, core: number | null}[]} cores
 */
/**
 * @typedef {{partition: number, start_offset: Int, open_ms: Int | null,
 *   producer_id: Int | null}} OpenTransaction
 * @typedef {{name: string, id: string, internal: boolean, bytes: Int | null, remote?: Remote,
 *   disk_bytes: Int | null, partitions: Partition[], open_transactions: OpenTransaction[]}
 *   & Usage} Topic
 */
/**
 * @typedef {object} Config
 * @property {string} name
 * @property {string | null} value
 * @property {string} source
 * @property {boolean} read_only
 * @property {boolean} sensitive
 * @property {string | null} default
 * @property {string} default_source
 * @property {"milliseconds" | "bytes" | null} unit
 * @property {string | null} allowed
 * @property {string | null} documentation
 */
/** @typedef {import("../../lib/api.js").Query<{configs: Config[]}>} Configs */
/**
 * Of `cluster activity --topic`.
 * @typedef {{core: number | null, busy: number, pinned: boolean}} Core
 * @typedef {{bytes_in_per_second: number, bytes_out_per_second: number,
 *   records_in_per_second: number}} Rates
 * @typedef {{topics: Rates[] | null, are_rates_complete: boolean,
 *   brokers: {id: number, cores: Core[] | null}[]}} Activity
 */

export {};
