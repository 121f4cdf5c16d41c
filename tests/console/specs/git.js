// The Git page: the export, and a file that is pasted or uploaded.

import {
  act,
  assert,
  audit,
  cli,
  download,
  fill,
  open,
  screenshot,
  see,
  test,
  unique,
} from "../lib/index.js";

const press = (page, name) => page.getByRole("button", { name, exact: true }).click();

test("a file is checked, applied, exported and pruned", async () => {
  const prefix = unique("team");
  const entry = (name, rest = "") => `[[topic]]\nname = "${prefix}.${name}"\n${rest}\n`;
  const page = await open("/git");
  await fill(page, { File: entry("a", "partitons = 2") });
  await press(page, "Show difference");
  await see(page.getByRole("table", { name: "Problems" }), /3\s+unknown key partitons/);

  const text = entry("a", 'partitions = 2\nconfigs.retention.ms = "3d"') + entry("b");
  const buffer = Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");
  const upload = page.getByLabel("Upload a file");
  await upload.setInputFiles({ name: "team.toml", mimeType: "text/plain", buffer });
  await page.getByRole("table", { name: "Problems" }).waitFor({ state: "detached" });
  await press(page, "Show difference");
  await see(page, "2 to create", "retention.ms: (not set) → 3d");
  await audit(page);
  await screenshot(page, "git-difference");
  await act(page, "Apply");
  await see(page, "The cluster matches the file");
  assert.equal((await cli(["topic", "describe", `${prefix}.a`])).partitions.length, 2);

  const file = await download(page, () => press(page, "Download"));
  assert.equal(file.name, "cluster.toml");
  assert.ok(file.bytes.includes(`name = "${prefix}.a"\npartitions = 2\n`));

  await fill(page, { File: `${entry("b")}# end`, Prune: true, Prefix: `${prefix}.` });
  await press(page, "Show difference");
  await see(page, "1 to delete", `This deletes ${prefix}.a with 0 records`);
  await act(page, "Apply", { confirm: "delete" });
  const names = (await cli(["topic", "list"])).topics.map(({ name }) => name);
  const left = names.filter((name) => name.startsWith(`${prefix}.`));
  assert.deepEqual(left, [`${prefix}.b`]);
});
