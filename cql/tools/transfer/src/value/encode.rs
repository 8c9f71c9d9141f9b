//! Rows as lines of CSV or JSON, such that an import without options reads them back exactly.

use crate::options::{Format, Options};
use crate::table::{Column, Names};
use crate::value::number::is_number;
use crate::value::read::is_text;
use crate::value::write;

/// Whether a spreadsheet would run the cell, or would once the apostrophes before it are gone.
pub(crate) fn is_formula(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    text.starts_with(['\t', '\r', '\n'])
        || (text.trim_start()).starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

pub(crate) struct Encoder {
    columns: Vec<Column>,
    names: Names,
    options: Options,
    /// For each column: `{"name": ` or `, "name": `.
    json_keys: Vec<String>,
    /// The bytes that put a field in quotes: also those that an import could take for a delimiter or an escape.
    needs_quotes: Vec<bool>,
}

impl Encoder {
    pub(crate) fn new(columns: Vec<Column>, options: &Options) -> Self {
        let json_keys = columns.iter().enumerate().map(|(at, column)| {
            let before = if at == 0 { "{" } else { ", " };
            format!(
                "{before}{}: ",
                serde_json::Value::from(column.name.as_str())
            )
        });
        let delimiter = options.delimiter.and_then(|c| c.to_string().bytes().next());
        let own = [Some(options.quote), delimiter, options.escape];
        let is_special = |byte| b",;|\t\r\n\"\\\0\x1a".contains(&byte) || own.contains(&Some(byte));
        Self {
            json_keys: json_keys.collect(),
            needs_quotes: (0..=u8::MAX).map(is_special).collect(),
            names: Names::new(&columns),
            columns,
            options: options.clone(),
        }
    }

    fn is_json(&self) -> bool {
        self.options.format == Some(Format::JsonLines)
    }

    fn separator(&self, at: usize) -> char {
        let is_last = at + 1 == self.columns.len();
        if is_last {
            '\n'
        } else {
            self.options.delimiter.unwrap_or(',')
        }
    }

    /// Empty unless it was asked for.
    pub(crate) fn header(&self) -> String {
        let mut out = String::new();
        if self.options.header == Some(true) && !self.is_json() {
            for (at, column) in self.columns.iter().enumerate() {
                let start = out.len();
                out.push_str(&column.name);
                self.protect(start, true, false, &mut out);
                out.push(self.separator(at));
            }
        }
        out
    }

    pub(crate) fn row(&self, row: &[Option<&[u8]>], out: &mut String) {
        if self.is_json() {
            for ((column, key), value) in self.columns.iter().zip(&self.json_keys).zip(row) {
                out.push_str(key);
                write::json(&column.ty, *value, out);
            }
            return out.push_str("}\n");
        }
        let mut is_marked = false;
        for (at, (column, value)) in self.columns.iter().zip(row).enumerate() {
            let start = out.len();
            if let Some(value) = value {
                write::text(&column.ty, value, &self.options.style, out);
                let is_number = is_number(&column.ty) && !out.ends_with("Infinity");
                // Needless quotes around one name tell an import that the row is no header.
                let is_name =
                    !is_marked && is_text(&column.ty) && self.names.resemble(&out[start..]);
                is_marked |= is_name && !out[start..].contains(' ');
                self.protect(start, !is_number, is_name, out);
            } else {
                self.null(out);
            }
            out.push(self.separator(at));
        }
    }

    fn null(&self, out: &mut String) {
        let escape = self.options.escape.map(char::from);
        for c in self.options.null.iter().flat_map(|null| null.chars()) {
            out.extend(escape.filter(|escape| *escape == c));
            out.push(c);
        }
    }

    /// Makes the end of `out` one field that is read as it is.
    fn protect(&self, start: usize, may_be_formula: bool, is_name: bool, out: &mut String) {
        if self.options.escape_formulas && may_be_formula && is_formula(&out[start..]) {
            out.insert(start, '\'');
        }
        let text = &out[start..];
        let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}');
        if is_name
            || text.is_empty()
            || text
                .bytes()
                .any(|byte| self.needs_quotes.get(usize::from(byte)) == Some(&true))
            || text.starts_with(|c| is_blank(c) || matches!(c, '#' | '{'))
            || text.ends_with(is_blank)
            || text.eq_ignore_ascii_case("null")
            || text.starts_with("sep=")
            || self.options.null.as_deref() == Some(text)
        {
            self.quote(start, out);
        }
    }

    fn quote(&self, start: usize, out: &mut String) {
        let quote = char::from(self.options.quote);
        let escape = self.options.escape.map_or(quote, char::from);
        if out[start..].contains([quote, escape]) {
            for c in out.split_off(start).chars() {
                out.extend((c == quote || c == escape).then_some(escape));
                out.push(c);
            }
        }
        out.insert(start, quote);
        out.push(quote);
    }
}
