// Real Kafka clients, as the super user. `on` is a node; by default the shared node 1.

import { node } from "./nodes.js";
import { call } from "./runner.js";

/**
 * A key, a value or a header's value is text, a Buffer or null.
 * @typedef {{key?, value?, headers?: [string, any][], partition?: number, timestamp?: number}} Sent
 */

const encode = (field) => (Buffer.isBuffer(field) ? { base64: field.toString("base64") } : field);

function encodeAll(records) {
  return records.map((record) => ({
    ...record,
    key: encode(record.key),
    value: encode(record.value),
    headers: (record.headers ?? []).map(([name, value]) => [name, encode(value)]),
  }));
}

async function callOn(on, name, args) {
  return call(name, { node: (on ?? (await node())).name, ...args });
}

/**
 * Returns the `partition` and the `offset` of each record.
 * @param {Sent[]} records
 */
export function produce(topic, records, { on } = {}) {
  return callOn(on, "produce", { topic, records: encodeAll(records) });
}

/** Sends the records again and again, until the end of the test. */
export async function traffic(topic, records, perSecond, { on } = {}) {
  const options = { topic, records: encodeAll(records), per_second: perSecond };
  await callOn(on, "open_client", { kind: "Traffic", options });
}

/** Makes a group without members. `offsets` has one offset for each partition. */
export function commit(group, topic, offsets, { on } = {}) {
  return callOn(on, "commit", { group, topic, offsets });
}

/**
 * A consumer that has joined `group`, and stays until `close` or the end of the test. It commits
 * the first `limit` records, or all. `settings` are librdkafka's.
 */
export async function consumer(group, topics, { limit = null, settings = {}, on } = {}) {
  const options = { group, topics, settings, limit };
  const number = await callOn(on, "open_client", { kind: "Member", options });
  return { close: () => call("close_client", { number, options: {} }) };
}

/** An open transaction with these records. The end of the test aborts it. */
export async function transaction(id, topic, records, { timeoutMs = 600_000, on } = {}) {
  const options = { id, topic, records: encodeAll(records), timeout_ms: timeoutMs };
  const number = await callOn(on, "open_client", { kind: "Transaction", options });
  const end = (commits) => call("close_client", { number, options: { commits } });
  return { commit: () => end(true), abort: () => end(false) };
}
