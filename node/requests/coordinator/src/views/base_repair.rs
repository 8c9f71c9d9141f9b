//! Repairs the base replicas whose pages a view build has found to differ.
//!
//! A write that is older than the view has derived no retraction. If a replica still lacked it after the build, a late hint of
//! the write before it would assert a view row that nobody retracts.
//!
//! A page has no static row, and only some columns of a large row. A replica that got no more than that would show nulls that
//! nobody has written, so the rest of a row that differs is repaired first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::{
    CellPosition, ColumnSet, Mutation, Narrowing, PageLimit, PartitionRows, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, ReadCommand, ReplicaRows, RowName, Slice, Slices, Statics,
    reconcile_narrowed,
};
use cql_schema::Table;
use cql_types::{Consistency, HostId, PartitionKey};
use futures_util::future::{join_all, try_join_all};
use node_env::{Deadline, injected_bug};
use node_replica::truncation::fence_of;
use node_replica::{LossCause, ReadError, ReadMode, RequestContext, ShardView, WriteError};

use super::cursor::BuildError;
use super::delivery::ViewDelivery;
use crate::read::REPAIR_BYTES;
use crate::remote_replicas::FencedWriter;

/// A build completes at most this many rows of a page at once.
const ROWS_IN_FLIGHT: usize = 4;

/// The repair of one page.
pub(super) struct BaseRepair<'r> {
    pub(super) delivery: &'r ViewDelivery,
    /// The state in which the page was read.
    pub(super) state: &'r ShardView,
    pub(super) base: &'r Arc<Table>,
}

impl BaseRepair<'_> {
    /// Writes to each replica what its page lacks, up to the end of the shortest page. The pages answer `command`.
    /// Returns whether no replica was left out.
    pub(super) async fn run<'p>(
        &self,
        command: &ReadCommand,
        pages: impl Iterator<Item = (HostId, &'p ReplicaRows)>,
    ) -> Result<bool, BuildError> {
        let (hosts, pages): (Vec<HostId>, Vec<&ReplicaRows>) = pages.unzip();
        if pages.iter().skip(1).all(|page| Some(page) == pages.first())
            || injected_bug!(self.state.local.bugs, BuildWithoutRepair)
        {
            return Ok(true);
        }
        // Together the pages may have more rows than the limit, and the build passes all of them.
        let unlimited = ReadCommand {
            page: PageLimit::NONE,
            ..command.clone()
        };
        let mut pages = Vec::from_iter(pages.into_iter().cloned());
        let merged = reconcile_narrowed(&unlimited, self.base, &mut pages)
            .0
            .merged;
        let missing = Vec::from_iter(pages.iter().map(|page| self.missing(&merged, page)));
        let mut left_out = BTreeSet::<HostId>::new();
        for rows in self.partial_rows(&pages, &missing).chunks(ROWS_IN_FLIGHT) {
            let rests = rows
                .iter()
                .map(|(key, name)| self.repair_rest(&hosts, &merged, key, name));
            left_out.extend(try_join_all(rests).await?.into_iter().flatten());
        }
        let mut writes = Vec::from_iter(hosts.iter().copied().zip(missing));
        writes.retain(|(host, _)| !left_out.contains(host));
        left_out.extend(self.write(writes).await?);
        Ok(left_out.is_empty())
    }

    fn mutation_bytes(&self) -> usize {
        REPAIR_BYTES.min(self.delivery.local.batch_max() / 2)
    }

    fn deadline(&self) -> Deadline {
        Deadline::after(self.delivery.options.get().range_timeout)
    }

    fn missing(&self, merged: &ReplicaRows, own: &ReplicaRows) -> Vec<Mutation> {
        merged.missing_in(own, self.base, self.mutation_bytes())
    }

    /// The rows of which the pages have only a part, among those that are repaired and the static rows beside them.
    fn partial_rows(
        &self,
        pages: &[ReplicaRows],
        missing: &[Vec<Mutation>],
    ) -> Vec<(PartitionKey, RowName)> {
        let mut narrowed = BTreeSet::new();
        for partition in pages.iter().flat_map(|page| &page.partitions) {
            for name in partition.narrowed.keys().flatten() {
                narrowed.insert((&partition.key, name));
            }
        }
        let mut partial = BTreeSet::new();
        for mutation in missing.iter().flatten() {
            for (clustering, _) in &mutation.update.rows {
                if self.base.has_static() {
                    partial.insert((mutation.key.clone(), None));
                }
                if narrowed.contains(&(&mutation.key, clustering)) {
                    partial.insert((mutation.key.clone(), Some(clustering.clone())));
                }
            }
        }
        Vec::from_iter(partial)
    }

    /// Repairs what `page` lacks of a row, a piece at a time. Returns the replicas that were left out.
    async fn repair_rest(
        &self,
        hosts: &[HostId],
        page: &ReplicaRows,
        key: &PartitionKey,
        name: &RowName,
    ) -> Result<Vec<HostId>, BuildError> {
        let (mut cursor, mut left_out) = (Some(CellPosition::default()), Vec::new());
        while let Some(from) = cursor {
            let command = self.command(key, name, from);
            let context = RequestContext {
                level: Consistency::One,
                deadline: self.deadline(),
                version: self.state.topology.version,
            };
            let remote = &self.delivery.remote;
            let reads = hosts.iter().map(|host| {
                remote.read_mutations(*host, self.base, &command, ReadMode::Paged, context)
            });
            let mut responses = match try_join_all(reads).await {
                // No retry would read that cell, and the build must end.
                Err(ReadError::RowOutgrowsPage) => break,
                responses => responses?,
            };
            let partitions = responses.iter().flat_map(|one| &one.partitions);
            cursor = partitions
                .filter_map(|one| one.narrowed.get(name)?.clone())
                .min();
            let merged = reconcile_narrowed(&command, self.base, &mut responses)
                .0
                .merged;
            // What the page has is written last, so that a retry of the page finds the row different again.
            let lacked =
                |own: ReplicaRows| self.missing(&merged, &self.with_row(own, page, key, name));
            let missing = responses.into_iter().map(lacked);
            let writes = Vec::from_iter(hosts.iter().copied().zip(missing));
            left_out.extend(self.write(writes).await?);
        }
        Ok(left_out)
    }

    /// Reads the cells of a row from a position on, about as many as one mutation takes.
    fn command(&self, key: &PartitionKey, name: &RowName, from: CellPosition) -> ReadCommand {
        let mut narrowing = Narrowing::new(self.mutation_bytes() as u64);
        narrowing.set_cursor(key.clone(), name.clone(), from);
        let (slices, statics) = match name {
            Some(clustering) => (Slices::new([Slice::row(clustering)]), Statics::Skip),
            None => (Slices::none(), Statics::StandAlone),
        };
        let (keys, now) = (
            Partitions::Keys(vec![key.clone()]),
            self.delivery.clock.expiry_seconds(),
        );
        ReadCommand {
            slices,
            statics,
            columns: ColumnSet::new(),
            narrowing: Some(Arc::new(narrowing)),
            ..ReadCommand::all_of(self.base, keys, now)
        }
    }

    /// A response for one partition, as if its replica also had what `page` has of a row.
    fn with_row(
        &self,
        response: ReplicaRows,
        page: &ReplicaRows,
        key: &PartitionKey,
        name: &RowName,
    ) -> ReplicaRows {
        let partitions = page.partitions.iter().filter(|one| one.key == *key);
        let mut rows = partitions.flat_map(|one| &one.update.rows);
        let Some((clustering, row)) = rows.find(|(found, _)| Some(found) == name.as_ref()) else {
            return response;
        };
        let of_page = PartitionUpdate::of_row(clustering.clone(), row.clone());
        let mut update = PartitionUpdateBuilder::from(of_page);
        for own in response.partitions {
            update.add(own.update);
        }
        ReplicaRows {
            partitions: vec![PartitionRows {
                token: self.base.token(key),
                key: key.clone(),
                update: update.finish(),
                narrowed: BTreeMap::new(),
                complete_to: None,
            }],
            complete_to: None,
        }
    }

    /// Returns the replicas that were left out because their disks are full.
    async fn write(&self, writes: Vec<(HostId, Vec<Mutation>)>) -> Result<Vec<HostId>, BuildError> {
        let (fence, deadline) = (fence_of(self.state, [self.base.id]), self.deadline());
        let writes = writes.into_iter().map(async |(host, mutations)| {
            let writer = self.delivery.remote.writer(host, fence, deadline);
            let token = mutations.first().map(|first| first.token);
            let written = match writer.write_each(mutations.clone()).await {
                Err(error) if error.is_rejection() => {
                    write_acceptable(self.delivery, writer, mutations).await
                }
                written => written,
            };
            let builds_too = || {
                let route = self.state.route(self.base.id).zip(token);
                host != self.state.local.host_id
                    && route.is_some_and(|(route, token)| {
                        route.read_hosts(token).any(|one| one == host)
                    })
            };
            match written {
                // Its own build compares it with a majority, or has done so.
                Err(error) if error.is_full_disk() && builds_too() => Ok(Some(host)),
                written => written.map(|()| None),
            }
        });
        let outcomes = join_all(writes).await.into_iter();
        let left_out: Result<Vec<HostId>, WriteError> =
            outcomes.filter_map(Result::transpose).collect();
        left_out.map_err(BuildError::Repair)
    }
}

/// Writes the mutations that a replica takes. No retry of the others would succeed, so a check of the views follows.
async fn write_acceptable(
    delivery: &ViewDelivery,
    writer: FencedWriter<'_>,
    mutations: Vec<Mutation>,
) -> Result<(), WriteError> {
    for mutation in mutations {
        match writer.write(vec![mutation.clone()]).await {
            Err(error) if error.is_rejection() => {
                delivery.note_loss(&[mutation], LossCause::TooLarge)
            }
            written => written?,
        }
    }
    Ok(())
}
