// The Records page: reading, searching, following, writing and exporting.

import {
  act,
  allow,
  allowErrors,
  assert,
  audit,
  cli,
  download,
  eventually,
  fill,
  HOSTILE,
  node,
  once,
  open,
  openAction,
  produce,
  rows,
  screenshot,
  see,
  settled,
  single,
  submit,
  test,
  traffic,
  transaction,
  unique,
  visit,
} from "../lib/index.js";

const START = Date.UTC(2026, 0, 31, 12);
const BIG = "9007199254740993";
const BINARY = Buffer.from([0xff, 0x00, 0x41, 0xfe]);
const ORDER = '{"type": "record", "name": "Sale", "fields": [{"name": "id", "type": "long"}]}';

async function newTopic(partitions = 1, ...flags) {
  const name = unique("records");
  const kept = "--config=retention.ms=-1";
  await cli(["topic", "create", `--partitions=${partitions}`, kept, ...flags, "--", name]);
  return name;
}

/** 60 records, dealt out to three partitions. Record N has the key kN. */
const orders = once(async () => {
  const topic = await newTopic(3);
  const order = (_, n) => ({
    partition: n % 3,
    timestamp: START + n * 1001,
    key: `k${n}`,
    value: `{"id":${BIG},"n":${n},"status":"${n % 10 === 0 ? "failed" : "paid"}"}`,
    headers: [["app", n % 2 ? "shop" : "till"]],
  });
  await produce(topic, Array.from({ length: 60 }, order));
  return topic;
});

const button = (scope, name) => scope.getByRole("button", { name, exact: true }).first();
const region = (scope, name) => scope.getByRole("region", { name, exact: true });
const choose = (scope, name) => scope.getByRole("radio", { name, exact: true }).check();
const picture = (page, name) => screenshot(page, `records-${name}`, { fullPage: false });
const stored = (topic) => cli(["consume", "--base64", "--", topic]);
const content = ({ key, value, headers }) => ({ key, value, headers });

/** Waits for the rows with the keys from `first` to `last`. */
function seeKeys(page, first, last, step = first <= last ? 1 : -1) {
  const length = Math.floor((last - first) / step) + 1;
  const keys = Array.from({ length }, (_, index) => `k${first + index * step}`);
  return eventually(async () => {
    await settled(page);
    return (await rows(page)).map((row) => row[3]).join();
  }, keys.join());
}

async function addFilter(page, filter) {
  await fill(page, { Filter: filter });
  await page.keyboard.press("Enter");
}

/** Downloads the export of a view, and returns its keys. */
async function exportedKeys(page) {
  await button(page, "Export").click();
  const file = await download(page, () => page.getByRole("link", { name: "Download" }).click());
  return String(file.bytes).match(/\bk\d+\b/g);
}

/** Starts the export of a view, and waits until the page says why it has failed. */
async function seeFailedExport(page, reason) {
  await button(page, "Export").click();
  await page.getByRole("link", { name: "Download" }).click();
  await see(page.locator(".toast.bad"), "failed", reason);
}

test("aborted records are shown and exported only on request", async () => {
  const topic = await newTopic();
  await (await transaction(unique("aborted"), topic, [{ key: "k0" }])).abort();
  await produce(topic, [{ key: "k1" }]);
  await eventually(async () => (await stored(topic)).length, 1);
  const page = await open(`/records?topic=${topic}`);
  await seeKeys(page, 1, 1);
  await picture(page, "committed");
  assert.deepEqual(await exportedKeys(page), ["k1"]);
  await see(page, `Exported ${topic}.csv`);
  await page.getByLabel("Committed records only").click();
  await seeKeys(page, 1, 0);
  assert.deepEqual(await exportedKeys(page), ["k0", "k1"]);
});

test("a search says if it has more matches, and an export takes a typed filter", async () => {
  const page = await open(`/records?topic=${await orders()}&size=25&filter=header.app%3Dshop`);
  await see(page, "The first 25 matches");
  await button(page, "Older").click();
  await see(page, "5 matched on this page");
  await fill(page, { Filter: "value.n=7.0" });
  assert.deepEqual(await exportedKeys(page), ["k7"]);
});

test.long("an export that is cut midway says why", async () => {
  const topic = await newTopic();
  await cli(["produce", "--", topic], { input: `${"x".repeat(1000)}\n`.repeat(1000) });
  await transaction(unique("open"), topic, [{ key: "k0" }]);
  const page = await open(`/records?topic=${topic}`);
  await see(page, "left out the records from an open transaction on");
  await seeFailedExport(page, "the output is incomplete");
});

test.long("a live view reads new partitions, and a topic that is created again", async () => {
  const on = await single({}, { isSecured: false });
  const write = (partition, ...keys) =>
    produce("t", keys.map((key) => ({ partition, key })), { on });
  await on.cli(["topic", "create", "t", "--partitions=1"]);
  await write(0, "k0");
  const page = await open("/records?topic=t&mode=live", { on });
  await seeKeys(page, 0, 0);
  await on.cli(["topic", "grow", "t", "--partitions=2"]);
  await write(1, "k1");
  await seeKeys(page, 1, 0);
  for (const [first, isPaused] of [[2, false], [5, true]]) {
    if (isPaused) await button(page, "Pause").click();
    await on.cli(["topic", "delete", "t"]);
    await on.cli(["topic", "create", "t", "--partitions=1"]);
    await write(0, `k${first}`, `k${first + 1}`, `k${first + 2}`);
    if (isPaused) await button(page, "Resume").click();
    await seeKeys(page, first + 2, first);
    await see(page, "The topic was deleted");
  }
});

test("a key chooses the partition, and a form changes no byte", async () => {
  const topic = await newTopic(3);
  const value = '{\r\n"a": 1\r\n}';
  const keyed = await cli(["produce", "--key=k1", "--", topic], { input: "v" });
  const own = keyed.partitions[0].partition;
  const other = (own + 1) % 3;
  await produce(topic, [{ partition: other, key: "k0", value }]);
  const page = await open(`/records?topic=${topic}&partition=${other}&offset=0&record=${other}:0`);
  const asText = { "Edit the record": true, "Value encoding": "text" };
  await act(page, "Send again", { fields: asText });
  await act(page, "Send again", { fields: { ...asText, Key: "k1" } });
  const dialog = await openAction(page, "Produce", { Value: "w", Key: "k1" });
  await page.keyboard.press("Enter");
  await dialog.waitFor({ state: "detached" });
  const read = async (partition) => {
    const records = await cli(["consume", `--partition=${partition}`, "--", topic]);
    return records.map((record) => `${record.key} ${record.value}`);
  };
  assert.deepEqual(await read(other), [`k0 ${value}`, `k0 ${value}`]);
  assert.deepEqual(await read(own), ["k1 v", `k1 ${value}`, "k1 w"]);
});

test.long("a lost response to Produce is no failure", async () => {
  const topic = await newTopic();
  allowErrors(/ERR_CONNECTION_RESET/);
  const page = await open(`/records?topic=${topic}`);
  await page.route("/api/command", async (route) => {
    if (route.request().postDataJSON().args[0] !== "produce") return route.fallback();
    await route.fetch();
    return route.abort("connectionreset");
  });
  const dialog = await openAction(page, "Produce", { Value: "v" });
  await dialog.locator("button[type=submit]").click();
  await see(dialog, "may have been");
  assert.equal((await stored(topic)).length, 1);
});

test.long("Read allows an export, and Describe shows no record", async () => {
  const topic = await newTopic();
  await produce(topic, [{ key: "k0" }]);
  await allow("carol", "--operation=read", `--topic=${topic}`);
  await allow("dave", "--operation=describe", `--topic=${topic}`);
  const reader = await open(`/records?topic=${topic}`, { user: "carol" });
  await seeKeys(reader, 0, 0);
  assert.deepEqual(await exportedKeys(reader), ["k0"]);
  for (const mode of ["live", "newest"]) {
    const page = await open(`/records?topic=${topic}&mode=${mode}`, { user: "dave" });
    await see(page, "You may not read these records");
    await seeFailedExport(page, "AUTHORIZATION_FAILED");
    assert.deepEqual(await rows(page), []);
  }
});

test.long("a partition without a leader is named, and fails an export", async () => {
  const topic = await newTopic(3, "--replication-factor=1", "--config=min.insync.replicas=1");
  const { partitions } = await cli(["topic", "describe", topic]);
  const lost = partitions.find(({ leader }) => leader === 3).partition;
  await produce(topic, [0, 1, 2].map((n) => ({ partition: n, key: `k${n}` })));
  await (await node(3)).kill();
  const leader = async () => (await cli(["topic", "describe", topic])).partitions[lost].leader;
  await eventually(leader, null);
  const page = await open(`/records?topic=${topic}`);
  await see(page, `1 partition without a leader: ${lost}`);
  await see(page, "3 partitions, an unknown number of records");
  assert.equal((await rows(page)).length, 2);
  await seeFailedExport(page, "leader");
});

test.long("a mirrored topic is read and exported, and takes no record", async () => {
  const [source, on] = [await single({}, { isSecured: false }), await single()];
  await source.cli(["topic", "create", "t", "--partitions=1"]);
  await (await transaction("aborted", "t", [{ key: "k0" }], { on: source })).abort();
  await produce("t", [{ key: "k1" }], { on: source });
  await on.cli(["mirror", "create", "east", `--from=${source.bootstrap}`, "--topics=t"]);
  await eventually(async () => (await on.cli(["consume", "t"])).length, 1);
  const page = await open("/records?topic=t&mode=live", { on });
  await produce("t", [{ key: "k2" }], { on: source });
  await seeKeys(page, 2, 1);
  assert.deepEqual(await exportedKeys(page), ["k1", "k2"]);
  const { error } = await act(page, "Produce", { fields: { Value: "v" }, fails: true });
  assert.match(error, /mirror promote east/);
});

test("pages, places and filters are in the URL", async () => {
  const topic = await orders();
  const page = await open("/records");
  await page.getByLabel("Search topics").fill(topic);
  await page.getByRole("link", { name: topic, exact: true }).click();
  await seeKeys(page, 59, 10);
  await see(page, "2026-01-31 12:00:59.059", BIG);
  await picture(page, "newest");

  await fill(page, { "Records per page": "25" });
  await seeKeys(page, 59, 35);
  await button(page, "Older").click();
  await seeKeys(page, 34, 10);
  await button(page, "Older").click();
  await page.reload();
  await seeKeys(page, 9, 0);
  assert.equal(await button(page, "Older").getAttribute("aria-disabled"), "true");
  await button(page, "Newer").click();
  await seeKeys(page, 34, 10);

  await choose(page, "Oldest");
  await seeKeys(page, 0, 24);
  await choose(page, "Time");
  await fill(page, { "From local time": "2026-01-31T12:00:50.05" });
  await button(page, "Search").click();
  await seeKeys(page, 50, 59);
  await picture(page, "time");
  await choose(page, "Offset");
  await fill(page, { Partition: "1", "From offset": "17" });
  await button(page, "Search").click();
  await seeKeys(page, 52, 58, 3);

  await visit(page, `/records?topic=${topic}`);
  await addFilter(page, "value.status=failed");
  await seeKeys(page, 50, 0, -10);
  await see(page, "6 matched, 60 records read");
  await addFilter(page, "value.n<25");
  await page.reload();
  await seeKeys(page, 20, 0, -10);
  await button(page, "Remove filter value.n<25").click();
  await seeKeys(page, 50, 0, -10);
});

test("a record is shown exactly, and sent again", async () => {
  const [topic, copy] = await Promise.all([newTopic(), newTopic()]);
  const headers = [
    [HOSTILE, BINARY],
    ["none", null],
    ["lines", "a\r\nb"],
  ];
  const value = `{"id":${BIG},"note":"a\u202eb"}`;
  await produce(topic, [{ key: BINARY, value, headers, timestamp: START }]);
  const page = await open(`/records?topic=${topic}`);
  await page.getByRole("link", { name: "Offset 0 of partition 0" }).click();
  await see(region(page, "Value"), `"id": ${BIG}`, "a\\u202eb");
  await see(region(page, "Key"), "ff 00 41 fe");
  await see(region(page, "Headers"), HOSTILE, "ff 00 41 fe", "null", "a\\r\\nb");
  await picture(page, "details");
  await choose(region(page, "Value"), "Hex");
  await button(page, "Copy link").click();
  const link = await eventually(() => page.evaluate(() => navigator.clipboard.readText()));
  await page.reload();
  await see(region(page, "Value"), "7b 22 69 64");
  await visit(page, link);
  await see(region(page, "Record"), "Partition 0, offset 0", BIG);

  const dialog = await openAction(page, "Send again");
  await see(dialog, "corelog produce");
  await fill(dialog, { "To topic": copy, "Keep the timestamp": true });
  await submit(dialog);
  const edit = await openAction(page, "Send again", { "To topic": copy, "Edit the record": true });
  await fill(edit, { Value: "edited" });
  await picture(page, "send-again");
  await submit(edit);
  const [[original], [same, edited]] = await Promise.all([stored(topic), stored(copy)]);
  assert.deepEqual(same, original);
  assert.deepEqual(content(edited), { ...content(original), value: { base64: btoa("edited") } });
  assert.notEqual(edited.timestamp, START);
});

test("produced records appear live, except during a pause", async () => {
  const topic = await newTopic(2);
  const page = await open(`/records?topic=${topic}&mode=live`);
  await see(page, "Waiting for records");
  const dialog = await openAction(page, "Produce", { Key: "k0", Value: HOSTILE });
  await button(dialog, "Add header").click();
  await fill(dialog, { "Header name 1": "app", "Header value 1": "shop", "To partition": "1" });
  await picture(page, "produce");
  await submit(dialog);
  await seeKeys(page, 0, 0);

  await button(page, "Pause").click();
  await act(page, "Produce", { fields: { Key: "k1", Tombstone: true, "To partition": "1" } });
  const headers = [{ name: "app", value: "shop" }];
  assert.deepEqual((await cli(["consume", "--partition=1", "--", topic])).map(content), [
    { key: "k0", value: HOSTILE, headers },
    { key: "k1", value: null, headers },
  ]);
  await seeKeys(page, 0, 0);
  await button(page, "Resume").click();
  await seeKeys(page, 1, 0);
  await see(page, "tombstone");
});

test.long("an export has the results of all pages", async () => {
  const topic = await orders();
  const page = await open(`/records?topic=${topic}&size=25&filter=header.app%3Dshop`);
  const lines = (text) => String(text).split("\n").filter(Boolean).sort();
  for (const [format, name, flag, count] of [
    ["CSV", `${topic}.csv`, "--csv", 31],
    ["JSON lines", `${topic}.jsonl`, "--output=json", 30],
  ]) {
    const dialog = await openAction(page, "Export");
    await choose(dialog, format);
    const file = await download(page, () => dialog.getByRole("link", { name: "Download" }).click());
    const text = await cli(["consume", flag, "--filter=header.app=shop", topic], { isText: true });
    const trimmed = (all) => lines(all).map((line) => line.trim());
    assert.deepEqual([file.name, trimmed(file.bytes)], [name, trimmed(text)]);
    assert.equal(lines(text).length, count);
  }
});

test.long("schemas encode and decode, and a denied schema leaves the bytes", async () => {
  const topic = await newTopic();
  // Rights on the topic do not extend to a subject of another name.
  const subject = unique("records-order");
  await cli(["schema", "register", "--format=avro", subject, "-"], { input: ORDER });
  await produce(topic, [{ key: "unknown", value: Buffer.from([0, 0, 9, 9, 9, 2]) }]);
  const page = await open(`/records?topic=${topic}`);
  await see(page, "Not decoded", "00 00 09 09 09 02");
  const fields = { Value: '{"id": "x"}', "Value encoding": "schema", "Value subject": subject };
  const { error } = await act(page, "Produce", { fields, fails: true });
  assert.match(error, /does not match/);
  await act(page, "Produce", { fields: { Value: `{"id": ${BIG}}` } });
  await see(region(page, "Value"), `"id": ${BIG}`, "Avro schema", subject);
  await picture(page, "schema");
  await choose(region(page, "Value"), "Hex");
  await see(region(page, "Value"), "80 80 80 80 20");

  const edit = await openAction(page, "Send again", { "Edit the record": true });
  await fill(edit, { Value: '{"id": 7}' });
  await picture(page, "send-schema");
  await audit(page);
  await submit(edit);
  await addFilter(page, "value.id=7");
  await see(page, "1 matched");
  const values = (await stored(topic)).map(({ value }) => Buffer.from(value.base64, "base64"));
  assert.deepEqual(values[2], Buffer.concat([values[1].subarray(0, 5), Buffer.from([14])]));

  await allow("bob", "--operation=read", `--topic=${topic}`);
  const bobs = await open(`/records?topic=${topic}&record=0:1`, { user: "bob" });
  await see(region(bobs, "Value"), "Shown as stored", "80 80 80 80 20");
  assert.equal((await rows(bobs)).length, 3);
  const denied = await act(bobs, "Produce", { fields: { Value: "v" }, fails: true });
  assert.match(denied.error, /AUTHORIZATION_FAILED/);
  await visit(bobs, `/records?topic=${await orders()}`);
  await see(bobs, "You may not read these records");
});

test.long("an edited Protobuf record keeps its message", async () => {
  const topic = await newTopic();
  const input = 'syntax = "proto3"; message Opened {int32 id = 1;} message Closed {int32 id = 1;}';
  await cli(["schema", "register", "--format=protobuf", `${topic}-value`, "-"], { input });
  await cli(["produce", "--value-message=Closed", topic], { input: '{"id": 1}' });
  const page = await open(`/records?topic=${topic}&record=0:0`);
  await see(region(page, "Value"), "message Closed");
  const edit = await openAction(page, "Send again", { "Edit the record": true });
  await fill(edit, { Value: '{"id": 7}' });
  await submit(edit);
  const [, { value }] = await stored(topic);
  assert.equal(Buffer.from(value.base64, "base64").toString("hex", 5), "02020807");
});

test.long("values of 10 MB are truncated, downloaded and sent again whole", async () => {
  const topic = await newTopic(1, "--config=max.message.bytes=20000000");
  const binary = Buffer.alloc(10_000_000, BINARY);
  const json = `[${'{"a":"\u20ac"},'.repeat(850_000)}1]`;
  const headers = Array.from({ length: 5000 }, (_, n) => ({ name: `h${n}`, value: "v" }));
  const input = [{ value: { base64: binary.toString("base64") } }, { value: json, headers }];
  const lines = input.map((record) => JSON.stringify(record)).join("\n");
  await cli(["produce", "--json", "--", topic], { input: lines });

  const page = await open(`/records?topic=${topic}&record=0:1`);
  await see(region(page, "Value"), "Truncated to the first 256 KiB", '"a": "\u20ac"');
  await see(region(page, "Headers"), "4,800 more headers");
  await page.getByRole("link", { name: "Offset 0 of partition 0" }).click();
  await see(region(page, "Value"), "of 9.5 MiB", "ff 00 41 fe");
  await picture(page, "large");
  const value = await download(page, () => button(page, "Download value").click());
  assert.ok(value.bytes.equals(binary));
  const link = page.getByRole("link", { name: "Download record" });
  const whole = await download(page, () => link.click());
  assert.ok(JSON.parse(whole.bytes).value.base64 === input[0].value.base64);
  const dialog = await openAction(page, "Send again");
  await see(dialog, "< record.json");
  await submit(dialog);
  const [again] = await cli(["consume", "--from=2", "--", topic]);
  assert.ok(again.value.base64 === input[0].value.base64);
});

test.long("a scan shows its progress, and keeps its matches when it is cancelled", async () => {
  const topic = await newTopic();
  const input = `${`${"\u00e4b".repeat(50)}\n`.repeat(200_000)}needle\n`;
  await cli(["produce", "--compression=zstd", "--", topic], { input });
  const page = await open(`/records?topic=${topic}`);
  // The second alternative never matches, and its Unicode word boundaries make the scan slow.
  await addFilter(page, "value~needle|(\\b[^x]|\\B[^x]){90}[0-9A-Z]");
  await page.getByRole("meter", { name: "Scanned" }).waitFor();
  await see(page, /1 matched, [\d,]+ records read/);
  await picture(page, "scan");
  await button(page, "Cancel").click();
  await see(page, /Cancelled at \d\d? %: 1 matched/, "needle");
});

test.long("a live view of a fast topic stays short, and says what it skips", async () => {
  const topic = await newTopic(3);
  const page = await open(`/records?topic=${topic}&mode=live`);
  await traffic(topic, [{ value: '{"page":"/cart"}' }], 3000);
  await see(page.locator(".records-status"), "The last 300 records", "skipped to keep up");
  await button(page, "Pause").click();
  await picture(page, "live");
  assert.equal((await rows(page)).length, 300);
  await button(page, "Clear").click();
  await eventually(async () => (await rows(page)).length, 0);
});

test.long("mistakes are explained, and the keyboard reaches every record", async () => {
  const topic = await orders();
  allowErrors(/status of 400/);
  const page = await open(`/records?topic=${topic}&record=0:999`);
  await see(page, "There is no record at this offset");
  await addFilter(page, "price>1");
  await see(page.getByRole("alert"), "`price` is not one of key");
  await picture(page, "mistake");
  await visit(page, "/records?topic=no-such-topic");
  await see(page.getByRole("alert"), "there is no topic");

  await visit(page, `/records?topic=${topic}`);
  await page.getByRole("link", { name: "Offset 19 of partition 2" }).press("Enter");
  await see(region(page, "Key"), "k59");
  await page.keyboard.press("ArrowDown");
  await see(region(page, "Key"), "k58");
  await audit(page);
  await picture(page, "beside");
  await page.keyboard.press("Escape");
  await region(page, "Record").waitFor({ state: "detached" });
  for (const name of ["Filter help", "Export", "Produce"]) {
    await openAction(page, name);
    await audit(page);
    await picture(page, `dialog-${name.replace(" ", "-")}`);
    await page.keyboard.press("Escape");
  }

  const narrow = await open(`/records?topic=${topic}`, { width: 400, theme: "dark" });
  await picture(narrow, "narrow");
  await narrow.getByRole("link", { name: "Offset 19 of partition 2" }).click();
  await see(region(narrow, "Key"), "k59");
  await audit(narrow);
  await picture(narrow, "narrow-details");
});

test.long("nothing is offered for download or writing where the settings forbid it", async () => {
  const on = await single({ "console.export.enable": false, "console.read.only": true });
  await on.cli(["topic", "create", "t"]);
  await produce("t", [{ key: "k", value: "visible" }], { on });
  const page = await open("/records?topic=t&record=0:0", { on });
  await see(region(page, "Value"), "visible");
  const name = /Export|Download|Produce|Send again/;
  const offers = page.getByRole("button", { name }).or(page.getByRole("link", { name }));
  assert.equal(await offers.count(), 0);
});

test.long("both tiers of a topic are read alike", async () => {
  const on = await single({
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": "100",
  });
  const configs = ["remote.storage.enable=true", "retention.ms=-1", "local.retention.ms=1"];
  const flags = configs.map((config) => `--config=${config}`);
  await on.cli(["topic", "create", "old", "--partitions=1", ...flags]);
  const record = (_, n) => ({ timestamp: START + n * 1001, key: `k${n}`, value: "v" });
  const records = Array.from({ length: 60 }, record);
  await produce("old", records.slice(0, 30), { on });
  const remote = async () => (await on.cli(["topic", "describe", "old"])).partitions[0].remote;
  await eventually(async () => (await remote())?.local_start, 30);
  await on.cli(["topic", "alter", "old", "--config=local.retention.ms=-2"]);
  await produce("old", records.slice(30), { on });

  const page = await open("/records?topic=old", { on });
  await seeKeys(page, 59, 10);
  await choose(page, "Oldest");
  await seeKeys(page, 0, 49);
  await choose(page, "Time");
  await fill(page, { "From local time": "2026-01-31T12:00:20.02" });
  await button(page, "Search").click();
  await seeKeys(page, 20, 59);
  assert.deepEqual(await exportedKeys(page), records.slice(20).map(({ key }) => key));
  assert.equal((await remote()).local_start, 30);
});
