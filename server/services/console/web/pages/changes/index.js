// The Changes area: who changed what and when, in the whole cluster.

import { html } from "../../lib/html.js";
import { Page } from "../../ui/index.js";
import { ChangeList } from "./list.js";

export default function Changes() {
  return html`<${Page} title="Changes" subtitle="The changes of all that you may describe">
    <${ChangeList} />
  <//>`;
}
