//! Reads by a global index: first its entries, then the base rows that they name, both at the client's level.
//!
//! The index only proposes. Each row is filtered as in a scan, so a stale entry costs time and nothing else.

use std::sync::Arc;

use cql_mutation::{Candidates, IndexedCondition, PageLimit, ReadCommand};
use cql_schema::{Index, Table};
use cql_types::PartitionKey;
use node_replica::{ReadError, ReadPage, ReadPermit, ShardView, check_tombstones};

use super::indexed::candidate_count;
use super::page_reader::{PageReader, split};

/// Where a global index has the entries of a read.
pub(super) struct IndexLookup {
    index: Arc<Table>,
    terms: Vec<PartitionKey>,
}

impl IndexLookup {
    /// `None` unless the read starts from a global index that is built.
    pub(super) fn of(state: &ShardView, table: &Table, command: &ReadCommand) -> Option<Self> {
        if table.views().is_empty() {
            return None;
        }
        let is_usable = |index: &Index| index.table.is_none_or(|id| state.is_view_built(id));
        let condition = IndexedCondition::of(table, command, is_usable)?;
        Some(Self {
            index: Arc::clone(state.schema.table_by_id(condition.index.table?)?),
            terms: condition.index_partitions(table),
        })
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
                    .acquire_large(&mut permit, page.byte_count(), reader.deadline.at)
                    .await?;
            }
            let mut candidates = Candidates::new(table, &command);
            let count = candidate_count(&command)
                .div_ceil(self.terms.len().max(1) as u64)
                .max(2);
            for term in &self.terms {
                let read = candidates.index_read(&self.index, term.clone(), count);
                let entries;
                (entries, permit) = split(reader.read(&self.index, read, permit).await?);
                page.depends_on = page.depends_on.max(entries.depends_on);
                candidates.add_entries(&self.index, &entries.into_result());
            }
            let mut rows = ReadPage::default();
            if let Some(named) = candidates.read() {
                (rows, permit) = split(reader.read(table, named, permit).await?);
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
            if page.more.is_none() || is_full || (may_end && reader.deadline.is_half_over()) {
                page.permit = Some(permit);
                return Ok(page);
            }
            command.resume = page.more.take();
        }
    }
}
