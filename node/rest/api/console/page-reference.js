// What the serving node tells about itself: its counters, its REST API, and the pages of the manual that it has.

import { endpoints, local, manual, queryString } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { markdown } from "./markdown.js";
import { max, sum } from "./merge.js";
import { badge, code, link, muted, prose, searchBox } from "./widgets.js";

/** @import {Counter, Endpoint, Figure} from "./types.js" */
/** @import {View} from "./view.js" */

const ALL_ROWS = 1000;

/** The console's page for each file of the manual. @type {Partial<Record<string, string>>} */
const MANUAL = { "limits.md": "limits", "compatibility.md": "limits", "errors.md": "errors" };

/** @param {HTMLInputElement} filter @param {string} text */
const matches = (filter, text) => text.toLowerCase().includes(filter.value.trim().toLowerCase());

/** @param {Counter} counter @param {Figure} value */
function reading({ name }, value) {
  if (/_bytes(_total)?$/.test(name)) return format.bytes(value);
  return Number.isInteger(value) ? format.count(value) : format.rate(value);
}

/** @param {View} view */
export function countersPage(view) {
  view.title("All counters");
  const address = view.cluster.nodes.find((node) => node.host_id === view.cluster.local)?.address;
  const filter = searchBox("Filter counters", () => reload());
  const reload = view.livePanel(
    {
      title: "Counters and gauges",
      note: `Of ${address ?? "this node"}, since it started. Those of shards are summed.`,
      controls: [filter],
    },
    () => local("counters"),
    (counters, grid) =>
      grid.render(
        counters
          .filter(({ name, description }) => matches(filter, `${name} ${description}`))
          .map((counter) => ({
            ...counter,
            total: sum(counter.values, (value) => value),
            highest: counter.scope === "shard" ? max(counter.values, (value) => value) : null,
          })),
        {
          ifEmpty: "No counter matches.",
          firstRows: ALL_ROWS,
          key: ({ name }) => name,
          columns: [
            {
              title: "Metric",
              style: "wide",
              value: ({ name }) => name,
              cell: (row) => [code(row.name), h("div", {}, muted(prose(row.description)))],
            },
            { title: "Value", style: "number", value: ({ total }) => total, cell: (row) => reading(row, row.total) },
            {
              title: "Highest shard",
              style: "number",
              value: ({ highest }) => highest,
              cell: (row) => row.highest !== null && reading(row, row.highest),
            },
          ],
        },
      ),
  );
}

/** @param {Endpoint} endpoint */
function explanation({ path, protected: isProtected, summary, parameters }) {
  return [
    h("div", {}, h("strong", {}, code(path)), " ", isProtected && badge("neutral", "Protected")),
    h("div", {}, prose(summary.charAt(0).toUpperCase() + summary.slice(1))),
    ...parameters.map(({ name, required, summary }) =>
      h("div", {}, code(name), muted(prose(`${required ? " (required)" : ""}: ${summary}`))),
    ),
  ];
}

/** @param {View} view */
export function apiPage(view) {
  view.title("REST API");
  const filter = searchBox("Filter endpoints", () => redraw());
  const note = `For example, \`curl ${location.origin}/health\`. With an authenticator, a protected endpoint needs \`-u SUPERUSER\`.`;
  const redraw = view.staticPanel(
    { title: "Endpoints", note, controls: [link("openapi.json", "OpenAPI file"), filter] },
    endpoints,
    (all, grid) =>
      grid.render(
        all.filter(({ method, path, summary }) => matches(filter, `${method} ${path} ${summary}`)),
        {
          ifEmpty: "No endpoint matches.",
          firstRows: ALL_ROWS,
          key: ({ method, path }) => method + path,
          columns: [
            {
              title: "Method",
              value: ({ method }) => method,
              cell: ({ method }) => badge(method === "GET" ? "busy" : "warn", method),
            },
            { title: "Path, purpose and parameters", style: "widest", value: ({ path }) => path, cell: explanation },
          ],
        },
      ),
  );
}

/** @param {View} view @param {"limits" | "errors"} name @param {string} title */
function manualPage(view, name, title) {
  view.title(title);
  /** Links to the rest of the manual become plain text. @param {string} target */
  const resolve = (target) => {
    const [path, section] = target.split("#");
    const file = path.replace(/.*\//, "");
    const page = path ? MANUAL[file] : name;
    return page ? `#/${page}${queryString({ section: section ?? file.replace(".md", "") })}` : null;
  };
  view.staticPanel(
    { title, headless: true },
    () => manual(name),
    (text) => {
      // The first heading repeats the title of the page.
      const blocks = markdown(text, resolve).slice(1);
      const headings = blocks.filter((block) => block.matches("h2, h3"));
      const contents = headings.map(({ dataset, textContent }) =>
        link(`#/${name}${queryString({ section: dataset.anchor })}`, textContent ?? ""),
      );
      const wanted = blocks.find(({ dataset }) => dataset.anchor === view.query.get("section"));
      requestAnimationFrame(() => wanted?.scrollIntoView());
      return h("div", { class: "manual" }, h("p", { class: "contents" }, contents), blocks);
    },
  );
}

/** @param {View} view */
export const limitsPage = (view) => manualPage(view, "limits", "Limits");

/** @param {View} view */
export const errorsPage = (view) => manualPage(view, "errors", "Error codes");
