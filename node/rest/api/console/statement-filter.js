// The search and the time range that all panels of the Statements page obey.

import { h } from "./dom.js";
import { within } from "./merge.js";
import { link, select } from "./widgets.js";

/** @import {Scope} from "./types.js" */
/** @import {View} from "./view.js" */

const TYPING_PAUSE_MS = 300;
const MINUTE_MS = 60_000;

/** All nodes together send about so many rows, and each at most 100. */
const CLUSTER_ROWS = 3000;

export class StatementFilter {
  #search = h("input", { type: "search", placeholder: "Search", "aria-label": "Search", maxlength: 128 });
  #range = select("Time range", [
    [0, "Since each node started"],
    [60, "Last hour"],
    [15, "Last 15 minutes"],
    [5, "Last 5 minutes"],
    [1, "Last minute"],
  ]);
  #system = h("input", { type: "checkbox" });
  /** @type {(() => void)[]} */
  #reloads = [];
  #view;

  /** Adds the controls to the page. @param {View} view */
  constructor(view) {
    this.#view = view;
    this.#search.value = view.query.get("search") ?? "";
    // A finding is about the last minutes, which old executions would hide.
    if (view.finding === "failing_statement" || view.finding === "full_scan") this.#range.value = "5";
    const reload = () => this.#reloads.forEach((reload) => reload());
    let typing = 0;
    this.#search.oninput = () => {
      clearTimeout(typing);
      typing = setTimeout(reload, TYPING_PAUSE_MS);
    };
    this.#range.onchange = this.#system.onchange = reload;
    const system = h("label", {}, this.#system, " System tables");
    view.toolbar(this.#search, this.#range, system, view.scope.table && link("#/statements", "All tables"));
  }

  /** @param {() => void} reload Called when the filter changes. */
  observe(reload) {
    this.#reloads.push(reload);
  }

  get text() {
    return this.#search.value.trim();
  }

  /** In milliseconds since the epoch; 0 for all time. */
  get since() {
    const minutes = Number(this.#range.value);
    return minutes && this.#view.cluster.now - minutes * MINUTE_MS;
  }

  get showsSystemTables() {
    return this.#system.checked;
  }

  get isNarrowed() {
    return Boolean(this.text || this.since);
  }

  /** The parameters with which the nodes filter. */
  get query() {
    const limit = Math.min(100, Math.ceil(CLUSTER_ROWS / this.#view.cluster.nodes.length));
    return { ...this.#view.scope, filter: this.text, since: this.since, limit };
  }

  /** For the rows that a node has not filtered. @param {Scope & {text: string}} row */
  includes = (row) =>
    within(this.#view.scope)(row) &&
    [row.text, `${row.keyspace}.${row.table}`].some((text) => text.toLowerCase().includes(this.text.toLowerCase()));
}
