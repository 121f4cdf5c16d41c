// The overview: whether the cluster is healthy, what to do if not, and what it has done lately.

import { html, loadStyle } from "../../lib/html.js";
import { isReachable } from "../../lib/http.js";
import { paths, useParam } from "../../lib/router.js";
import { useSession } from "../../lib/session.js";
import { useStore } from "../../lib/store.js";
import { Button, Empty, Loaded, Page } from "../../ui/index.js";
import { useCluster } from "../nodes/activity.js";
import { Charts } from "../nodes/charts.js";
import { Figures } from "./figures.js";
import { Guide, useGuideForEmptyCluster } from "./guide.js";
import { Health, UnknownHealth } from "./health.js";
import { Rankings } from "./rankings.js";

const STYLES = ["../nodes/style.css", "./style.css"];
await Promise.all(STYLES.map((path) => loadStyle(new URL(path, import.meta.url))));

function Denied() {
  return html`<${Empty} icon="lock" title="You may not see the cluster's health and activity">
    <p>That takes the rights Describe and DescribeConfigs on the cluster.</p>
    <div class="row">
      <${Button} kind="primary" href=${paths.topics()}>Your topics<//>
      <${Button} href=${paths.groups()}>Your groups<//>
    </div>
  <//>`;
}

export default function Overview() {
  const { status, activity } = useCluster();
  const { version } = useSession();
  const [guide, setGuide] = useParam("guide");
  const isEmpty = useGuideForEmptyCluster(status.data);
  const showsGuide = guide ? guide === "on" : isEmpty;
  const isCutOff = !useStore(isReachable);
  // The figures and the verdict are about now, so those of a query that fails are not shown.
  const now = {
    status: isCutOff || status.error ? undefined : status.data,
    activity: isCutOff || activity.error ? undefined : activity.data,
  };
  if (status.error?.isDenied && activity.error?.isDenied) {
    return html`<${Page} title="Overview"><${Denied} /><//>`;
  }
  const id = status.data?.cluster_id;
  return html`<${Page}
    title="Overview"
    subtitle="Corelog ${version}${id ? ` · cluster ${id}` : ""}"
    actions=${!showsGuide &&
    html`<${Button} icon="terminal" onClick=${() => setGuide("on")}>Get started<//>`}
  >
    <${Loaded} query=${status} what="the cluster's health">
      ${() =>
        html`<${now.status ? Health : UnknownHealth} ...${now} updatedAt=${status.updatedAt} />`}
    <//>
    ${showsGuide && html`<${Guide} onClose=${() => setGuide("off")} />`}
    <${Figures} ...${now} />
    <${Charts} query=${activity} />
    ${now.activity && html`<${Rankings} activity=${now.activity} />`}
  <//>`;
}
