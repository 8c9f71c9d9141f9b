// The keyspaces of users, their replication, and which losses it survives.

import { local } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { badge, empty, link, muted, pageUrl, searchBox } from "./widgets.js";

/** @import {Factor, Keyspace} from "./types.js" */
/** @import {View} from "./view.js" */

const LISTED_KEYSPACES = 1000;

/** @param {Factor} factor */
const factorText = ({ data_center, factor }) => (data_center === null ? `${factor}` : `${data_center}: ${factor}`);

/** @param {Keyspace} keyspace */
function replication({ factors, pending_factors }) {
  return [
    ...factors.map((one) =>
      h(
        "div",
        {},
        factorText(one),
        " ",
        one.factor > one.nodes && badge("warn", `only ${format.plural(one.nodes, "node")}`),
      ),
    ),
    pending_factors && badge("busy", `Changing to ${pending_factors.map(factorText).join(", ")}`),
  ];
}

/** The copies of each row that the nodes can hold. @param {Keyspace} keyspace */
const copies = ({ factors }) => factors.reduce((all, { factor, nodes }) => all + Math.min(factor, nodes), 0);

/** How many of them QUORUM can do without; it counts against the whole factor. @param {Keyspace} keyspace */
function spare(keyspace) {
  const wanted = keyspace.factors.reduce((all, { factor }) => all + factor, 0);
  return copies(keyspace) - (Math.floor(wanted / 2) + 1);
}

/** @param {Keyspace} keyspace */
function tolerance(keyspace) {
  const nodes = spare(keyspace);
  if (nodes < 0) return badge("bad", "Too few nodes for QUORUM");
  if (nodes > 0) return format.count(nodes);
  return [badge("warn", "None"), copies(keyspace) === 1 && muted(" Each row has one copy")];
}

/** @param {Keyspace} keyspace */
function consistency({ is_strongly_consistent, strongly_consistent_tables: strong }) {
  if (is_strongly_consistent) return "Strong (Raft)";
  return strong > 0 ? `Eventual; strong in ${format.plural(strong, "table")}` : "Eventual";
}

/** @param {View} view */
export function keyspacesPage(view) {
  view.title("Keyspaces");
  const filter = searchBox("Filter by name", () => reload());
  const reload = view.protectedPanel(
    { title: "User keyspaces", note: "`ALTER KEYSPACE` changes the replication.", controls: [filter] },
    () => local("keyspaces", { filter: filter.value.trim(), limit: LISTED_KEYSPACES }),
    ({ total, keyspaces }, grid) => [
      total > keyspaces.length &&
        empty(`The first ${format.count(keyspaces.length)} of ${format.count(total)}. Filter to find the others.`),
      grid.render(keyspaces, {
        ifEmpty: filter.value ? "No keyspace matches." : "There are no user keyspaces yet.",
        key: ({ name }) => name,
        columns: [
          {
            title: "Keyspace",
            value: ({ name }) => name,
            cell: ({ name }) => link(pageUrl("tables", { keyspace: name }), name),
          },
          { title: "Replication factor", value: copies, cell: replication },
          { title: "Nodes that QUORUM can lose", value: spare, cell: tolerance },
          { title: "Strategy", value: ({ strategy }) => strategy },
          { title: "Consistency", value: consistency },
          numeric("Tables", ({ tables }) => tables),
          {
            ...numeric("Tablets", (/** @type {Keyspace} */ row) => row.tablets),
            cell: (row) => (row.uses_vnodes ? "vnodes" : format.count(row.tablets)),
          },
        ],
      }),
    ],
  );
}
