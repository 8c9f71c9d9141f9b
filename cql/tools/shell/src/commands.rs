//! The commands that the shell runs itself.

use std::path::{Path, PathBuf};

use cql_text::Lookalike;
use scylla::statement::{Consistency, SerialConsistency};
use uuid::Uuid;

use crate::extension;
use crate::failure::Failure;
use crate::output::{Expand, Format};
use crate::scan::{Kind, Token, code};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Paging {
    Off,
    /// As many rows as the terminal has room for.
    Screen,
    Rows(i32),
}

const SWITCH: &[&str] = &["ON", "OFF"];
const SERIAL_LEVELS: &[&str] = &["SERIAL", "LOCAL_SERIAL"];
const LEVELS: &[&str] = &[
    "ANY",
    "ONE",
    "TWO",
    "THREE",
    "QUORUM",
    "ALL",
    "LOCAL_QUORUM",
    "EACH_QUORUM",
    "LOCAL_ONE",
    "SERIAL",
    "LOCAL_SERIAL",
];

/// The name of a command, how it is written, and the words that may follow the name.
pub(crate) type Form = (&'static str, &'static str, &'static [&'static str]);

const COMMANDS: [Form; 18] = [
    ("CAPTURE", "CAPTURE ['file' | OFF]", &["OFF"]),
    ("CLEAR", "CLEAR", &[]),
    ("CLS", "CLS", &[]),
    ("CONSISTENCY", "CONSISTENCY [level]", LEVELS),
    (
        "COPY",
        "COPY table [(columns)] FROM|TO 'file' [WITH options];",
        &[],
    ),
    ("ELAPSED", "ELAPSED [ON | OFF]", SWITCH),
    ("EXIT", "EXIT", &[]),
    ("EXPAND", "EXPAND [ON | OFF | AUTO]", &["ON", "OFF", "AUTO"]),
    (
        "FORMAT",
        "FORMAT [TABLE | CSV | JSON]",
        &["TABLE", "CSV", "JSON"],
    ),
    ("HELP", "HELP [topic]", &[]),
    ("HISTORY", "HISTORY [entries]", &[]),
    ("LOGIN", "LOGIN role ['password']", &[]),
    ("PAGING", "PAGING [ON | OFF | rows]", SWITCH),
    ("QUIT", "QUIT", &[]),
    (
        "SERIAL",
        "SERIAL CONSISTENCY [SERIAL | LOCAL_SERIAL]",
        &["CONSISTENCY"],
    ),
    (
        "SHOW",
        "SHOW VERSION | HOST | SESSION id",
        &["VERSION", "HOST", "SESSION"],
    ),
    ("SOURCE", "SOURCE 'file'", &[]),
    ("TRACING", "TRACING [ON | OFF]", SWITCH),
];

/// Without an argument, a setting is shown.
#[derive(Debug, PartialEq)]
pub(crate) enum Command {
    Capture(Option<Option<PathBuf>>),
    Clear,
    Consistency(Option<Consistency>),
    Copy,
    Elapsed(Option<bool>),
    Exit,
    Expand(Option<Expand>),
    Format(Option<Format>),
    Help(Option<String>),
    History(Option<usize>),
    Login(String, Option<String>),
    Paging(Option<Paging>),
    SerialConsistency(Option<SerialConsistency>),
    ShowHost,
    ShowSession(Uuid),
    ShowVersion,
    Source(PathBuf),
    Tracing(Option<bool>),
}

/// The shell's own commands, and those of its caller.
pub(crate) fn forms() -> impl Iterator<Item = Form> {
    let added = extension::commands().iter();
    let added = added.map(|command| (command.name, command.usage, command.words));
    COMMANDS.into_iter().chain(added)
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    forms().map(|(name, ..)| name)
}

/// If a statement that begins with `first` needs no semicolon, the tokens that it has at least.
pub(crate) fn ends_with_line(first: &Token<'_>) -> Option<usize> {
    if first.is_any(&["DESC", "DESCRIBE"]) {
        return Some(2);
    }
    (first.is_any(&["?", "\\"]) || !first.is("COPY") && names().any(|name| first.is(name)))
        .then_some(1)
}

/// The keywords that may follow the beginning of a command.
pub(crate) fn next_words(tokens: &[Token<'_>]) -> &'static [&'static str] {
    match tokens {
        [first] => forms()
            .find(|(name, ..)| first.is(name))
            .map_or(&[], |command| command.2),
        [first, _] if first.is("SERIAL") => SERIAL_LEVELS,
        _ => &[],
    }
}

fn choose<T: Copy>(word: &str, words: &[&str], values: &[T]) -> Result<T, String> {
    assert_eq!(words.len(), values.len());
    let found = words
        .iter()
        .zip(values)
        .find(|(one, _)| one.eq_ignore_ascii_case(word));
    found
        .map(|(_, value)| *value)
        .ok_or_else(|| format!("expected one of {}", words.join(", ")))
}

pub(crate) fn consistency(word: &str) -> Result<Consistency, String> {
    use Consistency::{
        All, Any, EachQuorum, LocalOne, LocalQuorum, LocalSerial, One, Quorum, Serial, Three, Two,
    };
    let levels = [
        Any,
        One,
        Two,
        Three,
        Quorum,
        All,
        LocalQuorum,
        EachQuorum,
        LocalOne,
        Serial,
        LocalSerial,
    ];
    choose(word, LEVELS, &levels)
}

pub(crate) fn serial_consistency(word: &str) -> Result<SerialConsistency, String> {
    choose(
        word,
        SERIAL_LEVELS,
        &[SerialConsistency::Serial, SerialConsistency::LocalSerial],
    )
}

pub(crate) fn format(word: &str) -> Result<Format, String> {
    choose(
        word,
        &["table", "csv", "json"],
        &[Format::Table, Format::Csv, Format::Json],
    )
}

fn switch(word: &str) -> Result<bool, String> {
    choose(word, SWITCH, &[true, false])
}

fn expand(word: &str) -> Result<Expand, String> {
    choose(
        word,
        &["ON", "OFF", "AUTO"],
        &[Expand::On, Expand::Off, Expand::Auto],
    )
}

fn paging(word: &str) -> Result<Paging, String> {
    match (switch(word), word.parse()) {
        (Ok(true), _) => Ok(Paging::Screen),
        (Ok(false), _) => Ok(Paging::Off),
        (_, Ok(rows @ 1..)) => Ok(Paging::Rows(rows)),
        _ => Err("expected ON, OFF or a positive number of rows".to_owned()),
    }
}

fn entries(word: &str) -> Result<usize, String> {
    word.parse()
        .map_err(|_| "expected a number of entries".to_owned())
}

/// Replaces a leading `~`.
pub(crate) fn expand_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

fn path(token: &Token<'_>) -> Option<PathBuf> {
    Some(expand_home(token.unquoted('\'')?.as_ref()))
}

/// What to write in place of a command of psql or MySQL.
fn instead(first: &Token<'_>, rest: &[Token<'_>], text: &str) -> Option<String> {
    let after = |word: &Token<'_>| {
        rest.last()
            .map_or("", |last| text[word.end()..last.end()].trim())
    };
    let word = rest.first().map(|word| word.text.to_ascii_lowercase());
    let name = rest.first().map_or("", after);
    let command = match (
        first.text.to_ascii_lowercase().as_str(),
        word.as_deref().unwrap_or(""),
    ) {
        ("show", "tables") | ("\\", "dt") => "DESCRIBE TABLES".to_owned(),
        ("show", "keyspaces" | "databases" | "schemas") | ("\\", "l" | "dn") => {
            "DESCRIBE KEYSPACES".to_owned()
        }
        ("show", "create" | "columns" | "index" | "indexes") => {
            format!("DESCRIBE {}", rest.get(1).map_or("name", after))
        }
        ("show", "users" | "roles") | ("\\", "du") => "LIST ROLES;".to_owned(),
        ("show", "replicas") => "messina nodetool getendpoints KEYSPACE TABLE KEY".to_owned(),
        ("\\", "d") if name.is_empty() => "DESCRIBE TABLES".to_owned(),
        ("\\", "d") => format!("DESCRIBE {}", name.trim_start_matches(['+', ' '])),
        ("\\", "c") => format!("USE {name};"),
        ("\\", "q") => "EXIT".to_owned(),
        ("\\", "x") => "EXPAND ON".to_owned(),
        ("\\", _) => "HELP".to_owned(),
        _ => return None,
    };
    Some(format!(
        "the shell has no such command; did you mean {command}?"
    ))
}

/// `None` for a statement that the server runs.
pub(crate) fn parse(text: &str) -> Option<Result<Command, Failure>> {
    let first = code(text).next()?;
    let name = if first.is("?") { "HELP" } else { first.text };
    let known = COMMANDS
        .iter()
        .find(|(one, ..)| one.eq_ignore_ascii_case(name));
    if known.is_none() && !first.is("\\") {
        return None;
    }
    let arguments: Vec<_> = code(text).skip(1).filter(|token| !token.is(";")).collect();
    if let Some(message) = instead(&first, &arguments, text) {
        return Some(Err(Failure::statement(message)));
    }
    let (name, usage, _) = known?;
    let place = arguments
        .first()
        .zip(arguments.last())
        .map_or(first.range(), |(from, to)| from.start..to.end());
    let command = interpret(name, &arguments, &text[place.clone()]);
    Some(
        command
            .unwrap_or_else(|| {
                let mut symbols = arguments.iter().filter(|token| token.kind == Kind::Symbol);
                Err(
                    match symbols.find_map(|token| Lookalike::first_in(token.text)) {
                        Some(found) => format!("the command has {found}"),
                        None => format!("write {usage}"),
                    },
                )
            })
            .map_err(|message| Failure::Statement {
                message,
                place: Some(place),
            }),
    )
}

/// `None` if the arguments, whose text is `written`, have the wrong form.
fn interpret(
    name: &str,
    arguments: &[Token<'_>],
    written: &str,
) -> Option<Result<Command, String>> {
    fn setting<T>(
        arguments: &[Token<'_>],
        value: fn(&str) -> Result<T, String>,
        command: fn(Option<T>) -> Command,
    ) -> Option<Result<Command, String>> {
        let word = arguments.first().map(|word| value(word.text));
        (arguments.len() <= 1).then(|| word.transpose().map(command))
    }
    let role = |token: &Token<'_>| {
        let word = (token.kind == Kind::Word).then(|| token.text.to_owned());
        word.or(token.unquoted('\'')).or(token.unquoted('"'))
    };
    Some(Ok(match (name, arguments) {
        ("CONSISTENCY", _) => return setting(arguments, consistency, Command::Consistency),
        ("ELAPSED", _) => return setting(arguments, switch, Command::Elapsed),
        ("EXPAND", _) => return setting(arguments, expand, Command::Expand),
        ("FORMAT", _) => return setting(arguments, format, Command::Format),
        ("HISTORY", _) => return setting(arguments, entries, Command::History),
        ("PAGING", _) => return setting(arguments, paging, Command::Paging),
        ("TRACING", _) => return setting(arguments, switch, Command::Tracing),
        ("SERIAL", [word, rest @ ..]) if word.is("CONSISTENCY") => {
            return setting(rest, serial_consistency, Command::SerialConsistency);
        }
        ("CAPTURE", []) => Command::Capture(None),
        ("CAPTURE", [word]) if word.is("OFF") => Command::Capture(Some(None)),
        ("CAPTURE", [file]) => Command::Capture(Some(Some(path(file)?))),
        ("CLEAR" | "CLS", []) => Command::Clear,
        ("COPY", _) => Command::Copy,
        ("EXIT" | "QUIT", []) => Command::Exit,
        ("HELP", _) => Command::Help(arguments.first().map(|_| written.to_owned())),
        ("LOGIN", [name]) => Command::Login(role(name)?, None),
        ("LOGIN", [name, password]) => Command::Login(role(name)?, Some(password.unquoted('\'')?)),
        ("SHOW", [word]) if word.is("HOST") => Command::ShowHost,
        ("SHOW", [word]) if word.is("VERSION") => Command::ShowVersion,
        ("SHOW", [word, ..]) if word.is("SESSION") => {
            Command::ShowSession(written[word.text.len()..].trim().parse().ok()?)
        }
        ("SOURCE", [file]) => Command::Source(path(file)?),
        _ => return None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_told_from_cql() {
        let parsed =
            |text| parse(text).map(|result| result.map_err(|failure| failure.message().unwrap()));
        let rejected = |message: &str| Some(Err(message.to_owned()));
        assert_eq!(parsed("SELECT * FROM paging;"), None);
        assert_eq!(
            parsed("paging 5;"),
            Some(Ok(Command::Paging(Some(Paging::Rows(5)))))
        );
        assert_eq!(
            parsed("source 'it''s'"),
            Some(Ok(Command::Source("it's".into())))
        );
        assert_eq!(parsed("source a.cql"), rejected("write SOURCE 'file'"));
        assert_eq!(parsed("tracing maybe"), rejected("expected one of ON, OFF"));
        assert_eq!(
            parsed("paging 0"),
            rejected("expected ON, OFF or a positive number of rows")
        );
        for (text, command) in [
            ("SHOW TABLES;", "DESCRIBE TABLES"),
            ("show create table shop.users;", "DESCRIBE shop.users"),
            ("\\d+ users", "DESCRIBE users"),
        ] {
            assert!(
                parsed(text)
                    .unwrap()
                    .unwrap_err()
                    .ends_with(&format!("mean {command}?"))
            );
        }
        for name in LEVELS {
            assert_eq!(cql_client::level_name(consistency(name).unwrap()), *name);
        }
    }
}
