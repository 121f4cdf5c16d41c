// The Clients page, and a topic's writers and readers.

import {
  audit,
  cli,
  consumer,
  eventually,
  HOSTILE,
  open,
  produce,
  rows,
  see,
  test,
  unique,
  visit,
} from "../lib/index.js";

test("a topic's writer and its reader with a hostile id are listed", async () => {
  const [topic, group, id] = [unique("used"), unique("readers"), `${unique("id")}${HOSTILE}`];
  await cli(["topic", "create", topic, "--partitions=1"]);
  await produce(topic, [{ value: "one" }]);
  await consumer(group, [topic], { settings: { "client.id": id } });
  const page = await open(`/topics?name=${topic}&tab=clients&sort=role`);
  const roles = async () => (await rows(page)).map((row) => [row[1], row[2], row[5]]);
  await eventually(roles, [
    [id, "User:admin", "Reads"],
    ["rdkafka", "User:admin", "Writes"],
  ]);
  await visit(page, `/clients?q=${encodeURIComponent(id)}`);
  await page.getByRole("button", { name: "Details" }).first().click();
  await see(page.locator("main"), "Open connections", group, topic);
  await audit(page);
});

test("a habit is shown with its remedy", async () => {
  const topic = unique("hammered");
  await cli(["topic", "create", topic, "--partitions=1"]);
  for (let record = 0; record < 20; record++) await cli(["produce", topic], { input: "one\n" });
  const page = await open(`/topics?name=${topic}&tab=clients`);
  await see(page.locator("main"), "1 client with a harmful habit", "reconnects");
  await page.getByRole("button", { name: "Details" }).click();
  await see(page.locator("main"), "It reconnects for a few records", "Remedy: create one producer");
  await audit(page);
});
