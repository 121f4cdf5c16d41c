// Creates and edits a connector. The config goes to standard input, so no command shows a secret.

import { useCommand } from "../../lib/api.js";
import { html, useState } from "../../lib/html.js";
import { navigate, paths } from "../../lib/router.js";
import { Action, Loaded, SelectField, TextField } from "../../ui/index.js";
import { difference, useDraft } from "./draft.js";
import { Editor } from "./editor.js";
import { CLASS, command, shortName } from "./model.js";

/** @typedef {{plugins: import("./model.js").Plugin[]}} Plugins */

/** @param {{cluster: string}} props */
export function CreateConnector({ cluster }) {
  const draft = useDraft();
  const [typed, setTyped] = useState("");
  const { name: inConfig, ...config } = draft.config ?? {};
  const name = typed.trim() || inConfig || "";
  const input = JSON.stringify(config);
  /** @param {string[]} flags */
  const words = (...flags) =>
    name && config[CLASS] ? command("create", cluster, name, "--file=-", ...flags) : null;
  const open = () => {
    draft.open({});
    setTyped("");
  };
  return html`<${Action}
    label="Create connector"
    submit="Create"
    icon="plus"
    kind="primary"
    wide
    args=${words()}
    input=${input}
    inputFile="connector.json"
    copiesInput
    done="Created ${name}"
    onOpen=${open}
    onDone=${() => navigate(paths.connector(cluster, name))}
  >
    <${TextField} label="Name" value=${typed} placeholder=${inConfig} onChange=${setTyped} />
    <${Editor} ...${{ cluster, draft, input }} validation=${words("--dry-run")}>
      <${PluginChoice} cluster=${cluster} draft=${draft} />
    <//>
  <//>`;
}

/** @param {{cluster: string, draft: ReturnType<typeof useDraft>}} props */
function PluginChoice({ cluster, draft }) {
  /** @type {import("../../lib/api.js").Query<Plugins>} */
  const query = useCommand(command("plugins", cluster));
  const chosen = draft.fields[CLASS] ?? "";
  /** @param {Plugins} loaded */
  const view = ({ plugins }) => {
    // A worker lists a plugin once for each version.
    const labels = new Map(plugins.map((it) => [it.class, `${shortName(it.class)} (${it.type})`]));
    const all = new Map([["", "Choose a plugin"], ...labels]);
    if (!all.has(chosen)) all.set(chosen, chosen);
    /** @param {string} className */
    const choose = (className) => {
      const isSink = plugins.some((it) => it.class === className && it.type === "sink");
      draft.set({ fields: { [CLASS]: className, ...(isSink && { topics: "" }) } });
    };
    return html`<${SelectField}
      label="Plugin"
      hint=${chosen || "The connectors in the workers' plugin.path."}
      options=${[...all].map(([value, label]) => ({ value, label }))}
      value=${chosen}
      onChange=${choose}
    />`;
  };
  return html`<${Loaded} query=${query} what="the plugins">${view}<//>`;
}

/** @param {{cluster: string, connector: import("./model.js").Connector}} props */
export function EditConnector({ cluster, connector: { name, config } }) {
  const draft = useDraft();
  const changes = draft.config ? difference(draft.stored, draft.config) : {};
  const [input, keys] = [JSON.stringify(changes), Object.keys(changes)];
  /** @param {string[]} flags */
  const words = (...flags) =>
    keys.length > 0 ? command("alter", cluster, name, "--file=-", ...flags) : null;
  const open = () => {
    draft.open(Object.fromEntries(Object.entries(config).filter(([key]) => key !== "name")));
  };
  const summary = keys.map((key) => (changes[key] === null ? `${key} (removed)` : key)).join(", ");
  return html`<${Action}
    label="Edit"
    title="Edit connector"
    submit="Save"
    icon="edit"
    wide
    args=${words()}
    input=${input}
    inputFile="changes.json"
    copiesInput
    done="Changed ${name}"
    onOpen=${open}
  >
    <p>Saving restarts the connector. An empty field removes its setting.</p>
    <${Editor} ...${{ cluster, draft, input }} validation=${words("--dry-run")} />
    ${summary && html`<p class="break">Changes: <span class="mono">${summary}</span></p>`}
  <//>`;
}
