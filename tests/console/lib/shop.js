// A small web shop, so that every page has something to show.

import { join } from "node:path";
import { commit, consumer, produce, traffic, transaction } from "./clients.js";
import { connectWorker } from "./connect.js";
import { allow, cli } from "./nodes.js";
import { eventually, once, scratch } from "./tests.js";

const COUNTRIES = ["DE", "US", "FR", "JP", "BR", "IN", "GB"];
const PRODUCTS = ["espresso-machine", "grinder", "kettle", "filter-paper", "beans-1kg", "scale"];
const pick = (list, number) => list[((number * 2654435761) % 1009) % list.length];
const customer = (number) => `customer-${1000 + ((number * 7919) % 613)}`;
const cents = (number) => 499 + ((number * 3571) % 24_000);

const PAYMENT = [
  { name: "order", type: "string" },
  { name: "cents", type: "long" },
  { name: "currency", type: "string" },
];
const avro = (fields) =>
  JSON.stringify({ type: "record", name: "Payment", namespace: "shop", fields });
const METHOD = { name: "method", type: "string", default: "card" };
const ADDRESS = 'syntax = "proto3"; package shop; message Address { string country = 1; }';
const SHIPMENT = `syntax = "proto3"; package shop; import "address.proto";
  message Shipment { string order = 1; Address to = 2; }`;
const CUSTOMER = { type: "object", properties: { country: { type: "string" } } };

/** Avro's encoding of a positive long, or of a string. */
function avroBytes(value) {
  if (typeof value === "string") return [...avroBytes(value.length), ...Buffer.from(value)];
  const bytes = [];
  let rest = 2 * value;
  for (; rest > 127; rest >>= 7) bytes.push(128 | (rest & 127));
  return [...bytes, rest];
}

function payment(number, schemaId) {
  const [order, method] = [`order-${70_000 + number}`, pick(["card", "invoice"], number)];
  const fields = [order, cents(number), "EUR", method].flatMap(avroBytes);
  const value = Buffer.from([0, 0, 0, 0, 0, ...fields]);
  value.writeInt32BE(schemaId, 1);
  return { key: order, value };
}

const json = (key, value, headers) => ({ key, value: JSON.stringify(value), headers });

function order(number) {
  const value = {
    id: `order-${70_000 + number}`,
    product: pick(PRODUCTS, number),
    quantity: 1 + (number % 3),
    price: cents(number) / 100,
    country: pick(COUNTRIES, number),
  };
  return json(customer(number), value, [["source", pick(["web", "ios", "android"], number)]]);
}

/** Each topic's flags, the record with a number, and the records a second. */
const TOPICS = {
  orders: [["--partitions=6", "--config=retention.ms=30d"], order, 120],
  payments: [["--partitions=3"], payment, 90],
  "page-views": [
    ["--partitions=6", "--config=retention.ms=1d"],
    (n) => json(customer(n), { path: `/products/${pick(PRODUCTS, n)}`, ms: cents(n) % 900 }),
    900,
  ],
  customers: [
    ["--partitions=3", "--config=cleanup.policy=compact"],
    (n) => json(customer(n), { country: pick(COUNTRIES, n) }),
    10,
  ],
  inventory: [
    ["--partitions=2", "--config=cleanup.policy=compact"],
    (n) => json(pick(PRODUCTS, n), { stock: cents(n) % 300 }),
    40,
  ],
  "orders-failed": [["--partitions=1"], order, 0],
};

function register(subject, format, input, ...flags) {
  return cli(["schema", "register", `--format=${format}`, ...flags, subject, "-"], { input });
}

/** Returns the id of the payments' schema. */
async function registerSchemas() {
  await register("payments-value", "avro", avro(PAYMENT));
  const { id } = await register("payments-value", "avro", avro([...PAYMENT, METHOD]));
  await register("customers-value", "json", JSON.stringify(CUSTOMER));
  await register("address", "protobuf", ADDRESS);
  await register("shipments-value", "protobuf", SHIPMENT, "--reference=address.proto=address");
  return id;
}

async function addUsers() {
  for (const user of ["checkout", "billing"]) {
    await cli(["user", "add", user, "--password-file=-"], { input: `password of ${user}` });
  }
  await cli(["quota", "set", "--user=checkout", "producer_byte_rate=10MiB"]);
  await allow("checkout", "--producer", "--topic=orders", "--prefixed");
  await allow("billing", "--consumer", "--topic=payments", "--group=billing");
}

/** Creates what outlasts a test, and returns each topic's records. */
const stock = once(async () => {
  const [schemaId] = await Promise.all([registerSchemas(), addUsers()]);
  const filled = Object.entries(TOPICS).map(async ([topic, [flags, make]]) => {
    const records = Array.from({ length: 2000 }, (_, number) => make(number, schemaId));
    await cli(["topic", "create", topic, ...flags]);
    const hourAgo = Date.now() - 3_600_000;
    const old = records.slice(0, 300).map((one, n) => ({ ...one, timestamp: hourAgo + n * 9973 }));
    await produce(topic, old);
    return [topic, records];
  });
  const records = Object.fromEntries(await Promise.all(filled));
  await commit("nightly-report", "orders", [3, 1, 4, 1, 5, 9]);
  return records;
});

/** The shop, with consumers and an open transaction until the end of the test. */
export async function openShop({ hasTraffic = false } = {}) {
  const records = await stock();
  const member = (group, topic, client, limit, settings) =>
    consumer(group, [topic], { limit, settings: { "client.id": client, ...settings } });
  const clients = [
    member("billing", "payments", "billing-1", 60),
    member("billing", "payments", "billing-2", 60),
    member("fulfilment", "orders", "warehouse-1", null, { "group.protocol": "consumer" }),
    transaction("refunds-1", "orders-failed", records.orders.slice(0, 3)),
  ];
  if (hasTraffic) {
    clients.push(member("analytics", "page-views", "analytics-1", null));
    for (const [topic, [, , perSecond]] of Object.entries(TOPICS)) {
      if (perSecond > 0) clients.push(traffic(topic, records[topic], perSecond));
    }
  }
  await Promise.all(clients);
}

/** A Connect worker that copies the orders to a file, until the end of the test. */
export async function archiveOrders() {
  const worker = await connectWorker();
  const file = join(scratch(), "orders");
  const input = JSON.stringify({ "connector.class": "FileStreamSink", topics: "orders", file });
  await worker.cli(["create", "--file=-", "orders-archive"], { input });
  const state = async () => (await worker.cli(["describe", "orders-archive"])).tasks[0].state;
  await eventually(state, "RUNNING");
}
