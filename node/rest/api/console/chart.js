// One live graph, drawn by uPlot.

import { h } from "./dom.js";
import * as format from "./format.js";
import { color } from "./theme.js";
import { muted } from "./widgets.js";

/** @import {Figure, Sample} from "./types.js" */

/**
 * @typedef {object} Line
 * @property {string} label
 * @property {string} hue The name of a CSS variable.
 * @property {(sample: Sample) => Figure | undefined} value
 * @property {number[]} [dash]
 * @property {boolean} [optional] The line and its legend appear only if it is above zero somewhere.
 */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} unit
 * @property {typeof format.rate} text
 * @property {number} [leastTop] The y axis reaches at least this value.
 * @property {number[]} [steps] The distances that the ticks of the y axis may have.
 * @property {{href: string, text: string}} [link]
 * @property {Line[]} lines
 */

const HEIGHT = 160;

/** The samples between two gaps, which no line would show. @param {import("uplot")} plot @param {number} series */
function isolatedPoints(plot, series) {
  const values = plot.data[series];
  return [...values.keys()].filter((at) => values[at] != null && values[at - 1] == null && values[at + 1] == null);
}

/** @param {Chart} chart @param {() => number} newest The index of the last sample. @returns {import("uplot").Options} */
function options({ text, lines, steps, leastTop = 1 }, newest) {
  /** The legend shows the last sample unless the cursor is on another. @type {(text: Chart["text"]) => import("uplot").Series.Value} */
  const legendValue = (text) => (plot, value, series, index) =>
    text(index === null ? plot.data[series]?.[newest()] : value);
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
      {
        ...axis,
        ...(steps && { incrs: steps }),
        size: 56,
        grid: { stroke: () => color("line"), width: 1 },
        values: (_, values) => values.map(text),
      },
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
export function mount(chart, signal) {
  const { title, unit, link, lines } = chart;
  const caption = [link && h("a", { href: link.href }, link.text), h("strong", {}, title), " ", muted(unit)];
  const figure = h("figure", { "aria-label": title }, h("figcaption", {}, caption));
  let newest = -1;
  const plot = new uPlot(
    options(chart, () => newest),
    [[], ...lines.map(() => [])],
    figure,
  );
  const resizes = new ResizeObserver(() => plot.setSize({ width: figure.clientWidth, height: HEIGHT }));
  resizes.observe(figure);
  addEventListener("themechange", () => plot.redraw(), { signal });
  signal.addEventListener("abort", () => {
    resizes.disconnect();
    plot.destroy();
  });
  const [, ...legend] = figure.querySelectorAll("tr");
  /** @param {Sample[]} samples */
  const draw = (samples) => {
    newest = samples.findLastIndex((sample) => sample.nodes);
    const series = lines.map(({ value, optional }, index) => {
      // Where no node ran, a constant line has a gap too.
      const values = samples.map((sample) => (sample.nodes ? (value(sample) ?? null) : null));
      legend[index].hidden = Boolean(optional) && !values.some(Boolean);
      return legend[index].hidden ? values.map(() => null) : values;
    });
    plot.setData([samples.map(({ time }) => time), ...series]);
    plot.setLegend({ idx: plot.cursor.idx ?? undefined });
  };
  return { figure, draw };
}
