//! The front of a row: what comes before its columns.

use cql_types::{Seconds, WriteTime};

use super::cell::{Deletion, Liveness};
use super::format::{FLAG_CLUSTERING, FLAG_DELETION, FLAG_MARKER, FLAG_MARKER_EXPIRES, FLAG_WIDE};
use crate::codec::Reader;

/// The front of a row, decoded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Front<'a> {
    pub(crate) base: WriteTime,
    pub(crate) liveness: Option<Liveness>,
    pub(crate) deletion: Option<Deletion>,
    pub(crate) clustering: Option<WrittenClustering<'a>>,
    pub(crate) columns: Reader<'a>,
}

#[inline]
pub(super) const fn narrow_base([a, b, c, d, e, f, g]: [u8; 7]) -> WriteTime {
    WriteTime(i64::from_le_bytes([0, a, b, c, d, e, f, g]) >> 8)
}

#[inline]
pub(super) fn read_front<'a>(flags: u8, reader: &mut Reader<'a>) -> Option<Front<'a>> {
    let base = match flags & FLAG_WIDE {
        0 => narrow_base(reader.array()?),
        _ => WriteTime(i64::from_le_bytes(reader.array()?)),
    };
    let mut front = Front {
        base,
        liveness: None,
        deletion: None,
        clustering: None,
        columns: *reader,
    };
    if flags & FLAG_MARKER != 0 {
        front.liveness = Some(match flags & FLAG_MARKER_EXPIRES {
            0 => Liveness::non_expiring(base),
            _ => {
                let (ttl, expires_at) = read_expiry(base, reader)?;
                Liveness {
                    timestamp: base,
                    ttl,
                    expires_at,
                }
            }
        });
    }
    if flags & FLAG_DELETION != 0 {
        front.deletion = Some(match flags & FLAG_MARKER {
            0 => Deletion {
                timestamp: base,
                deleted_at: read_second(base, reader)?,
            },
            _ => read_deletion(base, reader)?,
        });
    }
    if flags & FLAG_CLUSTERING != 0 {
        let timestamp = read_time(base, reader)?;
        front.clustering = Some(WrittenClustering {
            timestamp,
            bytes: reader.bytes()?,
        });
    }
    front.columns = *reader;
    Some(front)
}

/// A write time stored as its difference to the base of the row.
#[inline]
pub(super) fn read_time(base: WriteTime, reader: &mut Reader<'_>) -> Option<WriteTime> {
    Some(WriteTime(base.0.wrapping_add(reader.signed()?)))
}

pub(super) fn read_deletion(base: WriteTime, reader: &mut Reader<'_>) -> Option<Deletion> {
    let timestamp = read_time(base, reader)?;
    Some(Deletion {
        timestamp,
        deleted_at: read_second(timestamp, reader)?,
    })
}

pub(super) fn read_expiry(timestamp: WriteTime, reader: &mut Reader<'_>) -> Option<(u32, Seconds)> {
    let ttl = u32::try_from(reader.varint()?).ok()?;
    let second = read_second(timestamp, reader)?;
    (ttl != 0).then(|| (ttl, Seconds(second.0.wrapping_add(i64::from(ttl)))))
}

/// A second stored as its difference to the second of a write time.
pub(super) fn read_second(timestamp: WriteTime, reader: &mut Reader<'_>) -> Option<Seconds> {
    Some(Seconds(
        timestamp.seconds().0.wrapping_add(reader.signed()?),
    ))
}

/// The serialized clustering key as the client wrote it, kept only where the key encoding cannot give it back.
///
/// The larger one wins: the later, then the one with larger bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WrittenClustering<'a> {
    /// The largest write time of what was written with it.
    pub timestamp: WriteTime,
    /// The bytes, in the form the writer chose.
    pub bytes: &'a [u8],
}
