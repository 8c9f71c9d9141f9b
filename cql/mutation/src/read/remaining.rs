//! The partitions that a paged read has yet to return, and their order.

use std::collections::BTreeMap;
use std::ops::RangeBounds as _;

use cql_types::{PartitionKey, Token};

use super::{Partitions, ReadCommand};

/// Where a partition comes in the answers of a command: by its place in the list of keys, or by token and key.
pub(super) type PartitionRank<'k> = (usize, Token, &'k PartitionKey);

/// The partitions of a command that earlier pages have not done.
pub(super) struct RemainingPartitions<'c> {
    command: &'c ReadCommand,
    /// The places of keys in the list; empty for a range of tokens.
    keys: BTreeMap<&'c PartitionKey, usize>,
}

impl<'c> RemainingPartitions<'c> {
    pub(super) fn new(command: &'c ReadCommand) -> Self {
        let keys: &[PartitionKey] = match &command.partitions {
            Partitions::Keys(keys) => keys,
            Partitions::Range { .. } => &[],
        };
        let keys = keys.iter().enumerate();
        Self {
            command,
            keys: keys.map(|(rank, key)| (key, rank)).collect(),
        }
    }

    /// The place of a partition; `None` if it is not asked for, or no more.
    pub(super) fn rank<'k>(
        &self,
        token: Token,
        key: &'k PartitionKey,
    ) -> Option<PartitionRank<'k>> {
        let rank = self.rank_in_command(token, key)?;
        let Some(last) = self.command.resume.as_deref() else {
            return Some(rank);
        };
        let is_left = self
            .rank_in_command(last.token, &last.key)
            .is_none_or(|done| done < rank || done == rank && last.clustering.is_some());
        is_left.then_some(rank)
    }

    fn rank_in_command<'k>(
        &self,
        token: Token,
        key: &'k PartitionKey,
    ) -> Option<PartitionRank<'k>> {
        let rank = match &self.command.partitions {
            Partitions::Keys(_) => self.keys.get(key).copied(),
            Partitions::Range { start, end } => (*start, *end).contains(&token).then_some(0),
        };
        Some((rank?, token, key))
    }
}
