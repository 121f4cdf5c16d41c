// The areas of the console. Most are imported when the user first opens them.

import { html, useEffect, useLayoutEffect, useState } from "../lib/html.js";
import { useRoute } from "../lib/router.js";
import { Button } from "../ui/button.js";
import { Boundary, Empty, Notice, Skeleton } from "../ui/loaded.js";
import { Page } from "../ui/page.js";

/** @typedef {{id: string, path: string, label: string, section: string}} Area */

/** `id` names the folder in pages/ and the icon. @type {Area[]} */
export const AREAS = [
  { id: "overview", path: "/", label: "Overview", section: "Cluster" },
  { id: "nodes", path: "/nodes", label: "Nodes", section: "Cluster" },
  { id: "mirrors", path: "/mirrors", label: "Mirrors", section: "Cluster" },
  { id: "git", path: "/git", label: "Git", section: "Cluster" },
  { id: "changes", path: "/changes", label: "Changes", section: "Cluster" },
  { id: "topics", path: "/topics", label: "Topics", section: "Data" },
  { id: "records", path: "/records", label: "Records", section: "Data" },
  { id: "schemas", path: "/schemas", label: "Schemas", section: "Data" },
  { id: "clients", path: "/clients", label: "Clients", section: "Clients" },
  { id: "groups", path: "/groups", label: "Groups", section: "Clients" },
  { id: "transactions", path: "/transactions", label: "Transactions", section: "Clients" },
  { id: "connect", path: "/connect", label: "Connect", section: "Clients" },
  { id: "security", path: "/security", label: "Security", section: "Clients" },
];

/** Each area's component, or why its import failed. @type {Map<Area, Function | Error>} */
const loaded = new Map();

/** @param {Area} area */
async function load(area) {
  try {
    loaded.set(area, (await import(`../pages/${area.id}/index.js`)).default);
  } catch (error) {
    loaded.set(area, error instanceof Error ? error : new Error(String(error)));
  }
}

/** Starts the import for the first URL while the session is still being fetched. */
export function preloadArea() {
  const area = AREAS.find(({ path }) => path === location.pathname);
  if (area) load(area);
}

/** Imports the areas with the longest lists, so that a click on one waits only for its data. */
function preloadLists() {
  for (const area of AREAS) {
    if (["topics", "groups"].includes(area.id) && !loaded.has(area)) load(area);
  }
}

function NotFound() {
  return html`<${Page} title="Page not found">
    <${Empty} icon="search" title="The console has no page at this address">
      <p class="mono break">${location.pathname}</p>
      <${Button} kind="primary" href="/">Go to the overview<//>
    <//>
  <//>`;
}

export function CurrentArea() {
  const route = useRoute();
  const [, redraw] = useState({});
  const area = AREAS.find(({ path }) => path === route.path);
  const component = area && loaded.get(area);
  useLayoutEffect(() => {
    if (area && !component) load(area).then(() => redraw({}));
  }, [area]);
  useEffect(() => void (component && preloadLists()), [component]);
  if (!area) return html`<${NotFound} />`;
  if (!component)
    return html`<div class="page"><${Skeleton} label="Loading ${area.label}" /></div>`;
  if (component instanceof Error) {
    // A browser does not repeat a failed import, so only a reload helps.
    const reload = html`<${Button} small onClick=${() => location.reload()}>Reload<//>`;
    return html`<${Page} title=${area.label}>
      <${Notice} tone="bad" title="Could not load this page" actions=${reload}>
        ${component.message}
      <//>
    <//>`;
  }
  return html`<${Boundary} key=${area.id} what="this page" resetKey=${route}><${component} /><//>`;
}
