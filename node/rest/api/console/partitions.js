// The panels that name partitions, of the view's table or of all: hot keys and large data.

import { report } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, max, onlyNode, sum } from "./merge.js";
import { bar, code, missingNodes, muted, nodeLink, tableLink } from "./widgets.js";

/** @import {LargeData} from "./types.js" */
/** @import {View} from "./view.js" */

const HOTTEST_KEYS = 10;

/** @param {View} view */
const tableColumn = (view) => (view.scope.table ? [] : [{ title: "Table", value: format.tableName, cell: tableLink }]);

/** @param {View} view @param {string} [hostId] Only the requests that this node coordinates. Default: all nodes. */
export function hotKeysPanel(view, hostId) {
  const heading = {
    title: "Hot keys",
    explains: "hot_key",
    isQuiet: Boolean(view.scope.table),
    note: "The most requested partitions of the last minute, estimated from a sample.",
  };
  view.protectedPanel(
    heading,
    () => report("hot_keys", view.scope),
    (all, grid) => {
      const cluster = onlyNode(all, hostId);
      if (!cluster.nodes.some((node) => node.report)) return missingNodes(cluster);
      const rows = groups(
        gather(cluster, ({ keys }) => keys),
        (row) => [row.keyspace, row.table, row.key, row.kind],
      )
        .map((same) => ({ ...same[0], rate: sum(same, (row) => row.rate) ?? 0, share: max(same, (row) => row.share) }))
        .sort((a, b) => b.rate - a.rate);
      return [
        missingNodes(cluster),
        grid.render(rows.slice(0, HOTTEST_KEYS), {
          ifEmpty: "No key stands out.",
          descendingBy: "Peak requests per second",
          columns: [
            ...tableColumn(view),
            { title: "Partition key", style: "wide", cell: (row) => code(row.key) },
            { title: "Kind", value: (row) => format.words(row.kind) },
            numeric("Peak requests per second", (row) => row.rate, format.rate),
            {
              title: "Highest share of a coordinator",
              style: "number",
              value: (row) => row.share,
              cell: (row) => bar(row.share, format.percent(row.share)),
            },
          ],
        }),
      ];
    },
  );
}

/** @param {LargeData} record */
function position({ partition_key, clustering_key, column }) {
  return [
    code(partition_key),
    clustering_key && h("p", {}, muted("row "), code(clustering_key)),
    column && h("p", {}, muted("column "), code(column)),
  ];
}

/** @param {View} view */
export function largeDataPanel(view) {
  const heading = {
    title: "Large partitions, rows and cells",
    explains: "large_partition",
    isQuiet: Boolean(view.scope.table),
    note: "Above the warning thresholds; found at flush and compaction.",
  };
  view.protectedPanel(
    heading,
    () => report("large_data", view.scope),
    (cluster, grid) => {
      const records = gather(cluster, ({ records }) => records).sort((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0));
      const rows = groups(records, (row) => [
        row.kind,
        row.keyspace,
        row.table,
        row.partition_key,
        row.clustering_key,
        row.column,
      ]).map((same) => ({ ...same[0], replicas: [...new Set(same.map(({ node }) => node))] }));
      return [
        missingNodes(cluster),
        grid.render(rows, {
          ifEmpty: "Nothing is above the thresholds.",
          descendingBy: "Size",
          columns: [
            ...tableColumn(view),
            { title: "Partition key", style: "wide", cell: position },
            { title: "Kind", value: (row) => format.words(row.kind) },
            numeric("Size", (row) => row.bytes, format.bytes),
            numeric("Rows", (row) => row.rows),
            numeric("Elements", (row) => row.elements),
            { title: "Found on", cell: (row) => row.replicas.map((node) => h("div", {}, nodeLink(node))) },
          ],
        }),
      ];
    },
  );
}
