// Shows the Markdown of the manual's pages: headings, paragraphs, lists, tables, code and links.
// A library would hand its result to the browser as markup, which the console never does.

import { h } from "./dom.js";
import { code } from "./widgets.js";

/** @import {Child} from "./dom.js" */
/** @typedef {(target: string) => string | null} Resolve Gives a link its address, or null if it is to be plain text. */

const INLINE = /(`+)(.+?)\1|\[((?:`[^`]*`|[^\]`])+)\]\(([^)\s]+)\)|\*\*(.+?)\*\*|\*(\w[^*`]*)\*/g;
const BLOCK = /^```.*\n([^]*?)^```|^(#+) (.*)|(?:^\|.*\n?)+|(?:^- .*\n?(?: +.*\n?)*)+|^.+(?:\n(?![#|]|- |```).+)*/gm;

/** The anchor of a heading, as on GitHub. @param {string} heading */
const anchor = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, "")
    .replaceAll(" ", "-");

/** @param {string} text @param {Resolve} resolve @returns {Child[]} */
function inline(text, resolve) {
  const parts = [];
  let end = 0;
  for (const match of text.matchAll(INLINE)) {
    const [all, , literal, label, target, strong, emphasis] = match;
    parts.push(text.slice(end, match.index));
    end = match.index + all.length;
    if (literal) parts.push(code(literal));
    else if (label) parts.push(h(resolve(target) ? "a" : "span", { href: resolve(target) }, inline(label, resolve)));
    else parts.push(h(strong ? "strong" : "em", {}, inline(strong ?? emphasis, resolve)));
  }
  return [...parts, text.slice(end)];
}

/** @param {string} text @param {Resolve} resolve */
function table(text, resolve) {
  /** @param {string} line @param {"th" | "td"} tag */
  const row = (line, tag) => {
    const cells = line.split(/(?<!\\)\|/).slice(1, -1);
    return h(
      "tr",
      {},
      cells.map((cell) => h(tag, {}, inline(cell.trim().replaceAll("\\|", "|"), resolve))),
    );
  };
  const [head, , ...body] = text.trim().split("\n");
  const rows = body.map((line) => row(line, "td"));
  return h("div", { class: "grid" }, h("table", {}, h("thead", {}, row(head, "th")), h("tbody", {}, rows)));
}

/** Each heading is one level lower than in the text, and has its anchor in `data-anchor`. @param {string} text @param {Resolve} resolve */
export function markdown(text, resolve) {
  return [...text.matchAll(BLOCK)].map(([block, fenced, level, heading]) => {
    if (fenced !== undefined) return h("pre", {}, fenced);
    if (level)
      return h(
        level === "#" ? "h2" : level === "##" ? "h3" : "h4",
        { "data-anchor": anchor(heading) },
        inline(heading, resolve),
      );
    if (block.startsWith("|")) return table(block, resolve);
    if (!block.startsWith("- ")) return h("p", {}, inline(block, resolve));
    const items = block.split(/^- /m).slice(1);
    return h(
      "ul",
      {},
      items.map((item) => h("li", {}, inline(item, resolve))),
    );
  });
}
