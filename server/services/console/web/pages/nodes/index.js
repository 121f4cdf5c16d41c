// The Nodes area: the list, or the node that the URL names.

import { html, loadStyle } from "../../lib/html.js";
import { useParam } from "../../lib/router.js";
import { useCluster } from "./activity.js";
import { NodeList } from "./list.js";
import { NodePage } from "./node.js";

await loadStyle(new URL("./style.css", import.meta.url));

export default function NodesArea() {
  const [id] = useParam("id");
  const cluster = useCluster();
  return id ? html`<${NodePage} id=${id} ...${cluster} />` : html`<${NodeList} ...${cluster} />`;
}
