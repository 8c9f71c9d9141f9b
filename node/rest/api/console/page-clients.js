// CQL connections.

import { report } from "./api.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { gather, groups, max, sum } from "./merge.js";
import { empty, missingNodes, nodeLink } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Client, Cluster, Reports} from "./types.js" */
/** @import {View} from "./view.js" */

/** @param {Client} client */
const driver = (client) => [client.driver_name, client.driver_version].filter(Boolean).join(" ") || null;

/** @param {Client} client */
const application = (client) => [client.application_name, client.application_version].filter(Boolean).join(" ") || null;

/** @param {Cluster<Reports["clients"]>} cluster @param {Grid} grid */
function clients(cluster, grid) {
  const connections = gather(cluster, ({ clients }) => clients);
  const total = sum(cluster.nodes, (node) => node.report?.total) ?? 0;
  const rows = groups(connections, (row) => [
    row.address,
    row.node.host_id,
    row.role,
    application(row),
    driver(row),
    row.protocol_version,
    row.tls,
  ]).map((same) => ({
    ...same[0],
    connections: same.length,
    shards: new Set(same.map((row) => row.shard)).size,
    memory: sum(same, (row) => row.memory_bytes),
    largest: max(same, (row) => row.memory_bytes),
  }));
  return [
    missingNodes(cluster),
    total > connections.length &&
      empty(
        `${format.count(connections.length)} of ${format.count(total)} connections. Each node's system.clients has all.`,
      ),
    grid.render(rows, {
      ifEmpty: "No client is connected.",
      descendingBy: "Memory",
      columns: [
        { title: "Client", value: (row) => row.address },
        { title: "Application", style: "wide", value: application },
        { title: "Node", value: (row) => row.node.address, cell: (row) => nodeLink(row.node) },
        { title: "Role", value: (row) => row.role },
        { title: "Driver", style: "wide", value: driver },
        numeric("Protocol", (row) => row.protocol_version),
        { title: "TLS", value: (row) => (row.tls ? "Yes" : "No") },
        numeric("Connections", (row) => row.connections),
        numeric("Shards", (row) => row.shards),
        numeric("Memory", (row) => row.memory, format.bytes),
        numeric("Largest", (row) => row.largest, format.bytes),
      ],
    }),
  ];
}

/** @param {View} view */
export function clientsPage(view) {
  view.title("Clients");
  const note = "Grouped by client, application, node, role and driver. Memory holds requests and unread responses.";
  view.protectedPanel({ title: "Connections", note }, () => report("clients"), clients);
}
