// The tablets of each table that lack a replica, a quorum or every replica.

import { availability } from "./api.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { LACKS } from "./health.js";
import { badge, empty, notice, prose, tableLink } from "./widgets.js";

/** @import {Scope, TabletsLacking} from "./types.js" */
/** @import {View} from "./view.js" */

/** @param {TabletsLacking} row */
function lacks({ lacks, data_center }) {
  return format.words(lacks) + (data_center ? ` in ${data_center}` : "");
}

/** @param {TabletsLacking} row */
const mark = (row) => badge(LACKS[row.lacks]?.tone ?? "warn", LACKS[row.lacks]?.label ?? lacks(row));

/** A table whose restore is unfinished has all its replicas, and still misses rows. @param {View} view */
function restores({ cluster, scope }) {
  const all = cluster.nodes.find((node) => node.host_id === cluster.local)?.report?.data_problems ?? [];
  const isShown = (/** @type {string} */ name) =>
    scope.table ? name === format.tableName(scope) : !scope.keyspace || name.startsWith(`${scope.keyspace}.`);
  return all
    .filter(({ kind, text }) => kind.startsWith("restore") && text.split(/[ ,:]/).some(isShown))
    .map(({ kind, text }) => notice(kind === "restore_stopped" ? "bad" : "warn", `${text}.`));
}

/**
 * Adds the panel, and returns the function that marks a table with the worst that it lacks.
 * @param {View} view
 */
export function availabilityPanel(view) {
  /** @type {Map<string, TabletsLacking>} */
  let worst = new Map();
  view.livePanel(
    { title: "Availability", isQuiet: Boolean(view.scope.table) },
    () => availability({ ...view.scope, limit: 1000 }),
    ({ lacking, total }, grid) => {
      worst = new Map(lacking.toReversed().map((row) => [format.tableName(row), row]));
      if (total === 0) return [...restores(view), empty("Every tablet has all its replicas.")];
      // The list of all tables has one line for each, and a table's own page has all of its lines.
      const all = view.scope.table ? lacking : lacking.filter((row) => worst.get(format.tableName(row)) === row);
      const shown = all.slice(0, 10);
      return [
        ...restores(view),
        grid.render(shown, {
          ifEmpty: "",
          key: (row) => format.tableName(row) + lacks(row),
          columns: [
            { title: "Table", value: format.tableName, cell: tableLink },
            { title: "State", value: (row) => lacking.indexOf(row), cell: mark },
            { title: "Lacks", value: lacks },
            numeric("Tablets", (row) => row.tablets),
            numeric("Of", (row) => row.of_tablets),
            { title: "Since", value: (row) => row.since, cell: (row) => format.time(row.since) },
          ],
        }),
        all.length > shown.length && empty(prose("These are the worst. `messina nodetool availability` lists more.")),
      ];
    },
  );
  return (/** @type {Scope} */ table) => {
    const row = worst.get(format.tableName(table));
    return row ? [" ", mark(row)] : [];
  };
}
