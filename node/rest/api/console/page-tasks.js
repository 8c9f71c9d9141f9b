// Running and recent tasks.

import { report } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, ratio } from "./merge.js";
import { badge, bar, missingNodes, nodeLink, notice, prose, tableLink } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Cluster, Reports, Task} from "./types.js" */
/** @import {View} from "./view.js" */
/** @import {Tone} from "./widgets.js" */

/** @type {Partial<Record<string, Tone>>} */
const TONES = { running: "busy", done: "good", failed: "bad" };

/** What blocks topology work. @param {Cluster<Reports["tasks"]>} cluster */
export function obstacles(cluster) {
  const sentences = new Set(cluster.nodes.flatMap((node) => node.report?.waiting ?? []));
  return [...sentences].map((text) => notice("warn", prose(`Waiting: ${text}`)));
}

/** @param {Task} task */
function progress({ progress }) {
  if (!progress?.total) return format.UNKNOWN;
  const { completed, total, units } = progress;
  if (units === "percent") return bar(ratio(completed, total), format.percent(ratio(completed, total)));
  const text =
    units === "bytes"
      ? `${format.bytes(completed)} of ${format.bytes(total)}`
      : `${format.count(completed)} of ${format.count(total)} ${units}`;
  return bar(ratio(completed, total), text);
}

/** @param {Task} task */
function description({ kind, description, error }) {
  return [
    h("strong", {}, format.words(kind)),
    h("p", { class: "muted" }, description),
    error && h("p", { class: "bad-text" }, prose(error)),
  ];
}

/** @param {Cluster<Reports["tasks"]>} cluster @param {Grid} grid */
function tasks(cluster, grid) {
  // Every node lists a cluster-wide task, but only those that do the work know its progress.
  const copies = gather(cluster, ({ tasks }) => tasks).sort(
    (a, b) => (b.progress?.completed ?? -1) - (a.progress?.completed ?? -1),
  );
  const rows = groups(copies, (task) => task.id)
    .map((same) => ({ ...same[0], shared: same.length > 1, running: same[0].state === "running" }))
    .sort((a, b) => Number(b.running) - Number(a.running) || (b.started ?? 0) - (a.started ?? 0));
  return [
    missingNodes(cluster),
    ...obstacles(cluster),
    grid.render(rows, {
      ifEmpty: "No task is running or has ended recently.",
      key: (task) => task.id,
      columns: [
        { title: "Task", style: "wide", value: (task) => task.kind, cell: description },
        {
          title: "State",
          value: (task) => task.state,
          cell: (task) => badge(TONES[task.state] ?? "neutral", format.words(task.state)),
        },
        { title: "Table", value: format.tableName, cell: tableLink },
        { title: "Node", cell: (task) => (task.shared ? "Cluster" : nodeLink(task.node)) },
        { title: "Progress", style: "number", cell: progress },
        numeric("Started", (task) => task.started || null, format.time),
        numeric(
          "Duration",
          ({ started, ended, running }) => {
            const end = running ? cluster.now : ended;
            return started && end ? (end - started) / 1000 : null;
          },
          format.seconds,
        ),
      ],
    }),
  ];
}

/** @param {View} view */
export function tasksPage(view) {
  view.title("Tasks");
  view.livePanel({ title: "Running and recent tasks" }, () => report("tasks"), tasks);
}
