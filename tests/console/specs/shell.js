// The frame around the pages: login, theme, keyboard, narrow screens, jobs and a lost server.

import { act, allowErrors, assert, audit, cli, eventually, fill, HOSTILE } from "../lib/index.js";
import { node, open, openAction, screenshot, see, settled, single } from "../lib/index.js";
import { test, unique, visit } from "../lib/index.js";

const UNREACHABLE = "The console's server does not answer";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const link = (page, name) => page.getByRole("navigation", { name: "Main" }).getByText(name);
const themeOf = (page) => page.locator("html").getAttribute("data-theme");

/** Waits until the element with the focus has this tag and label or text. */
function hasFocus(page, wanted) {
  const describe = () => {
    const { tagName, ariaLabel, labels, textContent } = document.activeElement;
    return `${tagName} ${ariaLabel ?? labels?.[0]?.textContent ?? textContent}`;
  };
  return eventually(() => page.evaluate(describe), wanted);
}

async function logIn(page, user, password) {
  await fill(page, { User: user, Password: password });
  await page.keyboard.press("Enter");
}

test("a login returns to the view that was asked for, and a logout ends it", async () => {
  allowErrors(/status of 401/);
  const page = await open("/topics?q=wanted", { user: null });
  assert.equal(await page.title(), "Log in · Corelog");
  await hasFocus(page, "INPUT User");
  await logIn(page, "admin", "wrong");
  await see(page.getByRole("alert"), "password or token is wrong");
  await hasFocus(page, "INPUT Password");
  assert.equal(await page.getByLabel("Password").inputValue(), "");
  await audit(page);
  await screenshot(page, "login");

  await logIn(page, "admin", (await node()).passwords.admin);
  assert.equal(await page.getByRole("searchbox").inputValue(), "wanted");
  await see(page.getByRole("banner"), "admin", "Node 1");

  await button(page, "Log out").click();
  await see(page, "Log in to Corelog");
  assert.equal(await page.getByText("session has ended").count(), 0);
  await visit(page, "/topics");
  await see(page, "Log in to Corelog");
});

test("the login form appears when the session ends", async () => {
  allowErrors(/status of 401/);
  const page = await open("/nowhere");
  // A poll of the jobs would notice the end before the click.
  await page.route("/api/jobs", (route) => route.fulfill({ json: { jobs: [] } }));
  await page.context().clearCookies();
  await link(page, "Topics").click();
  await see(page, "Your session has ended");
  await logIn(page, "admin", (await node()).passwords.admin);
  await see(page.locator("h1"), "Topics");
});

test.long("a token is sent in place of a password", async () => {
  allowErrors(/status of 401/);
  const page = await open("/nowhere", { user: null });
  const json = { principal: null, has_login: true, takes_tokens: true };
  await page.route("/api/session", (route) => route.fulfill({ json }), { times: 1 });
  await visit(page, "/nowhere");
  await page.getByLabel("OAuth").check();
  await fill(page, { Token: " a.b.c " });
  const [sent] = await Promise.all([page.waitForRequest(/session/), page.keyboard.press("Enter")]);
  assert.deepEqual(sent.postDataJSON(), { token: "a.b.c" });
  await see(page.getByRole("alert"), "Could not log in");
});

test("the theme follows the system until the user chooses", async () => {
  const page = await open("/nowhere", { theme: "dark" });
  assert.equal(await themeOf(page), "dark");
  await page.emulateMedia({ colorScheme: "light" });
  await eventually(() => themeOf(page), "light");
  await button(page, "Switch to the dark theme").click();

  // Without the application's script, the choice still applies: nothing flashes.
  const empty = { contentType: "text/javascript", body: "" };
  await page.route("/assets/app/main.js", (route) => route.fulfill(empty));
  await page.reload();
  const background = () => getComputedStyle(document.documentElement).backgroundColor;
  assert.equal(await page.evaluate(background), "rgb(15, 16, 21)");
});

test("the keyboard reaches the content, the search and a dialog", async () => {
  const page = await open("/nowhere");
  const press = (key) => page.keyboard.press(key);
  await press("Tab");
  await hasFocus(page, "A Skip to content");
  await press("Enter");
  await press("Tab");
  await hasFocus(page, "A Go to the overview");

  await link(page, "Topics").press("Enter");
  await hasFocus(page, "H1 Topics");
  assert.equal(await page.title(), "Topics · Corelog");
  await settled(page);
  await press("/");
  await page.keyboard.type("a/b");
  await eventually(() => new URL(page.url()).searchParams.get("q"), "a/b");

  await button(page, "Create topic").first().press("Enter");
  await hasFocus(page, "INPUT Name");
  await press("Escape");
  await hasFocus(page, "BUTTON Create topic");
  await page.goBack();
  await hasFocus(page, "H1 Page not found");
});

test("at 400 pixels the navigation is a menu", async () => {
  const page = await open(`/${encodeURIComponent(HOSTILE).repeat(3)}`, { width: 400 });
  await see(page, "Page not found");
  await audit(page);
  assert.equal(await link(page, "Groups").isVisible(), false);
  await button(page, "Menu").click();
  await audit(page);
  await screenshot(page, "menu");
  await link(page, "Groups").click();
  await see(page.locator("h1"), /groups/i);
  assert.equal(await link(page, "Groups").isVisible(), false);
});

test.long("a broken page leaves the navigation", async () => {
  allowErrors(/broken on purpose/, /status of 404/);
  const page = await open("/nowhere");
  const body = "export default () => { throw new Error('broken on purpose'); };";
  const broken = { contentType: "text/javascript", body };
  await page.route("/assets/pages/groups/index.js", (route) => route.fulfill(broken));
  await page.route("/assets/pages/nodes/index.js", (route) => route.fulfill({ status: 404 }));
  await link(page, "Groups").click();
  await see(page, "Could not show this page", "broken on purpose");
  await link(page, "Nodes").click();
  await see(page, "Could not load this page");
  await link(page, "Topics").click();
  await see(page.locator("h1"), "Topics");
});

test.long("a change is listed as a job, and a running job can be stopped", async () => {
  const name = unique("job");
  const page = await open("/topics");
  await act(page, "Create topic", { fields: { Name: name } });
  const done = await openAction(page, "Jobs");
  await see(done.getByRole("listitem").filter({ hasText: name }), "topic create", "Done");
  await page.keyboard.press("Escape");

  // No real change of a small cluster lasts long enough.
  const job = { id: "7", args: ["cluster", "drain", "2"], started: 0, progress: "3 of 9 moved" };
  await page.route("/api/jobs", (route) => route.fulfill({ json: { jobs: [job] } }));
  await page.route("/api/jobs/7", (route) => {
    Object.assign(job, { exit: 1, error: `cancelled by ${route.request().method()}` });
    return route.fulfill({ json: {} });
  });
  const running = await openAction(page, "Jobs");
  await see(page, "1 running", "3 of 9 moved");
  await audit(page);
  await screenshot(page, "jobs");
  await button(running, "Stop").click();
  await see(running, "cancelled by DELETE");
  await see(page.locator(".toasts"), "cluster drain: cancelled");
  await cli(["topic", "delete", name]);
});

test.long("a lost server shows a banner, and the page recovers by itself", async () => {
  allowErrors(/ERR_(CONNECTION|INCOMPLETE|EMPTY)/);
  const on = await single({ "console.read.only": true }, { isSecured: false });
  await on.cli(["topic", "create", "before"]);
  const page = await open("/topics", { on });
  await see(page.getByRole("banner"), "Read-only", "No login");
  await on.kill();
  await see(page, UNREACHABLE, "before");
  await audit(page);
  await screenshot(page, "unreachable");
  await on.start();
  await eventually(() => on.cli(["topic", "create", "afterwards"]));
  await see(page, "afterwards");
  assert.equal(await page.getByText(UNREACHABLE).count(), 0);
});
