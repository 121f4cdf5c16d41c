// The modules that all pages share, called in the browser: JSON, formats, quoting and queries.

import { execFileSync } from "node:child_process";
import { assert, eventually, HOSTILE, node, open, rows, see, test } from "../lib/index.js";

/** Calls a function of a module in lib/. */
function call(page, module, name, ...args) {
  const inPage = async ([path, key, values]) => (await import(path))[key](...values);
  return page.evaluate(inPage, [`/assets/lib/${module}.js`, name, args]);
}

/** Draws the component that `make` returns. `make` runs in the page, and gets all modules. */
async function mount(page, make) {
  await page.evaluate(`(async () => {
    const paths = ["lib/html", "lib/api", "ui/index"].map((name) => "/assets/" + name + ".js");
    const all = Object.assign({}, ...(await Promise.all(paths.map((path) => import(path)))));
    const holder = Object.assign(document.createElement("div"), { id: "mounted" });
    document.querySelector("main").append(holder);
    all.render(all.html\`<\${(${make})(all)} />\`, holder);
  })()`);
  return page.locator("#mounted");
}

test("numbers stay exact, and text is made visible", async () => {
  const page = await open("/nowhere");
  const most = 2n ** 63n - 1n;
  const cases = [
    ["json", "parse", `[${most},-${most},9007199254740991]`, [most, -most, 2 ** 53 - 1]],
    ["json", "parse", `{"a":"\\",${most}\\\\","b":${most}}`, { a: `",${most}\\`, b: most }],
    ["json", "parse", "[1234567890123456789.5,1e300]", [Number("1234567890123456789.5"), 1e300]],
    ["json", "stringify", { a: most, b: `${most}` }, `{"a":${most},"b":"${most}"}`],
    [
      "json",
      "indent",
      '{"2":1.0,"1":[[],"{,"]}',
      '{\n  "2": 1.0,\n  "1": [\n    [],\n    "{,"\n  ]\n}',
    ],
    ["json", "indent", '["cut sho', '[\n  "cut sho'],
    ["format", "integer", most, "9,223,372,036,854,775,807"],
    ["format", "integer", null, "–"],
    ["format", "sum", [2 ** 53 - 1, 2, null], 2n ** 53n + 1n],
    ["format", "bytes", 1023, "1023 B"],
    ["format", "bytes", 2 ** 20 - 1, "1 MiB"],
    ["format", "duration", 0.25, "0.25 ms"],
    ["format", "duration", 59_999, "1 min"],
    ["format", "duration", 90_000_000, "1 d 1 h"],
    ["format", "time", 1_700_000_000_012, "2023-11-14 22:13:20.012"],
    ["format", "time", most, `${most}`],
    ["text", "visible", "a\u202eb\0\n", "a\\u202eb\\u0000\\n"],
    ["text", "escapeHidden", "a\r\nb\tc\x1b\r", "a\r\nb\tc\\u001b\\r"],
  ];
  for (const [module, name, input, expected] of cases) {
    assert.deepEqual(await call(page, module, name, input), expected, `${name}(${input})`);
  }
});

test("a shell reads the shown command back exactly", async () => {
  const page = await open("/nowhere");
  const bootstrap = `--bootstrap=${(await node()).bootstrap}`;
  const names = [
    "",
    "-x",
    "a b",
    "it's",
    "$HOME `x` !1 *",
    "~",
    "a\nb",
    "\\'\t\u202e\x85ä",
    HOSTILE,
  ];
  const corelog = `corelog() { printf '%s\\0' "$@"; cat; }`;
  for (const input of [undefined, "", "%s\\n 'a'\n\n", "-v\x001\x1b"]) {
    const line = await call(page, "format", "commandLine", ["group", "--", ...names], { input });
    const printed = execFileSync("bash", ["-c", `${corelog}; ${line}`], { input: "" });
    assert.equal(`${printed}`, ["group", bootstrap, "--", ...names, input ?? ""].join("\0"), line);
  }
  const secret = { input: "hunter2", inputFile: "password.txt" };
  const line = await call(page, "format", "commandLine", ["user", "add"], secret);
  assert.equal(line, `corelog user add ${bootstrap} < password.txt`);
  const decoding = await call(page, "format", "commandLine", ["consume", "--decode=key"]);
  const registry = `--registry=${(await node()).registryUrl}`;
  assert.equal(decoding, `corelog consume --decode=key ${bootstrap} ${registry}`);
});

test("a stream may be cut anywhere", async () => {
  const page = await open("/nowhere");
  const outcomes = await page.evaluate(async () => {
    const { run } = await import("/assets/lib/api.js");
    const answer = (text) => {
      const bytes = [...new TextEncoder().encode(text)].map((byte) => Uint8Array.of(byte));
      const pull = (stream) => (bytes.length ? stream.enqueue(bytes.shift()) : stream.close());
      window.fetch = async () => new Response(new ReadableStream({ pull }));
      const said = ({ values, notes }) => [...values, ...notes.map(({ text }) => text)];
      return run([]).then(said, String);
    };
    return [
      await answer('{"value":"ä€😀"}\n{}\n{"note":"n"}\n{"value":null}\n{"exit":0}\n'),
      await answer('{"value":1}\n{"exit":10}\n'),
      await answer('{"value":1}\n{"exit":1,"error":"why"}\n'),
      await answer('{"value":1}\n{"val'),
    ];
  });
  const cut = "Error: The answer ended before the command did.";
  assert.deepEqual(outcomes, [["ä€😀", null, "n"], [1], "Error: why", cut]);
});

test("a query never shows an old answer, overlaps its polls or outlives its page", async () => {
  const page = await open("/nowhere");
  await page.clock.install();
  const view = await mount(page, ({ html, useQuery, useState }) => () => {
    const [key, setKey] = useState("a");
    window.setKey = setKey;
    window.requests ??= [];
    const load = (context) => new Promise((end) => window.requests.push({ key, end, ...context }));
    return html`${key}: ${useQuery(key, load, { refreshMs: 1000 }).data ?? "nothing"}`;
  });
  const requests = () =>
    page.evaluate(() =>
      window.requests.map((one) => `${one.key}${one.isBackground ? " poll" : ""}`),
    );
  const answer = (index, text) => page.evaluate(`requests[${index}].end("${text}")`);

  await answer(0, "first");
  await see(view, "a: first");
  await page.clock.runFor(60_000);
  assert.deepEqual(await requests(), ["a", "a poll"]);
  await page.evaluate("setKey('b')");
  await answer(1, "late");
  assert.equal(await view.innerText(), "b: nothing");
  assert.equal(await page.evaluate("requests[1].signal.aborted"), true);
  await answer(2, "second");
  await see(view, "b: second");
  await call(page, "api", "refreshAll");
  await page.evaluate(async () => {
    (await import("/assets/lib/html.js")).render(null, document.getElementById("mounted"));
  });
  assert.equal(await page.evaluate("requests.at(-1).signal.aborted"), true);
  assert.equal((await requests()).at(-1), "b");
});

test("a table of 10,000 rows keeps its sort, search and page in the URL", async () => {
  const page = await open("/nowhere?page=9999");
  const view = await mount(page, ({ html, Table }) => {
    const size = (at) => (at === 5 ? null : 2n ** 60n + BigInt(at));
    const all = Array.from({ length: 10_000 }, (_, at) => ({ name: `t${at}`, size: size(at) }));
    const columns = [
      { key: "name", label: "Name" },
      { key: "size", label: "Size", numeric: true },
    ];
    const props = { label: "All", rows: all, columns, search: "Find", sort: "name", pageSize: 2 };
    return () => html`<${Table} ...${props} />`;
  });
  const shows = (...names) =>
    eventually(async () => (await rows(view)).map(([name]) => name), names);
  await shows("t9998", "t9999");
  await view.getByRole("button", { name: "Size" }).click();
  await shows("t9999", "t9998");
  await view.getByRole("searchbox").fill("T5");
  await view.getByRole("button", { name: "Next page" }).click();
  await shows("t5997", "t5996");
  await see(view, "1,111 of 10,000", "1,152,921,504,606,852,973");
  assert.equal(new URL(page.url()).search, "?sort=-size&q=T5&page=2");
});
