// The Topics pages: the list, a topic's tabs, and every action, checked with the command line.

import {
  act,
  allow,
  assert,
  audit,
  cli,
  commit,
  eventually,
  fill,
  node,
  open,
  openAction,
  produce,
  rows,
  screenshot,
  see,
  single,
  submit,
  test,
  traffic,
  transaction,
  unique,
  visit,
} from "../lib/index.js";

const HOUR_MS = 3_600_000;

const describe = (name) => cli(["topic", "describe", "--", name]);
const path = (name, tab = "partitions") => `/topics?${new URLSearchParams({ name, tab })}`;
const rowOf = async (page, first) => (await rows(page)).find((row) => row[0].startsWith(first));

async function overrides(name) {
  const own = (await describe(name)).configs.filter(({ source }) => source === "topic");
  return Object.fromEntries(own.map((config) => [config.name, config.value]));
}

/** Each of two partitions has a record that is 3 hours old, one of 2 hours, and one of 1 hour. */
async function filled(prefix, ...flags) {
  const name = unique(prefix);
  await cli(["topic", "create", "--partitions=2", ...flags, "--", name]);
  const record = (partition, hours) => ({ partition, timestamp: Date.now() - hours * HOUR_MS });
  const records = [0, 1].flatMap((partition) => [3, 2, 1].map((hours) => record(partition, hours)));
  await produce(name, records);
  return name;
}

test("create, grow and delete a topic whose name looks like a flag", async () => {
  const name = unique("--help");
  const page = await open("/topics");
  const dialog = await openAction(page, "Create topic", { Name: "a b" });
  await see(dialog, "Use only letters");
  await fill(dialog, { Name: name, Partitions: 2, "Cleanup policy": "compact", Retention: "1d" });
  await dialog.getByRole("button", { name: "Add config" }).click();
  await fill(dialog, { "Config 1": "segment.bytes", "Value 1": "2MiB" });
  await audit(page);
  await screenshot(page, "topics-create");
  assert.match((await submit(dialog)).command, /^corelog topic create --partitions=2 .* -- --help/);
  assert.deepEqual(await overrides(name), {
    "cleanup.policy": "compact",
    "retention.ms": "86400000",
    "segment.bytes": "2097152",
  });
  await see(page, "compacted", "Healthy");

  await act(page, "Add partitions", { fields: { Partitions: 5 } });
  assert.equal((await describe(name)).partitions.length, 5);
  await eventually(async () => (await rows(page)).length, 5);

  const deletion = await openAction(page, "Delete", { "Type the name to confirm": "another" });
  assert.ok(await deletion.locator("button[type=submit]").isDisabled());
  await submit(deletion, { confirm: name });
  await page.getByRole("heading", { name: "Topics", exact: true }).waitFor();
  assert.ok((await cli(["topic", "list"])).topics.every((topic) => topic.name !== name));
});

test("the list has details, searches, and hides internal topics", async () => {
  const name = await filled("listed");
  await cli(["topic", "create", `_${name}`]);
  const page = await open("/topics");
  await page.getByLabel("Search topics").fill(name);
  const figures = async () => (await rows(page)).map((row) => [...row.slice(0, 4), row[7]]);
  await eventually(figures, [[name, "2", "3", "6", "Healthy"]]);
  await page.getByLabel("Show internal topics").check();
  await page.reload();
  await eventually(async () => (await rows(page)).length, 2);
});

test("trim by time, by offset and completely, after a preview", async () => {
  const name = await filled("trimmed");
  const starts = async () => (await describe(name)).partitions.map((row) => row.earliest);
  const page = await open(path(name));
  const local = await page.evaluate((ms) => {
    const date = new Date(ms);
    return new Date(ms - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  }, Date.now() - 2.5 * HOUR_MS);
  for (const [fields, preview, expected] of [
    [{ Time: local }, "Deletes 2 offsets and keeps 4", [1, 1]],
    [{ Delete: "offset", Offset: 2, Partition: 1 }, "Deletes 1 offset and keeps 1", [1, 2]],
    [{ Delete: "end" }, "Deletes 3 offsets and keeps 0", [3, 3]],
  ]) {
    const before = await starts();
    const dialog = await openAction(page, "Trim", fields);
    await see(dialog, preview);
    assert.deepEqual(await starts(), before);
    if (fields.Time) await audit(page).then(() => screenshot(page, "topics-trim"));
    await submit(dialog, { confirm: name });
    assert.deepEqual(await starts(), expected);
  }
});

test.long("edit and reset a config, and pin a topic", async () => {
  const name = await filled("configured");
  const page = await open(path(name, "configs"));
  const edit = await openAction(page, "Edit retention.ms", { Value: "soon" });
  await see(edit.getByRole("group", { name: "Problems" }), /retention\.ms/);
  await fill(edit, { Value: "12h" });
  await submit(edit, { confirm: name });
  assert.deepEqual(await overrides(name), { "retention.ms": "43200000" });
  await see(page.locator("tbody tr").filter({ hasText: /^retention\.ms/ }), /12\sh/, /7\sd/);
  await screenshot(page, "topics-configs", { fullPage: false });
  await act(page, "Reset retention.ms", { confirm: name });
  assert.deepEqual(await overrides(name), {});

  await page.getByRole("link", { name: "Partitions", exact: true }).click();
  const { core } = (await describe(name)).partitions[0].cores[0];
  const dialog = await openAction(page, "Pin to cores", { Cores: core });
  await see(dialog, `core ${core}:`);
  await screenshot(page, "topics-pin");
  await submit(dialog);
  assert.deepEqual(await overrides(name), { "pinned.cores": String(core) });
  await see(page, `Pinned to ${core}`);
  await act(page, "Pin to cores", { fields: { Cores: "" } });
  assert.deepEqual(await overrides(name), {});
});

test.long("a config that can delete records asks for the topic's name", async () => {
  const own = { "cleanup.policy": "delete", "retention.bytes": "1GiB", "retention.ms": "2d" };
  const flags = Object.entries(own).map(([config, value]) => `--config=${config}=${value}`);
  const name = await filled("guarded", ...flags, "--config=segment.bytes=2MiB");
  const page = await open(path(name, "configs"));
  for (const config of [...Object.keys(own), "segment.bytes"]) {
    for (const button of [`Edit ${config}`, `Reset ${config}`]) {
      const dialog = await openAction(page, button);
      assert.equal(await dialog.locator("button[type=submit]").isDisabled(), config in own, button);
      if (config in own) await fill(dialog, { "Type the name to confirm": name });
      await dialog.locator("button[type=submit]:enabled").waitFor();
      await dialog.getByLabel("Close dialog").click();
      await dialog.waitFor({ state: "detached" });
    }
  }
});

test.long("a change whose answer breaks off cannot be submitted again", async () => {
  const name = await filled("broken");
  const page = await open(path(name));
  await page.route("**/api/command", async (route) => {
    if (route.request().postDataJSON().args[1] !== "grow") return route.fallback();
    const response = await route.fetch();
    const job = (await response.text()).split("\n").find((line) => line.startsWith('{"job"'));
    return route.fulfill({ body: `${job}\n` });
  });
  const dialog = await openAction(page, "Add partitions", { Partitions: 3 });
  await dialog.locator("button[type=submit]:enabled").click();
  await see(dialog, "the result is unknown", "Look under Jobs");
  assert.doesNotMatch(await dialog.innerText(), /The command failed/);
  assert.ok(await dialog.locator("button[type=submit]").isDisabled());
  assert.ok(await dialog.getByLabel("Partitions", { exact: true }).isDisabled());
  await eventually(async () => (await describe(name)).partitions.length, 3);
});

test.long("change the replication factor; fewer replicas ask for the name", async () => {
  const name = await filled("copied", "--replication-factor=2");
  const replicas = async () => (await describe(name)).partitions.map((row) => row.replicas.length);
  const page = await open(path(name));
  await act(page, "Change replicas", { fields: { "Replication factor": 3, Throttle: "50MiB" } });
  assert.deepEqual(await replicas(), [3, 3]);
  await see(page, "3 replicas each");
  await act(page, "Change replicas", { fields: { "Replication factor": 2 }, confirm: name });
  assert.deepEqual(await replicas(), [2, 2]);
});

test.long("the tabs show rates, consumers, retention, ACLs and open transactions", async () => {
  const name = await filled("tabs", "--config=retention.ms=2d");
  await commit(`${name}-readers`, name, [1, 3]);
  await allow("alice", "--operation=describe", `--topic=${name.slice(0, -1)}`, "--prefixed");
  const page = await open(path(name, "consumers"));
  const lag = async () => (await rowOf(page, `${name}-readers`))?.slice(4).join();
  await eventually(async () => /^2,2 h/.test(await lag()));
  await visit(page, path(name, "retention"));
  await see(page, /Kept until its newest record is too old, in 1 d 2[23] h/);
  await screenshot(page, "topics-retention");
  await visit(page, path(name, "acls"));
  await see(page, "User:alice", `Topics that begin with ${name.slice(0, -1)}`);
  await transaction(name, name, [{ partition: 1, value: "open" }]);
  await traffic(name, [{ partition: 0, value: "x".repeat(1000) }], 50);
  await visit(page, path(name));
  await see(page, "Open transactions", /KiB\/s/);
  assert.equal((await rows(page.getByRole("table", { name: "Open transactions" })))[0][2], "3");
  await screenshot(page, "topics-partitions");
  const records = page.getByRole("main").getByRole("link", { name: "Records", exact: true });
  assert.equal(await records.getAttribute("href"), `/records?topic=${name}`);
  await visit(page, path("no-such-topic"));
  await see(page, "There is no such topic");
});

test.long("a user who may only describe a topic sees it, and cannot change it", async () => {
  const [name, hidden] = [await filled("seen"), await filled("hidden")];
  await allow("alice", "--operation=describe", `--topic=${name}`);
  const page = await open("/topics", { user: "alice" });
  await see(page, "Your rights do not cover every figure");
  assert.deepEqual((await rowOf(page, name)).slice(3, 5), ["6", "–"]);
  assert.equal(await rowOf(page, hidden), undefined);
  await visit(page, path(name));
  assert.equal((await rows(page)).length, 2);
  const { error } = await act(page, "Delete", { confirm: name, fails: true });
  assert.match(error, /TOPIC_AUTHORIZATION_FAILED/);
  assert.equal((await describe(name)).name, name);
  await visit(page, path(name, "configs"));
  await see(page, "You may not see the configs");
});

test.long("a cluster without an authorizer or topics says so", async () => {
  const on = await single({}, { isSecured: false });
  const page = await open("/topics", { on, user: null });
  await see(page, "No topics");
  await act(page, "Create topic", { fields: { Name: "first" } });
  await page.getByRole("link", { name: "ACLs", exact: true }).click();
  await see(page, "This cluster has no authorizer");
});

test.long("a tiered topic shows both sizes, and its warnings count remote records", async () => {
  const on = await single({
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": "100",
  });
  const configs = ["--config=remote.storage.enable=true", "--config=local.retention.ms=1"];
  await on.cli(["topic", "create", "old", "--partitions=1", ...configs]);
  await on.cli(["produce", "old"], { input: "a\nb\nc\n" });
  const remote = async () => (await on.cli(["topic", "describe", "old"])).partitions[0].remote;
  await eventually(async () => (await remote())?.local_start, 3);
  const size = `${(await remote()).bytes} B`;
  const page = await open("/", { on });
  for (const view of ["/", "/nodes", "/topics", path("old"), path("old", "retention")]) {
    await visit(page, view);
    await see(page, "Remote", size);
    await audit(page);
    await screenshot(page, `tiered${view.replace(/\W+/g, "-")}`);
  }
  assert.deepEqual((await rows(page)).at(-1), ["0", "0 B", size, size, "3", "3", "none"]);
  await visit(page, `${path("old", "configs")}&q=re`);
  for (const [action, warning] of [
    ["Delete", `${size} in the object store`],
    ["Trim", "from the object store too"],
    ["Edit retention.ms", `${size} in the object store`],
    ["Reset remote.storage.enable", "only in the object store"],
  ]) {
    await see(await openAction(page, action), warning);
    await page.keyboard.press("Escape");
  }
});

test.long("a node's death shows in the health of its topics", async () => {
  const [copied, lone] = [await filled("down-copied"), unique("down-lone")];
  await cli(["topic", "create", lone, "--partitions=3", "--replication-factor=1"]);
  const page = await open("/topics?q=down-");
  await see(page, "Healthy");
  await (await node(3)).kill();
  const health = async () => [(await rowOf(page, copied))[7], (await rowOf(page, lone))[7]];
  await eventually(health, ["2 under-replicated", "1 offline"]);
  await see(page, "Some figures are missing");
  await screenshot(page, "topics-list-down");
  await visit(page, path(lone));
  await see(page, "3 offline", "None");
  await screenshot(page, "topics-down");
  await (await node(3)).start();
  await cli(["topic", "delete", lone]);
});

test("the last write and read are shown, and unused topics are found", async () => {
  const name = await filled("usage");
  const page = await open(`/topics?q=${name}`);
  const uses = async () => (await rowOf(page, name))?.slice(-2).join();
  await eventually(async () => /(ago|just now),None in /.test((await uses()) ?? ""), true);
  await page.getByRole("combobox", { name: "Use" }).selectOption("30d");
  await eventually(async () => (await uses()) === undefined, true);
  await visit(page, `/topics?q=${name}&unused=1s`);
  await eventually(async () => (await uses()) !== undefined, true);
  await audit(page);
  await screenshot(page, "topics-unused");
  await visit(page, path(name));
  await see(page, "Last write", "Last read", "None in");
});
