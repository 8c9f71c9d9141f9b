//! The texts of `HELP`.

use crate::{commands, extension, manual};

/// What the commands do.
const PURPOSES: [(&str, &str); 16] = [
    (
        "CAPTURE",
        "Append results to a file instead of showing them",
    ),
    ("CLEAR", "Clear the screen"),
    ("CONSISTENCY", "Show or set the consistency level"),
    ("COPY", "Import or export CSV or JSON Lines"),
    ("ELAPSED", "Show how long each statement takes"),
    ("EXIT", "Leave the shell; so do QUIT and Ctrl-D"),
    (
        "EXPAND",
        "One line per column; AUTO if a table does not fit",
    ),
    ("FORMAT", "Show or set the format of results"),
    ("HELP", "Show this, or the form of a command or statement"),
    ("HISTORY", "Show the last entries of the history"),
    ("LOGIN", "Connect as another role"),
    ("PAGING", "Pause after each page of rows"),
    ("SERIAL", "The consistency level of conditional updates"),
    ("SHOW", "The server's version, the connection, or a trace"),
    ("SOURCE", "Run a script"),
    ("TRACING", "Show the trace of each statement"),
];

/// Each topic begins with `# ` and its names.
const TOPICS: &str = include_str!("help/topics.txt");

fn purposes() -> impl Iterator<Item = (&'static str, &'static str)> {
    let added = extension::commands().iter();
    let added = added.map(|command| (command.name, command.purpose));
    PURPOSES.into_iter().chain(added)
}

fn statements() -> impl Iterator<Item = (Vec<&'static str>, &'static str)> {
    let topics = TOPICS.trim_start_matches("# ").split("\n# ");
    let topics = topics.filter_map(|topic| topic.split_once('\n'));
    topics.map(|(names, text)| (names.split(", ").collect(), text.trim_end()))
}

pub(crate) fn overview() -> String {
    let mut text = "CQL statements end with a semicolon. Tab completes, Ctrl-R searches the history,\nand Ctrl-C cancels.\n\n".to_owned();
    text.push_str("  DESCRIBE     Show the schema, as in DESCRIBE TABLES or DESCRIBE name\n");
    for (name, purpose) in purposes() {
        text.push_str(&format!("  {name:12} {purpose}\n"));
    }
    text + "\nHELP COPY, HELP CREATE INDEX or HELP TTL shows how one is written, with an example.\nHELP filtering explains the error code [errors#filtering]."
}

/// The help on words such as `create index`, cqlsh's `CREATE_INDEX`, or `errors#filtering`.
pub(crate) fn topic(words: &str) -> Option<String> {
    let name = words
        .trim_matches(['[', ']', '\'', '"'])
        .replace('_', " ")
        .to_ascii_uppercase();
    if let Some(code) = name.strip_prefix("ERRORS#") {
        return error(code);
    }
    if name == "ERRORS" {
        let codes: Vec<_> = manual::errors().map(|(code, _)| code).collect();
        return Some(format!(
            "HELP errors#code explains one of these codes: {}.",
            codes.join(", ")
        ));
    }
    let words: Vec<_> = name.split_whitespace().collect();
    // `DROP TABLE` has no topic of its own, but `DROP` has.
    let mut names = (1..=words.len().min(3))
        .rev()
        .filter_map(|count| Some(words.get(..count)?.join(" ")));
    names.find_map(|name| {
        statement(&name)
            .or_else(|| command(&name))
            .or_else(|| error(&name))
    })
}

fn statement(name: &str) -> Option<String> {
    if let Some((_, text)) = statements().find(|(names, _)| names.contains(&name)) {
        return Some(text.to_owned());
    }
    let titles = statements().filter_map(|(names, _)| names.first().copied());
    let kinds: Vec<_> = titles
        .filter(|title| title.split(' ').next() == Some(name))
        .collect();
    (!kinds.is_empty()).then(|| format!("HELP {}", kinds.join("\nHELP ")))
}

fn error(name: &str) -> Option<String> {
    let (_, text) = manual::errors().find(|(code, _)| code.eq_ignore_ascii_case(name))?;
    Some(format!(
        "{}\n\nAll codes are in docs/reference/errors.md, which each node serves at /errors on its REST port.",
        cql_text::plain_text(text.trim())
    ))
}

fn command(name: &str) -> Option<String> {
    let (_, usage, words) = commands::forms().find(|(one, ..)| *one == name)?;
    let mut text = usage.to_owned();
    if let Some((_, purpose)) = purposes().find(|(one, _)| *one == name) {
        text.push_str(&format!("\n{purpose}."));
    }
    let list = |words: Vec<&str>| words.join(", ").to_uppercase();
    if name == "CONSISTENCY" {
        text.push_str(&format!("\nLevels: {}", list(words.to_vec())));
    } else if name == "COPY" {
        text.push_str("\n\nExample:\n    COPY users (id, name) TO 'users.csv' WITH HEADER = true;");
        for (direction, is_import) in [("FROM", true), ("TO", false)] {
            let options = list(cql_transfer::option_names(is_import).collect());
            text.push_str(&format!("\n\nOptions of COPY {direction}: {options}"));
        }
    }
    Some(text)
}

/// The words that may follow `HELP` and these words.
pub(crate) fn next_words(before: &[&str]) -> Vec<&'static str> {
    let titles = statements().filter_map(|(names, _)| names.first().copied());
    let titles = purposes()
        .map(|(name, _)| name)
        .chain(titles)
        .chain(["ERRORS"]);
    let next = |title: &'static str| {
        let mut words = title.split(' ');
        let begins = before.iter().all(|word| {
            words
                .next()
                .is_some_and(|own| own.eq_ignore_ascii_case(word))
        });
        words.next().filter(|_| begins)
    };
    titles.filter_map(next).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_topic_has_an_example_that_parses() {
        for (names, text) in statements() {
            let (_, examples) = text.split_once("\nExample").unwrap();
            for example in examples.lines().skip(1) {
                assert!(cql_syntax::parse_statement(example).is_ok(), "{example}");
            }
            assert!(names.iter().all(|name| topic(name).unwrap() == text));
        }
    }

    #[test]
    fn topics_are_found_as_people_write_them() {
        for (words, start) in [
            ("create  index", "CREATE INDEX"),
            ("CREATE_TABLE", "CREATE TABLE"),
            ("create", "HELP CREATE AGGREGATE\n"),
            ("begin transaction", "BEGIN TRANSACTION"),
            ("transactional_mode", "CREATE TABLE ... WITH"),
            ("create unique index", "CREATE UNIQUE"),
            ("coalesce", "coalesce(value"),
            ("drop table", "DROP KEYSPACE"),
            ("serial consistency", "SERIAL CONSISTENCY"),
            ("filtering", "The query would read"),
            ("[errors#unknown-table]", "Unquoted names"),
            ("paging", "PAGING ["),
            ("errors#paging", "A paging state"),
        ] {
            assert!(topic(words).unwrap().starts_with(start), "{words}");
        }
        assert_eq!(topic("errors#select"), None);
    }
}
