// Writes search.js, the one script that holds the text of the pages, the ranking and its libraries.

const fs = require("node:fs");
const path = require("node:path");
const vm = require("node:vm");
const { htmlPath, write, HOME, NAVIGATION } = require("./build.js");

/** By the first prefix that fits. Those who search mostly want to use the database, and not to change it. */
const WEIGHTS = [
  ["docs/operations/appendix", 0.6],
  ["docs/operations/upgrading-appendix", 0.6],
  ["docs/guide/", 1],
  ["docs/operations/", 1],
  ["docs/reference/", 0.85],
  ["docs/internals/", 0.5],
  ["CHANGELOG.md", 0.4],
  ["CONTRIBUTING.md", 0.6],
  ["benches/", 0.5],
  ["", 0.8],
];
/** These list every name that the program knows, so they have some of the words of any question. */
const LISTS = /^docs\/reference\/(options|metrics|rest-api|system-tables|java-library)\.md$/;
const LIST_WEIGHT = 0.6;
const GLOSSARY = "docs/reference/glossary.md";

/** The lines of one of this folder's text files, without comments. */
function readLines(name) {
  const lines = fs.readFileSync(path.join(__dirname, name), "utf8").split("\n");
  return lines.filter((line) => line && !line.startsWith("#"));
}

/** The text of an element, with a line for each paragraph, list item and table row. */
function textLines(element) {
  const rows = element.tagName === "PRE" ? [] : element.querySelectorAll("tbody tr");
  const texts = rows.length ? rows.map((row) => row.children.map((cell) => cell.text).join(" · ")) : [element.text];
  const lines = element.tagName === "PRE" ? texts : texts.flatMap((text) => text.split("\n"));
  return lines.map((line) => line.replace(/\s+/g, " ").trim()).filter(Boolean);
}

function sections(main) {
  const found = [];
  for (const element of main.children) {
    if (/^H\d$/.test(element.tagName)) found.push({ anchor: element.id, heading: element.text, lines: [] });
    else found.at(-1)?.lines.push(...textLines(element));
  }
  return found;
}

/** Each term of the glossary is found by itself, under the anchor of its table. */
function glossaryTerms(main) {
  return sections(main).flatMap((section) =>
    section.lines.map((line) => {
      const [term, meaning] = line.split(" · ");
      return { ...section, heading: meaning ? term : section.heading, lines: [line] };
    }),
  );
}

/** Gives the sections their phrasings from the lines of phrasings.txt, and returns what is wrong with those. */
function addPhrasings(pages, lines) {
  const sections = new Map(
    pages.flatMap(({ url, sections }) => sections.map((section) => [`${url}#${section.anchor}`, section])),
  );
  const problems = [];
  for (const line of lines) {
    const [, name, list] = line.match(/^(\S+#\S+): (.+)$/) ?? [];
    const section = name && sections.get(`docs/${name.replace("#", ".html#")}`);
    if (!name) problems.push(`write "${line}" as "PAGE#ANCHOR: PHRASING | PHRASING"`);
    else if (!section) problems.push(`there is no section ${name}; correct or remove its line`);
    else section.phrasings = [...(section.phrasings ?? []), ...list.split("|").map((text) => text.trim())];
  }
  return problems.map((problem) => `docs/site/phrasings.txt: ${problem}`);
}

/** Returns what is wrong with the phrasings. */
function writeSearch(output, pages, phrasings) {
  // Stubs have no label, and the other two only name pages.
  const searched = [...pages].filter(([file, { label }]) => label && file !== HOME && file !== NAVIGATION);
  const data = {
    synonyms: readLines("synonyms.txt"),
    pages: searched.map(([file, { label, main }]) => ({
      url: htmlPath(file),
      label,
      weight: LISTS.test(file) ? LIST_WEIGHT : WEIGHTS.find(([prefix]) => file.startsWith(prefix))[1],
      sections: file === GLOSSARY ? glossaryTerms(main) : sections(main),
    })),
  };
  const problems = addPhrasings(data.pages, phrasings);
  // A page in a local folder can load a plain script, but neither a module nor JSON.
  const inline = (name) => {
    const source = fs.readFileSync(require.resolve(name), "utf8");
    return `((module) => { const exports = module.exports;\n${source}\nreturn module.exports; })({ exports: {} })`;
  };
  const parts = [inline("minisearch"), `${inline("porter2")}.stem`, JSON.stringify(data)];
  write(path.join(output, "search.js"), `var searchManual = ${inline("./ranking.js")}(${parts.join(",\n")});\n`);
  const licenses = ["minisearch/LICENSE.txt", "porter2/LICENSE"];
  const texts = licenses.map((file) => `${file}\n\n${fs.readFileSync(path.join(process.env.NODE_PATH, file))}`);
  write(path.join(output, "search.LICENSE.txt"), texts.join("\n"));
  return problems;
}

/** The search of a built site, from the very script that browsers load. */
function loadSearch(output) {
  return vm.runInThisContext(`${fs.readFileSync(path.join(output, "search.js"), "utf8")} searchManual`);
}

module.exports = { loadSearch, readLines, writeSearch };
