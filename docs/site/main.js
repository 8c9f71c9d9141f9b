// The commands of docs/site/run.

const path = require("node:path");
const { pathToFileURL } = require("node:url");
const { lostAddresses } = require("./addresses.js");
const { build } = require("./build.js");
const { linkPages } = require("./links.js");
const { loadSearch, readLines, writeSearch } = require("./search-index.js");

const ROOT = path.join(__dirname, "../..");
const OUTPUT = path.join(ROOT, "target/site");
/** This share of the questions must have an answer among their first hits. */
const ANSWERED_MIN = 0.95;
const FIRST_HITS = 3;

function printHits(question, hits) {
  console.log(question);
  hits.forEach(({ url }, at) => console.log(`  ${at + 1}. ${url.replace(".html", ".md")}`));
  if (!hits.length) console.log("  Nothing was found.");
}

/** Prints the questions that the search misses, and returns what is wrong. */
function checkQuestions(pages) {
  const search = loadSearch(OUTPUT);
  const lines = readLines("questions.txt");
  const problems = [];
  let answered = 0;
  for (const line of lines) {
    const [question, names] = line.split(": ");
    const answers = names.split(" ").map((name) => `docs/${name}`);
    const gone = answers.filter((answer) => {
      const [file, anchor] = answer.split("#");
      const page = pages.get(`${file}.md`);
      return !page || (anchor && !page.main.getElementById(anchor));
    });
    problems.push(...gone.map((answer) => `docs/site/questions.txt: there is no ${answer}`));
    const hits = search(question).hits.slice(0, FIRST_HITS);
    const found = hits.flatMap(({ url }) => [url.replace(".html", ""), url.split(".html")[0]]);
    if (answers.some((answer) => found.includes(answer))) answered += 1;
    else printHits(`Missed: ${line}`, hits);
  }
  console.log(`The search answers ${answered} of ${lines.length} questions within its first ${FIRST_HITS} hits.`);
  const needed = Math.ceil(ANSWERED_MIN * lines.length);
  if (answered < needed)
    problems.push(`the search must answer ${needed}; improve a heading, or docs/site/phrasings.txt`);
  return problems;
}

const [command, ...questions] = process.argv.slice(2);
const { pages, problems } = build(ROOT, OUTPUT);
problems.push(...linkPages(ROOT, OUTPUT, pages));
problems.push(...writeSearch(OUTPUT, pages, readLines("phrasings.txt")));

if (command === "search") {
  const search = loadSearch(OUTPUT);
  for (const question of questions) printHits(question, search(question).hits.slice(0, 5));
} else {
  if (command === "check") problems.push(...lostAddresses(ROOT, pages), ...checkQuestions(pages));
  for (const problem of problems) console.error(problem);
  if (command === "check" && problems.length) process.exitCode = 1;
  else console.log(`Open ${pathToFileURL(path.join(OUTPUT, "index.html"))}`);
}
