//! Logged batches over several shards: written, and finished when something came between; see [`crate::batch_log`].

use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Mutation, Partitions, ReadCommand};
use cql_types::{Consistency, Seconds, Uuid, WriteTime};
use node_cluster::LocalImage;
use node_env::Deadline;
use node_replica::{AllPinned, LogError, ShardView, WriteBatch};
use system_tables::system::{batchlog_v2, truncated};
use system_tables::types::BatchStage;
use system_tables::{Change, ShardLocal, TableError, Timestamp};

use crate::batch_log::{EarlierBatches, Entry, UnderWay, VERSION, decode, encode};
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::write::{Part, Ways, by_owner};

/// How long a batch that failed rests before it is tried again.
const REST: Duration = Duration::from_secs(10);

/// How long a start waits for the batches of earlier runs.
const START_PATIENCE: Duration = Duration::from_secs(10);

/// Entries that are read at a time.
const ENTRIES_PER_PAGE: u64 = 128;

impl Coordinator {
    /// Writes a batch over several shards whole.
    pub(crate) async fn write_logged(
        self: &Rc<Self>,
        mutations: Vec<Mutation>,
        level: Consistency,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let (entry, row) = self.entry_of(&mutations)?;
        // Whatever can be refused is refused before there is an entry, which would be finished later.
        let ways = self.ways(&self.state(), mutations, level)?;
        let parts: Vec<&[Mutation]> = match &ways {
            Ways::Shards(parts) => parts.iter().map(|(_, part)| &**part).collect(),
            Ways::Nodes(groups) => groups.iter().map(|group| &*group.mutations).collect(),
        };
        for part in parts {
            self.check_size(part)?;
        }
        let mut under_way = UnderWay {
            log: &self.batches,
            entry: Some(entry),
        };
        if let Err(error) = self.write_own(vec![row], deadline).await {
            if !matches!(error, WriteError::Unknown { .. }) {
                // There is no entry.
                under_way.entry = None;
            }
            return Err(error);
        }
        if let Err(error) = self.write_ways(ways, assigned, deadline).await {
            let why = match error {
                WriteError::Unknown { why } => why,
                other => other.to_string(),
            };
            return Err(WriteError::Unknown {
                why: format!(
                    "{why}; the batch is logged, and the node goes on until all of it is written"
                ),
            });
        }
        if let Some(entry) = under_way.entry.take() {
            self.batches.remove(entry);
        }
        Ok(())
    }

    /// One frame of a shard's log holds what a batch does to it.
    fn check_size(&self, part: &[Mutation]) -> Result<(), WriteError> {
        let (bytes, max) = (WriteBatch::bytes_of(part), self.replica.store().batch_max());
        if bytes <= max {
            return Ok(());
        }
        Err(WriteError::Refused {
            why: LogError::TooLarge { bytes, max }.to_string(),
        })
    }

    fn entry_of(&self, mutations: &[Mutation]) -> Result<(Entry, Mutation), WriteError> {
        let at = self.clock.write_time();
        let [partition, ..] = self.unique().to_be_bytes();
        let key = batchlog_v2::Key {
            version: VERSION,
            stage: BatchStage::Initial,
            shard: i32::from(partition),
        };
        let row = batchlog_v2::Row {
            written_at: Timestamp::from(at),
            id: Uuid::from_u64_pair(self.unique(), self.unique()),
            data: encode(mutations),
        };
        let mutation = one(batchlog_v2::insert(&key, &row, at))?;
        let pins = self.replica.pin_tombstones(mutations);
        let entry = Entry::new(key, row.clustering(), mutation.key.clone(), pins);
        Ok((entry, mutation))
    }

    async fn write_own(
        &self,
        mutations: Vec<Mutation>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let parts = by_owner(&self.state(), mutations)?;
        let assigned = Some(self.clock.newest_time());
        self.write_parts(parts, assigned, deadline).await
    }

    /// Finishes the logged batches that earlier runs of the node have left. One shard does it for all, before the node serves;
    /// what cannot be done in time is done later.
    ///
    /// Until `pinned` is dropped no tombstone goes.
    ///
    /// # Cancel safety
    /// Safe: the next start does it.
    pub async fn finish_earlier_batches(self: &Rc<Self>, pinned: AllPinned) {
        let now = Timestamp::from(self.clock.write_time());
        let earlier = EarlierBatches::new(now, pinned);
        self.batches.earlier.replace(Some(earlier));
        let finishing = Deadline::after(START_PATIENCE).run(self.finish_earlier());
        let why = match finishing.await {
            Ok(Ok(())) => return,
            Ok(Err(why)) => why,
            Err(late) => late.to_string(),
        };
        tracing::warn!(
            why,
            "logged batches of the last run are not finished yet; the node goes on with them while it serves"
        );
        self.batches.has_left.notify_one();
    }

    async fn finish_earlier(self: &Rc<Self>) -> Result<(), String> {
        let Some(until) = self.batches.earlier_until() else {
            return Ok(());
        };
        let everything = Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        };
        let finished = self.finish_entries(everything, |row| row.written_at <= until);
        let finished = finished.await?;
        if finished > 0 {
            tracing::info!(
                batches = finished,
                "finished the logged batches of the last run"
            );
        }
        self.batches.earlier.replace(None);
        Ok(())
    }

    /// Finishes batches whose entries are in some partitions of the log, and removes them. One that cannot be finished keeps
    /// no other from it.
    async fn finish_entries(
        self: &Rc<Self>,
        partitions: Partitions,
        is_asked: impl Fn(&batchlog_v2::Row) -> bool,
    ) -> Result<u64, String> {
        let table = batchlog_v2::TABLE.schema();
        let mut command = ReadCommand::all_of(table, partitions, Seconds(0));
        command.page.rows = ENTRIES_PER_PAGE;
        let (mut finished, mut failed) = (0, None);
        loop {
            let page = self.read_later(
                self.state(),
                Arc::clone(table),
                command.clone(),
                Consistency::One,
            );
            let page = page.await.map_err(|error| error.to_string())?;
            let mut image = LocalImage::default();
            for part in &page.parts {
                image.load(table.id, part);
            }
            let entries = batchlog_v2::scan(&image).map_err(|error| error.to_string())?;
            for entries in entries {
                let (key, rows) = (entries.key, entries.rows.iter());
                for row in rows.filter(|row| is_asked(row)) {
                    match self.finish(&key, row).await {
                        Ok(is_finished) => finished += u64::from(is_finished),
                        Err(why) => failed = Some(why),
                    }
                }
            }
            command.resume = page.more;
            if command.resume.is_none() {
                return failed.map_or(Ok(finished), Err);
            }
        }
    }

    /// Applies a batch again, without what was dropped or truncated since; gives whether its entry can be read.
    async fn finish(
        self: &Rc<Self>,
        key: &batchlog_v2::Key,
        row: &batchlog_v2::Row,
    ) -> Result<bool, String> {
        let mutations = match key.version {
            VERSION => decode(&row.data),
            other => Err(format!(
                "a later version of the program has written it, in form {other}"
            )),
        };
        let mut mutations = match mutations {
            Ok(mutations) => mutations,
            Err(why) => {
                // It stays where somebody can look at it.
                tracing::error!(id = %row.id, why, "a logged batch cannot be read, and is not finished");
                return Ok(false);
            }
        };
        let state = self.state();
        mutations.retain(|mutation| is_wanted(&state, mutation, row.written_at));
        let deadline = || Deadline::after(self.options.get().write_timeout);
        let ways = self.ways(&state, mutations, Consistency::Quorum);
        let ways = match ways.map_err(|error| error.to_string())? {
            Ways::Shards(parts) => Ways::Shards(in_frames(parts, self.replica.store().batch_max())),
            nodes @ Ways::Nodes(_) => nodes,
        };
        let written = self.write_ways(ways, None, deadline()).await;
        written.map_err(|error| error.to_string())?;
        let at = self.clock.write_time();
        let removal = one(batchlog_v2::delete_row(key, &row.clustering(), at));
        let removal = removal.map_err(|error| error.to_string())?;
        let removed = self.write_own(vec![removal], deadline()).await;
        removed.map(|()| true).map_err(|error| error.to_string())
    }

    /// Removes the entries of batches that are applied, and finishes those that were left; never ends.
    ///
    /// # Cancel safety
    /// Safe: the next start does the rest.
    pub async fn keep_batches(self: Rc<Self>) {
        tokio::join!(self.remove_applied(), self.finish_left());
    }

    async fn remove_applied(&self) {
        loop {
            self.batches.has_applied.notified().await;
            let entries = std::mem::take(&mut *self.batches.applied.borrow_mut());
            let at = self.clock.write_time();
            let rows = entries.iter();
            let rows = rows.map(|entry| batchlog_v2::delete_row(&entry.key, &entry.place, at));
            let rows = rows.collect::<Change<ShardLocal>>().into_mutations();
            let deadline = Deadline::after(self.options.get().write_timeout);
            let removed = match rows {
                Ok(rows) => self.write_own(rows, deadline).await,
                Err(error) => Err(unwritable(&error)),
            };
            if let Err(error) = removed {
                tracing::debug!(%error, "entries of finished batches stay in the batch log for now");
                self.batches.applied.borrow_mut().extend(entries);
                tokio::time::sleep(REST).await;
                self.batches.has_applied.notify_one();
            }
        }
    }

    async fn finish_left(self: &Rc<Self>) {
        loop {
            self.batches.has_left.notified().await;
            tokio::time::sleep(REST).await;
            let left = std::mem::take(&mut *self.batches.left.borrow_mut());
            for entry in left {
                let partition = Partitions::Keys(vec![entry.partition.clone()]);
                let finished = self.finish_entries(partition, |row| row.id == entry.place.id);
                if let Err(why) = finished.await {
                    tracing::warn!(
                        why,
                        "a logged batch is not finished yet; the node tries again"
                    );
                    self.batches.finish_later(entry);
                }
            }
            if let Err(why) = self.finish_earlier().await {
                tracing::warn!(why, "logged batches of the last run are not finished yet");
                self.batches.has_left.notify_one();
            }
        }
    }
}

/// Divides what is too large for one frame: tablets may lie otherwise than when the batch came, and logs may be smaller.
fn in_frames(parts: Vec<Part>, max: usize) -> Vec<Part> {
    let mut frames: Vec<Part> = Vec::with_capacity(parts.len());
    for (shard, mutations) in parts {
        let mut frame = Vec::new();
        let mut bytes = 0;
        for mutation in mutations {
            let more = WriteBatch::bytes_of([&mutation]);
            if bytes + more > max && !frame.is_empty() {
                frames.push((shard, std::mem::take(&mut frame)));
                bytes = 0;
            }
            bytes += more;
            frame.push(mutation);
        }
        frames.push((shard, frame));
    }
    frames
}

/// The mutation of a change to one partition.
fn one(change: Change<ShardLocal>) -> Result<Mutation, WriteError> {
    let mutations = change
        .into_mutations()
        .map_err(|error| unwritable(&error))?;
    let [mutation] = <[Mutation; 1]>::try_from(mutations)
        .unwrap_or_else(|many| unreachable!("a row has {} partitions", many.len()));
    Ok(mutation)
}

fn unwritable(error: &TableError) -> WriteError {
    WriteError::Refused {
        why: error.to_string(),
    }
}

/// Whether a mutation of an earlier batch still has a place: its table is there and was not truncated since.
fn is_wanted(state: &ShardView, mutation: &Mutation, written_at: Timestamp) -> bool {
    let key = truncated::Key {
        table_uuid: mutation.table.0,
    };
    let emptied = truncated::read_static(&*state.image, &key).ok().flatten();
    let emptied = emptied.and_then(|row| row.truncated_at);
    state.schema.table_by_id(mutation.table).is_some() && emptied.is_none_or(|at| written_at > at)
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, Liveness, PartitionUpdate, RowBuilder};
    use cql_schema::Table;
    use cql_types::{CqlType, PartitionKey, ShardId};

    use super::*;

    #[test]
    fn what_is_too_large_for_a_frame_is_divided() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let table = table.build().unwrap();
        let mutation = |key: u8| {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::lasting(WriteTime(1)));
            let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
            let key = PartitionKey::from_components(&[&[key]]).unwrap();
            Mutation::new(&table, key, update)
        };
        let mutations: Vec<Mutation> = (0..10).map(mutation).collect();
        let all = vec![
            (ShardId(0), mutations.clone()),
            (ShardId(1), vec![mutation(10)]),
        ];
        let whole = WriteBatch::bytes_of(&mutations);
        assert_eq!(in_frames(all.clone(), whole * 2), all);
        let frames = in_frames(all, whole / 3);
        assert!(frames.len() > 4);
        let fits = |(_, frame): &Part| WriteBatch::bytes_of(frame) <= whole / 3;
        assert!(frames.iter().all(fits));
        let of_first = frames.into_iter().filter(|(shard, _)| *shard == ShardId(0));
        let again: Vec<Mutation> = of_first.flat_map(|(_, frame)| frame).collect();
        assert_eq!(again, mutations);
        assert_eq!(in_frames(vec![(ShardId(0), mutations)], 1).len(), 10);
    }
}
