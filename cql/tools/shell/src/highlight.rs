//! Colors for the text in the editor.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::commands;
use crate::scan::{Kind, scan};
use crate::terminal::{Colors, style};

pub(crate) const TYPES: [&str; 27] = [
    "ascii",
    "bigint",
    "blob",
    "boolean",
    "counter",
    "date",
    "decimal",
    "double",
    "duration",
    "float",
    "frozen",
    "inet",
    "int",
    "list",
    "map",
    "set",
    "smallint",
    "text",
    "time",
    "timestamp",
    "timeuuid",
    "tinyint",
    "tuple",
    "uuid",
    "varchar",
    "varint",
    "vector",
];

/// The reserved words, and those that are seldom names.
static KEYWORDS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let free = "ann as between clustering commit contains distinct else end exists explain filtering group json key keyspaces \
                let like partition per role static tables then transaction ttl type unique values";
    let all = cql_syntax::reserved_words().chain(free.split(' ').map(str::to_owned));
    all.map(|word| word.to_ascii_lowercase()).collect()
});

pub(crate) fn highlight(text: &str) -> String {
    let (mut painted, mut copied, mut is_first) = (String::new(), 0, true);
    for token in scan(text, 0) {
        let style = match token.kind {
            Kind::Word if KEYWORDS.contains(&token.text.to_ascii_lowercase()) => style::KEYWORD,
            Kind::Word
                if is_first
                    && (token.is("LIST") || commands::names().any(|name| token.is(name))) =>
            {
                style::KEYWORD
            }
            Kind::Word if token.is_any(&TYPES) => style::TYPE,
            Kind::Number => style::NUMBER,
            Kind::String => style::STRING,
            Kind::Comment => style::DIM,
            Kind::Word | Kind::QuotedName | Kind::Symbol => "",
        };
        is_first = token.is(";") || is_first && token.kind == Kind::Comment;
        painted.push_str(&text[copied..token.start]);
        painted.push_str(&Colors(true).paint(style, token.text));
        copied = token.end();
    }
    painted + &text[copied..]
}
