// The health of a topic in one badge.

import { integer, MISSING } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { Badge } from "../../ui/index.js";

/** @param {{offline?: number, underReplicated?: number}} props Numbers of partitions. */
export function Health({ offline, underReplicated }) {
  if (offline === undefined) return MISSING;
  if (offline > 0) return html`<${Badge} tone="bad">${integer(offline)} offline<//>`;
  if (!underReplicated) return html`<${Badge} tone="ok">Healthy<//>`;
  return html`<${Badge} tone="warn">${integer(underReplicated)} under-replicated<//>`;
}
