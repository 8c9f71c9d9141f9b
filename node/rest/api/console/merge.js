// Combines the reports of nodes. Unknown figures are skipped, and the result is unknown if all are.

/** @import {Cluster, Figure, Host, Scope} from "./types.js" */

/** Puts 10.0.0.9 before 10.0.0.10. */
export const compareText = new Intl.Collator("en", { numeric: true }).compare;

/**
 * The rows of all reports, each with its node.
 * @template R, T
 * @param {Cluster<R>} cluster @param {(report: R) => T[]} rows
 * @returns {(T & {node: Host})[]}
 */
export function gather(cluster, rows) {
  return cluster.nodes.flatMap((node) => (node.report ? rows(node.report).map((row) => ({ ...row, node })) : []));
}

/** @template R @param {Cluster<R>} cluster @param {string} [hostId] Default: all nodes. @returns {Cluster<R>} */
export function onlyNode(cluster, hostId) {
  return { ...cluster, nodes: cluster.nodes.filter((node) => !hostId || node.host_id === hostId) };
}

/** @template T @param {T[]} rows @param {(row: T) => unknown} key */
export function groups(rows, key) {
  return [...Map.groupBy(rows, (row) => JSON.stringify(key(row))).values()];
}

/**
 * @param {(a: number, b: number) => number} combine
 * @returns {<T>(rows: T[], figure: (row: T) => Figure | undefined) => Figure}
 */
const aggregate = (combine) => (rows, figure) => {
  const known = rows.map(figure).filter((value) => value != null);
  return known.length > 0 ? known.reduce(combine) : null;
};

export const sum = aggregate((a, b) => a + b);
export const max = aggregate((a, b) => Math.max(a, b));

/** @param {Figure} part @param {Figure} total */
export const ratio = (part, total) => (part !== null && total ? part / total : null);

/** @param {Scope} scope @returns {(row: Scope) => boolean} */
export const within = (scope) => (row) =>
  !scope.table || (row.keyspace === scope.keyspace && row.table === scope.table);
