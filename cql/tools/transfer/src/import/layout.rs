//! Which field of a file is which column, and the bound values of a record.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::records::{FIELDS_MAX, Record, Records};
use crate::error::excerpt;
use crate::request::{push_unset, push_value};
use crate::table::{Column, Kind, simplified};
use crate::value::encode::is_formula;
use crate::value::read::{self, is_text, trimmed};
use crate::value::style::Style;

const NOT_UTF8: &str =
    "the text is not valid in the file's encoding; name that, as in ENCODING = 'windows-1252'";

/// What a field of a CSV file is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    /// By its index in [`Layout::columns`].
    Column(usize),
    Skipped,
    /// It follows a trailing delimiter, or has no name; a value in it would be lost.
    Empty,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cell<'a> {
    Unset,
    Null,
    Text(&'a str),
    Json(&'a str),
}

const STATIC_COUNTER: &str = "a static counter would be added once for each row of its partition; leave it out with \
                              SKIPCOLS, and import it from one row for each partition, with the other fields empty";

#[derive(Clone, Debug)]
pub(super) struct Layout {
    /// The primary key first, in its order.
    pub(super) columns: Vec<Column>,
    /// For each column.
    pub(super) styles: Vec<Style>,
    /// For each field; `None` for JSON Lines.
    pub(super) slots: Option<Vec<Slot>>,
    /// Keys of JSON objects that are not imported.
    pub(super) skipped: Vec<String>,
    /// What stands for null, without quotes.
    pub(super) nulls: Vec<String>,
    pub(super) takes_short_rows: bool,
    /// Whether every field has quotes, so that they do not tell empty text from null.
    pub(super) is_all_quoted: bool,
    /// Whether the value of `NULL` means null in quotes too.
    pub(super) quotes_nulls: bool,
    pub(super) has_escaped_formulas: bool,
    /// Whether blanks around text without quotes are no part of it.
    pub(super) trims: bool,
}

/// The keys of a line of JSON; none if it is no object.
pub(super) fn keys(line: &[u8]) -> Vec<String> {
    let members = serde_json::Deserializer::from_slice(line).deserialize_map(Members);
    let keys = members.unwrap_or_default().into_iter();
    keys.map(|(Key(name), _)| name.into_owned()).collect()
}

/// The column of this name, or else the only one whose name differs in case, spaces and punctuation alone.
pub(super) fn find(columns: &[Column], name: &str) -> Option<usize> {
    let exact = |name: &str| columns.iter().position(|column| column.name == name);
    exact(name)
        .or_else(|| exact(trimmed(name).trim_matches('"')))
        .or_else(|| {
            let name = simplified(name);
            let mut similar = columns
                .iter()
                .enumerate()
                .filter(|(_, c)| simplified(&c.name) == name);
            let first = similar
                .next()
                .filter(|_| !name.is_empty() && similar.next().is_none());
            first.map(|(at, _)| at)
        })
}

impl Layout {
    /// What the record has for each column. An error follows `line 7`.
    pub(super) fn cells<'a>(
        &self,
        records: &'a Records,
        record: &Record,
    ) -> Result<Vec<Cell<'a>>, String> {
        if let Some(problem) = record.problem {
            return Err(format!(": {problem}"));
        }
        let mut cells = vec![Cell::Unset; self.columns.len()];
        let Some(slots) = &self.slots else {
            self.json_cells(records.raw(record), &mut cells)?;
            return Ok(cells);
        };
        let fields = records.fields(record);
        let needed = slots
            .iter()
            .rposition(|slot| *slot != Slot::Empty)
            .map_or(0, |at| at + 1);
        let is_short = fields.len() < needed && !self.takes_short_rows;
        if is_short || fields.len() > slots.len() {
            let remedy = if is_short {
                "; if rows omit their last fields, set SHORTROWS = true"
            } else {
                ""
            };
            return Err(format!(
                ": expected {needed} fields, but found {}{remedy}",
                fields.len()
            ));
        }
        for (number, (field, slot)) in (1..).zip(fields.iter().zip(slots)) {
            let bytes = records.text(field);
            let at = match slot {
                Slot::Column(at) => *at,
                Slot::Empty if !bytes.trim_ascii().is_empty() => {
                    return Err(format!(
                        ", column {number}: a value without a column; SKIPCOLS = '{number}' leaves it out"
                    ));
                }
                Slot::Empty | Slot::Skipped => continue,
            };
            if let Some((column, cell)) = self.columns.get(at).zip(cells.get_mut(at)) {
                let text = str::from_utf8(bytes).map_err(|_| self.failure(at, NOT_UTF8))?;
                *cell = self.cell(at, column, text, field.is_quoted);
            }
        }
        Ok(cells)
    }

    fn cell<'a>(&self, at: usize, column: &Column, text: &'a str, is_quoted: bool) -> Cell<'a> {
        let is_marker = |text: &str| self.nulls.iter().any(|null| null == text);
        let may_be_marker = !is_quoted || self.is_all_quoted;
        let text = if self.trims && may_be_marker {
            trimmed(text)
        } else {
            text
        };
        let may_be_marker = may_be_marker || self.quotes_nulls && !text.is_empty();
        let is_null = if is_text(&column.ty) {
            may_be_marker && is_marker(text)
        } else {
            let is_value = || {
                (self.styles.get(at)).is_some_and(|style| {
                    read::text(&column.ty, text, style, &mut Vec::new()).is_ok()
                })
            };
            let bare = trimmed(text);
            bare.is_empty()
                || (is_marker(bare) || is_marker(text)) && (may_be_marker || !is_value())
        };
        match text.strip_prefix('\'') {
            _ if is_null => Cell::Null,
            Some(formula) if self.has_escaped_formulas && is_formula(formula) => {
                Cell::Text(formula)
            }
            _ => Cell::Text(text),
        }
    }

    fn json_cells<'a>(&self, line: &'a [u8], cells: &mut [Cell<'a>]) -> Result<(), String> {
        let line = str::from_utf8(line).map_err(|_| format!(": {NOT_UTF8}"))?;
        let mut parser = serde_json::Deserializer::from_str(line.trim_end());
        let members = (parser
            .deserialize_map(Members)
            .and_then(|all| parser.end().map(|()| all)))
        .map_err(|error| {
            let why = error.to_string();
            let why = why.split(" at line ").next().unwrap_or_default();
            format!(", column {}: not a JSON object: {why}", error.column())
        })?;
        for (Key(name), json) in &members {
            if self.skipped.iter().any(|skipped| skipped == name) {
                continue;
            }
            let at = find(&self.columns, name);
            let is_like_skipped = || {
                self.skipped
                    .iter()
                    .any(|skipped| simplified(skipped) == simplified(name))
            };
            match at.and_then(|at| self.columns.get(at).zip(cells.get_mut(at))) {
                Some((_, cell @ Cell::Unset)) => *cell = Cell::Json(json.get()),
                Some((column, _)) => {
                    let mut names = members
                        .iter()
                        .map(|(Key(name), _)| name)
                        .filter(|name| **name != column.name && find(&self.columns, name) == at);
                    let remedy = names
                        .next()
                        .map(|other| format!("; SKIPCOLS = {} leaves one out", excerpt(other)));
                    return Err(format!(
                        ": {} is given twice{}",
                        excerpt(&column.name),
                        remedy.unwrap_or_default()
                    ));
                }
                None if is_like_skipped() => {}
                None => {
                    let name = excerpt(name);
                    return Err(format!(
                        ": there is no column {name}; SKIPCOLS = {name} leaves it out"
                    ));
                }
            }
        }
        Ok(())
    }

    fn failure(&self, at: usize, why: &str) -> String {
        let name = self.columns.get(at).map(Column::quoted).unwrap_or_default();
        match self
            .slots
            .iter()
            .flatten()
            .position(|slot| *slot == Slot::Column(at))
        {
            Some(field) => format!(", column {} ({name}): {why}", field + 1),
            None => format!(", column {name}: {why}"),
        }
    }

    /// Appends a bound value for each column. Returns whether the record has only static values, and then appends
    /// only those and the partition key. An error follows `line 7`.
    pub(super) fn bind(
        &self,
        records: &Records,
        record: &Record,
        out: &mut Vec<u8>,
    ) -> Result<bool, String> {
        let cells = self.cells(records, record)?;
        let is_present =
            |cell: &Cell<'_>| !matches!(cell, Cell::Unset | Cell::Null | Cell::Json("null"));
        let has = |kind| {
            (self.columns.iter().zip(&cells)).any(|(c, cell)| c.kind == kind && is_present(cell))
        };
        let is_static = !has(Kind::Clustering) && !has(Kind::Regular) && has(Kind::Static);
        let columns = self.columns.iter().zip(&self.styles).zip(cells).enumerate();
        for (at, ((column, style), cell)) in columns {
            if is_static && matches!(column.kind, Kind::Clustering | Kind::Regular) {
                continue;
            }
            if !is_static
                && column.kind == Kind::Static
                && column.ty == cql_types::CqlType::Counter
                && is_present(&cell)
            {
                return Err(self.failure(at, STATIC_COUNTER));
            }
            let (start, ty) = (out.len(), &column.ty);
            let has_value = match cell {
                Cell::Unset | Cell::Null => Ok(false),
                Cell::Text(text) => {
                    read_in_place(out, |out| read::text(ty, text, style, out)).map(|()| true)
                }
                Cell::Json(json) => read::json(ty, json, style)
                    .map(|value| value.map(|value| push_value(Some(&value), out)).is_some()),
            };
            let has_value = has_value.map_err(|why| self.failure(at, &(why + null_hint(cell))))?;
            match (has_value, column.is_key()) {
                (true, true) if out.len() - start - 4 > cql_types::MAX_KEY_BYTES => {
                    return Err(self.failure(at, "a key has at most 65,535 bytes"));
                }
                (true, _) => {}
                (false, true) => {
                    return Err(self.failure(at, "a column of the primary key has no value"));
                }
                // A counter cannot be set to null.
                _ if cell == Cell::Unset || *ty == cql_types::CqlType::Counter => push_unset(out),
                _ if column.skips_null => push_unset(out),
                _ => push_value(None, out),
            }
        }
        Ok(is_static)
    }
}

/// Appends a bound value that `read` appends the bytes of.
fn read_in_place(
    out: &mut Vec<u8>,
    read: impl FnOnce(&mut Vec<u8>) -> Result<(), String>,
) -> Result<(), String> {
    let start = out.len();
    out.extend([0; 4]);
    read(out)?;
    let len = i32::try_from(out.len() - start - 4).map_err(|_| "the value is too large")?;
    out.split_at_mut(start)
        .1
        .split_at_mut(4)
        .0
        .copy_from_slice(&len.to_be_bytes());
    Ok(())
}

fn null_hint(cell: Cell<'_>) -> &'static str {
    let markers = [
        "null", "\\n", "na", "n/a", "#n/a", "none", "nil", "nan", "-", "?",
    ];
    match cell {
        Cell::Text(text) if markers.iter().any(|m| m.eq_ignore_ascii_case(text.trim())) => {
            "; if it stands for null, name it with the option NULL"
        }
        _ => "",
    }
}

#[derive(serde::Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

/// The members of an object, with those that a map would drop as duplicates.
struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(Key<'de>, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("one object on each line")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some(member) = map.next_entry()? {
            if members.len() == FIELDS_MAX {
                return Err(serde::de::Error::custom("it has more than 65,535 keys"));
            }
            members.push(member);
        }
        Ok(members)
    }
}
