//! Cuts a file into chunks of records, without its titles, header and empty rows. Each line that it leaves out is in a note.

use std::io::Read;
use std::sync::Arc;

use super::detect::{Detected, detect};
use super::header::filled;
use super::input::Input;
use super::layout::Layout;
use super::readings::Readings;
use super::records::{Escapes, RECORD_BYTES_MAX, Record, Records, detect_escapes, is_reason};
use super::target::Target;
use crate::error::{counted, excerpt};
use crate::options::{Format, Options};

/// How much of a file shows how it is written.
const SAMPLE_BYTES: usize = 1 << 20;
const CHUNK_BYTES: usize = 1 << 20;

/// What the chunks of a file share.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) layout: Layout,
    /// As the file has it; empty if it has none.
    pub(super) header: Vec<u8>,
    /// A [`Readings::line`].
    pub(super) readings: String,
    /// Whether its rows, now UTF-8, could be taken for another encoding.
    pub(super) needs_bom: bool,
}

#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) source: Arc<Source>,
    pub(super) records: Records,
    pub(super) escapes: Escapes,
    /// Bytes of the file, for the progress bar.
    pub(super) progress: u64,
}

/// What is left of `SKIPROWS` and `MAXROWS`. As in cqlsh, both count the lines of all files from their top.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    skip: u64,
    left: u64,
}

impl Limits {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            skip: options.skip_rows,
            left: options.max_rows.unwrap_or(u64::MAX),
        }
    }
}

/// How many lines of one kind there were, and the first.
#[derive(Clone, Copy, Default)]
struct Count {
    lines: u64,
    first: u64,
}

impl Count {
    const fn add(&mut self, record: &Record) {
        if self.lines == 0 {
            self.first = record.line;
        }
        self.lines += record.lines;
    }
}

pub(super) struct Reader {
    input: Input,
    detected: Detected,
    source: Arc<Source>,
    /// The line on which the next record begins.
    line: u64,
    chunk_rows: usize,
    /// 1 if `HEADER = true` declares the first line to be the header, and else 0.
    declared: u64,
    /// The lines up to this one are not imported, by `HEADER` and `SKIPROWS`.
    last_skipped: u64,
    /// Whether a row of blanks can be data: the options show that an empty field is no null, or that cqlsh wrote it.
    takes_blank_rows: bool,
    skipped: Count,
    empty_rows: Count,
    reasons: Count,
    repeated_headers: Count,
    /// Rows that equal the header.
    like_header: Count,
    /// The first line behind `MAXROWS`.
    unread: Option<u64>,
    has_changed_breaks: bool,
    has_doubled_quotes: bool,
    pub(super) limits: Limits,
}

impl Reader {
    pub(super) fn new(
        name: &str,
        source: Box<dyn Read>,
        target: &Target,
        limits: Limits,
    ) -> Result<Self, String> {
        let options = &target.options;
        let given = options.encoding.map(|charset| charset.encoding);
        let mut input = Input::new(name, source, given).map_err(|e| e.to_string())?;
        input.fill(SAMPLE_BYTES).map_err(|e| e.to_string())?;
        let declared =
            u64::from(options.header == Some(true) && options.format != Some(Format::JsonLines));
        let last_skipped = limits.skip.saturating_add(declared);
        let mut detected = detect(input.window(), target, last_skipped)?;
        if given.is_some_and(|given| given != input.encoding) {
            let name = input.encoding.name();
            detected.notes.push(format!(
                "read the file as {name}, which its first bytes declare"
            ));
        }
        let source = Source {
            name: name.to_owned(),
            layout: detected.layout.clone(),
            readings: Readings::line(&detected),
            needs_bom: input.is_transcoded()
                || given.is_some_and(|given| given != encoding_rs::UTF_8),
            header: detected
                .header
                .iter()
                .flat_map(|header| &header.raw)
                .copied()
                .collect(),
        };
        Ok(Self {
            input,
            detected,
            source: Arc::new(source),
            line: 1,
            chunk_rows: options.rate.map_or(options.chunk_rows, |rate| {
                options
                    .chunk_rows
                    .min(usize::try_from(rate / 10 + 1).unwrap_or(usize::MAX))
            }),
            declared,
            last_skipped,
            takes_blank_rows: options.format == Some(Format::Cqlsh)
                || options.null.as_ref().is_some_and(|null| !null.is_empty()),
            skipped: Count::default(),
            empty_rows: Count::default(),
            reasons: Count::default(),
            repeated_headers: Count::default(),
            like_header: Count::default(),
            unread: None,
            has_changed_breaks: false,
            has_doubled_quotes: false,
            limits,
        })
    }

    /// `None` at the end.
    pub(super) fn chunk(&mut self) -> Result<Option<Chunk>, String> {
        let mut records = Records::default();
        while records.records.len() < self.chunk_rows
            && records.bytes() < CHUNK_BYTES
            && self.unread.is_none()
        {
            match self.push(&mut records) {
                Ok(true) => self.sift(&mut records),
                Err(_) if self.limits.left == 0 => self.unread = Some(self.line),
                // The next call fails in the same place, after these records are written.
                Err(why) if records.records.is_empty() => {
                    return Err(format!("line {}: {why}", self.line));
                }
                Ok(false) | Err(_) => break,
            }
        }
        self.has_changed_breaks |= records.has_changed_breaks;
        Ok((!records.records.is_empty()).then(|| Chunk {
            source: Arc::clone(&self.source),
            records,
            escapes: self.detected.dialect.escapes,
            progress: self.input.unreported.take(),
        }))
    }

    /// Adds a record, unless the file has ended.
    fn push(&mut self, records: &mut Records) -> Result<bool, String> {
        loop {
            let ((window, is_at_end), mut line) = (self.input.window(), self.line);
            let Some(len) = records.push(window, is_at_end, self.detected.dialect, &mut line)
            else {
                if is_at_end {
                    return Ok(false);
                }
                // The quotes may seem open only because a backslash escapes one.
                if self.detected.has_open_escapes
                    && window.len() >= SAMPLE_BYTES
                    && window.contains(&b'\\')
                {
                    self.settle_escapes();
                    continue;
                }
                if window.len() >= RECORD_BYTES_MAX {
                    return Err(
                        "the row has more than 64 MiB, or a quote that is not closed".to_owned(),
                    );
                }
                self.input
                    .fill(window.len() * 2 + 1)
                    .map_err(|e| e.to_string())?;
                continue;
            };
            if self.detected.has_open_escapes && window.split_at(len).0.contains(&b'\\') {
                records.pop();
                self.input.fill(SAMPLE_BYTES).map_err(|e| e.to_string())?;
                self.settle_escapes();
                continue;
            }
            self.has_doubled_quotes |= records.has_doubled_quotes;
            self.input.consume(len);
            self.line = line;
            return Ok(true);
        }
    }

    fn settle_escapes(&mut self) {
        let Detected {
            dialect,
            has_open_escapes,
            notes,
            ..
        } = &mut self.detected;
        *has_open_escapes = false;
        if !self.has_doubled_quotes {
            dialect.escapes = detect_escapes(self.input.window(), *dialect);
        }
        let whose = match dialect.escapes {
            Escapes::Cqlsh => "the escapes of cqlsh",
            Escapes::Backslash => "escapes",
            Escapes::Doubled | Escapes::Given(_) | Escapes::CqlshWith(_) => return,
        };
        notes.push(format!(
            "read backslashes as {whose}; ESCAPE = '\"' keeps them as text"
        ));
    }

    /// Takes the last record back unless it is a row to import.
    fn sift(&mut self, records: &mut Records) {
        let Some(record) = records.records.last() else {
            return;
        };
        if is_reason(records.raw(record)) {
            self.reasons.add(record);
            return records.pop();
        }
        let is_skipped = record.line <= self.last_skipped;
        let is_preamble = record.line <= self.detected.preamble;
        // cqlsh would fail on a title or a header that no option skips, so no script has counted those.
        if record.line > self.declared && (is_skipped || !is_preamble) {
            if self.limits.left == 0 {
                self.unread = Some(record.line);
                return records.pop();
            }
            self.limits.left = self.limits.left.saturating_sub(record.lines);
            self.limits.skip = self.limits.skip.saturating_sub(record.lines);
        }
        let header = self.detected.header.as_ref();
        if header.is_some_and(|header| header.line == record.line) {
            return records.pop();
        }
        if is_skipped {
            self.skipped.add(record);
        } else if self.is_empty(records, record) {
            self.empty_rows.add(record);
        } else if is_preamble {
            // It may be a row; a title has few fields.
            let is_wide = header.is_some_and(|header| filled(records, record) > header.width / 2);
            if is_wide && self.is_valid(records, record) {
                if let Some(record) = records.records.last_mut() {
                    record.problem =
                        Some("a row above the header; move the header up, or set HEADER = false");
                }
                return;
            }
            let title = excerpt(String::from_utf8_lossy(records.raw(record)).trim());
            let place = if header.is_some() { "header" } else { "rows" };
            (self.detected.notes).push(format!(
                "skipped line {} above the {place}: {title}",
                record.line
            ));
        } else if let Some(header) = header.filter(|header| header.width > 1)
            && records.raw(record).trim_ascii_end() == header.raw.trim_ascii_end()
        {
            // Files that were joined repeat their header, but `HEADER = true` declares only one.
            if header.is_valid_row && self.declared > 0 {
                return self.like_header.add(record);
            }
            self.repeated_headers.add(record);
        } else {
            return;
        }
        records.pop();
    }

    fn is_valid(&self, records: &Records, record: &Record) -> bool {
        self.detected
            .layout
            .bind(records, record, &mut Vec::new())
            .is_ok()
    }

    fn is_empty(&self, records: &Records, record: &Record) -> bool {
        let fields = records.fields(record);
        let has_no_text = || fields.iter().all(|field| records.text(field).is_empty());
        if records.is_empty(record) {
            return has_no_text() || !self.takes_blank_rows || !self.is_valid(records, record);
        }
        self.detected.layout.is_all_quoted && record.problem.is_none() && has_no_text()
    }

    /// What was detected and skipped.
    pub(super) fn notes(self) -> Vec<String> {
        let mut notes = Vec::new();
        notes.extend(self.detected.header.map(|header| {
            let is_open = header.is_valid_row && header.line > self.last_skipped;
            let remedy = if is_open {
                "; HEADER = false imports it as a row"
            } else {
                ""
            };
            format!("line {} is the header{remedy}", header.line)
        }));
        notes.extend(self.detected.notes);
        for (count, verb, noun, why) in [
            (self.skipped, "skipped", "line", " as the options say"),
            (self.empty_rows, "skipped", "empty row", ""),
            (
                self.reasons,
                "skipped",
                "line",
                " of reasons for rejected rows",
            ),
            (self.repeated_headers, "skipped", "repeated header", ""),
            (
                self.like_header,
                "imported",
                "row",
                " with the same text as the header",
            ),
        ] {
            let first = if count.lines > 1 { "first " } else { "" };
            let note = || {
                format!(
                    "{verb} {}{why}, {first}at line {}",
                    counted(count.lines, noun),
                    count.first
                )
            };
            notes.extend((count.lines > 0).then(note));
        }
        notes.extend(
            self.unread.map(|line| {
                format!("did not read line {line} and those behind it, as MAXROWS says")
            }),
        );
        if self.has_changed_breaks {
            notes.push(
                "line breaks inside fields became LF; KEEPCR = true keeps them as they are"
                    .to_owned(),
            );
        }
        notes
    }
}
