// A holding topic's page, and records with a time.

import {
  act,
  allowErrors,
  assert,
  audit,
  cli,
  eventually,
  fill,
  open,
  openAction,
  screenshot,
  see,
  submit,
  test,
  unique,
  visit,
} from "../lib/index.js";

const TARGET = "delivery.target.topic";
const DAY_MS = 86_400_000;

const create = (...words) => cli(["topic", "create", "--partitions=1", ...words]);

test("a holding topic names its target, and its form takes a time", async () => {
  const [jobs, later] = [unique("jobs"), unique("later")];
  await create(jobs);
  await create(later, `--config=${TARGET}=${jobs}`);
  const page = await open(`/topics?name=${later}&tab=retention`);
  await see(page, `Holding topic of ${jobs}`, "Waiting records stay");
  await audit(page);

  await visit(page, `/records?topic=${later}`);
  const time = new Date(Date.now() + DAY_MS).toISOString();
  const dialog = await openAction(page, "Produce", { Value: "distant", Deliver: "at" });
  await see(dialog, `then goes to ${jobs}`, "Complete the form");
  await fill(dialog, { Time: time });
  await audit(page);
  await screenshot(page, "records-deliver", { fullPage: false });
  assert.match((await submit(dialog)).command, /--deliver-at/);
  allowErrors(/status of 400/);
  const fields = { Value: "near", Deliver: "after", Delay: "600" };
  assert.match((await act(page, "Produce", { fields, fails: true })).error, /lacks a unit/);
  await act(page, "Produce", { fields: { ...fields, Delay: "1s" } });

  const held = await cli(["consume", later]);
  assert.deepEqual(held.map((record) => record.headers), [
    [{ name: "deliver-at", value: time }],
    [{ name: "deliver-after", value: "1s" }],
  ]);
  const sent = async () => (await cli(["consume", jobs])).map((record) => record.value);
  await eventually(sent, ["near"]);
});

test.long("a target is removed only after a warning", async () => {
  const [jobs, later] = [unique("jobs"), unique("later")];
  await create(jobs);
  await create(later, `--config=${TARGET}=${jobs}`);
  await cli(["produce", later, "--deliver-after=1h"], { input: "a\nb\n" });
  const page = await open(`/topics?name=${later}&tab=configs`);
  const reset = await openAction(page, `Reset ${TARGET}`);
  await see(reset, "will not send its waiting records", "up to 2 records");
  await submit(reset, { confirm: later });
  assert.equal((await cli(["topic", "describe", later])).target, undefined);
});
