// The last hour of every node's samples. It outlasts page changes, so that only new samples are fetched.

import { report } from "./api.js";
import { max } from "./merge.js";

/** @import {Sample} from "./types.js" */

export const HOUR_MS = 3_600_000;

/** By host id, then by time. A node's past stays when it goes down. @type {Map<string, Map<number, Sample>>} */
const samples = new Map();
/** The host ids in the last response. @type {Set<string>} */
let reporting = new Set();
let intervalMs = 5000;
let end = 0;

export async function loadHistory() {
  // With an overlap, for nodes whose clocks are behind.
  let cluster = await report("history", { since: Math.max(0, end - 3 * intervalMs) });
  // A node that was cut off has older samples that we lack.
  if (end > 0 && cluster.nodes.some((node) => node.report && !reporting.has(node.host_id))) {
    cluster = await report("history");
  }
  reporting = new Set();
  for (const { host_id, report } of cluster.nodes) {
    if (!report) continue;
    const byTime = samples.get(host_id) ?? new Map();
    for (const sample of report.samples) byTime.set(sample.time, sample);
    samples.set(host_id, byTime);
    reporting.add(host_id);
    intervalMs = report.interval_ms;
  }
  for (const byTime of samples.values()) {
    for (const time of byTime.keys()) if (time < cluster.now - HOUR_MS) byTime.delete(time);
  }
  // Until every node has the newest sample, its sum would look like a drop in throughput.
  const newest = max(cluster.nodes, (node) => node.report?.samples.at(-1)?.time) ?? 0;
  const now = Math.floor(cluster.now / intervalMs) * intervalMs;
  end = Math.max(now - 2 * intervalMs, Math.min(now, newest));
  if (![...reporting].every((host) => samples.get(host)?.has(end))) end -= intervalMs;
  return cluster;
}

/**
 * The samples at each time. The span starts at the oldest sample if that is later, but covers at least two minutes.
 * @param {number} spanMs
 * @param {string} [hostId] Default: all nodes.
 */
export function timeline(spanMs, hostId) {
  const nodes = [...samples].filter(([host]) => !hostId || host === hostId);
  const points = [];
  for (let time = end - Math.floor(spanMs / intervalMs) * intervalMs; time <= end; time += intervalMs) {
    const found = nodes.flatMap(([, byTime]) => byTime.get(time) ?? []);
    if (points.length > 0 || found.length > 0 || time >= end - 120_000) points.push({ time, samples: found });
  }
  return points;
}
