// Units, what a deletion says first, the protection, the history, and the restores.

import {
  act, assert, audit, eventually, fill, HOSTILE, open, openAction, rows,
  screenshot, see, single, submit, test, textOf, visit,
} from "../lib/index.js";

const RECORDS = { input: "a\nb\nc\n" };

const isBlocked = (dialog) => dialog.locator("button[type=submit]").isDisabled();

async function ownConfigs(on, name) {
  const { configs } = await on.cli(["topic", "describe", "--", name]);
  const own = configs.filter(({ source }) => source === "topic");
  return Object.fromEntries(own.map((config) => [config.name, config.value]));
}

/** A node with backups, whose store has the three records of this topic. */
async function backedUp(name) {
  const on = await single({
    "remote.log.storage.system.enable": "true",
    "remote.log.backup.interval.ms": "200",
  });
  await on.cli(["topic", "create", "--partitions=1", "--", name]);
  await on.cli(["produce", "--", name], RECORDS);
  const loss = async () => (await on.cli(["topic", "delete", "--dry-run", "--", name])).loss;
  await eventually(async () => (await loss()).saved, 3);
  // The history begins when the store has the topic's configs too.
  const trial = ["topic", "restore", "--as-of=@-1ms", "--as=trial", "--dry-run", "--", name];
  await eventually(async () => (await on.attempt(trial)).code, 0);
  return on;
}

/** The present, for a field of the page. */
function localNow(page) {
  return page.evaluate(() => {
    const local = new Date(Date.now() - new Date().getTimezoneOffset() * 60_000);
    // The field drops the zeros at the end of a fraction.
    return local.toISOString().slice(0, 22).concat("1");
  });
}

test("a retention needs its unit, and a shorter one says what goes", async () => {
  const on = await single();
  const page = await open("/topics", { on });
  const creation = await openAction(page, "Create topic", { Name: "t", Retention: 12 });
  await see(creation, "Add a unit: 12ms, 12s, 12m, 12h or 12d.");
  assert.ok(await isBlocked(creation));
  await audit(page);
  await creation.getByRole("button", { name: "hours" }).click();
  await creation.getByRole("button", { name: "Add config" }).click();
  await fill(creation, { "Config 1": "retention.bytes", "Value 1": 5 });
  await see(creation, "retention.bytes: Add a unit");
  assert.ok(await isBlocked(creation));
  await fill(creation, { "Value 1": -1 });
  await submit(creation);
  const created = { "retention.bytes": "-1", "retention.ms": "43200000" };
  assert.deepEqual(await ownConfigs(on, "t"), created);

  await on.cli(["produce", "t", "--timestamp=@-2h"], RECORDS);
  await visit(page, "/topics?name=t&tab=configs&q=retention.ms");
  const edit = await openAction(page, "Edit retention.ms");
  assert.equal(await edit.getByLabel("Value", { exact: true }).inputValue(), "12h");
  await fill(edit, { Value: 1, "Type the name to confirm": "t" });
  await see(edit, "Add a unit");
  assert.ok(await isBlocked(edit));
  await fill(edit, { Value: "1h" });
  const pinned = edit.getByRole("group", { name: "Problems" });
  await see(pinned, "older than 1 h: at present about 3 records", "No backup has them");
  await screenshot(page, "undo-retention");
  assert.deepEqual(await ownConfigs(on, "t"), created);
});

test("delete a topic, and restore it from the history", async () => {
  const on = await backedUp("--help");
  const page = await open("/topics?name=--help", { on });
  const deletion = await openAction(page, "Delete");
  await see(deletion, "all 3 records", "keeps them for 3 d", /topic restore --id=\S+\s--\s--help/);
  await screenshot(page, "undo-delete");
  await submit(deletion, { confirm: "--help" });
  const history = async () => (await on.cli(["topic", "history"])).topics;
  await eventually(async () => (await history()).some((topic) => topic.deleted_ms !== null));

  await page.getByRole("link", { name: "History", exact: true }).click();
  const row = page.locator("tbody tr").filter({ hasText: "--help" });
  await see(row, "deleted");
  await audit(page);
  await screenshot(page, "undo-history");
  const restore = await openAction(row, "Restore");
  await see(restore, "Restores 3 offsets");
  assert.notEqual((await on.attempt(["topic", "describe", "--", "--help"])).code, 0);
  await screenshot(page, "undo-restore");
  assert.match((await submit(restore)).text, /Restored 3 offsets/);
  const records = await on.cli(["consume", "--", "--help"]);
  assert.deepEqual(records.map(({ value }) => value), ["a", "b", "c"]);
});

test.long("other sizes and durations need their unit too", async () => {
  const on = await single();
  await on.cli(["quota", "set", "--user=u", "producer_byte_rate=1500"]);
  const page = await open("/security?tab=quotas", { on });
  const quota = await openAction(page, "Change quota");
  assert.equal(await quota.getByLabel("Produce rate").inputValue(), "1500B");
  await fill(quota, { "Produce rate": 10 });
  await quota.locator("button[type=submit]").click();
  await see(quota, "Add a unit: 10B, 10KiB, 10MiB or 10GiB.");
  await quota.getByRole("button", { name: "bytes" }).click();
  assert.match((await submit(quota)).command, /producer_byte_rate=10B/);
  assert.equal((await on.cli(["quota", "list"])).quotas[0].values.producer_byte_rate, 10);
});

test.long("a protected topic refuses, until the protection is lifted", async () => {
  const on = await single();
  await on.cli(["topic", "create", "kept"]);
  const page = await open("/topics?name=kept&tab=configs&q=retention.ms", { on });
  await act(page, "Protect");
  await see(page.locator("main"), "Protected");
  for (const [button, fields] of [
    ["Delete", {}],
    ["Trim", { Delete: "end" }],
    ["Edit retention.ms", { Value: "1h" }],
  ]) {
    const dialog = await openAction(page, button, { ...fields, "Type the name to confirm": "kept" });
    await see(dialog, "is protected", "deletion.protection=false");
    assert.ok(await isBlocked(dialog), button);
    await page.keyboard.press("Escape");
  }
  await act(page, "Lift protection");
  await act(page, "Delete", { confirm: "kept" });
  assert.deepEqual((await on.cli(["topic", "list"])).topics, []);
});

test.long("a live topic is restored as of a time, and refusals are shown", async () => {
  const on = await backedUp("orders");
  const page = await open("/topics?name=orders", { on, width: 400 });
  const before = await localNow(page);
  await on.cli(["topic", "delete-records", "orders", "--before=end"]);
  await page.getByRole("link", { name: "History", exact: true }).click();
  const restore = await openAction(page, "Restore", { Time: "2001-01-01T00:00" });
  const problems = restore.getByRole("group", { name: "Problems" });
  await see(problems, /2001|2000/);
  assert.ok(await isBlocked(restore));
  await fill(restore, { Time: before, "Restore as": "orders" });
  await see(problems, /exists|in use|has the name/);
  await fill(restore, { "Restore as": "earlier" });
  await see(restore, "Restores 3 offsets");
  await audit(page);
  await submit(restore);
  assert.equal((await on.cli(["consume", "earlier"])).length, 3);
});

test.long("a group's reset and its deletion are undone", async () => {
  const on = await backedUp("orders");
  const reset = (to) => on.cli(["group", "reset", "--topic=orders", `--to=${to}`, "--", HOSTILE]);
  const offset = async () =>
    (await on.cli(["group", "describe", "--", HOSTILE])).partitions[0].committed;
  const saved = async (...flags) =>
    (await on.cli(["group", "restore", "--dry-run", ...flags, "--", HOSTILE])).partitions[0]?.after;
  await reset(2);
  const page = await open(`/groups?name=${encodeURIComponent(HOSTILE)}`, { on });
  const before = await localNow(page);
  await eventually(() => saved(`--as-of=@${Date.now()}`), 2);
  await reset("earliest");
  const restore = await openAction(page, "Restore offsets", { Time: before });
  await eventually(async () => (await rows(restore))[0]?.slice(0, 4), ["orders", "0", "0", "2"]);
  await audit(page);
  await screenshot(page, "undo-group");
  assert.equal(await offset(), 0);
  await submit(restore, { confirm: HOSTILE });
  assert.equal(await offset(), 2);

  await eventually(() => saved(`--as-of=@${Date.now()}`), 2);
  await on.cli(["group", "delete", "--", HOSTILE]);
  await eventually(() => saved(), 2);
  await visit(page, "/groups");
  await see(await openAction(page, "Restore offsets", { Group: HOSTILE }), "Restores 1 offset");
  await visit(page, `/groups?name=${encodeURIComponent(HOSTILE)}`);
  await see(page, "There is no such group");
  const again = await openAction(page, "Restore offsets");
  await again.locator("button[type=submit]:enabled").click();
  await see(page, "Lag in records", "Restored 1 offset");
  assert.equal(await offset(), 2);
});

test.long("the history explains a missing store and missing rights", async () => {
  const on = await single();
  await see(await open("/topics?history=", { on }), /remote\.log\./);
  const denied = await open("/topics?history=", { on: await backedUp("secret"), user: "nobody" });
  await see(denied, "You may not see the history");
  assert.doesNotMatch(await textOf(denied), /secret/);
});
