// Shows on small manuals that each check fails when it should.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const { test } = require("node:test");
const { lostAddresses } = require("./addresses.js");
const { build, write } = require("./build.js");
const { linkPages } = require("./links.js");
const { loadSearch, writeSearch } = require("./search-index.js");

const NAVIGATION = "[Home](README.md)\n\n- [A](guide/a.md)\n- [Changelog](../CHANGELOG.md)\n";
const MANUAL = {
  "CHANGELOG.md": "# Changelog\n",
  "docs/SUMMARY.md": NAVIGATION,
  "docs/README.md": "# Home\n",
  "docs/guide/a.md": "# A\n\n## Set `a_b`, or not?\n\nEnable TLS with --flag and `<name>`.\n",
};

/** A repository with the files of MANUAL and these. */
function repository(context, files, phrasings = []) {
  const root = fs.mkdtempSync(`${os.tmpdir()}/messina-site-test-`);
  context.after(() => fs.rmSync(root, { recursive: true }));
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
  const git = (...words) => execFileSync("git", [...identity, ...words], { cwd: root, encoding: "utf8" }).trim();
  git("init", "--quiet");
  const change = (changed) => Object.entries(changed).forEach(([file, text]) => write(`${root}/${file}`, text));
  change({ ...MANUAL, ...files, ".gitignore": "/target\n" });
  const output = `${root}/target`;
  function check() {
    const { pages, problems } = build(root, output);
    problems.push(...writeSearch(output, pages, phrasings));
    return [...problems, ...linkPages(root, output, pages), ...lostAddresses(root, pages)].join("\n");
  }
  return { git, change, check, output, read: (file) => fs.readFileSync(`${output}/${file}`, "utf8") };
}

const home = (text) => ({ "docs/README.md": `# Home\n\n${text}\n` });
const FAULTS = [
  [home("[x](guide/b.md)"), /^docs\/README.md: there is no docs\/guide\/b.md$/],
  [home("[x](guide/a.md#gone)"), /a.md has no section #gone$/],
  [home("[x](#gone)"), /README.md has no section #gone$/],
  [home("[x](../node/gone.rs)"), /there is no node\/gone.rs$/],
  [home("![x](gone.svg)"), /there is no docs\/gone.svg$/],
  [home("![x](https://example.com/a.png)"), /on another host/],
  [home("Type <name> here."), /unclosed HTML tag/],
  [{ "docs/guide/b.md": "# B\n\nText.\n" }, /^docs\/guide\/b.md: the page is missing from the navigation/],
  [{ "docs/guide/b.md": "# B\n\nSee [A](a.md#gone).\n" }, /^docs\/guide\/b.md: .* no section #gone$/],
  [{ "docs/SUMMARY.md": `${NAVIGATION}- [B](guide/b.md)\n` }, /^docs\/SUMMARY.md: there is no docs\/guide\/b.md/],
  [{ "alerts.yml": "see docs/guide/b.md" }, /^alerts.yml:1: there is no page docs\/guide\/b.md/],
  [{ "a.rs": '"see docs/guide/a.md#gone"' }, /^a.rs:1: .* no section #gone/],
  [{ "a.rs": '"see \\"Old heading\\" in docs/guide/a.md"' }, /no section #old-heading/],
];
for (const [files, problem] of FAULTS) {
  test(`the check reports ${problem}`, (context) => assert.match(repository(context, files).check(), problem));
}

test("anchors, source files and text are as on a git host", (context) => {
  const site = repository(context, {
    ...home("[x](guide/a.md#set-a_b-or-not) [y](../node/a.rs)"),
    "node/a.rs": "code",
  });
  assert.equal(site.check(), "");
  assert.match(site.read("docs/README.html"), /href="..\/node\/a.rs.txt"/);
  assert.equal(site.read("node/a.rs.txt"), "code");
  assert.match(site.read("docs/guide/a.html"), /--flag and <code>&lt;name&gt;<\/code>/);
});

test("a page that only a release links to needs a stub", (context) => {
  const site = repository(context, { "a.rs": '"see docs/guide/b.md"' });
  site.git("add", ".");
  site.git("commit", "--message", "release");
  site.change({ "a.rs": "", "CHANGELOG.md": `# Changelog\n\n| 0.5 | ${site.git("rev-parse", "HEAD")} |\n` });
  assert.match(site.check(), /release 0.5 links to it/);
  site.change({ "docs/guide/b.md": "# B\n\nThis is a part of [A](a.md).\n" });
  assert.equal(site.check(), "");
  assert.match(site.read("docs/guide/b.html"), /url=a.html/);
});

test("a stub keeps the sections that its target has", (context) => {
  const site = repository(context, {
    "a.rs": '"see docs/guide/b.md#set-a_b-or-not"',
    "docs/guide/b.md": "# B\n\nThis is a part of [A](a.md).\n",
  });
  assert.equal(site.check(), "");
  assert.match(site.read("docs/guide/b.html"), /location.replace\("a.html" \+ location.hash\)/);
  site.change({ "a.rs": '"see docs/guide/b.md#gone"' });
  assert.match(site.check(), /no section #gone/);
});

test("the search prefers the heading that names the question and little else", (context) => {
  const headings = ["Add a column without breaking generated code", "Column to add", "Add a column"];
  const site = repository(context, {
    "docs/guide/a.md": `# A\n${headings.map((text) => `\n## ${text}\n\nText.\n`).join("")}`,
  });
  site.check();
  assert.equal(loadSearch(site.output)("add a column").hits[0].url, "docs/guide/a.html#add-a-column");
});

test("the search counts a rare word of the question more than the common ones", (context) => {
  const filler = Array.from({ length: 30 }, (_, at) => `\n## Part ${at}\n\nRows and tables.\n`).join("");
  const site = repository(context, {
    "docs/guide/a.md": `# A\n\n## Rows of tables\n\nText.\n\n## Long values\n\nSplit a video.\n${filler}`,
  });
  site.check();
  assert.equal(loadSearch(site.output)("video rows tables").hits[0].url, "docs/guide/a.html#long-values");
});

test("the check reports a phrasing of a section that is gone, and a malformed line", (context) => {
  const lines = ["guide/a#gone: x", "guide/b#a: x", "guide/a#a x", "guide/a#a: x"];
  assert.match(
    repository(context, {}, lines).check(),
    /^.*no section guide\/a#gone;.*\n.*no section guide\/b#a;.*\n.*write "guide\/a#a x" as.*$/,
  );
});

test("each phrasing is matched on its own, and a section needs none", (context) => {
  const page = `# A\n${["One", "Two", "Horses"].map((name) => `\n## ${name}\n\nText.\n`).join("")}`;
  const lines = ["guide/a#one: striped | zebra", "guide/a#two: okapi | striped zebra | tall giraffe | gnu | lion"];
  const site = repository(context, { "docs/guide/a.md": page }, lines);
  assert.equal(site.check(), "");
  const search = loadSearch(site.output);
  assert.equal(search("striped zebras").hits[0].url, "docs/guide/a.html#two");
  assert.equal(search("horse").hits[0].url, "docs/guide/a.html#horses");
});

test("a page has two hits at most, and the first lists its other sections", (context) => {
  const site = repository(context, {
    "docs/guide/a.md": `# A\n${["One", "Two", "Three"].map((name) => `\n## ${name}\n\nA zebra.\n`).join("")}`,
  });
  site.check();
  const { hits } = loadSearch(site.output)("zebra");
  assert.deepEqual(
    hits.map(({ more }) => more.length),
    [1, 0],
  );
});

test("the search takes synonyms, endings, typing errors and odd input", (context) => {
  const site = repository(context, {});
  site.check();
  const search = loadSearch(site.output);
  for (const question of ["how do I turn on SSL?", "flags", "enabel", "ena", "a_b", "EnableFlagException"]) {
    assert.equal(search(question).hits[0]?.url, "docs/guide/a.html#set-a_b-or-not", question);
  }
  for (const question of ["", "how do I", "<(*", "constructor __proto__", "zebra ".repeat(10_000)]) {
    assert.deepEqual(search(question).hits, []);
  }
});
