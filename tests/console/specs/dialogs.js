// What the dialog of a change says, and that it is in sight.

import {
  act, allowErrors, assert, audit, eventually, fill, open, openAction, see, single, submit, test,
  textOf, transaction, visit,
} from "../lib/index.js";

const press = (dialog) => dialog.locator("button[type=submit]:enabled").click();

/** Whether nothing covers or cuts off the middle of an element. */
function isInSight(locator) {
  return locator.evaluate((element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
  });
}

test("a refusal is in sight, and in the words of the form", async () => {
  allowErrors(/status of 400/);
  const on = await single();
  await on.cli(["topic", "create", "wide", "--partitions=9"]);
  const page = await open("/topics?name=wide", { on, width: 1366, height: 650 });
  const trim = await openAction(page, "Trim", { Delete: "end" });
  await see(trim, "Deletes 0 offsets");
  assert.ok(await isInSight(trim.locator("input[name=confirmation]")));
  await trim.getByRole("button", { name: "More below" }).click();
  await eventually(() => trim.locator(".dialog-body").evaluate((body) => body.scrollTop > 0));
  await fill(trim, { Partition: 9 });
  await see(trim, "topic wide has no partition 9");
  await audit(page);

  await visit(page, "/schemas");
  const schema = await openAction(page, "Register schema", { Subject: "s", Schema: "{" });
  await eventually(() => isInSight(schema.locator(".preview .notice")));

  await visit(page, "/security?tab=quotas");
  const quota = await openAction(page, "Set quotas", { User: "u", "Produce rate": "1.5MiB" });
  await press(quota);
  await see(quota.getByRole("alert"), "Produce rate: a size cannot have a fraction");
  assert.ok(await isInSight(quota.getByRole("alert")));
  await fill(quota, { "Produce rate": "1536KiB" });
  await quota.getByRole("alert").waitFor({ state: "detached" });
  await submit(quota);
});

test("a change that would harm is refused, or says what it does", async () => {
  const on = await single();
  await on.cli(["topic", "create", "_schemas", "--config=cleanup.policy=compact"]);
  const page = await open("/topics?name=_schemas", { on });
  await see(page, "Holds all schemas");
  await see(await openAction(page, "Trim"), "A compacted topic cannot be trimmed");
  await page.keyboard.press("Escape");
  const deletion = await openAction(page, "Delete");
  await see(deletion, "All schemas of the registry are deleted");
  await submit(deletion, { confirm: "_schemas" });

  // Somebody else adds the user after the page has loaded the list.
  await visit(page, "/security?tab=users");
  const fields = { Name: "twice", Password: "second", "Repeat it": "second" };
  const adding = await openAction(page, "Add user", fields);
  const isList = (request) => request.postDataJSON().args[1] === "list";
  await page.route("**/api/command", (route) => isList(route.request()) || route.fallback());
  await on.cli(["user", "add", "twice", "--password-file=-"], { input: "first" });
  assert.match((await submit(adding, { fails: true })).error, /user twice exists/);
  await page.unroute("**/api/command");
  await open("/nowhere", { on, user: "twice", password: "first" });

  await visit(page, "/security?tab=acls&principal=app");
  const role = { Role: "consumer", Topic: "shop.", Group: "*", "The names are prefixes": true };
  await act(page, "Add ACLs", { fields: role });
  const { acls } = await on.cli(["acl", "list"]);
  const patterns = new Set(acls.map((acl) => `${acl.resource_name} ${acl.pattern_type}`));
  assert.deepEqual([...patterns].sort(), ["* LITERAL", "shop. PREFIXED"]);
});

test.long("a change whose response is lost is not said to have failed", async () => {
  allowErrors(/ERR_/);
  const on = await single({}, { isSecured: false });
  const page = await open("/topics", { on });
  await page.route("**/api/command", async (route) => {
    if (route.request().postDataJSON().args[1] !== "create") return route.fallback();
    await route.fetch();
    return route.abort("connectionreset");
  });
  const dialog = await openAction(page, "Create topic", { Name: "made" });
  await press(dialog);
  await see(dialog, "the result is unknown", "may have been made");
  assert.doesNotMatch(await textOf(dialog), /failed/);
  await on.cli(["topic", "describe", "made"]);
});

test.long("a job that ends with its node is not said to continue", async () => {
  allowErrors(/ERR_/);
  const source = await single({}, { isSecured: false });
  const on = await single({}, { isSecured: false });
  await source.cli(["topic", "create", "t"]);
  await on.cli(["mirror", "create", "east", `--from=${source.bootstrap}`, "--topics=t"]);
  await transaction("open", "t", [{ value: "x" }], { on: source });
  const page = await open("/mirrors?name=east", { on });
  // A promotion waits for the open transaction.
  const promote = async () => {
    const dialog = await openAction(page, "Promote", { "Type the name to confirm": "east" });
    await press(dialog);
    await dialog.getByRole("button", { name: "Stop" }).waitFor();
    return dialog;
  };
  const stopped = await promote();
  await stopped.getByRole("button", { name: "Stop" }).click();
  await see(stopped, "Stopped");
  await page.keyboard.press("Escape");
  await see(await openAction(page, "Jobs"), "Stopped");
  await page.keyboard.press("Escape");

  const lost = await promote();
  await on.kill();
  await see(lost, "may have ended unfinished");
  await on.start();
  await page.keyboard.press("Escape");
  await see(await openAction(page, "Jobs"), "mirror promote", "no longer knows this job");
});
