//! Splits a read by the shards or nodes that own its partitions. Pure.

use std::collections::VecDeque;
use std::ops::Bound;

use cql_mutation::{Partitions, Position, ReadCommand};
use cql_schema::Table;
use cql_types::{HostId, ShardId, Token};
use node_cluster::{ReplicaSets, TabletReplica};
use smallvec::SmallVec;

use crate::error::ReadError;
use crate::view::{Route, ShardView};

/// Where a part of a read is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReadTarget {
    /// This shard can respond alone.
    Shard(ShardId),
    /// These nodes.
    Nodes(ReadHosts),
}

/// Whose partitions are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Those that this node keeps, for another one.
    Node,
    /// All of the cluster's; one replica is enough.
    Nearest,
    /// All of the cluster's; several replicas are compared.
    Several,
}

/// The nodes that a read asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadHosts {
    /// They must reach the consistency level.
    pub hosts: SmallVec<HostId, 3>,
    /// So must these, while a tablet is written to two sets: else a value that one reader saw could leave with its replica.
    pub pending: Option<Box<[HostId]>>,
}

impl ReadHosts {
    /// For a level that needs one replica, or several.
    #[must_use]
    #[inline]
    pub fn new(sets: ReplicaSets<'_>, needs_several: bool) -> Self {
        let host = |replica: &TabletReplica| replica.host;
        let pending = sets.pending.filter(|_| needs_several);
        let first = if pending.is_some() {
            sets.write
        } else {
            sets.read
        };
        Self {
            hosts: first.iter().map(host).collect(),
            pending: pending.map(|set| set.iter().map(host).collect()),
        }
    }
}

impl ReadTarget {
    /// Whether one request serves both. The order of replicas differs from tablet to tablet, and means nothing to a read.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Nodes(a), Self::Nodes(b)) => {
                a.pending == b.pending
                    && a.hosts.len() == b.hosts.len()
                    && a.hosts.iter().all(|host| b.hosts.contains(host))
            }
            (Self::Shard(_), _) | (_, Self::Shard(_)) => self == other,
        }
    }
}

impl Scope {
    fn target(self, route: &Route, token: Token) -> Option<ReadTarget> {
        let shard = route.owner(token).map(ReadTarget::Shard);
        match self {
            Self::Node => shard,
            _ if !route.has_remote_replicas() => shard,
            Self::Nearest if route.read_owner(token).is_some() => shard,
            Self::Nearest => Some(ReadTarget::Nodes(ReadHosts::new(
                route.replica_sets(token),
                false,
            ))),
            // One replica serves a linearizable read, so its parts must agree in the replicas that are read.
            Self::Several => Some(ReadTarget::Nodes(ReadHosts::new(
                route.replica_sets(token),
                !route.is_strongly_consistent(),
            ))),
        }
    }
}

/// A part of a read that has one target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadPart {
    /// Who has the partitions.
    pub(crate) target: ReadTarget,
    /// The partitions.
    pub(crate) partitions: Partitions,
    /// Where to go on, if the page before ended in this part.
    pub(crate) resume: Option<Box<Position>>,
}

impl ReadPart {
    /// The number of its keys; a range counts as one.
    pub(crate) fn size(&self) -> u64 {
        match &self.partitions {
            Partitions::Keys(keys) => keys.len() as u64,
            Partitions::Range { .. } => 1,
        }
    }
}

/// What neighbouring partitions must have in common to be one part.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SplitBy {
    /// The shard of this node, or the nodes.
    Target,
    /// Also the shards of those nodes.
    Shards,
}

/// The parts of a read in the order of the response, without those that earlier pages have returned; `None` if the table has
/// no owner.
pub(crate) fn split(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    scope: Scope,
    by: SplitBy,
) -> Option<Vec<ReadPart>> {
    let route = state.route(table.id)?;
    let mut last_token: Option<Token> = None;
    let mut stays_on_shards = |target: &ReadTarget, token: Token| {
        if by == SplitBy::Target || matches!(target, ReadTarget::Shard(_)) {
            return true;
        }
        last_token.replace(token).is_none_or(|last| {
            let (before, now) = (
                route.replica_sets(last).read,
                route.replica_sets(token).read,
            );
            now.iter().all(|replica| before.contains(replica))
        })
    };
    match &command.partitions {
        Partitions::Keys(keys) => {
            let resume = command.resume.as_ref();
            let done = resume.and_then(|at| keys.iter().position(|key| *key == at.key));
            let mut parts: Vec<ReadPart> = Vec::new();
            for key in keys.iter().skip(done.unwrap_or(0)) {
                let token = table.token(key);
                let target = scope.target(&route, token)?;
                let may_join = stays_on_shards(&target, token);
                let resume = resume.filter(|at| at.key == *key).cloned();
                match parts.last_mut() {
                    Some(ReadPart {
                        target: last,
                        partitions: Partitions::Keys(keys),
                        ..
                    }) if may_join && last.is_same(&target) => keys.push(key.clone()),
                    _ => parts.push(ReadPart {
                        target,
                        partitions: Partitions::Keys(vec![key.clone()]),
                        resume,
                    }),
                }
            }
            Some(parts)
        }
        Partitions::Range { start, end } => {
            let map = state.tablets.get(table.id)?;
            let from = command.resume.as_ref().map(|position| position.token);
            let mut parts: Vec<ReadPart> = Vec::new();
            let token_or = |bound: &Bound<Token>, unbounded: Token| match *bound {
                Bound::Included(token) | Bound::Excluded(token) => token,
                Bound::Unbounded => unbounded,
            };
            let first = token_or(start, Token::MIN).max(from.unwrap_or(Token::MIN));
            let previous = map.previous_last_token(first);
            let mut below = previous.map_or(Bound::Unbounded, Bound::Excluded);
            let has_barriers = scope == Scope::Several && route.is_strongly_consistent();
            for tablet in map.overlapping(first, token_or(end, Token::MAX)) {
                let tablet_start =
                    std::mem::replace(&mut below, Bound::Excluded(tablet.last_token));
                let tablet_end = Bound::Included(tablet.last_token);
                let (low, high) = (higher(*start, tablet_start), lower(*end, tablet_end));
                if is_empty(low, high) {
                    continue;
                }
                let target = scope.target(&route, tablet.last_token)?;
                let may_join = stays_on_shards(&target, tablet.last_token) && !has_barriers;
                match parts.last_mut() {
                    // Neighbours with one target are one range, unless each takes a read barrier.
                    Some(ReadPart {
                        target: last,
                        partitions: Partitions::Range { end, .. },
                        ..
                    }) if may_join && last.is_same(&target) => *end = high,
                    _ => parts.push(ReadPart {
                        target,
                        partitions: Partitions::Range {
                            start: low,
                            end: high,
                        },
                        resume: command.resume.clone().filter(|_| parts.is_empty()),
                    }),
                }
            }
            Some(parts)
        }
    }
}

/// The parts of a read that are still to be sent, in order.
pub struct RoutedParts(pub(crate) VecDeque<RoutedPart>);

impl RoutedParts {
    /// The number of parts.
    #[must_use]
    pub fn part_count(&self) -> usize {
        self.0.len()
    }

    /// The replicas of each part that no shard of this node answers alone.
    pub fn hosts(&self) -> impl Iterator<Item = &ReadHosts> {
        self.0
            .iter()
            .filter_map(|routed| match &routed.part.target {
                ReadTarget::Nodes(hosts) => Some(hosts),
                ReadTarget::Shard(_) => None,
            })
    }
}

pub(crate) struct RoutedPart {
    pub(crate) part: ReadPart,
    pub(crate) routed_at: RoutedAt,
}

/// Identifies the state in which a part was routed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct RoutedAt {
    /// The moves of the tablets by which the shard was found.
    pub(crate) moves: u64,
    /// Of the topology in that state.
    pub(crate) version: i64,
}

/// Splits a read by its targets in this state.
///
/// # Errors
/// The table was dropped.
pub fn route_read(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    scope: Scope,
) -> Result<RoutedParts, ReadError> {
    route_parts(state, table, command, scope, SplitBy::Target)
}

/// As [`route_read`], but a part also ends where one of its replicas has the next partition on another shard.
///
/// # Errors
/// The table was dropped.
pub fn route_read_by_shards(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    scope: Scope,
) -> Result<RoutedParts, ReadError> {
    route_parts(state, table, command, scope, SplitBy::Shards)
}

fn route_parts(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    scope: Scope,
    by: SplitBy,
) -> Result<RoutedParts, ReadError> {
    let parts = split(state, table, command, scope, by).ok_or_else(|| not_routed(state, table))?;
    let routed_at = RoutedAt {
        moves: state.tablets.moves(),
        version: state.topology.version,
    };
    let parts = parts.into_iter().map(|part| RoutedPart { part, routed_at });
    Ok(RoutedParts(parts.collect()))
}

/// The error for a read of tokens that no shard here owns: the coordinator has missed a move, or the table is gone.
pub(crate) fn not_routed(state: &ShardView, table: &Table) -> ReadError {
    match state.route(table.id) {
        Some(_) => ReadError::stale(),
        None => ReadError::no_table(table),
    }
}

/// The smallest token that a lower bound lets in.
fn first(bound: Bound<Token>) -> i128 {
    match bound {
        Bound::Unbounded => i128::from(i64::MIN),
        Bound::Included(token) => i128::from(token.0),
        Bound::Excluded(token) => i128::from(token.0) + 1,
    }
}

/// The largest token that an upper bound lets in.
fn last(bound: Bound<Token>) -> i128 {
    match bound {
        Bound::Unbounded => i128::from(i64::MAX),
        Bound::Included(token) => i128::from(token.0),
        Bound::Excluded(token) => i128::from(token.0) - 1,
    }
}

fn higher(a: Bound<Token>, b: Bound<Token>) -> Bound<Token> {
    if first(a) >= first(b) { a } else { b }
}

fn lower(a: Bound<Token>, b: Bound<Token>) -> Bound<Token> {
    if last(a) <= last(b) { a } else { b }
}

fn is_empty(low: Bound<Token>, high: Bound<Token>) -> bool {
    first(low) > last(high)
}

/// The shard that owns all partitions that a read names, if one does.
#[inline]
pub(crate) fn read_owner(
    table: &Table,
    command: &ReadCommand,
    owner: impl Fn(Token) -> Option<ShardId>,
) -> Option<ShardId> {
    let Partitions::Keys(keys) = &command.partitions else {
        return None;
    };
    let mut owners = keys.iter().map(|key| owner(table.token(key)));
    let first = owners.next()??;
    owners.all(|owner| owner == Some(first)).then_some(first)
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::rc::Rc;
    use std::sync::Arc;

    use cql_schema::{Keyspace, KeyspaceKind, Replication, Schema};
    use cql_types::{CqlType, PartitionKey, Seconds, Uuid, WriteTime};
    use node_cluster::{ClusterState, LocalNode, RaftGroup, Tablet, TabletMap, Transition};
    use system_tables::types::{TabletStage, TabletTransition};

    use super::*;

    const fn host(number: u128) -> HostId {
        HostId(Uuid::from_u128(number))
    }

    /// A tablet that moves from node 1 to node 2.
    fn moving(last_token: Token, stage: TabletStage, is_strong: bool) -> Tablet {
        let on = |number| {
            vec![TabletReplica {
                host: host(number),
                shard: ShardId(0),
            }]
        };
        let transition = Transition {
            stage,
            new_replicas: on(2),
            kind: TabletTransition::Migration,
            id: Uuid::nil(),
            version: 1,
            started: WriteTime(1),
            reason: "move".into(),
        };
        let group = RaftGroup {
            id: Uuid::nil(),
            members: [(host(1), 1), (host(2), 2)].into(),
            founding: None,
            merge: None,
        };
        Tablet {
            last_token,
            replicas: on(1),
            transition: Some(Box::new(transition)),
            raft_group: is_strong.then(|| Arc::new(group)),
        }
    }

    /// What node 3 knows of a table with these tablets.
    fn view(table: &Arc<Table>, tablets: Vec<Tablet>) -> ShardView {
        let replication = [("class", "SimpleStrategy"), ("replication_factor", "1")];
        let replication = Replication::from_map(replication).unwrap();
        let keyspace = Keyspace::new("k", KeyspaceKind::User, replication);
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let state = ClusterState {
            access: Default::default(),
            version: 1,
            schema: Schema::from_parts(vec![keyspace.with_table(Arc::clone(table))], Uuid::nil()),
            local: Arc::new(LocalNode {
                bugs: Default::default(),
                join: Default::default(),
                host_id: host(3),
                cluster_name: "test".to_owned(),
                deployment_name: None,
                data_center: "dc1".to_owned(),
                rack: "rack1".to_owned(),
                listen_address: address,
                storage_port: 7000,
                rpc_address: address,
                native_port: 9042,
                shards: 1,
                ignore_msb: 12,
            }),
            topology: Arc::default(),
            tablets: FromIterator::from_iter([(table.id, TabletMap::new(tablets).unwrap())]),
            spaces: Default::default(),
            system_cache: Arc::default(),
        };
        ShardView::new(Arc::new(state), Rc::default())
    }

    /// One replica serves a strongly consistent part. It rejects tablets that are read from
    /// different replicas as stale, so routing them together would repeat until a stage ends.
    #[test]
    fn a_strong_read_of_two_moving_tablets_is_split_by_the_replicas_that_are_read() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Int);
        let table = Arc::new(table.build().unwrap());
        let key = |p: i32| PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap();
        let mut keys = [key(0), key(1)];
        keys.sort_by_key(|key| table.token(key));
        let boundary = table.token(&keys[0]);
        let command = ReadCommand::all_of(&table, Partitions::Keys(keys.into()), Seconds(0));
        let hosts_of_parts = |is_strong| {
            let tablets = vec![
                moving(boundary, TabletStage::WriteBothReadOld, is_strong),
                moving(Token::MAX, TabletStage::WriteBothReadNew, is_strong),
            ];
            let parts = route_read(&view(&table, tablets), &table, &command, Scope::Several);
            Vec::from_iter(parts.unwrap().hosts().map(|part| part.hosts.to_vec()))
        };
        assert_eq!(hosts_of_parts(true), [[host(1)], [host(2)]]);
        assert_eq!(hosts_of_parts(false), [[host(1)]]);
    }
}
