// Checks the addresses in the manual that the program, the alert rules, the chart and the console name.

const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { deadAddress, slug } = require("./links.js");

const PAGE = "docs/(?:guide|operations|reference|internals)/[\\w-]+\\.md";
/** Either `PAGE#anchor`, or `"Heading" in PAGE`, whose quotes may be escaped. */
const ADDRESS = new RegExp(`(?:"([A-Z][^"\\\\]*)\\\\?" in )?(${PAGE})(?:#([\\w-]+))?`, "g");

const git = (root, ...words) => spawnSync("git", words, { cwd: root, encoding: "utf8", maxBuffer: 1 << 26 });

/** The lines of source files that name a page, as `[place, text]`. `scope` is a commit or `--untracked`. */
function mentions(root, scope, ...excluded) {
  const found = git(root, "grep", "-nIE", "-e", "docs/[a-z]+/.*\\.md", scope, "--", ":!*.md", ":!docs", ...excluded);
  if (found.status !== 0 && found.status !== 1) throw new Error(`git grep failed: ${found.error ?? found.stderr}`);
  return [...found.stdout.matchAll(/^(.+?:\d+):(.*)$/gm)].map(([, place, text]) => [place, text]);
}

function dead(pages, lines, remedy) {
  return lines.flatMap(([place, text]) =>
    [...text.matchAll(ADDRESS)]
      .map(([, heading, file, anchor]) => deadAddress(pages, file, heading ? slug(heading) : anchor))
      .filter(Boolean)
      .map((problem) => `${place}: ${problem}; ${remedy}`),
  );
}

/** Returns the addresses that are gone, of the work tree and of every release in the changelog's table. */
function lostAddresses(root, pages) {
  const problems = dead(pages, mentions(root, "--untracked"), "correct the address");
  const changelog = fs.readFileSync(`${root}/CHANGELOG.md`, "utf8");
  for (const [, version, commit] of changelog.matchAll(/^\| ([\d.]+) \| ([0-9a-f]{7,40}) \|/gm)) {
    if (git(root, "cat-file", "-e", `${commit}^{commit}`).status !== 0) {
      console.log(`The addresses of release ${version} were not checked, because this clone lacks its commit.`);
      continue;
    }
    // Users see neither the tests nor the comments of a release.
    const lines = mentions(root, commit, ":!*test*", ":!benches", ":!.ci").filter(([, text]) => !/^\s*\/\//.test(text));
    problems.push(...dead(pages, lines, `release ${version} links to it, so keep the heading, or a stub of the page`));
  }
  return problems;
}

module.exports = { lostAddresses };
