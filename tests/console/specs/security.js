// The Security pages: users, ACLs, quotas and explanations.

import {
  act,
  allowErrors,
  assert,
  audit,
  cli,
  eventually,
  fill,
  HOSTILE,
  open,
  openAction,
  rows,
  screenshot,
  see,
  single,
  submit,
  test,
  unique,
} from "../lib/index.js";

const PARTS = ["permission", "operation", "resource_type", "pattern_type", "resource_name", "host"];

const row = (page, text) => page.locator("main tbody tr").filter({ hasText: text });
const passwords = (password) => ({ Password: password, "Repeat it": password });

async function aclsOf(principal) {
  const { acls } = await cli(["acl", "list", `--principal=${principal}`]);
  return acls.map((acl) => PARTS.map((part) => acl[part]).join(" ")).sort();
}

async function mechanismsOf(name) {
  const user = (await cli(["user", "list"])).users.find((one) => one.name === name);
  return user?.credentials.map(({ mechanism }) => mechanism) ?? [];
}

test("a removed user's session ends", async () => {
  allowErrors(/status of 401/);
  const [name, first, second] = [`-${unique("user")}${HOSTILE}`, "first pass", "second pass"];
  const page = await open("/security?tab=users");
  const dialog = await openAction(page, "Add user", { Name: name, ...passwords(first) });
  await fill(dialog, { "Repeat it": "other" });
  await see(dialog, "The passwords differ");
  await fill(dialog, { "Repeat it": first, Mechanism: "SCRAM-SHA-512" });
  await audit(page);
  await screenshot(page, "security-add-user");
  assert.ok(!(await submit(dialog)).command.includes(first));
  await act(row(page, name), "Change password", { fields: passwords(second) });
  await eventually(() => mechanismsOf(name), ["SCRAM-SHA-512"]);
  assert.doesNotMatch(await (await page.request.get("/api/jobs")).text(), /first pass|second pass/);
  await screenshot(page, "security-users");

  const own = await open("/security?tab=quotas", { user: name, password: second });
  await see(own, "You may not see the quotas");
  await act(row(page, name), "Remove user", { confirm: name });
  await eventually(() => mechanismsOf(name), []);
  await eventually(async () => {
    await own.reload();
    await own.locator("h1").waitFor();
    return own.getByRole("button", { name: "Log in" }).count();
  }, 1);
});

test("ACLs by role, explained and removed", async () => {
  const [user, topic] = [unique("app"), unique("sales")];
  const page = await open(`/security?tab=acls&principal=${user}`);
  const consumer = { Role: "consumer", Topic: topic, Group: HOSTILE };
  await act(page, "Add ACLs", { fields: { Topic: topic } });
  await act(page, "Add ACLs", { fields: { ...consumer, "The names are prefixes": true } });
  assert.deepEqual(await aclsOf(user), [
    `ALLOW CREATE TOPIC LITERAL ${topic} *`,
    `ALLOW DESCRIBE TOPIC LITERAL ${topic} *`,
    `ALLOW DESCRIBE TOPIC PREFIXED ${topic} *`,
    `ALLOW READ GROUP PREFIXED ${HOSTILE} *`,
    `ALLOW READ TOPIC PREFIXED ${topic} *`,
    `ALLOW WRITE TOPIC LITERAL ${topic} *`,
  ]);
  await see(page, HOSTILE);
  await screenshot(page, "security-acls");
  await fill(page, { "Resource type": "TOPIC", "Resource name": `${topic}.eu` });
  await eventually(async () => (await rows(page)).map((cells) => cells[2]), ["DESCRIBE", "READ"]);

  const dialog = await openAction(row(page, "DESCRIBE"), "Remove ACL");
  await see(dialog, "This removes 1 ACL.");
  await audit(page);
  await screenshot(page, "security-remove-acl");
  assert.equal((await aclsOf(user)).length, 6);
  await submit(dialog, { confirm: `User:${user}` });
  assert.deepEqual(
    (await aclsOf(user)).filter((acl) => acl.includes("DESCRIBE")),
    [`ALLOW DESCRIBE TOPIC LITERAL ${topic} *`],
  );

  await page.getByRole("link", { name: "Explain" }).click();
  await fill(page, { Principal: user, "Resource name": `${topic}.eu` });
  await page.getByRole("button", { name: "Explain" }).click();
  await page.reload();
  await see(page, "Allowed", "This ACL allows it", "prefix");
  await screenshot(page, "security-explain");

  await page.getByRole("link", { name: "Resource's ACLs" }).click();
  const all = await openAction(page, "Remove ACLs", { Principal: user });
  await see(all, "This removes 5 ACLs.");
  await submit(all, { confirm: user });
  assert.deepEqual(await aclsOf(user), []);
});

test.long("a denial is explained, and can be lifted", async () => {
  const [user, group] = [unique("app"), unique("group")];
  const page = await open(`/security?tab=explain&principal=${user}&type=GROUP&resource=${group}`);
  await see(page, "Denied", `User:${user} may not READ group ${group}`);
  await act(page, "Allow it");
  await see(page, "Allowed");
  const admin = await open(`/security?tab=acls&principal=${user}`);
  const resource = { Role: "custom", "Resource type": "GROUP", "Resource name": group };
  const denial = { ...resource, ALL: true, Permission: "Deny", Host: "192.0.2.7" };
  const dialog = await openAction(admin, "Add ACLs", denial);
  await audit(admin);
  await screenshot(admin, "security-add-acl");
  await submit(dialog);
  await page.getByRole("button", { name: "Explain" }).click();
  await see(page, "It is denied from 192.0.2.7");
  await fill(page, { Host: "192.0.2.7" });
  await page.keyboard.press("Enter");
  await see(page, "Denied", "This ACL denies it");
  await page.goBack();
  await see(page, "Allowed");
  assert.equal(await page.getByLabel("Host", { exact: true }).inputValue(), "");
  await act(row(admin, "Deny"), "Remove ACL", { confirm: `User:${user}` });
  assert.deepEqual(await aclsOf(user), [`ALLOW READ GROUP LITERAL ${group} *`]);
  const { error } = await act(admin, "Add ACLs", { fields: { Topic: "no topic" }, fails: true });
  assert.match(error, /would never match/);
});

test.long("quotas", async () => {
  const client = `${unique("client")}${HOSTILE}`;
  const stored = async () => (await cli(["quota", "list", `--client-id=${client}`])).quotas;
  const page = await open("/security?tab=quotas");
  const dialog = await openAction(page, "Set quotas", {
    "Applies to": "user client-id",
    "Each user without its own quota": true,
    "Client id": client,
    "Produce rate": "10MiB",
    "Request time": "12.5",
  });
  await audit(page);
  await screenshot(page, "security-set-quota");
  await submit(dialog);
  const entity = { "client-id": client, user: null };
  const own = (quota) => row(page, client).filter({ hasText: quota });
  const values = { producer_byte_rate: 10 << 20, request_percentage: 12.5 };
  assert.deepEqual(await stored(), [{ entity, values }]);
  await see(page, "12.5 %");
  await screenshot(page, "security-quotas");
  await act(own("Request time"), "Remove quota", { confirm: client });
  await act(own("Produce rate"), "Change quota", { fields: { "Produce rate": "1KiB" } });
  assert.deepEqual(await stored(), [{ entity, values: { producer_byte_rate: 1024 } }]);
});

test.long("a cluster without an authorizer", async () => {
  const on = await single({}, { isSecured: false });
  const page = await open("/security?tab=acls", { on });
  await see(page, "This cluster has no authorizer", "authorizer.class.name");
  await audit(page);
  await screenshot(page, "security-no-authorizer");
  const explained = await open("/security?tab=explain&principal=a&type=CLUSTER", { on });
  await see(explained, "Allowed", "The cluster has no authorizer");
});
