// A reverse proxy in front of a console.

import { once } from "node:events";
import { createServer, request } from "node:http";
import { pipeline } from "node:stream";
import { after } from "./tests.js";

/**
 * Runs until the end of the test, and can stand for `node` in `open`. Like nginx, it answers with
 * 502 for a node that is down. A test may change its `node`, and set `host` to replace that header.
 */
export async function reverseProxy(node) {
  const proxy = { node, isSecured: node.isSecured, passwords: node.passwords };
  const server = createServer((asked, response) => {
    const headers = { ...asked.headers, ...(proxy.host && { host: proxy.host }) };
    const options = { method: asked.method, headers, agent: false };
    const passed = request(proxy.node.url + asked.url, options, (answer) =>
      pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => {}),
    );
    response.on("close", () => passed.destroy());
    asked.pipe(passed).on("error", () => {
      if (response.headersSent) response.destroy();
      else response.writeHead(502).end("Bad Gateway");
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  after(() => server.close().closeAllConnections());
  return Object.assign(proxy, { url: `http://127.0.0.1:${server.address().port}` });
}
