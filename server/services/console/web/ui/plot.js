// Draws a chart with uPlot, in the colours of the theme.

import { clock, compact } from "../lib/format.js";
import { loadStyle } from "../lib/html.js";
import uPlot from "../vendor/uplot.js";

await loadStyle(new URL("../vendor/uplot.css", import.meta.url));

/** @typedef {import("./chart.js").Props} Props */

const COLOURS = 6;
const POWERS_OF_TWO = Array.from({ length: 64 }, (_, power) => 2 ** power);

/** @param {string} name */
function token(name) {
  return getComputedStyle(document.documentElement).getPropertyValue(name).trim();
}

/**
 * @param {{current: Props}} props
 * @returns {uPlot.Axis[]}
 */
function axes(props) {
  const common = {
    stroke: token("--muted"),
    font: `11px ${token("--font")}`,
    ticks: { show: false },
  };
  return [
    {
      ...common,
      size: 26,
      space: 80,
      grid: { show: false },
      values: (_, ticks, _axis, _space, step) =>
        ticks.map((ms) => clock(ms).slice(0, step < 60_000 ? 8 : 5)),
    },
    {
      ...common,
      size: 70,
      space: 34,
      grid: { stroke: token("--border"), width: 1 },
      ...(props.current.binary ? { incrs: POWERS_OF_TWO } : {}),
      values: (_, ticks) => ticks.map((value) => (props.current.format ?? compact)(value)),
    },
  ];
}

/**
 * The values between two gaps, which no line shows.
 * @param {uPlot} plot
 * @param {number} series
 */
function lonePoints({ data }, series) {
  const has = (/** @type {number} */ at) => typeof data[series][at] === "number";
  return Array.from(data[0], (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

/**
 * Two lines for each series: its complete values, and the partial ones, which are dotted.
 * @param {import("./chart.js").Series[]} series
 * @returns {uPlot.Series[]}
 */
function lines(series) {
  return series.flatMap(({ label }, index) => {
    const stroke = token(`--series-${(index % COLOURS) + 1}`);
    // Once the colours repeat, the lines are dashed.
    const dash = index < COLOURS ? [] : [6 * devicePixelRatio, 3 * devicePixelRatio];
    const fill = index === 0 ? `${stroke}1a` : undefined;
    const points = { show: false, filter: lonePoints, size: 5, fill: stroke };
    const dots = [2 * devicePixelRatio, 3 * devicePixelRatio];
    const common = { label, stroke, width: 1.5, points };
    return [{ ...common, dash, fill }, { ...common, dash: dots }];
  });
}

export class Plot {
  #props;
  #plot;
  #observer;

  /**
   * @param {HTMLElement} holder
   * @param {{current: Props}} props
   * @param {(index: number | null) => void} onHover
   */
  constructor(holder, props, onHover) {
    const { height = 180, series } = props.current;
    this.#props = props;
    /** @type {uPlot.Options} */
    const options = {
      width: holder.clientWidth,
      height,
      ms: 1,
      padding: [8, 28, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false }, sync: { key: "time" } },
      scales: {
        x: { range: () => this.#timeRange() },
        y: { range: (_, _least, most) => [0, most > 0 ? most * 1.1 : 1] },
      },
      axes: axes(props),
      series: [{}, ...lines(series)],
      hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? null)] },
    };
    this.#plot = new uPlot(options, this.#data(), holder);
    this.#observer = new ResizeObserver(() =>
      this.#plot.setSize({ width: holder.clientWidth, height }),
    );
    this.#observer.observe(holder);
  }

  /** @returns {[number, number]} */
  #timeRange() {
    const { times, spanMs } = this.#props.current;
    const end = times.at(-1) ?? Date.now();
    return [spanMs ? end - spanMs : Math.min(times[0] ?? end, end - 10_000), end];
  }

  /** @returns {uPlot.AlignedData} */
  #data() {
    const { times, series } = this.#props.current;
    const columns = series.flatMap(({ values, partial = [] }) => {
      const all = times.map((_, at) => ((values[at] ?? null) === null ? null : Number(values[at])));
      // The dotted line joins the complete values on both sides.
      const isDotted = (/** @type {number} */ at) => partial[at] && all[at] !== null;
      const joins = (/** @type {number} */ at) => [at - 1, at, at + 1].some(isDotted);
      return [
        all.map((value, at) => (partial[at] ? null : value)),
        all.map((value, at) => (joins(at) ? value : null)),
      ];
    });
    return [times, ...columns];
  }

  update() {
    if (2 * this.#props.current.series.length + 1 === this.#plot.series.length) {
      this.#plot.setData(this.#data());
    }
  }

  destroy() {
    this.#observer.disconnect();
    this.#plot.destroy();
  }
}
