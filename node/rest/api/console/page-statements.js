// The statements that fail, those that cost most, slow queries with their traces, and long polls.

import { report } from "./api.js";
import { h } from "./dom.js";
import { failuresPanel } from "./failures.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, max, ratio, sum } from "./merge.js";
import { StatementFilter } from "./statement-filter.js";
import {
  badge,
  bar,
  code,
  empty,
  errorMessage,
  missingNodes,
  muted,
  nodeLink,
  notice,
  statementText,
  tableLink,
} from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Cluster, Reports, Scope, SlowQuery, Statement} from "./types.js" */
/** @import {View} from "./view.js" */

/** By the finding that led to the page. @type {Partial<Record<string, string>>} */
const ORDERS = { tombstones: "Max tombstones", full_scan: "Mean scanned", failing_statement: "Errors" };

/** @param {Scope & {text: string}} row */
const statement = (row) => [statementText(row.text), h("div", {}, tableLink(row))];

/** @param {Statement} row */
function plan({ plan, is_full_scan }) {
  if (!plan) return null;
  const summary = h("summary", {}, "Plan ", is_full_scan && badge("warn", "Full scan"));
  return h("details", {}, summary, code(plan.join("\n")));
}

/** @param {Statement[]} same One statement's figures from each node. */
function merged(same) {
  const count = sum(same, (row) => row.count);
  const measured = same.filter((row) => row.rows_scanned !== undefined);
  return {
    ...(same.find((row) => row.plan) ?? same[0]),
    count,
    errors: sum(same, (row) => row.errors),
    meanRows: ratio(
      sum(same, (row) => row.rows),
      count,
    ),
    meanScanned: ratio(
      sum(measured, (row) => row.rows_scanned),
      sum(measured, (row) => row.count),
    ),
    total_micros: sum(same, (row) => row.total_micros),
    p50_micros: max(same, (row) => row.p50_micros),
    p99_micros: max(same, (row) => row.p99_micros),
    max_micros: max(same, (row) => row.max_micros),
    max_tombstones: max(same, (row) => row.max_tombstones),
  };
}

/** @param {Cluster<Reports["statements"]>} cluster @param {StatementFilter} filter */
function listed(cluster, filter) {
  const all = gather(cluster, ({ statements, system_statements }) => {
    if (system_statements) return filter.showsSystemTables ? [...statements, ...system_statements] : statements;
    // An older release neither filters nor lists the system tables apart.
    const isShown = (/** @type {Statement} */ row) =>
      filter.showsSystemTables || !/^system(_|$)/.test(row.keyspace ?? "");
    return filter.since ? [] : statements.filter(filter.includes).filter(isShown);
  });
  return groups(all, (row) => [row.keyspace, row.text]).map(merged);
}

/** @param {Cluster<Reports["statements"]>} cluster @param {Grid} grid @param {StatementFilter} filter @param {string | null} finding */
function costliest(cluster, grid, filter, finding) {
  const rows = listed(cluster, filter);
  const allMicros = sum(rows, (row) => row.total_micros);
  const older = cluster.nodes.filter(({ report }) => report && !report.system_statements).map((node) => node.address);
  return [
    missingNodes(cluster),
    filter.since > 0 &&
      older.length > 0 &&
      notice("warn", `No data from ${older.join(", ")}: an older release has no time ranges.`),
    cluster.nodes.some(({ report }) => report && (report.total ?? 0) > report.statements.length) &&
      empty("More statements have run than are listed. Search to find the others."),
    grid.render(rows, {
      ifEmpty: filter.isNarrowed ? "No statement matches." : "No statement has run yet.",
      descendingBy: ORDERS[finding ?? ""] ?? "Total time",
      firstRows: 8,
      key: (row) => `${row.keyspace} ${row.text}`,
      columns: [
        { title: "Statement", style: "wide", value: (row) => row.text, cell: (row) => [...statement(row), plan(row)] },
        {
          title: "Total time",
          style: "number",
          value: (row) => row.total_micros,
          cell: (row) => bar(ratio(row.total_micros, allMicros), format.micros(row.total_micros)),
        },
        numeric("Count", (row) => row.count),
        numeric("p50", (row) => row.p50_micros, format.micros),
        numeric("p99", (row) => row.p99_micros, format.micros),
        numeric("Max", (row) => row.max_micros, format.micros),
        numeric("Mean rows", (row) => row.meanRows, format.rate),
        numeric("Mean scanned", (row) => row.meanScanned, format.rate),
        numeric("Max tombstones", (row) => row.max_tombstones),
        numeric("Errors", (row) => row.errors),
      ],
    }),
  ];
}

/** @param {View} view @param {StatementFilter} filter */
function costliestPanel(view, filter) {
  const note = "Literals are replaced by `?`. Percentiles are those of the slowest coordinator.";
  const reload = view.protectedPanel(
    { title: "Costliest statements", note },
    () => report("statements", { ...filter.query, separate_system: "true" }),
    (cluster, grid) => costliest(cluster, grid, filter, view.finding),
  );
  filter.observe(reload);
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

/** @param {View} view @param {StatementFilter} filter */
function slowQueriesPanel(view, filter) {
  const note = "Also those that read many tombstones. For traces, run `messina nodetool settraceprobability 0.01`.";
  const reload = view.protectedPanel(
    { title: "Slow queries", note },
    () => report("slow_queries"),
    (cluster, grid) => {
      const threshold = max(cluster.nodes, (node) => node.report?.threshold_micros);
      const rows = gather(cluster, ({ queries }) => queries).filter(
        (row) => row.time >= filter.since && filter.includes(row),
      );
      return [
        missingNodes(cluster),
        grid.render(rows, {
          ifEmpty: filter.isNarrowed
            ? "No slow query matches."
            : `No recent query took longer than ${format.micros(threshold)}.`,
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
                row.error && errorMessage(row.error),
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
  filter.observe(reload);
}

/** @param {View} view @param {StatementFilter} filter */
function longPollsPanel(view, filter) {
  const note = "A task used over 20 ms of CPU without yielding. Of several statements, one is the cause.";
  const reload = view.protectedPanel(
    { title: "Long polls", note },
    () => report("slow_queries"),
    (cluster, grid) => {
      const rows = gather(cluster, ({ long_polls }) => long_polls ?? []).filter(
        (row) =>
          row.time >= filter.since &&
          (row.statements.length > 0 ? row.statements : [{ text: row.task }]).some(filter.includes),
      );
      return [
        missingNodes(cluster),
        grid.render(rows, {
          ifEmpty: filter.isNarrowed ? "No long poll matches." : "No task has kept a shard for long.",
          descendingBy: "Time",
          key: (row) => `${row.node.host_id} ${row.shard} ${row.time}`,
          columns: [
            { title: "Time", value: (row) => row.time, cell: (row) => format.time(row.time) },
            {
              title: "Statement",
              style: "wide",
              value: (row) => row.statements.map(({ text }) => text).join("; "),
              cell: (row) => row.statements.flatMap(statement),
            },
            { title: "Task", value: (row) => row.task },
            numeric("Duration", (row) => row.micros, format.micros),
            numeric("CPU", (row) => row.cpu_micros, format.micros),
            { title: "Node", value: (row) => row.node.address, cell: (row) => nodeLink(row.node) },
            numeric("Shard", (row) => row.shard),
          ],
        }),
      ];
    },
  );
  filter.observe(reload);
}

/** @param {View} view */
export function statementsPage(view) {
  view.title(view.scope.table ? `Statements on ${format.tableName(view.scope)}` : "Statements");
  const filter = new StatementFilter(view);
  const panels = [failuresPanel, costliestPanel];
  if (view.finding === "full_scan" || view.finding === "tombstones") panels.reverse();
  for (const panel of [...panels, slowQueriesPanel, longPollsPanel]) panel(view, filter);
}
