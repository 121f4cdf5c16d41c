// The ACLs that cover a topic: by its name, by a prefix, or by the wildcard.

import { useCommand } from "../../lib/api.js";
import { html } from "../../lib/html.js";
import { paths } from "../../lib/router.js";
import { Badge, Button, Empty, Loaded, Name, Table } from "../../ui/index.js";

/**
 * @typedef {{resource_name: string, pattern_type: string, principal: string, host: string,
 *   operation: string, permission: string}} Acl
 */

/** @param {Acl} acl */
function coverage({ pattern_type: pattern, resource_name: name }) {
  if (pattern.toLowerCase() === "prefixed") return `Topics that begin with ${name}`;
  return name === "*" ? "All topics" : "This topic";
}

/** @type {import("../../ui/table.js").Column<Acl>[]} */
const COLUMNS = [
  {
    key: "principal",
    label: "Principal",
    render: (row) => html`<${Name} text=${row.principal} />`,
  },
  {
    key: "permission",
    label: "Permission",
    render: ({ permission }) =>
      html`<${Badge} tone=${permission.toLowerCase() === "deny" ? "bad" : "ok"}>${permission}<//>`,
  },
  { key: "operation", label: "Operation" },
  { key: "host", label: "Host" },
  { key: "coverage", label: "Applies to", value: coverage },
];

/** @param {{name: string}} props */
export function Acls({ name }) {
  const query = useCommand(["acl", "list", `--topic=${name}`]);
  if (query.error?.kind === "no_authorizer") {
    return html`<${Empty} icon="security" title="This cluster has no authorizer">
      Every client may use the topic. Set authorizer.class.name to use ACLs.
    <//>`;
  }
  const resource = { type: "TOPIC", resource: name };
  const toolbar = html`
    <${Button} small href=${paths.security("acls", resource)}>Edit ACLs<//>
    <${Button} small href=${paths.security("explain", resource)}>Explain a denial<//>
  `;
  return html`<${Loaded} query=${query} what="the ACLs">
    ${(/** @type {{acls: Acl[]}} */ { acls }) => html`<${Table}
      label="ACLs"
      search="Search ACLs"
      sort="principal"
      empty="No ACL covers this topic"
      ...${{ toolbar, rows: acls, columns: COLUMNS }}
    />`}
  <//>`;
}
