// The statements that cost most, and slow queries with their traces.

import { report } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, max, ratio, sum, within } from "./merge.js";
import { bar, code, missingNodes, muted, nodeLink, tableLink } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Scope, SlowQuery, Statement} from "./types.js" */
/** @import {View} from "./view.js" */

/** @param {Scope & {text: string}} row */
const statement = (row) => [code(row.text), h("div", {}, tableLink(row))];

/** @param {Statement[]} statements @param {Grid} grid @param {string | null} finding */
function costliest(statements, grid, finding) {
  const allMicros = sum(statements, (row) => row.total_micros);
  const rows = groups(statements, (row) => [row.keyspace, row.text]).map((same) => ({
    ...same[0],
    count: sum(same, (row) => row.count),
    errors: sum(same, (row) => row.errors),
    rows: sum(same, (row) => row.rows),
    total_micros: sum(same, (row) => row.total_micros),
    max_micros: max(same, (row) => row.max_micros),
    max_tombstones: max(same, (row) => row.max_tombstones),
  }));
  return grid.render(rows, {
    ifEmpty: "No statement has run yet.",
    descendingBy: finding === "tombstones" ? "Max tombstones" : "Total time",
    firstRows: 8,
    key: (row) => `${row.keyspace} ${row.text}`,
    columns: [
      { title: "Statement", style: "wide", value: (row) => row.text, cell: statement },
      {
        title: "Total time",
        style: "number",
        value: (row) => row.total_micros,
        cell: (row) => bar(ratio(row.total_micros, allMicros), format.micros(row.total_micros)),
      },
      numeric("Count", (row) => row.count),
      numeric("Mean", (row) => ratio(row.total_micros, row.count), format.micros),
      numeric("Max", (row) => row.max_micros, format.micros),
      numeric("Mean rows", (row) => ratio(row.rows, row.count), format.rate),
      numeric("Max tombstones", (row) => row.max_tombstones),
      numeric("Errors", (row) => row.errors),
    ],
  });
}

/** By id, so that a trace is still open when its node is back after a missed poll. @type {Set<string | null>} */
const openTraces = new Set();

/** @param {SlowQuery} query */
function trace({ events, micros, trace_id }) {
  const steps = events.flatMap(({ elapsed_micros, source, activity }) => [
    bar(ratio(elapsed_micros, micros), format.micros(elapsed_micros)),
    muted(source),
    h("span", {}, activity),
  ]);
  const details = h(
    "details",
    { open: openTraces.has(trace_id) && "" },
    h("summary", {}, `Trace of ${format.plural(events.length, "event")}`),
    trace_id && muted(["Session ", code(trace_id)]),
    h("div", { class: "trace" }, steps),
  );
  details.ontoggle = () => (details.open && trace_id ? openTraces.add(trace_id) : openTraces.delete(trace_id));
  return details;
}

/** @param {View} view */
function slowQueriesPanel(view) {
  const note = "Also those that read many tombstones. For traces, run `messina nodetool settraceprobability 0.01`.";
  view.protectedPanel(
    { title: "Slow queries", note },
    () => report("slow_queries"),
    (cluster, grid) => {
      const threshold = max(cluster.nodes, (node) => node.report?.threshold_micros);
      return [
        missingNodes(cluster),
        grid.render(gather(cluster, ({ queries }) => queries).filter(within(view.scope)), {
          ifEmpty: `No recent query took longer than ${format.micros(threshold)}.`,
          descendingBy: "Time",
          key: (row) => `${row.node.host_id} ${row.time} ${row.micros}`,
          columns: [
            { title: "Time", value: (row) => row.time, cell: (row) => format.time(row.time) },
            {
              title: "Statement",
              style: "wide",
              value: (row) => row.text,
              cell: (row) => [
                ...statement(row),
                row.error && h("p", { class: "bad-text" }, row.error),
                row.events.length > 0 && trace(row),
              ],
            },
            numeric("Latency", (row) => row.micros, format.micros),
            numeric("Tombstones", (row) => row.tombstones),
            { title: "Client", value: (row) => row.client },
            { title: "Coordinator", value: (row) => row.node.address, cell: (row) => nodeLink(row.node) },
          ],
        }),
      ];
    },
  );
}

/** @param {View} view */
export function statementsPage(view) {
  view.title(view.scope.table ? `Statements on ${format.tableName(view.scope)}` : "Statements");
  const heading = { title: "Costliest statements", note: "Since each node started, with literals replaced by `?`." };
  view.protectedPanel(
    heading,
    () => report("statements"),
    (cluster, grid) => [
      missingNodes(cluster),
      costliest(gather(cluster, ({ statements }) => statements).filter(within(view.scope)), grid, view.finding),
    ],
  );
  slowQueriesPanel(view);
}
