// The Git area: the cluster as one file, and the changes that make it match such a file.

import { html } from "../../lib/html.js";
import { Page } from "../../ui/index.js";
import { ApplyCard } from "./apply.js";
import { ExportCard } from "./export.js";

export default function Git() {
  const subtitle = "Topics, configs, ACLs and quotas as one file";
  return html`<${Page} title="Git" subtitle=${subtitle}><${ExportCard} /><${ApplyCard} /><//>`;
}
