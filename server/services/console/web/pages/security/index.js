// The Security area: users, ACLs, quotas, and why an operation is allowed or denied.

import { html } from "../../lib/html.js";
import { Page, Tabs, useTab } from "../../ui/index.js";
import { Acls } from "./acls.js";
import { Explain } from "./explain.js";
import { Quotas } from "./quotas.js";
import { Users } from "./users.js";

const TABS = [
  { id: "users", label: "Users", view: Users },
  { id: "acls", label: "ACLs", view: Acls },
  { id: "quotas", label: "Quotas", view: Quotas },
  { id: "explain", label: "Explain", view: Explain },
];

export default function Security() {
  const tab = useTab(TABS);
  return html`<${Page} title="Security">
    <${Tabs} tabs=${TABS} keep=${[]} />
    <${TABS.find(({ id }) => id === tab)?.view} />
  <//>`;
}
