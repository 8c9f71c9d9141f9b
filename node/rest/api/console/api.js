// Requests to the node that serves the console.

import { compareText } from "./merge.js";

/** @import {Availability, Cluster, LocalReports, QueryResult, Reports, Scope, TableName, TabletMap} from "./types.js" */
/** @typedef {Record<string, string | number | null | undefined>} Query */

/** Well above the time for which the node waits for its peers. */
const TIMEOUT_MS = 10_000;

/** Above the time that the node gives a login and a query. */
const QUERY_TIMEOUT_MS = 50_000;

/** The Authorization header. It is kept nowhere else. @type {string | null} */
let credentials = null;
let hasSuperuser = false;

/** Whether the node has refused an anonymous read, as it does with `api_require_login`. */
let isClosed = false;

/** Polls carry credentials only if they must, because the node checks them each time. */
const forPolls = () => (isClosed ? credentials : null);

export class ApiError extends Error {
  /** @param {number | null} status Null without a response. @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {Query} query */
export function queryString(query) {
  const pairs = Object.entries(query).flatMap(([name, value]) => (value ? `${name}=${encodeURIComponent(value)}` : []));
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}

/** @param {string} path @param {Query} query @param {string | null} authorization @param {RequestInit} [init] */
async function request(path, query, authorization, init) {
  // Keeps a 401 from opening the browser's own login dialog.
  const headers = new Headers({ "X-Requested-With": "console", ...init?.headers });
  if (authorization) headers.set("Authorization", authorization);
  const signal = init?.signal ?? AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`${path}${queryString(query)}`, { ...init, headers, signal, cache: "no-store" }).catch(
    () => {
      throw new ApiError(null, "The node does not respond.");
    },
  );
  if (response.ok) return response;
  const body = await response.json().catch(() => null);
  throw body?.message ? new ApiError(response.status, body.message) : unreadable(response);
}

/** @param {Response} response */
const unreadable = ({ status }) => new ApiError(status, `Unreadable response with HTTP status ${status}.`);

/** @param {Response} response */
const json = (response) => response.json().catch(() => Promise.reject(unreadable(response)));

/** @param {string} path @param {Query} query @param {string | null} authorization */
const get = (path, query, authorization) => request(`messina/${path}`, query, authorization).then(json);

const OPEN_REPORTS = ["overview", "tables", "tasks"];

/**
 * One report from every node. The nodes are sorted by data center and address.
 * @template {keyof Reports} N
 * @param {N} name @param {Query} query
 */
export async function report(name, query = {}) {
  /** @type {Cluster<Reports[N]>} */
  const cluster = await get(`cluster/${name}`, query, OPEN_REPORTS.includes(name) ? forPolls() : credentials);
  // An empty list would claim that there is nothing to show. The overview still tells which nodes are up.
  if (name !== "overview" && !cluster.nodes.some((node) => node.report))
    throw new ApiError(null, "No node sent a report.");
  cluster.nodes.sort((a, b) => compareText(a.data_center, b.data_center) || compareText(a.address, b.address));
  return cluster;
}

/**
 * What the node that serves the console knows by itself.
 * @template {keyof LocalReports} N
 * @param {N} name @param {Query} query @returns {Promise<LocalReports[N]>}
 */
export function local(name, query = {}) {
  return get(name, query, ["history", "counters"].includes(name) ? forPolls() : credentials);
}

/** @returns {Promise<import("./types.js").Endpoint[]>} */
export const endpoints = () => request("api-doc/", {}, null).then(json);

/** A page of the manual, as Markdown. @param {"limits" | "errors"} name */
export async function manual(name) {
  const response = await request(name, {}, null);
  return response.text().catch(() => Promise.reject(unreadable(response)));
}

/** @param {Scope} scope */
export async function tablets(scope) {
  /** @type {TabletMap} */
  const map = await get("tablets", scope, forPolls());
  map.nodes.sort((a, b) => compareText(a.address, b.address));
  return map;
}

/** As the node that serves the console sees it. @param {Query} query @returns {Promise<Availability>} */
export const availability = (query) => get("availability", query, forPolls());

/**
 * @param {{statement: string, consistency: string}} query @param {AbortSignal} abandoned
 * @returns {Promise<QueryResult>}
 */
export function runQuery(query, abandoned) {
  return request("messina/query", {}, credentials, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(query),
    signal: AbortSignal.any([abandoned, AbortSignal.timeout(QUERY_TIMEOUT_MS)]),
  }).then(json);
}

/** @param {TableName} name @returns {Promise<{cql: string, brief: string, indexes: string[]}>} */
export function schema({ keyspace, table }) {
  return get(`schema/${encodeURIComponent(keyspace)}/${encodeURIComponent(table)}`, {}, credentials);
}

/**
 * Keeps the credentials if the node accepts them.
 * @param {string} role Empty if `secret` is a token.
 * @param {string} secret
 */
export async function logIn(role, secret) {
  const utf8 = String.fromCharCode(...new TextEncoder().encode(role ? `${role}:${secret}` : secret));
  const header = role ? `Basic ${btoa(utf8)}` : `Bearer ${utf8}`;
  hasSuperuser = (await get("login", {}, header)).is_superuser;
  credentials = header;
}

export function logOut() {
  credentials = null;
}

export function requireLogin() {
  isClosed = true;
}

export const lacksLogin = () => isClosed && credentials === null;
export const isLoggedIn = () => credentials !== null;
export const isSuperuser = () => isLoggedIn() && hasSuperuser;
