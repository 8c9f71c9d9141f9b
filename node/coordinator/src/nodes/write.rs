//! Writes to all replicas of a partition; the client is answered when those that its level names have done them.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::{Consistency, WriteTime, length_u32};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::Deadline;
use node_replica::ShardView;

use super::quorum;
use crate::coordinator::Coordinator;
use crate::error::{Answers, WriteError};
use crate::quorum::{Quorum, Verdict};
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

/// What becomes of a write for the replicas that miss it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Misses {
    /// It is kept for them.
    Hinted,
    /// The caller writes it again, or can do without.
    Ignored,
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

    /// Writes each group to its nodes.
    pub(crate) async fn write_groups(
        self: &Rc<Self>,
        groups: Vec<Group>,
        assigned: Option<WriteTime>,
        misses: Misses,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let writing = groups
            .into_iter()
            .map(|group| self.write_group(group, assigned, misses, deadline));
        let results = join_all(writing).await;
        let has_begun = results.iter().any(may_be_applied);
        match results.into_iter().find_map(Result::err) {
            Some(error) if has_begun => Err(error.of_half()),
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    async fn write_group(
        self: &Rc<Self>,
        group: Group,
        assigned: Option<WriteTime>,
        misses: Misses,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let Group {
            mut quorum,
            mut mutations,
        } = group;
        // Held until the last replica has answered: a hint names the truncation that came before the write, not before the miss.
        let state = self.state();
        let request = WriteRequest::new(state.topology.version, &mutations);
        let writes = quorum.hosts().map(|host| {
            let (coordinator, request) = (Rc::clone(self), request.clone());
            let own = (host == state.local.host_id).then(|| std::mem::take(&mut mutations));
            // Without a hint it is tried all the same: a node that is not heard may still hear.
            let is_spared = misses == Misses::Hinted
                && !self.nodes.is_up(host)
                && self.keeps_hints_for(&state, host);
            async move {
                let written = match own {
                    Some(mutations) => coordinator.write_here(mutations, assigned, deadline).await,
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
        let coordinator = Rc::clone(self);
        let hint = move |host, error: &WriteError| {
            let can_help = misses == Misses::Hinted && !matches!(error, WriteError::Refused { .. });
            can_help.then(|| coordinator.hint(&state, host, request.mutations()))?
        };
        let is_any = quorum.level() == Consistency::Any;
        // A client that is told that nothing was written must not find it later.
        let hinted = errors.iter().filter(|_| is_begun || is_any);
        let hints: Vec<_> = hinted
            .filter_map(|(host, error)| hint(*host, error))
            .collect();
        is_begun |= !hints.is_empty();
        if !writes.is_empty() {
            self.nodes
                .in_background("write to the other replicas", async move {
                    while let Some((host, written)) = writes.next().await {
                        drop(written.map_err(|error| hint(host, &error)));
                    }
                });
        }
        if quorum.verdict() == Verdict::Reached || is_any && self.is_any_stored(hints).await {
            return Ok(());
        }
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
        Err(match errors.pop() {
            Some((_, error)) if is_begun => WriteError::TooFew {
                answers,
                why: error.to_string(),
            },
            Some((_, error)) => error,
            None => unreachable!("a level that the replicas can reach was lost without a failure"),
        })
    }
}

fn may_be_applied(written: &Result<(), WriteError>) -> bool {
    written
        .as_ref()
        .err()
        .is_none_or(WriteError::may_be_applied)
}
