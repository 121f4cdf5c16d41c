// The Nodes pages: the list, a node's tabs, and draining and balancing.

import { gunzipSync } from "node:zlib";

import {
  act, after, allowErrors, assert, attempt, audit, cli, download, eventually, node, open,
  openAction, produce, rows, screenshot, see, single, submit, test, textOf, traffic, unique, visit,
} from "../lib/index.js";

function table(page, name) {
  return page.getByRole("table", { name, exact: true });
}

function nodeRow(page, id) {
  return table(page, "Nodes").getByRole("row", { name: `Node ${id}` });
}

async function statusOf(id) {
  return (await cli(["cluster", "status"])).nodes.find((one) => one.id === id);
}

/** A topic that lasts until the end of the test. */
async function topic(...flags) {
  const name = unique("nodes");
  await cli(["topic", "create", name, ...flags]);
  after(() => cli(["topic", "delete", name]));
  return name;
}

/** A topic of one replica whose partitions avoid node 3, with these records in the first six. */
async function lopsided(records = [], partitions = 6) {
  await cli(["cluster", "drain", 3]);
  const name = await topic(`--partitions=${partitions}`, "--replication-factor=1");
  await cli(["cluster", "undrain", 3]);
  const into = (partition) => records.map((record) => ({ ...record, partition }));
  await produce(name, [0, 1, 2, 3, 4, 5].flatMap(into));
  return name;
}

test("the list and a node's tabs", async () => {
  // The producer would create a deleted topic again, so this one stays.
  const name = unique("hot");
  await cli(["topic", "create", name, "--partitions=3"]);
  await traffic(name, [{ value: "x", partition: 1 }], 20);
  const [status, second] = [await cli(["cluster", "status"]), await node(2)];
  const page = await open("/nodes");
  await see(page, "3 of 3 nodes up", `Node ${status.quorum.leader} leads`);
  await see(nodeRow(page, 2), /127\.0\.0\.1:\d+/, "broker, controller", /[\d.]+ %/, / free/);
  const states = (await rows(table(page, "Voters"))).map(([, state]) => state);
  assert.deepEqual(states.sort(), ["Follower", "Follower", "Leader"]);
  await screenshot(page, "nodes");

  await nodeRow(page, 2).getByRole("link").click();
  await see(page, "Uptime", "Produce latency");
  await page.getByRole("link", { name: "Cores" }).click();
  await see(table(page, "Hottest partitions"), `${name}-1`);
  await screenshot(page, "node-cores");
  await page.getByRole("link", { name: "Disks and repairs" }).click();
  await see(page, status.nodes[1].directories[0].path, "Online", /Repairs\s+0/);
  await screenshot(page, "node-disks");

  await page.getByRole("link", { name: "Settings" }).click();
  await page.getByRole("searchbox").fill("jaas");
  await see(table(page, "Settings"), "sasl.jaas.config", "secret");
  await page.getByRole("searchbox").fill("node.id");
  await see(table(page, "Settings"), /node\.id[^]*\s2\s+broker, static/);
  const data = { args: ["config", "get", "broker", "2", "--all", "--details"] };
  const headers = { Origin: (await node()).url };
  const sent = await (await page.request.post("/api/command", { data, headers })).text();
  assert.ok(sent.includes("sasl.jaas.config") && !sent.includes(second.passwords.admin));

  await visit(page, "/nodes?id=9");
  await see(page, "The cluster has no such node");
});

test("drain and undrain, each with a preview", async () => {
  await topic("--partitions=3");
  after(() => attempt(["cluster", "undrain", 2]));
  const { leaders } = await statusOf(2);
  const page = await open("/nodes");
  const drain = await openAction(nodeRow(page, 2), "Drain");
  await see(drain, /hands over the leadership of \d+ part/, /Afterwards it is (not )?safe to stop/);
  assert.equal((await statusOf(2)).leaders, leaders, "a preview changes nothing");
  await audit(page);
  await screenshot(page, "nodes-drain", { fullPage: false });
  const drained = await submit(drain);
  assert.match(drained.command, /^corelog cluster drain 2/);
  assert.match(drained.text, /Node 2 is drained/);
  const now = await statusOf(2);
  assert.ok(now.drained && now.leaders < leaders, JSON.stringify(now));
  await see(page, "corelog cluster undrain 2");

  const undrain = await openAction(nodeRow(page, 2), "Undrain");
  await see(undrain, /takes back [1-9]\d* leadership/);
  assert.match((await submit(undrain)).text, /Node 2 took back/);
  assert.equal((await statusOf(2)).drained, false);
});

test("the autopilot shows the brokers, and is paused and resumed", async () => {
  const mode = async () => (await cli(["cluster", "autopilot"])).mode;
  const first = await mode();
  after(() => attempt(["cluster", "autopilot", first === "on" ? "resume" : "pause"]));
  await cli(["cluster", "autopilot", "resume"]);
  const page = await open("/nodes");
  await see(page, "The autopilot is on");
  const loads = table(page, "Loads of the brokers");
  await see(loads.getByRole("row", { name: "Node 2" }), /[\d.]+ %/, /[\d.]+ ×/, / ago/);
  assert.match((await act(page, "Pause")).command, /^corelog cluster autopilot pause/);
  await see(page, "The autopilot only advises");
  assert.equal(await mode(), "advise");
  await screenshot(page, "nodes-autopilot");
  await act(page, "Resume");
  await see(page, "The autopilot is on");
  assert.equal(await mode(), "on");
});

test.long("the preview of a drain names the partitions that a stop would lose", async () => {
  const name = await topic("--partitions=3", "--replication-factor=1");
  const id = (await cli(["cluster", "status"])).quorum.leader;
  after(() => attempt(["cluster", "undrain", id]));
  const page = await open(`/nodes?id=${id}`);
  const dialog = await openAction(page, "Drain");
  const offline = new RegExp(`${name}-\\d.* offline`);
  await see(dialog, "Afterwards it is not safe to stop", offline);
  const counts = /leadership of (\d+) partitions? and the quorum\.\s*It still leads (\d+)/;
  const [, moved, kept] = counts.exec(await textOf(dialog)).map(Number);
  assert.equal(moved + kept, (await statusOf(id)).leaders);
  await submit(dialog);
  await see(await openAction(page, "Jobs"), "Needs attention", "not safe to stop");
});

test.long("balance moves what its preview lists", async () => {
  // A balance begins at a tenth of the mean, and earlier tests have left their topics.
  await lopsided([], 6 + Math.ceil((await statusOf(3)).replicas / 2));
  const before = await statusOf(3);
  const page = await open("/nodes");
  const dialog = await openAction(page, "Balance");
  await see(dialog, /Reassigns \d+ partition/);
  const shares = await rows(table(dialog, "Shares of the nodes"));
  const [from, to] = shares[2][1].split("→").map(Number);
  assert.ok(from === before.replicas && to > from, String(shares));
  await audit(page);
  await screenshot(page, "nodes-balance", { fullPage: false });
  assert.match((await submit(dialog)).text, /Reassigned \d+ partition/);
  assert.equal((await statusOf(3)).replicas, to);
  allowErrors(/status of 400/);
  const { error } = await act(page, "Balance", { fields: { Throttle: "fast" }, fails: true });
  assert.match(error, /Throttle: not /);
});

test.long("a throttled balance shows its progress, and can be stopped and cancelled", async () => {
  after(() => attempt(["cluster", "balance", "--cancel"]));
  const name = await lopsided(Array(8).fill({ value: "x".repeat(500_000) }));
  const page = await open("/nodes");
  const dialog = await openAction(page, "Balance", { Throttle: "10KiB" });
  await dialog.locator("button[type=submit]:enabled").click();
  await see(dialog.getByRole("status"), /\d+%/);
  await eventually(async () => (await cli(["cluster", "status"])).reassigning > 0);
  await screenshot(page, "nodes-progress", { fullPage: false });
  await dialog.getByRole("button", { name: "Stop" }).click();
  await dialog.getByRole("status").waitFor({ state: "detached" });
  await dialog.getByLabel("Close dialog").click();
  await see(table(page, "Reassignments in progress"), name);
  await screenshot(page, "nodes-reassigning");
  const { cluster_id: confirm } = await cli(["cluster", "status"]);
  assert.match((await act(page, "Cancel reassignments", { confirm })).text, /Cancelled [1-9]/);
  const { reassigning, findings } = await cli(["cluster", "status"]);
  assert.deepEqual([reassigning, findings.filter(({ kind }) => /throttle/.test(kind))], [0, []]);
});

test.long("with a node killed, the others still show", async () => {
  await topic("--partitions=3");
  const page = await open("/nodes");
  await (await node(3)).kill();
  await see(nodeRow(page, 3), "Fenced");
  await see(page, "2 of 3 nodes up", "under-replicated");
  await see(table(page, "Voters"), "Silent");
  await see(nodeRow(page, 2), "Up", /[\d.]+ %/);
  await screenshot(page, "nodes-down");
  const dialog = await openAction(nodeRow(page, 2), "Drain");
  await see(dialog, "not safe to stop", "The quorum would lose its majority");
  await visit(page, "/nodes?id=3&tab=cores");
  await see(page, "Broker 3 is fenced", "The node does not report its cores");
  await visit(page, "/nodes?id=3&tab=settings");
  await see(page, "only the broker itself has its settings");
  await visit(page, "/nodes?id=2&tab=settings");
  await see(page, "node.id");
});

test.long("a single node offers neither drain nor balance", async () => {
  const on = await single();
  const page = await open("/nodes", { on });
  await see(page, "1 of 1 node up", "This is a single node");
  assert.doesNotMatch(await textOf(page), /Drain|Balance/);
  await see(await open("/nodes", { on, user: "nobody" }), "You may not see the nodes");
});

test("the bundle for a bug report", async () => {
  const page = await open("/nodes");
  const link = page.getByRole("link", { name: "Bundle for a bug report" });
  const { name, bytes } = await download(page, () => link.click());
  assert.match(name, /^corelog-bundle-\d{8}T\d{6}Z\.tar\.gz$/);
  const archive = gunzipSync(bytes).toString();
  for (const id of [1, 2, 3]) assert.ok(archive.includes(`Z/nodes/${id}/log.txt`), `node ${id}`);
  assert.ok(archive.includes('"complete": true'));
  await see(page, `Exported ${name}`);
});
