// The last hour of samples of the cluster or of one node. The serving node keeps those of all nodes, and merges them.

import { local } from "./api.js";

/** @import {Sample} from "./types.js" */

export const HOUR_MS = 3_600_000;

export class History {
  /** By time. @type {Map<number, Sample>} */
  #samples = new Map();
  #intervalMs = 5000;
  #end = 0;
  #lateSamples = 0;
  #node;

  /** @param {string} [hostId] Default: all nodes. */
  constructor(hostId) {
    this.#node = hostId;
  }

  /** Fetches only the new samples, unless a node that was cut off has delivered older ones. */
  async load() {
    let loaded = await local("history", { node: this.#node, since: this.#end });
    if (this.#end > 0 && loaded.late_samples !== this.#lateSamples)
      loaded = await local("history", { node: this.#node });
    for (const sample of loaded.samples) this.#samples.set(sample.time, sample);
    for (const time of this.#samples.keys()) if (time < loaded.end - HOUR_MS) this.#samples.delete(time);
    [this.#intervalMs, this.#end, this.#lateSamples] = [loaded.interval_ms, loaded.end, loaded.late_samples];
  }

  /**
   * A sample for each time; it has no figures where no node ran. The span starts at the oldest sample if that is later,
   * but covers at least two minutes.
   * @param {number} spanMs
   */
  timeline(spanMs) {
    const [end, step] = [this.#end, this.#intervalMs];
    /** @type {Sample[]} */
    const points = [];
    for (let time = end - Math.floor(spanMs / step) * step; end > 0 && time <= end; time += step) {
      const sample = this.#samples.get(time);
      if (points.length > 0 || sample || time >= end - 120_000) points.push(sample ?? { time });
    }
    return points;
  }
}
