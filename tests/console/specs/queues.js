// The pages of a share group, with `corelog consume` as its worker, and of a streams group.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import {
  assert,
  audit,
  cli,
  eventually,
  open,
  openAction,
  produce,
  rows,
  scratch,
  screenshot,
  see,
  submit,
  test,
  unique,
  visit,
} from "../lib/index.js";

const HOUR_MS = 3_600_000;

test("a queue shows its depth and holder, and its dead letters go back", async () => {
  const name = unique("queue");
  const [dead, gate] = [`dlq.${name}`, join(scratch(), "gate")];
  const create = (...words) => cli(["topic", "create", "--partitions=1", ...words]);
  await create(name);
  await create(dead, "--config=errors.deadletterqueue.group.enable=true");
  const configs = ["share.auto.offset.reset=earliest", `errors.deadletterqueue.topic.name=${dead}`];
  await cli(["config", "set", "group", name, ...configs]);
  const timestamp = Date.now() - 2 * HOUR_MS;
  const records = ["bad", "slow", "next"].map((value) => ({ value, timestamp }));
  await produce(name, records);
  const work = (n, ...more) => cli(["consume", name, "--share-group", name, "-n", n, ...more]);
  await work(2, "--exec", "exit $((RECORD_OFFSET == 0 ? 65 : 1))");

  const holding = work(1, "--exec", `until [ -e '${gate}' ]; do /bin/sleep 0.1; done`);
  const page = await open(`/groups?name=${name}`);
  try {
    // The depth, the waiting and the acquired records, the redeliveries, and the oldest offset.
    await eventually(async () => (await rows(page))[0]?.slice(2, 7), ["2", "1", "1", "1", "1"]);
    const [[age, deliveries, holder]] = (await rows(page)).map((cells) => cells.slice(7));
    const [member] = (await cli(["group", "describe", name])).members;
    assert.match(`${age}/${deliveries}`, /^2 h.*\/2$/);
    assert.ok(holder.startsWith(member.id), holder);
    await see(page, "Share group", "Waiting", "Failed before", dead);
    await audit(page);
    await screenshot(page, "groups-queues");
    await visit(page, `/groups?name=${name}&tab=members`);
    await see(page, "corelog-cli");
  } finally {
    await writeFile(gate, "");
    await holding;
  }

  const origin = Object.entries({ group: name, topic: name, partition: 0, offset: 99 });
  const headers = origin.map(([key, value]) => `-H__dlq.errors.${key}=${value}`);
  await cli(["produce", dead, ...headers], { input: "made up\n" });
  const dialog = await openAction(page, "Redrive dead letters");
  await see(dialog, `1 record to ${name}`, "1 dead letter skipped", "another record or none");
  await audit(page);
  await screenshot(page, "groups-redrive");
  assert.match((await submit(dialog)).text, /1 record to/);
  assert.deepEqual((await work(2)).map((record) => record.value), ["next", "bad"]);
  await see(await openAction(page, "Redrive dead letters"), "There is nothing to send back");
});

// services/test_queues.py checks this JSON against a real streams group.
test("a streams group shows its tasks", async () => {
  const task = { subtopology: "0", partition: 1, topics: ["clicks"] };
  const tasks = [
    { ...task, role: "active", member: "first", lag: 2, changelog_lag: null },
    { ...task, role: "standby", member: "second", lag: null, changelog_lag: 5 },
  ];
  const group = { name: "app", type: "streams", protocol_type: "streams", state: "Stable" };
  const value = { ...group, epoch: 3, members: [], partitions: [], rebalances: [], tasks };
  const page = await open("/groups");
  await page.route("**/api/command", (route) => {
    if (route.request().postDataJSON().args.at(-1) !== "app") return route.fallback();
    return route.fulfill({ body: `${JSON.stringify({ value })}\n{"exit":0}\n` });
  });
  await visit(page, "/groups?name=app&tab=tasks");
  await see(page, "Streams group · epoch 3");
  assert.deepEqual(await rows(page), [
    ["0_1", "active", "clicks", "2", "–", "first"],
    ["0_1", "standby", "clicks", "–", "5", "second"],
  ]);
  await audit(page);
});
