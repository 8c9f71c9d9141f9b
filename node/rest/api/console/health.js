// Turns the nodes' reports into a verdict and a list of problems, each with a remedy and the page that names its cause.

import { plural, tableName, words } from "./format.js";
import { gather, groups, sum } from "./merge.js";
import { nodeUrl, pageUrl } from "./widgets.js";

/** @import {Cluster, Host, Member, Overview} from "./types.js" */
/** @import {Tone} from "./widgets.js" */
/** @typedef {{tone: Tone, label: string, text: string, remedy: string, href: string, action: string, nodes: Host[]}} Problem */

/** By kind. @type {Partial<Record<string, {page: string, action: string, remedy: string}>>} */
const FINDINGS = {
  hot_key: {
    page: "table",
    action: "Show the key",
    remedy: "More nodes do not help one partition. Cache it in the application, or spread it over several keys.",
  },
  failing_statement: {
    page: "statements",
    action: "Show the statement",
    remedy: "Its error message gives the cause, and its client tells which application sends it.",
  },
  full_scan: {
    page: "statements",
    action: "Show the query",
    remedy: "It gets slower as the table grows. Restrict the partition key, or add an index or a view.",
  },
  large_partition: {
    page: "table",
    action: "Show the partition",
    remedy: "A partition cannot be split between tablets. Add a bucket, such as the day, to the partition key.",
  },
  isolated_partition: {
    page: "table",
    action: "Show the table",
    remedy: "More nodes do not help one partition. Spread it over several keys.",
  },
  balancing_limit: {
    page: "tablets",
    action: "Show the tablets",
    remedy: "Shards and disks can become uneven meanwhile. Set the option on all nodes.",
  },
  tombstones: {
    page: "statements",
    action: "Show the query",
    remedy: "Restrict the query to the range that holds live rows, or delete ranges instead of single rows.",
  },
  overdue_repair: {
    page: "table",
    action: "Show the table",
    remedy: "Its tombstones are kept meanwhile. Start or replace nodes that are down, and check auto_repair_enabled.",
  },
  stalled_move: {
    page: "tablets",
    action: "Show the move",
    remedy: "Check that its nodes are up, that the receiver has disk space, and that streaming is not throttled.",
  },
};

/** No bucket helps a partition of one row. */
const LARGE_ROW = "Split large values or collections over several rows, or keep them in object storage.";

/** By what tablets lack. @type {Partial<Record<string, {tone: Tone, label: string}>>} */
export const LACKS = {
  every_replica: { tone: "bad", label: "Unavailable" },
  quorum: { tone: "bad", label: "No quorum" },
  local_quorum: { tone: "bad", label: "No local quorum" },
  write_quorum: { tone: "bad", label: "Read-only" },
  replica: { tone: "warn", label: "Replica missing" },
};

/** The other problems of the cluster's data. @type {Partial<Record<string, {tone: Tone, label: string}>>} */
const DATA_PROBLEMS = {
  frozen: { tone: "bad", label: "Frozen for a merge" },
  replication_factor: { tone: "warn", label: "Too few nodes" },
  replication_change: { tone: "busy", label: "Replication changing" },
  restore_stopped: { tone: "bad", label: "Restore stopped" },
  restore_running: { tone: "busy", label: "Restoring" },
  view_rebuild: { tone: "busy", label: "Rebuilding views" },
  conversion_waiting: { tone: "warn", label: "Conversion waits" },
  view_build_stopped: { tone: "bad", label: "View build stopped" },
  unique_index_violated: { tone: "bad", label: "Unique index violated" },
  standby_inconsistent: { tone: "warn", label: "Standby not consistent" },
  standby_behind: { tone: "warn", label: "Standby behind" },
  standby_unknown: { tone: "warn", label: "Standby unknown" },
};

/** Nodes tell of the same problem with different ages. @param {string} text */
const withoutAges = (text) => text.replace(/ for \d+ (s|min|h|days)\b/g, "");

/** For the sentences of /health. The first match counts. */
const CAUSES = [
  {
    pattern: /^Medusa/,
    label: "Empty backup",
    remedy: "Do not rely on any backup that Medusa has made of this cluster.",
  },
  {
    pattern: /^Scheduled backups/,
    label: "Backups",
    remedy: "Check that all nodes can write to the location, and that no other cluster uses it.",
  },
  {
    pattern: /^This node is overloaded/,
    label: "Overload",
    remedy: "Find the busiest clients and statements, and lower their load or their shares.",
  },
  {
    pattern: /restarted/,
    label: "Storage failure",
    remedy: "Check the disk and restart the node. Acknowledged writes are replayed.",
  },
  {
    pattern: /is almost full/,
    label: "Disk almost full",
    remedy: "Clear snapshots, enlarge the volume or add a node, before writes are rejected.",
  },
  {
    pattern: /disk.* full|no space/i,
    label: "Disk full",
    remedy: "Free space or enlarge the volume. Writes resume without a restart.",
  },
  {
    pattern: /no quorum/,
    label: "No Raft quorum",
    remedy: "Bring the voters back. Reads and writes continue where enough replicas are up.",
  },
  {
    pattern: /strongly consistent/,
    label: "Raft group",
    remedy: "A strongly consistent tablet takes writes only while most of its replicas run.",
  },
  { pattern: /nodetool enable/, label: "Switched off", remedy: "Give nodetool that node's address with `-h`." },
  { pattern: /no leader/, label: "No leader", remedy: "Check the network between the voters." },
  { pattern: /clock/, label: "Clock", remedy: "Check NTP. TTLs and timestamps depend on the clock." },
];
const OTHER_CAUSE = { label: "Problem", remedy: "See the node's warnings for the cause." };

/** @param {Member<Overview>} node @returns {{tone: Tone, label: string}} */
export function nodeStatus({ up, state, report }) {
  if (!report) return up ? { tone: "warn", label: "No report" } : { tone: "bad", label: "Down" };
  if (report.health === "unhealthy") return { tone: "bad", label: "Unhealthy" };
  if (["starting", "stopping"].includes(report.health)) return { tone: "warn", label: words(report.health) };
  return state === "normal" ? { tone: "good", label: "Up" } : { tone: "busy", label: words(state) };
}

/** @param {Host[]} nodes */
const about = (nodes) => ({ nodes, href: nodeUrl(nodes[0]), action: "Show the node" });

/** @param {Member<Overview>} node @param {Cluster<Overview>} cluster @returns {Problem} */
function silentNode(node, cluster) {
  if (node.up) {
    return {
      ...about([node]),
      tone: "warn",
      label: "No report",
      text: `Node ${node.address} sent no report: ${node.error}`,
      remedy: "Check its load, its version and the network.",
    };
  }
  const said = cluster.nodes.flatMap(({ report }) => report?.problems ?? []);
  const silence = said.find((text) => text.includes(`(host id ${node.host_id})`))?.match(/, and has been [^:]*/);
  const caveat = cluster.leader !== null ? "" : " Both need a Raft quorum.";
  const first =
    node.state === "excluded"
      ? "It cannot return. Unless the Tasks page shows its rebuild,"
      : "Restart it. If it is lost,";
  return {
    ...about([node]),
    tone: "bad",
    label: "Node down",
    text: `Node ${node.address} is down${silence?.[0] ?? ""}`,
    remedy: `${first} replace it, or remove it for good with \`messina nodetool removenode ${node.host_id}\`.${caveat}`,
  };
}

/** @param {Cluster<Overview>} cluster @returns {Problem[]} */
function reportedProblems(cluster) {
  // Every peer repeats that a node is down.
  const down = cluster.nodes.filter((node) => !node.up && !node.report);
  const reported = gather(cluster, ({ problems, data_problems = [], health }) => {
    // The problems of the data have their own entries.
    const isOfData = (/** @type {string} */ text) =>
      data_problems.some((one) => withoutAges(text).startsWith(withoutAges(one.text)));
    return problems.filter((text) => !isOfData(text)).map((text) => ({ text, health }));
  }).filter(({ text }) => !down.some((node) => text.includes(`is down (host id ${node.host_id})`)));
  // So does every shard that rejects writes for a full disk.
  const classified = reported.map((problem) => ({
    ...problem,
    ...(CAUSES.find(({ pattern }) => pattern.test(problem.text)) ?? OTHER_CAUSE),
  }));
  return groups(classified, ({ label, node, text }) => (label === "Disk full" ? node.host_id : withoutAges(text))).map(
    (same) => {
      const { text, label, remedy } = same[same.length - 1];
      const nodes = [...new Set(same.map(({ node }) => node))];
      const reporters = nodes.length > 3 ? `${nodes.length} nodes` : nodes.map((node) => node.address).join(", ");
      const tone = same.some(({ health }) => health === "unhealthy") ? "bad" : "warn";
      return { ...about(nodes), tone, label, remedy, text: `${reporters}: ${text}` };
    },
  );
}

/** One for each kind, in the words of the node that serves the console if it has any. @param {Cluster<Overview>} cluster @returns {Problem[]} */
function dataProblems(cluster) {
  const all = gather(cluster, (report) => report.data_problems ?? []);
  return groups(all, ({ kind, subject }) => [kind, subject]).map((same) => {
    const { kind, text, remedy, node } = same.find(({ node }) => node.host_id === cluster.local) ?? same[0];
    const page = kind.startsWith("restore") || kind === "replication_change" ? "tasks" : "tables";
    return {
      ...(LACKS[kind] ?? DATA_PROBLEMS[kind] ?? { tone: "warn", label: words(kind) }),
      text: node.host_id === cluster.local ? text : `${node.address}: ${text}`,
      remedy: `${remedy.charAt(0).toUpperCase()}${remedy.slice(1)}.`,
      href: pageUrl(page, {}),
      action: `Show the ${page}`,
      nodes: [],
    };
  });
}

/** A statement keeps failing with so many errors. A node that has seen as many reports that itself. */
const ERRORS_MIN = 3;
const SCATTERED_MAX = 5;

/** The statements that keep failing, though seldom on each node. @param {Cluster<Overview>} cluster */
function scatteredFailures(cluster) {
  const all = gather(cluster, (report) => report.scattered_failures ?? []);
  return groups(all, ({ keyspace, table, statement, error }) => [keyspace, table, statement, error])
    .map((same) => ({ ...same[0], nodes: same.length, count: sum(same, ({ count }) => count) ?? 0 }))
    .filter(({ count }) => count >= ERRORS_MIN)
    .sort((a, b) => b.count - a.count)
    .slice(0, SCATTERED_MAX)
    .map((row) => ({
      ...row,
      kind: "failing_statement",
      text:
        `A statement on ${tableName(row) || "no known table"} keeps failing: ${row.count} recent requests ` +
        `to ${plural(row.nodes, "node")} got an error of the kind ${row.error}`,
    }));
}

/** @param {Cluster<Overview>} cluster @returns {Problem[]} */
function findings(cluster) {
  const reported = gather(cluster, (report) => report.findings);
  const all = [
    ...reported.map((row) => ({ ...row, text: `${row.node.address}: ${row.text}` })),
    ...scatteredFailures(cluster),
  ];
  return groups(all, ({ kind, keyspace, table }) => [kind, keyspace, table]).map((same) => {
    const { kind, text } = same[0];
    // A newer node may know more kinds.
    const { page, action, remedy } = FINDINGS[kind] ?? { page: "table", action: "Show the table", remedy: "" };
    return {
      tone: "warn",
      label: words(kind),
      text,
      remedy: kind === "large_partition" && / has 1 rows? /.test(text) ? LARGE_ROW : remedy,
      action,
      href: pageUrl(page, same[0], kind),
      nodes: same.map(({ node }) => node),
    };
  });
}

/** What clients cannot do first, then faults of nodes, then findings about the workload. @param {Cluster<Overview>} cluster */
export function problems(cluster) {
  const silent = cluster.nodes.filter((node) => !node.report);
  const data = dataProblems(cluster);
  return [
    ...data.filter(({ tone }) => tone === "bad"),
    ...silent.map((node) => silentNode(node, cluster)),
    ...reportedProblems(cluster),
    ...data.filter(({ tone }) => tone !== "bad"),
    ...findings(cluster),
  ];
}

/** @param {Cluster<Overview>} cluster @returns {{tone: Tone, label: string, text: string}} */
export function verdict(cluster) {
  const { nodes } = cluster;
  const kinds = nodes.flatMap(({ report }) => report?.data_problems ?? []).map(({ kind }) => kind);
  if (["every_replica", "quorum", "local_quorum"].some((kind) => kinds.includes(kind))) {
    return { tone: "bad", label: "Data unavailable", text: "Some data is unavailable" };
  }
  if (nodes.some(({ report }) => report?.health === "unhealthy")) {
    return { tone: "bad", label: "Unhealthy", text: "The cluster is unhealthy" };
  }
  if (nodes.some(({ report }) => report?.health !== "ok")) {
    return { tone: "warn", label: "Degraded", text: "The cluster is degraded" };
  }
  if (findings(cluster).length > 0) {
    return { tone: "warn", label: "Needs attention", text: "All nodes are healthy, but the cluster needs attention" };
  }
  return { tone: "good", label: "Healthy", text: "The cluster is healthy" };
}
