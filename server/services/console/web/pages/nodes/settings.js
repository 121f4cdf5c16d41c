// A broker's settings, each with its origin. The broker never sends the value of a secret.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { ConfigTable, Loaded } from "../../ui/index.js";

/**
 * @typedef {{name: string, value: string | null, source: string, sensitive: boolean,
 *   documentation: string | null}} Setting
 */

/** @param {Setting} setting */
function config({ name, value, source, sensitive, documentation }) {
  const isDefault = source === "default";
  return { name, value, origin: source, isDefault, isSecret: sensitive, doc: documentation };
}

/** @param {{id: number}} props */
export function Settings({ id }) {
  const query = useCommand(["config", "get", "broker", String(id), "--all", "--details"]);
  return html`<${Loaded} query=${query} what="the settings">
    ${(/** @type {{configs: Setting[]}} */ { configs }) =>
      html`<${ConfigTable} configs=${configs.map(config)} />`}
  <//>`;
}
