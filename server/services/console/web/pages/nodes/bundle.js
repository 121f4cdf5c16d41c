// The download of `corelog cluster bundle`.

import { html, useState } from "../../lib/html.js";
import { toast } from "../../ui/index.js";
import { Download } from "../records/download.js";

const CONTENT =
  "Status, settings, logs and metrics of all nodes. It has names and addresses, " +
  "but no record and no secret.";

function newName() {
  return `corelog-bundle-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.tar.gz`;
}

export function BundleDownload() {
  const [name, setName] = useState(newName);
  const onStart = () => toast(`Collecting the bundle, for up to a minute. ${CONTENT}`);
  const rename = () => setName(newName());
  return html`<${Download}
    args=${["cluster", "bundle", "-"]}
    name=${name}
    title=${CONTENT}
    onStart=${onStart}
    onPointerEnter=${rename}
    onFocus=${rename}
    children="Bundle for a bug report"
  />`;
}
