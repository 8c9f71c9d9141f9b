//! Which node checks which tokens of a view and of its base table, and how far they all are.

use std::collections::BTreeMap;

use cql_types::{HostId, TableId, Token};
use node_cluster::{ClusterFeature, ClusterState};
use node_coordinator::{CheckPosition, CheckRange, CheckedTable, ViewCheckError};

use super::message::RANGES_MAX;

/// The tokens of both tables.
const TOKENS: u128 = 2 << 64;

/// The ranges that each node has yet to check, ascending. Any node can check any tokens, so the
/// shares stay as they are when tablets move.
pub(super) struct Shares(BTreeMap<HostId, Vec<CheckRange>>);

impl Shares {
    /// Gives each tablet from a position on to the one of its replicas that has the fewest so far.
    pub(super) fn new(
        state: &ClusterState,
        view: TableId,
        from: CheckPosition,
    ) -> Result<Self, ViewCheckError> {
        let definition = state.schema.table_by_id(view);
        let base = definition.and_then(|table| Some(table.view.as_ref()?.base));
        let base = base.ok_or(ViewCheckError::Dropped)?;
        let (base_from, view_from) = match from {
            CheckPosition::Base(token) => (Some(token), Some(Token::MIN)),
            CheckPosition::View(token) => (None, Some(token)),
            CheckPosition::End => (None, None),
        };
        let local = state.local.host_id;
        let may_share = state.feature_enabled(ClusterFeature::ViewCheckRounds);
        let mut shares = BTreeMap::<HostId, Vec<CheckRange>>::new();
        for (table, id, from) in [
            (CheckedTable::Base, base, base_from),
            (CheckedTable::View, view, view_from),
        ] {
            let Some(from) = from else { continue };
            let tablets = state.tablets.get(id).ok_or(ViewCheckError::Dropped)?;
            for (first, tablet) in tablets.ranges().filter(|(_, one)| one.last_token >= from) {
                let hosts = tablet.replica_sets().read.iter().map(|one| one.host);
                let able = hosts.filter(|host| may_share && !state.topology.is_excluded(*host));
                let load = |host: &HostId| (shares.get(host).map_or(0, Vec::len), *host != local);
                let host = able.min_by_key(load).unwrap_or(local);
                shares.entry(host).or_default().push(CheckRange {
                    table,
                    first: first.max(from),
                    last: tablet.last_token,
                });
            }
        }
        Ok(Self(shares))
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = HostId> {
        self.0.keys().copied()
    }

    /// The ranges for the next round of a node; none if it is done.
    pub(super) fn next_round(&self, host: HostId) -> Vec<CheckRange> {
        let share = self.0.get(&host).into_iter().flatten();
        share.take(RANGES_MAX).copied().collect()
    }

    /// Replaces the ranges of a node's round by those that it has given back.
    pub(super) fn end_round(&mut self, host: HostId, mut rest: Vec<CheckRange>) {
        let share = self.0.entry(host).or_default();
        rest.sort_unstable();
        rest.extend(share.iter().skip(RANGES_MAX));
        *share = rest;
    }

    /// All before this is reported and repaired in the share of a node.
    pub(super) fn position_of(&self, host: HostId) -> CheckPosition {
        let first = self.0.get(&host).and_then(|share| share.first());
        first.map_or(CheckPosition::End, |range| range.position())
    }

    /// All before this is reported and repaired, so another check may go on from here.
    pub(super) fn checkpoint(&self) -> CheckPosition {
        let positions = self.hosts().map(|host| self.position_of(host));
        positions.min().unwrap_or(CheckPosition::End)
    }

    /// How much of both tables is checked, from 0 to 100.
    pub(super) fn percent(&self) -> u64 {
        let tokens = |range: &CheckRange| u128::from(range.last.0.abs_diff(range.first.0)) + 1;
        let left: u128 = self.0.values().flatten().map(tokens).sum();
        u64::try_from(100 * TOKENS.saturating_sub(left) / TOKENS).unwrap_or(100)
    }
}
