//! The grammar of `COPY`, which is cqlsh's and no part of CQL.

use std::path::PathBuf;

use crate::error::{Error, excerpt};

const USAGE: &str = "COPY table [(column, ...)] FROM 'file' | FROM STDIN | TO 'file' | TO STDOUT [WITH option = value [AND ...]]";

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) keyspace: Option<String>,
    pub(crate) table: String,
    /// Empty for all.
    pub(crate) columns: Vec<String>,
    pub(crate) is_import: bool,
    /// `None` for standard input or output.
    pub(crate) file: Option<String>,
    /// Names in upper case.
    pub(crate) options: Vec<(String, String)>,
}

impl Statement {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let mut scanner = Scanner(text);
        scanner.statement().map_err(|what| match scanner.0.trim() {
            "" => format!("expected {what} at the end; write {USAGE}").into(),
            rest => format!("expected {what} before {}; write {USAGE}", excerpt(rest)).into(),
        })
    }
}

/// The parts of `keyspace.table`, or a single name.
pub(crate) fn qualified_name(text: &str) -> Result<(String, Option<String>), &'static str> {
    let mut scanner = Scanner(text);
    let (first, second) = (scanner.name(), scanner.mark('.').then(|| scanner.name()));
    match (first, second.transpose(), scanner.0) {
        (Ok(first), Ok(second), "") => Ok((first, second)),
        _ => Err("write KEYSPACE.TABLE or KEYSPACE"),
    }
}

/// A file name with `~` expanded.
pub(crate) fn path(name: &str) -> PathBuf {
    match name.strip_prefix("~/").zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest),
        None => name.into(),
    }
}

/// The rest of the text. An error says what was expected.
struct Scanner<'a>(&'a str);

type Scanned<T> = Result<T, &'static str>;

impl<'a> Scanner<'a> {
    fn statement(&mut self) -> Scanned<Statement> {
        self.keyword("COPY").then_some(()).ok_or("COPY")?;
        let mut copy = Statement {
            table: self.name()?,
            ..Statement::default()
        };
        if self.mark('.') {
            copy.keyspace = Some(std::mem::replace(&mut copy.table, self.name()?));
        }
        if self.mark('(') {
            copy.columns.push(self.name()?);
            while !self.mark(')') {
                self.mark(',').then_some(()).ok_or("a comma or )")?;
                copy.columns.push(self.name()?);
            }
        }
        copy.is_import = self.keyword("FROM");
        if !copy.is_import && !self.keyword("TO") {
            return Err("FROM or TO");
        }
        if !self.keyword(if copy.is_import { "STDIN" } else { "STDOUT" }) {
            copy.file = Some(self.quoted('\'').ok_or("a file name in single quotes")?);
        }
        while self.keyword(if copy.options.is_empty() {
            "WITH"
        } else {
            "AND"
        }) {
            let name = self.word().ok_or("an option")?.to_ascii_uppercase();
            self.mark('=').then_some(()).ok_or("=")?;
            let value = self.quoted('\'').or_else(|| self.signed_word());
            copy.options
                .push((name, value.ok_or("a value in single quotes")?));
        }
        self.mark(';');
        self.blanks();
        self.0.is_empty().then_some(copy).ok_or("the end")
    }

    fn blanks(&mut self) {
        loop {
            self.0 = self.0.trim_start();
            let end = match self.0.get(..2) {
                Some("--" | "//") => "\n",
                Some("/*") => "*/",
                _ => return,
            };
            self.0 = self.0[2..].split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    fn mark(&mut self, mark: char) -> bool {
        self.blanks();
        let rest = self.0.strip_prefix(mark);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn word(&mut self) -> Option<&'a str> {
        self.blanks();
        let rest = (self.0).trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        let word = &self.0[..self.0.len() - rest.len()];
        self.0 = rest;
        (!word.is_empty()).then_some(word)
    }

    fn signed_word(&mut self) -> Option<String> {
        let sign = if self.mark('-') { "-" } else { "" };
        let word = format!("{sign}{}", self.word()?);
        if self.mark('.') {
            return Some(format!("{word}.{}", self.word()?));
        }
        Some(word)
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        let before = self.0;
        let found = self.word().is_some_and(|w| w.eq_ignore_ascii_case(keyword));
        if !found {
            self.0 = before;
        }
        found
    }

    fn quoted(&mut self, quote: char) -> Option<String> {
        self.blanks();
        let (mut rest, mut text) = (self.0.strip_prefix(quote)?, String::new());
        loop {
            let (part, after) = rest.split_once(quote)?;
            text.push_str(part);
            let Some(more) = after.strip_prefix(quote) else {
                self.0 = after;
                return Some(text);
            };
            text.push(quote);
            rest = more;
        }
    }

    fn name(&mut self) -> Scanned<String> {
        let name = self.quoted('"');
        (name.or_else(|| self.word().map(str::to_ascii_lowercase))).ok_or("a name")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_parts_are_read() {
        let text = "copy Ks.\"T\"\"\" (a, \"B\") /* c */ from 'it''s' with Header=true AND ttl = -1 and null='';";
        let options = [("HEADER", "true"), ("TTL", "-1"), ("NULL", "")];
        let expected = Statement {
            keyspace: Some("ks".into()),
            table: "T\"".into(),
            columns: vec!["a".into(), "B".into()],
            is_import: true,
            file: Some("it's".into()),
            options: options.map(|(k, v)| (k.into(), v.into())).into(),
        };
        assert_eq!(Statement::parse(text), Ok(expected));
    }

    #[test]
    fn errors_show_the_place() {
        for (text, start) in [
            (
                "COPY t FROM a.csv",
                "expected a file name in single quotes before 'a.csv'",
            ),
            ("COPY t TO STDIN", "expected a file name"),
            ("COPY t (a b) TO STDOUT", "expected a comma or ) before 'b)"),
            (
                "COPY t TO STDOUT WITH a = 1, b = 2",
                "expected the end before ', b",
            ),
            ("COPY t", "expected FROM or TO at the end"),
        ] {
            let error = Statement::parse(text).unwrap_err().to_string();
            assert!(error.starts_with(start), "{error}");
        }
    }
}
