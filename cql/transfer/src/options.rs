//! The options of `COPY`: those of cqlsh, and those that settle what a file leaves open.

use std::ops::RangeInclusive;
use std::time::Duration;

use cql_types::{CqlType, parse_scalar};
use encoding_rs::Encoding;
use jiff::Timestamp;
use jiff::fmt::strtime::BrokenDownTime;

use crate::error::{Error, excerpt};
use crate::statement::Statement;
use crate::value::style::{DateOrder, DecimalSeparator, Epoch, Style};

const BOTH: &str = "FORMAT HEADER DELIMITER QUOTE ESCAPE NULL ENCODING DATETIMEFORMAT DECIMALSEP THOUSANDSSEP \
    BOOLSTYLE ESCAPEFORMULAS NUMPROCESSES MAXREQUESTS MAXATTEMPTS REQUESTTIMEOUT";
const IMPORT: &str = "DATEORDER TIMEZONE EPOCHUNIT TRIM KEEPCR SHORTROWS SKIPROWS SKIPCOLS MAXROWS TTL ERRFILE MAXPARSEERRORS \
    MAXINSERTERRORS MAXBATCHSIZE CHUNKSIZE INGESTRATE";
const EXPORT: &str = "PAGESIZE PAGETIMEOUT BEGINTOKEN ENDTOKEN";
/// They tune cqlsh's processes, or round numbers. Scripts that have them still run, with a note.
const WITHOUT_EFFECT: &str = "MINBATCHSIZE REPORTFREQUENCY PREPAREDSTATEMENTS MAXINFLIGHTMESSAGES \
    MAXBACKOFFATTEMPTS MAXPENDINGCHUNKS CHILDTIMEOUT FLOATPRECISION DOUBLEPRECISION";
/// A script that has them would miss a file, or options.
const UNSUPPORTED: &str = "CONFIGFILE RATEFILE MAXOUTPUTSIZE";
/// What only CSV has.
const CSV: &str = "HEADER DELIMITER QUOTE ESCAPE NULL TRIM KEEPCR SHORTROWS ESCAPEFORMULAS";
/// What only an import can apply to JSON, to the inside of its strings.
const SPELLING: &str = "DATETIMEFORMAT DECIMALSEP THOUSANDSSEP BOOLSTYLE";

pub(crate) fn names(is_import: bool) -> impl Iterator<Item = &'static str> {
    (BOTH.split(' ')).chain(if is_import { IMPORT } else { EXPORT }.split(' '))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Csv,
    /// CSV with both layers of cqlsh's backslashes.
    Cqlsh,
    JsonLines,
}

/// `None` is detected, or has a default that depends on the direction.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) format: Option<Format>,
    pub(crate) header: Option<bool>,
    pub(crate) delimiter: Option<u8>,
    pub(crate) quote: u8,
    pub(crate) escape: Option<u8>,
    pub(crate) null: Option<String>,
    pub(crate) encoding: Option<&'static Encoding>,
    pub(crate) style: Style,
    pub(crate) escape_formulas: bool,
    pub(crate) keep_cr: bool,
    /// Whether a row may lack its last fields.
    pub(crate) short_rows: bool,
    pub(crate) trim: Option<bool>,
    pub(crate) skip_rows: u64,
    pub(crate) skip_columns: Vec<String>,
    pub(crate) max_rows: Option<u64>,
    pub(crate) ttl: Option<u64>,
    pub(crate) error_file: Option<String>,
    pub(crate) max_parse_errors: Option<u64>,
    pub(crate) max_insert_errors: Option<u64>,
    pub(crate) batch_rows: usize,
    pub(crate) chunk_rows: usize,
    pub(crate) rate: Option<u64>,
    pub(crate) page_rows: i32,
    pub(crate) begin_token: Option<i64>,
    pub(crate) end_token: Option<i64>,
    pub(crate) threads: usize,
    pub(crate) requests: usize,
    pub(crate) attempts: u32,
    pub(crate) timeout: Option<Duration>,
    pub(crate) notes: Vec<String>,
}

impl Options {
    pub(crate) fn parse(statement: &Statement) -> Result<Self, Error> {
        let is_import = statement.is_import;
        let mut options = Self {
            quote: b'"',
            max_insert_errors: Some(1_000),
            batch_rows: 100,
            chunk_rows: 2_000,
            page_rows: 2_000,
            threads: std::thread::available_parallelism().map_or(1, |n| n.get().min(8)),
            requests: if is_import { 32 } else { 8 },
            attempts: 8,
            ..Self::default()
        };
        let has = |list: &str, name: &str| list.split(' ').any(|known| known == name);
        for (at, (name, value)) in statement.options.iter().enumerate() {
            if statement.options.iter().take(at).any(|(n, _)| n == name) {
                return Err(format!("{name} is given twice").into());
            } else if names(is_import).any(|known| known == name) {
                (options.set(name, value))
                    .map_err(|takes| format!("{name} takes {takes}, not {}", excerpt(value)))?;
            } else if has(WITHOUT_EFFECT, name) {
                options.notes.push(format!("{name} has no effect here"));
            } else if has(UNSUPPORTED, name) {
                return Err(format!("{name} is not supported; leave it out").into());
            } else if names(!is_import).any(|known| known == name) {
                let other = if is_import { "TO" } else { "FROM" };
                return Err(format!("{name} is an option of COPY {other} only").into());
            } else {
                let hint = cql_suggest::did_you_mean(name, names(is_import))
                    .map_or_else(String::new, |known| format!("; did you mean {known}?"));
                return Err(format!("COPY has no option {name}{hint}").into());
            }
        }
        let file = statement.file.as_deref().unwrap_or("").to_lowercase();
        match file.rsplit_once('.') {
            Some((_, "jsonl" | "ndjson" | "json")) => {
                _ = options.format.get_or_insert(Format::JsonLines)
            }
            Some((_, "tsv")) if !is_import => _ = options.delimiter.get_or_insert(b'\t'),
            _ => {}
        }
        let mut given = statement.options.iter().map(|(name, _)| name);
        if options.format == Some(Format::JsonLines) {
            let unused = given.filter(|name| has(CSV, name) || !is_import && has(SPELLING, name));
            (options.notes)
                .extend(unused.map(|name| format!("{name} has no effect on JSON Lines")));
        } else if given.any(|name| has(CSV, name)) {
            options.format.get_or_insert(Format::Csv);
        }
        options.check(is_import)?;
        Ok(options)
    }

    fn check(&mut self, is_import: bool) -> Result<(), Error> {
        let delimiter = self.delimiter.unwrap_or(b',');
        if delimiter == self.quote || Some(delimiter) == self.escape {
            return Err("DELIMITER must differ from QUOTE and ESCAPE".into());
        }
        match (self.style.decimal, self.style.thousands) {
            (DecimalSeparator::Point, Some('.')) | (DecimalSeparator::Comma, Some(',')) => {
                return Err("DECIMALSEP must differ from THOUSANDSSEP".into());
            }
            (_, Some('.')) => self.style.decimal = DecimalSeparator::Comma,
            (_, Some(',')) => self.style.decimal = DecimalSeparator::Point,
            _ => {}
        }
        if self
            .begin_token
            .zip(self.end_token)
            .is_some_and(|(begin, end)| begin > end)
        {
            return Err("BEGINTOKEN must not be above ENDTOKEN".into());
        }
        if is_import {
            return Ok(());
        }
        let breaks_rows = |byte| [delimiter, self.quote, b'\n', b'\r'].contains(&byte);
        if self
            .null
            .as_ref()
            .is_some_and(|null| null.bytes().any(breaks_rows))
        {
            return Err("NULL must not contain the delimiter, the quote or a line break".into());
        }
        if self
            .encoding
            .is_some_and(|encoding| encoding != encoding_rs::UTF_8)
        {
            return Err("COPY TO writes only UTF-8; convert the file with iconv".into());
        }
        if self.format == Some(Format::Cqlsh) {
            return Err(
                "FORMAT = 'cqlsh' is for COPY FROM; cqlsh reads a file with ESCAPE = '\\'".into(),
            );
        }
        Ok(())
    }

    /// The error says what the option takes.
    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let limit = || Ok::<_, String>(u64::try_from(number(value, -1..=i64::MAX)?).ok());
        match name {
            "FORMAT" => {
                let formats = [
                    ("csv", Format::Csv),
                    ("cqlsh", Format::Cqlsh),
                    ("jsonl", Format::JsonLines),
                ];
                self.format = Some(one_of(value, &formats)?);
            }
            "HEADER" => self.header = Some(boolean(value)?),
            "ESCAPEFORMULAS" => self.escape_formulas = boolean(value)?,
            "TRIM" => self.trim = Some(boolean(value)?),
            "KEEPCR" => self.keep_cr = boolean(value)?,
            "SHORTROWS" => self.short_rows = boolean(value)?,
            "DELIMITER" => self.delimiter = Some(mark(value)?),
            "QUOTE" => self.quote = mark(value)?,
            "ESCAPE" => self.escape = Some(mark(value)?),
            "NULL" => self.null = Some(value.to_owned()),
            "ENCODING" => {
                let labels = [
                    value.to_owned(),
                    value.replace('-', ""),
                    value.replace("-sig", ""),
                ];
                let find = |label: &String| Encoding::for_label_no_replacement(label.as_bytes());
                let encoding = labels.iter().find_map(find);
                self.encoding = Some(encoding.ok_or("a name such as 'utf-8' or 'windows-1252'")?);
            }
            "SKIPROWS" => self.skip_rows = number(value, 0..=u64::MAX)?,
            "SKIPCOLS" => {
                let names = value
                    .split(',')
                    .map(str::trim)
                    .filter(|name| !name.is_empty());
                self.skip_columns = names.map(str::to_owned).collect();
            }
            "MAXROWS" => self.max_rows = limit()?,
            "TTL" => self.ttl = u64::try_from(number(value, -1..=630_720_000)?).ok(),
            "ERRFILE" => self.error_file = Some(value.to_owned()),
            "MAXPARSEERRORS" => self.max_parse_errors = limit()?,
            "MAXINSERTERRORS" => self.max_insert_errors = limit()?,
            "MAXBATCHSIZE" => self.batch_rows = number(value, 1..=10_000)?,
            "CHUNKSIZE" => self.chunk_rows = number(value, 1..=1_000_000)?,
            "INGESTRATE" => self.rate = Some(number(value, 1..=1_000_000_000)?),
            "PAGESIZE" => self.page_rows = number(value, 1..=1_000_000)?,
            "BEGINTOKEN" => self.begin_token = Some(number(value, i64::MIN..=i64::MAX)?),
            "ENDTOKEN" => self.end_token = Some(number(value, i64::MIN..=i64::MAX)?),
            "NUMPROCESSES" => self.threads = number(value, 1..=256)?,
            "MAXREQUESTS" => self.requests = number(value, 1..=1_024)?,
            "MAXATTEMPTS" => self.attempts = number(value, 1..=1_000)?,
            "REQUESTTIMEOUT" | "PAGETIMEOUT" => {
                self.timeout = Some(Duration::from_secs(number(value, 1..=86_400)?));
            }
            _ => set_style(&mut self.style, name, value)?,
        }
        Ok(())
    }
}

fn set_style(style: &mut Style, name: &str, value: &str) -> Result<(), String> {
    match name {
        "DATETIMEFORMAT" => {
            // A timestamp has milliseconds, and cqlsh prints no more.
            let format = value.replace("%f", "%3f");
            let example = BrokenDownTime::from(Timestamp::UNIX_EPOCH).to_string(&format);
            if example.is_err() || !format.contains('%') {
                return Err("a format of strftime, such as '%d.%m.%Y %H:%M'".to_owned());
            }
            style.format = Some(format);
        }
        "DATEORDER" => {
            let orders = [
                ("DMY", DateOrder::Dmy),
                ("MDY", DateOrder::Mdy),
                ("YMD", DateOrder::Ymd),
            ];
            style.order = Some(one_of(value, &orders)?);
            style.order_is_given = true;
        }
        "TIMEZONE" => {
            parse_scalar(&CqlType::Timestamp, &format!("2000-01-01 00:00 {value}"))
                .map_err(|_| "a zone such as 'Europe/Rome' or '+01:00'")?;
            style.zone = Some(value.to_owned());
        }
        "EPOCHUNIT" => {
            let units = [
                ("s", Epoch::Seconds),
                ("ms", Epoch::Millis),
                ("us", Epoch::Micros),
                ("ns", Epoch::Nanos),
                ("spreadsheet", Epoch::Spreadsheet),
            ];
            style.epoch = Some(one_of(value, &units)?);
        }
        "DECIMALSEP" => {
            let marks = [
                (".", DecimalSeparator::Point),
                (",", DecimalSeparator::Comma),
            ];
            style.decimal = one_of(value, &marks)?;
        }
        "THOUSANDSSEP" => {
            let is_part = |c: char| c.is_alphanumeric() || matches!(c, '-' | '+');
            if value.chars().count() > 1 || value.contains(is_part) {
                return Err("one character that is no part of a number".to_owned());
            }
            style.thousands = value.chars().next();
        }
        "BOOLSTYLE" => match value.split(',').map(str::trim).collect::<Vec<_>>()[..] {
            [yes, no] if !yes.eq_ignore_ascii_case(no) && !yes.is_empty() && !no.is_empty() => {
                style.booleans = Some([yes.to_owned(), no.to_owned()]);
            }
            _ => return Err("two different words, such as 'yes,no'".to_owned()),
        },
        _ => unreachable!("every listed option is set"),
    }
    Ok(())
}

fn one_of<T: Copy>(value: &str, choices: &[(&str, T)]) -> Result<T, String> {
    let found = choices
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(value));
    found.map(|(_, choice)| *choice).ok_or_else(|| {
        let names = choices.iter().map(|(name, _)| format!("'{name}'"));
        names.collect::<Vec<_>>().join(" or ")
    })
}

fn boolean(value: &str) -> Result<bool, String> {
    one_of(value, &[("true", true), ("false", false)])
}

fn number<T>(value: &str, range: RangeInclusive<T>) -> Result<T, String>
where
    T: std::str::FromStr + PartialOrd + std::fmt::Display,
{
    let number = value.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("a number from {} to {}", range.start(), range.end()))
}

fn mark(value: &str) -> Result<u8, String> {
    match value.as_bytes() {
        b"\\t" => Ok(b'\t'),
        b"\\\\" => Ok(b'\\'),
        [byte] if !byte.is_ascii_alphanumeric() && !b"\r\n".contains(byte) => Ok(*byte),
        _ => Err("one ASCII character that is no letter or digit, or '\\t'".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn parse(text: &str) -> Result<Options, Error> {
        Options::parse(&Statement::parse(&format!("COPY t {text}"))?)
    }

    #[rstest]
    #[case("FROM 'f' WITH headr = true", "did you mean HEADER?")]
    #[case("FROM 'f' WITH header = 1", "HEADER takes 'true' or 'false', not '1'")]
    #[case("FROM 'f' WITH ttl = 1 AND TTL = 2", "TTL is given twice")]
    #[case("FROM 'f' WITH pagesize = 1", "COPY TO only")]
    #[case("TO 'f' WITH maxoutputsize = 1", "not supported")]
    #[case("TO 'f' WITH null = 'a,b'", "must not contain the delimiter")]
    #[case("FROM 'f' WITH timezone = 'Mars'", "TIMEZONE takes a zone")]
    #[case("FROM 'f' WITH decimalsep = ',' AND thousandssep = ','", "must differ")]
    fn bad_options_are_refused(#[case] text: &str, #[case] part: &str) {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
    }

    #[test]
    fn options_without_effect_are_noted() {
        let options = parse("TO 'f.jsonl' WITH header = true AND floatprecision = 3").unwrap();
        let notes = [
            "FLOATPRECISION has no effect here",
            "HEADER has no effect on JSON Lines",
        ];
        assert_eq!(options.notes, notes);
    }

    #[test]
    fn every_listed_option_checks_its_value() {
        for name in names(true).chain(names(false)) {
            let takes_any_text = ["NULL", "SKIPCOLS", "ERRFILE"].contains(&name);
            assert_eq!(
                Options::default().set(name, "what").is_ok(),
                takes_any_text,
                "{name}"
            );
        }
    }
}
