//! Moving tablets off hot shards, to other shards and to other nodes.
//!
//! No other rule undoes these moves for ever. Take for each hot shard the square of its rate above
//! the limit, and add those up. Each move here lowers that sum. The rules that go by homes and
//! bytes move a tablet only to a shard where it [fits](super::rates::Rates::fits), and never raise
//! it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cql_types::HostId;
use node_cluster::TabletReplica;

use super::align::with_followers;
use super::homes::has_replica;
use super::planner::Planner;
use super::rules::rack_gain;
use super::spread::{Means, RELIEF_LIMIT, mean_at};
use super::view::{TableView, TabletView};

/// A tablet with less than one in so many requests of its shard is not worth a move.
const SHARE_MIN: u64 = 100;

/// A node takes hot tablets up to this utilisation, even if that is far above the mean.
const UTILISATION_MAX: f64 = 0.5;

/// The tablets that may move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Those in the ranges of a profile.
    Recorded,
    All,
}

/// What the receiving shard may get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// What fits there.
    Fit,
    /// What leaves it a fifth cooler than the source is now.
    Cooler,
}

/// Moves tablets off the hot shards, the hottest first.
pub(super) fn relieve<'v>(
    planner: &mut Planner<'_>,
    means: &Means<'_>,
    tables: &'v [TableView<'v>],
    scope: Scope,
) {
    let mut hot = planner.rates.hot_shards();
    hot.retain(|shard| is_usable(planner, shard.host));
    if hot.is_empty() {
        return;
    }
    let mut on_shard = BTreeMap::from_iter(hot.iter().map(|shard| (*shard, Vec::new())));
    let busy = tables.iter().filter(|table| table.rates.is_some());
    for view in busy.flat_map(TableView::tablets) {
        if scope == Scope::Recorded && !view.is_recorded(view.table.rates) {
            continue;
        }
        for replica in view.replicas() {
            let shard = planner.usage.shard_of(*replica);
            if let Some(views) = on_shard.get_mut(&TabletReplica { shard, ..*replica }) {
                views.push(view);
            }
        }
    }
    for from in hot {
        let mut views = on_shard.remove(&from).unwrap_or_default();
        views.sort_by_cached_key(|view| Reverse(view.requests()));
        // No receiver is made hot while a tablet fits somewhere, even if it has to wait for a
        // stream.
        if !relieve_shard(planner, means, from, &views, Goal::Fit) {
            relieve_shard(planner, means, from, &views, Goal::Cooler);
        }
    }
}

fn is_usable(planner: &Planner<'_>, host: HostId) -> bool {
    let node = planner.topology.nodes.get(&host);
    node.is_some_and(|node| node.accepts_tablets()) && !planner.input.down.contains(&host)
}

/// Returns whether some tablet has a place to go.
fn relieve_shard(
    planner: &mut Planner<'_>,
    means: &Means<'_>,
    from: TabletReplica,
    views: &[TabletView<'_>],
    goal: Goal,
) -> bool {
    let mut has_found = false;
    for &view in views {
        let (rate, requests) = (planner.rates.of(from), view.requests());
        if !planner.rates.is_hot(from) || !planner.can_act() || requests <= rate / SHARE_MIN {
            break;
        }
        if !planner.is_free(view) {
            continue;
        }
        let rates = &planner.rates;
        let takes = |to: TabletReplica| match goal {
            Goal::Fit => rates.excess(to, requests) == 0,
            Goal::Cooler => rates.of(to).saturating_add(requests) < rate - rate / 5,
        };
        // A move within the node copies nothing.
        let own =
            Some(rates.coolest(from.host)).filter(|to| planner.can_reassign(view) && takes(*to));
        let Some(to) = own.or_else(|| other_node(planner, means, view, from.host, takes)) else {
            continue;
        };
        has_found = true;
        let reason = format!(
            "shard {} of node {} is hot with {rate} requests a second, {requests} of them for this tablet",
            from.shard.0,
            planner.name(from.host)
        );
        if to.host == from.host {
            // The other replicas get the same requests, so their shards are often hot too.
            let replicas = with_followers(planner, view, to, |(old, new)| {
                let ignores_bytes = view.table.is_small || rates.is_hot(old);
                rates.fits(view, new)
                    && (ignores_bytes || planner.shards().tolerates(view, (old, new), None))
            });
            planner.reassign(view, replicas, &reason);
        } else {
            planner.begin(view, Some(from.host), Some(to.host), |_| reason);
        }
    }
    has_found
}

/// The coolest shard of a node that can have the replica of `from`: of a home if there is one, else
/// of the node with the coolest.
fn other_node(
    planner: &Planner<'_>,
    means: &Means<'_>,
    view: TabletView<'_>,
    from: HostId,
    takes: impl Fn(TabletReplica) -> bool,
) -> Option<TabletReplica> {
    let keyspace = view.table.keyspace;
    if keyspace.keyspace.uses_vnodes() || keyspace.is_changing {
        return None;
    }
    let (rules, replicas, home) = (view.rules(), view.replicas(), view.home());
    let (source, domain) = rules.staying(from).zip(rules.domain_of(from))?;
    let racks = rules.racks(domain, replicas, Some(from));
    let utilisation_max = UTILISATION_MAX.max(RELIEF_LIMIT * mean_at(means, source));
    let rates = &planner.rates;
    let candidates = planner.topology.present().filter(|&(to, target)| {
        takes(rates.coolest(to))
            && target.accepts_tablets()
            && target.data_center == source.data_center
            && !has_replica(replicas, to)
            && rack_gain(&racks, source, target) >= 0
            && planner.obstacle(to, view.bytes).is_none()
            && planner.usage.utilisation(to, view.bytes as f64) <= utilisation_max
    });
    candidates
        .map(|(to, _)| rates.coolest(to))
        .min_by_key(|to| {
            let is_away = !home.contains(&to.host);
            (is_away, rates.of(*to), rates.of_node(to.host))
        })
}
