//! Writes to all replicas of a partition; the client is answered when those that its level names have done them.

use std::rc::Rc;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, WriteTime};
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::Deadline;
use node_replica::ShardView;
use node_rpc::{CallError, Failure, verb};

use super::message::{WriteRequest, to_written};
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::need::{Need, Verdict, Votes};
use crate::quorum::Unavailable;
use crate::write::{by_owner, unconfigured};

/// Mutations of partitions that the same nodes keep, and what their level asks of these.
#[derive(Debug)]
pub(crate) struct Group {
    hosts: Vec<HostId>,
    need: Need,
    pub(crate) mutations: Vec<Mutation>,
}

/// What became of a write on one replica.
type Written = LocalBoxFuture<'static, (HostId, Result<(), WriteError>)>;

impl Coordinator {
    /// Puts together what goes to the same nodes.
    ///
    /// # Errors
    /// A table is gone, or too few replicas of it live. Nothing was written.
    pub(crate) fn by_hosts(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        level: Consistency,
    ) -> Result<Vec<Group>, WriteError> {
        let mut groups: Vec<Group> = Vec::new();
        for mutation in mutations {
            let route = state.route(mutation.table);
            let route = route.ok_or_else(|| unconfigured(&mutation))?;
            let hosts: Vec<HostId> = route.hosts(mutation.token).collect();
            let need = need(state, &mutation, level)?;
            let same = |group: &&mut Group| group.hosts == hosts && group.need == need;
            match groups.iter_mut().find(same) {
                Some(group) => group.mutations.push(mutation),
                None => groups.push(Group {
                    hosts,
                    need,
                    mutations: vec![mutation],
                }),
            }
        }
        for group in &groups {
            let votes = self.votes(state, &group.need, &group.hosts);
            votes.map_err(|(required, alive)| {
                WriteError::Unavailable(Unavailable {
                    level,
                    required,
                    alive,
                })
            })?;
        }
        Ok(groups)
    }

    /// Writes each group to its nodes.
    pub(crate) async fn write_groups(
        self: &Rc<Self>,
        groups: Vec<Group>,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let writing = groups
            .into_iter()
            .map(|group| self.write_group(group, assigned, deadline));
        let results = join_all(writing).await;
        let has_begun = results.iter().any(Result::is_ok);
        let failed = results.into_iter().find_map(Result::err);
        match failed {
            Some(error) if has_begun => Err(error.of_half()),
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    async fn write_group(
        self: &Rc<Self>,
        group: Group,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let Group {
            hosts,
            need,
            mutations,
        } = group;
        let state = self.state();
        let mut votes = Votes::new(need, hosts.iter().copied(), &state.topology);
        let request = WriteRequest::encode(state.topology.version, &mutations);
        let mut answers: FuturesUnordered<Written> = hosts
            .iter()
            .map(|host| {
                let coordinator = Rc::clone(self);
                if *host == state.local.host_id {
                    let (host, mutations) = (*host, mutations.clone());
                    let write = async move {
                        let writing = coordinator.write_here(mutations, assigned, deadline);
                        (host, writing.await)
                    };
                    write.boxed_local()
                } else {
                    let (host, request) = (*host, request.clone());
                    let write = async move {
                        (host, coordinator.write_there(host, request, deadline).await)
                    };
                    write.boxed_local()
                }
            })
            .collect();
        // A write may take long, and the state is large.
        drop(state);
        let mut misses = Vec::new();
        while votes.verdict() == Verdict::Open
            && let Some((host, written)) = answers.next().await
        {
            votes.count(host, written.is_ok());
            misses.extend(written.err());
        }
        if !answers.is_empty() {
            // The others get it all the same.
            let rest = async move { while answers.next().await.is_some() {} };
            let _ = self.nodes.tasks.spawn("write to the other replicas", rest);
        }
        match votes.verdict() {
            Verdict::Reached => Ok(()),
            Verdict::Open | Verdict::Lost => Err(WriteError::of_misses(misses, &votes)),
        }
    }

    /// Writes what this node keeps of a table that others keep, too.
    pub(super) async fn write_here(
        self: &Rc<Self>,
        mutations: Vec<Mutation>,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let parts = by_owner(&self.state(), mutations)?;
        self.write_parts(parts, assigned, deadline).await
    }

    pub(super) async fn write_there(
        &self,
        host: HostId,
        request: Bytes,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let peer = self.nodes.peer(&self.state(), host);
        let peer = peer.ok_or_else(|| WriteError::Failed {
            why: format!("nobody knows where node {host} is"),
        })?;
        let answer = self
            .nodes
            .peers
            .call(peer, &verb::WRITE, &request, deadline);
        match answer.await {
            Ok(answer) => to_written(&answer),
            Err(error) => {
                let why = format!("node {peer}: {error}");
                Err(match error {
                    CallError::Failed(Failure::Late) | CallError::Late | CallError::Lost(_) => {
                        WriteError::Unknown { why }
                    }
                    CallError::NotSent(_) | CallError::Failed(_) => WriteError::Failed { why },
                })
            }
        }
    }
}

/// What a level asks of the replicas of a mutation's partition.
fn need(state: &ShardView, mutation: &Mutation, level: Consistency) -> Result<Need, WriteError> {
    let table = state.schema.table_by_id(mutation.table);
    let keyspace = table.and_then(|table| state.schema.keyspace(&table.keyspace));
    let keyspace = keyspace.ok_or_else(|| unconfigured(mutation))?;
    let center = &state.local.data_center;
    Ok(Need::of(level, &keyspace.replication, center))
}
