// The graphs of requests and resources, for the cluster or for one node.

import { mount } from "./chart.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { History, HOUR_MS } from "./history.js";
import { isOneMachine } from "./machines.js";
import { ratio } from "./merge.js";
import { notice, pageUrl, select } from "./widgets.js";

/** @import {Chart, Line} from "./chart.js" */
/** @import {View} from "./view.js" */

const DASH = [3, 3];

/** @param {string} figure @param {string} label @param {string} hue @param {number[]} [dash] @returns {Line} */
const line = (figure, label, hue, dash) => ({ label, hue, dash, value: (sample) => sample[figure] });

/** @param {string} figure */
const limit = (figure, label = "Limit") => line(figure, label, "bad", DASH);

/** The values of the label `error` of messina_client_errors_total, and their colors. */
const ERRORS = {
  timeout: "orange",
  unavailable: "bad",
  overloaded: "others",
  failure: "pink",
  unauthorized: "writes",
  invalid: "reads",
  server: "warn",
};

const BYTES = { text: format.bytes, steps: Array.from({ length: 60 }, (_, power) => 2 ** power) };

/** @type {Chart[]} */
const REQUESTS = [
  {
    title: "Throughput",
    unit: "requests per second",
    text: format.rate,
    lines: [line("reads", "Reads", "reads"), line("writes", "Writes", "writes"), line("others", "Other", "others")],
  },
  {
    title: "Latency",
    unit: "at the coordinator",
    text: format.micros,
    leastTop: 100,
    lines: [
      line("read_p99", "Read p99", "reads"),
      line("write_p99", "Write p99", "writes"),
      line("read_p50", "Read p50", "reads", DASH),
      line("write_p50", "Write p50", "writes", DASH),
    ],
  },
  {
    title: "Errors",
    unit: "per second",
    text: format.rate,
    link: { href: pageUrl("statements", {}), text: "Show the failures" },
    lines: [
      line("errors", "All errors", "muted", DASH),
      ...Object.entries(ERRORS).map(
        ([kind, hue]) =>
          /** @type {Line} */ ({
            label: format.words(kind),
            hue,
            optional: true,
            value: (sample) => sample[`errors_${kind}`] ?? 0,
          }),
      ),
    ],
  },
  {
    title: "Queue time",
    unit: "before execution",
    text: format.micros,
    leastTop: 1000,
    lines: [line("queue_p99", "p99", "reads"), line("queue_p50", "p50", "reads", DASH)],
  },
  {
    title: "Overload",
    unit: "per second",
    text: format.rate,
    lines: [
      line("shed", "Shed", "bad"),
      line("expired", "Expired", "orange"),
      line("long_polls", "Long polls", "warn"),
    ],
  },
  {
    title: "Client memory",
    unit: "largest connection",
    ...BYTES,
    leastTop: 2 ** 20,
    link: { href: pageUrl("clients", {}), text: "Show the clients" },
    lines: [line("client_memory_largest_bytes", "Held", "reads")],
  },
];

const RESOURCES = [
  { name: "cpu", title: "CPU", unit: "cores", used: "cpu_cores", text: format.rate },
  { name: "memory", title: "Memory", unit: "resident", used: "memory_bytes", ...BYTES },
  { name: "disk", title: "Disk", unit: "all files", used: "disk_bytes", ...BYTES },
];

/** @type {Chart[]} */
const OF_NODE = RESOURCES.map(({ name, used, ...chart }) => ({
  ...chart,
  lines: [line(used, "Used", "reads"), limit(`${name}_limit`)],
}));

/** A sum would hide the one node that is at its limit. @param {boolean} isShared Whether all nodes are on one machine. @returns {Chart[]} */
const ofCluster = (isShared) =>
  RESOURCES.map(({ name, title, used }) => ({
    title,
    unit: "share of the limit",
    text: format.percent,
    steps: [0.25, 0.5, 1, 2, 5, 10, 50],
    lines: [
      { label: "Highest node", hue: "orange", value: (sample) => ratio(sample[`${name}_percent`] ?? null, 100) },
      {
        label: "All nodes",
        hue: "reads",
        value: (sample) => {
          // The sum of the limits has a shared machine once for each node. The sum of the disks' files does too.
          const repeats = isShared && name !== "disk" ? (sample.nodes ?? 1) : 1;
          return ratio(sample[used] ?? null, ratio(sample[`${name}_limit`] ?? null, repeats));
        },
      },
      { label: "Limit", hue: "bad", dash: DASH, value: () => 1 },
    ],
  }));

/** @type {Chart[]} */
const BACKGROUND = [
  {
    title: "Compaction",
    unit: "sorted runs",
    text: format.count,
    lines: [
      line("sorted_runs", "Runs", "reads"),
      {
        label: "Writes slow down",
        hue: "warn",
        dash: DASH,
        value: ({ sorted_runs_limit }) => ratio(sorted_runs_limit ?? null, 2),
      },
      limit("sorted_runs_limit"),
    ],
  },
  {
    title: "Compaction backlog",
    unit: "files that wait",
    ...BYTES,
    leastTop: 2 ** 20,
    lines: [line("compaction_backlog_bytes", "Backlog", "reads")],
  },
  {
    title: "Running compactions",
    unit: "threads",
    text: format.count,
    lines: [line("compactions_running", "Running", "reads")],
  },
  {
    title: "Hints",
    unit: "per second",
    text: format.rate,
    lines: [
      line("hints_written", "Stored", "reads"),
      line("hints_sent", "Delivered", "writes"),
      line("hints_dropped", "Dropped", "bad"),
    ],
  },
  {
    title: "Hint window",
    unit: "longest downtime",
    text: (seconds) => format.seconds(seconds).replace(/ 0 \w+$/, ""),
    steps: [1, 5, 15, 60, 300, 900, 3600, 10_800, 43_200, 86_400, 604_800],
    lines: [line("downtime_seconds", "Downtime", "reads"), limit("hint_window_seconds", "Window")],
  },
];

/** @param {Chart[]} charts @param {AbortSignal} signal @param {string} [style] */
function group(charts, signal, style = "") {
  const mounted = charts.map((chart) => mount(chart, signal));
  const figures = mounted.map(({ figure }) => figure);
  return { mounted, element: h("div", { class: `charts ${style}`, "data-key": charts[0].title }, figures) };
}

/** @param {View} view @param {string} [hostId] */
function downNodes(view, hostId) {
  const down = view.cluster.nodes.filter((node) => !node.up && (!hostId || node.host_id === hostId));
  const subject = down.length > 3 ? `${down.length} nodes` : down.map((node) => node.address).join(", ");
  const text = down.length > 1 ? "are down. The graphs keep their past." : "is down. The graphs keep its past.";
  return down.length > 0 && notice("warn", `${subject} ${text}`);
}

/** The two panels of graphs, which share their samples and their time span. */
export class Graphs {
  #view;
  #hostId;
  #groups;

  /** @param {View} view @param {string} [hostId] Default: all nodes. */
  constructor(view, hostId) {
    this.#view = view;
    this.#hostId = hostId;
    this.#groups = {
      requests: group(REQUESTS, view.signal),
      resources: group(hostId ? OF_NODE : ofCluster(isOneMachine(view.cluster.nodes)), view.signal),
      background: group(BACKGROUND, view.signal, "four"),
    };
  }

  /** It loads the samples of both panels. */
  requestsPanel() {
    const span = select("Time span", [
      [HOUR_MS, "Last hour"],
      [HOUR_MS / 4, "Last 15 minutes"],
      [HOUR_MS / 12, "Last 5 minutes"],
    ]);
    const history = new History(this.#hostId);
    const note = this.#hostId
      ? "Coordinated by this node."
      : "Rates are the sum of all nodes, and latency is the slowest node's.";
    const render = () => {
      const samples = history.timeline(Number(span.value));
      for (const { draw } of Object.values(this.#groups).flatMap(({ mounted }) => mounted)) draw(samples);
      return [downNodes(this.#view, this.#hostId), this.#groups.requests.element];
    };
    span.onchange = this.#view.livePanel({ title: "Requests", note, controls: [span] }, () => history.load(), render);
  }

  resourcesPanel() {
    const note = "At its limit, a disk rejects writes. A node that is down beyond the hint window needs a repair.";
    const { resources, background } = this.#groups;
    this.#view.panel({ title: "Resources", note }, () => [resources.element, background.element])(null);
  }
}
