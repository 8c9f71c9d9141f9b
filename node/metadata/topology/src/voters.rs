//! Selects the voters of group 0.

use std::collections::{BTreeMap, BTreeSet};

use node_raft::MemberId;

/// More voters make every change wait for more nodes, and survive what no cluster should have to.
const VOTERS_MAX: usize = 5;

/// A node that could vote.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) member: MemberId,
    pub(crate) data_center: String,
    pub(crate) rack: String,
    pub(crate) is_alive: bool,
    pub(crate) is_leader: bool,
    pub(crate) is_voter: bool,
}

/// The voters: an odd number, five at most, spread over data centers and racks.
///
/// With more than two data centers none has half of them, so the loss of one is survived. Live nodes come first; among equal
/// choices the current voters stay.
pub(crate) fn select_voters(candidates: &[Candidate]) -> BTreeSet<MemberId> {
    let most = candidates.len().min(VOTERS_MAX);
    let odd = [5, 3, 1].into_iter().filter(|count| *count <= most);
    let mut choices = odd.filter_map(|count| choose(candidates, count));
    let voters = choices.next().unwrap_or_default();
    assert!(
        candidates.is_empty() || (voters.len() % 2 == 1 && voters.len() <= most),
        "selected {} voters of {} candidates",
        voters.len(),
        candidates.len()
    );
    voters
}

/// Chooses so many; `None` if some data center would have too many.
fn choose(candidates: &[Candidate], count: usize) -> Option<BTreeSet<MemberId>> {
    let centers: BTreeSet<&str> = candidates
        .iter()
        .map(|one| one.data_center.as_str())
        .collect();
    let center_max = if centers.len() > 2 && count > 1 {
        (count - 1) / 2
    } else {
        count
    };
    let mut chosen = BTreeSet::new();
    let mut in_center: BTreeMap<&str, usize> = BTreeMap::new();
    let mut in_rack: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    while chosen.len() < count {
        let counts = |one: &Candidate| {
            let (center, rack) = (one.data_center.as_str(), one.rack.as_str());
            let center_count = in_center.get(center).copied().unwrap_or(0);
            let rack_count = in_rack.get(&(center, rack)).copied().unwrap_or(0);
            (center_count, rack_count)
        };
        let free = candidates.iter().filter(|one| {
            let (center_count, _) = counts(one);
            center_count < center_max && !chosen.contains(&one.member)
        });
        let next = free.min_by_key(|one| {
            let keeps = (!one.is_leader, !one.is_voter, one.member);
            (!one.is_alive, counts(one), keeps)
        })?;
        let (center, rack) = (next.data_center.as_str(), next.rack.as_str());
        chosen.insert(next.member);
        *in_center.entry(center).or_default() += 1;
        *in_rack.entry((center, rack)).or_default() += 1;
    }
    Some(chosen)
}

#[cfg(test)]
mod tests {
    use node_env::{Rng, SeededRng};

    use super::*;

    /// Nodes of these places, `dc/rack`; with `-` dead, with `*` voting, with `!` leading.
    fn nodes(places: &str) -> Vec<Candidate> {
        let places = places.split_whitespace().enumerate();
        let candidates = places.map(|(index, place)| {
            let (data_center, rack) = place.split_once('/').unwrap();
            Candidate {
                member: MemberId::new(index as u64 + 1).unwrap(),
                data_center: data_center.to_owned(),
                rack: rack.trim_end_matches(['-', '*', '!']).to_owned(),
                is_alive: !place.contains('-'),
                is_leader: place.contains('!'),
                is_voter: place.contains(['*', '!']),
            }
        });
        candidates.collect()
    }

    fn chosen(places: &str) -> Vec<u64> {
        select_voters(&nodes(places))
            .iter()
            .map(|one| one.get())
            .collect()
    }

    #[test]
    fn an_odd_number_of_nodes_votes() {
        assert!(chosen("").is_empty());
        assert_eq!(chosen("a/1!"), [1]);
        assert_eq!(chosen("a/1 a/1!"), [2]);
        assert_eq!(chosen("a/1! a/1 a/1"), [1, 2, 3]);
        assert_eq!(chosen("a/1 a/1! a/1* a/1*"), [2, 3, 4]);
        assert_eq!(chosen("a/1! a/1 a/1 a/1 a/1 a/1 a/1"), [1, 2, 3, 4, 5]);
    }

    #[test]
    fn voters_are_spread() {
        assert_eq!(chosen("a/1! a/1* a/1* a/2 a/3"), [1, 2, 3, 4, 5]);
        assert_eq!(chosen("a/1! a/1* a/1* a/2"), [1, 2, 4]);
        assert_eq!(chosen("a/1! a/1 a/1 b/1"), [1, 2, 4]);
        // Two of five in each of the larger ones, and none has half.
        assert_eq!(chosen("a/1! a/2 a/3 b/1 b/2 b/3 c/1"), [1, 2, 4, 5, 7]);
        // Five would give `a` three of them.
        assert_eq!(chosen("a/1! a/2 a/3 a/4 b/1 c/1"), [1, 5, 6]);
    }

    #[test]
    fn the_dead_are_replaced_if_somebody_can() {
        assert_eq!(chosen("a/1! a/1* a/1-*"), [1, 2, 3]);
        assert_eq!(chosen("a/1! a/1* a/1-* a/1"), [1, 2, 4]);
    }

    #[test]
    fn a_choice_is_made_once() {
        let mut rng = SeededRng::new(1);
        for _ in 0..3_000 {
            let count = 1 + rng.index(9);
            let mut all: Vec<Candidate> = (1..=count as u64)
                .map(|id| Candidate {
                    member: MemberId::new(id).unwrap(),
                    data_center: rng.below(4).to_string(),
                    rack: rng.below(3).to_string(),
                    is_alive: !rng.one_in(5),
                    is_leader: false,
                    is_voter: rng.one_in(2),
                })
                .collect();
            all[0].is_leader = true;
            all[0].is_alive = true;
            let first = select_voters(&all);
            assert!(first.len() % 2 == 1 && first.contains(&all[0].member));
            for one in &mut all {
                one.is_voter = first.contains(&one.member);
            }
            assert_eq!(select_voters(&all), first, "{all:?}");
        }
    }
}
