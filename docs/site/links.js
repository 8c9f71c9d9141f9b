// Checks the links between pages, and copies the other files that pages link to into the site.

const fs = require("node:fs");
const path = require("node:path").posix;
const { htmlPath, write } = require("./build.js");

/** The anchor that GitHub gives a heading. */
const slug = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{M}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");

/** Says why an address leads nowhere, if it does. */
function deadAddress(pages, file, anchor) {
  // The sections of a stub are those of the page that it leads to.
  const page = pages.get(pages.get(file)?.mergedInto) ?? pages.get(file);
  if (!page) return `there is no page ${file}`;
  page.anchors ??= new Set(page.main.querySelectorAll("[id]").map((element) => element.id));
  return anchor && !page.anchors.has(anchor) ? `${file} has no section #${anchor}` : undefined;
}

/** A link must work both on a git host and in the site, so their anchors must agree. */
function* differingAnchors(main) {
  const counts = new Map();
  for (const heading of main.querySelectorAll("h1, h2, h3, h4, h5, h6")) {
    const base = slug(heading.text);
    const count = counts.get(base) ?? 0;
    counts.set(base, count + 1);
    const anchor = count ? `${base}-${count}` : base;
    if (heading.id !== anchor) yield `a heading is #${anchor} on GitHub, but #${heading.id} in the site; reword it`;
  }
}

/** Makes one link or image of the page `file` work in the site, or says why it cannot. */
function resolve({ root, output, pages }, file, element) {
  const isImage = element.tagName === "IMG";
  const url = element.getAttribute(isImage ? "src" : "href");
  if (/^([a-z]+:|\/\/)/.test(url)) return isImage ? `the image ${url} is on another host; commit a copy` : undefined;
  if (url.startsWith("/")) return `the link ${url} is not relative`;

  const [relative, anchor] = decodeURI(url).split("#");
  // mdBook has turned the ending of each link to Markdown into `.html`.
  let target = relative ? path.join(path.dirname(file), relative) : file;
  if (!fs.existsSync(path.join(root, target))) target = target.replace(/\.html$/, ".md");
  if (pages.has(target)) return deadAddress(pages, target, anchor);

  const found = !target.startsWith("../") && fs.statSync(path.join(root, target), { throwIfNoEntry: false });
  if (!found) return `there is no ${target}`;
  const leadTo = (address) => void element.setAttribute("href", path.relative(path.dirname(file), address));
  if (found.isDirectory()) {
    const first = [...pages.keys()].find((page) => page.startsWith(path.join(target, "/")));
    return first ? leadTo(htmlPath(first)) : `the site cannot show the folder ${target}; link to a file in it`;
  }
  // A browser would download a source file under its own name, and not show it.
  const copy = isImage || /\.(svg|png)$/.test(target) ? target : `${target}.txt`;
  write(path.join(output, copy), fs.readFileSync(path.join(root, target)));
  return isImage ? undefined : leadTo(copy);
}

/** Rewrites the pages of a built site so that their links work, and returns what is wrong. */
function linkPages(root, output, pages) {
  return [...pages].flatMap(([file, { document, main }]) => {
    // Beside each image, mdBook puts a second one that it shows enlarged.
    const elements = main.querySelectorAll("a[href], img[src]");
    const problems = new Set(elements.map((element) => resolve({ root, output, pages }, file, element)));
    write(path.join(output, htmlPath(file)), document.toString());
    return [...differingAnchors(main), ...problems].filter(Boolean).map((problem) => `${file}: ${problem}`);
  });
}

module.exports = { deadAddress, linkPages, slug };
