//! Cuts a file into chunks of records, without its titles, header and empty rows.

use std::io::Read;
use std::sync::Arc;

use super::detect::{Detected, Target, detect, names};
use super::input::Input;
use super::layout::Layout;
use super::readings::Readings;
use super::records::{Escapes, Record, Records, detect_escapes};
use crate::error::{counted, excerpt};

/// How much of a file shows how it is written.
const SAMPLE_BYTES: usize = 1 << 20;
const CHUNK_BYTES: usize = 1 << 20;
/// A value of 16 MiB in hex digits fits.
const RECORD_BYTES_MAX: usize = 64 << 20;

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

pub(super) struct Reader {
    input: Input,
    detected: Detected,
    source: Arc<Source>,
    /// Of the next record.
    line: u64,
    chunk_rows: usize,
    empty_rows: u64,
    repeated_headers: u64,
    has_changed_breaks: bool,
    has_doubled_quotes: bool,
    /// What is left of `SKIPROWS`.
    pub(super) skip: u64,
    /// What is left of `MAXROWS`.
    pub(super) left: u64,
}

impl Reader {
    pub(super) fn new(
        name: &str,
        source: Box<dyn Read + Send>,
        target: &Target,
    ) -> Result<Self, String> {
        let options = &target.options;
        let mut input = Input::new(source, options.encoding).map_err(|e| e.to_string())?;
        input.fill(SAMPLE_BYTES).map_err(|e| e.to_string())?;
        let detected = detect(input.window(), target)?;
        let source = Source {
            name: name.to_owned(),
            layout: detected.layout.clone(),
            readings: Readings::line(&detected),
            needs_bom: input.is_transcoded()
                || options
                    .encoding
                    .is_some_and(|given| given != encoding_rs::UTF_8),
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
            empty_rows: 0,
            repeated_headers: 0,
            has_changed_breaks: false,
            has_doubled_quotes: false,
            skip: options.skip_rows,
            left: options.max_rows.unwrap_or(u64::MAX),
        })
    }

    /// `None` at the end.
    pub(super) fn chunk(&mut self) -> Result<Option<Chunk>, String> {
        let mut records = Records::default();
        while records.records.len() < self.chunk_rows
            && records.bytes() < CHUNK_BYTES
            && self.left > 0
        {
            match self.push(&mut records) {
                Ok(true) => self.sift(&mut records),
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
            progress: std::mem::take(&mut self.input.unreported),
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
            Escapes::Doubled | Escapes::Given(_) => return,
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
        let layout = &self.detected.layout;
        let is_blank = |field| records.text(field).is_empty();
        if records.is_empty(record)
            || layout.is_all_quoted
                && record.problem.is_none()
                && records.fields(record).iter().all(is_blank)
        {
            self.empty_rows += u64::from(records.fields(record).len() > 1);
        } else if record.line <= self.detected.preamble {
            let header = self.detected.header.as_ref();
            let width = header.map_or(usize::MAX, |header| header.width);
            let filled = names(records, record)
                .iter()
                .filter(|name| !name.is_empty())
                .count();
            if record.line < self.detected.preamble {
                // It may be a row; a title has few fields.
                if filled > width / 2 && layout.bind(records, record, &mut Vec::new()).is_ok() {
                    if let Some(record) = records.records.last_mut() {
                        record.problem = Some(
                            "a row above the header; move the header up, or set HEADER = false",
                        );
                    }
                    return;
                }
                let title = excerpt(String::from_utf8_lossy(records.raw(record)).trim());
                self.detected.notes.push(format!(
                    "skipped line {} above the header: {title}",
                    record.line
                ));
            }
        } else if self.is_header(records, record) {
            self.repeated_headers += 1;
        } else if self.skip > 0 {
            self.skip -= 1;
        } else {
            self.left -= 1;
            return;
        }
        records.pop();
    }

    /// Files that were joined repeat their header.
    fn is_header(&self, records: &Records, record: &Record) -> bool {
        self.detected.header.as_ref().is_some_and(|header| {
            header.width > 1 && records.raw(record).trim_ascii_end() == header.raw.trim_ascii_end()
        })
    }

    /// What was detected and skipped.
    pub(super) fn notes(self) -> Vec<String> {
        let mut notes = Vec::new();
        notes.extend(
            self.detected
                .header
                .map(|header| format!("line {} is the header", header.line)),
        );
        notes.extend(self.detected.notes);
        for (count, what) in [
            (self.empty_rows, "empty row"),
            (self.repeated_headers, "repeated header"),
        ] {
            notes.extend((count > 0).then(|| format!("skipped {}", counted(count, what))));
        }
        if self.has_changed_breaks {
            notes.push(
                "line breaks inside fields became LF; KEEPCR = true keeps them as they are"
                    .to_owned(),
            );
        }
        notes
    }
}
