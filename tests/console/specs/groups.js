// The Groups pages, with real consumers of both protocols.

import {
  act,
  allow,
  assert,
  audit,
  cli,
  commit,
  consumer,
  eventually,
  HOSTILE,
  open,
  openAction,
  produce,
  rows,
  screenshot,
  see,
  submit,
  test,
  unique,
  visit,
} from "../lib/index.js";

const HOUR_MS = 3_600_000;

const path = (name, tab = "lag") => `/groups?${new URLSearchParams({ name, tab })}`;
const names = async () => (await cli(["group", "list"])).groups.map((group) => group.name);

async function offsets(group) {
  return (await cli(["group", "describe", "--", group])).partitions.map((row) => row.committed);
}

/** Each of two partitions has four records, which are 4, 3, 2 and 1 hours old. */
async function filled() {
  const topic = unique("read");
  await cli(["topic", "create", topic, "--partitions=2"]);
  const record = (partition, hours) => ({ partition, timestamp: Date.now() - hours * HOUR_MS });
  const records = (partition) => [4, 3, 2, 1].map((hours) => record(partition, hours));
  await produce(topic, [0, 1].flatMap(records));
  return topic;
}

test("a group with a hostile name shows its lag, and is reset and deleted", async () => {
  const [topic, group] = [await filled(), `-${unique("x")}/../${HOSTILE}`];
  await commit(group, topic, [1, 3]);
  const page = await open(`/groups?q=${topic}`);
  await eventually(async () => (await rows(page)).length, 1);
  const [row] = await rows(page);
  assert.deepEqual(row.slice(1, 6), ["Empty", "classic", topic, "0", "4"]);
  assert.match(row[6], /^3 h/);
  await page.locator("tbody a").first().click();
  const lags = async () => (await rows(page)).map((cells) => cells.slice(2, 5).join());
  await eventually(lags, ["1,4,3", "3,4,1"]);

  const dialog = await openAction(page, "Reset offsets");
  await see(dialog, "Reads 1 again", "Reads 3 again");
  assert.deepEqual(await offsets(group), [1, 3]);
  await audit(page);
  await screenshot(page, "groups-reset");
  await submit(dialog, { confirm: group });
  assert.deepEqual(await offsets(group), [0, 0]);
  await eventually(lags, ["0,4,4", "0,4,4"]);

  await act(page, "Delete", { confirm: group });
  await page.getByRole("heading", { name: "Groups", exact: true }).waitFor();
  assert.ok(!(await names()).includes(group));
});

test("a lag without a partition is a lower bound, and is in sight beside a long name", async () => {
  const [topic, group] = [await filled(), unique("long".repeat(50))];
  await commit(group, topic, [1]);
  const page = await open(`/groups?q=${topic}`);
  await see(page.locator("tbody"), "≥ 3", "No offset in 1 partition", "≥ 3 h");
  const frame = page.locator(".table-scroll");
  assert.ok(await frame.evaluate((it) => it.scrollWidth <= it.clientWidth));
  await visit(page, path(group));
  await see(page.locator(".stats"), "≥ 3", "No offset in 1 partition");
  await cli(["group", "delete", group]);
});

test.long("reset to the end, an offset, a time, and by a shift", async () => {
  const [topic, group] = [await filled(), unique("moved")];
  await commit(group, topic, [1, 1]);
  const page = await open(path(group));
  const local = await page.evaluate((ms) => {
    const date = new Date(ms);
    return new Date(ms - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  }, Date.now() - 2.5 * HOUR_MS);
  for (const [fields, preview, expected] of [
    [{ "Continue at": "latest" }, "Skips 3", [4, 4]],
    [{ "Continue at": "offset", Offset: 0, Partition: 1 }, "Reads 4 again", [4, 0]],
    [{ "Continue at": "time", Time: local }, "Skips 2", [2, 2]],
    [{ "Continue at": "shift", Shift: -1 }, "Reads 1 again", [1, 1]],
  ]) {
    const dialog = await openAction(page, "Reset offsets", fields);
    await see(dialog, preview);
    await submit(dialog, { confirm: group });
    assert.deepEqual(await offsets(group), expected);
  }
});

async function members(protocol) {
  const [topic, group] = [await filled(), unique(protocol)];
  const join = (id) => {
    const settings = { "group.protocol": protocol, "client.id": id };
    return consumer(group, [topic], { settings, limit: 3 });
  };
  await join("first");
  const second = await join("<b>second</b>");
  const page = await open(path(group, "members"));
  const assignments = async () => (await rows(page)).map((row) => row[3]).sort();
  await eventually(assignments, [`${topic}: 0`, `${topic}: 1`]);
  await see(page, "<b>second</b>", "Stable");
  await screenshot(page, `groups-members-${protocol}`);

  const dialog = await openAction(page, "Reset offsets");
  await see(dialog, "The group has 2 members");
  assert.match((await submit(dialog, { confirm: group, fails: true })).error, /it has members/);
  const deletion = await act(page, "Delete", { confirm: group, fails: true });
  assert.match(deletion.error, /it has members/);

  await second.close();
  await visit(page, path(group, "rebalances"));
  await see(page.locator("tbody tr").first(), /second.* left/);
  await screenshot(page, `groups-rebalances-${protocol}`);
  await visit(page, path(group));
  await screenshot(page, `groups-lag-${protocol}`);
  await visit(page, "/groups");
  await screenshot(page, "groups-list");
}

test.long("members of the classic protocol, and why they rebalanced", () => members("classic"));
test.long("members of the consumer protocol, and why they rebalanced", () => members("consumer"));

test.long("a user who may only describe a group sees its lag, and cannot delete it", async () => {
  const [topic, group, hidden] = [await filled(), unique("seen"), unique("hidden")];
  for (const name of [group, hidden]) await commit(name, topic, [1, 3]);
  await allow("alice", "--operation=describe", `--topic=${topic}`, `--group=${group}`);
  const page = await open(`/groups?q=${topic}`, { user: "alice" });
  await see(page, "Your rights do not cover every figure");
  const found = (await rows(page)).map((row) => [row[0], ...row.slice(5)]);
  assert.deepEqual(found, [[group, "4", "–"]]);
  await visit(page, path(group));
  await see(page, "Your rights do not cover every figure", "TOPIC_AUTHORIZATION_FAILED");
  const { error } = await act(page, "Delete", { confirm: group, fails: true });
  assert.match(error, /GROUP_AUTHORIZATION_FAILED/);
  assert.ok((await names()).includes(group));
  await visit(page, path(hidden));
  await see(page, "You may not see this group");
});

test.long("a group that does not advance is shown as stalled", async () => {
  const [topic, group] = [await filled(), unique("stalled")];
  await commit(group, topic, [1, 3]);
  const page = await open(path(group));
  await see(page, "Records read", "Stalled", "0/s written");
  await audit(page);
  await screenshot(page, "groups-pace");
});
