// Several names in little room: the topics of a group, or the partitions of a member.

import { MISSING, integer } from "../lib/format.js";
import { html } from "../lib/html.js";
import { paths } from "../lib/router.js";
import { Name } from "./display.js";

const SHOWN_TOPICS = 2;

/** @param {{names?: string[]}} props */
export function TopicLinks({ names = [] }) {
  if (names.length === 0) return MISSING;
  const rest = names.length - SHOWN_TOPICS;
  return html`<span class="row">
    ${names
      .slice(0, SHOWN_TOPICS)
      .map((name) => html`<${Name} text=${name} href=${paths.topic(name)} />`)}
    ${rest > 0 && html`<span class="muted">and ${integer(rest)} more</span>`}
  </span>`;
}

/**
 * Such as `0–3, 7`.
 * @param {number[]} numbers In order.
 */
export function ranges(numbers) {
  /** @type {[number, number][]} */
  const runs = [];
  for (const number of numbers) {
    const last = runs.at(-1);
    if (last && last[1] === number - 1) last[1] = number;
    else runs.push([number, number]);
  }
  return runs.map(([from, to]) => (from === to ? from : `${from}–${to}`)).join(", ");
}

/** @param {{partitions: Record<string, number[]>}} props The partitions of each topic. */
export function PartitionsByTopic({ partitions }) {
  const topics = Object.entries(partitions).filter(([, indexes]) => indexes.length > 0);
  if (topics.length === 0) return MISSING;
  return topics.map(
    ([name, indexes]) => html`<div>
      <${Name} text=${name} href=${paths.topic(name)} />
      <span class="muted">: ${ranges(indexes)}</span>
    </div>`,
  );
}
