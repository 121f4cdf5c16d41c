// The Connect pages, against a real worker. The first URL of the cluster `main` is dead.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connectWorker } from "../lib/connect.js";
import {
  act,
  allow,
  assert,
  audit,
  cli,
  eventually,
  fill,
  node,
  open,
  openAction,
  produce,
  rows,
  scratch,
  screenshot,
  see,
  single,
  submit,
  test,
  unique,
  visit,
} from "../lib/index.js";

const [COMBINATION, URL_PASSWORD] = ["left-12-right-34", "hunter2-of-the-url"];
// A worker cannot address a name with a slash or a percent sign.
const NAME = `-<img src=x onerror=alert(1)>"'&amp;?a=b#`;
const SINK = "org.apache.kafka.connect.file.FileStreamSinkConnector";

const click = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const field = (scope, label) => scope.getByLabel(label, { exact: true });

/** Waits until the connector and its tasks have these states. */
function states(worker, name, wanted) {
  return eventually(async () => {
    const connector = await worker.cli(["describe", "--", name]);
    return [connector, ...connector.tasks].map(({ state }) => state);
  }, wanted);
}

/** Reloads the page, and collects what it fetches. Playwright keeps no streamed bodies. */
async function received(page) {
  const bodies = [];
  await page.exposeFunction("keepBody", (text) => void bodies.push(text));
  await page.addInitScript(() => {
    const original = window.fetch;
    window.fetch = async (...request) => {
      const response = await original(...request);
      response.clone().text().then(window.keepBody, () => {});
      return response;
    };
  });
  await visit(page, page.url());
  return bodies;
}

/** Neither the page's answers, the jobs nor the node's log have a secret. */
async function checkSecrets(page, answers) {
  const jobs = await (await page.request.get("/api/jobs")).text();
  assert.match(jobs, /"connect"/);
  await eventually(() => answers.some((text) => text.includes("does not open")));
  const seen = [...answers, jobs, readFileSync((await node()).log, "utf8")].join("\n");
  for (const secret of [COMBINATION, URL_PASSWORD]) assert.ok(!seen.includes(secret), secret);
}

async function createVault(page, door) {
  const dialog = await openAction(page, "Create connector", { Name: NAME, Plugin: "Vault" });
  await click(dialog, "Validate");
  await see(dialog, "Errors in 2 settings", 'Missing required configuration "combination"');
  await fill(dialog, { combination: COMBINATION, door: "wall", "tasks.max": 2 });
  await click(dialog, "Validate");
  await see(dialog, "door: [hidden] opens no wall");
  assert.equal(await field(dialog, "door").getAttribute("aria-invalid"), "true");
  await audit(page);
  await screenshot(page, "connect-create", { fullPage: false });
  await click(dialog, "Add a setting");
  await fill(dialog, { door, "Setting 1": "url", "Value 1": `vault://al:${URL_PASSWORD}@bank` });
  await click(dialog, "Validate");
  await see(dialog, "The config is valid");
  const { command } = await submit(dialog);
  assert.match(command, /^corelog connect create --cluster=main --file=- -- '.*' < connector.json/);
}

test.long("a failed task, from creation to deletion", async () => {
  const [worker, door] = [await connectWorker(), join(scratch(), "door")];
  const page = await open("/connect");
  const answers = await received(page);
  await see(page, "No connectors yet");
  await createVault(page, door);
  await states(worker, NAME, ["RUNNING", "RUNNING", "FAILED"]);
  await see(page, NAME, "1 task failed", "[hidden] does not open vault://[hidden]@bank");
  await click(page.getByRole("row", { name: "Failed" }), "Details");
  await see(page, "The vault is closed", "Vault$Reader.start");
  await audit(page);
  await screenshot(page, "connect-connector");

  writeFileSync(door, "");
  assert.match((await act(page, "Restart")).command, / --failed /);
  await states(worker, NAME, ["RUNNING", "RUNNING", "RUNNING"]);
  await act(page, "Pause");
  await states(worker, NAME, ["PAUSED", "PAUSED", "PAUSED"]);
  await act(page, "Resume");
  await states(worker, NAME, ["RUNNING", "RUNNING", "RUNNING"]);

  const before = await worker.stored(NAME);
  const dialog = await openAction(page, "Edit", { "tasks.max": 1 });
  await audit(page);
  await screenshot(page, "connect-edit", { fullPage: false });
  await submit(dialog);
  assert.deepEqual(await worker.stored(NAME), { ...before, "tasks.max": "1" });
  const partly = { fields: { url: "vault://[hidden]@other" }, fails: true };
  assert.match((await act(page, "Edit", partly)).error, /in place of a secret/);
  await act(page, "Edit", { fields: { combination: `${COMBINATION}-56`, url: "" } });
  const { combination, url } = await worker.stored(NAME);
  assert.deepEqual([combination, url], [`${COMBINATION}-56`, undefined]);
  await page.getByRole("link", { name: "Config" }).click();
  await eventually(async () => (await rows(page))[0], ["combination", "secret"]);

  await act(page, "Delete", { confirm: NAME });
  await see(page, "No connectors yet");
  assert.deepEqual((await worker.cli(["list"])).connectors, []);
  await checkSecrets(page, answers);
});

test.long("a sink from JSON, rights, and a worker that dies", async () => {
  const [worker, topic, folder] = [await connectWorker(), unique("copied"), scratch()];
  const [file, door] = [join(folder, "out"), join(folder, "door")];
  await cli(["topic", "create", topic, "--partitions=1"]);
  await produce(topic, [{ value: "one" }]);
  const page = await open("/connect");
  const dialog = await openAction(page, "Create connector", { JSON: true, Config: "{" });
  assert.ok(await dialog.locator("button[type=submit]").isDisabled());
  const config = { "connector.class": SINK, "tasks.max": 1, topics: topic, file };
  await fill(dialog, { Config: JSON.stringify({ name: "archive", config }), Form: true });
  assert.equal(await field(dialog, "file").inputValue(), file);
  await submit(dialog);
  await eventually(() => readFileSync(file, "utf8"), "one\n");
  await page.getByRole("link", { name: topic }).waitFor();

  const input = JSON.stringify({ "connector.class": "Vault", combination: COMBINATION, door });
  await worker.cli(["create", "--file=-", "vault"], { input });
  for (const name of ["archive", "..", "a/b"]) {
    const { code, stderr } = await worker.attempt(["create", "--file=-", name], { input });
    assert.ok(code === 1 && /exists|cannot address/.test(stderr), `${name}: ${stderr}`);
  }
  await states(worker, "vault", ["RUNNING", "FAILED"]);
  const answers = await received(page);
  await page.getByRole("link", { name: "main", exact: true }).click();
  await see(page, "1 failed", "[hidden] does not open");
  await audit(page);
  await screenshot(page, "connect-list");
  await checkSecrets(page, answers);

  await see(await open("/connect", { user: "nobody" }), "You may not see the connectors");
  await allow("carol", "--cluster", "--operation=describe-configs");
  const reader = await open("/connect?name=vault", { user: "carol", theme: "dark", width: 400 });
  await audit(reader);
  await screenshot(reader, "connect-narrow");
  assert.match((await act(reader, "Pause", { fails: true })).error, /ALTER/i);
  const edit = await openAction(reader, "Edit", { door: "other" });
  await click(edit, "Validate");
  await see(edit, "Could not validate", /ALTER on/i);

  writeFileSync(door, "");
  await visit(page, "/connect?cluster=main&name=vault");
  await act(page, "Restart task 0");
  await states(worker, "vault", ["RUNNING", "RUNNING"]);
  await worker.stop();
  await see(page, "Showing the connector as of", "none of 2 workers answers", "Vault");
});

test.long("without a worker", async () => {
  const on = await single({ "console.connect.clusters": "" }, { isSecured: false });
  const page = await open("/connect", { on });
  await see(page, "No Connect cluster is configured", "console.connect.clusters");
  await audit(page);
  await screenshot(page, "connect-none");
  await see(await open("/connect?cluster=down"), "does a Connect worker run at this URL?");
});

test.long("the browser names no worker, and validates nothing in read-only mode", async () => {
  const on = await single({ "console.read.only": true });
  const page = await open("/connect", { on });
  for (const [args, refusal] of [
    [["list", `--workers=${on.url}`], /does not take --workers/],
    [["list", `--cluster=${on.url}`], /has no Connect cluster/],
    [["list"], /use --cluster/],
    [["alter", "--cluster=main", "--config=a=b", "--dry-run", "c"], /does not take --config/],
    [["alter", "--cluster=main", "--file=-", "--dry-run", "c"], /read.only/],
  ]) {
    const data = { args: ["connect", ...args], input: '{"a": "b"}' };
    const response = await page.request.post("/api/command", { data, headers: { Origin: on.url } });
    assert.match(await response.text(), refusal);
  }
});
