//! Divides a vector search among the shards or nodes that own its partitions. Pure.
//!
//! Unlike the parts of a scan, all tablets of one target are one part: its index covers them together.

use std::ops::Bound;
use std::sync::Arc;

use cql_mutation::{Nearest, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{PartitionKey, Token};

use crate::view::Route;

/// The partitions of a search that have one target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SearchPart {
    keys: Vec<PartitionKey>,
    ranges: Vec<(Token, Token)>,
}

impl SearchPart {
    /// Adds those of another part.
    pub fn extend(&mut self, other: &Self) {
        self.keys.extend_from_slice(&other.keys);
        self.ranges.extend_from_slice(&other.ranges);
        self.ranges.sort_unstable();
    }

    fn add_range(&mut self, first: Token, last: Token) {
        match self.ranges.last_mut() {
            Some((_, end)) if end.next() == Some(first) => *end = last,
            _ => self.ranges.push((first, last)),
        }
    }

    /// The search of these partitions.
    #[must_use]
    pub fn command(&self, search: &ReadCommand) -> ReadCommand {
        let mut command = search.clone();
        match (self.ranges.first().zip(self.ranges.last()), &search.nearest) {
            (Some(((first, _), (_, last))), Some(nearest)) => {
                let (start, end) = (Bound::Included(*first), Bound::Included(*last));
                command.partitions = Partitions::Range { start, end };
                let (vector, ranges) = (nearest.vector.clone(), self.ranges.clone());
                command.nearest = Some(Arc::new(Nearest {
                    vector,
                    ranges,
                    ..**nearest
                }));
            }
            _ => command.partitions = Partitions::Keys(self.keys.clone()),
        }
        command
    }
}

/// The parts of a search. `target` gets ascending tokens, unless the search names partitions; `None` if it finds no target.
pub fn route_search<T: PartialEq>(
    route: &Route,
    table: &Table,
    search: &ReadCommand,
    mut target: impl FnMut(Token) -> Option<T>,
) -> Option<Vec<(T, SearchPart)>> {
    let mut parts: Vec<(T, SearchPart)> = Vec::new();
    let mut add = |token, add: &dyn Fn(&mut SearchPart)| {
        let target = target(token)?;
        let known = parts.iter().rposition(|(known, _)| *known == target);
        let at = known.unwrap_or_else(|| {
            parts.push((target, SearchPart::default()));
            parts.len() - 1
        });
        parts.get_mut(at).map(|(_, part)| add(part))
    };
    match &search.partitions {
        Partitions::Keys(keys) => {
            for key in keys {
                add(table.token(key), &|part| part.keys.push(key.clone()))?;
            }
        }
        Partitions::Range { .. } => {
            for &(first, last) in search.nearest.iter().flat_map(|nearest| &nearest.ranges) {
                let mut next = Some(first);
                while let Some(first) = next.filter(|first| *first <= last) {
                    let end = route.tablet(first).last_token.min(last);
                    add(first, &|part| part.add_range(first, end))?;
                    next = end.next();
                }
            }
        }
    }
    Some(parts)
}
