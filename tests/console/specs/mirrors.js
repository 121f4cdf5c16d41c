// The Mirrors pages, between two single nodes.

import {
  act,
  assert,
  audit,
  commit,
  consumer,
  eventually,
  open,
  openAction,
  rows,
  screenshot,
  see,
  single,
  submit,
  test,
  transaction,
  visit,
} from "../lib/index.js";

test.long("a mirror is paused, resumed, promoted in part and failed over", async () => {
  const [source, on] = [await single({}, { isSecured: false }), await single()];
  for (const topic of ["logs", "orders"]) {
    await source.cli(["topic", "create", topic, "--partitions=1"]);
    await source.cli(["produce", topic], { input: "a\nb\n" });
  }
  await transaction("open", "orders", [{ partition: 0, value: "c" }], { on: source });
  await on.cli(["mirror", "create", "east", `--from=${source.bootstrap}`, "--topics=logs|orders"]);
  const page = await open("/mirrors", { on });
  await eventually(() => rows(page), [["east", source.bootstrap, "active", "2", "0", "0 s"]]);
  await audit(page);
  await visit(page, "/topics");
  await see(page, /logs\s+mirrored/);
  await visit(page, "/topics?name=logs&tab=retention");
  await see(page, "when the source deletes them");
  await page.getByRole("link", { name: "Mirrored by east" }).click();
  const states = async () => (await rows(page)).map((row) => row[1]);
  await act(page, "Pause");
  await eventually(states, ["paused", "paused"]);
  await act(page, "Resume");
  await eventually(states, ["copying", "copying"]);

  const hasty = { fields: { "Give up after": "1s" }, confirm: "east", fails: true };
  assert.match((await act(page, "Promote", hasty)).error, /transaction is open.*orders-0/);
  const { text } = await act(page, "Promote", { fields: { Topics: "logs" }, confirm: "east" });
  assert.match(text, /Made 1 topic writable/);
  await on.cli(["produce", "logs"], { input: "c\n" });

  await source.kill();
  await see(page, "Not healthy");
  await see(page.getByLabel("Findings"), source.bootstrap);
  await visit(page, "/mirrors?name=east&tab=partitions");
  await see(page, "orders-0");
  await audit(page);
  await screenshot(page, "mirror");
  await visit(page, "/mirrors?name=east");
  const dialog = await openAction(page, "Fail over");
  await see(dialog, "May be lost", "These transactions are aborted");
  await audit(page);
  await screenshot(page, "mirror-failover");
  await submit(dialog, { confirm: "east" });
  await eventually(states, ["promoted", "failed-over"]);
  await on.cli(["produce", "orders"], { input: "d\n" });
});

test.long("after a failover a group continues where it was at the lost source", async () => {
  const [source, on] = [await single({}, { isSecured: false }), await single()];
  await source.cli(["topic", "create", "orders", "--partitions=1"]);
  await source.cli(["produce", "orders"], { input: "a\nb\nc\n" });
  await commit("billing", "orders", [1], { on: source });
  await on.cli(["mirror", "create", "east", `--from=${source.bootstrap}`, "--topics=orders"]);
  const page = await open("/groups?name=billing", { on });
  const offsets = async () => (await rows(page)).map((cells) => cells.slice(2, 5).join());
  await eventually(offsets, ["1,3,2"]);
  await source.kill();
  await visit(page, "/mirrors?name=east");
  await act(page, "Fail over", { confirm: "east" });
  await on.cli(["produce", "orders"], { input: "d\n" });
  // Two records from offset 1 end at 3, and from the start they would end at 2.
  await consumer("billing", ["orders"], { on, limit: 2 });
  await visit(page, "/groups?name=billing");
  await eventually(offsets, ["3,4,1"]);
});
