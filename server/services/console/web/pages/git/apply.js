// Takes a file, shows how the cluster differs from it, and applies it.

import { CommandError, messageOf, run } from "../../lib/api.js";
import { flag } from "../../lib/format.js";
import { html, useId, useState } from "../../lib/html.js";
import { CheckboxField, SelectField, TextArea, TextField } from "../../ui/fields.js";
import { Action, Button, Card, Spinner, toast, useForm } from "../../ui/index.js";
import { Changes, isDestructive, Refusal, Summary } from "./difference.js";

/** @typedef {import("./difference.js").Report} Report */
/**
 * @typedef {{key: string, report?: Report, message?: string,
 *   problems?: import("./difference.js").Problem[]}} Check `key` stands for the form's values.
 */

const EVERYTHING = "brokers,topics,groups,quotas,acls";
const KINDS = [
  { value: "topics", label: "Topics" },
  { value: "acls", label: "ACLs" },
  { value: "quotas", label: "Quotas" },
  { value: "groups", label: "Group configs" },
  { value: "brokers", label: "Configs of all brokers" },
  { value: EVERYTHING, label: "All kinds" },
];

/** @param {{onText: (text: string) => void}} props */
function Upload({ onText }) {
  const id = useId();
  /** @param {Event & {currentTarget: HTMLInputElement}} event */
  const onChange = ({ currentTarget: input }) => {
    const [file] = input.files ?? [];
    if (!file) return;
    // Unlike `file.text()`, this follows the byte order mark of UTF-16.
    const reader = new FileReader();
    reader.onerror = () => toast(`${file.name} cannot be read.`, "bad");
    reader.onload = () => {
      const text = String(reader.result);
      const isDamaged = text.includes("\ufffd") || text.includes("\0");
      if (isDamaged) toast(`${file.name} is not UTF-8. Save it as UTF-8.`, "bad");
      onText(isDamaged ? "" : text);
      // The same file can then be chosen again after an edit.
      input.value = "";
    };
    reader.readAsText(file);
  };
  return html`<div class="field">
    <label for=${id}>Upload a file</label><input id=${id} type="file" onChange=${onChange} />
  </div>`;
}

/** @param {{form: ReturnType<typeof useForm<any>>}} props */
function Fields({ form }) {
  return html`
    <${Upload} onText=${(/** @type {string} */ text) => form.set({ text })} />
    <${TextArea} label="File" rows=${12} hint="Paste or edit TOML." ...${form.field("text")} />
    <${CheckboxField}
      label="Prune"
      hint="Deletes what the file lacks, within a scope. Protected topics stay."
      ...${form.field("prune")}
    />
    ${form.values.prune &&
    html`<div class="fields">
      <${SelectField} label="Kind" options=${KINDS} ...${form.field("kind")} />
      <${TextField} label="Prefix" mono hint="Empty covers all names." ...${form.field("prefix")} />
    </div>`}
  `;
}

/**
 * The outcome of a dry run.
 * @param {string[]} args
 * @param {string} input
 * @returns {Promise<Omit<Check, "key">>}
 */
async function dryRun(args, input) {
  try {
    const { value, notes } = await run(args, { input });
    return { report: { ...value, notes: [...value.notes, ...notes.map((note) => note.text)] } };
  } catch (error) {
    const problems = error instanceof CommandError ? error.value?.problems : undefined;
    return { message: messageOf(error), problems };
  }
}

export function ApplyCard() {
  const form = useForm({ text: "", prune: false, kind: "topics", prefix: "" });
  const [last, setLast] = useState(/** @type {Check | null} */ (null));
  const [isLoading, setLoading] = useState(false);
  const { text, prune, kind, prefix } = form.values;
  const flags = prune ? ["--prune", ...flag("kind", kind), ...flag("prefix", prefix)] : [];
  const [preview, key] = [["apply", ...flags, "--dry-run", "-"], `${flags}\n${text}`];
  const check = last?.key === key ? last : null;
  const compare = async () => {
    if (isLoading) return;
    setLoading(true);
    setLast({ key, ...(await dryRun(preview, text)) });
    setLoading(false);
  };
  const report = check?.report;
  const isEqual = report?.changes.length === 0;
  const obstacle = report ? isEqual && "Nothing differs" : "Show the difference first";
  return html`<${Card} title="Apply" subtitle="The whole file is checked before the first change.">
    <div class="stack">
      <${Fields} form=${form} />
      <div class="row">
        <${Button} icon="search" disabled=${!text.trim()} onClick=${compare}>Show difference<//>
        <${Action}
          label="Apply"
          title="Apply the file"
          kind="primary"
          disabled=${obstacle}
          args=${["apply", ...flags, "--yes", "-"]}
          input=${text}
          inputFile="cluster.toml"
          confirm=${report && (prune || isDestructive(report)) ? "delete" : undefined}
          preview=${preview}
          isPreviewCostly
          renderPreview=${(/** @type {Report} */ fresh) => html`<${Summary} report=${fresh} />`}
          done="Applied the file"
          onDone=${compare}
        />
        ${isLoading && html`<${Spinner} label="Comparing" />`}
      </div>
      ${report && html`<${Changes} report=${report} />`}
      ${check?.message && html`<${Refusal} ...${check} />`}
    </div>
  <//>`;
}
