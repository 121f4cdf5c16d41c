// The Clients area: who has used the cluster in the last 15 minutes.

import { html } from "../../lib/html.js";
import { Page } from "../../ui/index.js";
import { ClientTable } from "./table.js";

const SUBTITLE =
  "Of the last 15 minutes. Rates cover up to a minute; errors, throttling and habits five to ten.";

export default function Clients() {
  return html`<${Page} title="Clients" subtitle=${SUBTITLE}><${ClientTable} /><//>`;
}
