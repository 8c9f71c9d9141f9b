// Nodes that share a machine, whose processors, memory and disk must count only once.

import { groups } from "./merge.js";

/** @import {Member, Overview} from "./types.js" */

/** Nodes sample a shared disk at different moments. */
const TOLERANCE = 0.01;

/** Nodes that reach each other at loopback addresses are on one machine. @param {{address: string}} node */
const machine = ({ address }) => (/^(::1$|(::ffff:)?127\.)/.test(address) ? "loopback" : address);

/**
 * One node for each resource. Nodes of one machine with different limits have different disks or cgroups.
 * @param {Member<Overview>[]} nodes @param {string} limit The name of a figure.
 */
export function distinct(nodes, limit) {
  const size = (/** @type {Member<Overview>} */ node) => node.report?.sample?.[limit] ?? 0;
  return groups(nodes.filter(size), machine).flatMap((same) =>
    same.filter((node) => node === same.find((other) => Math.abs(size(other) - size(node)) <= TOLERANCE * size(node))),
  );
}

/** @param {{address: string}[]} nodes */
export const isOneMachine = (nodes) => groups(nodes, machine).length === 1;
