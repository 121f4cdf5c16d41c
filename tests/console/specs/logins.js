// Logins with a real token, with a certificate, and on several nodes.

import {
  allowErrors, assert, eventually, fill, node, open, reverseProxy, see, settled, test, visit,
  withTls,
} from "../lib/index.js";

const header = (page) => page.getByRole("banner");

async function logIn(page, fields) {
  await fill(page, fields);
  await page.keyboard.press("Enter");
}

test.long("an OAuth token logs in, and a forged one does not", async () => {
  allowErrors(/status of 401/);
  const on = await withTls();
  const page = await open("/nodes", { on });
  await page.getByLabel("OAuth").check();
  await logIn(page, { Token: on.token.replace(/[^.]*$/, "AAAA") });
  await see(page.getByRole("alert"), "Could not log in");
  await logIn(page, { Token: ` ${on.token} ` });
  await see(header(page), "bearer");
  await page.reload();
  await see(page, "You may not see the nodes");
});

test.long("a certificate is the user, without a form", async () => {
  const on = await withTls({ byCertificate: true });
  const page = await open("/nodes", { on, certificate: on.certificate });
  await see(header(page), "certified");
  await see(page, "You may not see the nodes");
  assert.equal(await page.getByRole("button", { name: /^Log (in|out)$/ }).count(), 0);
});

test.long("one browser has a session on each node of a host", async () => {
  const [first, second] = [await node(1), await node(2)];
  const page = await open("/topics", { others: [second] });
  await visit(page, `${second.url}/topics`);
  await logIn(page, { User: "alice", Password: second.passwords.alice });
  await see(header(page), "alice", "Node 2");
  await visit(page, `${first.url}/topics`);
  await see(header(page), "admin", "Node 1");
  await page.getByRole("button", { name: "Log out" }).click();
  await see(page, "Log in to Corelog");
  await visit(page, `${second.url}/topics`);
  await see(header(page), "alice", "Node 2");
});

test.long("a load balancer that moves to another node asks for a login again", async () => {
  allowErrors(/status of 401/);
  const on = await reverseProxy(await node(1));
  const page = await open("/nodes", { on });
  on.node = await node(2);
  await eventually(() => page.getByLabel("Password").count(), 1);
  await logIn(page, { User: "admin", Password: on.passwords.admin });
  await settled(page);
  await see(header(page), "admin", "Node 2");
  await see(page, "3 of 3 nodes up");
});
