// Ranks the pages for a question, and the sections of each page. It runs in the browser, as a part of search.js.

const STOP_WORDS = new Set(
  `a about actually after all already also am an and any anything are as at be been before being best between but
  by can correctly could did do does doing ever everything exactly five for four from get gets getting got had
  handle happen happens has have here how i if implement in into is it its just keep keeps know let make many me
  messina much must my need of on one or our please possible practice practices procedure properly really
  recommended s safely say says second see should so some someone something still sure tell ten than that the
  their them then there these they this three to too two up us use using versus very vs want was way we were what
  when where which why will with without would yet you your`.split(/\s+/),
);
const SYNONYM_WEIGHT = 0.8;
/** The weight of a completion or a correction of a word that the manual does not have. */
const GUESS_WEIGHT = 0.6;
/** How much the text of the whole page counts beside that of its best section. */
const PAGE_WEIGHT = 0.4;
/** What a section gains if one of its lines has all the words of the question. */
const LINE_BONUS = 1;
/** What it gains if its heading, with the title of the page, has them all and no others. */
const HEADING_BONUS = 1.8;
/** What it gains if a line or the heading has the words in the order of the question, as of a pasted error. */
const PHRASE_BONUS = 1;
/** What a phrasing that equals the question adds to its section, in units of the best score without bonuses. */
const PHRASING_WEIGHT = 2.5;
/** A question such as "what is a tablet" asks for a definition, and these pages have them. */
const DEFINITION = /^\s*what(?: is| are|['’]s) (?:an? )?\w+(?: \w+)?\W*$/i;
const DEFINING_PAGE = /\/(concepts|glossary)\.html$/;
const DEFINITION_BONUS = 2;
/** The second section of a page is a hit of its own if it has this share of the first one's score. */
const SECOND_HIT_MIN = 0.7;
const QUESTION_MAX = 1000;
const WORDS_MAX = 24;
const CANDIDATES = 100;
const HITS = 10;

const words = (text) =>
  text
    .toLowerCase()
    .replace(/\bc#/g, "csharp")
    .replace(/\b(?:[a-z]+n['’]t|cannot)\b/g, "not")
    .match(/[a-z0-9]+(?:_[a-z0-9]+)*/g) ?? [];
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** Returns the function from a question to its hits. */
module.exports = function createSearch(MiniSearch, stemWord, { pages, synonyms }) {
  const stems = new Map();
  function stem(word) {
    // The stemmer knows only the American endings.
    if (!stems.has(word)) stems.set(word, stemWord(word.replace(/(?<=...)is(e[ds]?|ing|ation)$/, "iz$1")));
    return stems.get(word);
  }
  const keyTerms = (list) => list.filter((word) => !STOP_WORDS.has(word)).map(stem);
  // A name such as `tombstone_gc` is found as a whole and by its parts.
  const terms = (text) =>
    keyTerms(words(text).flatMap((word) => (word.includes("_") ? [word, ...word.split("_")] : word)));

  function index(documents, boost) {
    const created = new MiniSearch({
      fields: Object.keys(boost),
      tokenize: terms,
      processTerm: (term) => term,
      searchOptions: {
        boost,
        combineWith: "AND",
        tokenize: (text) => text.split(" "),
        bm25: { k: 1.2, b: 0.6, d: 0.2 },
      },
    });
    created.addAll(documents.map((document, id) => ({ ...document, id })));
    return created;
  }
  const sections = pages.flatMap((page, pageId) =>
    page.sections.map((section) => ({
      ...section,
      pageId,
      title: page.label,
      text: section.lines.join("\n"),
      asked: section.phrasings?.join("\n") ?? "",
    })),
  );
  const sectionIndex = index(sections, { heading: 1.2, title: 0.8, text: 1, asked: 1 });
  // Each phrasing is also a document of its own, so that those of one section do not dilute each other.
  const phrasings = sections.flatMap((section) => (section.phrasings ?? []).map((text) => ({ section, text })));
  const phrasingIndex = index(phrasings, { text: 1 });
  const pageIndex = index(
    pages.map((page) => ({
      title: `${page.label} ${page.sections[0]?.heading}`,
      opening: page.sections[0]?.lines[0] ?? "",
      text: page.sections.flatMap((section) => [section.heading, ...section.lines]).join("\n"),
    })),
    { title: 1.5, opening: 0.5, text: 2 },
  );

  const thesaurus = new Map();
  for (const line of synonyms) {
    const [asked, written] = line.split(":").map((side) => side.split(",").map(words));
    for (const phrase of asked.map((list) => list.map(stem).join(" "))) {
      thesaurus.set(phrase, [...(thesaurus.get(phrase) ?? []), ...written.map(keyTerms)]);
    }
  }

  const isKnown = (term) => sectionIndex.search(term).length > 0;

  /** The words of the manual that an unfinished or misspelt word may mean. */
  function guesses(term) {
    if (term.length < 3 || isKnown(term)) return [];
    const found = pageIndex.search(term, { prefix: true, fuzzy: term.length > 4 && 0.2 });
    return [...new Set(found.flatMap((hit) => hit.terms))].slice(0, 5);
  }

  /** Drivers name errors such as `ReadTimeoutException`, which the manual has as separate words. */
  function splitName(name) {
    const parts = name.replace(/(?<=.)(Exception|Error)$/, "").replace(/(?<=[a-z])(?=[A-Z])/g, " ");
    return /(Timeout|Failure)$/.test(name) || !isKnown(stem(name.toLowerCase())) ? parts : name;
  }

  /** Splits a question into words and known phrases. Each is a list of alternatives, of which only the best counts. */
  function parse(question) {
    const list = words(question).slice(0, WORDS_MAX);
    const groups = [];
    for (let at = 0, length; at < list.length; at += length) {
      const known = (count) =>
        thesaurus.get(
          list
            .slice(at, at + count)
            .map(stem)
            .join(" "),
        );
      length = [3, 2].find((count) => at + count <= list.length && known(count)) ?? 1;
      const literal = keyTerms(list.slice(at, at + length));
      const others = known(length)?.map((terms) => ({ terms, weight: SYNONYM_WEIGHT }));
      const guessed = () => literal.flatMap(guesses).map((term) => ({ terms: [term], weight: GUESS_WEIGHT }));
      // One word that stop words leave of a phrase, such as the "back" of "back up", means something else.
      const own = literal.length >= Math.min(length, 2) ? [{ terms: literal, weight: 1 }] : [];
      groups.push([...own, ...(others ?? guessed())]);
    }
    return groups.filter((group) => group.length);
  }

  /** Gives each group its share of the question. A rare word says more than "table" or "node", which are everywhere. */
  function weigh(groups) {
    const rarities = groups.map((group) => {
      const counts = group.map(({ terms }) => sectionIndex.search(terms.join(" ")).length);
      return Math.log(1 + sections.length / (counts.find(Boolean) ?? sections.length));
    });
    return groups.map((alternatives, at) => ({ alternatives, share: rarities[at] / sum(rarities) }));
  }

  /** The BM25 score of each document, lowered by the share of the question that the document lacks. */
  function scores(searched, groups) {
    const matches = new Map();
    for (const { alternatives, share } of groups) {
      const best = new Map();
      let ceiling = Infinity;
      for (const { terms, weight } of alternatives) {
        const found = searched.search(terms.join(" "));
        if (!found.length) continue;
        // MiniSearch multiplies the sum by the number of terms, and a phrase is to count little more than a word.
        const top = found[0].score / terms.length ** 1.5;
        // A rare synonym must not outweigh the word that was typed.
        if (weight === 1) ceiling = top;
        const scale = (weight * Math.min(top, ceiling)) / found[0].score;
        for (const { id, score } of found) best.set(id, Math.max(best.get(id) ?? 0, scale * score));
      }
      for (const [id, score] of best) {
        const [total, covered] = matches.get(id) ?? [0, 0];
        matches.set(id, [total + score, covered + share]);
      }
    }
    return new Map([...matches].map(([id, [total, covered]]) => [id, total * Math.sqrt(covered)]));
  }

  /** The share of the question that a text has. */
  function coverage(text, groups) {
    const present = new Set(terms(text));
    const fit = ({ terms, weight }) => (terms.every((term) => present.has(term)) ? weight : 0);
    return sum(groups.map(({ alternatives, share }) => share * Math.max(...alternatives.map(fit))));
  }

  /** How well a heading names the question: it has the question's words, or the page's title has, and few others. */
  function headingFit({ heading, title }, groups, asked) {
    const own = terms(heading);
    const precision = own.filter((term) => asked.has(term)).length / (own.length || 1);
    return precision && coverage(`${title} ${heading}`, groups) ** 2 * (0.5 + precision / 2);
  }

  /** For each section, how well its best phrasing fits: it has the question's words, and few others. */
  function phrasingFits(candidates, groups, asked) {
    // A heading that equals the question counts as a phrasing, or its section would lose to those that have some.
    const named = candidates.filter(({ section }) => headingFit(section, groups, asked) > 0.99);
    const fits = new Map(named.map(({ section }) => [section, pages[section.pageId].weight]));
    for (const id of scores(phrasingIndex, groups).keys()) {
      const { section, text } = phrasings[id];
      const own = terms(text);
      const precision = own.filter((term) => asked.has(term)).length / own.length;
      const covered = (coverage(text, groups) + coverage(`${section.title} ${section.heading} ${text}`, groups)) / 2;
      fits.set(section, Math.max(fits.get(section) ?? 0, covered ** 2 * (0.5 + precision / 2)));
    }
    return fits;
  }

  /** Raises the sections whose phrasings fit, also those that were no candidates. */
  function withPhrasings(candidates, fits) {
    // The bonuses are left out, so that a heading which names the question stays ahead of a loose phrasing.
    const best = Math.max(1, ...candidates.map(({ plain }) => plain));
    const bySection = new Map(candidates.map((candidate) => [candidate.section, candidate]));
    for (const [section, fit] of fits) {
      const { excerpt, score } = bySection.get(section) ?? { excerpt: section.lines[0] ?? "", score: 0 };
      bySection.set(section, { section, excerpt, score: score + PHRASING_WEIGHT * best * fit });
    }
    return [...bySection.values()];
  }

  /** The pairs of neighbouring words of a text. Articles do not part them, and two stop words are no pair. */
  function pairs(text) {
    const list = words(text).filter((word) => !["a", "an", "the", "my", "your"].includes(word));
    return list
      .slice(1)
      .flatMap((word, at) => (keyTerms([list[at], word]).length ? `${stem(list[at])} ${stem(word)}` : []));
  }

  /** The share of the question's pairs that a text has. */
  function phraseFit(text, wanted) {
    const present = new Set(pairs(text));
    return wanted.filter((pair) => present.has(pair)).length / (wanted.length || 1);
  }

  /** A page has at most two hits, so that a long one does not crowd out the others. The first lists the rest. */
  function groupByPage(candidates) {
    const byPage = new Map();
    for (const { section, excerpt, score } of candidates) {
      const { url, label } = pages[section.pageId];
      const place = { url: `${url}#${section.anchor}`, heading: section.heading };
      const hit = { ...place, label, excerpt, score, more: [] };
      const [first, second] = byPage.get(url) ?? [];
      if (!first) byPage.set(url, [hit]);
      else if ([first, second, ...first.more].some((other) => other?.url === place.url)) continue;
      else if (!second && score >= SECOND_HIT_MIN * first.score) byPage.get(url).push(hit);
      else first.more.push(place);
    }
    return [...byPage.values()].flat();
  }

  return function search(typed) {
    const question = typed.slice(0, QUESTION_MAX).replace(/\b(?:[A-Z][a-z]+){2,}\b/g, splitName);
    const groups = weigh(parse(question));
    const asked = new Set(groups.flatMap(({ alternatives }) => alternatives.flatMap(({ terms }) => terms)));
    const wanted = pairs(question).slice(0, WORDS_MAX);
    const pageScores = scores(pageIndex, groups);
    const byScore = (a, b) => b.score - a.score;
    const candidates = [...scores(sectionIndex, groups)]
      .map(([id, own]) => {
        const section = sections[id];
        return {
          section,
          score: pages[section.pageId].weight * (own + PAGE_WEIGHT * (pageScores.get(section.pageId) ?? 0)),
        };
      })
      .sort(byScore)
      .slice(0, CANDIDATES)
      .map(({ section, score }) => {
        const [line] = section.lines.map((text) => ({ text, score: coverage(text, groups) })).sort(byScore);
        const phrase = Math.max(...[section.heading, line?.text ?? ""].map((text) => phraseFit(text, wanted)));
        const bonus =
          (DEFINITION.test(question) && DEFINING_PAGE.test(pages[section.pageId].url) ? DEFINITION_BONUS : 0) +
          LINE_BONUS * (line?.score ?? 0) ** 2 +
          HEADING_BONUS * headingFit(section, groups, asked) +
          PHRASE_BONUS * phrase ** 2;
        return { section, excerpt: line?.text ?? "", plain: score, score: score * (1 + bonus) };
      });

    const ranked = withPhrasings(candidates, phrasingFits(candidates, groups, asked))
      .sort(byScore)
      .slice(0, CANDIDATES);
    const hits = groupByPage(ranked).sort(byScore).slice(0, HITS);
    return { hits, isMatch: (word) => terms(word).some((term) => asked.has(term)) };
  };
};
