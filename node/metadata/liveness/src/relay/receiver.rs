//! What each relay has told this node of the others.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{HostId, Uuid};

use super::message::{RelayedNode, Round};
use crate::heartbeat::Heartbeat;

/// Anybody can send updates, so there are no more views than this, and no more nodes in one.
const VIEWS_MAX: usize = 8;
const NODES_MAX: usize = 16_384;

/// The nodes that a relay has heard in its last round.
#[derive(Debug)]
pub(crate) struct RelayedView {
    pub(crate) relay: HostId,
    /// When the last update arrived.
    pub(crate) arrived: Duration,
    /// When the round began that it reports.
    pub(crate) heard: Duration,
    version: u64,
    clean_version: Option<i64>,
    nodes: BTreeMap<HostId, RelayedNode>,
}

/// Nodes that a view no longer has, each with its last heartbeat and the time of that.
pub(crate) type Dropped = Vec<(HostId, Heartbeat, Duration)>;

impl RelayedView {
    /// The heartbeat of one of its nodes.
    pub(crate) fn heartbeat(&self, node: &RelayedNode) -> Heartbeat {
        Heartbeat {
            clean_version: self.clean_version,
            ..node.heartbeat.clone()
        }
    }

    fn drop_all(&self, dropped: &mut Dropped) {
        let nodes = self.nodes.iter();
        dropped.extend(nodes.map(|(host, node)| (*host, self.heartbeat(node), self.arrived)));
    }
}

/// The views of all relays. The newest one comes last.
#[derive(Debug, Default)]
pub(crate) struct RelayedViews(Vec<RelayedView>);

impl RelayedViews {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn version_of(&self, relay: HostId) -> Option<u64> {
        let view = self.0.iter().find(|view| view.relay == relay)?;
        Some(view.version)
    }

    /// The views that have a node, the newest first.
    pub(crate) fn all_with(
        &self,
        host: HostId,
    ) -> impl Iterator<Item = (&RelayedView, &RelayedNode)> {
        let views = self.0.iter().rev();
        views.filter_map(move |view| Some((view, view.nodes.get(&host)?)))
    }

    /// Applies the report of a round. One that does not follow from the relay's view ends that
    /// view, so that the relay sends all nodes again.
    pub(crate) fn apply_round(&mut self, relay: HostId, round: Round, now: Duration) -> Dropped {
        let place = self.0.iter().position(|view| view.relay == relay);
        let (mut old, mut dropped) = (place.map(|place| self.0.remove(place)), Dropped::new());
        let continued = old.take_if(|old| {
            let range = round.base.map(|base| base..=round.version);
            range.is_some_and(|range| range.contains(&old.version))
        });
        if let Some(old) = old {
            old.drop_all(&mut dropped);
        }
        let mut view = match continued {
            Some(view) => view,
            None if round.base.is_some() => return dropped,
            None => RelayedView {
                relay,
                arrived: now,
                heard: Duration::ZERO,
                version: round.version,
                clean_version: None,
                nodes: BTreeMap::new(),
            },
        };
        for (host, node) in round.changes {
            let host = HostId(Uuid::from_u128(host));
            match node {
                Some(node) if view.nodes.len() < NODES_MAX => drop(view.nodes.insert(host, node)),
                Some(_) | None => {
                    let last = view.nodes.remove(&host);
                    dropped.extend(last.map(|last| (host, view.heartbeat(&last), view.heard)));
                }
            }
        }
        let age = Duration::from_millis(round.age_ms.into());
        (view.arrived, view.heard) = (now, now.saturating_sub(age));
        (view.version, view.clean_version) = (round.version, round.clean_version);
        if self.0.len() >= VIEWS_MAX {
            self.0.remove(0).drop_all(&mut dropped);
        }
        self.0.push(view);
        dropped
    }

    /// Ends the views whose relays have sent no update for `timeout`.
    pub(crate) fn expire_views(&mut self, now: Duration, timeout: Duration) -> Dropped {
        let mut dropped = Dropped::new();
        self.0.retain(|view| {
            let has_expired = now.saturating_sub(view.arrived) >= timeout;
            if has_expired {
                view.drop_all(&mut dropped);
            }
            !has_expired
        });
        dropped
    }
}
