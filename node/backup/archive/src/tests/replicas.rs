//! The span of a table goes by its replicas.

use node_cluster::HexId;

use super::spans::{chain, index};
use super::{SECOND, base};
use crate::placement::{Group, Placement};
use crate::{Index, Losses, Scope, Span};

fn group(data_center: &str, hosts: &[u128]) -> Group {
    Group {
        data_center: data_center.to_owned(),
        hosts: hosts.iter().copied().map(HexId).collect(),
    }
}

/// Six nodes archive until 400 s, but those that are `down` only until 100 s.
fn with_down(placement: &Placement, down: &[u128]) -> Index {
    let chains = (0..6).map(|host: u128| chain(if down.contains(&host) { 100 } else { 400 }));
    let mut index = index(&Vec::from_iter(chains), 1);
    index.members[0].1.placement = Some(placement.clone());
    index
}

fn scope(keyspace: &str, table: u128) -> Scope {
    Scope {
        keyspaces: [keyspace.to_owned()].into(),
        tables: [HexId(table)].into(),
        ..Scope::default()
    }
}

fn end(index: &Index, scope: &Scope) -> i64 {
    let span = Span::of(std::slice::from_ref(index), &[base(40, 50)], scope);
    span.intervals.last().unwrap().until / SECOND
}

#[test]
fn a_rack_that_is_down_ends_no_span_but_nodes_of_two_racks_do() {
    let placement = Placement {
        groups: vec![
            group("a", &[0]),
            group("a", &[1, 2]),
            group("a", &[3, 4, 5]),
        ],
        keyspaces: [("ks".to_owned(), [vec![0, 1, 2]].into())].into(),
        ..Placement::default()
    };
    assert_eq!(
        end(&with_down(&placement, &[3, 4, 5]), &scope("ks", 9)),
        400
    );
    let (index, mut scope) = (with_down(&placement, &[2, 3]), scope("ks", 9));
    assert_eq!(end(&index, &scope), 100);
    scope.allows_missing_writes = true;
    assert_eq!(end(&index, &scope), 400);
}

#[test]
fn a_data_center_that_is_down_costs_only_its_own_local_quorum_writes() {
    let sets = [
        ("both", vec![0, 0, 1, 1]),
        ("east", vec![0, 0]),
        ("west", vec![1, 1, 1]),
    ];
    let placement = Placement {
        groups: vec![group("east", &[0, 1]), group("west", &[2, 3, 4, 5])],
        keyspaces: sets
            .map(|(name, set)| (name.to_owned(), [set].into()))
            .into(),
        ..Placement::default()
    };
    let index = with_down(&placement, &[2, 3, 4, 5]);
    let ends = ["both", "east", "west", "new"].map(|name| end(&index, &scope(name, 9)));
    assert_eq!(ends, [400, 400, 100, 100]);
    let losses = |name: &str| Losses::of(&index, &base(40, 50), 300 * SECOND, &scope(name, 9));
    assert!(losses("both").data_centers.iter().eq(["west"]));
    assert!(losses("east").data_centers.is_empty() && losses("east").lacks_majority);

    let last = |name: &str, earliest: i64| {
        let (bases, scope) = ([base(40, 50)], scope(name, 9));
        let span = Span::of(std::slice::from_ref(&index), &bases, &scope);
        span.last_with_local_quorum(&index, &bases, &scope, (earliest * SECOND, 300 * SECOND))
    };
    assert_eq!(last("east", 240), Some(300 * SECOND));
    assert_eq!(last("both", 240), None);
    let west = Span::of(
        std::slice::from_ref(&index),
        &[base(40, 50)],
        &scope("west", 9),
    );
    assert_eq!(
        last("both", 90),
        Some(west.intervals.last().unwrap().until - 1)
    );
}

#[test]
fn a_table_without_a_replica_holds_back_no_other_table_of_its_keyspace() {
    let placement = Placement {
        groups: Vec::from_iter((0..6).map(|host: u128| group("a", &[host]))),
        tables: [(HexId(8), [vec![0]].into()), (HexId(9), [vec![1]].into())].into(),
        ..Placement::default()
    };
    let index = with_down(&placement, &[1]);
    assert_eq!(
        [8, 9].map(|table| end(&index, &scope("ks", table))),
        [400, 100]
    );
    assert_eq!(end(&index, &Scope::default()), 100);
}
