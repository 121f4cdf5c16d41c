// The page Changes, and a topic's own changes.

import { assert, audit, cli, HOSTILE, open, screenshot, see, test, textOf, unique } from "../lib/index.js";

test("a topic's changes show their old and new values as text", async () => {
  const [topic, other] = [unique("changed"), unique("other")];
  const group = `${unique("g")}${HOSTILE}`;
  await cli(["topic", "create", other, "--partitions=1"]);
  await cli(["topic", "create", topic, "--partitions=1", "--config=retention.ms=7000000"]);
  await cli(["topic", "alter", topic, "--config=retention.ms=8000000"]);
  await cli(["group", "reset", `--topic=${topic}`, "--to=earliest", "--", group]);
  const page = await open(`/topics?name=${topic}&tab=changes`);
  const main = page.locator("main");
  await see(main, `set offsets of group ${group} for ${topic}`);
  await see(main, "retention.ms: 7000000 → 8000000");
  assert.ok(!(await textOf(main)).includes(other));
  await page.getByRole("button", { name: "Details" }).first().click();
  await see(main, "OffsetCommit");
  await screenshot(page, "changes/topic");
  await audit(page);
  await page.getByRole("link", { name: "User:admin" }).first().click();
  await see(main, `created topic ${other}`);
  await page.getByLabel("Kind", { exact: true }).selectOption({ label: "Offsets and groups" });
  await page.getByText(`created topic ${other}`).waitFor({ state: "detached" });
  await see(main, `for ${topic}`);
  await screenshot(page, "changes/all");
  await audit(page);
});
