// What a spec does with a page: wait, read, act, download, audit and take pictures.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { load } from "./chromium.js";
import { options } from "./runner.js";
import { eventually } from "./tests.js";

/** Waits until the page has its heading, and nothing is loading. */
export async function settled(page) {
  await page.locator("body:has(h1):not(:has([aria-busy=true]))").waitFor({ state: "attached" });
}

/** The visible text of a page or a locator. */
export function textOf(scope) {
  return (scope.goto ? scope.locator("body") : scope).innerText();
}

/** Waits until a page or a locator shows all these texts or patterns. */
export async function see(scope, ...wanted) {
  await eventually(async () => {
    const text = await textOf(scope);
    const missing = wanted.filter((one) => !(one.test ? one.test(text) : text.includes(one)));
    if (missing.length > 0) throw new Error(`no ${missing.join(", ")} in: ${text.slice(0, 3000)}`);
    return true;
  }, true);
}

/** The text of each cell of the tables in a page or a locator, by row. */
export function rows(scope) {
  return scope
    .locator("tbody tr")
    .evaluateAll((all) => all.map((row) => [...row.cells].map((cell) => cell.innerText.trim())));
}

/** Sets form fields by their labels: true or false for a checkbox, else a text or an option. */
export async function fill(scope, fields) {
  for (const [label, value] of Object.entries(fields)) {
    const field = scope.getByLabel(label, { exact: true });
    if (typeof value === "boolean") await field.setChecked(value);
    else if (await field.evaluate((it) => it.tagName === "SELECT")) await field.selectOption(value);
    else await field.fill(String(value));
  }
}

/** Clicks the button of an `Action` in a page or a locator, fills its form, and returns it. */
export async function openAction(scope, button, fields = {}) {
  await scope.getByRole("button", { name: button, exact: true }).click();
  const dialog = (scope.goto ? scope : scope.page()).locator("dialog[open]");
  await fill(dialog, fields);
  return dialog;
}

/**
 * Submits the dialog of an `Action`, after typing `confirm` if it asks for a name, and closes it.
 * Returns the `command` that it has shown, the `text` of a result, and the `error` if `fails`.
 */
export async function submit(dialog, { confirm, fails = false } = {}) {
  if (confirm !== undefined) await dialog.locator("input[name=confirmation]").fill(confirm);
  const button = dialog.locator("button[type=submit]:enabled");
  await button.waitFor();
  const command = await dialog.locator(".action-command code").textContent();
  await button.click();
  const failure = dialog.getByRole("alert").filter({ hasText: "The command failed" });
  const anyButton = dialog.locator("button[type=submit]");
  await eventually(async () => (await failure.count()) > 0 || (await anyButton.count()) === 0);
  const [error] = await failure.allInnerTexts();
  assert.ok((error !== undefined) === fails, `${command}: ${error ?? "no failure"}`);
  const [text] = await dialog.allInnerTexts();
  if (text !== undefined) await dialog.getByLabel("Close dialog").click();
  await dialog.waitFor({ state: "detached" });
  return { command, text, error };
}

/** `openAction` with `fields`, and `submit`. */
export async function act(scope, button, { fields, ...settings } = {}) {
  return submit(await openAction(scope, button, fields), settings);
}

/** The name and the bytes of the file that `trigger` downloads. */
export async function download(page, trigger) {
  const [file] = await Promise.all([page.waitForEvent("download"), trigger()]);
  return { name: file.suggestedFilename(), bytes: await readFile(await file.path()) };
}

/** Fails on a serious or critical finding of axe-core, and if the page scrolls sideways. */
export async function audit(page) {
  // An evaluation is exempt from the content security policy; a script element is not.
  if (await page.evaluate("!window.axe")) {
    await page.evaluate(await readFile(load.resolve("axe-core/axe.min.js"), "utf8"));
  }
  const findings = await page.evaluate(async () => {
    const settings = { resultTypes: ["violations"], preload: false };
    const { violations } = await window.axe.run(document, settings);
    const grave = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
    return grave.map(({ id, nodes: [first, ...more] }) => {
      const place = `${first.html.slice(0, 150)} and ${more.length} more`;
      return `${id} at ${place}: ${first.failureSummary.replace(/\s+/g, " ")}`;
    });
  });
  const excess = await page.evaluate(() => {
    const { scrollWidth, clientWidth } = document.documentElement;
    return scrollWidth - clientWidth;
  });
  if (excess > 0) findings.push(`the page is ${excess} px wider than the window`);
  assert.ok(findings.length === 0, `${page.url()}: ${findings.join("\n")}`);
}

/** Saves NAME.png if pytest has `--screenshots`. */
export async function screenshot(page, name, { fullPage = true } = {}) {
  if (!options.screenshots) return;
  await page.screenshot({ path: join(options.screenshots, `${name}.png`), fullPage });
}
