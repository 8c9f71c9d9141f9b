// The panel of error responses, by kind and statement.

import { report } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, sum } from "./merge.js";
import { empty, errorMessage, figures, missingNodes, muted, nodeLink, statementText, tableLink } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {StatementFilter} from "./statement-filter.js" */
/** @import {Cluster, Reports} from "./types.js" */
/** @import {View} from "./view.js" */

const CLIENTS_SHOWN = 3;

/** @param {Cluster<Reports["errors"]>} cluster */
function byKind(cluster) {
  const all = gather(cluster, ({ kinds }) => Object.entries(kinds).map(([kind, count]) => ({ kind, count })));
  const totals = groups(all, ({ kind }) => kind).map((same) => [
    format.words(same[0].kind),
    format.count(sum(same, ({ count }) => count)),
  ]);
  return totals.length > 0 && figures(Object.fromEntries(totals));
}

/** @param {Cluster<Reports["errors"]>} cluster @param {Grid} grid @param {boolean} isNarrowed */
function failures(cluster, grid, isNarrowed) {
  const latestFirst = gather(cluster, ({ failures }) => failures).sort((a, b) => b.time - a.time);
  const key = (/** @type {typeof latestFirst[0]} */ row) => [row.error, row.keyspace, row.table, row.text];
  const rows = groups(latestFirst, key).map((same) => ({
    ...same[0],
    count: sum(same, (row) => row.count),
    clients: [...new Set(same.map(({ client, role }) => (role ? `${client} as ${role}` : client)))],
  }));
  return [
    missingNodes(cluster),
    byKind(cluster),
    cluster.nodes.some(({ report }) => report && report.total > report.failures.length) &&
      empty("More statements have failed than are listed. Search to find the others."),
    grid.render(rows, {
      ifEmpty: isNarrowed ? "No error matches." : "No request has failed.",
      descendingBy: "Errors",
      firstRows: 5,
      key: (row) => key(row).join(" "),
      columns: [
        {
          title: "Statement and message",
          style: "wide",
          value: (row) => row.text,
          cell: (row) => [
            row.text ? statementText(row.text) : muted("No known statement"),
            errorMessage(row.message),
            h("div", {}, tableLink(row)),
          ],
        },
        { title: "Kind", value: (row) => format.words(row.error) },
        numeric("Errors", (row) => row.count),
        { title: "Last", value: (row) => row.time, cell: (row) => format.time(row.time) },
        {
          title: "Client",
          value: (row) => row.client,
          cell: (row) => row.clients.slice(0, CLIENTS_SHOWN).map((client) => h("div", {}, client)),
        },
        { title: "Coordinator", value: (row) => row.node.address, cell: (row) => nodeLink(row.node) },
      ],
    }),
  ];
}

/** @param {View} view @param {StatementFilter} filter */
export function failuresPanel(view, filter) {
  const heading = { title: "Failed statements", note: "Each with a recent message and client." };
  const reload = view.protectedPanel(
    heading,
    () => report("errors", filter.query),
    (cluster, grid) => failures(cluster, grid, filter.isNarrowed),
  );
  filter.observe(reload);
}
