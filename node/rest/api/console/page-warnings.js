// The warnings and errors in the nodes' logs.

import { report } from "./api.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, onlyNode } from "./merge.js";
import { badge, missingNodes, nodeLink } from "./widgets.js";

/** @import {View} from "./view.js" */

/** @param {View} view @param {string} [hostId] Default: all nodes. */
export function warningsPanel(view, hostId) {
  const heading = { title: "Recent warnings", note: "The latest WARN and ERROR log lines since startup." };
  view.protectedPanel(
    heading,
    () => report("warnings"),
    (all, grid) => {
      const cluster = onlyNode(all, hostId);
      // Nothing is known of a node that is down, least of all that it has no warnings.
      if (!cluster.nodes.some((node) => node.report)) return missingNodes(cluster);
      const rows = groups(
        gather(cluster, ({ warnings }) => warnings),
        (row) => [row.node.host_id, row.level, row.message],
      ).map((same) => ({ ...same[0], count: same.length }));
      return [
        missingNodes(cluster),
        grid.render(rows, {
          ifEmpty: "No warnings to show.",
          descendingBy: "Last seen",
          key: (row) => row.node.host_id + row.message,
          columns: [
            { title: "Last seen", value: (row) => row.time, cell: (row) => format.time(row.time) },
            {
              title: "Level",
              value: (row) => row.level,
              cell: (row) => badge(row.level === "ERROR" ? "bad" : "warn", row.level),
            },
            { title: "Node", value: (row) => row.node.address, cell: (row) => nodeLink(row.node) },
            { title: "Message", style: "wide", value: (row) => row.message },
            { title: "Logger", value: (row) => row.logger },
            numeric("Count", (row) => row.count),
          ],
        }),
      ];
    },
  );
}

/** @param {View} view */
export function warningsPage(view) {
  view.title("Warnings");
  warningsPanel(view);
}
