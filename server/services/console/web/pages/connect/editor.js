// The settings of a connector as fields or as JSON, with the workers' validation.

import { messageOf, run, useCommand } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { html, useState } from "../../lib/html.js";
import {
  Button,
  Notice,
  PairsField,
  Segmented,
  Skeleton,
  Spinner,
  TextArea,
  TextField,
} from "../../ui/index.js";
import { CLASS, command, HIDDEN } from "./model.js";

/** @typedef {import("./model.js").Definition} Definition */
/** @typedef {ReturnType<typeof import("./draft.js").useDraft>} Draft */
/**
 * @typedef {{key: string, plugin?: string | null, errors?: Record<string, string[]>,
 *   failure?: string}} Verdict
 */

const HINT_CHARACTERS = 140;

/**
 * `validation` is the command's dry run. It waits for a click, since a plugin may try to log in.
 * @param {{cluster: string, draft: Draft, validation: string[] | null, input: string,
 *   children?: import("../../lib/html.js").View}} props `children` precede the fields.
 */
export function Editor({ cluster, draft, validation, input, children }) {
  const [verdict, setVerdict] = useState(/** @type {Verdict | null} */ (null));
  const key = JSON.stringify([validation, input]);
  const plugin = draft.config?.[CLASS];
  const validate = async () => {
    setVerdict({ key });
    const ended = await run(validation ?? [], { input }).then(
      ({ value }) => ({ key, plugin, errors: value.errors }),
      (error) => ({ key, failure: messageOf(error) }),
    );
    setVerdict((latest) => (latest?.key === key ? ended : latest));
  };
  const isJson = draft.json !== null;
  // The errors stay at their fields while the user corrects them.
  const errors = (verdict?.plugin === plugin && verdict?.errors) || {};
  const fields = { cluster, draft, errors };
  return html`
    <${Segmented}
      label="Editor"
      options=${["Form", "JSON"]}
      value=${isJson ? "JSON" : "Form"}
      disabled=${!draft.config}
      onChange=${(/** @type {string} */ mode) => draft.showJson(mode === "JSON")}
    />
    ${isJson
      ? html`<${TextArea}
          label="Config"
          rows="14"
          value=${draft.json}
          error=${draft.problem}
          onChange=${(/** @type {string} */ json) => draft.set({ json })}
        />`
      : html`${children}<${Fields} ...${fields} />`}
    <div class="row">
      <${Button} icon="check" disabled=${!validation} onClick=${validate}>Validate<//>
      <span class="hint">A worker checks the config, and changes nothing.</span>
    </div>
    <div aria-live="polite">${verdict?.key === key && html`<${Result} verdict=${verdict} />`}</div>
  `;
}

/** @param {{verdict: Verdict}} props */
function Result({ verdict: { errors, failure } }) {
  if (failure) return html`<${Notice} tone="warn" title="Could not validate">${failure}<//>`;
  if (!errors) return html`<${Spinner} label="Validating" />`;
  const all = Object.entries(errors);
  if (all.length === 0) return html`<${Notice} tone="ok" title="The config is valid" />`;
  return html`<${Notice} tone="warn" title="Errors in ${plural(all.length, "setting")}">
    <ul class="connect-errors">
      ${all.map(([name, texts]) => html`<li><code>${name}</code>: ${texts.join(" ")}</li>`)}
    </ul>
  <//>`;
}

/**
 * A field for each setting that is required, important, set or refused.
 * @param {{cluster: string, draft: Draft, errors: Record<string, string[]>}} props
 */
function Fields({ cluster, draft, errors }) {
  const className = draft.fields[CLASS];
  /** @type {import("../../lib/api.js").Query<{settings: Definition[]}>} */
  const query = useCommand(className ? command("plugins", cluster, className) : null);
  if (query.isLoading) return html`<${Skeleton} label="Loading the plugin's settings" />`;
  const known = new Map(query.data?.settings.map((setting) => [setting.name, setting]));
  const wanted = [...known.values()].filter((it) => it.required || it.importance === "HIGH");
  const values = new Map(Object.entries(draft.fields));
  const refused = new Map(Object.entries(errors));
  const missing = [...refused.keys()].filter((name) => !draft.more.some((it) => it.key === name));
  const names = new Set([...wanted.map((it) => it.name), ...values.keys(), ...missing]);
  names.delete("name");
  names.delete(CLASS);
  const field = (/** @type {string} */ name) => html`<${Setting}
    key=${name}
    name=${name}
    definition=${known.get(name)}
    stored=${Object.hasOwn(draft.stored, name) ? draft.stored[name] : null}
    value=${values.get(name) ?? ""}
    error=${refused.get(name)?.join(" ")}
    onChange=${(/** @type {string} */ value) => draft.setField(name, value)}
  />`;
  return html`
    ${query.error &&
    html`<${Notice} title="The worker does not describe this plugin">${query.error.message}<//>`}
    ${names.size > 0 && html`<div class="connect-settings">${[...names].map(field)}</div>`}
    ${className &&
    html`<${PairsField}
      label="More settings"
      keyLabel="Setting"
      addLabel="Add a setting"
      suggestions=${[...known.keys()].filter((name) => !names.has(name))}
      value=${draft.more}
      onChange=${(/** @type {Draft["more"]} */ more) => draft.set({ more })}
    />`}
  `;
}

/**
 * @param {{name: string, definition?: Definition, stored: string | null, value: string,
 *   error?: string, onChange: (value: string) => void}} props
 */
function Setting({ name, definition, stored, ...field }) {
  const text = definition?.documentation ?? "";
  const short = text.length > HINT_CHARACTERS ? `${text.slice(0, HINT_CHARACTERS)}…` : text;
  const hint = stored?.includes(HIDDEN)
    ? "The secret stays, unless you replace the whole value."
    : html`<span title=${text}>${definition?.required && "Required. "}${short}</span>`;
  const shared = { ...field, label: name, hint, placeholder: definition?.default_value ?? "" };
  // A line of input would drop the line breaks.
  if (field.value.includes("\n")) return html`<${TextArea} rows="3" ...${shared} />`;
  const isSecret = definition?.type === "PASSWORD" || stored === HIDDEN;
  /** @param {Event & {currentTarget: HTMLInputElement}} event */
  const onFocus = ({ currentTarget }) => field.value === HIDDEN && currentTarget.select();
  /** @param {ClipboardEvent & {currentTarget: HTMLInputElement}} event */
  const onPaste = (event) => {
    const pasted = event.clipboardData?.getData("text/plain") ?? "";
    // The line break after a copied password is not a part of the password.
    if (!pasted.trim().includes("\n")) return;
    event.preventDefault();
    const { value, selectionStart: start, selectionEnd: end } = event.currentTarget;
    const kept = value === HIDDEN ? "" : value;
    field.onChange(kept.slice(0, start ?? 0) + pasted + kept.slice(end ?? kept.length));
  };
  return html`<${TextField}
    mono
    onPaste=${onPaste}
    suggestions=${definition?.type === "BOOLEAN" ? ["true", "false"] : undefined}
    ...${isSecret && { type: "password", autocomplete: "new-password", onFocus }}
    ...${shared}
  />`;
}
