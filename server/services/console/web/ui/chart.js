// Charts over time. uPlot is loaded when the first chart appears.

import { bound, clock, compact } from "../lib/format.js";
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { useStore } from "../lib/store.js";
import { theme } from "../lib/theme.js";

/**
 * @typedef {{label: string, values: (number | bigint | null | undefined)[], partial?: boolean[],
 *   sign?: string}} Series `partial` marks the values that are only bounds, and `sign` which kind.
 */
/**
 * @typedef {object} Props
 * @property {string} label
 * @property {number[]} times Milliseconds since 1970, ascending.
 * @property {Series[]} series
 * @property {(value: number) => string} [format]
 * @property {number} [height]
 * @property {number} [spanMs] The width of the time axis; by default that of the data.
 * @property {boolean} [binary] Ticks at powers of two, for bytes.
 */

const COLOURS = 6;

/** @param {Props} props */
export function Chart(props) {
  const { label, times, series, format = compact, height = 180 } = props;
  const holder = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {import("./plot.js").Plot | null} */ (null));
  const latest = useRef(props);
  latest.current = props;
  const [hovered, setHovered] = useState(/** @type {number | null} */ (null));
  const [hasFailed, setFailed] = useState(false);
  const shape = JSON.stringify([useStore(theme), height, series.map((each) => each.label)]);
  useEffect(() => {
    let isWanted = true;
    import("./plot.js").then(
      ({ Plot }) => {
        if (isWanted && holder.current) plot.current = new Plot(holder.current, latest, setHovered);
      },
      () => setFailed(true),
    );
    return () => {
      isWanted = false;
      plot.current?.destroy();
      plot.current = null;
    };
  }, [shape]);
  useEffect(() => plot.current?.update(), [times, series, props.spanMs]);

  const isEmpty = times.length < 2 || series.length === 0;
  const legend = series.map(({ label: name, values, partial, sign }, index) => {
    const [value, isPartial] = [values.at(hovered ?? -1), partial?.at(hovered ?? -1)];
    return html`<li>
      <i style=${{ background: `var(--series-${(index % COLOURS) + 1})` }} />${name}
      <b>${(value ?? null) === null ? "–" : bound(format(Number(value)), isPartial, sign)}</b>
    </li>`;
  });
  return html`<div class="chart">
    <div class="chart-plot" role="img" aria-label=${label} style=${{ height: `${height}px` }}>
      <div ref=${holder} />
      ${(isEmpty || hasFailed) &&
      html`<p>${hasFailed ? "Could not load the chart. Reload the page." : "No data yet"}</p>`}
    </div>
    <ul class="chart-legend">
      ${legend}${hovered !== null && html`<li class="chart-time">${clock(times[hovered])}</li>`}
    </ul>
  </div>`;
}

/** @param {{values: (number | null)[], label: string}} props */
export function Sparkline({ values, label }) {
  const top = values.reduce((/** @type {number} */ most, value) => Math.max(most, value ?? 0), 0);
  const steps = values.map((value, index) => {
    if (value === null) return "";
    const command = (values[index - 1] ?? null) === null ? "M" : "L";
    const [x, y] = [(100 * index) / (values.length - 1 || 1), 23 - (22 * value) / (top || 1)];
    return `${command}${x} ${y}`;
  });
  const frame = { viewBox: "0 0 100 24", preserveAspectRatio: "none" };
  return html`<svg class="sparkline" role="img" aria-label=${label} ...${frame}>
    <path d=${steps.join("")} />
  </svg>`;
}
