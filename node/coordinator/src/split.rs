//! Divides a read among those who keep its partitions. Pure.

use std::ops::Bound;
use std::rc::Rc;

use cql_mutation::{Partitions, Position, ReadCommand};
use cql_schema::Table;
use cql_types::{HostId, ShardId, Token};
use node_replica::{Route, ShardView};

/// Who keeps partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Keeper {
    /// This shard can answer alone.
    Shard(ShardId),
    /// These nodes.
    Nodes(Rc<[HostId]>),
}

/// Whose partitions are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Those that this node keeps, for another one.
    Node,
    /// All of the cluster's; one replica is enough.
    Nearest,
    /// All of the cluster's; several replicas are compared.
    Several,
}

impl Scope {
    fn keeper(self, route: &Route, token: Token) -> Option<Keeper> {
        let shard = route.owner(token).map(Keeper::Shard);
        match self {
            Self::Node => shard,
            _ if !route.is_shared() => shard,
            Self::Nearest if shard.is_some() => shard,
            Self::Nearest | Self::Several => Some(Keeper::Nodes(route.hosts(token).collect())),
        }
    }
}

/// A part of a read that has one keeper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    /// Who has the partitions.
    pub(crate) keeper: Keeper,
    /// The partitions.
    pub(crate) partitions: Partitions,
    /// Where to go on, if the page before ended in this part.
    pub(crate) resume: Option<Box<Position>>,
}

/// The parts of a read in the order of the answer, without those that earlier pages have answered; `None` if the table has
/// no owner.
pub(crate) fn split(
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    scope: Scope,
) -> Option<Vec<Part>> {
    let route = state.route(table.id)?;
    match &command.partitions {
        Partitions::Keys(keys) => {
            let resume = command.resume.as_ref();
            let done = resume.and_then(|at| keys.iter().position(|key| *key == at.key));
            let mut parts: Vec<Part> = Vec::new();
            for key in keys.iter().skip(done.unwrap_or(0)) {
                let keeper = scope.keeper(&route, table.token(key))?;
                let resume = resume.filter(|at| at.key == *key).cloned();
                match parts.last_mut() {
                    Some(Part {
                        keeper: last,
                        partitions: Partitions::Keys(keys),
                        ..
                    }) if *last == keeper => keys.push(key.clone()),
                    _ => parts.push(Part {
                        keeper,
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
            let mut parts: Vec<Part> = Vec::new();
            let mut below = Bound::Unbounded;
            for tablet in map.tablets() {
                let tablet_start =
                    std::mem::replace(&mut below, Bound::Excluded(tablet.last_token));
                let tablet_end = Bound::Included(tablet.last_token);
                let (low, high) = (higher(*start, tablet_start), lower(*end, tablet_end));
                if is_empty(low, high) || from.is_some_and(|token| token > tablet.last_token) {
                    continue;
                }
                let keeper = scope.keeper(&route, tablet.last_token)?;
                match parts.last_mut() {
                    // Neighbours with one keeper are one range.
                    Some(Part {
                        keeper: last,
                        partitions: Partitions::Range { end, .. },
                        ..
                    }) if *last == keeper => *end = high,
                    _ => parts.push(Part {
                        keeper,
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
