// What the page says of a failure, whatever names the message quotes, and behind a reverse proxy.

import {
  act, after, allowErrors, assert, audit, cli, download, eventually, node, open, produce,
  reverseProxy, rows, see, single, test, textOf, visit,
} from "../lib/index.js";

test.long("a name in a message does not change what the failure is", async () => {
  await cli(["topic", "create", "access-denied", "--partitions=1"]);
  after(() => cli(["topic", "delete", "access-denied"]));
  const pages = { admin: await open("/none"), nobody: await open("/none", { user: "nobody" }) };
  for (const [user, path, wanted, wrong] of [
    ["admin", "/records?topic=access-denied&partition=7", "Could not read the", "You may not"],
    ["admin", "/topics?name=access-denied-too", "There is no such topic", "You may not"],
    ["nobody", "/records?topic=access-denied", "You may not read", "Could not"],
    ["nobody", "/groups?name=there+is+no+group", "You may not see", "no such"],
  ]) {
    await visit(pages[user], path);
    await see(pages[user], wanted);
    assert.ok(!(await textOf(pages[user])).includes(wrong), path);
  }
});

test.long("the page says that a proxy has dropped the port from Host", async () => {
  const on = await reverseProxy(await node());
  const page = await open("/", { on, user: null });
  allowErrors(/403/);
  on.host = "127.0.0.1";
  // The files of `--web` would not pass the proxy.
  await page.waitForLoadState("networkidle");
  await page.context().unrouteAll();
  await page.reload();
  await see(page, "The console could not start", "proxy_set_header Host $http_host");
  await audit(page);
});

test.long("a login, a change, a download and an outage pass a reverse proxy", async () => {
  const behind = await single();
  const page = await open("/topics", { on: await reverseProxy(behind) });
  await act(page, "Create topic", { fields: { Name: "proxied", Partitions: 1 } });
  await produce("proxied", [{ value: "first" }], { on: behind });
  await visit(page, "/records?topic=proxied");
  await eventually(async () => (await rows(page)).length, 1);
  const query = new URLSearchParams({ args: '["consume","proxied"]', name: "all.jsonl" });
  const save = () => page.evaluate((url) => location.assign(url), `/api/export?${query}`);
  assert.equal(JSON.parse((await download(page, save)).bytes).value, "first");

  await visit(page, "/");
  await see(page, "The cluster is healthy");
  allowErrors(/status of 502/, /ERR_(INCOMPLETE|EMPTY)/);
  await behind.kill();
  await see(page, "The console's server does not answer", "The cluster's health is unknown");
  assert.doesNotMatch(await textOf(page), /healthy|1 of 1/);
  await audit(page);
});
