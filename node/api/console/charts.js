// The live graphs, drawn by uPlot.

import { h } from "./dom.js";
import * as format from "./format.js";
import { HOUR_MS, loadHistory, timeline } from "./history.js";
import { max, sum } from "./merge.js";
import { color } from "./theme.js";
import { missingNodes, muted, select } from "./widgets.js";

/** @import {Metric} from "./types.js" */
/** @import {View} from "./view.js" */
/** @typedef {{metric: Metric, label: string, hue: string, dash?: number[]}} Line */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} unit
 * @property {typeof sum} merge Combines the nodes' values.
 * @property {typeof format.rate} text
 * @property {number} [leastTop] The y axis reaches at least this value.
 * @property {Line[]} lines
 */

const HEIGHT = 160;

/** @type {Chart[]} */
const CHARTS = [
  {
    title: "Throughput",
    unit: "requests per second",
    merge: sum,
    text: format.rate,
    lines: [
      { metric: "reads", label: "Reads", hue: "reads" },
      { metric: "writes", label: "Writes", hue: "writes" },
      { metric: "others", label: "Other", hue: "others" },
    ],
  },
  // Percentiles cannot be added or averaged.
  {
    title: "Latency",
    unit: "at the coordinator",
    merge: max,
    text: format.micros,
    leastTop: 100,
    lines: [
      { metric: "read_p99", label: "Read p99", hue: "reads" },
      { metric: "write_p99", label: "Write p99", hue: "writes" },
      { metric: "read_p50", label: "Read p50", hue: "reads", dash: [3, 3] },
      { metric: "write_p50", label: "Write p50", hue: "writes", dash: [3, 3] },
    ],
  },
  {
    title: "Errors",
    unit: "per second",
    merge: sum,
    text: format.rate,
    lines: [{ metric: "errors", label: "Errors", hue: "bad" }],
  },
];

/**
 * The legend shows the newest value unless the cursor is on another.
 * @param {Chart["text"]} text
 * @returns {import("uplot").Series.Value}
 */
const legendValue = (text) => (plot, value, series, index) => text(index === null ? plot.data[series]?.at(-1) : value);

/** The samples between two gaps, which no line would show. @param {import("uplot")} plot @param {number} series */
function isolatedPoints(plot, series) {
  const values = plot.data[series];
  return [...values.keys()].filter((at) => values[at] != null && values[at - 1] == null && values[at + 1] == null);
}

/** @param {Chart} chart @returns {import("uplot").Options} */
function options({ text, lines, leastTop = 1 }) {
  const axis = { stroke: () => color("muted"), font: "11px Inter, system-ui, sans-serif", ticks: { show: false } };
  return {
    width: 280,
    height: HEIGHT,
    ms: 1,
    padding: [12, 16, 0, 0],
    cursor: { y: false, sync: { key: "history" }, drag: { x: false } },
    legend: {
      markers: {
        stroke: (_, series) => `var(--${lines[series - 1].hue})`,
        fill: (_, series) => (lines[series - 1].dash ? "none" : `var(--${lines[series - 1].hue})`),
      },
    },
    scales: { y: { range: (_plot, _least, most) => [0, Math.max((most ?? 0) * 1.1, leastTop)] } },
    axes: [
      {
        ...axis,
        size: 26,
        grid: { show: false },
        incrs: [1, 2, 5, 10, 15, 30].map((minutes) => minutes * 60_000),
        values: (_, times) => times.map((time) => format.timeOfDay(time).slice(0, 5)),
      },
      { ...axis, size: 50, grid: { stroke: () => color("line"), width: 1 }, values: (_, values) => values.map(text) },
    ],
    series: [
      { label: "Time", value: legendValue(format.timeOfDay) },
      ...lines.map(({ label, hue, dash }) => ({
        label,
        dash,
        width: 1.5,
        stroke: () => color(hue),
        fill: dash ? undefined : () => `${color(hue)}12`,
        points: { show: false, filter: isolatedPoints, size: 4, fill: () => color(hue) },
        value: legendValue(text),
      })),
    ],
  };
}

/** @param {Chart} chart @param {AbortSignal} signal */
function mount(chart, signal) {
  const figure = h("figure", {}, h("figcaption", {}, h("strong", {}, chart.title), " ", muted(chart.unit)));
  const plot = new uPlot(options(chart), [[], ...chart.lines.map(() => [])], figure);
  const resizes = new ResizeObserver(() => plot.setSize({ width: figure.clientWidth, height: HEIGHT }));
  resizes.observe(figure);
  addEventListener("themechange", () => plot.redraw(), { signal });
  signal.addEventListener("abort", () => {
    resizes.disconnect();
    plot.destroy();
  });
  return { ...chart, figure, plot };
}

/** @param {View} view @param {string} [hostId] Default: all nodes. */
export function chartsPanel(view, hostId) {
  const span = select("Time span", [
    [HOUR_MS, "Last hour"],
    [HOUR_MS / 4, "Last 15 minutes"],
    [HOUR_MS / 12, "Last 5 minutes"],
  ]);
  const charts = CHARTS.map((chart) => mount(chart, view.signal));
  const element = h(
    "div",
    { class: "charts" },
    charts.map(({ figure }) => figure),
  );
  const note = hostId
    ? "Coordinated by this node."
    : "Rates are the sum of all nodes, and latency is the slowest node's.";
  span.onchange = view.livePanel({ title: "Requests", note, controls: [span] }, loadHistory, (cluster) => {
    const points = timeline(Number(span.value), hostId);
    for (const { plot, lines, merge } of charts) {
      const series = lines.map(({ metric }) => points.map(({ samples }) => merge(samples, (sample) => sample[metric])));
      plot.setData([points.map(({ time }) => time), ...series]);
      plot.setLegend({ idx: plot.cursor.idx ?? undefined });
    }
    return [!hostId && missingNodes(cluster), element];
  });
}
