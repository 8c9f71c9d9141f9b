// The small pieces that pages share.

import { queryString } from "./api.js";
import { h } from "./dom.js";
import { tableName } from "./format.js";
import { groups } from "./merge.js";

/** @import {Content} from "./dom.js" */
/** @import {Cluster, Figure, Host, Scope} from "./types.js" */
/** @typedef {"good" | "warn" | "bad" | "busy" | "neutral"} Tone */

/** @param {string} page @param {Scope} scope @param {string} [finding] The kind whose cause the page puts first. */
export const pageUrl = (page, { keyspace, table }, finding) => `#/${page}${queryString({ keyspace, table, finding })}`;

/** @param {{host_id: string}} node */
export const nodeUrl = (node) => `#/node${queryString({ id: node.host_id })}`;

/** @param {string} href @param {string} text */
export const link = (href, text) => h("a", { href }, text);

/** @param {Host} node */
export const nodeLink = (node) => link(nodeUrl(node), node.address);

/** @param {Scope} scope */
export const tableLink = (scope) => (scope.table ? link(pageUrl("table", scope), tableName(scope)) : scope.keyspace);

/** @param {Tone} tone @param {string} text */
export const badge = (tone, text) => h("span", { class: `badge ${tone}` }, text);

/** @param {Tone} tone @param {Content} content */
export const notice = (tone, content) => h("p", { class: `notice ${tone}` }, content);

/** @param {Content[]} content */
export const empty = (...content) => h("p", { class: "empty" }, ...content);

/** @param {Content} content */
export const muted = (content) => h("span", { class: "muted" }, content);

/** @param {string} text */
export const code = (text) => h("code", {}, text);

/** A statement, which scrolls if it is long. @param {string} text */
export const statementText = (text) => h("code", { class: "statement" }, text);

/** The message of an error response, with its code as a link to the explanation. @param {string} message */
export function errorMessage(message) {
  const [, text = message, section] = message.match(/^([^]*)\[errors#([a-z-]+)\]$/) ?? [];
  const explanation = section && link(`#/errors${queryString({ section })}`, `[errors#${section}]`);
  return h("p", { class: "bad-text" }, text, explanation);
}

/** @param {string} text A sentence with commands in backticks. */
export const prose = (text) => text.split("`").map((part, index) => (index % 2 ? code(part) : part));

/** @param {Figure} share @param {string} text */
export function bar(share, text) {
  return h("span", { class: "bar" }, text, h("progress", { value: share ?? 0, "aria-hidden": "true" }));
}

/** @param {string} text @param {() => void} onclick @param {string} [style] */
export function button(text, onclick, style) {
  return Object.assign(h("button", { type: "button", class: style }, text), { onclick });
}

/** @param {string} label @param {[string | number, string][]} options Values and their texts. */
export function select(label, options) {
  return h(
    "select",
    { "aria-label": label },
    options.map(([value, text]) => h("option", { value }, text)),
  );
}

const TYPING_PAUSE_MS = 150;

/** @param {string} label @param {() => unknown} onpause Called when the user stops typing. */
export function searchBox(label, onpause) {
  const input = h("input", { type: "search", placeholder: label, "aria-label": label });
  let typing = 0;
  input.oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(onpause, TYPING_PAUSE_MS);
  };
  return input;
}

/** @param {Record<string, Content>} values By label. */
export function figures(values) {
  const items = Object.entries(values).map(([label, value]) => h("div", {}, h("dt", {}, label), h("dd", {}, value)));
  return h("dl", { class: "figures" }, items);
}

const NAMED_NODES_MAX = 5;

/** Names the nodes that a merged figure lacks. @param {Cluster<unknown>} cluster */
export function missingNodes(cluster) {
  const silent = cluster.nodes.filter((node) => !node.report);
  const missing = groups(silent, (node) => node.error).map((same) => {
    const named = same.slice(0, NAMED_NODES_MAX).map((node) => node.address);
    const rest = same.length > named.length ? ` and ${same.length - named.length} more` : "";
    return `${named.join(", ")}${rest} (${same[0].error})`;
  });
  return missing.length > 0 && notice("warn", `No data from ${missing.join(", ")}.`);
}
