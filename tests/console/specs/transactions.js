// The Transactions pages, with real open transactions.

import {
  act,
  allow,
  assert,
  audit,
  cli,
  eventually,
  HOSTILE,
  node,
  open,
  openAction,
  rows,
  screenshot,
  see,
  single,
  submit,
  test,
  transaction,
  unique,
  visit,
} from "../lib/index.js";

const HOUR_MS = 3_600_000;
const RECORDS = [{ partition: 0, value: "open" }];

const path = (id) => `/transactions?${new URLSearchParams({ id })}`;

async function stateOf(id) {
  return (await cli(["transaction", "describe", "--", id])).transactions[0].state;
}

async function created(...flags) {
  const topic = unique("written");
  await cli(["topic", "create", topic, ...flags]);
  return topic;
}

test("an open transaction with a hostile id is listed, shown and aborted", async () => {
  const [topic, id] = [await created("--partitions=1"), `-${unique("x")}/${HOSTILE}`];
  const producer = await transaction(id, topic, RECORDS);
  const page = await open(`/transactions?q=${topic}`);
  const listed = async () => (await rows(page)).map((row) => [row[1], row[3], row[5]]);
  await eventually(listed, [["Ongoing", topic, "10 min"]]);
  await page.locator("tbody a").first().click();
  await eventually(() => rows(page), [[topic, "0"]]);
  const dialog = await openAction(page, "Abort");
  await audit(page);
  await submit(dialog, { confirm: id });
  assert.notEqual(await stateOf(id), "Ongoing");
  const held = async () => (await cli(["topic", "describe", topic])).open_transactions;
  await eventually(held, []);
  await assert.rejects(producer.commit(), /fenced/i);
  await eventually(() => page.getByRole("button", { name: "Abort", exact: true }).isDisabled());
});

test.long("a user who may only describe a transaction cannot abort it", async () => {
  const [topic, id] = [await created("--partitions=1"), unique("seen")];
  await transaction(id, topic, RECORDS);
  await allow("alice", "--operation=describe", `--transactional-id=${id}`);
  const page = await open(path(id), { user: "alice" });
  const { error } = await act(page, "Abort", { confirm: id, fails: true });
  assert.match(error, /TRANSACTIONAL_ID_AUTHORIZATION_FAILED/);
  assert.equal(await stateOf(id), "Ongoing");
});

// Corelog lets no transaction hang. To a user who may not describe its id, an old one does.
test.long("a hanging transaction is aborted in its partition", async () => {
  const on = await single();
  await on.cli(["topic", "create", "held", "--partitions=1"]);
  await on.cli(["acl", "add", "--principal=alice", "--operation=read", "--topic=held"]);
  await on.cli(["acl", "add", "--principal=alice", "--operation=alter", "--cluster"]);
  await transaction("secret", "held", [{ timestamp: Date.now() - HOUR_MS }], { on });
  const page = await open("/transactions", { on, user: "alice" });
  await see(page, "Hanging transactions");
  await audit(page);
  await screenshot(page, "transactions-hanging");
  await act(page, "Abort", { confirm: "held" });
  assert.deepEqual((await on.cli(["topic", "describe", "held"])).open_transactions, []);
});

test.long("a transaction in an offline partition becomes overdue, and comes first", async () => {
  const flags = ["--partitions=3", "--replication-factor=1", "--config=min.insync.replicas=1"];
  const [copied, lone] = [await created("--partitions=1"), await created(...flags)];
  const { partitions } = await cli(["topic", "describe", lone]);
  const { partition } = partitions.find(({ leader }) => leader === 3);
  const [older, stuck] = [unique("a-older"), unique("z-stuck")];
  await transaction(older, copied, RECORDS);
  await transaction(stuck, lone, [{ partition }], { timeoutMs: 5000 });
  await (await node(3)).kill();
  const page = await open("/transactions");
  await see(page, "1 overdue transaction", older);
  const [first] = await rows(page);
  assert.equal(first[0], stuck);
  assert.match(first[1], /Overdue/);
  await screenshot(page, "transactions-list");
  await visit(page, path(stuck));
  await see(page, "has outlasted its timeout", lone);
  await screenshot(page, "transactions-overdue");
  await (await node(3)).start();
  await see(page, "CompleteAbort");
  await cli(["topic", "delete", lone]);
});
