// Single sign-on against a real OpenID provider.

import { readFileSync } from "node:fs";
import {
  act, allowErrors, assert, audit, eventually, fill, open, see, test, textOf, visit,
} from "../lib/index.js";
import { SECRET, withProvider } from "../lib/provider.js";

const ADMINS = "User:admin;Group:admins";

const header = (page) => page.getByRole("banner");
const alert = (page) => page.getByRole("alert");
const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const start = (page) => click(page, "Log in with single sign-on");
const session = (page) => page.evaluate(async () => (await fetch("/api/session")).json());
const visitor = (path, { on, provider }) => open(path, { on, user: null, others: [provider] });

async function signOn(page, account) {
  await start(page);
  await fill(page, { Account: account });
  await click(page, "Sign in");
}

async function signedOn(path, site, account) {
  const page = await visitor(path, site);
  await signOn(page, account);
  await see(header(page), account);
  return page;
}

/** Waits for the end of the session, which the page notices with its next request. */
async function ended(page) {
  await eventually(async () => (await session(page)).principal, null);
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await see(page, "Your session has ended");
}

/** The provider's answer to a login, which the page is kept from posting. */
async function heldAnswer(page, account) {
  const posted = page.waitForRequest("**/api/sso/finish");
  const json = { message: "Held back" };
  await page.route("**/api/sso/finish", (it) => it.fulfill({ status: 401, json }), { times: 1 });
  await (account ? signOn(page, account) : start(page));
  const answer = (await posted).postDataJSON();
  await see(alert(page), "Held back");
  return answer;
}

/** The status and the message for an answer that this browser posts. */
function post(page, answer) {
  return page.evaluate(async (body) => {
    const headers = { "Content-Type": "application/json" };
    const response = await fetch("/api/sso/finish", { method: "POST", headers, body });
    return `${response.status} ${(await response.json()).message}`;
  }, JSON.stringify(answer));
}

test("a user has the rights of its groups, until it logs out", async () => {
  const groups = { ann: ["shop", "temps"], root: ["admins"] };
  const site = await withProvider(groups, { "super.users": ADMINS });
  for (const topic of ["shop-orders", "shop-wages", "other"]) {
    await site.on.cli(["topic", "create", topic, "--partitions=1"]);
  }
  const root = await signedOn("/security?tab=acls", site, "root");
  const fields = { Principal: "Group:shop", Role: "consumer", Topic: "*", Group: "*" };
  await act(root, "Add ACLs", { fields });
  const deny = ["--principal=Group:temps", "--deny", "--operation=all"];
  await site.on.cli(["acl", "add", ...deny, "--topic=shop-wages", "--topic=other"]);
  const question = "principal=ann&operation=read&resource=other&groups=shop";
  await visit(root, `/security?tab=explain&${question}`);
  await see(root, "Allowed", "It is denied for a member of Group:temps");

  const page = await visitor("/topics?q=o", site);
  await audit(page);
  await signOn(page, "ann");
  await see(page, "shop-orders");
  assert.equal(page.url(), `${site.on.url}/topics?q=o`);
  assert.doesNotMatch(await textOf(page), /shop-wages|other/);
  assert.deepEqual((await session(page)).groups, ["Group:shop", "Group:temps"]);

  const cookies = await page.context().cookies(`${site.on.url}/api`);
  await click(page, "Log out");
  await click(page, "Sign out");
  await see(page, "Log in to Corelog");
  await page.context().addCookies(cookies);
  assert.equal((await session(page)).principal, null);
  // The provider asks again, so its session has ended too.
  await start(page);
  await click(page, "Cancel");
  await see(alert(page), "The identity provider says: Cancelled");
  const shown = await site.on.cli(["config", "get", "broker", "1", "--all"], { isText: true });
  assert.match(shown, /console.oidc.client.id/);
  assert.ok(!(shown + readFileSync(site.on.log, "utf8")).includes(SECRET));
});

test.long("a code works once, and only for its own login", async () => {
  allowErrors(/status of 401/);
  const settings = { "console.oidc.client.id": "public", "console.oidc.client.secret": null };
  const site = await withProvider({ ann: [], eve: [] }, settings);
  const [page, other] = [await visitor("/topics", site), await visitor("/topics", site)];
  const [answer, others] = [await heldAnswer(page, "ann"), await heldAnswer(other, "eve")];
  assert.match(await post(other, answer), /^401 .* another browser/);
  // PKCE: the state is the browser's own, but the code is not.
  assert.match(await post(other, { ...others, code: answer.code }), /^401 .*invalid_grant/);
  assert.deepEqual(site.provider.exchanges, []);

  const cookies = await page.context().cookies(`${site.on.url}/api`);
  assert.match(await post(page, answer), /^200/);
  assert.equal((await session(page)).principal, "User:ann");
  await page.context().clearCookies({ name: /^corelog/ });
  await page.context().addCookies(cookies);
  await visit(page, `/login/callback?${new URLSearchParams(answer)}`);
  await see(alert(page), "this login is over");
  const next = await heldAnswer(page);
  assert.match(await post(page, { ...next, code: answer.code }), /^401 .*invalid_grant/);
  assert.equal((await session(page)).principal, null);
  assert.deepEqual(site.provider.exchanges, ["authorization_code"]);

  // The provider signs the nonce that the browser brings.
  await page.route(`${site.provider.url}/auth?*`, (route) =>
    route.continue({ url: route.request().url().replace("nonce=", "nonce=x") }),
  );
  await start(page);
  await see(alert(page), "the token is that of another login");
});

test.long("a session is renewed with its groups, and ends with its token", async () => {
  allowErrors(/status of 401/);
  const site = await withProvider({ ann: ["shop"] });
  const provider = Object.assign(site.provider, { tokenSeconds: 4 });
  await site.on.cli(["topic", "create", "orders", "--partitions=1"]);
  await site.on.cli(["acl", "add", "--principal=Group:shop", "--topic=*", "--operation=read"]);
  const page = await signedOn("/topics", site, "ann");
  await see(page, "orders");
  // The provider accepts each refresh token once.
  const inParallel = () => Promise.all([1, 2, 3].map(() => session(page)));
  await eventually(async () => (await inParallel()) && provider.exchanges.length > 2);
  provider.groups.ann = [];
  await eventually(async () => (await session(page)).groups, []);
  await visit(page, "/topics");
  await see(header(page), "ann");
  assert.doesNotMatch(await textOf(page), /orders/);

  delete provider.groups.ann;
  await ended(page);
  assert.match(readFileSync(site.on.log, "utf8"), /cannot renew a single sign-on.*invalid_grant/);

  Object.assign(provider, { groups: { ann: [] }, renews: false, exchanges: [] });
  await start(page);
  await see(header(page), "ann");
  await ended(page);
  assert.deepEqual(provider.exchanges, ["authorization_code"]);
});

test.long("a command stops with its token while the provider hangs", async () => {
  allowErrors(/status of 401/);
  const site = await withProvider({ root: ["admins"] }, { "super.users": ADMINS });
  await site.on.cli(["topic", "create", "orders", "--partitions=1"]);
  site.provider.tokenSeconds = 8;
  const page = await signedOn("/topics", site, "root");
  const response = await page.evaluateHandle(() => {
    const headers = { "Content-Type": "application/json" };
    const body = JSON.stringify({ args: ["consume", "orders", "--follow"] });
    return fetch("/api/command", { method: "POST", headers, body });
  });
  site.provider.fault = "hang";
  assert.match(await response.evaluate((it) => it.text()), /has not renewed the login in time/);
});

test.long("a session outlasts a rotation of the provider's keys", async () => {
  const site = await withProvider({ ann: [] });
  const provider = Object.assign(site.provider, { tokenSeconds: 3 });
  const page = await signedOn("/topics", site, "ann");
  // The node keeps the keys for longer than a token lasts, so a renewal meets an unknown key.
  for (let round = 0; round < 3; round += 1) {
    await provider.open({ consoles: [site.on.url] });
    provider.exchanges = [];
    await eventually(async () => (await session(page)) && provider.exchanges.length > 0);
  }
  assert.equal((await session(page)).principal, "User:ann");
  assert.doesNotMatch(readFileSync(site.on.log, "utf8"), /cannot renew/);
});

test.long("offline access forces no consent, and the log helps with the setup", async () => {
  const site = await withProvider({ ann: ["shop"] }, {
    "console.oidc.scopes": "profile,offline_access",
    "sasl.oauthbearer.groups.claim.name": "teams",
  });
  const page = await visitor("/topics", site);
  const asked = page.waitForRequest((it) => it.url().startsWith(`${site.provider.url}/auth?`));
  await signOn(page, "ann");
  assert.equal(new URL((await asked).url()).searchParams.get("prompt"), null);
  await see(header(page), "ann");
  const log = () => readFileSync(site.on.log, "utf8");
  await eventually(async () => /claim for groups is missing.*teams/.test(log()));
  assert.ok(log().includes(`${site.on.url}/login/callback`));
});

test.long("a refusal names the setting that is wrong", async () => {
  allowErrors(/status of 401/);
  for (const setting of ["console.oidc.client.secret", "sasl.oauthbearer.sub.claim.name"]) {
    const page = await visitor("/topics", await withProvider({ ann: [] }, { [setting]: "wrong" }));
    await signOn(page, "ann");
    await see(alert(page), setting);
  }
});

test.long("a wrong issuer is refused", async () => {
  allowErrors(/status of 401/);
  const site = await withProvider({ ann: [] });
  const page = await visitor("/topics", site);
  const answer = await heldAnswer(page, "ann");
  assert.match(await post(page, { ...answer, iss: "https://other.example" }), /^401 .*issuer/);
  await site.provider.open({ consoles: [site.on.url], issuer: `${site.provider.url}/other` });
  // The node reads the provider's document again after some seconds.
  await eventually(async () => /issuer is .*other/.test(await post(page, answer)));
  await start(page);
  await see(alert(page), `issuer is "${site.provider.url}/other", but console.oidc.issuer is`);
  assert.equal((await session(page)).principal, null);
});

test.long("a provider that is down or hangs stops only its own logins", async () => {
  allowErrors(/status of (401|503)/);
  const site = await withProvider({ ann: [] });
  const { on, provider } = site;
  provider.fault = "reset";
  await on.restart();
  const page = await visitor("/topics", site);
  await start(page);
  await see(alert(page), "The identity provider is not available");

  Object.assign(provider, { fault: null, tokenSeconds: 8 });
  const data = { data: {}, headers: { Origin: on.url } };
  const begin = async () => (await page.request.post("/api/sso/start", data)).status();
  await eventually(begin, 200);
  await signOn(page, "ann");
  await see(header(page), "ann");
  provider.fault = "reset";
  await ended(page);

  provider.fault = "hang";
  let waiting = [];
  await eventually(async () => {
    waiting = Array.from({ length: 20 }, begin);
    return Promise.race([...waiting, page.waitForTimeout(1000)]).then((status) => !status);
  });
  await fill(page, { User: "admin", Password: on.passwords.admin });
  await click(page, "Log in");
  await see(header(page), "admin");
  assert.deepEqual(new Set(await Promise.all(waiting)), new Set([503]));
});
