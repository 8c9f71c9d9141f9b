//! Rows as lines of CSV or JSON, such that an import without options reads them back exactly.

use crate::options::{Format, Options};
use crate::table::Column;
use crate::value::number::is_number;
use crate::value::write;

/// Whether a spreadsheet would run the cell, or would once the apostrophes before it are gone.
pub(crate) fn is_formula(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    text.starts_with(['\t', '\r', '\n'])
        || (text.trim_start()).starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

pub(crate) struct Encoder {
    columns: Vec<Column>,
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
        let own = [Some(options.quote), options.delimiter, options.escape];
        let is_special = |byte| b",;|\t\r\n\"\\\0\x1a".contains(&byte) || own.contains(&Some(byte));
        Self {
            json_keys: json_keys.collect(),
            needs_quotes: (0..=u8::MAX).map(is_special).collect(),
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
            self.options.delimiter.unwrap_or(b',').into()
        }
    }

    /// Empty unless it was asked for.
    pub(crate) fn header(&self) -> String {
        let mut out = String::new();
        if self.options.header == Some(true) && !self.is_json() {
            for (at, column) in self.columns.iter().enumerate() {
                let start = out.len();
                out.push_str(&column.name);
                self.protect(start, true, &mut out);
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
        for (at, (column, value)) in self.columns.iter().zip(row).enumerate() {
            let start = out.len();
            if let Some(value) = value {
                write::text(&column.ty, value, &self.options.style, out);
                let is_number = is_number(&column.ty) && !out.ends_with("Infinity");
                self.protect(start, !is_number, out);
            } else {
                out.push_str(self.options.null.as_deref().unwrap_or(""));
            }
            out.push(self.separator(at));
        }
    }

    /// Makes the end of `out` one field that is read as it is.
    fn protect(&self, start: usize, may_be_formula: bool, out: &mut String) {
        if self.options.escape_formulas && may_be_formula && is_formula(&out[start..]) {
            out.insert(start, '\'');
        }
        let text = &out[start..];
        let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}');
        if text.is_empty()
            || text
                .bytes()
                .any(|byte| self.needs_quotes.get(usize::from(byte)) == Some(&true))
            || text.starts_with(|c| is_blank(c) || matches!(c, '#' | '{'))
            || text.ends_with(is_blank)
            || text.eq_ignore_ascii_case("null")
            || text == "sep="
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
