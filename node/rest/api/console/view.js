// The page on screen: its panels, and when they load.

import { ApiError, isLoggedIn, isSuperuser } from "./api.js";
import { h, patch } from "./dom.js";
import { Grid } from "./grid.js";
import { endSession, openLogin } from "./login.js";
import { poll } from "./poll.js";
import { button, empty, notice, prose } from "./widgets.js";

/** @import {Content} from "./dom.js" */
/** @import {Cluster, Overview} from "./types.js" */

/**
 * @typedef {object} Heading
 * @property {string} title
 * @property {string} [note]
 * @property {HTMLElement[]} [controls]
 * @property {boolean} [headless] The title is only for screen readers.
 * @property {boolean} [isQuiet] The panel is hidden while it has no table or notice, unless it has a button to refresh it.
 * @property {boolean} [isResult] The panel is hidden while it has no content.
 * @property {string} [explains] The panel comes first if a finding of this kind led to the page.
 */

/**
 * @template D
 * @typedef {(data: D, grid: Grid) => Content} Render
 */

export class View {
  #closed = new AbortController();
  /** @type {((cluster: Cluster<Overview>) => void)[]} */
  #observers = [];
  #root;

  /** @param {HTMLElement} root @param {URLSearchParams} query @param {Cluster<Overview>} cluster */
  constructor(root, query, cluster) {
    this.#root = root;
    this.query = query;
    this.finding = query.get("finding");
    this.cluster = cluster;
    this.scope = { keyspace: query.get("keyspace") ?? "", table: query.get("table") ?? "" };
    this.signal = this.#closed.signal;
    root.replaceChildren();
  }

  close() {
    this.#closed.abort();
  }

  /** @param {Cluster<Overview>} cluster */
  update(cluster) {
    this.cluster = cluster;
    for (const observer of this.#observers) observer(cluster);
  }

  /** @param {string} text */
  title(text) {
    document.title = `${text} · ${this.cluster.cluster_name} · Messina`;
    this.#root.prepend(h("h1", {}, text));
  }

  /** Adds controls that concern all panels of the page. @param {Content[]} controls */
  toolbar(...controls) {
    this.#root.append(h("div", { class: "controls" }, ...controls));
  }

  /**
   * Adds a panel, and returns the function that gives it data.
   * @template D
   * @param {Heading} heading @param {Render<D>} render @param {HTMLElement} [status]
   * @returns {(data: D) => void}
   */
  panel({ title, note = "", controls, headless, isQuiet, isResult, explains }, render, status) {
    const heading = h(
      "div",
      { class: "heading" },
      h("h2", {}, title),
      h("p", { class: "muted" }, prose(note)),
      h("div", { class: "controls" }, controls),
    );
    const body = h("div");
    const style = isResult ? "result" : isQuiet && explains !== this.finding && "quiet";
    const section = h("section", { "aria-label": title, class: style }, !headless && heading, status, body);
    if (explains === this.finding) this.#root.querySelector("h1")?.after(section);
    else this.#root.append(section);
    /** @type {D} */
    let shown;
    const redraw = () => patch(body, render(shown, grid));
    const grid = new Grid(redraw);
    return (data) => {
      shown = data;
      redraw();
    };
  }

  /** A panel of the overview report, which is polled on every page. @param {Heading} heading @param {Render<Cluster<Overview>>} render */
  overviewPanel(heading, render) {
    const show = this.panel(heading, render);
    this.#observers.push(show);
    show(this.cluster);
  }

  /**
   * A panel that polls its data, and returns the function that reloads it at once.
   * @template D
   * @param {Heading} heading @param {() => Promise<D>} load @param {Render<D>} render
   */
  livePanel(heading, load, render) {
    const reload = this.#loadingPanel(heading, load, render);
    poll(reload, this.signal);
    return reload;
  }

  /**
   * A panel whose data does not change, and the function that draws it again.
   * @template D
   * @param {Heading} heading @param {() => Promise<D>} load @param {Render<D>} render
   * @returns {() => unknown} Reloads it at once.
   */
  staticPanel(heading, load, render) {
    /** @type {D | undefined} */
    let loaded;
    const redraw = this.#loadingPanel(heading, async () => (loaded ??= await load()), render);
    redraw();
    return redraw;
  }

  /**
   * A panel of data for superusers. With an authenticator it is not polled: each request hashes a password and is audited.
   * @template D
   * @param {Heading} heading @param {() => Promise<D>} load @param {Render<D>} render
   * @returns {() => unknown} Reloads it at once.
   */
  protectedPanel(heading, load, render) {
    if (!this.cluster.requires_login) {
      return this.livePanel(heading, load, render);
    } else if (isSuperuser()) {
      const controls = [...(heading.controls ?? []), button("Refresh", () => reload())];
      const reload = this.#loadingPanel({ ...heading, controls }, load, render);
      reload();
      return reload;
    } else {
      this.panel(heading, () =>
        empty(
          "Only superusers can see this.",
          button(isLoggedIn() ? "Log in as another role" : "Log in", () => openLogin()),
        ),
      )(null);
      return () => {};
    }
  }

  /**
   * @template D
   * @param {Heading} heading @param {() => Promise<D>} load @param {Render<D>} render
   * @returns {() => Promise<void>}
   */
  #loadingPanel(heading, load, render) {
    const status = h("div", {}, empty("Loading…"));
    const show = this.panel(heading, render, status);
    let latest = 0;
    return async () => {
      const request = ++latest;
      const superseded = () => request !== latest || this.signal.aborted;
      try {
        const data = await load();
        if (superseded()) return;
        show(data);
        patch(status);
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        if (superseded()) return;
        if (error.status === 401 && isLoggedIn()) {
          endSession();
          openLogin(error.message);
        } else {
          patch(status, notice("bad", `Cannot load this: ${error.message}`));
        }
      }
    };
  }
}
