//! Logged batches over several nodes: two other nodes keep the entry, so the batch is finished without its coordinator.
//!
//! ```text
//!  batch ─► entry, durable on one of two other nodes ─► replicas, at the client's level ─► answer ─► the entries go
//!             └ still there after twice the time of a write ─► its keeper writes it to all replicas, once a minute
//! ```
//!
//! Nobody holds back tombstones on other nodes, so a mutation that could arrive after the grace of its table is not replayed.

use std::rc::Rc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, WriteTime};
use node_env::Deadline;
use node_replica::ShardView;
use system_tables::Timestamp;
use system_tables::system::batchlog_v2;

use super::BatchStage;
use super::rounds::PERIOD;
use crate::batch_log::LATE;
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::nodes::{Group, Misses};
use crate::points::{BATCH_LOGGED, REMOVE_BATCH};
use crate::quorum::{Quorum, Unavailable};
use crate::truncation::check_same_tables;

/// Nodes with this feature look for the entries of others while they run.
const FEATURE: &str = "batch_log_copies";

impl Coordinator {
    /// Writes a batch over several nodes whole.
    pub(super) async fn write_with_copies(
        self: &Rc<Self>,
        (mut key, mut row): (batchlog_v2::Key, batchlog_v2::Row),
        groups: Vec<Group>,
        level: Consistency,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let planned = self.state().time();
        for group in &groups {
            self.check_size(&group.mutations)?;
        }
        let keepers = self.keepers(level)?;
        if self.clock.is_write_time_ahead() && keepers.contains(&self.state().local.host_id) {
            // As in `set_late_entry_aside`.
            key.stage = BatchStage::FailedReplay;
        }
        let keepers = Quorum::among(Consistency::One, &keepers);
        let for_keepers = |mutations| {
            vec![Group {
                quorum: keepers.clone(),
                mutations,
            }]
        };
        // The keepers take its age from this.
        let at = self.clock.newest_time();
        row.written_at = at.into();
        let entry = for_keepers(batchlog_v2::insert(&key, &row, at).into_mutations()?);
        let removal =
            for_keepers(batchlog_v2::delete_row(&key, &row.clustering(), at).into_mutations()?);
        drop(row);
        match self
            .write_groups(
                &self.state(),
                entry,
                None,
                Misses::Ignored,
                Deadline::after(LATE).or_earlier(deadline),
            )
            .await
        {
            Err(error) if error.may_be_applied() => {
                return Err(WriteError::NotLogged {
                    why: error.to_string(),
                });
            }
            logged => logged?,
        }
        let later = |why| format!("{why}; the batch is logged, and all of it will be written");
        self.injections
            .pass(BATCH_LOGGED)
            .await
            .map_err(|injected| WriteError::Unknown {
                why: later(injected.to_string()),
            })?;
        for group in &groups {
            check_same_tables(&self.state(), &group.mutations, planned)
                .map_err(WriteError::of_half)?;
        }
        self.write_groups(&self.state(), groups, assigned, Misses::Hinted, deadline)
            .await
            .map_err(|error| match error {
                WriteError::TooFew { answers, why } => WriteError::TooFew {
                    answers,
                    why: later(why),
                },
                WriteError::Unknown { why } => WriteError::Unknown { why: later(why) },
                other => WriteError::Unknown {
                    why: later(other.to_string()),
                },
            })?;
        if self.injections.check(REMOVE_BATCH).is_ok() {
            let deadline = Deadline::after(self.options.get().write_timeout);
            // Nobody waits: an entry that stays is replayed, which changes nothing.
            drop(self.write_groups(&self.state(), removal, None, Misses::Ignored, deadline));
        }
        Ok(())
    }

    /// The nodes for an entry: two others of this data center, in other racks if possible. One that is alone there keeps it.
    fn keepers(&self, level: Consistency) -> Result<Vec<HostId>, WriteError> {
        let state = self.state();
        let (local, topology) = (&state.local, &state.topology);
        let others = topology.present().filter(|(host, node)| {
            *host != local.host_id
                && topology.is_normal(*host)
                && node.data_center == local.data_center
        });
        let mut others: Vec<_> = others.collect();
        if others.is_empty() || !topology.features.contains(FEATURE) {
            return Ok(vec![local.host_id]);
        }
        others.retain(|(host, _)| self.nodes.is_up(*host));
        let chance = u128::from(self.unique());
        others.sort_by_key(|(host, node)| {
            (
                node.rack == local.rack,
                host.0.as_u128().wrapping_mul(chance),
            )
        });
        match others.split_first() {
            Some(((first, node), rest)) => {
                let apart = rest
                    .iter()
                    .min_by_key(|(_, other)| (other.rack == local.rack, other.rack == node.rack));
                Ok([*first]
                    .into_iter()
                    .chain(apart.map(|(host, _)| *host))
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

    /// The age of an entry; `None` if the clock of its coordinator was so far ahead that nobody knows.
    pub(super) fn age(&self, written_at: Timestamp) -> Option<Duration> {
        let now = self.clock.newest_time().millis();
        let millis = now.saturating_sub(written_at.0);
        let apart = Duration::from_millis(millis.unsigned_abs());
        if millis >= 0 {
            Some(apart)
        } else {
            (apart <= LATE).then_some(Duration::ZERO)
        }
    }

    /// Writes a batch to every replica that can be reached; fails unless all have it then.
    pub(super) async fn replay_to_all(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        written_at: Timestamp,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        // An entry without an age has come since the last round, which would have given it one.
        let age_at_arrival = self.age(written_at).unwrap_or(PERIOD) + deadline.remaining();
        let mut groups = Vec::new();
        for mutation in mutations {
            let table = state
                .schema
                .table_by_id(mutation.table)
                .zip(state.route(mutation.table));
            let (table, route) = table.ok_or_else(|| WriteError::no_table(mutation.table))?;
            if age_at_arrival.as_secs() < table.options.gc_grace_seconds.into() {
                let hosts: Vec<HostId> = route.hosts(mutation.token).collect();
                Group::add(
                    &mut groups,
                    Quorum::among(Consistency::All, &hosts),
                    mutation,
                );
            }
        }
        self.write_groups(state, groups, None, Misses::Ignored, deadline)
            .await
    }
}
