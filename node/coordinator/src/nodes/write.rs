//! Writes to all replicas of a partition; the client is answered when those that its level names have done them.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, WriteTime, length_u32};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::Deadline;
use node_replica::{Origin, ShardView};

use super::quorum;
use crate::coordinator::Coordinator;
use crate::error::{Answers, WriteError};
use crate::hints::{Misses, Owed};
use crate::quorum::{Quorum, Verdict};
use crate::truncation::{tables_of, truncation_to_name};
use crate::verbs::WriteRequest;

/// Mutations of partitions that the same nodes keep, and what their level asks of these.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) quorum: Quorum,
    pub(crate) mutations: Vec<Mutation>,
}

impl Group {
    /// Puts a mutation into the group with its quorum.
    pub(crate) fn add(groups: &mut Vec<Self>, quorum: Quorum, mutation: Mutation) {
        match groups.iter_mut().find(|group| group.quorum == quorum) {
            Some(group) => group.mutations.push(mutation),
            None => groups.push(Self {
                quorum,
                mutations: vec![mutation],
            }),
        }
    }
}

impl Coordinator {
    /// Puts together what goes to the same nodes.
    ///
    /// # Errors
    /// A table is gone, too few replicas of it live, or too many hints wait for the disk. Nothing was written.
    pub(crate) fn by_hosts(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        level: Consistency,
    ) -> Result<Vec<Group>, WriteError> {
        let mut groups: Vec<Group> = Vec::with_capacity(1);
        for mutation in mutations {
            let table = state
                .schema
                .table_by_id(mutation.table)
                .zip(state.route(mutation.table));
            let quorum = table.and_then(|(table, route)| {
                quorum(state, table, level, route.hosts(mutation.token))
            });
            let quorum = quorum.ok_or_else(|| WriteError::no_table(mutation.table))?;
            Group::add(&mut groups, quorum, mutation);
        }
        for Group { quorum, .. } in &groups {
            // At ANY a hint is as good as a replica.
            let can_take = |host| {
                self.nodes.is_up(host)
                    || level == Consistency::Any && self.keeps_hints_for(state, host)
            };
            quorum
                .check_alive(can_take)
                .map_err(WriteError::Unavailable)?;
            self.check_hint_memory(quorum.hosts())?;
        }
        Ok(groups)
    }

    /// Writes each group to its nodes, as a write that comes after the truncations of `state`.
    pub(crate) async fn write_groups(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mut groups: Vec<Group>,
        assigned: Option<WriteTime>,
        misses: Misses,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let mut state = Rc::clone(state);
        let mut has_begun = false;
        loop {
            let tables = groups.iter().flat_map(|group| tables_of(&group.mutations));
            let origin = Origin {
                assigned,
                truncation: truncation_to_name(&state, tables),
            };
            let writing = groups.iter_mut().map(async |group| {
                let truncation = truncation_to_name(&state, tables_of(&group.mutations));
                let request =
                    WriteRequest::new(state.topology.version, truncation, &group.mutations);
                (
                    self.write_group(&state, group, &request, origin, misses, deadline)
                        .await,
                    request,
                )
            });
            let results = join_all(writing).await;
            has_begun |= results.iter().any(|(written, _)| may_be_applied(written));
            if misses == Misses::Ignored
                || results
                    .iter()
                    .all(|(written, _)| *written != Err(WriteError::Truncated))
            {
                let written = results.into_iter().try_for_each(|(written, _)| written);
                return written.map_err(|error| if has_begun { error.of_half() } else { error });
            }
            // Its client still waits, so the write may as well come after the truncation: all of it, or a batch would be half there.
            for (group, (_, request)) in groups.iter_mut().zip(results) {
                group.mutations = request.mutations();
            }
            let tables: Vec<_> = groups
                .iter()
                .flat_map(|group| tables_of(&group.mutations))
                .collect();
            let heard =
                self.await_truncation(tables, |known| Some(known) > origin.truncation, deadline);
            heard.await.map_err(|_| WriteError::Truncated)?;
            state = self.state();
        }
    }

    /// Takes the mutations out of the group; `request` has them, too.
    async fn write_group(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        group: &mut Group,
        request: &WriteRequest,
        origin: Origin,
        misses: Misses,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let (mut quorum, mut mutations) =
            (group.quorum.clone(), std::mem::take(&mut group.mutations));
        let writes = quorum.hosts().map(|host| {
            let (coordinator, request) = (Rc::clone(self), request.clone());
            let own = (host == state.local.host_id).then(|| std::mem::take(&mut mutations));
            // Without a hint it is tried all the same: a node that is not heard may still hear.
            let is_spared = misses == Misses::Hinted
                && !self.nodes.is_up(host)
                && self.keeps_hints_for(state, host);
            async move {
                let written = match own {
                    Some(mutations) => coordinator.write_here(mutations, origin, deadline).await,
                    None if is_spared => Err(WriteError::Failed {
                        why: format!("node {host} is down"),
                    }),
                    None => coordinator.write_there(host, &request, deadline).await,
                };
                (host, written)
            }
        });
        let mut writes: FuturesUnordered<_> = writes.collect();
        let (mut errors, mut is_begun) = (Vec::new(), false);
        // A lost level is not enough to say that nothing was written: for that all replicas must have said no.
        while (quorum.verdict() == Verdict::Open || !is_begun)
            && let Some((host, written)) = writes.next().await
        {
            quorum.count(host, written.is_ok());
            is_begun |= may_be_applied(&written);
            errors.extend(written.err().map(|error| (host, error)));
        }
        let is_any = quorum.level() == Consistency::Any;
        let owed = Owed {
            state: Rc::clone(state),
            request: request.clone(),
            misses,
        };
        // A client that is told that nothing was written must not find it later.
        let hinted = errors
            .iter()
            .filter(|(_, error)| (is_begun || is_any) && error.may_pass());
        let hints: Vec<_> = hinted
            .filter_map(|(host, _)| owed.hint(self, *host))
            .collect();
        is_begun |= !hints.is_empty();
        if !writes.is_empty() {
            self.follow_stragglers(owed, quorum.clone(), writes).await;
        }
        if quorum.verdict() == Verdict::Reached {
            return Ok(());
        }
        // Its hints are from before the truncation, and will be thrown away.
        if errors
            .iter()
            .any(|(_, error)| *error == WriteError::Truncated)
        {
            return Err(WriteError::Truncated);
        }
        if is_any && self.is_any_stored(hints).await {
            return Ok(());
        }
        Err(self.failure_of(&quorum, errors, is_begun))
    }

    /// What the client is told of a level that was not reached.
    fn failure_of(
        &self,
        quorum: &Quorum,
        mut errors: Vec<(HostId, WriteError)>,
        is_begun: bool,
    ) -> WriteError {
        // The failures of nodes that are known to be down say nothing new.
        errors.sort_by_key(|(host, error)| {
            (
                matches!(error, WriteError::Refused { .. }),
                self.nodes.is_up(*host),
            )
        });
        let failed = errors
            .iter()
            .filter(|(host, error)| self.nodes.is_up(*host) && !error.may_be_applied());
        let answers = Answers {
            required: quorum.required(),
            received: quorum.received(),
            failed: length_u32(failed.count()),
        };
        match errors.pop() {
            Some((_, WriteError::Unknown { why })) => WriteError::TooFew { answers, why },
            Some((_, error)) if is_begun => WriteError::TooFew {
                answers,
                why: error.to_string(),
            },
            Some((_, error)) => error,
            None => unreachable!("a level that the replicas can reach was lost without a failure"),
        }
    }
}

fn may_be_applied(written: &Result<(), WriteError>) -> bool {
    written
        .as_ref()
        .err()
        .is_none_or(WriteError::may_be_applied)
}
