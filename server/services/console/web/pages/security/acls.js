// The ACLs, filtered by a principal and by the resource that they cover.

import { useCommand } from "../../lib/api.js";
import { flag } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { useParam } from "../../lib/router.js";
import { Empty, Loaded, Table, TextField } from "../../ui/index.js";
import { AddAcls, RemoveAcl, RemoveAcls } from "./acl-changes.js";
import { ACL_COLUMNS, ResourceFields, resourceFlags, typeOf } from "./model.js";

/** @typedef {import("./model.js").Acl} Acl */

/** @type {import("../../ui/table.js").Column<Acl>[]} */
const COLUMNS = [
  ...ACL_COLUMNS,
  {
    key: "actions",
    label: "Actions",
    hideLabel: true,
    render: (acl) => html`<${RemoveAcl} acl=${acl} />`,
  },
];

export function Acls() {
  const [principal, setPrincipal] = useParam("principal");
  const [typeText, setType] = useParam("type");
  const [name, setName] = useParam("resource");
  const type = typeOf(typeText);
  // `User:` is a principal that is still being typed.
  const named = /^[^:]*:$/.test(principal) ? "" : principal;
  const filters = [...flag("principal", named), ...resourceFlags(type, name)];
  /** @type {import("../../lib/api.js").Query<{acls: Acl[]}>} */
  const query = useCommand(["acl", "list", ...filters], { refreshMs: 30_000 });
  if (query.error?.kind === "no_authorizer") return html`<${NoAuthorizer} />`;
  const acls = query.data?.acls.filter((acl) => !type || acl.resource_type === type) ?? [];
  const title = named || type ? "No ACL matches" : "No ACLs";
  const empty = html`<${Empty} icon="security" title=${title}>
    Only super users may use a resource without ACLs, unless allow.everyone.if.no.acl.found is true.
  <//>`;
  return html`
    <div class="spread">
      <p class="muted">
        A denial wins over a permission. A resource's filter includes its prefixes and wildcards.
      </p>
      ${!query.error?.isDenied &&
      html`<div class="row">
        <${AddAcls} principal=${named} /><${RemoveAcls} principal=${named} />
      </div>`}
    </div>
    <div class="fields" role="search" aria-label="Filter ACLs">
      <${TextField} label="Principal" value=${principal} onChange=${setPrincipal} />
      <${ResourceFields}
        any="Any"
        type=${{ value: type, onChange: setType }}
        name=${{ value: name, onChange: setName }}
      />
    </div>
    <${Loaded} query=${query} what="the ACLs" isEmpty=${() => acls.length === 0} empty=${empty}>
      ${() => html`<${Table}
        label="ACLs"
        search="Search ACLs"
        sort="principal"
        rows=${acls}
        columns=${COLUMNS}
        rowKey=${(/** @type {Acl} */ acl) => JSON.stringify(acl)}
      />`}
    <//>
  `;
}

function NoAuthorizer() {
  return html`<${Empty} icon="security" title="This cluster has no authorizer">
    Every client that can connect may do everything. To use ACLs, set authorizer.class.name to
    org.apache.kafka.metadata.authorizer.StandardAuthorizer on every node, and name the nodes and
    the administrators in super.users.
  <//>`;
}
