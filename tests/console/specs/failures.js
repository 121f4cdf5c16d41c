// What the page says of a failure, whatever names the message quotes, and behind a reverse proxy.

import { once } from "node:events";
import { createServer, request } from "node:http";
import {
  after,
  allowErrors,
  assert,
  audit,
  cli,
  node,
  open,
  see,
  test,
  textOf,
  visit,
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
  const { url } = await node();
  let dropsPort = false;
  const proxy = createServer((asked, response) => {
    const headers = { ...asked.headers, ...(dropsPort && { host: "127.0.0.1" }) };
    const passed = request(url + asked.url, { method: asked.method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    );
    asked.pipe(passed).on("error", () => response.destroy());
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  after(() => proxy.close().closeAllConnections());
  const page = await open("/", { on: { url: `http://127.0.0.1:${proxy.address().port}` } });
  allowErrors(/403/);
  dropsPort = true;
  // The files of `--web` would not pass the proxy.
  await page.context().unrouteAll();
  await page.reload();
  await see(page, "The console could not start", "proxy_set_header Host $http_host");
  await audit(page);
});
