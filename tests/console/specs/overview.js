// The overview: the guide, the verdict, the charts and the rankings.

import {
  act, after, assert, attempt, audit, cli, commit, eventually, HOSTILE, node, open, produce, rows,
  screenshot, see, single, test, textOf, traffic, unique, visit,
} from "../lib/index.js";

const HOUR_MS = 3_600_000;
// On a busy machine a survey of the lag is slow, and the next one follows up to 5 minutes later.
const SURVEY_MS = 330_000;

/** The card with this heading. */
function card(page, name) {
  return page.locator("section.card", { has: page.getByRole("heading", { name, exact: true }) });
}

function choose(scope, name) {
  return scope.getByRole("radio", { name, exact: true }).click();
}

/** The words of the commands that the page runs from now on. */
function commandsOf(page) {
  const all = [];
  page.on("request", (request) => {
    if (request.url().endsWith("/api/command")) all.push(request.postDataJSON().args.join(" "));
  });
  return all;
}

test("the guide leads from an empty cluster to records", async () => {
  const on = await single({}, { isSecured: false });
  const page = await open("/", { on });
  await see(page, "The cluster is healthy", "Records flow within a minute", on.bootstrap);
  await audit(page);
  await screenshot(page, "overview-empty");
  await act(page, "Create a topic", { fields: { Name: "no topic" }, fails: true });
  const created = await act(page, "Create a topic", { fields: { Name: "-first" } });
  assert.match(created.command, /^corelog topic create .*-- -first$/);
  await act(page, "Send records", { fields: { Records: `one\n${HOSTILE}` } });
  const records = await on.cli(["consume", "--", "-first"]);
  assert.deepEqual(records.map(({ value }) => value).sort(), [HOSTILE, "one"].sort());
  const link = page.getByRole("link", { name: "See the records" });
  assert.equal(await link.getAttribute("href"), "/records?topic=-first");
  await choose(page, "kcat");
  await see(page, `kcat -C -b ${on.bootstrap} -t -first`);
  await screenshot(page, "overview-guide");
  await page.reload();
  await see(page, "Topic -first is ready", "kcat -C");

  const later = await open("/", { on });
  await see(later, "Busiest topics");
  assert.doesNotMatch(await textOf(later), /Create a topic/);
  await later.getByRole("button", { name: "Get started" }).click();
  await see(later, "Create a topic");
});

test.long("charts and rankings follow the traffic", async () => {
  const on = await single();
  const [topic, group] = [unique("busy"), `late ${HOSTILE}`];
  await on.cli(["topic", "create", topic, "--partitions=1"]);
  await produce(topic, [{ value: "old", timestamp: Date.now() - 2 * HOUR_MS }], { on });
  await commit(group, topic, [0], { on });
  await traffic(topic, [{ value: "x".repeat(1000) }], 50, { on });
  const page = await open("/", { on });
  const commands = commandsOf(page);
  await see(card(page, "Throughput"), /In\s+[\d.]+ KiB\/s/);
  await see(card(page, "Produce latency"), /p99\s+[\d.]+ m?s/, /p50\s+[\d.]+ m?s/);
  await see(card(page, "Consumer lag"), /Unread\s+[1-9]/);
  await see(card(page, "Disk"), /Logs\s+[\d.]+ [KM]iB/);
  await choose(card(page, "Consumer lag"), "Time");
  await see(card(page, "Consumer lag"), /Age\s+2 h/);
  assert.match(page.url(), /lag=age/);
  await eventually(() => commands.some((words) => /^cluster activity --since=\d+$/.test(words)));

  const [topics, groups] = [card(page, "Busiest topics"), card(page, "Most lagging groups")];
  await eventually(async () => (await rows(topics))[0][0], topic);
  const [[name, members, , time]] = await rows(groups);
  assert.deepEqual([name, members, time.slice(0, 3)], [group, "none", "2 h"]);
  await audit(page);
  for (const [scope, text] of [[topics, topic], [groups, group]]) {
    const href = await scope.getByRole("link", { name: text }).getAttribute("href");
    assert.equal(new URL(href, on.url).searchParams.get("name"), text);
  }
});

test.long("a user sees only what the rights allow", async () => {
  const on = await single();
  const denied = await open("/", { on, user: "nobody" });
  await see(denied, "You may not see the cluster's health", "Your topics");

  for (const topic of ["open", "secret"]) {
    await on.cli(["topic", "create", topic, "--partitions=1"]);
    await traffic(topic, [{ value: "x" }], 50, { on });
  }
  const allow = (...flags) => on.cli(["acl", "add", "--principal=frank", ...flags]);
  await allow("--cluster", "--operation=Describe");
  await allow("--topic=open", "--operation=Describe");
  const page = await open("/", { on, user: "frank" });
  await see(page, "You may not see the cluster's health");
  const names = async () => (await rows(card(page, "Busiest topics"))).map(([name]) => name);
  await eventually(names, ["open"]);
});

test.long("a low disk and a hot core are notes that lead to their node", async () => {
  const page = await open("/", { on: await single() });
  // A test can neither fill the machine's disk nor count on a spare core, so it edits the answers.
  const hot = JSON.stringify([{ problem: "core 4 is hot", remedy: "spread the keys of `t`" }]);
  const problem = "broker 1 has only 1 KiB left";
  const low = JSON.stringify([{ kind: "disk_low", is_fault: false, node: 1, problem, remedy: "" }]);
  await page.route("**/api/command", async (route) => {
    const response = await route.fetch();
    const body = (await response.text()).replace('"findings":[]', `"findings":${low}`);
    await route.fulfill({ response, body: body.replace('"hot_cores":[]', `"hot_cores":${hot}`) });
  });
  await page.reload();
  await see(page, "2 notes below", "has only 1 KiB left", "core 4 is hot", "Spread the keys of t");
  const links = page.getByRole("list", { name: "Findings" }).getByRole("link");
  const targets = await links.evaluateAll((all) => all.map((link) => link.search));
  assert.deepEqual(targets, ["?id=1&tab=disks", "?id=1&tab=cores"]);
});

test.long("a killed node is a fault with a remedy, and a gap in the charts", async () => {
  const page = await open("/?by=node");
  const legend = card(page, "Disk");
  await see(page, "The cluster is healthy", "3 of 3");
  await see(legend, /Node 3\s+\d/);
  const third = await node(3);
  await third.kill();
  await see(page, "The cluster needs attention", "2 of 3", "The charts have gaps");
  await see(page.getByRole("list", { name: "Findings" }), "corelog cluster decommission 3");
  await see(legend, /Node 1\s+\d/, /Node 2\s+\d/);
  await audit(page);
  await screenshot(page, "overview-node-down");
  await third.start();
  await see(page, "The cluster is healthy", "3 of 3");
  await eventually(async () => (await textOf(page)).includes("The charts have gaps"), false);
});

/** Groups on every coordinator, each 1,000 behind in each of three partitions. */
async function lagging(...flags) {
  const topic = unique("behind");
  await cli(["topic", "create", topic, "--partitions=3", ...flags]);
  const groups = [..."abcdef"].map((letter) => `${topic}-${letter}`);
  after(() => eventually(() => cli(["topic", "delete", topic])));
  await produce(topic, Array.from({ length: 3000 }, (_, at) => ({ partition: at % 3 })));
  for (const group of groups) await commit(group, topic, [0, 0, 0]);
  return { topic, groups };
}

/** The lag of the cluster at each sample after `since` at which every broker knows its own. */
async function totals(since) {
  const { brokers } = await cli(["cluster", "activity", "--no-rates", `--since=${since}`]);
  const lagsAt = (time) =>
    brokers.map(({ history: it }) => it.lag_records[it.time_ms.indexOf(time)]);
  const known = brokers[0].history.time_ms.map(lagsAt).filter((all) => all.every(Number.isInteger));
  return known.map((lags) => lags.reduce((sum, lag) => sum + lag));
}

test.long("a drain moves groups between nodes, and leaves their total lag as it is", async () => {
  await lagging();
  after(() => attempt(["cluster", "undrain", 2]));
  const { groups } = await cli(["group", "list", "--lag"]);
  const lag = groups.reduce((sum, group) => sum + group.lag, 0);
  let since = Date.now();
  await eventually(async () => (await totals(since)).at(-1), lag, SURVEY_MS);
  since = Date.now();
  for (const verb of ["drain", "undrain"]) {
    await cli(["cluster", verb, 2]);
    const moved = Date.now();
    await eventually(async () => (await totals(moved)).length >= 2);
  }
  assert.deepEqual([...new Set(await totals(since))], [lag]);
});

test.long("after a failover the lag is a lower bound while a partition is offline", async () => {
  const { groups } = await lagging("--replication-factor=1");
  const { leader } = (await cli(["cluster", "status"])).quorum;
  const [lost, on] = [await node(leader), await node((leader % 3) + 1)];
  const page = await open("/", { on });
  const unread = page.locator(".stat", { hasText: "Unread records" });
  const isRanked = async () => (await textOf(card(page, "Most lagging groups"))).includes("3,000");
  await eventually(isRanked, true, SURVEY_MS);
  await lost.kill();
  await see(page, "2 of 3", new RegExp(`node [^${leader}] is controller`));
  await see(unread, /≥ 1\d(\.\d)? k/, "a part of the lag is unknown");
  await see(card(page, "Most lagging groups"), "≥ 2,000", "some groups may be missing");
  assert.match(await on.cli(["cluster", "activity"], { isText: true }), / 2000\+ /);
  await audit(page);
  await screenshot(page, "overview-partial");
  await visit(page, `/groups?name=${groups[0]}`);
  await see(page, "≥ 2,000", "a partition has no leader");
  await act(page, "Delete", { confirm: groups[0] });
  await lost.start();
});
