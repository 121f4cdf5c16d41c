// The differences between two versions, as `corelog schema diff` finds them.

import { useCommand } from "../../lib/api.js";
import { flag, plural } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useParam } from "../../lib/router.js";
import { Card, CheckboxField, Code, Empty, Loaded } from "../../ui/index.js";
import { VersionField } from "./version.js";

/** @typedef {{old: string, new: string, is_same: boolean, diff: string}} Difference */

// A longer diff is shown in steps, without colours.
const MAX_COLOURED_CHARACTERS = 100_000;

/** @param {{subject: string, versions: import("./model.js").Version[], version: string}} props */
export function Differences({ subject, versions, version }) {
  const before = versions.filter((one) => one.version < Number(version)).at(-1) ?? versions[0];
  const [from] = useParam("from", String(before.version));
  const [normalize, setNormalize] = useParam("normalize");
  const names = [from, version].map((number) => `${subject}@${number}`);
  const args = ["schema", "diff", ...flag("normalize", Boolean(normalize)), "--", ...names];
  const query = useCommand(versions.length > 1 ? args : null);
  if (versions.length === 1) {
    return html`<${Empty} title="Only one version" icon="schemas">
      The differences appear with the second version.
    <//>`;
  }
  return html`
    <div class="toolbar">
      <${VersionField} label="From" param="from" value=${from} versions=${versions} />
      <${VersionField} label="To" param="version" value=${version} versions=${versions} />
      <${CheckboxField}
        label="Normalize"
        value=${Boolean(normalize)}
        onChange=${(/** @type {boolean} */ isOn) => setNormalize(isOn ? "true" : "")}
      />
    </div>
    <${Loaded}
      query=${query}
      what="the differences"
      isEmpty=${(/** @type {Difference} */ found) => found.is_same}
      empty=${html`<${Empty} title="Both have the same schema" icon="check" />`}
    >
      ${(/** @type {Difference} */ { diff }) => html`<${Diff} diff=${diff} />`}
    <//>
  `;
}

/** @param {{diff: string}} props */
function Diff({ diff }) {
  if (diff.length > MAX_COLOURED_CHARACTERS) return html`<${Code} text=${diff} label="Diff" />`;
  // The first line heads the first hunk.
  const lines = diff.trimEnd().split("\n").slice(1);
  const count = (/** @type {string} */ sign) => lines.filter((line) => line[0] === sign).length;
  const title = `${plural(count("+"), "line")} added, ${count("-")} removed`;
  return html`<${Card} title=${title} flush>
    <div class="schema-diff mono">${lines.map((line) => html`<${Line} line=${line} />`)}</div>
  <//>`;
}

/** @param {{line: string}} props */
function Line({ line }) {
  if (line.startsWith("@@")) return html`<div class="schema-gap">Unchanged lines</div>`;
  const tag = { "+": "ins", "-": "del" }[line[0]] ?? "div";
  return html`<${tag}><span>${line[0]}</span><span>${line.slice(1)}</span><//>`;
}
