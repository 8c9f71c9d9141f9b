// A sortable HTML table that shows its rows in batches.

import { h } from "./dom.js";
import * as format from "./format.js";
import { compareText } from "./merge.js";
import { button, empty } from "./widgets.js";

/** @import {Content} from "./dom.js" */
/** @import {Figure} from "./types.js" */

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {string} [detail] A second line of the header.
 * @property {(row: T) => string | Figure | undefined} [value] The sort key, and the text unless there is `cell`.
 * @property {(row: T) => Content} [cell]
 * @property {"number" | "wide" | "widest" | "value"} [style]
 */

/** @typedef {{title: string, descending: boolean}} Order */

/**
 * @template T
 * @param {string} title @param {(row: T) => Figure | undefined} value
 * @returns {Column<T>}
 */
export function numeric(title, value, text = format.count) {
  return { title, value, cell: (row) => text(value(row)), style: "number" };
}

/** @template T @param {T[]} rows @param {Column<T>[]} columns @param {Order | null} order */
function sorted(rows, columns, order) {
  const value = columns.find((column) => column.title === order?.title)?.value;
  if (!value) return rows;
  return rows.toSorted((left, right) => {
    const [a, b] = [value(left), value(right)];
    if (a == null || b == null) return Number(a == null) - Number(b == null);
    const ascending = typeof a === "number" && typeof b === "number" ? a - b : compareText(String(a), String(b));
    return order?.descending ? -ascending : ascending;
  });
}

/** Holds what the user chose, so that it outlasts new data. */
export class Grid {
  /** @type {Order | null} */
  #order = null;
  #batches = 1;
  #redraw;

  /** @param {() => void} redraw */
  constructor(redraw) {
    this.#redraw = redraw;
  }

  /**
   * @template T
   * @param {T[]} rows
   * @param {{columns: Column<NoInfer<T>>[], ifEmpty: string, descendingBy?: string, firstRows?: number,
   *   key?: (row: T) => string}} layout
   */
  render(rows, { columns, ifEmpty, descendingBy, firstRows = 25, key }) {
    if (rows.length === 0) return empty(ifEmpty);
    const order = this.#order ?? (descendingBy ? { title: descendingBy, descending: true } : null);
    const shown = sorted(rows, columns, order).slice(0, this.#batches * firstRows);
    const cells = (/** @type {T} */ row) =>
      columns.map(({ style, cell, value }) =>
        h("td", { class: style }, cell ? cell(row) : String(value?.(row) ?? format.UNKNOWN)),
      );
    const head = h(
      "tr",
      {},
      columns.map((column) => this.#header(column, order)),
    );
    const body = shown.map((row) => h("tr", { "data-key": key?.(row) }, cells(row)));
    const showMore = () => {
      this.#batches *= 4;
      this.#redraw();
    };
    return h(
      "div",
      { class: "grid" },
      h("table", {}, h("thead", {}, head), h("tbody", {}, body)),
      shown.length < rows.length && button(`Show more of ${format.count(rows.length)}`, showMore, "more"),
    );
  }

  /** @template T @param {Column<T>} column @param {Order | null} order */
  #header({ title, detail, style, value }, order) {
    const active = order?.title === title;
    const sort = () => {
      this.#order = { title, descending: active ? !order.descending : style === "number" };
      this.#redraw();
    };
    const direction = active && (order.descending ? "descending" : "ascending");
    return h(
      "th",
      { scope: "col", class: style, "aria-sort": direction },
      value ? button(title, sort) : title,
      detail && h("small", { class: "muted" }, detail),
    );
  }
}
