//! Measures one partition, in steps and in bounded memory, as a compaction would leave it: what is shadowed or purgeable does
//! not count. Long values are not read.

use std::cmp::Reverse;
use std::sync::Arc;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    CellRef, ColumnRef, Deletion, PartitionHeader, PurgePolicy, Purged, RangeTombstones, RowBuf,
    RowRef, Shadowed, purge, purge_dropped, shadow,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, Seconds, WriteTime, decode_clustering, to_literal, to_text};

use super::record::{LargeKind, LargeRecord, LargeThresholds, Size};
use crate::error::StorageError;
use crate::layout::key::{Kind, PartitionPrefix, STATIC_ROW, SpaceToken, parse_front};
use crate::layout::long_keys::{KeyScan, Reader};
use crate::layout::parts::long_value;
use crate::space::SpaceRange;
use crate::spaces::rules::{SpaceRules, key_bounds};

/// Entries read by one step.
const STEP_ENTRIES: usize = 256;

/// The largest so many of each kind are recorded for a partition.
const RECORDS_OF_A_KIND: usize = 32;

/// Where the text of a key is cut.
const KEY_TEXT_BYTES: usize = 256;

/// Range tombstones beyond so many are counted but not applied; tombstone GC removes their rows soon anyway.
const TOMBSTONES_MAX: u64 = 4_096;

/// A partition with tombstones is measured again after their grace, but within this range of seconds.
const TOMBSTONE_RECHECK_S: (u32, u32) = (10, 3_600);

/// The outcome for a token, which almost always has one partition.
#[derive(Debug, Default)]
pub(crate) struct Measured {
    pub(super) size: Size,
    pub(super) records: Vec<LargeRecord>,
    /// When it changes without a write.
    pub(super) changes_at: Option<Seconds>,
}

/// What the parts of a measurement share.
struct Findings {
    table: Arc<Table>,
    thresholds: LargeThresholds,
    policy: PurgePolicy,
    dropped: Vec<(ColumnNumber, WriteTime)>,
    /// The record of the current partition so far.
    partition: LargeRecord,
    measured: Measured,
}

struct OpenPartition {
    prefix: PartitionPrefix,
    deletion: Option<Deletion>,
    tombstones: RangeTombstones,
}

#[derive(Default)]
struct OpenRow {
    clustering: Bytes,
    deletion: Option<Deletion>,
    bytes: u64,
    is_live: bool,
    column: Option<OpenColumn>,
}

/// A collection may go on in the next part of its row.
struct OpenColumn {
    number: ColumnNumber,
    bytes: u64,
    elements: u64,
}

pub(crate) struct Measurement {
    reader: Reader,
    /// From where `scan` is opened, and where it ends.
    bounds: (Vec<u8>, Vec<u8>),
    scan: Option<KeyScan>,
    partition: Option<OpenPartition>,
    large_row: Option<(OpenRow, KeyScan)>,
    recheck_tombstones_at: Seconds,
    findings: Findings,
}

impl Measurement {
    pub(super) fn new(
        reader: Reader,
        partition: SpaceToken,
        table: Arc<Table>,
        thresholds: LargeThresholds,
        rules: &SpaceRules,
        now: Seconds,
    ) -> Self {
        let (space, token) = (partition.space(), partition.token());
        let (soonest, latest) = TOMBSTONE_RECHECK_S;
        Self {
            reader,
            bounds: key_bounds(SpaceRange {
                space,
                first: token,
                last: token,
            }),
            scan: None,
            partition: None,
            large_row: None,
            recheck_tombstones_at: now.after(
                rules
                    .gc_grace_s(space)
                    .unwrap_or(latest)
                    .clamp(soonest, latest),
            ),
            findings: Findings {
                dropped: table
                    .dropped
                    .iter()
                    .map(|column| (column.number, column.dropped_at))
                    .collect(),
                table,
                thresholds,
                policy: PurgePolicy {
                    now,
                    ..rules.policy(space, now, WriteTime::MAX)
                },
                partition: LargeRecord::default(),
                measured: Measured::default(),
            },
        }
    }

    /// Reads on; the outcome after the last entry.
    pub(crate) fn advance(&mut self) -> Result<Option<Measured>, StorageError> {
        for _ in 0..STEP_ENTRIES {
            if let Some((mut row, mut parts)) = self.large_row.take() {
                if let Some((_, part)) = parts.next()? {
                    let long = long_value(&part)?.map(|value| value.value_bytes() as u64);
                    self.findings
                        .add_cells(&mut row, RowRef::trusted(&part), long);
                    self.large_row = Some((row, parts));
                } else {
                    self.findings.end_row(row);
                }
                continue;
            }
            let scan = match &mut self.scan {
                Some(scan) => scan,
                none => {
                    let (start, end) = self.bounds.clone();
                    none.insert(self.reader.scan(start, end, Direction::Forward)?)
                }
            };
            let Some((key, value)) = scan.next()? else {
                self.end_partition();
                return Ok(Some(std::mem::take(&mut self.findings.measured)));
            };
            let mut partition = match self.partition.take() {
                Some(open) if key.starts_with(open.prefix.as_bytes()) => open,
                Some(_) | None => self.begin_partition(&key)?,
            };
            self.add_entry(&mut partition, &key, &value)?;
            self.partition = Some(partition);
        }
        Ok(None)
    }

    fn begin_partition(&mut self, key: &[u8]) -> Result<OpenPartition, StorageError> {
        self.end_partition();
        let (space, _, key, prefix) = parse_front(key).ok_or(StorageError::corrupt("a key"))?;
        let table = &self.findings.table;
        let types = table.partition_types();
        let components = key.components(types.len()).into_iter().flatten();
        self.findings.partition = LargeRecord {
            keyspace: table.keyspace.to_string(),
            table: table.name.to_string(),
            location: format!("space-{}", space.0),
            partition_key: key_text(types.iter().zip(components)),
            measured_at: self.findings.policy.now,
            ..LargeRecord::default()
        };
        Ok(OpenPartition {
            prefix,
            deletion: None,
            tombstones: RangeTombstones::new(),
        })
    }

    fn add_entry(
        &mut self,
        partition: &mut OpenPartition,
        key: &Bytes,
        value: &[u8],
    ) -> Result<(), StorageError> {
        let (kind, clustering) = partition
            .prefix
            .split(key)
            .ok_or(StorageError::corrupt("a key"))?;
        let (clustering, stored, covering) = match kind {
            Kind::Header => {
                let header = PartitionHeader::decode(value)
                    .map_err(|why| StorageError::undecodable("a partition header", why))?;
                partition.deletion = header.deletion;
                let Some(row) = header.static_row else {
                    return Ok(());
                };
                (Bytes::from_static(STATIC_ROW), row, None)
            }
            Kind::Chunk => {
                let (mut chunk, record) = (RangeTombstones::new(), &mut self.findings.partition);
                chunk
                    .add_chunk(value)
                    .map_err(|why| StorageError::undecodable("a chunk of range tombstones", why))?;
                record.range_tombstones += chunk.iter().count() as u64;
                record.bytes += value.len() as u64;
                if record.range_tombstones <= TOMBSTONES_MAX {
                    partition.tombstones.merge(chunk);
                }
                return Ok(());
            }
            Kind::Row => (
                key.slice_ref(clustering),
                RowRef::trusted(value),
                partition.tombstones.covering(clustering),
            ),
            Kind::Part => {
                // They were read with their rows.
                (self.bounds.0, self.scan) = (partition.prefix.end(), None);
                return Ok(());
            }
        };
        let mut row = OpenRow {
            clustering,
            deletion: partition.deletion.max(covering),
            ..OpenRow::default()
        };
        self.findings.add_cells(&mut row, stored, None);
        if stored.is_head() {
            let (start, end) = partition.prefix.parts_of(&row.clustering);
            self.large_row = Some((row, self.reader.scan(start, end, Direction::Forward)?));
        } else {
            self.findings.end_row(row);
        }
        Ok(())
    }

    fn end_partition(&mut self) {
        let findings = &mut self.findings;
        let mut record = std::mem::take(&mut findings.partition);
        record.rows += record.range_tombstones;
        if record.dead_rows > 0 {
            findings.changes_at(self.recheck_tombstones_at);
        }
        let size = Size {
            bytes: record.bytes.cast_signed(),
            rows: record.rows.cast_signed(),
        };
        findings.measured.size = findings.measured.size.plus(size);
        record.exceeds = findings.thresholds.exceeded_by(size);
        if record.exceeds.contains(&true) {
            findings.keep(record);
        }
    }
}

impl Findings {
    /// Adds a row, or a part of one. `long` is the length of the value that it refers to.
    fn add_cells(&mut self, row: &mut OpenRow, stored: RowRef<'_>, long: Option<u64>) {
        let shadowed = match row.deletion.map(|deletion| shadow(stored, deletion)) {
            Some(Shadowed::Gone) => return,
            Some(Shadowed::Partly(rest)) => Some(rest),
            Some(Shadowed::Untouched) | None => None,
        };
        let stored = shadowed.as_ref().map_or(stored, RowBuf::as_ref);
        let purged = purge_dropped(stored, &self.dropped);
        let Some(stored) = remainder(stored, &purged) else {
            return;
        };
        let purged = purge(stored, &self.policy);
        let Some(stored) = remainder(stored, &purged) else {
            return;
        };
        let is_live = stored.is_live(self.policy.now);
        let long = long.filter(|_| is_live);
        row.is_live |= is_live;
        row.bytes += stored.as_bytes().len() as u64 + long.unwrap_or(0);
        if let Some(marker) = stored.liveness() {
            self.changes_at(marker.expires_at);
        }
        for (number, column) in stored.cells() {
            if let Some(ended) = row.column.take_if(|open| open.number != number) {
                self.end_column(&row.clustering, &ended);
            }
            let open = row.column.get_or_insert(OpenColumn {
                number,
                bytes: 0,
                elements: 0,
            });
            let mut live_bytes = |cell: CellRef<'_>| {
                self.changes_at(cell.expires_at);
                Some(long.unwrap_or(cell.live_value(self.policy.now)?.len() as u64))
            };
            match column {
                ColumnRef::Simple(cell) => open.bytes += live_bytes(cell).unwrap_or(0),
                ColumnRef::Complex(complex) => {
                    for (path, cell) in complex.elements() {
                        if let Some(bytes) = live_bytes(cell) {
                            open.bytes += path.len() as u64 + bytes;
                            open.elements += 1;
                        }
                    }
                }
            }
        }
    }

    fn changes_at(&mut self, second: Seconds) {
        if second > self.policy.now && self.measured.changes_at.is_none_or(|first| second < first) {
            self.measured.changes_at = Some(second);
        }
    }

    fn end_column(&mut self, clustering: &[u8], open: &OpenColumn) {
        let OpenColumn {
            number,
            bytes,
            elements,
        } = *open;
        let exceeds = [
            bytes > self.thresholds.cell_bytes,
            elements > self.thresholds.elements,
        ];
        if exceeds.contains(&true)
            && let Some(column) = self.table.column_by_number(number)
        {
            self.keep(LargeRecord {
                kind: if elements == 0 {
                    LargeKind::Cell
                } else {
                    LargeKind::Collection
                },
                column: cut(column.name.to_string()),
                elements,
                exceeds,
                ..self.row_record(clustering, bytes)
            });
        }
    }

    fn end_row(&mut self, row: OpenRow) {
        if let Some(column) = &row.column {
            self.end_column(&row.clustering, column);
        }
        if row.bytes == 0 {
            return;
        }
        let bytes = row.bytes + row.clustering.len() as u64;
        self.partition.bytes += bytes;
        if row.clustering != STATIC_ROW {
            self.partition.rows += 1;
            self.partition.dead_rows += u64::from(!row.is_live);
        }
        if bytes > self.thresholds.row_bytes {
            self.keep(self.row_record(&row.clustering, bytes));
        }
    }

    fn row_record(&self, clustering: &[u8], bytes: u64) -> LargeRecord {
        let types = self.table.clustering_types();
        let values = (clustering != STATIC_ROW).then(|| decode_clustering(types, clustering).ok());
        let values = values.flatten().unwrap_or_default();
        LargeRecord {
            kind: LargeKind::Row,
            clustering_key: key_text(
                types
                    .iter()
                    .zip(&values)
                    .map(|((ty, _), value)| (ty, &value[..])),
            ),
            bytes,
            rows: 0,
            dead_rows: 0,
            range_tombstones: 0,
            exceeds: [true, false],
            ..self.partition.clone()
        }
    }

    fn keep(&mut self, record: LargeRecord) {
        let (records, kind) = (&mut self.measured.records, record.kind);
        let rank = |record: &LargeRecord| (record.kind, Reverse(record.bytes));
        records.insert(
            records.partition_point(|other| rank(other) <= rank(&record)),
            record,
        );
        let surplus = records.partition_point(|other| other.kind < kind) + RECORDS_OF_A_KIND;
        if records.get(surplus).is_some_and(|other| other.kind == kind) {
            records.remove(surplus);
        }
    }
}

fn remainder<'a>(row: RowRef<'a>, purged: &'a Purged) -> Option<RowRef<'a>> {
    match purged {
        Purged::Nothing => None,
        Purged::Changed(rest) => Some(rest.as_ref()),
        Purged::Unchanged => Some(row),
    }
}

/// Different keys need different texts, which are the primary keys of the system tables.
fn key_text<'a>(components: impl Iterator<Item = (&'a CqlType, &'a [u8])>) -> String {
    let texts =
        components.map(|(ty, value)| to_text(ty, value).unwrap_or_else(|| to_literal(ty, value)));
    let mut texts = Vec::from_iter(texts);
    if texts.len() > 1 {
        for text in &mut texts {
            *text = text.replace('\\', r"\\").replace(':', r"\:");
        }
    }
    cut(texts.join(":"))
}

fn cut(text: String) -> String {
    match text.char_indices().find(|(at, _)| *at >= KEY_TEXT_BYTES) {
        Some((at, _)) => format!(
            "{}...{:08x}",
            text.split_at(at).0,
            crc32fast::hash(text.as_bytes())
        ),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_keys_have_different_texts() {
        let text = |key: [&str; 2]| {
            key_text(
                key.into_iter()
                    .map(|part| (&CqlType::Text, part.as_bytes())),
            )
        };
        assert_eq!(
            [text(["a:b", "c"]), text(["a", "b:c"])],
            [r"a\:b:c", r"a:b\:c"]
        );
        let long = "é".repeat(200);
        assert_ne!(text([&long, "a"]), text([&long, "b"]));
    }
}
