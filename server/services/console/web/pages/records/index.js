// Records: a topic's records as pages or live, and the details of one record.

import { useCommand } from "../../lib/api.js";
import { plural, sum } from "../../lib/format.js";
import { html, loadStyle, useState } from "../../lib/html.js";
import { paths, useRoute } from "../../lib/router.js";
import { Button, Page } from "../../ui/index.js";
import { Chooser } from "./chooser.js";
import { Controls } from "./controls.js";
import { Details } from "./details.js";
import { Export } from "./export.js";
import { Live, Pages } from "./results.js";
import { Produce } from "./send.js";
import { placeName, useView } from "./view.js";

await loadStyle(new URL("./style.css", import.meta.url));

/** @typedef {import("./controls.js").Partition} Partition */

const TOPIC_REFRESH_MS = 15_000;

export default function Records() {
  const topic = useRoute().params.get("topic");
  return topic ? html`<${TopicRecords} key=${topic} topic=${topic} />` : html`<${Chooser} />`;
}

/**
 * @param {Partition[]} partitions
 * @param {boolean} isLive The count of records would lag behind the rows.
 */
function summary(partitions, isLive) {
  const sizes = partitions.map(({ earliest, latest }) =>
    earliest === null || latest === null ? null : BigInt(latest) - BigInt(earliest),
  );
  const [count, records] = [plural(partitions.length, "partition"), sum(sizes)];
  if (!isLive && sizes.includes(null)) return `${count}, an unknown number of records`;
  // Compaction and transaction markers leave offsets without a record.
  return isLive || !records ? count : `${count}, up to ${plural(records, "record")}`;
}

/** @param {{topic: string}} props */
function TopicRecords({ topic }) {
  const view = useView(topic);
  const [attempt, setAttempt] = useState(0);
  /** @type {import("../../lib/api.js").Query<{partitions: Partition[]}>} */
  const described = useCommand(["topic", "describe", "--no-configs", "--", topic], {
    refreshMs: TOPIC_REFRESH_MS,
  });
  const partitions = described.data?.partitions ?? [];
  const reload = () => {
    setAttempt((count) => count + 1);
    described.refresh();
  };
  const actions = html`
    <${Produce} view=${view} onDone=${reload} />
    <${Export} view=${view} />
    <${Button} icon="topics" href=${paths.topic(topic)}>Topic<//>
  `;
  const { record, decodes } = view;
  return html`<${Page}
    title=${topic}
    crumbs=${[{ label: "Records", href: paths.records() }]}
    subtitle=${described.data ? summary(partitions, view.mode === "live") : "\u00a0"}
    actions=${actions}
  >
    <div class=${record ? "records has-details" : "records"}>
      <${Controls} view=${view} partitions=${partitions} onReload=${reload} />
      <${view.mode === "live" ? Live : Pages} view=${view} attempt=${attempt} onReload=${reload} />
      ${
        record &&
        html`<${Details}
          key=${placeName(record)}
          ...${{ topic, decodes }}
          place=${record}
          onSent=${reload}
        />`
      }
    </div>
  <//>`;
}
