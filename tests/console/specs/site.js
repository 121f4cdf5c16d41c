// What must hold on every page: looks, URLs, rights, read-only mode, hostile names, a dead node.

import { setTimeout as sleep } from "node:timers/promises";
import {
  allowErrors,
  assert,
  audit,
  cli,
  consumer,
  eventually,
  HOSTILE,
  node,
  open,
  options,
  produce,
  screenshot,
  see,
  test,
  textOf,
  transaction,
} from "../lib/index.js";
import { archiveOrders, openShop } from "../lib/shop.js";
import { tests } from "../lib/tests.js";
import { idle, load, openWatched, VIEWS, walk, WORKER_VIEWS } from "../lib/views.js";

const ALL_VIEWS = Object.values(VIEWS).flat();
const LOOKS = [
  { look: "dark", colorScheme: "dark", width: 1280 },
  { look: "narrow", colorScheme: "light", width: 400 },
  { look: "light", colorScheme: "light", width: 1280 },
];

async function dress(page, { colorScheme, width }) {
  await page.emulateMedia({ colorScheme });
  await page.setViewportSize({ width, height: 800 });
  await page.locator(`html[data-theme=${colorScheme}]`).waitFor();
  await idle(page);
}

/** The view shows its data, and no failure. Some views of Connect have no worker. */
async function expectData(page, name, text) {
  if (text) await see(page.locator("main"), text);
  if (["connect", "connect-down", "connectors-down"].includes(name)) return;
  const failures = page.locator("main .notice").filter({ hasText: /Could not|may not see/ });
  assert.deepEqual(await failures.allInnerTexts(), [], `failures in ${page.url()}`);
}

test("tour", async () => {
  await openShop();
  const page = await openWatched();
  for (const [index, [[name, path, text]]] of Object.values(VIEWS).entries()) {
    await page.locator(`nav[aria-label=Main] a[href="${path}"]`).click();
    await dress(page, LOOKS[index % LOOKS.length]);
    await expectData(page, name, text);
    await audit(page);
    await page.setViewportSize({ width: 1280, height: 800 });
  }
});

/** What tells one view from another. */
async function outline(page) {
  const parts = page.locator("main :is(h1, thead th), nav a[aria-current]");
  const texts = await parts.allTextContents();
  return [page.url(), await page.title(), ...texts.map((text) => text.replace(/[\d,]+/g, ""))];
}

async function looks(area) {
  await openShop();
  if (area === "connect") await archiveOrders();
  const page = await openWatched();
  await walk(page, area === "connect" ? WORKER_VIEWS : VIEWS[area], async (name, text) => {
    await expectData(page, name, text);
    const before = await outline(page);
    await load(page);
    assert.deepEqual(await outline(page), before);
    for (const look of LOOKS) {
      await dress(page, look);
      await audit(page);
    }
  });
}

test.long("looks/overview", () => looks("overview"));
test.long("looks/nodes", () => looks("nodes"));
test.long("looks/mirrors", () => looks("mirrors"));
test.long("looks/git", () => looks("git"));
test.long("looks/changes", () => looks("changes"));
test.long("looks/topics", () => looks("topics"));
test.long("looks/records", () => looks("records"));
test.long("looks/clients", () => looks("clients"));
test.long("looks/groups", () => looks("groups"));
test.long("looks/transactions", () => looks("transactions"));
test.long("looks/schemas", () => looks("schemas"));
test.long("looks/security", () => looks("security"));
test.long("looks/connect", () => looks("connect"));
for (const area of Object.keys(VIEWS)) assert.ok(tests.has(`site/looks/${area}`), area);

test.long("looks/login-and-unknown-page", async () => {
  for (const [user, text] of [[null, "Log in"], ["admin", "Page not found"]]) {
    const page = await openWatched({ user });
    await see(page, text);
    for (const look of LOOKS) {
      await dress(page, look);
      await audit(page);
    }
  }
});

// Names and data of the shop that no URL of a view has.
const SECRETS = /page-views|fulfilment|nightly|billing-1|checkout|espresso|shipments|orders-failed/;
const DENIAL = /you may|denied|not authori[sz]ed|\brights?\b|permission|allowed|\bACLs? /i;

async function withoutRights(views) {
  await openShop();
  const page = await openWatched({ user: "nobody" });
  const [answers, unexplained] = [[], []];
  page.on("requestfinished", (request) => {
    if (!request.url().includes("/api/")) return;
    // The body is gone once the page has navigated.
    answers.push(request.response().then((response) => response.text()).catch(() => ""));
  });
  await walk(page, views, async (name, text) => {
    const shown = await textOf(page.locator("main"));
    assert.doesNotMatch(shown, SECRETS);
    if (text && !DENIAL.test(shown)) unexplained.push(`${name}: ${shown.replace(/\s+/g, " ")}`);
    await Promise.all(answers);
    await screenshot(page, `no-rights/${name}`);
  });
  const bodies = (await Promise.all(answers)).filter(Boolean);
  assert.ok(bodies.length >= views.length, "the answers were recorded");
  for (const body of bodies) assert.doesNotMatch(body, SECRETS);
  assert.ok(unexplained.length === 0, `no word of rights in ${unexplained.join("\n")}`);
}

test("no-rights", () => withoutRights(Object.values(VIEWS).map((all) => all.at(-1))));
test.long("no-rights/every-view", () => withoutRights(ALL_VIEWS));

// Dialogs that change nothing.
const READING = /^(Check|Export|Explain|Show)/;

test.long("read-only", async () => {
  const on = await node(2);
  await on.restart({ "console.read.only": true });
  await openShop();
  const page = await openWatched({ on });
  const offered = [];
  await walk(page, ALL_VIEWS, async (name, text) => {
    await expectData(page, name, text);
    const closedRows = page.locator("main tbody button[aria-expanded=false]");
    await closedRows.evaluateAll(([first]) => first?.click());
    await idle(page);
    const buttons = page.locator("main button[aria-haspopup=dialog]");
    const labels = await buttons.evaluateAll((all) => all.map((b) => b.ariaLabel ?? b.innerText));
    offered.push(...labels.filter((label) => !READING.test(label)).map((it) => `${name}: ${it}`));
    await screenshot(page, `read-only/${name}`);
  });
  assert.deepEqual(offered, []);
  await see(page, "Read-only");
  const data = { args: ["topic", "delete", "orders"] };
  const refusal = await page.request.post("/api/command", { data, headers: { Origin: on.url } });
  assert.equal(refusal.status(), 403);
  await cli(["topic", "describe", "orders"]);
});

/** Gives `name` to whatever can have it. */
async function useName(name, topic) {
  await cli(["topic", "create", "--partitions=1", "--", topic]);
  const record = { key: name, value: name, headers: [[name, name]] };
  await produce(topic, [record]);
  const schema = JSON.stringify({ type: "string", description: name });
  const acl = [`--principal=User:${name}`, `--group=${name}`];
  await Promise.all([
    consumer(name, [topic], { settings: { "client.id": name } }),
    transaction(name, topic, [record]),
    cli(["schema", "register", "--format=json", "--", name, "-"], { input: schema }),
    cli(["user", "add", "--password-file=-", "--", name], { input: "a password" }),
    cli(["quota", "set", `--client-id=${name}`, "producer_byte_rate=1GiB"]),
    cli(["acl", "add", "--verbatim", "--operation=read", ...acl]),
  ]);
}

async function oddName(kind, name) {
  const topic = /^[\w-]+$/.test(name) ? name : kind === "long" ? "w".repeat(249) : `odd.${kind}`;
  await useName(name, topic);
  const page = await openWatched({ width: 400 });
  const lists = { topics: topic, groups: name, transactions: name, schemas: name };
  for (const [area, title] of Object.entries(lists)) {
    await load(page, `/${area}?q=${encodeURIComponent(title)}`);
    await audit(page);
    await page.locator("tbody").getByRole("link", { name: title, exact: true }).first().click();
    await walk(page, [[area, page.url()]], async (view) => {
      assert.equal(await page.locator("h1").textContent(), title);
      await expectData(page, view);
      await screenshot(page, `odd-names/${kind}-${view}`);
      await audit(page);
    });
  }
  const others = [`/records?topic=${topic}`, "/security?tab=users", "/security?tab=acls"];
  for (const path of [...others, "/security?tab=quotas"]) {
    await load(page, path);
    await see(page.locator("main"), name.slice(0, 30));
    await audit(page);
  }
}

test.long("odd-names/markup", () => oddName("markup", HOSTILE));
test.long("odd-names/dots", () => oddName("dots", ".."));
test.long("odd-names/flag", () => oddName("flag", "--help"));
test.long("odd-names/property", () => oddName("property", "__proto__"));
test.long("odd-names/long", () => oddName("long", `${"w".repeat(200)}名前🙂`));

test.long("node-killed", async () => {
  await openShop();
  const victim = await node(3);
  const [page, orphan] = [await openWatched(), await open("/topics?name=orders", { on: victim })];
  allowErrors(new RegExp(`net::ERR_.*${victim.url}`));
  await victim.kill();
  await see(orphan, "does not answer", "orders");
  await eventually(async () => {
    const { partitions } = await cli(["topic", "describe", "orders"]);
    return partitions.every(({ in_sync: replicas }) => !replicas.includes(victim.id));
  });
  await load(page, "/");
  await see(page.locator("main"), /(node|broker|voter) 3/i, /replica/i);
  await walk(page, ALL_VIEWS, async (name, text) => {
    await expectData(page, name, text);
    await screenshot(page, `node-killed/${name}`);
  });
  // The node's sessions have ended with its process.
  allowErrors(new RegExp(`401.*${victim.url}`));
  await victim.start();
  await orphan.getByText("does not answer").waitFor({ state: "detached" });
  await orphan.getByRole("button", { name: "Log in" }).waitFor();
});

test.long("screenshots", async () => {
  await openShop({ hasTraffic: true });
  await archiveOrders();
  // The charts need a history.
  await sleep(1000 * options.trafficSeconds);
  const page = await openWatched();
  await walk(page, [...ALL_VIEWS, ...WORKER_VIEWS], async (name, text) => {
    await expectData(page, name, text);
    await page.mouse.move(0, 0);
    for (const look of LOOKS) {
      await dress(page, look);
      // The sidebar is only as high as the window.
      const height = await page.evaluate("document.documentElement.scrollHeight");
      await page.setViewportSize({ width: look.width, height });
      await screenshot(page, `${name}-${look.look}`);
    }
  });
});
