// The panels of transactions, of the view's table or of all: contended keys, and blocked partitions.

import { report } from "./api.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, sum } from "./merge.js";
import { code, missingNodes, muted, tableLink } from "./widgets.js";

/** @import {View} from "./view.js" */

const CONTENDED_KEYS = 10;

/** @param {View} view */
function contendedKeysPanel(view) {
  view.protectedPanel(
    {
      title: "Contended keys",
      isQuiet: Boolean(view.scope.table),
      note: "The partitions whose locks were waited for most often in the last minute.",
    },
    () => report("transactions", view.scope),
    (cluster, grid) => {
      const rows = groups(
        gather(cluster, ({ contended }) => contended),
        (row) => [row.keyspace, row.table, row.key],
      )
        .map((same) => ({ ...same[0], rate: sum(same, (row) => row.rate) ?? 0 }))
        .sort((a, b) => b.rate - a.rate);
      return [
        missingNodes(cluster),
        grid.render(rows.slice(0, CONTENDED_KEYS), {
          ifEmpty: "No lock stands out.",
          descendingBy: "Peak waits per second",
          columns: [
            { title: "Table", value: format.tableName, cell: tableLink },
            { title: "Partition key", style: "wide", cell: (row) => code(row.key) },
            numeric("Peak waits per second", (row) => row.rate, format.rate),
          ],
        }),
      ];
    },
  );
}

/** @param {View} view */
function blockedPartitionsPanel(view) {
  view.protectedPanel(
    {
      title: "Blocked partitions",
      isQuiet: Boolean(view.scope.table),
      note: "Locked for over 5 s by a transaction that waits for a tablet without a leader.",
    },
    () => report("transactions", view.scope),
    (cluster, grid) => {
      const blocked = gather(cluster, ({ transactions }) => transactions)
        .flatMap(({ id, partitions }) => partitions.map((partition) => ({ ...partition, id })))
        .filter((row) => row.is_blocked);
      const rows = groups(blocked, (row) => [row.id, row.keyspace, row.table, row.token]).map((same) => same[0]);
      return [
        missingNodes(cluster),
        grid.render(rows, {
          ifEmpty: "No partition is blocked.",
          columns: [
            { title: "Table", value: format.tableName, cell: tableLink },
            { title: "Partition key", style: "wide", cell: (row) => (row.key ? code(row.key) : muted("not known")) },
            { title: "Token", cell: (row) => code(row.token) },
            { title: "Transaction", cell: (row) => code(row.id) },
          ],
        }),
      ];
    },
  );
}

/** @param {View} view */
export function transactionPanels(view) {
  contendedKeysPanel(view);
  blockedPartitionsPanel(view);
}
