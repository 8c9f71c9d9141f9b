//! Works out from the beginning of a file what the options leave open: format, delimiter, header and spellings.

use cql_types::CqlType;

use super::layout::{Cell, Layout, Slot, find, simplified};
use super::readings::Readings;
use super::records::{Dialect, Escapes, Record, Records, detect_escapes};
use crate::error::{Error, excerpt};
use crate::options::{Format, Options};
use crate::table::{Column, Table, joined};
use crate::value::read::{is_text, trimmed};
use crate::value::style::{DateOrder, DecimalSeparator};
use crate::value::{date, number};

const DELIMITERS: [u8; 4] = *b",;\t|";
/// How many records may stand above the header.
const TITLE_RECORDS: usize = 50;
/// How many records choose the delimiter.
const TRIAL_RECORDS: usize = 200;

/// What the statement says about every file.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) table: Table,
    /// The columns to write, the primary key first.
    pub(super) columns: Vec<Column>,
    /// The fields of a file without a header.
    positions: Vec<Slot>,
    is_listed: bool,
    pub(super) options: Options,
}

impl Target {
    pub(super) fn new(table: &Table, listed: &[String], options: Options) -> Result<Self, Error> {
        let all = table.columns.iter().map(|column| column.name.clone());
        let names = if listed.is_empty() {
            all.collect()
        } else {
            listed.to_vec()
        };
        let mut kept = names.clone();
        kept.retain(|name| {
            !options
                .skip_columns
                .iter()
                .any(|s| s.eq_ignore_ascii_case(name))
        });
        table.select(&kept)?;
        let (columns, left): (Vec<_>, Vec<_>) = table
            .columns
            .iter()
            .cloned()
            .partition(|column| kept.contains(&column.name));
        if let Some(key) = left.iter().find(|column| column.is_key()) {
            return Err(format!("the primary key column {} must be imported", key.quoted()).into());
        }
        let slot = |name| columns.iter().position(|column| column.name == name);
        let mut positions: Vec<Slot> = names
            .into_iter()
            .map(|name| slot(name).map_or(Slot::Skipped, Slot::Column))
            .collect();
        for at in 0..4_096 {
            if at <= positions.len() && options.skip_columns.contains(&(at + 1).to_string()) {
                positions.insert(at, Slot::Skipped);
            }
        }
        let (table, is_listed) = (table.clone(), !listed.is_empty());
        Ok(Self {
            table,
            columns,
            positions,
            is_listed,
            options,
        })
    }

    fn skips(&self, name: &str, at: usize) -> bool {
        let is_named = |skipped: &String| {
            *skipped == (at + 1).to_string()
                || !name.is_empty() && simplified(skipped) == simplified(name)
        };
        self.options.skip_columns.iter().any(is_named)
    }

    fn layout(&self, slots: Option<Vec<Slot>>) -> Layout {
        let left_out = self.table.columns.iter().map(|column| &column.name);
        let skipped = self.options.skip_columns.iter().chain(left_out);
        Layout {
            columns: self.columns.clone(),
            styles: vec![self.options.style.clone(); self.columns.len()],
            slots,
            skipped: skipped.map(|name| simplified(name)).collect(),
            nulls: vec![self.options.null.clone().unwrap_or_default()],
            is_all_quoted: false,
            takes_short_rows: self.options.short_rows,
            trims: self.options.trim == Some(true),
            has_escaped_formulas: self.options.escape_formulas,
        }
    }
}

#[derive(Debug)]
pub(super) struct Header {
    pub(super) line: u64,
    /// In fields.
    pub(super) width: usize,
    pub(super) raw: Vec<u8>,
}

/// How to read a file.
#[derive(Debug)]
pub(super) struct Detected {
    pub(super) dialect: Dialect,
    /// Whether the first backslash will show what backslashes mean.
    pub(super) has_open_escapes: bool,
    pub(super) layout: Layout,
    pub(super) header: Option<Header>,
    /// Lines up to this one are titles, or the header.
    pub(super) preamble: u64,
    pub(super) notes: Vec<String>,
}

impl Detected {
    fn rows<'a>(&self, sample: &'a Records) -> impl Iterator<Item = &'a Record> + use<'a> {
        let preamble = self.preamble;
        sample
            .records
            .iter()
            .filter(move |record| record.line > preamble)
    }
}

pub(super) fn detect(window: (&[u8], bool), target: &Target) -> Result<Detected, String> {
    let options = &target.options;
    let lines = Dialect {
        delimiter: None,
        quote: options.quote,
        escapes: Escapes::Doubled,
        skips_spaces: false,
        line_break: None,
    };
    let top = Records::sample(window, lines, 1);
    let first = top
        .records
        .first()
        .map_or(&[][..], |record| top.raw(record).trim_ascii());
    let is_object = || serde_json::from_slice::<serde_json::Map<_, _>>(first).is_ok();
    let readings = Readings::find(window)?;
    let known = readings.as_ref().and_then(Readings::delimiter);
    let mut detected = match (options.format, first) {
        (None | Some(Format::JsonLines), b"{" | b"[") | (Some(Format::JsonLines), [b'[', ..]) => {
            return Err("JSON Lines has one object on each line; `jq -c .` makes that of indented objects, and `jq -c '.[]'` of an array".to_owned());
        }
        (Some(Format::JsonLines), _) => json(lines, target),
        _ if known.is_some_and(|known| known != options.quote) => {
            let delimiter = options.delimiter.or(known);
            csv(window, Dialect { delimiter, ..lines }, 0, target).1?
        }
        (None, _) if is_object() => json(lines, target),
        (
            _,
            [b's', b'e', b'p', b'=', delimiter] | [b'"', b's', b'e', b'p', b'=', delimiter, b'"'],
        ) => {
            let line = top.records.first().map_or(0, |record| record.line);
            let delimiter = options.delimiter.or(Some(*delimiter));
            csv(window, Dialect { delimiter, ..lines }, line, target).1?
        }
        _ => choose_delimiter(window, lines, target)?,
    };
    let sample = Records::sample(window, detected.dialect, usize::MAX);
    if let Some(readings) = readings {
        readings.apply(&mut detected, options);
    } else {
        learn_nulls(&sample, &mut detected, options);
        learn_spellings(&sample, &mut detected);
    }
    if options.trim.is_none() {
        note_blanks(&sample, &mut detected);
    }
    if detected.has_open_escapes {
        detected.dialect.escapes = Escapes::Doubled;
    }
    Ok(detected)
}

fn json(dialect: Dialect, target: &Target) -> Detected {
    let (layout, notes) = (target.layout(None), Vec::new());
    Detected {
        dialect,
        has_open_escapes: false,
        layout,
        header: None,
        preamble: 0,
        notes,
    }
}

/// Compared field by field: the names in a header, the records that are valid, and those that have the right length.
type Score = (usize, usize, usize);

fn choose_delimiter(
    window: (&[u8], bool),
    lines: Dialect,
    target: &Target,
) -> Result<Detected, String> {
    let delimiters = match target.options.delimiter {
        Some(given) => vec![given],
        // Any other would only keep a row with a comma too many from being rejected.
        None if target.positions.len() == 1 => vec![b','],
        None => DELIMITERS
            .into_iter()
            .filter(|d| *d == b',' || window.0.contains(d))
            .collect(),
    };
    let mut trials: Vec<_> = (delimiters.into_iter())
        .map(|d| {
            (
                char::from(d),
                csv(
                    window,
                    Dialect {
                        delimiter: Some(d),
                        ..lines
                    },
                    0,
                    target,
                ),
            )
        })
        .collect();
    trials.sort_by_key(|(_, (score, _))| std::cmp::Reverse(*score));
    if let [(one, (best, _)), (other, (second, _)), ..] = trials.as_slice()
        && best == second
        && best.1 > 0
    {
        return Err(format!(
            "the delimiter could be {one:?} or {other:?}: set DELIMITER"
        ));
    }
    let (_, (_, detected)) = trials.swap_remove(0);
    detected
}

/// Tries one delimiter on what follows a line.
fn csv(
    window: (&[u8], bool),
    mut dialect: Dialect,
    after: u64,
    target: &Target,
) -> (Score, Result<Detected, String>) {
    let options = &target.options;
    let has_open_escapes = options.escape.is_none() && options.format != Some(Format::Cqlsh);
    dialect.escapes = match options.escape {
        _ if options.format == Some(Format::Cqlsh) => Escapes::Cqlsh,
        Some(escape) if escape != options.quote => Escapes::Given(escape),
        None if window.0.contains(&b'\\') => detect_escapes(window, dialect),
        _ => Escapes::Doubled,
    };
    let mut sample = Records::sample(window, dialect, TRIAL_RECORDS);
    sample.records.retain(|record| record.line > after);
    let ends: [&'static [u8]; 3] = [b"\r\r\n", b"\r\n", b"\r"];
    let first = sample
        .records
        .first()
        .map_or(&[][..], |record| sample.raw(record));
    dialect.line_break = ends
        .into_iter()
        .find(|end| first.ends_with(end) && !options.keep_cr);

    let (known, header) = find_header(&sample, target).unzip();
    let mut notes = Vec::new();
    let slots = match header {
        Some(header) => slots(&names(&sample, header), target, &mut notes)
            .map_err(|why| format!("line {}: {why}", header.line)),
        None => Ok(target.positions.clone()),
    };
    let slots = match slots {
        Ok(slots) => slots,
        Err(why) => return ((known.unwrap_or(0), 0, 0), Err(why)),
    };
    let mut detected = Detected {
        dialect,
        has_open_escapes,
        layout: target.layout(Some(slots)),
        header: header.map(|header| Header {
            line: header.line,
            width: sample.fields(header).len(),
            raw: sample.raw(header).to_vec(),
        }),
        preamble: header.map_or(after, |header| header.line),
        notes,
    };
    learn_shape(&sample, &mut detected);
    let layout = &detected.layout;
    let rows = || detected.rows(&sample);
    let score = (
        known.unwrap_or(0),
        rows()
            .filter(|row| layout.bind(&sample, row, &mut Vec::new()).is_ok())
            .count(),
        rows()
            .filter(|row| layout.cells(&sample, row).is_ok())
            .count(),
    );
    (score, Ok(detected))
}

/// The fields of a record as names.
pub(super) fn names(records: &Records, record: &Record) -> Vec<String> {
    let name = |field| trimmed(&String::from_utf8_lossy(records.text(field))).to_owned();
    records.fields(record).iter().map(name).collect()
}

/// The header, and how many columns it names.
fn find_header<'a>(sample: &'a Records, target: &Target) -> Option<(usize, &'a Record)> {
    let is_promised = match target.options.header {
        Some(false) => return None,
        header => header.is_some(),
    };
    let top = || sample.records.iter().take(TITLE_RECORDS);
    let layout = target.layout(Some(target.positions.clone()));
    let is_valid = |record: &Record| layout.bind(sample, record, &mut Vec::new()).is_ok();
    let candidates = top().enumerate().filter_map(|(at, record)| {
        let mut names = names(sample, record);
        names.retain(|name| !name.is_empty());
        let mut known: Vec<_> = names
            .iter()
            .filter_map(|name| find(&target.table.columns, name))
            .collect();
        known.sort_unstable();
        known.dedup();
        // A row of text may have a value that happens to be a column's name.
        let is_header = if is_valid(record) {
            known.len() * 2 > names.len()
                && (at == 0 || known.len() == names.len() && known.len() > 1)
        } else {
            known.len() > 1
                || known.len() == 1 && (at == 0 || is_promised) && names.len() > 1
                || known.len() == 1 && target.columns.len() == 1
        };
        is_header.then_some((known.len(), record))
    });
    let best = candidates.min_by_key(|(known, _)| std::cmp::Reverse(*known));
    let is_wide = |record: &&Record| {
        let filled = names(sample, record)
            .iter()
            .filter(|name| !name.is_empty())
            .count();
        filled * 2 > target.positions.len()
    };
    let unnamed = || {
        top()
            .find(is_wide)
            .or(top().next())
            .map(|record| (0, record))
    };
    best.or_else(|| unnamed().filter(|_| is_promised))
}

fn slots(names: &[String], target: &Target, notes: &mut Vec<String>) -> Result<Vec<Slot>, String> {
    let (mut slots, mut unknown) = (Vec::new(), None);
    for (at, name) in names.iter().enumerate() {
        let column = find(&target.table.columns, name).and_then(|at| target.table.columns.get(at));
        let imported = column.and_then(|c| target.columns.iter().position(|t| t.name == c.name));
        slots.push(match imported.map(Slot::Column) {
            _ if target.skips(name, at) => Slot::Skipped,
            Some(slot) if slots.contains(&slot) => {
                let (name, number) = (excerpt(name), at + 1);
                return Err(format!(
                    "the header has {name} twice; SKIPCOLS = '{number}' leaves the second out"
                ));
            }
            Some(slot) => slot,
            None if name.is_empty() => Slot::Empty,
            None if column.is_some() => {
                notes.push(format!(
                    "left out {}, which the statement does not list",
                    excerpt(name)
                ));
                Slot::Skipped
            }
            None => {
                unknown.get_or_insert((at, name));
                Slot::Empty
            }
        });
    }
    if let Some((at, name)) = unknown {
        // cqlsh never looks at the header, so its users' files have any names.
        let width = names
            .iter()
            .rposition(|name| !name.is_empty())
            .map_or(0, |at| at + 1);
        let agrees = |(slot, position): (&Slot, &Slot)| *slot == Slot::Empty || slot == position;
        let fits =
            width == target.positions.len() && slots.iter().zip(&target.positions).all(agrees);
        if fits && target.options.header.is_some() {
            let name = excerpt(name);
            notes.push(format!(
                "{name} in the header is no column, so the fields are taken in their order"
            ));
            return Ok(target.positions.clone());
        }
        return Err(format!(
            "{}; rename it in the header, leave it out with SKIPCOLS = '{}', or list the columns in the file's order and set HEADER = true",
            target.table.no_column(name),
            at + 1,
        ));
    }
    let columns = target.columns.iter().enumerate();
    let missing: Vec<&Column> = columns
        .filter(|(at, _)| !slots.contains(&Slot::Column(*at)))
        .map(|(_, c)| c)
        .collect();
    if let Some(column) = missing
        .iter()
        .find(|column| column.is_key() || target.is_listed)
    {
        return Err(format!("the header lacks the column {}", column.quoted()));
    }
    if !missing.is_empty() {
        notes.push(format!(
            "the file has no values for {}",
            joined(missing, ", ", Column::quoted)
        ));
    }
    Ok(slots)
}

/// What all rows have in common: trailing delimiters, a space after each delimiter, quotes around everything.
fn learn_shape(sample: &Records, detected: &mut Detected) {
    let rows: Vec<_> = detected
        .rows(sample)
        .map(|row| sample.fields(row))
        .filter(|f| f.len() > 1)
        .collect();
    let mut widths: Vec<usize> = rows.iter().map(|fields| fields.len()).collect();
    widths.sort_unstable();
    let usual = widths
        .get(widths.len().saturating_sub(1) / 2)
        .copied()
        .unwrap_or(0);
    if let Some(slots) = &mut detected.layout.slots {
        let extra = rows
            .iter()
            .filter(|f| f.len() == usual)
            .flat_map(|f| f.iter().skip(slots.len()));
        if usual > slots.len()
            && extra
                .map(|field| sample.text(field))
                .all(|t| t.trim_ascii().is_empty())
        {
            slots.resize(usual, Slot::Empty);
        }
    }
    let header = sample
        .records
        .iter()
        .find(|record| record.line == detected.preamble);
    let fields = || rows.iter().flat_map(|fields| fields.iter());
    let later = rows
        .iter()
        .copied()
        .chain(header.map(|header| sample.fields(header)));
    let later = later
        .flat_map(|fields| fields.iter().skip(1))
        .filter(|field| !field.is_quoted);
    let bare: Vec<&[u8]> = later
        .map(|field| sample.text(field))
        .filter(|text| !text.is_empty())
        .collect();
    if !bare.is_empty() && bare.iter().all(|text| text.starts_with(b" ")) {
        detected.dialect.skips_spaces = true;
        detected
            .notes
            .push("left out the spaces after each delimiter".to_owned());
    }
    // COPY TO quotes only what needs it.
    let is_plain = |text: &[u8]| {
        !text.is_empty()
            && text.iter().all(u8::is_ascii_alphanumeric)
            && !text.eq_ignore_ascii_case(b"null")
    };
    let all = || fields().chain(header.into_iter().flat_map(|header| sample.fields(header)));
    detected.layout.is_all_quoted =
        all().all(|field| field.is_quoted) && all().any(|field| is_plain(sample.text(field)));
}

/// The texts of one column of the sample.
fn texts<'a>(rows: &[Vec<Cell<'a>>], at: usize) -> impl Iterator<Item = &'a str> {
    rows.iter().filter_map(move |cells| match cells.get(at)? {
        Cell::Text(text) => Some(trimmed(text)),
        Cell::Json(json) => json.strip_prefix('"')?.strip_suffix('"'),
        Cell::Unset | Cell::Null => None,
    })
}

fn cells<'a>(sample: &'a Records, detected: &Detected) -> Vec<Vec<Cell<'a>>> {
    detected
        .rows(sample)
        .filter_map(|row| detected.layout.cells(sample, row).ok())
        .collect()
}

/// Where a number should be, these can only be the null of the program that wrote the file.
fn learn_nulls(sample: &Records, detected: &mut Detected, options: &Options) {
    if options.null.is_some() || detected.layout.slots.is_none() {
        return;
    }
    let rows = cells(sample, detected);
    for marker in ["NULL", "null", "\\N"] {
        let mut columns = detected.layout.columns.iter().enumerate();
        if columns.any(|(at, column)| !is_text(&column.ty) && texts(&rows, at).any(|t| t == marker))
        {
            detected.layout.nulls.push(marker.to_owned());
            detected.notes.push(format!("read {marker} as null"));
        }
    }
}

/// Blanks around text may be padding or a part of it.
fn note_blanks(sample: &Records, detected: &mut Detected) {
    let trimming = Layout {
        trims: true,
        ..detected.layout.clone()
    };
    let is_padded = |row: &&Record| {
        let [kept, cut] = [&detected.layout, &trimming]
            .map(|layout| layout.cells(sample, row).unwrap_or_default());
        let mut cells = trimming.columns.iter().zip(kept.iter().zip(&cut));
        cells.any(|(column, (kept, cut))| is_text(&column.ty) && kept != cut)
    };
    if let Some(row) = detected.rows(sample).take(TRIAL_RECORDS).find(is_padded) {
        detected.notes.push(format!(
            "kept the blanks around text, first in line {}; TRIM = true removes them",
            row.line
        ));
    }
}

/// The one thing that all the evidence shows; `Err` if it shows several.
fn agreed<T: PartialEq>(mut evidence: impl Iterator<Item = T>) -> Result<Option<T>, ()> {
    let first = evidence.next();
    evidence
        .all(|other| Some(other) == first)
        .then_some(first)
        .ok_or(())
}

/// Values with one reading, such as `1,5` and `25/12/2026`, settle the others of their column.
fn learn_spellings(sample: &Records, detected: &mut Detected) {
    let rows = cells(sample, detected);
    let Layout {
        columns, styles, ..
    } = &mut detected.layout;
    let separators = |at: usize| {
        let ty = columns
            .get(at)
            .map(|column| &column.ty)
            .filter(|ty| number::is_number(ty));
        let rows = &rows;
        ty.into_iter()
            .flat_map(move |ty| texts(rows, at).filter_map(move |text| number::evidence(ty, text)))
    };
    let of_file = agreed((0..columns.len()).flat_map(separators));
    for (at, (column, style)) in columns.iter().zip(styles).enumerate() {
        let name = column.quoted();
        if number::is_number(&column.ty) && style.decimal == DecimalSeparator::Assumed {
            style.decimal = match agreed(separators(at))
                .and_then(|own| own.map_or(of_file, |own| Ok(Some(own))))
            {
                Ok(Some(separator)) => separator,
                // Spreadsheets write semicolons where the comma is the decimal separator.
                Ok(None) if detected.dialect.delimiter != Some(b';') => DecimalSeparator::Assumed,
                Ok(None) | Err(()) => DecimalSeparator::Unknown,
            };
            if style.decimal == DecimalSeparator::Comma
                && texts(&rows, at).any(|t| t.contains(['.', ',']))
            {
                detected
                    .notes
                    .push(format!("read {name} with a decimal comma"));
            }
        }
        if matches!(column.ty, CqlType::Date | CqlType::Timestamp)
            && style.order.is_none()
            && style.format.is_none()
        {
            style.order = agreed(texts(&rows, at).filter_map(date::evidence)).unwrap_or(None);
            if let Some(order) = style.order {
                let first = if order == DateOrder::Dmy {
                    "day"
                } else {
                    "month"
                };
                detected.notes.push(format!(
                    "read {name} with the {first} first, as some of its dates must be"
                ));
            }
        }
    }
}
