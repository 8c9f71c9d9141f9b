// All tables, and one table.

import { queryString, report, schema } from "./api.js";
import { availabilityPanel } from "./availability.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, max, ratio, sum } from "./merge.js";
import { hotKeysPanel, largeDataPanel } from "./partitions.js";
import { transactionPanels } from "./transactions.js";
import {
  empty,
  figures,
  link,
  missingNodes,
  muted,
  nodeLink,
  pageUrl,
  searchBox,
  select,
  tableLink,
} from "./widgets.js";

/** @import {Column, Grid} from "./grid.js" */
/** @import {Cluster, Reports, TableName, TableStats} from "./types.js" */
/** @import {View} from "./view.js" */

const LISTED_TABLES = 100;

/** @param {TableStats[]} nodes One table's figures from each node. */
function merged(nodes) {
  return {
    keyspace: nodes[0].keyspace,
    table: nodes[0].table,
    size: sum(nodes, (node) => (node.disk_bytes === null ? null : node.disk_bytes + (node.memtable_bytes ?? 0))),
    unflushed: sum(nodes, (node) => node.memtable_bytes),
    partitions: sum(nodes, (node) => node.partitions),
    tablets: sum(nodes, (node) => node.tablets),
    consistency: nodes.some((node) => node.is_strongly_consistent) ? "Strong (Raft)" : "Eventual",
    reads: sum(nodes, (node) => node.reads.count),
    writes: sum(nodes, (node) => node.writes.count),
    readP99: max(nodes, ({ reads }) => (reads.count ? reads.p99 : null)),
    writeP99: max(nodes, ({ writes }) => (writes.count ? writes.p99 : null)),
    errors: sum(nodes, (node) => node.errors),
    tombstones: sum(nodes, (node) => node.tombstones_read),
    repairAge: max(nodes, (node) => node.repair_age_seconds),
    fullRepairAge: max(nodes, (node) => node.full_repair_age_seconds),
    repairBlockedBy: [...new Set(nodes.flatMap((node) => node.repair_blocked_by ?? []))].join(", "),
    hitRate: ratio(
      sum(nodes, (node) => node.cache_hits),
      sum(nodes, (node) => (node.cache_hits ?? 0) + (node.cache_misses ?? 0)),
    ),
  };
}

/** @typedef {ReturnType<typeof merged>} Totals */

/** @type {Column<Totals>[]} */
const FIGURES = [
  numeric("Size", (row) => row.size, format.bytes),
  numeric("Partitions", (row) => row.partitions),
  numeric("Reads", (row) => row.reads),
  numeric("Read p99", (row) => row.readP99, format.micros),
  numeric("Writes", (row) => row.writes),
  numeric("Write p99", (row) => row.writeP99, format.micros),
  numeric("Errors", (row) => row.errors),
  numeric("Tombstones read", (row) => row.tombstones),
  numeric("Cache hits", (row) => row.hitRate, format.percent),
  numeric("Repair age", (row) => row.repairAge, format.seconds),
];

/** By the API's `sort`; ties are ordered by name. @type {Record<string, (row: Totals) => number>} */
const WEIGHTS = {
  size: (row) => row.size ?? 0,
  requests: (row) => (row.reads ?? 0) + (row.writes ?? 0),
  name: () => 0,
};

const NOTE =
  "Sizes and partitions include memtables, and count every replica. Requests count on their coordinator, since it started.";

/** @param {View} view */
export function tablesPage(view) {
  const { keyspace } = view.scope;
  view.title(keyspace ? `Tables of ${keyspace}` : "Tables");
  const mark = availabilityPanel(view);
  const filter = searchBox("Filter by name", () => reload());
  const sort = select("Order", [
    ["size", "Largest"],
    ["requests", "Busiest"],
    ["name", "By name"],
  ]);
  // Nodes rank tables differently, so the sums of the first ones need more than that many from each.
  const load = () =>
    report("tables", { keyspace, filter: filter.value.trim(), sort: sort.value, limit: 2 * LISTED_TABLES });
  const reload = view.livePanel(
    { title: "User tables", note: NOTE, controls: [filter, sort] },
    load,
    (cluster, grid) => {
      const weight = WEIGHTS[sort.value];
      const rows = groups(
        gather(cluster, ({ tables }) => tables),
        format.tableName,
      )
        .map(merged)
        .sort((a, b) => weight(b) - weight(a) || (format.tableName(a) < format.tableName(b) ? -1 : 1))
        .slice(0, LISTED_TABLES);
      const total = max(cluster.nodes, (node) => node.report?.total) ?? 0;
      return [
        missingNodes(cluster),
        total > rows.length &&
          empty(`The first ${rows.length} of ${format.count(total)} tables. Filter to find the others.`),
        grid.render(rows, {
          ifEmpty: filter.value ? "No table matches." : "There are no user tables yet.",
          key: format.tableName,
          columns: [
            { title: "Table", value: format.tableName, cell: (row) => [tableLink(row), ...mark(row)] },
            ...FIGURES,
          ],
        }),
      ];
    },
  );
  sort.onchange = reload;
  hotKeysPanel(view);
  largeDataPanel(view);
  transactionPanels(view);
}

/** @param {Cluster<Reports["tables"]>} cluster @param {Grid} grid */
function summary(cluster, grid) {
  const nodes = gather(cluster, ({ tables }) => tables);
  const total = nodes.length > 0 && merged(nodes);
  return [
    missingNodes(cluster),
    total &&
      figures({
        Size: format.bytes(total.size),
        "Of it in memtables": format.bytes(total.unflushed),
        Partitions: format.count(total.partitions),
        "Tablet replicas": format.count(total.tablets),
        Consistency: total.consistency,
        Reads: format.count(total.reads),
        Writes: format.count(total.writes),
        Errors: format.count(total.errors),
        "Repair age": format.seconds(total.repairAge),
        "Full repair age": format.seconds(total.fullRepairAge),
        ...(total.repairBlockedBy && { "Repair held back by": total.repairBlockedBy }),
      }),
    grid.render(
      nodes.map((stats) => ({ ...merged([stats]), node: stats.node })),
      {
        ifEmpty: "There is no user table of this name.",
        columns: [{ title: "Node", value: ({ node }) => node.address, cell: ({ node }) => nodeLink(node) }, ...FIGURES],
      },
    ),
  ];
}

/** Always in quotes, because a name may be a reserved word. @param {string} name */
const identifier = (name) => `"${name.replaceAll('"', '""')}"`;

/** @param {View} view @param {TableName} name */
function schemaPanel(view, name) {
  const showsDefaults = h("input", { type: "checkbox" });
  showsDefaults.onchange = view.protectedPanel(
    { title: "Schema", controls: [h("label", {}, showsDefaults, " Default options")] },
    () => schema(name),
    ({ cql, brief, indexes }) => h("pre", {}, [showsDefaults.checked ? cql : brief, ...indexes].join("\n\n")),
  );
}

/** @param {View} view */
export function tablePage(view) {
  const { scope } = view;
  if (!scope.keyspace || !scope.table) return tablesPage(view);
  view.title(format.tableName(scope));
  availabilityPanel(view);
  const statement = `SELECT * FROM ${identifier(scope.keyspace)}.${identifier(scope.table)} LIMIT 100`;
  const controls = [
    link(`#/query${queryString({ statement })}`, "Query its rows"),
    muted("·"),
    link(pageUrl("statements", scope), "Its statements"),
    muted("·"),
    link(pageUrl("tablets", scope), "Its tablets"),
  ];
  view.livePanel({ title: "Size and requests", note: NOTE, controls }, () => report("tables", scope), summary);
  schemaPanel(view, scope);
  hotKeysPanel(view);
  largeDataPanel(view);
  transactionPanels(view);
}
