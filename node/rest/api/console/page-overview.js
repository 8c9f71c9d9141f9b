// The overview of the cluster, and of one node.

import { Graphs } from "./charts.js";
import { h } from "./dom.js";
import * as format from "./format.js";
import { numeric } from "./grid.js";
import { nodeStatus, problems, verdict } from "./health.js";
import { distinct } from "./machines.js";
import { groups, ratio, sum } from "./merge.js";
import { eventsPanel } from "./page-events.js";
import { warningsPanel } from "./page-warnings.js";
import { hotKeysPanel } from "./partitions.js";
import { badge, figures, link, muted, nodeLink, notice, prose } from "./widgets.js";

/** @import {Grid} from "./grid.js" */
/** @import {Problem} from "./health.js" */
/** @import {Cluster, Figure, Member, Overview} from "./types.js" */
/** @import {View} from "./view.js" */
/** @import {Tone} from "./widgets.js" */

/** @param {Tone} tone @param {string} text @param {string} detail */
function headline(tone, text, detail) {
  return h("div", { class: `verdict ${tone}`, role: "status" }, h("h2", {}, text), muted(detail));
}

/** Further problems with the same label are folded, so that a lost rack does not bury the others. */
const SAME_PROBLEMS_MAX = 3;

/** @param {Problem} problem */
function problemItem({ tone, label, text, remedy, href, action }) {
  return h(
    "li",
    { "data-key": label + href },
    badge(tone, label),
    h("div", {}, h("strong", {}, prose(text)), h("p", { class: "muted" }, prose(remedy))),
    href !== location.hash && link(href, action),
  );
}

/** @param {Problem[]} list */
function problemList(list) {
  const items = groups(list, ({ label }) => label).flatMap((same) => {
    const [shown, rest] = [same.slice(0, SAME_PROBLEMS_MAX), same.slice(SAME_PROBLEMS_MAX)];
    // The line that folds them would take the place of one.
    if (rest.length <= 1) return same.map(problemItem);
    const { tone, label } = rest[0];
    const summary = h("summary", {}, badge(tone, label), ` and ${rest.length} more`);
    const folded = h("details", {}, summary, h("ul", { class: "problems" }, rest.map(problemItem)));
    return [...shown.map(problemItem), h("li", { class: "folded", "data-key": label }, folded)];
  });
  return h("ul", { class: "problems" }, items);
}

/** With its memtables. @param {Member<Overview>} node */
const dataBytes = ({ report }) =>
  report?.disk_bytes == null ? null : report.disk_bytes + (report.memtable_bytes ?? 0);

/** @param {Member<Overview>[]} nodes @param {string} used @param {string} limit @param {typeof format.bytes} text */
function usage(nodes, used, limit, text) {
  const owners = distinct(nodes, limit);
  // A node reports what its own process uses, but all files on its disk.
  const part = sum(used === "disk_bytes" ? owners : nodes, ({ report }) => report?.sample?.[used]);
  const whole = sum(owners, ({ report }) => report?.sample?.[limit]);
  return [text(part), whole !== null && h("small", { class: "muted" }, ` of ${text(whole)}`)];
}

/** @param {string} figure @returns {(node: Member<Overview>) => Figure} */
const share = (figure) => (node) => ratio(node.report?.sample?.[figure] ?? null, 100);

/** @param {Member<Overview>[]} nodes */
function totals(nodes) {
  return {
    Shards: format.count(sum(nodes, ({ report }) => report?.shards)),
    "Tablet replicas": format.count(sum(nodes, ({ report }) => report?.tablets)),
    Data: format.bytes(sum(nodes, dataBytes)),
    "CPU cores": usage(nodes, "cpu_cores", "cpu_limit", format.rate),
    Memory: usage(nodes, "memory_bytes", "memory_limit", format.bytes),
    Disk: usage(nodes, "disk_bytes", "disk_limit", format.bytes),
    Connections: format.count(sum(nodes, ({ report }) => report?.connections)),
    "Hint queues": format.count(sum(nodes, ({ report }) => report?.hint_queues)),
  };
}

/** A node that lags knows only an older backup. @param {Member<Overview>[]} nodes @returns {Record<string, string>} */
function lastBackup(nodes) {
  if (!nodes.some(({ report }) => report?.backup_scheduled)) return {};
  const ages = nodes.flatMap(({ report }) => report?.backup_age_seconds ?? []);
  const backup = { "Last good backup": ages.length > 0 ? `${format.seconds(Math.min(...ages))} ago` : "None yet" };
  const checkedAt = Math.max(...nodes.map(({ report }) => report?.restore_checked_at ?? 0));
  const newest = nodes.find(({ report }) => report?.restore_checked_at === checkedAt)?.report;
  const age = newest?.restorable_age_seconds ?? null;
  return {
    ...backup,
    "Last restorable time": age === null ? "None known" : `${format.seconds(age)} ago`,
    "Last restore check": newest ? format.timeOfDay(checkedAt * 1000) : "None yet",
  };
}

/** A hold is deliberate, so it is not among the problems. @param {Cluster<Overview>} cluster */
function heldUpgrade({ nodes, leader }) {
  const upgrades = nodes.flatMap(({ report }) => report?.upgrade ?? []);
  const holds = upgrades.filter((upgrade) => upgrade.is_held);
  if (holds.length === 0) return null;
  const release = holds[0].previous_release;
  // A node that is cut off from the Raft leader may have missed the finalization.
  const isOpen =
    nodes.some((node) => node.host_id === leader && node.report) &&
    upgrades.every((upgrade) => upgrade.can_go_back || upgrade.previous_release !== release);
  const sentences = [
    `The upgrade is held by ${format.plural(holds.length, "node")}.`,
    isOpen
      ? `Every node can go back to release ${release}.`
      : `Run \`messina nodetool upgrade status\` to see whether nodes can go back to release ${release}.`,
    "When all nodes are upgraded, `messina nodetool upgrade finalize` closes the way back and enables the new features.",
  ];
  return notice("busy", prose(sentences.join(" ")));
}

/** In the words of the node that serves the console, if it has reported. @param {Cluster<Overview>} cluster */
function standby({ nodes, local }) {
  const reporting = nodes.filter(({ report }) => report?.standby);
  const status = (reporting.find((node) => node.host_id === local) ?? reporting.at(0))?.report?.standby;
  return status ? notice(status.consistent || status.tables === 0 ? "busy" : "warn", status.summary) : null;
}

/** @param {Cluster<Overview>} cluster */
function health(cluster) {
  const { tone, text } = verdict(cluster);
  const up = cluster.nodes.filter((node) => node.up).length;
  return [
    headline(tone, text, `${up} of ${format.plural(cluster.nodes.length, "node")} up`),
    figures({ ...totals(cluster.nodes), ...lastBackup(cluster.nodes) }),
    heldUpgrade(cluster),
    standby(cluster),
    problemList(problems(cluster)),
  ];
}

/** Nodes before 0.5 report no commit. @param {Overview} report */
function version(report) {
  return report.commit ? `${report.version} (${report.commit})` : report.version;
}

/** @param {Cluster<Overview>} cluster @param {Grid} grid */
function nodes(cluster, grid) {
  return grid.render(
    cluster.nodes.map((node) => ({ ...node, ...nodeStatus(node) })),
    {
      ifEmpty: "The node has not joined a cluster yet.",
      key: (node) => node.host_id,
      columns: [
        {
          title: "Node",
          value: (node) => node.address,
          cell: (node) => [nodeLink(node), " ", node.host_id === cluster.leader && badge("neutral", "Raft leader")],
        },
        { title: "Status", value: (node) => node.label, cell: (node) => badge(node.tone, node.label) },
        { title: "Data center / rack", value: (node) => `${node.data_center} / ${node.rack}` },
        numeric("Uptime", ({ report }) => report?.uptime_seconds, format.seconds),
        numeric("Tablets", ({ report }) => report?.tablets),
        numeric("Data", dataBytes, format.bytes),
        numeric("CPU", share("cpu_percent"), format.percent),
        numeric("Memory", share("memory_percent"), format.percent),
        numeric("Disk", share("disk_percent"), format.percent),
        numeric("Connections", ({ report }) => report?.connections),
        { title: "Version", value: ({ report }) => report && version(report) },
      ],
    },
  );
}

/** @param {View} view */
export function overviewPage(view) {
  view.title("Overview");
  view.overviewPanel({ title: "Health", headless: true }, health);
  const graphs = new Graphs(view);
  graphs.requestsPanel();
  view.overviewPanel({ title: "Nodes" }, nodes);
  graphs.resourcesPanel();
  eventsPanel(view);
}

/** Findings of several nodes are listed once, in the words of the first. @param {Cluster<Overview>} cluster @param {string} hostId */
function withFindingsOf(cluster, hostId) {
  const nodes = cluster.nodes.map((node) =>
    node.report && node.host_id !== hostId
      ? { ...node, report: { ...node.report, findings: [], scattered_failures: [] } }
      : node,
  );
  return { ...cluster, nodes };
}

/** @param {View} view */
export function nodePage(view) {
  const id = view.query.get("id") || view.cluster.local;
  const isShown = (/** @type {{host_id: string}} */ node) => node.host_id === id;
  view.title(`Node ${view.cluster.nodes.find(isShown)?.address ?? id}`);
  view.overviewPanel({ title: "Health", headless: true }, (cluster) => {
    const node = cluster.nodes.find(isShown);
    if (!node) return headline("neutral", "Not a member", "The node has left, or was never in this cluster.");
    const { tone, label } = nodeStatus(node);
    return [
      headline(tone, label, `${node.data_center} / ${node.rack} · host id ${id}`),
      node.report &&
        figures({
          Mode: format.words(node.report.mode),
          Uptime: format.seconds(node.report.uptime_seconds),
          ...totals([node]),
        }),
      problemList(problems(withFindingsOf(cluster, id)).filter((problem) => problem.nodes.some(isShown))),
    ];
  });
  const graphs = new Graphs(view, id);
  graphs.requestsPanel();
  graphs.resourcesPanel();
  eventsPanel(view, id);
  hotKeysPanel(view, id);
  warningsPanel(view, id);
}
