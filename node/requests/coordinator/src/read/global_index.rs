//! Reads by a global index: first its entries, then the base rows that they name, both at the client's level.
//!
//! The index only proposes. Each row is filtered as in a scan, so a stale entry costs time and nothing else.
//!
//! A value of a unique index can pass to another row between the two reads. So a linearizable read that rejects a row reads
//! the entries again, and repeats the round if they have changed.

use std::sync::Arc;

use cql_mutation::{Candidates, PageLimit, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::PartitionKey;
use node_replica::{ReadError, ReadPage, ReadPermit, check_tombstones};

use super::indexed::candidate_count;
use super::page_reader::{PageReader, split};
use crate::plan::{GlobalIndex, Replicas};

/// Where a global index has the entries of a read.
pub(crate) struct IndexLookup {
    index: Arc<Table>,
    terms: Vec<PartitionKey>,
}

impl IndexLookup {
    pub(crate) fn new(table: &Table, index: &GlobalIndex<'_>) -> Self {
        Self {
            index: Arc::clone(index.entries),
            terms: index.condition.index_partitions(table),
        }
    }

    /// Whether some reads of entries now have other results. Write times count, so a value that has come back is noticed.
    async fn has_changed(
        &self,
        reader: &PageReader<'_>,
        seen: Vec<(ReadCommand, ReadResult)>,
        mut permit: ReadPermit,
    ) -> Result<(bool, ReadPermit), ReadError> {
        for (read, before) in seen {
            let entries;
            (entries, permit) = split(reader.read(&self.index, read, permit).await?);
            if !entries.into_result().iter().eq(&before) {
                return Ok((true, permit));
            }
        }
        Ok((false, permit))
    }

    /// Reads one page, in rounds of candidates.
    pub(super) async fn read_page(
        self,
        reader: &PageReader<'_>,
        table: &Arc<Table>,
        mut command: ReadCommand,
        mut permit: ReadPermit,
    ) -> Result<ReadPage, ReadError> {
        reader
            .local
            .note(|| format!("Reading the global index {}", self.index.name));
        let (mut page, may_end) = (ReadPage::default(), command.page.rows != u64::MAX);
        if may_end {
            command.page.bytes = command.page.bytes.min(permit.response_bytes());
        }
        let limit = command.page;
        loop {
            if page.byte_count() >= permit.response_bytes() {
                reader
                    .memory
                    .acquire_large(&mut permit, page.byte_count(), reader.context.deadline)
                    .await?;
            }
            let mut candidates = Candidates::new(table, &command);
            let count = candidate_count(&command)
                .div_ceil(self.terms.len().max(1) as u64)
                .max(2);
            let mut seen = Vec::new();
            for term in &self.terms {
                let read = candidates.index_read(&self.index, term.clone(), count);
                let again = (reader.replicas == Replicas::StronglyConsistent).then(|| read.clone());
                let entries;
                (entries, permit) = split(reader.read(&self.index, read, permit).await?);
                page.depends_on = page.depends_on.max(entries.depends_on);
                let entries = entries.into_result();
                candidates.add_entries(&self.index, &entries);
                seen.extend(
                    again
                        .filter(|_| entries.row_count() > 0)
                        .map(|read| (read, entries)),
                );
            }
            let mut rows = ReadPage::default();
            if let Some(named) = candidates.read() {
                (rows, permit) = split(reader.read(table, named, permit).await?);
            }
            if rows.row_count() < seen.len() as u64 {
                let has_changed;
                (has_changed, permit) = Box::pin(self.has_changed(reader, seen, permit)).await?;
                if has_changed {
                    continue;
                }
            }
            page.more = candidates.continuation(rows.more.take(), &rows.parts);
            page.append(rows);
            check_tombstones(&page.stats, &limit)?;
            let left = |limit: u64, used: u64| limit.saturating_sub(used);
            command.page = PageLimit {
                rows: if may_end {
                    left(limit.rows, page.row_count())
                } else {
                    limit.rows
                },
                bytes: left(limit.bytes, page.byte_count()),
                tombstones: left(limit.tombstones, page.stats.tombstones),
                ..limit
            };
            let is_full = command.page.rows == 0 || command.page.bytes == 0;
            if page.more.is_none() || is_full || (may_end && reader.deadline().is_half_over()) {
                page.permit = Some(permit);
                return Ok(page);
            }
            command.resume = page.more.take();
        }
    }
}
