//! The text that a driver prepares: the author's, with what a session or a later schema could change made explicit.

use cql_syntax::{QualifiedName, Select, Selectors, Span, Statement, is_plain_name};
use schema_compiler::clause::tokens::{self, Kind};

use super::typed::Column;
use crate::names;
use crate::source::Sources;

/// The parts of a statement that are rewritten.
pub(super) struct Rewrite<'a> {
    pub(super) statement: &'a Statement,
    pub(super) keyspace: &'a str,
    pub(super) tables: &'a [&'a QualifiedName],
    /// The SELECT whose rows are the result, and their columns.
    pub(super) result: Option<(&'a Select, &'a [Column])>,
}

impl Rewrite<'_> {
    pub(super) fn of(&self, cql: &str) -> String {
        let markers = self.statement.markers().iter();
        let mut edits = Vec::from_iter(markers.map(|marker| (marker.span, "?".to_owned())));
        for table in self.tables.iter().filter(|one| one.keyspace.is_none()) {
            let written = table.name.span.text(cql);
            edits.push((
                table.name.span,
                format!("{}.{written}", name(self.keyspace)),
            ));
        }
        // Running applications must get the same columns after one is added.
        if let Some((select, columns)) = self.result.filter(|(select, _)| !select.json)
            && let Selectors::All(star) = select.selectors
        {
            let all = Vec::from_iter(columns.iter().map(|one| name(&one.name)));
            edits.push((star, all.join(", ")));
        }
        edits.sort_by_key(|(span, _)| span.start);
        let Span { start, end } = self.statement.span;
        let (mut out, mut at) = (String::new(), start);
        for (span, text) in &edits {
            append(&mut out, Span::new(at, span.start).text(cql));
            append(&mut out, text);
            at = span.end;
        }
        append(&mut out, Span::new(at, end).text(cql));
        let margin = Span::new(0, start).text(cql).rsplit_once('\n');
        dedent(out, margin.map(|(_, margin)| indentation(margin)))
    }
}

fn name(name: &str) -> String {
    if is_plain_name(name) {
        names::cql(name)
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}

/// Keeps words apart that a sign has separated, as in `SELECT*FROM`.
fn append(out: &mut String, text: &str) {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    if out.ends_with(is_letter) && text.starts_with(is_letter) {
        out.push(' ');
    }
    out.push_str(text);
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches([' ', '\t']).len()
}

/// `first` is the indentation that the first line had, if it began a line.
fn dedent(text: String, first: Option<usize>) -> String {
    let (tokens, _) = tokens::lex(Sources::new().add("", ""), &text);
    let spans_lines =
        |kind: &Kind| matches!(kind, Kind::Text(text) | Kind::Name(text) if text.contains('\n'));
    if tokens.iter().any(|token| spans_lines(&token.kind)) {
        return text;
    }
    let others = text.lines().skip(1).filter(|line| !line.trim().is_empty());
    let common = others.map(indentation).chain(first).min().unwrap_or(0);
    let lines = text.lines().map(|line| {
        let rest = line.get(common.min(indentation(line))..);
        rest.unwrap_or(line).trim_end()
    });
    Vec::from_iter(lines).join("\n")
}
