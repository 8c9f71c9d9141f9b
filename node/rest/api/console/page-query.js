// Runs a SELECT, and shows its rows and its plan. A statement in the URL only fills the editor.

import { ApiError, isLoggedIn, runQuery } from "./api.js";
import { h, patch } from "./dom.js";
import * as format from "./format.js";
import { endSession, openLogin } from "./login.js";
import { button, code, empty, errorMessage, muted, notice, select } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {QueryCell, QueryResult} from "./types.js" */
/** @import {View} from "./view.js" */

const LEVELS = ["LOCAL_QUORUM", "LOCAL_ONE", "ONE", "QUORUM", "ALL"];

/** By `truncated_by`. @type {Partial<Record<string, string>>} */
const TRUNCATED = {
  rows: "The query has more rows than the console shows.",
  bytes: "The next row would exceed the size that the console shows.",
  time: "The query reached the console's time limit, and may have more rows.",
  schema_change: "The table's columns changed during the query.",
};

/** What was typed outlasts a login and a visit to another page, but not a logout. */
let draft = { url: "", statement: "", consistency: LEVELS[0] };

addEventListener("sessionchange", () => {
  if (!isLoggedIn()) draft = { ...draft, url: "", statement: "" };
});

/** Null and the empty text differ in style from any value. @param {QueryCell} value */
function cell(value) {
  if (value === null) return h("i", { class: "absent" }, "null");
  if (value === "") return h("i", { class: "absent" }, "empty");
  if (typeof value === "string") return code(value);
  return [code(value.prefix), h("i", { class: "absent" }, `truncated; ${format.bytes(value.bytes)} in all`)];
}

/** The columns do not sort, because that would order only the rows that were read. @param {QueryResult} result @param {Grid} grid */
function rows(result, grid) {
  const cause = result.truncated_by && (TRUNCATED[result.truncated_by] ?? "");
  const advice = "Narrow the query, or read everything with ";
  return [
    cause !== null && notice("warn", [`The result is truncated. ${cause} ${advice}`, code("messina cql"), "."]),
    result.rows.length > 0 && empty(format.plural(result.rows.length, "row")),
    grid.render(result.rows, {
      ifEmpty: "No rows.",
      firstRows: 100,
      columns: result.columns.map(({ name, type }, index) => ({
        title: name,
        detail: type,
        style: /** @type {const} */ ("value"),
        cell: (/** @type {QueryCell[]} */ row) => cell(row[index]),
      })),
    }),
  ];
}

/** @param {View} view */
function editorFor(view) {
  const given = view.query.get("statement");
  if (given !== null && draft.url !== location.hash) draft = { ...draft, url: location.hash, statement: given };
  const editor = h("textarea", {
    "aria-label": "Statement",
    placeholder: "SELECT * FROM keyspace.table LIMIT 100",
    rows: 4,
    spellcheck: "false",
    autocapitalize: "off",
  });
  editor.value = draft.statement;
  editor.oninput = () => (draft.statement = editor.value);
  const level = select(
    "Consistency level",
    LEVELS.map((name) => [name, name]),
  );
  level.value = draft.consistency;
  level.onchange = () => (draft.consistency = level.value);
  return { editor, level };
}

/** @param {View} view */
export function queryPage(view) {
  view.title("Query");
  const { editor, level } = editorFor(view);
  const status = h("div", { role: "status" });
  const buttons = [button("Run", () => run(false), "primary"), button("Explain", () => run(true))];
  const form = h(
    "div",
    { class: "editor" },
    editor,
    h("div", { class: "controls" }, buttons, level, muted("Ctrl+Enter runs it.")),
    status,
  );
  const note = view.cluster.requires_login
    ? "One `SELECT` from `keyspace.table`, with your own permissions and masks. It changes nothing."
    : "One `SELECT` from `keyspace.table`. It changes nothing.";
  view.panel({ title: "Editor", note }, () => form)(null);
  const showRows = view.panel(
    { title: "Rows", isResult: true },
    (/** @type {QueryResult | null} */ result, grid) => result?.columns[0] && rows(result, grid),
  );
  const showPlan = view.panel(
    { title: "Plan", isResult: true },
    (/** @type {QueryResult | null} */ result) => result?.plan[0] && h("pre", {}, result.plan.join("\n")),
  );

  /** @param {boolean} isPlanOnly */
  async function run(isPlanOnly) {
    if (buttons[0].disabled || !editor.value.trim()) return editor.focus();
    if (view.cluster.requires_login && !isLoggedIn()) return openLogin("Log in to run a query.");
    const statement = isPlanOnly ? editor.value.replace(/^(\s*EXPLAIN(\s+ANALYZE)?\s)?/i, "EXPLAIN ") : editor.value;
    for (const show of [showRows, showPlan]) show(null);
    for (const one of buttons) one.disabled = true;
    patch(status, muted("Running…"));
    try {
      const result = await runQuery({ statement, consistency: level.value }, view.signal);
      for (const show of [showRows, showPlan]) show(result);
      patch(
        status,
        result.warnings.map((text) => notice("warn", text)),
      );
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (view.signal.aborted) return;
      patch(status, errorMessage(error.message));
      if (error.status === 401) {
        endSession();
        openLogin(error.message);
      }
    } finally {
      for (const one of buttons) one.disabled = false;
    }
  }

  editor.onkeydown = (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    run(false);
  };
}
