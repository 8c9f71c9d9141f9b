//! Shows a failed statement with the place marked.

use std::ops::Range;

use cql_client::escape_controls;
use cql_text::Lookalike;

use crate::scan::{Kind, code};
use crate::split::Statement;
use crate::terminal::{Colors, escape_lines, fill, fitting, style, width};
use crate::{commands, secret};

/// Lines of the statement above the marked one.
const CONTEXT_LINES: usize = 2;

/// What stands before a name in messages of Cassandra and ScyllaDB that have no position.
const BEFORE_NAME: [&str; 12] = [
    "undefined column name ",
    "unknown identifier ",
    "unrecognized name ",
    "unconfigured table ",
    "unknown function ",
    "unknown type ",
    "unknown property ",
    " constant (",
    "unknown field ",
    "table ",
    "keyspace ",
    "column ",
];

/// A server's message without the position in it, and the bytes of `text` that it is about.
pub(crate) fn locate(message: &str, text: &str) -> (String, Option<Range<usize>>) {
    positioned(message, text).unwrap_or_else(|| (message.to_owned(), named(message, text)))
}

/// The line and column of `1:7 ...`, and what follows them. Cassandra has the end of the text at `0:-1`.
fn position(text: &str) -> Option<(usize, i64, &str)> {
    let (line, rest) = text.split_once(':')?;
    let (column, rest) = rest.split_once(' ')?;
    Some((line.parse().ok()?, column.parse().ok()?, rest))
}

/// `line 1:7 message` of a syntax error, or `message (line 1:7 'text'); hint` of our planner.
fn positioned(message: &str, text: &str) -> Option<(String, Option<Range<usize>>)> {
    if let Some((line, column, rest)) = message.strip_prefix("line ").and_then(position) {
        let start = offset(text, line, column);
        let token = code(text).find(|token| token.start == start);
        return Some((
            rest.trim_start_matches(": ").to_owned(),
            Some(token.map_or(start..start, |token| token.range())),
        ));
    }
    let (before, after) = message.rsplit_once(" (line ")?;
    let (line, column, rest) = position(after)?;
    let rest = rest.strip_prefix('\'')?;
    let end = rest
        .find("'); ")
        .or(rest.find("') ["))
        .or(rest.strip_suffix("')").map(str::len))?;
    let start = offset(text, line, column);
    let excerpt = rest[..end].trim_end_matches("...");
    let length = if text[start..].starts_with(excerpt) {
        excerpt.len()
    } else {
        0
    };
    let after = &rest[end + 2..];
    // Some messages end in a full stop, as in Cassandra, and the hint continues their sentence.
    let before = before
        .strip_suffix('.')
        .filter(|_| after.starts_with(';'))
        .unwrap_or(before);
    Some((format!("{before}{after}"), Some(start..start + length)))
}

fn offset(text: &str, line: usize, column: i64) -> usize {
    let (Some(above), Ok(column)) = (line.checked_sub(1), usize::try_from(column)) else {
        return text.len();
    };
    let start: usize = text.split_inclusive('\n').take(above).map(str::len).sum();
    text[start..]
        .char_indices()
        .nth(column)
        .map_or(text.len(), |(at, _)| start + at)
}

/// The token that a message names, if the statement has it once.
fn named(message: &str, text: &str) -> Option<Range<usize>> {
    let lower = message.to_ascii_lowercase();
    BEFORE_NAME.iter().find_map(|before| {
        let rest = &message[lower.find(before)? + before.len()..];
        // Other messages name the table too, which is not their mistake.
        if matches!(*before, "table " | "keyspace " | "column ") && !lower.contains("exist") {
            return None;
        }
        let name = rest
            .split(if before.ends_with('(') { ')' } else { ' ' })
            .next()?;
        let name = name.trim_matches(['\'', '"', '.', ',']);
        let name = if before.ends_with('(') {
            name
        } else {
            name.rsplit('.').next()?
        };
        let mut found = code(text).filter(|token| {
            token
                .name()
                .or(token.unquoted('\''))
                .as_deref()
                .unwrap_or(token.text)
                == name
        });
        found
            .next()
            .filter(|_| found.next().is_none())
            .map(|token| token.range())
    })
}

/// What our own grammar and commands suggest for a syntax error, unless the message has it already.
pub(crate) fn with_hint(message: String, text: &str) -> String {
    let Err(error) = cql_syntax::parse_statement(text) else {
        return message;
    };
    if let Some(found) = error
        .span
        .text(text)
        .chars()
        .next()
        .and_then(Lookalike::of)
        .filter(|_| error.help.is_none())
    {
        return format!("{message}; it is {found}");
    }
    let word = error.span.text(text).to_ascii_uppercase();
    let command =
        cql_suggest::did_you_mean(&word, commands::names()).filter(|_| error.span.start == 0);
    match error
        .help
        .or(command.map(|name| format!("did you mean {name}?")))
    {
        Some(hint) if !message.contains(&hint) => format!("{message}; {hint}"),
        _ => message,
    }
}

/// A message of our planner without its hint, and that hint. The parser's messages begin with theirs.
fn split_hint(message: &str) -> Option<(String, &str)> {
    let (text, code) = message.rsplit_once(" [errors#")?;
    let is_outside_value = |cause: &str| {
        cause.matches('(').count() == cause.matches(')').count()
            && cause.matches('\'').count().is_multiple_of(2)
    };
    let mut splits = text.match_indices("; ").map(|(at, _)| text.split_at(at));
    let (cause, hint) = splits.find(|(cause, _)| is_outside_value(cause))?;
    let hint = hint.strip_prefix("; ").filter(|_| code != "syntax]")?;
    Some((format!("{cause} [errors#{code}"), hint))
}

/// An error and what it is about.
pub(crate) struct Report<'a> {
    pub(crate) message: &'a str,
    pub(crate) place: Option<Range<usize>>,
    pub(crate) statement: &'a Statement,
    /// The name of the script.
    pub(crate) file: Option<&'a str>,
}

impl Report<'_> {
    /// The message and the place without passwords, and the statement without them if it has any.
    fn without_secrets(&self) -> (String, Option<Range<usize>>, Option<String>) {
        let text = &self.statement.text;
        let (mut message, mut place) = (self.message.to_owned(), self.place.clone());
        let hidden = secret::hidden(text);
        if let Some(hidden) = &hidden {
            // Cassandra quotes the statement in its message.
            for token in code(text)
                .filter(|token| token.kind == Kind::String && !hidden.contains(token.text))
            {
                let content = token.text.trim_matches(['\'', '$']);
                if !content.is_empty() {
                    message = message.replace(content, "***");
                }
            }
            let start = place
                .map(|place| place.start)
                .filter(|start| hidden.get(..*start) == text.get(..*start));
            place = code(hidden)
                .find(|token| Some(token.start) == start)
                .map(|token| token.range());
        }
        (message, place, hidden)
    }

    /// cqlsh gives the number of the line after the statement, and 1 for `-e`.
    pub(crate) fn render_as_cqlsh(&self, is_interactive: bool) -> String {
        let next = self.statement.line + self.statement.text.matches('\n').count() + 1;
        let place = match self.file {
            _ if is_interactive => String::new(),
            Some(file) => format!("{file}:{next}:"),
            None => "<stdin>:1:".to_owned(),
        };
        escape_lines(&(place + &self.without_secrets().0))
    }

    /// `columns` is the width of the terminal. Programs that read the message get it on one line.
    pub(crate) fn render(&self, columns: Option<usize>, colors: Colors) -> String {
        let Statement {
            text, line, column, ..
        } = self.statement;
        let (message, place, hidden) = self.without_secrets();
        let shown = hidden.as_ref().unwrap_or(text);
        let start = place.as_ref().map_or(0, |place| place.start);
        let row = shown[..start].matches('\n').count();
        let row_start = shown[..start].rfind('\n').map_or(0, |at| at + 1);
        let mut report = String::new();
        if let Some(file) = self.file {
            let column =
                shown[row_start..start].chars().count() + if row == 0 { *column } else { 0 };
            report = format!("{}:{}:{}: ", escape_controls(file), line + row, column + 1);
        }
        let used = width(&report) + "error: ".len();
        let filled =
            |text: &str, used| fill(&escape_lines(text), used, columns.unwrap_or(usize::MAX));
        // The cause comes first for the tools that match it, so a person gets the hint on a line of its own.
        let split = split_hint(&message).filter(|_| columns.is_some() && place.is_some());
        let cause = split.as_ref().map_or(&message, |(cause, _)| cause);
        report += &format!(
            "{} {}",
            colors.paint(style::ERROR, "error:"),
            filled(cause, used)
        );
        let first = row.saturating_sub(CONTEXT_LINES);
        let last = if place.is_some() { row } else { CONTEXT_LINES };
        let digits = (line + last).to_string().len();
        let room = columns.unwrap_or(160).saturating_sub(digits + 5).max(20);
        let margin = |number: &str| colors.paint(style::DIM, &format!(" {number:>digits$} |"));
        for (index, text) in shown.split('\n').enumerate().take(last + 1).skip(first) {
            let marked = place.as_ref().filter(|_| index == row);
            let marked = marked
                .map(|place| place.start - row_start..(place.end - row_start).min(text.len()));
            let (excerpt, indent, length) = excerpt(text, marked.clone().unwrap_or_default(), room);
            report += &format!("\n{} {excerpt}", margin(&(line + index).to_string()));
            if marked.is_some() {
                let marker = colors.paint(style::ERROR, &"^".repeat(length));
                report += &format!("\n{} {}{marker}", margin(""), " ".repeat(indent));
            }
        }
        if let Some((_, hint)) = split {
            let line = filled(&format!("hint: {hint}"), 0);
            report += &format!("\n{}", colors.paint(style::BOLD, &line));
        }
        report
    }
}

/// As much of a line around `marked` as fits, and the column and width of the marker.
fn excerpt(line: &str, marked: Range<usize>, room: usize) -> (String, usize, usize) {
    let printable = |text: &str| escape_controls(&text.replace('\t', "    ")).into_owned();
    let mut before = printable(&line[..marked.start]);
    let rest = printable(&line[marked.start..]);
    if width(&before) + width(&rest) > room && width(&before) > room / 2 {
        let dropped = fitting(&before, width(&before) - room / 2 + 3).len();
        before.replace_range(..dropped, "...");
    }
    let indent = width(&before);
    let left = room.saturating_sub(indent);
    let rest = if width(&rest) > left {
        format!("{}...", fitting(&rest, left.saturating_sub(3)))
    } else {
        rest
    };
    let length = width(&printable(&line[marked])).min(left).max(1);
    (before + &rest, indent, length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_follows_no_full_stop() {
        let message = "Column 'v' can not be set to null. (line 1:14 'd'); it is NOT NULL";
        assert_eq!(
            locate(message, "DELETE v FROM d").0,
            "Column 'v' can not be set to null; it is NOT NULL"
        );
    }

    fn render(message: &str, text: &str, columns: usize) -> String {
        let (message, place) = locate(message, text);
        let statement = Statement {
            text: text.to_owned(),
            line: 7,
            column: 2,
            offset: 0,
        };
        Report {
            message: &message,
            place,
            statement: &statement,
            file: Some("a.cql"),
        }
        .render(Some(columns), Colors(false))
    }

    #[test]
    fn the_place_is_marked_for_every_server() {
        for (message, text, expected) in [
            (
                "line 2:6 no viable alternative",
                "SELECT\n\t'日本' FORM t;",
                "a.cql:8:7: error: no viable alternative\n 7 | SELECT\n 8 |     '日本' FORM t;\n   |            ^^^^",
            ),
            (
                "line 0:-1 mismatched input",
                "USE",
                "a.cql:7:6: error: mismatched input\n 7 | USE\n   |    ^",
            ),
            (
                "no table (line 1:9 'k.t') [code]",
                "TRUNCATE k.t;",
                "a.cql:7:12: error: no table [code]\n 7 | TRUNCATE k.t;\n   |          ^^^",
            ),
            (
                "Undefined column name b in table k.t",
                "SELECT B FROM t;",
                "a.cql:7:10: error: Undefined column name b in table k.t\n 7 | SELECT B FROM t;\n   |        ^",
            ),
            (
                "timed out\x1b",
                "USE k;",
                "a.cql:7:3: error: timed out\\x1b\n 7 | USE k;",
            ),
            (
                "line 1:13 bad (WIT PASSWORD 'pw')",
                "ALTER ROLE r WIT PASSWORD 'pw';",
                "a.cql:7:16: error: bad (WIT PASSWORD '***')\n 7 | ALTER ROLE r '***' PASSWORD '***';\n   |              ^^^^^",
            ),
        ] {
            assert_eq!(render(message, text, 80), expected);
        }
    }

    #[test]
    fn the_hint_of_the_planner_has_its_own_line() {
        for (message, expected) in [
            (
                "bad (a; b) (line 1:4 'k'); quote it; or not [errors#value]",
                "bad (a; b) [errors#value]\n 7 | USE k;\n   |     ^\nhint: quote it; or not",
            ),
            (
                "line 1:4 use IN; no OR (found 'k') [errors#syntax]",
                "use IN; no OR (found 'k') [errors#syntax]\n 7 | USE k;\n   |     ^",
            ),
        ] {
            let expected = format!("a.cql:7:7: error: {expected}");
            assert_eq!(render(message, "USE k;", 80), expected);
        }
    }

    #[test]
    fn hints_name_what_cannot_be_seen_or_is_missing() {
        for (text, end) in [
            ("USE\u{a0}k;", "write a plain space"),
            ("SELECT now();", "add FROM system.local"),
        ] {
            assert!(with_hint(String::new(), text).ends_with(end), "{text}");
        }
    }

    #[test]
    fn a_long_message_breaks_between_words() {
        assert_eq!(
            render(
                "not enough replicas for the consistency level",
                "USE k;",
                32
            ),
            "a.cql:7:3: error: not enough\nreplicas for the consistency\nlevel\n 7 | USE k;"
        );
    }

    #[test]
    fn a_long_line_is_cut_around_the_place() {
        let text = format!("{0}here {0}", "word ".repeat(50));
        let report = render("line 1:250 wrong", &text, 50);
        let lines: Vec<_> = report.lines().collect();
        assert_eq!(lines[1].find("here"), lines[2].find("^^^^"));
        assert!(lines.iter().all(|line| line.len() <= 50), "{report}");
    }
}
