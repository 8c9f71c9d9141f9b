// Where tablets are, and which are moving.

import { report, tablets } from "./api.js";
import { h, svg } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { max, ratio, sum } from "./merge.js";
import { obstacles } from "./page-tasks.js";
import { badge, code, link, muted, nodeLink, pageUrl } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Replica, TabletMap} from "./types.js" */
/** @import {View} from "./view.js" */
/** @typedef {TabletMap["nodes"][number]} MapNode */

/** Above this, gaps between tablets would be thinner than a pixel. */
const SEPARATED_TABLETS = 256;

/** @param {TabletMap} map @param {Replica} replica */
function replicaName(map, { host_id, shard }) {
  return `${map.nodes.find((node) => node.host_id === host_id)?.address ?? host_id} shard ${shard}`;
}

/** The replicas that only `replicas` has. @param {Replica[]} replicas @param {Replica[]} others */
function except(replicas, others) {
  return replicas.filter((one) => !others.some((other) => other.host_id === one.host_id && other.shard === one.shard));
}

/** @param {TabletMap} map @param {Grid} grid */
function moves(map, grid) {
  const names = (/** @type {Replica[]} */ replicas) =>
    replicas.map((replica) => h("div", {}, replicaName(map, replica)));
  return grid.render(map.moves, {
    ifEmpty: "No tablet is moving.",
    descendingBy: "Idle for",
    key: (move) => `${format.tableName(move)} ${move.last_token}`,
    columns: [
      {
        title: "Table and last token",
        value: format.tableName,
        cell: (move) => [
          link(pageUrl("tablets", move), format.tableName(move)),
          h("div", { class: "muted" }, move.last_token),
        ],
      },
      { title: "Status", cell: (move) => (move.stalled ? badge("bad", "Stalled") : badge("busy", "Moving")) },
      { title: "Kind", value: (move) => move.kind },
      { title: "Stage", value: (move) => move.stage },
      { title: "From", cell: (move) => names(except(move.from, move.to)) },
      { title: "To", cell: (move) => names(except(move.to, move.from)) },
      numeric("Idle for", (move) => move.idle_seconds, format.seconds),
    ],
  });
}

/** @param {TabletMap} map @param {(node: MapNode) => Element} draw */
function byNode(map, draw) {
  const rows = map.nodes.flatMap((node) => [
    h(
      "div",
      {},
      nodeLink(node),
      " ",
      !node.up && badge("bad", "Down"),
      h("p", { class: "muted" }, format.plural(sum(node.shards, Number) ?? 0, "replica")),
    ),
    draw(node),
  ]);
  return h("div", { class: "map" }, rows);
}

/** @param {TabletMap} map */
function shards(map) {
  const fullest = max(
    map.nodes.flatMap((node) => node.shards),
    Number,
  );
  const leaving = map.moves.flatMap((move) => except(move.from, move.to));
  const arriving = map.moves.flatMap((move) => except(move.to, move.from));
  return byNode(map, (node) => {
    const cells = node.shards.map((replicas, shard) => {
      const here = (/** @type {Replica} */ replica) => replica.host_id === node.host_id && replica.shard === shard;
      const [outgoing, incoming] = [leaving.filter(here).length, arriving.filter(here).length];
      return h(
        "li",
        { class: outgoing + incoming > 0 && "moving" },
        h("p", {}, muted(`Shard ${shard}`), h("strong", {}, format.count(replicas))),
        h("progress", { value: ratio(replicas, fullest) ?? 0, "aria-hidden": "true" }),
        outgoing > 0 && h("p", {}, `${outgoing} leaving`),
        incoming > 0 && h("p", {}, `${incoming} arriving`),
      );
    });
    return h("ul", { class: "shards" }, cells);
  });
}

/** One path for each color, since a table may have 16,384 tablets. @param {TabletMap} map @param {MapNode} node */
function lanes(map, node) {
  const all = map.tablets ?? [];
  const moving = new Map(map.moves.map((move) => [move.last_token, move.to]));
  const width = all.length > SEPARATED_TABLETS ? 1 : 1 - Math.min(0.25, all.length / 400);
  const paths = { settled: "", moving: "" };
  all.forEach(({ last_token, replicas }, index) => {
    const targets = moving.get(last_token);
    for (const { host_id, shard } of [...replicas, ...(targets ?? [])]) {
      if (host_id === node.host_id) paths[targets ? "moving" : "settled"] += `M${index} ${shard}h${width}v1H${index}z`;
    }
  });
  return svg(
    "svg",
    {
      class: "ranges",
      viewBox: `0 0 ${all.length} ${node.shards.length}`,
      preserveAspectRatio: "none",
      "aria-hidden": "true",
    },
    svg("path", { class: node.up ? "busy" : "neutral", d: paths.settled }),
    svg("path", { class: "warn", d: paths.moving }),
  );
}

/** @param {TabletMap} map @param {Grid} grid */
function tokenRanges(map, grid) {
  return [
    byNode(map, (node) => lanes(map, node)),
    grid.render(map.tablets ?? [], {
      ifEmpty: "The table has no tablets.",
      firstRows: 8,
      columns: [
        { title: "Last token", cell: (tablet) => code(tablet.last_token) },
        { title: "Replicas", cell: (tablet) => tablet.replicas.map((replica) => replicaName(map, replica)).join(", ") },
      ],
    }),
  ];
}

/** @param {View} view */
export function tabletsPage(view) {
  const { scope } = view;
  view.title(scope.table ? `Tablets of ${format.tableName(scope)}` : "Tablets");
  const load = async () => {
    const map = await tablets(scope);
    showShards(map);
    showRanges?.(map);
    return { map, tasks: map.moves.some((move) => move.stalled) ? await report("tasks") : null };
  };
  view.livePanel({ title: "Moves" }, load, ({ map, tasks }, grid) => [
    ...(tasks ? obstacles(tasks) : []),
    moves(map, grid),
  ]);
  const showShards = view.panel(
    { title: "Replicas by shard", note: scope.table ? "" : "Of all tables. A table's page links to its token ranges." },
    shards,
  );
  const note = "Tokens ascend to the right, with a lane for each shard. Moving tablets are amber.";
  const showRanges = scope.table ? view.panel({ title: "Token ranges", note }, tokenRanges) : null;
}
