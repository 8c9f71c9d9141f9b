//! Cuts lines into statements.
//!
//! A statement ends with a semicolon, but a batch only after `APPLY BATCH`, and a transaction after `COMMIT TRANSACTION`.
//! A shell command also ends with its line.

use crate::commands::ends_with_line;
use crate::scan::{Kind, Token, code, scan};

/// A statement from its first token to its last, and where it stands in its input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) text: String,
    /// From 1.
    pub(crate) line: usize,
    /// In characters, from 0.
    pub(crate) column: usize,
    /// In bytes.
    pub(crate) offset: usize,
}

/// The tokens that open or close a [`Block`].
const MARKERS: [&str; 14] = [
    ";",
    "APPLY",
    "BATCH",
    "BEGIN",
    "COMMIT",
    "COUNTER",
    "END",
    "IF",
    "LOGGED",
    "ROLLBACK",
    "SCHEMA",
    "START",
    "TRANSACTION",
    "UNLOGGED",
];

/// A statement that holds other statements.
///
/// SQL's `BEGIN TRANSACTION; ...; ROLLBACK;` counts as one too. The server then refuses all of it, whereas its writes would
/// succeed one by one.
#[derive(Clone, Copy)]
enum Block {
    Batch,
    Transaction,
}

impl Block {
    fn opened_by(tokens: [&str; 3]) -> Option<Self> {
        match tokens {
            [
                _,
                "BEGIN",
                "BATCH" | "UNLOGGED" | "LOGGED" | "COUNTER" | "SCHEMA",
            ] => Some(Self::Batch),
            [_, "BEGIN" | "START", "TRANSACTION"] => Some(Self::Transaction),
            _ => None,
        }
    }

    fn is_closed_by(self, tokens: [&str; 3]) -> bool {
        match self {
            Self::Batch => matches!(tokens, [_, "APPLY", "BATCH"]),
            // These words are not reserved, so a statement inside may end with one of them.
            Self::Transaction => matches!(
                tokens,
                [_, "COMMIT" | "END" | "ROLLBACK", "TRANSACTION"]
                    | [";" | "IF", "COMMIT" | "END" | "ROLLBACK", ";"]
            ),
        }
    }

    const fn closing(self) -> &'static str {
        match self {
            Self::Batch => "APPLY BATCH",
            Self::Transaction => "COMMIT TRANSACTION",
        }
    }
}

/// What the tokens of an unfinished statement have shown.
#[derive(Clone, Default)]
struct Progress {
    start: usize,
    end: usize,
    tokens: usize,
    /// The number of leading tokens that are `EXPLAIN` or `EXPLAIN ANALYZE`.
    explain_tokens: usize,
    block: Option<Block>,
    /// The last tokens, each empty unless it is one of [`MARKERS`].
    last: [&'static str; 3],
    /// From this many tokens on, the end of a line ends it.
    ends_with_line: Option<usize>,
}

impl Progress {
    /// Whether the token ends the statement.
    fn add(&mut self, token: &Token<'_>) -> bool {
        if self.tokens == 0 {
            self.start = token.start;
            self.ends_with_line = ends_with_line(token);
        }
        if self.tokens == self.explain_tokens {
            let keyword = ["EXPLAIN", "ANALYZE"].get(self.tokens);
            self.explain_tokens += usize::from(keyword.is_some_and(|keyword| token.is(keyword)));
        }
        self.tokens += 1;
        self.end = token.end();
        let marker = MARKERS.into_iter().find(|marker| token.is(marker));
        self.last = [self.last[1], self.last[2], marker.unwrap_or_default()];
        if self.tokens == self.explain_tokens + 2 {
            self.block = Block::opened_by(self.last);
        } else {
            self.block.take_if(|block| block.is_closed_by(self.last));
        }
        token.is(";") && self.block.is_none()
    }
}

/// Whether cqlsh has no token that begins as this one does. The micro signs pass, because CQL has them in durations.
fn is_unlexable(token: &Token<'_>) -> bool {
    match token.kind {
        Kind::Word => token.text.starts_with('_'),
        Kind::Symbol => !"-+=%/,().:*;<>!?[]{}\u{b}\u{b5}\u{3bc}".contains(token.text),
        Kind::Number | Kind::String | Kind::QuotedName | Kind::Comment => false,
    }
}

#[derive(Default)]
pub(crate) struct Splitter {
    buffer: String,
    /// The bytes of the input before the buffer.
    discarded: usize,
    scanned: usize,
    progress: Progress,
    /// What closes the string or comment that the buffer ends in.
    awaited: Option<&'static str>,
    /// A byte of the buffer, with its line and column from 0.
    position: (usize, usize, usize),
}

impl Splitter {
    /// The statements that this line, given without its line break, completes.
    pub(crate) fn push(&mut self, line: &str) -> Vec<Statement> {
        self.buffer.push_str(line);
        self.buffer.push('\n');
        // Scanning a long string again for each of its lines would take quadratic time.
        if self.awaited.is_some_and(|end| !line.contains(end)) {
            return Vec::new();
        }
        self.awaited = None;
        let mut ended = Vec::new();
        for token in scan(&self.buffer, self.scanned) {
            if token.is_open {
                let ends = [("'", "'"), ("\"", "\""), ("$", "$$")];
                let end = ends.iter().find(|(start, _)| token.text.starts_with(start));
                self.awaited = Some(end.map_or("*/", |(_, end)| end));
                break;
            }
            self.scanned = token.end();
            if token.kind != Kind::Comment && self.progress.add(&token) {
                let progress = std::mem::take(&mut self.progress);
                ended.extend((progress.tokens > 1).then_some(progress.start..progress.end));
            }
        }
        let Progress {
            tokens, start, end, ..
        } = self.progress;
        if self.awaited.is_none()
            && self
                .progress
                .ends_with_line
                .is_some_and(|least| tokens >= least)
        {
            self.progress = Progress::default();
            ended.push(start..end);
        }
        let statements = ended
            .into_iter()
            .map(|range| self.cut(range.start, range.end))
            .collect();
        self.discard_done();
        statements
    }

    /// If cqlsh cannot lex this line, drops it with the unfinished statement before it, as cqlsh does, and returns them with
    /// cqlsh's complaint. Otherwise the line is still to be pushed.
    pub(crate) fn drop_unlexable(&mut self, line: &str) -> Option<(Statement, String)> {
        if self.awaited.is_some_and(|end| !line.contains(end)) {
            return None;
        }
        let start = self.buffer.len();
        self.buffer.push_str(line);
        let Some(at) = self.first_unlexable() else {
            self.buffer.truncate(start);
            return None;
        };
        let row = self.buffer[..start].matches('\n').count() + 1;
        let column = self.buffer[start..at.max(start)].chars().count() + 1;
        let complaint = format!(
            "Invalid syntax at line {row}, char {column}\n  {line}\n {}^",
            " ".repeat(column)
        );
        let dropped = self.cut(0, self.buffer.len());
        self.buffer.push('\n');
        (self.progress, self.awaited) = (Progress::default(), None);
        self.discard_done();
        Some((dropped, complaint))
    }

    /// Where the buffer cannot be lexed, unless it must not be dropped for that.
    fn first_unlexable(&self) -> Option<usize> {
        let mut progress = self.progress.clone();
        for token in scan(&self.buffer, self.scanned) {
            if is_unlexable(&token) {
                let first = code(&self.buffer).next();
                // The rest of a block would run statement by statement, and so would the rows of `COPY FROM STDIN`.
                let is_copy = first.is_some_and(|word| word.is("COPY"));
                let has_rest = progress.block.is_some()
                    || is_copy && code(&self.buffer).any(|word| word.is("STDIN"));
                // A topic may be an error code, such as `errors#filtering`.
                let is_help = first.is_some_and(|word| word.is_any(&["HELP", "?"]));
                return (!has_rest && !is_help).then_some(token.start);
            }
            if token.kind != Kind::Comment && progress.add(&token) {
                progress = Progress::default();
            }
        }
        None
    }

    /// Counts a line that is no CQL.
    pub(crate) fn skip_line(&mut self) {
        self.position.1 += 1;
    }

    /// The bytes that belong to no finished statement.
    pub(crate) fn pending_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The unfinished statement at the end of the input, and what it lacks.
    pub(crate) fn finish(mut self) -> Option<(Statement, &'static str)> {
        let mut progress = std::mem::take(&mut self.progress);
        if let Some(open) = scan(&self.buffer, self.scanned).next() {
            progress.add(&open);
        }
        let lacks = self
            .awaited
            .unwrap_or(progress.block.map_or(";", Block::closing));
        (progress.tokens > 0).then(|| (self.cut(progress.start, progress.end), lacks))
    }

    fn cut(&mut self, start: usize, end: usize) -> Statement {
        self.advance(start);
        Statement {
            text: self.buffer[start..end].to_owned(),
            line: self.position.1 + 1,
            column: self.position.2,
            offset: self.discarded + start,
        }
    }

    fn advance(&mut self, to: usize) {
        let (at, line, column) = &mut self.position;
        for c in self.buffer[*at..to].chars() {
            (*line, *column) = if c == '\n' {
                (*line + 1, 0)
            } else {
                (*line, *column + 1)
            };
        }
        *at = to;
    }

    fn discard_done(&mut self) {
        let done = match (self.progress.tokens, self.awaited) {
            (0, None) => self.buffer.len(),
            (0, Some(_)) => self.scanned,
            _ => self.progress.start,
        };
        self.advance(done);
        self.buffer.drain(..done);
        self.position.0 = 0;
        self.discarded += done;
        for offset in [
            &mut self.scanned,
            &mut self.progress.start,
            &mut self.progress.end,
        ] {
            *offset = offset.saturating_sub(done);
        }
    }
}

/// The finished statements of a text, and the unfinished one.
pub(crate) fn split(text: &str) -> (Vec<Statement>, Option<(Statement, &'static str)>) {
    let mut splitter = Splitter::default();
    let statements = text
        .split('\n')
        .flat_map(|line| splitter.push(line))
        .collect();
    (statements, splitter.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_cqlsh_cannot_lex_is_dropped_with_its_statement() {
        let cases: [(&str, &[&str], &[&str]); 10] = [
            ("# it's\na;", &["a;"], &["line 1, char 1"]),
            ("a;\nb\n c @ d;\ne;", &["a;", "e;"], &["line 2, char 4"]),
            (
                "a; # b\n____\n\u{e9}\nc;",
                &["c;"],
                &["line 1, char 4", "line 1, char 1", "line 1, char 1"],
            ),
            ("a '\n#\n' ~\nb;", &["b;"], &["line 3, char 3"]),
            (
                "a_b '#' \"#\" $$#$$ /* #\n# */ ?; -- #",
                &["a_b '#' \"#\" $$#$$ /* #\n# */ ?;"],
                &[],
            ),
            (
                "BEGIN BATCH #\na;\n#\nAPPLY BATCH;",
                &["BEGIN BATCH #\na;\n#\nAPPLY BATCH;"],
                &[],
            ),
            (
                "BEGIN BATCH\na;\nAPPLY BATCH; #\nb;",
                &["b;"],
                &["line 3, char 14"],
            ),
            ("a 5\u{b5}s 5\u{3bc}s;", &["a 5\u{b5}s 5\u{3bc}s;"], &[]),
            ("HELP errors#filtering", &["HELP errors#filtering"], &[]),
            ("COPY t FROM STDIN #;", &["COPY t FROM STDIN #;"], &[]),
        ];
        for (text, expected, places) in cases {
            let mut splitter = Splitter::default();
            let (mut texts, mut complaints) = (Vec::new(), Vec::new());
            for line in text.split('\n') {
                match splitter.drop_unlexable(line) {
                    Some((_, complaint)) => complaints.push(complaint),
                    None => texts.extend(splitter.push(line).into_iter().map(|one| one.text)),
                }
            }
            assert_eq!(texts, expected, "{text}");
            assert_eq!(complaints.len(), places.len(), "{text}");
            for (complaint, place) in complaints.iter().zip(places) {
                assert!(complaint.contains(&format!("{place}\n")), "{complaint}");
            }
            assert_eq!(splitter.finish(), None, "{text}");
        }
    }

    #[test]
    fn a_transaction_is_one_statement() {
        for text in [
            "BEGIN TRANSACTION LET a = (b);\nIF c THEN d; END IF\nCOMMIT /* ; */\nTRANSACTION;",
            "explain analyze begin transaction a; end transaction;",
            "BEGIN TRANSACTION SELECT a.commit; IF end IS NULL THEN b = a.end; END IF END TRANSACTION;",
            "BEGIN TRANSACTION a 'COMMIT TRANSACTION;'; APPLY BATCH; COMMIT TRANSACTION;",
            "BEGIN TRANSACTION IF a THEN b; END IF; COMMIT TRANSACTION;",
            "BEGIN TRANSACTION IF a THEN b;\nELSE IF c THEN d;\nELSE e;\nEND IF COMMIT TRANSACTION;",
            "BEGIN TRANSACTION IF a THEN b; END IF COMMIT;",
            "BEGIN TRANSACTION; a; ROLLBACK;",
            "START TRANSACTION; a; COMMIT;",
        ] {
            let (statements, rest) = split(&format!("{text} next;"));
            let texts = Vec::from_iter(statements.iter().map(|one| one.text.as_str()));
            assert_eq!((texts, rest), (vec![text, "next;"], None));
        }
    }

    #[test]
    fn a_schema_batch_is_one_statement() {
        let text = "begin schema batch DROP TABLE a;\nCREATE FUNCTION f AS $$ a; $$;\nAPPLY BATCH;";
        let (statements, rest) = split(&format!("{text} DESCRIBE SCHEMA; BEGIN SCHEMA BATCH a;"));
        let texts = Vec::from_iter(statements.iter().map(|one| one.text.as_str()));
        assert_eq!(texts, [text, "DESCRIBE SCHEMA;"]);
        assert_eq!(rest.unwrap().1, "APPLY BATCH");
    }

    #[test]
    fn no_part_of_an_unfinished_transaction_is_a_statement() {
        for (text, lacks) in [
            ("BEGIN TRANSACTION;", "COMMIT TRANSACTION"),
            ("BEGIN TRANSACTION a;\nb;", "COMMIT TRANSACTION"),
            ("BEGIN TRANSACTION a; COMMIT TRANSACTION", ";"),
        ] {
            let (statements, rest) = split(text);
            assert_eq!((statements.len(), rest.unwrap().1), (0, lacks), "{text}");
        }
    }

    #[test]
    fn statements_end_where_cqlsh_ends_them() {
        let cases: [(&str, &[&str], Option<&str>); 14] = [
            ("a; b;; -- c;\n/* ; */", &["a;", "b;"], None),
            (
                "a ';''\n;' \";\" $$;\n'$$;",
                &["a ';''\n;' \";\" $$;\n'$$;"],
                None,
            ),
            (
                "begin batch a; b; apply\nbatch; c",
                &["begin batch a; b; apply\nbatch;"],
                Some(";"),
            ),
            ("BEGIN UNLOGGED BATCH a;", &[], Some("APPLY BATCH")),
            ("explain begin batch a; b;", &[], Some("APPLY BATCH")),
            (
                "EXPLAIN ANALYZE BEGIN BATCH a; APPLY BATCH; b;",
                &["EXPLAIN ANALYZE BEGIN BATCH a; APPLY BATCH;", "b;"],
                None,
            ),
            ("EXPLAIN BEGIN; a;", &["EXPLAIN BEGIN;", "a;"], None),
            ("BEGIN; a;", &["BEGIN;", "a;"], None),
            ("tracing on -- x\nexit", &["tracing on", "exit"], None),
            ("desc\ntables\n;", &["desc\ntables"], None),
            ("select\nhelp\nfrom t;", &["select\nhelp\nfrom t;"], None),
            ("source 'a\nb", &[], Some("'")),
            ("a; /* b", &["a;"], Some("*/")),
            ("a // it's\n;", &["a // it's\n;"], None),
        ];
        for (text, expected, lacks) in cases {
            let (statements, rest) = split(text);
            let texts: Vec<_> = statements.iter().map(|one| one.text.as_str()).collect();
            assert_eq!(
                (&texts[..], rest.map(|rest| rest.1)),
                (expected, lacks),
                "{text}"
            );
        }
    }
}
