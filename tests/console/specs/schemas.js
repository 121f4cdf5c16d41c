// The Schemas pages: each action through the page, checked with the command line.

import { act, allow, assert, attempt, audit, cli, eventually, fill } from "../lib/index.js";
import { HOSTILE, open, openAction, rows, screenshot, see, submit } from "../lib/index.js";
import { test, unique } from "../lib/index.js";

const ID = { name: "id", type: "long" };
const NOTE = { name: "note", type: ["null", "string"], default: null };
const PROTO = 'syntax = "proto3";\nmessage Visit {\n  int64 id = 1;\n  string page = 2;\n}\n';

const record = (fields, name = "Order") => JSON.stringify({ type: "record", name, fields });
const urlOf = (subject, more) => `/schemas?${new URLSearchParams({ subject, ...more })}`;
const register = (subject, input, ...flags) =>
  cli(["schema", "register", ...flags, "--", subject, "-"], { input });
const versions = async (subject) =>
  (await cli(["schema", "list", "--deleted", "--", subject])).map((it) => [it.version, it.deleted]);
const level = (subject) => cli(["schema", "level", "--", subject]);

test("register, check, compare and delete", async () => {
  const subject = `-${unique("orders")}/../${HOSTILE}`;
  const page = await open("/schemas");
  let dialog = await openAction(page, "Register schema", {
    Subject: subject,
    Schema: record([ID]),
  });
  await see(dialog, "the subject's first version");
  await audit(page);
  assert.match((await submit(dialog)).command, /corelog schema register --format=avro /);
  await see(page, subject, '"name": "id"', "BACKWARD");

  const broken = record([{ ...ID, type: "string" }]);
  dialog = await openAction(page, "Check", { Schema: broken });
  await dialog.getByRole("button", { name: "Check", exact: true }).click();
  await see(dialog, "would refuse this schema", "TYPE_MISMATCH");
  await page.keyboard.press("Escape");
  dialog = await openAction(page, "New version", { Schema: broken });
  await see(dialog, "TYPE_MISMATCH");
  await screenshot(page, "schemas-incompatible");
  await fill(dialog, { Schema: record([ID, NOTE]) });
  await see(dialog, "Compatible with the subject");
  await submit(dialog);
  await see(page, '"name": "note"');

  await page.getByRole("link", { name: "Differences" }).click();
  await see(page.locator(".schema-diff ins").last(), '"name": "note"');
  await audit(page);
  await screenshot(page, "schemas-differences");

  await page.getByRole("link", { name: /^Versions/ }).click();
  await act(page, "Delete version 2", { confirm: subject });
  assert.deepEqual(await versions(subject), [
    [1, false],
    [2, true],
  ]);
  await see(page, "1 live, 1 deleted");
  await screenshot(page, "schemas-versions");
  await act(page, "Delete subject", { fields: { "Delete permanently": true }, confirm: subject });
  assert.match((await attempt(["schema", "list", "--deleted", "--", subject])).stderr, /40401/);
  await see(page.locator("h1"), "Schemas");
});

test("a known schema, a padded subject and a corrected form are told apart", async () => {
  const subject = unique("known");
  for (const fields of [[ID], [ID, NOTE]]) await register(subject, record(fields));
  const page = await open("/schemas");
  const dialog = await openAction(page, "Register schema", { Subject: `${subject} ` });
  await see(dialog, "ends with a space");
  await fill(dialog, { Subject: subject, Schema: record([{ ...ID, type: "string" }]) });
  await see(dialog, "TYPE_MISMATCH");
  await dialog.locator("button[type=submit]").click();
  await see(dialog, "The command failed");
  await fill(dialog, { Schema: record([ID]) });
  await see(dialog, "This is already version 1");
  await dialog.getByText("The command failed").waitFor({ state: "detached" });
  await submit(dialog);
  await see(page.locator(".toasts"), "This is already version 1");
  assert.equal((await versions(subject)).length, 2);
});

test("set the level and the mode", async () => {
  const subject = unique("level");
  await register(subject, record([ID]));
  const page = await open(urlOf(subject));
  await act(page, "Set level", { fields: { "Compatibility level": "FULL_TRANSITIVE" } });
  assert.deepEqual(await level(subject), {
    subject,
    value: "FULL_TRANSITIVE",
    is_inherited: false,
  });
  await see(page, "FULL_TRANSITIVE", "Set for this subject");
  await act(page, "Set level", { fields: { "Compatibility level": "Inherit" } });
  assert.equal((await level(subject)).is_inherited, true);
  await act(page, "Set mode", { fields: { Mode: "READONLY" } });
  const { error } = await act(page, "Delete subject", { confirm: subject, fails: true });
  assert.match(error, /corelog schema mode/);
});

test("references lead both ways", async () => {
  const [part, topic] = [unique("part"), unique("whole")];
  await cli(["topic", "create", topic]);
  await register(part, record([ID], "Part"));
  const text = record([ID, { name: "part", type: "Part" }, NOTE]);
  await register(`${topic}-value`, text, `--reference=Part=${part}@1`);
  const page = await open(urlOf(part));
  await page.getByRole("link", { name: `${topic}-value` }).click();
  await see(page, "as Part", `For the values of topic ${topic}`);
  await screenshot(page, "schemas-subject");
  // The form starts with the latest version's text and references.
  const dialog = await openAction(page, "New version");
  await see(dialog, "already version 1", `--reference=Part=${part}@1`);
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: part }).click();
  const { error } = await act(page, "Delete subject", { confirm: part, fails: true });
  assert.match(error, /42206/);
});

test.long("the list, Protobuf, and a name that ends like a version", async () => {
  const name = unique("visits");
  await register(name, record([ID]));
  const { id } = await register(`${name}@1`, PROTO, "--format=protobuf");
  await cli(["schema", "delete", name]);
  const page = await open(`/schemas?q=${name}`);
  await eventually(() => rows(page), [[`${name}@1`, "Protobuf", "1", String(id)]]);
  await fill(page, { "Show deleted": true });
  await eventually(async () => (await rows(page)).length, 2);
  await screenshot(page, "schemas-list");
  await page.getByRole("link", { name: `${name}@1` }).click();
  await see(page.getByRole("group", { name: "Schema" }), "message Visit {", "string page = 2;");
  await page.locator(".json-key", { hasText: "message" }).waitFor();
  assert.ok(await page.getByRole("button", { name: "Delete subject" }).isDisabled());
  const narrow = await open(urlOf(`${name}@1`), { theme: "dark", width: 400 });
  await audit(narrow);
  await screenshot(narrow, "schemas-protobuf");
});

test.long("a user has the rights of the subject's topic", async () => {
  const [own, other] = [unique("own"), unique("other")];
  for (const topic of [own, other]) await register(`${topic}-value`, record([ID]));
  await allow("erin", "--operation=describe", `--topic=${own}`);
  const page = await open("/schemas", { user: "erin" });
  await eventually(async () => (await rows(page)).map(([name]) => name), [`${own}-value`]);
  await page.getByRole("link", { name: `${own}-value` }).click();
  await see(page, '"name": "id"');
  await act(page, "Delete subject", { confirm: `${own}-value`, fails: true });
  assert.deepEqual(await versions(`${own}-value`), [[1, false]]);
  await see(await open(urlOf(`${other}-value`), { user: "erin" }), "You may not see the subject");
});
