// What has happened in the cluster: statements that changed it, restarts, and changes of its nodes.

import { local } from "./api.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { badge, code, empty, link, nodeUrl, searchBox } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Event, LocalReports} from "./types.js" */
/** @import {View} from "./view.js" */
/** @import {Tone} from "./widgets.js" */

const RECENT_EVENTS = 8;
const LISTED_EVENTS = 1000;

/** The kinds whose text is CQL. */
const STATEMENTS = ["schema", "truncate", "access"];

/** By kind; the others are neutral. @type {Partial<Record<string, Tone>>} */
const TONES = {
  down: "bad",
  up: "good",
  start: "busy",
  join: "busy",
  restore: "busy",
  restart: "warn",
  truncate: "warn",
  decommission: "warn",
  removal: "warn",
  replacement: "warn",
  exclusion: "warn",
  recovery: "warn",
};

/** @param {Event} event @param {string} [shownHost] */
function description({ kind, text, node }, shownHost) {
  if (STATEMENTS.includes(kind))
    return code(text.trim().replace(/\s*\n\s*/g, (blank) => (/--|\/\//.test(text) ? blank : " ")));
  return node && node !== shownHost ? h("a", { href: nodeUrl({ host_id: node }), class: "plain" }, text) : text;
}

/** @param {LocalReports["events"]} list @param {Grid} grid @param {string} [shownHost] */
function table({ events }, grid, shownHost) {
  return grid.render(events, {
    ifEmpty: "No event matches.",
    firstRows: 50,
    key: (event) => `${event.time} ${event.kind} ${event.id}`,
    columns: [
      { title: "Time", value: (event) => event.time, cell: (event) => format.time(event.time) },
      {
        title: "Kind",
        value: (event) => event.kind,
        cell: ({ kind, is_failure }) => badge(is_failure ? "bad" : (TONES[kind] ?? "neutral"), format.words(kind)),
      },
      { title: "Event", style: "widest", cell: (event) => description(event, shownHost) },
    ],
  });
}

/** @param {View} view @param {string} [hostId] Default: all events. */
export function eventsPanel(view, hostId) {
  view.protectedPanel(
    { title: "Recent events", controls: [link("#/events", "All events")] },
    () => local("events", { node: hostId, limit: RECENT_EVENTS }),
    (list, grid) => table(list, grid, hostId),
  );
}

/** @param {View} view */
export function eventsPage(view) {
  view.title("Events");
  const filter = searchBox("Filter by kind or text", () => reload());
  const reload = view.protectedPanel(
    { title: "Cluster events", note: "The latest 200 of each kind, as this node has seen them.", controls: [filter] },
    () => local("events", { filter: filter.value.trim(), limit: LISTED_EVENTS }),
    (list, grid) => [
      list.total > list.events.length &&
        empty(
          `The latest ${format.count(list.events.length)} of ${format.count(list.total)}. Filter to find the others.`,
        ),
      table(list, grid),
    ],
  );
}
