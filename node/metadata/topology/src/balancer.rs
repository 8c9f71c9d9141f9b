//! The balancer: from the tablets, the load reports and who is down to the next few changes.
//!
//! ```text
//! heal ─► rebuild ─► drain ─► reach the factor ─► cut at the ring ─► cut by load ─► go home ─► relieve hot shards
//!         ─► relieve nodes ─► split, merge ─► even out shards ─► align shards
//! ```
//!
//! It remembers nothing, so a new leader continues where the last one stopped. `docs/internals/balancer.md` has the rules.

mod align;
pub(crate) mod counts;
mod heal;
pub(crate) mod homes;
mod hot;
mod load;
mod planner;
mod ranges;
mod rates;
mod replicas;
mod resize;
pub(crate) mod rules;
mod shard_choice;
pub(crate) mod small;
mod spread;
pub(crate) mod view;

#[cfg(test)]
mod align_tests;
#[cfg(test)]
mod load_tests;
#[cfg(test)]
pub(crate) mod model;
#[cfg(test)]
mod scale_tests;
#[cfg(test)]
mod tests;

use node_cluster::{Tablet, load_profiles};

use self::homes::is_home;
use self::hot::Scope;
use self::planner::Planner;
use self::view::TableView;
use crate::alignment::misaligned_pairs;
use crate::plan::Plan;

pub use align::AlignmentPlan;
pub use heal::{Blocker, unhealed_replicas};
pub use load::BalancerInput;

/// The changes to begin now; none in a settled cluster. Transitions in flight count as done, and as streams.
#[must_use]
pub fn plan(input: &BalancerInput<'_>) -> Plan {
    let keyspaces = view::keyspace_views(input.state);
    let profiles = load_profiles(&input.state.system_cache);
    let (sizes, target_bytes) = (load::table_sizes(input), input.target_tablet_bytes);
    let tables = view::table_views(input.state, &keyspaces, &sizes, &profiles, target_bytes);
    let mut planner = Planner::new(*input, &tables);
    let is_enabled = !planner.topology.is_balancing_disabled;
    let follows_ring = |table: &TableView<'_>| is_enabled || table.keyspace.keyspace.uses_vnodes();

    heal::heal(&mut planner, &tables);
    // A tablet at home has all its replicas, on nodes that stay.
    let tablets = tables.iter().flat_map(TableView::tablets);
    let away =
        Vec::from_iter(tablets.filter(|view| {
            view.tablet.transition.is_none() && !is_home(view.replicas(), view.home())
        }));
    for rule in [replicas::rebuild, replicas::drain, replicas::reach_factor] {
        for &view in &away {
            if planner.can_begin() && planner.is_free(view) {
                rule(&mut planner, view);
            }
        }
    }

    for table in tables.iter().filter(|table| follows_ring(table)) {
        resize::cut_at_ring(&mut planner, table);
    }
    let means = spread::means(&planner);
    if is_enabled {
        for table in &tables {
            ranges::cut(&mut planner, table);
        }
        // Tablets that go home could keep the streams of a hot shard busy for hours.
        hot::relieve(&mut planner, &means, &tables, Scope::Recorded);
    }
    for &view in away.iter().filter(|view| follows_ring(view.table)) {
        // An ALTER KEYSPACE ends when its keyspace has no transitions, and should not wait for these.
        let keyspace = view.table.keyspace;
        let may_move = !keyspace.is_changing || keyspace.keyspace.uses_vnodes();
        if may_move && planner.can_begin() && planner.is_free(view) {
            spread::go_home(&mut planner, &means, view);
        }
    }
    if is_enabled {
        if !planner.is_settling {
            hot::relieve(&mut planner, &means, &tables, Scope::All);
            spread::relieve(&mut planner, &means, &tables);
        }
        for table in &tables {
            resize::split(&mut planner, table);
            resize::merge(&mut planner, table);
        }
        // Last, or it would part the neighbours that were brought together for a merge.
        spread::even_out_shards(&mut planner, &tables);
    }
    planner.finish()
}

/// A few moves between shards that give the replicas of tablets the same shard number, as far as
/// the balance allows. They come last, so ask only when [`plan`] has no actions for this input.
///
/// The work of a search is limited. `start` is 0, or the [`AlignmentPlan::next`] of an earlier one.
#[must_use]
pub fn plan_alignment(input: &BalancerInput<'_>, start: usize) -> AlignmentPlan {
    search_alignment(input, start, align::TRIES_MAX)
}

fn search_alignment(input: &BalancerInput<'_>, start: usize, tries_max: usize) -> AlignmentPlan {
    let (state, topology) = (input.state, &*input.state.topology);
    let is_aligned = |tablet: &Tablet| misaligned_pairs(topology, &tablet.replicas) == 0;
    let mut maps = state.user_tablets();
    // A truncation waits until the newest version of the topology is drained, and a move makes one.
    if topology.is_balancing_disabled
        || state.has_topology_work()
        || maps.all(|(_, map)| map.tablets().iter().all(is_aligned))
    {
        return AlignmentPlan::default();
    }
    let keyspaces = view::keyspace_views(state);
    let profiles = load_profiles(&state.system_cache);
    let (sizes, target_bytes) = (load::table_sizes(input), input.target_tablet_bytes);
    let tables = view::table_views(state, &keyspaces, &sizes, &profiles, target_bytes);
    let mut planner = Planner::new(*input, &tables);
    let next = align::align(&mut planner, &tables, start, tries_max);
    let actions = planner.finish().actions;
    AlignmentPlan { actions, next }
}
