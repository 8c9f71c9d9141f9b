//! Giving the ranges of load profiles tablets of their own, and keeping them from merges.

use cql_types::Token;
use node_cluster::{LoadProfile, Measure};

use super::planner::Planner;
use super::resize::can_split;
use super::view::{TableView, TabletView};
use crate::plan::TabletChange;
use crate::tablet_load::notes::describe;

/// Splits the tablets that cross the border of a range.
pub(super) fn cut(planner: &mut Planner<'_>, table: &TableView<'_>) {
    for (measure, profile) in [
        (Measure::Requests, table.rates),
        (Measure::Bytes, table.sizes),
    ] {
        let Some(profile) = profile.filter(|profile| !profile.ranges.is_empty()) else {
            continue;
        };
        let (mut tokens, mut first_reason) = (Vec::new(), None);
        for view in table.tablets() {
            let cuts = profile.cuts(view.first, view.last());
            if !cuts.is_empty() && can_split(planner, view) {
                planner.claim(view);
                first_reason.get_or_insert_with(|| reason(measure, profile, view));
                let room = planner.tokens_left() - tokens.len();
                tokens.extend(cuts.into_iter().take(room));
            }
        }
        // A command resizes a table once.
        if let Some(reason) = first_reason {
            return planner.resize(table, TabletChange::Split, tokens, &reason);
        }
    }
}

fn reason(measure: Measure, profile: &LoadProfile, view: TabletView<'_>) -> String {
    let ranges = profile.overlapping(view.first, view.last()).iter();
    let partitions = ranges.filter(|range| range.is_partition());
    if let Some(amount) = partitions.map(|range| range.amount).max() {
        let amount = describe(measure, amount);
        return format!("one partition has {amount}, and gets a tablet of its own");
    }
    let amount = describe(measure, profile.amount(view.first, view.last()));
    match measure {
        Measure::Requests => format!("the tablet is hot with {amount}"),
        Measure::Bytes => format!("the tablet has {amount}, because partitions are uneven"),
    }
}

/// Whether the load lets `right` join the tablets from `first` to `left`: they cross no border of a
/// range, are far from hot together, and each fits on the shards of the other.
pub(super) fn may_merge(
    planner: &Planner<'_>,
    first: Token,
    left: TabletView<'_>,
    right: TabletView<'_>,
) -> bool {
    let (table, last) = (left.table, right.last());
    let fits_beside = |moved: TabletView<'_>, kept: TabletView<'_>| {
        let mut shards = kept.replicas().iter();
        shards.all(|to| moved.replicas().contains(to) || planner.rates.fits(moved, *to))
    };
    let mut profiles = table.rates.into_iter().chain(table.sizes);
    profiles.all(|profile| profile.cuts(first, last).is_empty())
        && table.rates.is_none_or(|rates| {
            rates.amount(first, last) <= planner.input.hot_requests / 2
                && fits_beside(left, right)
                && fits_beside(right, left)
        })
}
