//! Golden scripts: `testscripts/` say what a text parses to.
//!
//! A command is a text behind `>`, in which `\n` begins a new line. A tag before it says what is shown:
//!
//! * none: the statement as parsed, or the error in one line behind `!`.
//! * `[ast]`: the tree too, without what is absent, empty or false.
//! * `[draw]`: the error with the place drawn under the text.
//! * `[type]`: the text as a type.
//! * `[script]`: several statements, each on a line.
//!
//! What is shown of a statement must parse to the same tree, and its spans must lie in the text.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::error::Error;
use std::fmt::Write as _;

use cql_syntax::{Statement, parse_statement, parse_statements, parse_type};
use goldenscript::{Command, Context, Runner};
use rstest::rstest;

#[rstest]
#[case("access")]
#[case("annotations")]
#[case("batch")]
#[case("constraints")]
#[case("delete")]
#[case("describe")]
#[case("errors")]
#[case("insert")]
#[case("keyspaces")]
#[case("names")]
#[case("objects")]
#[case("schema_batch")]
#[case("select")]
#[case("sql_spellings")]
#[case("tables")]
#[case("terms")]
#[case("transaction")]
#[case("types")]
#[case("update")]
#[case("where")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    goldenscript::run(&mut Parser, format!("{folder}/{name}")).unwrap();
}

struct Parser;

impl Runner for Parser {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let text = command.name.replace("\\n", "\n");
        let tag = context.tags.first().map(String::as_str);
        if let Ok(statement) = parse_statement(&text) {
            prints_what_it_parsed(&statement, &text);
            has_spans_in(&text, &statement);
        }
        let shown = match tag {
            None => parse_statement(&text).map(|statement| show(&statement)),
            Some("ast") => parse_statement(&text).map(|statement| {
                let tree = compact(&format!("{:?}", statement.kind));
                format!("{}\n{tree}", show(&statement))
            }),
            Some("type") => parse_type(&text).map(|ty| format!("{ty}\n{:?}", ty.kind)),
            Some("script") => parse_statements(&text).map(|statements| {
                let shown: Vec<String> = statements.iter().map(show).collect();
                if shown.is_empty() {
                    "no statement".to_owned()
                } else {
                    shown.join("\n")
                }
            }),
            Some("draw") => match parse_statement(&text) {
                Ok(statement) => Ok(show(&statement)),
                Err(error) => return Ok(error.render(&text)),
            },
            Some(other) => return Err(format!("there is no tag {other}").into()),
        };
        Ok(shown.unwrap_or_else(|error| format!("! {error}")))
    }
}

fn show(statement: &Statement) -> String {
    let mut shown = statement.to_string();
    if !statement.markers().is_empty() {
        write!(shown, "\nmarkers {:?}", statement.markers()).unwrap();
    }
    shown
}

/// Takes out fields that say nothing: `, limit: None`.
fn compact(tree: &str) -> String {
    let mut tree = tree.replace(" { parameters: [] }", " {}");
    for nothing in [": None", ": false", ": []", ": Using {}"] {
        let mut from = 0;
        while let Some(found) = tree[from..].find(nothing) {
            let (at, end) = (from + found, from + found + nothing.len());
            let start = tree[..at]
                .rfind([' ', '(', '{'])
                .map_or(0, |space| space + 1);
            if tree[end..].starts_with(", ") {
                tree.replace_range(start..end + 2, "");
                from = start;
            } else if tree[end..].starts_with(" }") {
                let start = start - usize::from(tree[..start].ends_with(' '));
                let start = start - usize::from(tree[..start].ends_with(','));
                tree.replace_range(start..end, "");
                from = start;
            } else {
                from = end;
            }
        }
    }
    tree
}

/// Takes the spans out of a tree: `@3..7`, `span: 3..7`, `(3..7)`.
fn without_spans(tree: &str) -> String {
    let mut out = String::with_capacity(tree.len());
    let mut rest = tree;
    while let Some(digit) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, after) = rest.split_at(digit);
        out.push_str(before);
        let number = |text: &str| {
            text.find(|c: char| !c.is_ascii_digit())
                .unwrap_or(text.len())
        };
        let start = number(after);
        let end = after[start..].strip_prefix("..").map(number).unwrap_or(0);
        if end > 0 {
            rest = &after[start + 2 + end..];
        } else {
            out.push_str(&after[..start]);
            rest = &after[start..];
        }
    }
    out.push_str(rest);
    out
}

fn prints_what_it_parsed(statement: &Statement, text: &str) {
    let printed = statement.to_string();
    let again = parse_statement(&printed).unwrap_or_else(|error| panic!("{printed}: {error}"));
    assert_eq!(printed, again.to_string());
    let (first, second) = (format!("{statement:?}"), format!("{again:?}"));
    assert_eq!(without_spans(&first), without_spans(&second), "{text}");
}

fn has_spans_in(text: &str, statement: &Statement) {
    let alone = parse_statement(statement.span.text(text)).unwrap();
    assert_eq!(alone.to_string(), statement.to_string());
    for (index, marker) in statement.markers().iter().enumerate() {
        assert_eq!(usize::from(marker.index), index);
        assert!(marker.span.text(text).starts_with(['?', ':']), "{text}");
    }
}
