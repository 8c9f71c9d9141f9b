//! What a write carries so that each replica can add it to a CDC log.

use std::collections::BTreeMap;

use cql_schema::{CdcOptions, Preimage, Table};
use cql_types::{Seconds, Token, WriteTime};

use crate::clustering::ClusteringKey;
use crate::codec::{
    DecodeError, OrTruncated as _, Reader, bytes_len, put_bytes, put_option, put_signed,
    put_varint, take_option,
};
use crate::row::RowBuf;

const WHAT: &str = "the CDC part of a write";

const PREIMAGE: u8 = 0x01;
const FULL_PREIMAGE: u8 = 0x02;
const POSTIMAGE: u8 = 0x04;
const KEYS_ONLY: u8 = 0x08;
const COPIED: u8 = 0x10;
const EXPIRY: u8 = 0x20;

/// The most bytes of a capture without old rows.
const FIXED_BYTES_MAX: usize = 80;

/// The live rows before a write, by clustering key; `None` names the static row. A row that exists
/// but has none of the columns that were read may be empty.
pub type OldRows = BTreeMap<Option<ClusteringKey>, RowBuf>;

/// What all change records of a write have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) options: CdcOptions,
    pub(crate) generation: WriteTime,
    /// When the write was captured. The TTL counts from here.
    pub(crate) now: Seconds,
    /// Whether the feed delivers only a copy, because the write time is not where a feed would look for it.
    pub(crate) is_copied: bool,
    /// If the write deletes an expired row, the time under which the log table shows it. Readers
    /// of that table go by the clock, and would miss it under its write time.
    pub(crate) expired_at: Option<WriteTime>,
}

/// All that the change records of a write need beside its mutation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Capture {
    pub(crate) header: Header,
    /// The last eight bytes of its `cdc$time`.
    pub(crate) id: u64,
    /// The commit time of a strongly consistent write.
    pub(crate) time: Option<WriteTime>,
    /// The time under which the feed finds a copy.
    pub(crate) copied_at: Option<WriteTime>,
    /// The token of the log partition, if a coordinator has chosen it for all replicas.
    pub token: Option<Token>,
    /// An upper bound of the bytes of its log mutation, without the copy; 0 if it has none.
    pub(crate) log_bytes: u32,
    pub(crate) old_rows: OldRows,
}

impl Capture {
    /// The capture of a write that is not to be logged; `None` unless the table has CDC enabled.
    #[must_use]
    pub fn without_records(table: &Table) -> Option<Box<Self>> {
        Some(Box::new(Self {
            header: Header {
                options: table.options.cdc,
                generation: table.active_cdc_log()?.generation,
                now: Seconds(0),
                is_copied: false,
                expired_at: None,
            },
            id: 0,
            time: Some(WriteTime(0)),
            copied_at: None,
            token: None,
            log_bytes: 0,
            old_rows: OldRows::new(),
        }))
    }

    /// Marks the deletion of an expired row until it is captured.
    pub(crate) fn of_expiry(table: &Table) -> Option<Box<Self>> {
        let mut mark = Self::without_records(table)?;
        mark.header.expired_at = mark.time;
        Some(mark)
    }

    /// Makes the feed find an eventually consistent write under this time too.
    pub const fn copy_at(&mut self, time: WriteTime) {
        self.copied_at = Some(time);
    }

    /// The [generation](cql_schema::cdc::CdcLog::generation) of the log when it was captured.
    #[must_use]
    pub const fn generation(&self) -> WriteTime {
        self.header.generation
    }

    /// Whether its deltas have no values.
    #[must_use]
    pub const fn has_only_keys(&self) -> bool {
        self.header.options.keys_only
    }

    /// An upper bound of its encoding and of the log mutations that replace it in a commit log frame. It
    /// always counts a copy if there can be one, so that a write that was accepted still fits when it is late.
    #[inline(never)]
    pub(crate) fn encoded_len(&self) -> usize {
        let copies = if self.time.is_some() && !self.header.is_copied {
            1
        } else {
            2
        };
        let own = FIXED_BYTES_MAX + old_rows_len(&self.old_rows);
        own.max(copies * self.log_bytes as usize)
    }

    #[inline(never)]
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.header.encode(out);
        out.extend(self.id.to_le_bytes());
        let times = [self.time, self.copied_at].map(|time| time.map(|time| time.0));
        for number in times.into_iter().chain([self.token.map(|token| token.0)]) {
            put_optional(number, out);
        }
        put_varint(out, self.log_bytes.into());
        put_old_rows(&self.old_rows, out);
    }

    #[inline(never)]
    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Box<Self>, DecodeError> {
        Ok(Box::new(Self {
            header: Header::decode(reader)?,
            id: u64::from_le_bytes(reader.array().or_truncated(WHAT)?),
            time: take_optional(reader)?.map(WriteTime),
            copied_at: take_optional(reader)?.map(WriteTime),
            token: take_optional(reader)?.map(Token),
            log_bytes: take_u32(reader)?,
            old_rows: take_old_rows(reader)?,
        }))
    }
}

impl Header {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        let preimage = match self.options.preimage {
            Preimage::Off => 0,
            Preimage::Written => PREIMAGE,
            Preimage::Full => FULL_PREIMAGE,
        };
        out.push(
            preimage
                | flag(self.options.postimage, POSTIMAGE)
                | flag(self.options.keys_only, KEYS_ONLY)
                | flag(self.is_copied, COPIED)
                | flag(self.expired_at.is_some(), EXPIRY),
        );
        put_varint(out, self.options.ttl.into());
        out.extend(self.generation.0.to_le_bytes());
        put_signed(out, self.now.0);
        if let Some(time) = self.expired_at {
            out.extend(time.0.to_le_bytes());
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let found = reader.byte().or_truncated(WHAT)?;
        let preimage = match found & !(POSTIMAGE | KEYS_ONLY | COPIED | EXPIRY) {
            0 => Preimage::Off,
            PREIMAGE => Preimage::Written,
            FULL_PREIMAGE => Preimage::Full,
            _ => return Err(DecodeError::UnknownFlags { what: WHAT, found }),
        };
        Ok(Self {
            options: CdcOptions {
                enabled: true,
                preimage,
                postimage: found & POSTIMAGE != 0,
                keys_only: found & KEYS_ONLY != 0,
                ttl: take_u32(reader)?,
            },
            generation: WriteTime(i64::from_le_bytes(reader.array().or_truncated(WHAT)?)),
            now: Seconds(reader.signed().or_truncated(WHAT)?),
            is_copied: found & COPIED != 0,
            expired_at: match found & EXPIRY {
                0 => None,
                _ => Some(WriteTime(i64::from_le_bytes(
                    reader.array().or_truncated(WHAT)?,
                ))),
            },
        })
    }
}

pub(crate) fn put_optional(number: Option<i64>, out: &mut Vec<u8>) {
    out.push(number.is_some().into());
    if let Some(number) = number {
        out.extend(number.to_le_bytes());
    }
}

pub(crate) fn take_optional(reader: &mut Reader<'_>) -> Result<Option<i64>, DecodeError> {
    match reader.byte().or_truncated(WHAT)? {
        0 => Ok(None),
        1 => Ok(Some(i64::from_le_bytes(reader.array().or_truncated(WHAT)?))),
        found => Err(DecodeError::UnknownFlags { what: WHAT, found }),
    }
}

fn take_u32(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    u32::try_from(reader.varint().or_truncated(WHAT)?).map_err(|_| DecodeError::Invalid {
        what: "a number in the CDC part of a write exceeds 32 bits",
    })
}

pub(crate) fn old_rows_len(rows: &OldRows) -> usize {
    let lengths = rows
        .iter()
        .map(|(name, row)| 1 + name.as_deref().map_or(0, bytes_len) + bytes_len(row.as_bytes()));
    lengths.sum()
}

pub(crate) fn put_old_rows(rows: &OldRows, out: &mut Vec<u8>) {
    put_varint(out, rows.len() as u64);
    for (name, row) in rows {
        put_option(name.as_deref(), out);
        put_bytes(out, row.as_bytes());
    }
}

pub(crate) fn take_old_rows(reader: &mut Reader<'_>) -> Result<OldRows, DecodeError> {
    let mut rows = OldRows::new();
    for _ in 0..reader.count(2).or_truncated(WHAT)? {
        let name = take_option(reader)?.map(ClusteringKey::new);
        let row = match reader.bytes().or_truncated(WHAT)? {
            [] => RowBuf::copy_of(&[]),
            row => RowBuf::parse(row)?,
        };
        rows.insert(name, row);
    }
    Ok(rows)
}
