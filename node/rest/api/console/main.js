// Routing, and the frame around every page.

import { ApiError, lacksLogin, report, requireLogin } from "./api.js";
import { byId, h, patch } from "./dom.js";
import * as format from "./format.js";
import { verdict } from "./health.js";
import { endSession, openLogin, setUpLogin } from "./login.js";
import { clientsPage } from "./page-clients.js";
import { eventsPage } from "./page-events.js";
import { keyspacesPage } from "./page-keyspaces.js";
import { nodePage, overviewPage } from "./page-overview.js";
import { queryPage } from "./page-query.js";
import { apiPage, countersPage, errorsPage, limitsPage } from "./page-reference.js";
import { statementsPage } from "./page-statements.js";
import { tablePage, tablesPage } from "./page-tables.js";
import { tabletsPage } from "./page-tablets.js";
import { tasksPage } from "./page-tasks.js";
import { warningsPage } from "./page-warnings.js";
import { poll } from "./poll.js";
import { setUpTheme } from "./theme.js";
import { View } from "./view.js";
import { badge, button, empty, muted } from "./widgets.js";

/** @import {Cluster, Overview} from "./types.js" */

const ROUTES = [
  { path: "#/", page: overviewPage },
  { path: "#/node", page: nodePage, parent: "#/" },
  { path: "#/events", page: eventsPage },
  { path: "#/keyspaces", page: keyspacesPage },
  { path: "#/tables", page: tablesPage },
  { path: "#/table", page: tablePage, parent: "#/tables" },
  { path: "#/query", page: queryPage },
  { path: "#/tablets", page: tabletsPage },
  { path: "#/statements", page: statementsPage },
  { path: "#/clients", page: clientsPage },
  { path: "#/tasks", page: tasksPage },
  { path: "#/warnings", page: warningsPage },
  { path: "#/counters", page: countersPage },
  { path: "#/limits", page: limitsPage },
  { path: "#/errors", page: errorsPage },
  { path: "#/api", page: apiPage },
];

const main = byId("main");

/** Null until the node's first response, and while it waits for a login. @type {View | null} */
let view = null;

/** @param {Cluster<Overview>} cluster */
function showPage(cluster) {
  const [path, query] = location.hash.split("?");
  const route = ROUTES.find((route) => route.path === path) ?? ROUTES[0];
  for (const link of document.querySelectorAll("nav a")) {
    link.ariaCurrent = link.getAttribute("href") === (route.parent ?? route.path) ? "page" : null;
  }
  view?.close();
  view = new View(main, new URLSearchParams(query), cluster);
  route.page(view);
}

function navigate() {
  if (view) showPage(view.cluster);
  main.focus({ preventScroll: true });
  scrollTo(0, 0);
}

/** @param {Cluster<Overview>} cluster @param {HTMLElement} health */
function showHeader(cluster, health) {
  const local = cluster.nodes.find((node) => node.host_id === cluster.local);
  patch(
    byId("cluster"),
    h("strong", {}, cluster.cluster_name),
    health,
    local && muted(`as seen from ${local.address}`),
  );
  byId("session").hidden = !cluster.requires_login;
}

/** @param {ApiError} error */
function showOutage(error) {
  const cause = error.status === null ? "does not respond." : `is not ready: ${error.message.replace(/\.$/, "")}.`;
  const last = view?.cluster;
  const peers = last?.nodes.filter((node) => node.up && node.host_id !== last.local).slice(0, 3) ?? [];
  patch(
    byId("connection"),
    h("strong", {}, `The node that serves this console, ${location.host}, ${cause}`),
    last && ` The data below is from ${format.time(last.now)}.`,
    peers.length > 0 && ` Other nodes serve the console too: ${peers.map((node) => node.address).join(", ")}.`,
    " Retrying…",
  );
  if (last) showHeader(last, badge("neutral", "Unknown"));
  main.classList.add("stale");
}

/** Nothing that was shown to the former user stays. */
function showLogin() {
  view?.close();
  view = null;
  document.title = "Messina";
  patch(byId("cluster"));
  patch(byId("connection"));
  byId("session").hidden = false;
  main.classList.remove("stale");
  const logIn = button("Log in", () => openLogin());
  main.replaceChildren(h("h1", {}, "Login required"), empty("This node shows nothing without a login.", logIn));
}

function changeSession() {
  if (lacksLogin()) showLogin();
  else if (view) navigate();
  else refresh().catch(reportError);
}

async function refresh() {
  if (lacksLogin()) return;
  try {
    const cluster = await report("overview");
    if (lacksLogin()) return;
    const { tone, label } = verdict(cluster);
    showHeader(cluster, badge(tone, label));
    patch(byId("connection"));
    main.classList.remove("stale");
    if (view?.cluster.requires_login === cluster.requires_login) view.update(cluster);
    else showPage(cluster);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 401) {
      requireLogin();
      endSession();
    } else {
      showOutage(error);
    }
  }
}

setUpTheme();
setUpLogin();
addEventListener("hashchange", navigate);
addEventListener("sessionchange", changeSession);
poll(refresh);
