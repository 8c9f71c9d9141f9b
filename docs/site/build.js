// Renders the Markdown with mdBook. The site has the layout of the repository, so `docs/a.md#b` is `docs/a.html#b`.

const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path").posix;
const { parse } = require("node-html-parser");

const NAVIGATION = "docs/SUMMARY.md";
const HOME = "docs/README.md";
const LINK = /\]\(([^)\s]+)\)/g;

const htmlPath = (file) => file.replace(/\.md(?=#|$)/, ".html");

function write(file, content) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, content);
}

/** The Markdown files of a folder, and with `isRecursive` those below it. */
function markdownFiles(root, folder, isRecursive) {
  return fs.readdirSync(path.join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const file = path.join(folder, entry.name);
    if (entry.isDirectory()) return isRecursive ? markdownFiles(root, file, true) : [];
    return file.endsWith(".md") ? [file] : [];
  });
}

/** Where a merged page leads: its stub is a title and one line with one link. */
function stubTarget(markdown) {
  const lines = markdown.split("\n").filter((line) => line.trim());
  const links = [...markdown.matchAll(LINK)];
  return lines.length === 2 && links.length === 1 ? links[0][1] : undefined;
}

/** A refresh loses the section of the address, so a script carries it over. */
function redirect(target) {
  const url = htmlPath(target);
  return `<!DOCTYPE html><meta charset="utf-8"><meta http-equiv="refresh" content="0; url=${url}">
<script>if (location.hash) location.replace(${JSON.stringify(url.split("#")[0])} + location.hash);</script>
<title>Messina</title><main><a href="${url}">Continue to the manual</a></main>\n`;
}

/** Runs mdBook on a copy of the pages, since it copies every file of its source folder. Returns its warnings. */
function render(root, output, summary, files) {
  const book = fs.mkdtempSync(path.join(os.tmpdir(), "messina-site-"));
  try {
    for (const file of ["book.toml", "site.css", "search-box.js"]) {
      fs.copyFileSync(path.join(__dirname, file), path.join(book, file));
    }
    write(path.join(book, "theme/favicon.svg"), fs.readFileSync(path.join(__dirname, "favicon.svg")));
    write(path.join(book, "src/SUMMARY.md"), summary);
    for (const file of files) write(path.join(book, "src", file), fs.readFileSync(path.join(root, file)));
    const env = { ...process.env, MDBOOK_LOG: "warn" };
    const run = spawnSync("mdbook", ["build", book, "--dest-dir", output], { encoding: "utf8", env });
    if (run.status !== 0) throw new Error(`mdBook failed: ${run.error ?? run.stderr}`);
    return run.stderr.trim() ? [run.stderr.trim()] : [];
  } finally {
    fs.rmSync(book, { recursive: true });
  }
}

/**
 * Builds the site of the repository at `root`. Returns what is wrong, and the pages in the order of the navigation, by
 * the path of their Markdown, each with its `label` in the navigation, its `document`, and the `main` element in that.
 * A stub has the page that it leads to as `mergedInto`.
 */
function build(root, output) {
  const read = (file) => fs.readFileSync(path.join(root, file), "utf8");
  const problems = [];
  const labels = new Map();
  const summary = read(NAVIGATION).replace(/^.*\[(.+)\]\((\S+)\)$/gm, (line, label, target) => {
    const file = path.join("docs", target);
    if (!fs.existsSync(path.join(root, file))) {
      problems.push(`${NAVIGATION}: there is no ${file}; correct or remove its line`);
      return "";
    }
    labels.set(file, label);
    return line.replace(`](${target})`, `](${file})`);
  });
  problems.push(...render(root, output, summary, labels.keys()));

  const files = [...labels.keys()];
  const mergedInto = new Map();
  for (const file of [...markdownFiles(root, ".", false), ...markdownFiles(root, "docs", true)]) {
    if (labels.has(file) || file === NAVIGATION) continue;
    const target = stubTarget(read(file));
    if (target) {
      write(path.join(output, htmlPath(file)), redirect(target));
      files.push(file);
      mergedInto.set(file, path.join(path.dirname(file), target.split("#")[0]));
    } else {
      problems.push(`${file}: the page is missing from the navigation; add it to ${NAVIGATION}`);
    }
  }
  write(path.join(output, "index.html"), redirect(HOME));

  const pages = new Map();
  for (const file of files) {
    const html = fs.readFileSync(path.join(output, htmlPath(file)), "utf8");
    // By default the parser takes the tags inside `pre` for text.
    const document = parse(html, { comment: true, blockTextElements: { script: true, style: true } });
    const main = document.querySelector("main");
    pages.set(file, { label: labels.get(file), mergedInto: mergedInto.get(file), document, main });
  }
  return { pages, problems };
}

module.exports = { build, htmlPath, write, HOME, NAVIGATION };
