//! A read that attached indexes may serve: it searches for candidates whenever it has none left.
//!
//! Candidates may be older than the rows that are read for them. A row that begins to match in between is missed, as it is by
//! a scan that has passed it.

use std::sync::Arc;

use cql_mutation::{Filter, Lookup, PageLimit, ReadCommand, lookups};
use cql_schema::Table;
use node_env::{InjectedBugs, injected_bug};

use super::read_threads::on_shard_or_thread;
use super::shard::Shard;
use crate::error::StorageError;
use crate::index::POSTINGS_PER_ROW;
use crate::index::catalog::IndexCatalog;
use crate::index::layout::IndexId;
use crate::index::search::Search;
use crate::index::segment::UnflushedPostings;
use crate::index::vector::filter::FilterRows;
use crate::index::vector::filter_cache::Epoch;
use crate::layout::long_keys::Reader;
use crate::memtable::Memtable;
use crate::read::Candidates;
use crate::space::SpaceRange;

/// The state of such a read between its rounds.
pub(super) struct IndexRead {
    /// Empty once it has turned to a scan.
    lookups: Vec<Lookup>,
    /// What the next round reads; `None` for all rows.
    pub(super) candidates: Option<Candidates>,
    searches: u32,
    /// Postings that were not charged to the page yet.
    work: u64,
    /// It scans because an index is not built yet.
    pub(super) is_building: bool,
    /// A search has needed the disk, so the next ones begin on a read thread.
    needs_disk: bool,
}

/// How a search for candidates has ended.
enum Searched {
    /// No index is complete.
    Unusable { is_building: bool },
    /// The candidates, unless a scan is cheaper, and the work in postings.
    Done(Option<Candidates>, u64),
}

async fn find_candidates(
    command: &ReadCommand,
    (postings, attempt, bugs): (UnflushedPostings, u32, InjectedBugs),
    reader: Reader,
) -> Result<Searched, StorageError> {
    let snapshot = postings.with_snapshot(reader)?;
    if !snapshot.has_lookups() {
        let is_building = snapshot.is_building;
        return Ok(Searched::Unusable { is_building });
    }
    let (candidates, work) = Search::new(&snapshot, command, attempt, bugs).run().await?;
    Ok(Searched::Done(candidates, work))
}

async fn read_filter_rows(
    (catalog, epoch, (is_per_partition, least)): &(Arc<IndexCatalog>, Epoch, (bool, usize)),
    postings: UnflushedPostings,
    reader: Reader,
) -> Result<(FilterRows, u64), StorageError> {
    let snapshot = postings.with_snapshot(reader)?;
    let cache = (&catalog.vectors.filters, *epoch);
    FilterRows::read(&snapshot, cache, *is_per_partition, *least).await
}

impl IndexRead {
    /// `None` if no index can serve the command.
    #[inline]
    pub(super) fn new(table: &Table, command: &ReadCommand) -> Option<Box<Self>> {
        if table.indexes().is_empty() {
            return None;
        }
        let lookups = lookups(table, command);
        (!lookups.is_empty()).then(|| {
            Box::new(Self {
                lookups,
                candidates: None,
                searches: 0,
                work: 0,
                is_building: false,
                needs_disk: false,
            })
        })
    }

    /// Prepares the next round.
    pub(super) async fn advance(
        &mut self,
        shard: &Shard,
        table: &Table,
        command: &mut ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<(), StorageError> {
        let needs_more = match (&mut self.candidates, &command.resume) {
            (Some(candidates), Some(position)) => candidates.skip_to(position),
            _ => !self.lookups.is_empty(),
        };
        if !needs_more {
            return Ok(());
        }
        self.candidates = match self.search(shard, table, command, owned_ranges).await {
            Err(error) if error.is_damage_or_loss() => {
                self.report_damage(shard, table, owned_ranges, &error);
                None
            }
            found => found?,
        };
        if self.candidates.is_none() {
            shard.counters.index_scans.add(1);
            self.lookups.clear();
        } else if injected_bug!(shard.node.env.bugs, TrustPostings) {
            command.filter = Filter::default();
        }
        Ok(())
    }

    async fn search(
        &mut self,
        shard: &Shard,
        table: &Table,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<Candidates>, StorageError> {
        let (lookups, attempt) = (&self.lookups, self.searches);
        let take = |memtables: &[&Memtable]| {
            let indexes = shard.node.catalogs.indexes.load_for_thread();
            UnflushedPostings::new((table, command, owned_ranges), lookups, memtables, indexes)
                .map(|postings| (postings, attempt, shard.node.env.bugs))
        };
        let searched = on_shard_or_thread(
            shard,
            command.bypass_cache,
            &mut self.needs_disk,
            command,
            take,
            find_candidates,
        )
        .await?;
        let (candidates, work) = match searched {
            Searched::Unusable { is_building } => {
                self.is_building = is_building;
                return Ok(None);
            }
            Searched::Done(candidates, work) => (candidates, work),
        };
        self.searches += 1;
        self.work += work;
        shard.counters.index_searches.add(1);
        shard.counters.postings_visited.add(work);
        Ok(candidates)
    }

    /// The rows that may pass, for a vector search; see [`FilterRows::read`].
    pub(super) async fn filter_rows(
        &self,
        shard: &Shard,
        table: &Table,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
        wanted: (bool, usize),
    ) -> Result<FilterRows, StorageError> {
        let take = |memtables: &[&Memtable]| {
            let (read, indexes) = ((table, command, owned_ranges), &shard.node.catalogs.indexes);
            UnflushedPostings::new(read, &self.lookups, memtables, indexes.load_for_thread())
        };
        let catalog = Arc::clone(&shard.node.catalogs.indexes);
        let epoch = catalog.vectors.filters.current_epoch();
        let input = (catalog, epoch, wanted);
        let read = on_shard_or_thread(
            shard,
            command.bypass_cache,
            &mut false,
            &input,
            take,
            read_filter_rows,
        )
        .await;
        match read {
            Ok((rows, work)) => {
                shard.counters.index_searches.add(1);
                shard.counters.postings_visited.add(work);
                Ok(rows)
            }
            Err(error) if error.is_damage_or_loss() => {
                self.report_damage(shard, table, owned_ranges, &error);
                Ok(FilterRows::default())
            }
            Err(error) => Err(error),
        }
    }

    fn report_damage(
        &self,
        shard: &Shard,
        table: &Table,
        owned_ranges: &[SpaceRange],
        error: &StorageError,
    ) {
        let spaces = owned_ranges.iter().map(|range| range.space);
        let ids = spaces.flat_map(|space| {
            self.lookups.iter().map(move |lookup| IndexId {
                space,
                number: lookup.index,
            })
        });
        if ids
            .filter(|id| shard.node.catalogs.indexes.report_damage(*id))
            .count()
            > 0
        {
            tracing::error!(keyspace = %table.keyspace, table = %table.name, %error, "an index cannot be read; rebuilding it, and scanning meanwhile");
        }
        // The compactor isolates the block, and the flush worker then ends the loss.
        shard.node.compactor.wake();
        shard.node.flush_workers.wake();
    }

    /// What is left of a page after the searches so far; `None` if they have used it up.
    pub(super) fn charge(&mut self, page: PageLimit) -> Option<PageLimit> {
        let visits = page
            .visits
            .saturating_sub(std::mem::take(&mut self.work) / POSTINGS_PER_ROW);
        (visits > 0).then_some(PageLimit { visits, ..page })
    }
}
