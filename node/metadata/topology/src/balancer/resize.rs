//! Splitting tablets at the ring, by options and by size, and merging them again. None of it moves data.

use cql_types::{Token, length_usize};
use node_env::injected_bug;

use super::counts::even_cuts;
use super::homes::{cuts_within, has_replica};
use super::planner::Planner;
use super::ranges::may_merge;
use super::view::{TableView, TabletView};
use crate::plan::TabletChange;
use crate::tablet_merge::can_merge;

/// The most parts into which its size splits a tablet at once.
const PARTS_MAX: u64 = 64;

/// A Raft group without its majority cannot apply a split, so the new tablets would have no groups.
pub(super) fn can_split(planner: &Planner<'_>, view: TabletView<'_>) -> bool {
    let is_absent = |host| !planner.topology.is_up(host, planner.input.down);
    planner.is_free(view)
        && (!view.tablet.lacks_majority(is_absent)
            || injected_bug!(planner.input.state.local.bugs, RecoverChildOnAnySurvivor))
}

/// A merge of Raft groups needs all their members, and would only pause the writes of the others.
fn can_freeze(planner: &Planner<'_>, view: TabletView<'_>) -> bool {
    let mut hosts = view.tablet.replicas.iter().map(|replica| replica.host);
    view.tablet.raft_group.is_none()
        || hosts.all(|host| planner.topology.is_up(host, planner.input.down))
            && can_merge(planner.input.state, view.table.table.id, view.tablet)
}

/// Splits the tablets within which the home changes. They move only afterwards.
pub(super) fn cut_at_ring(planner: &mut Planner<'_>, table: &TableView<'_>) {
    let (cuts, uses_vnodes) = (table.cuts(), table.keyspace.keyspace.uses_vnodes());
    if cuts.is_empty() || (cuts.len() > table.counts.cuts_max && !uses_vnodes) {
        return;
    }
    let mut tokens = Vec::new();
    for view in table.tablets() {
        let within = cuts_within(cuts, view.first, view.last());
        let fits = uses_vnodes || planner.tablet_count + within.len() <= table.counts.cluster_max();
        if !within.is_empty() && fits && can_split(planner, view) {
            planner.claim(view);
            planner.tablet_count += within.len();
            planner.is_settling |= !table.is_small;
            tokens.extend(within.iter().take(planner.tokens_left() - tokens.len()));
        }
    }
    planner.resize(
        table,
        TabletChange::Split,
        tokens,
        "the ring has a token within the tablet",
    );
}

/// Splits a table to its minimum count, and tablets above twice the target size.
pub(super) fn split(planner: &mut Planner<'_>, table: &TableView<'_>) {
    let (counts, target) = (table.counts, planner.input.target_tablet_bytes.max(1));
    // `initial` concerns new tables only, and the default matters once there is load to spread.
    let count = if table.is_small || counts.initial.is_some() {
        counts.granted(table.table, target)
    } else {
        counts.minimum(table.table, target)
    };
    if count > 1 {
        let mut tokens = Vec::new();
        for view in table.tablets() {
            let mut cuts = even_cuts(count, view.first, view.last()).peekable();
            if cuts.peek().is_some() && can_split(planner, view) {
                planner.claim(view);
                tokens.extend(cuts.take(planner.tokens_left() - tokens.len()));
            }
        }
        if !tokens.is_empty() {
            // Sizes are looked at once the count is known.
            let reason = format!("the table is to have at least {count} tablets");
            return planner.resize(table, TabletChange::Split, tokens, &reason);
        }
    }
    let size_max = target.saturating_mul(2);
    let room = (counts.max as usize).saturating_sub(table.map.tablets().len());
    let room = room.min(planner.tokens_left());
    let mut tokens = Vec::new();
    // Equal parts of its tokens would not divide the bytes of a tablet whose partitions are uneven.
    // But they are all that is left once its profile is full, unless it has too few tokens.
    let is_even = |view: &TabletView<'_>| {
        let is_wide = view.last().unsigned() - view.first.unsigned() >= PARTS_MAX * PARTS_MAX;
        !view.is_recorded(table.sizes) || (table.has_full_sizes && is_wide)
    };
    let large = table.tablets().filter(|view| view.bytes > size_max);
    for view in large.filter(is_even) {
        let parts = view
            .bytes
            .div_ceil(size_max)
            .min(PARTS_MAX)
            .next_power_of_two();
        if tokens.len() + length_usize(parts - 1) <= room && can_split(planner, view) {
            planner.claim(view);
            let step = (view.last().unsigned() - view.first.unsigned()) / parts + 1;
            tokens.extend(
                (1..parts)
                    .map(|part| Token::from_unsigned(view.first.unsigned() + part * step - 1)),
            );
        }
    }
    planner.resize(
        table,
        TabletChange::Split,
        tokens,
        "the tablet is above twice the target size",
    );
}

/// Merges neighbours that are under half the target size on average, unless the ring or the minimum count divides them.
pub(super) fn merge(planner: &mut Planner<'_>, table: &TableView<'_>) {
    let (counts, target) = (table.counts, planner.input.target_tablet_bytes.max(1));
    let (count, minimum) = (
        table.map.tablets().len(),
        counts.minimum(table.table, target),
    );
    let room = count
        .saturating_sub(minimum as usize)
        .min(planner.tokens_left());
    if room == 0 {
        return;
    }
    // Whether `right` may join the tablets from `first` to `left`, if their shards agree.
    let may_join =
        |planner: &Planner<'_>, first: Token, left: TabletView<'_>, right: TabletView<'_>| {
            let (these, those) = (left.replicas(), right.replicas());
            even_cuts(minimum, left.last(), right.first).next().is_none()
            && cuts_within(table.kept_cuts(), first, right.last()).is_empty()
            && table.bytes_of(first, right.last()) < target
            && may_merge(planner, first, left, right)
            && these.len() == those.len()
            && these.iter().all(|one| has_replica(those, one.host))
            // A new leader has no reports yet, and would take every table for empty.
            && these.iter().any(|one| planner.input.loads.contains_key(&one.host))
            && planner.is_free(left)
            && planner.is_free(right)
            && can_freeze(planner, left)
            && can_freeze(planner, right)
        };
    let pairs = || table.tablets().zip(table.tablets().skip(1));
    let (mut joined, mut run) = (Vec::new(), None);
    for (left, right) in pairs() {
        let first = run.take().unwrap_or(left.first);
        if joined.len() < room
            && may_join(planner, first, left, right)
            && left
                .replicas()
                .iter()
                .all(|one| right.replicas().contains(one))
        {
            joined.push((left, right));
            run = Some(first);
        }
    }
    if !joined.is_empty() {
        let tokens = joined.iter().map(|(left, _)| left.last()).collect();
        for (left, right) in joined {
            planner.claim(left);
            planner.claim(right);
        }
        return planner.resize(
            table,
            TabletChange::Merge,
            tokens,
            "the tablets are under half the target size",
        );
    }
    // Neighbours on different shards would pile up with every join and leave. An operator may have put them there, so they
    // are brought together only when the table has twice the tablets that it needs.
    let by_size = length_usize((table.bytes / target).min(count as u64));
    let needed = minimum.max(counts.default) as usize + table.cuts().len() + by_size;
    let mut surplus = count.saturating_sub(2 * needed);
    for (left, right) in pairs() {
        if surplus == 0 || !planner.can_act() {
            break;
        }
        // A Raft group needs a plan for each member. Each plan claims the pair, so rule 7 leaves it.
        if may_join(planner, left.first, left, right) && planner.can_reassign(left) {
            let width = |view: TabletView<'_>| view.last().unsigned() - view.first.unsigned();
            let (moved, kept) = if width(left) < width(right) {
                (left, right)
            } else {
                (right, left)
            };
            let shards = moved
                .replicas()
                .iter()
                .filter_map(|one| kept.replicas().iter().find(|other| other.host == one.host));
            planner.claim(kept);
            planner.reassign(
                moved,
                shards.copied().collect(),
                "it is to be merged with its neighbour",
            );
            surplus -= 1;
        }
    }
}
