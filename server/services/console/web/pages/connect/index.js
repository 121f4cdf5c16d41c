// The Connect area: the clusters in the settings, their connectors, and one connector.

import { html, loadStyle } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import { Code, Empty, Page } from "../../ui/index.js";
import { ConnectorPage } from "./connector.js";
import { ConnectorList } from "./list.js";

await loadStyle(new URL("./style.css", import.meta.url));

const EXAMPLE = 'console.connect.clusters = "main=http://connect-1:8083|http://connect-2:8083"';

export default function Connect() {
  const { params } = useRoute();
  const clusters = useSession().connect ?? [];
  if (clusters.length === 0) return html`<${NoCluster} />`;
  const [cluster, name] = [params.get("cluster") ?? clusters[0], params.get("name")];
  return name === null
    ? html`<${ConnectorList} key=${cluster} clusters=${clusters} cluster=${cluster} />`
    : html`<${ConnectorPage} key="${cluster}/${name}" cluster=${cluster} name=${name} />`;
}

function NoCluster() {
  return html`<${Page} title="Connect">
    <${Empty} icon="connect" title="No Connect cluster is configured">
      <div class="stack">
        <p>
          Kafka Connect copies data between topics and other systems. To manage its connectors
          here, name its workers in this node's settings, and restart the node.
        </p>
        <div class="connect-example"><${Code} text=${EXAMPLE} label="Setting" /></div>
      </div>
    <//>
  <//>`;
}
