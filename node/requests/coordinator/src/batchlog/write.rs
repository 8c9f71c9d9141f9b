//! Writes a logged batch: first its entry, on this node or on two others, then its mutations.

use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, Uuid, WriteTime, length_u32};
use node_cluster::ClusterFeature;
use node_env::{Deadline, injected_bug};
use node_replica::batchlog_entry::{self, LATE, VERSION, VERSION_1};
use node_replica::truncation::{check_same_tables, request_truncation, tables_of};
use node_replica::{
    ApplyError, LogError, Origin, RequestContext, ShardView, Unavailable, WriteBatch, WriteCause,
    WriteError,
};
use node_strong::{
    ENTRY_BYTES_MAX, Operation, TRANSACTION_PARTITIONS_MAX, TRANSACTION_WRITE_BYTES_MAX,
};
use system_tables::Timestamp;
use system_tables::system::batchlog_v2;
use system_tables::types::BatchStage;

use super::manager::{BatchlogManager, Entry, EntryGuard};
use crate::injection_points::{BATCH_LOGGED, REMOVE_BATCH};
use crate::quorum::Quorum;
use crate::strong_write::StrongWrite;
use crate::write::{HintPolicy, ReplicaGroup, WriteTargets};

impl BatchlogManager {
    /// Writes a batch over several shards whole.
    pub(crate) async fn write(
        &self,
        mutations: Vec<Mutation>,
        assigned: Option<WriteTime>,
        context: RequestContext,
    ) -> Result<(), WriteError> {
        let RequestContext {
            level, deadline, ..
        } = context;
        // Its clustering key tells it from the entries of earlier runs. Its cells have steady time, or their tombstones might stay for days.
        let (order, at) = (self.clock.write_time(), self.clock.newest_time());
        let (key, row) = self.new_entry(&mutations, order);
        let planned = self.local.state().time();
        let pins = self.local.replica().pin_tombstones(&mutations);
        // Whatever can be rejected is rejected before there is an entry, which would be replayed later.
        if self.local.state().is_any_frozen(&mutations) {
            return Err(WriteError::Overloaded(WriteCause::Converted));
        }
        let targets = self.writer.targets(&self.local.state(), mutations, level)?;
        let parts = match targets {
            WriteTargets::Shards(parts, _) => parts,
            WriteTargets::Nodes(groups) => {
                for group in &groups {
                    self.check_size(&group.mutations)?;
                }
                let apply = async || {
                    let state = self.local.state();
                    for group in &groups {
                        check_same_tables(&state, &group.mutations, planned)?;
                    }
                    let writing = self.writer.write_groups(
                        &state,
                        groups,
                        assigned,
                        HintPolicy::Hint,
                        deadline,
                    );
                    drop(state);
                    writing.await
                };
                return self.write_replicated(key, row, context, apply).await;
            }
        };
        // No tablet gets a second set of replicas meanwhile.
        let _version = self.local.replica().hold_version();
        for (_, part) in &parts {
            self.check_size(part)?;
        }
        let mut guard = EntryGuard {
            queues: &self.queues,
            entry: Some(Entry::new(
                key,
                row.clustering(),
                batchlog_v2::TABLE.key(&key)?,
                at,
                pins,
            )),
        };
        let entry = batchlog_v2::insert(&key, &row, at).into_mutations()?;
        drop(row);
        if let Err(error) = self
            .local
            .write_local(entry, Origin::local(Some(order.max(at))), deadline)
            .await
        {
            if !matches!(error, WriteError::Unknown { .. }) {
                // There is no entry.
                guard.entry = None;
            }
            return Err(error);
        }
        if let Err(error) = self
            .local
            .write_shards(
                parts,
                Origin::planned(assigned, planned).at(level),
                deadline,
            )
            .await
        {
            return Err(WriteError::Unknown(after_logging(error.into_cause())));
        }
        if let Some(entry) = guard.entry.take() {
            self.queues.remove(entry);
        }
        Ok(())
    }

    /// One frame of a shard's log holds what a batch does to it.
    fn check_size(&self, part: &[Mutation]) -> Result<(), WriteError> {
        let (bytes, max) = (WriteBatch::bytes_of(part), self.local.batch_max());
        if bytes <= max {
            return Ok(());
        }
        let error = ApplyError::Storage(LogError::TooLarge { bytes, max }.into());
        Err(WriteError::Rejected(WriteCause::Apply(Box::new(error))))
    }

    fn new_entry(
        &self,
        mutations: &[Mutation],
        at: WriteTime,
    ) -> (batchlog_v2::Key, batchlog_v2::Row) {
        let [partition, ..] = self.ids.next().to_be_bytes();
        let (version, data) = match request_truncation(&self.local.state(), tables_of(mutations)) {
            Some(truncation) => (VERSION, batchlog_entry::encode(truncation, mutations)),
            None => (VERSION_1, batchlog_entry::encode_version_1(mutations)),
        };
        let key = batchlog_v2::Key {
            version,
            stage: BatchStage::Initial,
            shard: i32::from(partition),
        };
        let row = batchlog_v2::Row {
            written_at: Timestamp::from(at),
            id: Uuid::from_u64_pair(self.ids.next(), self.ids.next()),
            data,
        };
        (key, row)
    }

    /// Writes a batch over several partitions of strongly consistent tables whole. Its mutations have no write time yet.
    ///
    /// The entry has each at a time that the log of its tablet has committed. Their leaders apply them later than that, so a
    /// replay changes only what the first attempt has missed, and overwrites nothing that was written since.
    pub(crate) async fn write_strong(
        &self,
        state: &ShardView,
        mut mutations: Vec<Mutation>,
        context: RequestContext,
    ) -> Result<(), WriteError> {
        /// More than a Raft entry takes beside a mutation.
        const OVERHEAD: usize = 4 << 10;
        let max = self
            .local
            .batch_max()
            .min(ENTRY_BYTES_MAX)
            .saturating_sub(OVERHEAD);
        if let Some(bytes) = mutations
            .iter()
            .map(Mutation::encoded_len)
            .find(|bytes| *bytes > max)
        {
            return Err(WriteError::Rejected(WriteCause::EntryTooLarge(bytes, max)));
        }
        // Such a part can be refused after others are applied, so only a transaction keeps the batch atomic.
        let affects_views = |one: &Mutation| {
            state.route(one.table).is_some_and(|route| {
                route
                    .strong_views()
                    .iter()
                    .any(|view| view.is_affected_by(&one.update))
            })
        };
        if mutations.iter().any(affects_views) {
            let (max, unit) = if mutations.len() > TRANSACTION_PARTITIONS_MAX {
                (TRANSACTION_PARTITIONS_MAX, "partitions")
            } else {
                (TRANSACTION_WRITE_BYTES_MAX, "bytes of writes")
            };
            return Err(WriteError::Rejected(WriteCause::ViewsTooLarge(
                length_u32(max),
                unit,
            )));
        }
        let times = self.strong_times(state, &mutations, context).await?;
        for (mutation, time) in mutations.iter_mut().zip(&times) {
            let table = state
                .schema
                .table_by_id(mutation.table)
                .ok_or_else(|| WriteError::no_table(mutation.table))?;
            mutation.update = mutation.update.at_time(table, *time);
        }
        let (key, row) = self.new_entry(&mutations, self.clock.write_time());
        let logged = |(mutation, time)| {
            StrongWrite::new(state, mutation, |_, mutation| {
                Operation::Logged(mutation, time)
            })
        };
        let writes = mutations
            .into_iter()
            .zip(times)
            .map(logged)
            .collect::<Result<_, _>>()?;
        self.local.note(|| "Writing the batchlog entry".to_owned());
        self.write_replicated(key, row, context, async || {
            self.strong.write(writes, context).await
        })
        .await
    }

    /// The write time of each mutation of a strongly consistent batch.
    async fn strong_times(
        &self,
        state: &ShardView,
        mutations: &[Mutation],
        context: RequestContext,
    ) -> Result<Vec<WriteTime>, WriteError> {
        let strong = &self.strong;
        // A leader of release 0.4 commits no time without a write.
        if !state.feature_enabled(ClusterFeature::TabletLogTimes)
            || injected_bug!(state.local.bugs, BatchTimeOutsideTabletLog)
        {
            let last = strong.last_write_time(state, mutations, context).await?;
            let time = WriteTime(last.max(self.clock.newest_time()).0.saturating_add(1));
            return Ok(vec![time; mutations.len()]);
        }
        let times = strong.reserve_times(state, mutations, context).await?;
        let time_of = |one: &Mutation| match times.get(&(one.table, one.token)) {
            Some(time) => *time,
            None => unreachable!("no Raft log covers the write to {:?}", one.token),
        };
        Ok(mutations.iter().map(time_of).collect())
    }

    /// Stores the entry of a batch on other nodes, has it applied, and removes the entry.
    async fn write_replicated(
        &self,
        mut key: batchlog_v2::Key,
        mut row: batchlog_v2::Row,
        context: RequestContext,
        apply: impl AsyncFnOnce() -> Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        // Other nodes take only the current format.
        let endpoints = if key.version == VERSION {
            self.endpoints(context.level)?
        } else {
            vec![self.local.state().local.host_id]
        };
        if self.clock.is_write_time_ahead() && endpoints.contains(&self.local.state().local.host_id)
        {
            // As in `redirect_late_entry`.
            key.stage = BatchStage::FailedReplay;
        }
        let endpoints = Quorum::among(Consistency::One, &endpoints);
        let for_endpoints = |mutations| {
            vec![ReplicaGroup {
                quorum: endpoints.clone(),
                mutations,
            }]
        };
        // The endpoints take its age from this.
        let at = self.clock.newest_time();
        row.written_at = at.into();
        let entry = for_endpoints(batchlog_v2::insert(&key, &row, at).into_mutations()?);
        let removal =
            for_endpoints(batchlog_v2::delete_row(&key, &row.clustering(), at).into_mutations()?);
        drop(row);
        match self
            .writer
            .write_groups(
                &self.local.state(),
                entry,
                None,
                HintPolicy::NoHint,
                Deadline::after(LATE).or_earlier(context.deadline),
            )
            .await
        {
            Err(error) if error.may_be_applied() => {
                return Err(WriteError::NotLogged(Box::new(error)));
            }
            logged => logged?,
        }

        self.injections
            .pass(BATCH_LOGGED)
            .await
            .map_err(|injected| {
                WriteError::Unknown(after_logging(WriteCause::Injected(injected)))
            })?;
        apply().await.map_err(|error| match error {
            WriteError::TooFewResponses { responses, cause } => WriteError::TooFewResponses {
                responses,
                cause: Box::new(after_logging(*cause)),
            },
            other => WriteError::Unknown(after_logging(other.into_cause())),
        })?;
        if self.injections.check(REMOVE_BATCH).is_ok() {
            let deadline = Deadline::after(self.options.get().write_timeout);
            // Nobody waits: an entry that stays is replayed, which changes nothing.
            drop(self.writer.write_groups(
                &self.local.state(),
                removal,
                None,
                HintPolicy::NoHint,
                deadline,
            ));
        }
        Ok(())
    }

    /// The nodes for an entry: two others of this data center, in other racks if possible. One that is alone there keeps it.
    fn endpoints(&self, level: Consistency) -> Result<Vec<HostId>, WriteError> {
        let state = self.local.state();
        let (local, topology) = (&state.local, &state.topology);
        let others = topology.present().filter(|(host, node)| {
            *host != local.host_id
                && topology.is_normal(*host)
                && node.data_center == local.data_center
        });
        let mut others: Vec<_> = others.collect();
        if others.is_empty() || !topology.feature_enabled(ClusterFeature::BatchLogCopies) {
            return Ok(vec![local.host_id]);
        }
        others.retain(|(host, _)| self.remote.is_up(&state, *host));
        let shuffle = u128::from(self.ids.next());
        others.sort_by_key(|(host, node)| {
            (
                node.rack == local.rack,
                host.0.as_u128().wrapping_mul(shuffle),
            )
        });
        match others.split_first() {
            Some(((first, node), rest)) => {
                let second = rest
                    .iter()
                    .min_by_key(|(_, other)| (other.rack == local.rack, other.rack == node.rack));
                Ok([*first]
                    .into_iter()
                    .chain(second.map(|(host, _)| *host))
                    .collect())
            }
            None if level == Consistency::Any => Ok(vec![local.host_id]),
            None => Err(WriteError::Unavailable(Unavailable {
                level: Consistency::One,
                required: 1,
                alive: 0,
                missing_replicas: None,
            })),
        }
    }
}

fn after_logging(cause: WriteCause) -> WriteCause {
    WriteCause::BatchLogged(Box::new(cause))
}
