//! The replicas of a tablet get the same shard number, as far as the balance allows.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, ShardId, TableId, Token, Uuid, WriteTime};
use node_cluster::{
    ClusterFeature, LoadProfile, Measure, RaftGroup, RangeLoad, RepairTimes, Tablet, TabletReplica,
};
use node_env::{Rng as _, SeededRng};
use system_tables::types::NodeRequest;

use super::align::NODE_MOVES_MAX;
use super::model::{GIB, HOT_REQUESTS, Model, host, table};
use super::{AlignmentPlan, search_alignment};
use crate::alignment::misaligned_pairs;
use crate::balance::balance_shards;
use crate::plan::{Action, Plan, TabletChange};
use crate::shard_spread::spread_over_shards;

/// Nodes with these shard counts in three racks, and a keyspace `k` with three replicas.
fn cluster(shards: &[u32]) -> Model {
    let mut model = Model::new("", 8);
    model.keyspace("k", "a=3", None);
    for count in shards {
        join(&mut model, *count);
    }
    model
}

fn join(model: &mut Model, shards: u32) {
    let number = u8::try_from(model.loads.len() + 1).unwrap();
    model.join(&format!("a/{}", number % 3));
    model.node(number).shards = shards;
}

fn all_tablets(model: &Model) -> impl Iterator<Item = &Tablet> {
    let maps = model.state.user_tablets();
    maps.flat_map(|(_, map)| map.tablets())
}

fn misaligned(model: &Model) -> usize {
    let pairs = |tablet: &Tablet| misaligned_pairs(&model.state.topology, &tablet.replicas);
    all_tablets(model).map(pairs).sum()
}

/// The percentage of the pairs of replicas that have the same shard number.
fn aligned_percent(model: &Model) -> usize {
    let (mut aligned, mut all) = (0, 0);
    for tablet in all_tablets(model) {
        for (index, one) in tablet.replicas.iter().enumerate() {
            for other in &tablet.replicas[..index] {
                aligned += usize::from(one.shard == other.shard);
                all += 1;
            }
        }
    }
    100 * aligned / all
}

/// Gives every replica a random shard, as if each node had chosen by itself.
fn scramble(model: &mut Model, id: TableId, rng: &mut SeededRng) {
    let topology = model.state.topology.clone();
    model.edit(id, |tablets| {
        for replica in tablets.iter_mut().flat_map(|tablet| &mut tablet.replicas) {
            let shard = rng.below(topology.nodes[&replica.host].shards.into());
            replica.shard = ShardId(u32::try_from(shard).unwrap());
        }
    });
}

fn store(model: &mut Model, key: (TableId, Measure), profile: &LoadProfile) {
    let rows = profile.rows(key, WriteTime(10)).into_mutations().unwrap();
    model.state.system_cache = model.state.system_cache.with(&rows).into();
}

/// The load that each shard of each node has by the profile of a table.
fn loads(model: &Model, id: TableId, profile: &LoadProfile) -> BTreeMap<HostId, Vec<u64>> {
    let nodes = model.state.topology.present();
    let mut loads =
        BTreeMap::from_iter(nodes.map(|(host, node)| (host, vec![0; node.shards as usize])));
    for (first, tablet) in model.map(id).ranges() {
        for replica in &tablet.replicas {
            let shards = loads.get_mut(&replica.host).unwrap();
            shards[replica.shard.index()] += profile.amount(first, tablet.last_token);
        }
    }
    loads
}

/// Settles and aligns until nothing is left to do. `check` sees the cluster before and after each
/// plan of alignment.
fn align_with<T>(model: &mut Model, observe: impl Fn(&Model) -> T, check: impl Fn(T, T)) {
    for _ in 0..2_000 {
        model.settle();
        let plan = model.plan_alignment();
        if plan.actions.is_empty() {
            return;
        }
        check_limits(&plan.actions);
        let (pairs, before) = (misaligned(model), observe(model));
        model.apply(&plan);
        assert!(misaligned(model) < pairs);
        check(before, observe(model));
    }
    panic!("aligning does not end: {:?}", model.plan_alignment());
}

fn align(model: &mut Model) {
    align_with(model, |_| (), |(), ()| {});
}

/// The old shards of the replicas that some actions move. They must all stay on their nodes.
fn sources(actions: &[Action]) -> Vec<TabletReplica> {
    Vec::from_iter(actions.iter().flat_map(|action| {
        let TabletChange::Reassign(change) = &action.change else {
            panic!("{action:?}")
        };
        let old = change.from.iter().copied();
        old.filter(move |one| !change.to.contains(one))
    }))
}

fn check_limits(actions: &[Action]) {
    let mut moves: BTreeMap<HostId, usize> = BTreeMap::new();
    for source in sources(actions) {
        *moves.entry(source.host).or_default() += 1;
    }
    assert!(
        moves.values().all(|count| *count <= NODE_MOVES_MAX),
        "{moves:?}"
    );
}

#[test]
fn new_tables_are_aligned_and_use_all_shards_of_a_large_cluster() {
    let places = (0..200).map(|number| format!("{}/{} ", ["a", "b"][number % 2], number % 3));
    let mut model = Model::new(&String::from_iter(places), 2);
    for node in model.topology().nodes.values_mut() {
        node.shards = 32;
    }
    model.keyspace("k", "a=3 b=3", None);
    for number in 0..40 {
        let id = model.table("k", &format!("t{number}"), 0);
        let tablets = model.map(id).tablets().iter();
        let numbers = BTreeSet::from_iter(tablets.map(|tablet| tablet.replicas[0].shard));
        assert!(numbers.len() >= 24, "{numbers:?}");
    }
    assert_eq!(aligned_percent(&model), 100);
    for number in 1..=200 {
        let counts = model.state.tablets.counts_on(host(number));
        let counts = Vec::from_iter(counts.map(|(_, count)| count));
        let limit = 4 + counts.iter().sum::<usize>() / 8;
        assert!(counts.iter().all(|count| *count <= limit), "{counts:?}");
    }
}

#[test]
fn a_new_table_is_aligned_where_one_shard_count_divides_the_other() {
    let mut model = cluster(&[8, 4, 8, 3, 8, 3, 4, 8]);
    let id = model.table("k", "t", 0);
    assert_eq!(misaligned(&model), 0);
    for (host, shards) in loads(&model, id, &even(GIB)) {
        let idle = shards.iter().filter(|bytes| **bytes == 0).count();
        assert!(idle <= 1, "{host}: {shards:?}");
    }
}

const fn even(base: u64) -> LoadProfile {
    LoadProfile {
        base,
        ranges: Vec::new(),
    }
}

fn four_hot_ranges() -> LoadProfile {
    let ranges = (1..=4_u64).map(|part| RangeLoad {
        first: Token::from_unsigned(part << 50),
        last: Token::from_unsigned(((part + 1) << 50) - 1),
        amount: 2 * HOT_REQUESTS,
    });
    LoadProfile {
        base: 0,
        ranges: ranges.collect(),
    }
}

#[test]
fn moves_between_nodes_keep_most_of_the_alignment_and_the_rest_follows() {
    let mut model = cluster(&[8; 6]);
    model.table("k", "t", 1_500 * GIB);
    let events: [fn(&mut Model); 5] = [
        |_| {},
        |model| (0..3).for_each(|_| join(model, 8)),
        |model| model.load(5).available_bytes /= 2,
        |model| model.node(1).request = Some(NodeRequest::Leave),
        |model| model.remove(3),
    ];
    for (number, event) in events.into_iter().enumerate() {
        event(&mut model);
        model.settle();
        // Independent choices would align an eighth.
        let moved = aligned_percent(&model);
        align(&mut model);
        let aligned = aligned_percent(&model);
        assert!(moved >= 50 && aligned >= 80, "{number}: {moved}, {aligned}");
    }
}

#[test]
fn a_new_replica_takes_the_number_of_the_others() {
    for bytes in [0, 64 * GIB] {
        let mut model = cluster(&[4]);
        let id = model.table("k", "t", bytes);
        model.edit(id, |tablets| {
            for (tablet, shard) in tablets.iter_mut().zip([3, 3, 1, 1, 0, 0, 2, 2].repeat(2)) {
                tablet.replicas[0].shard = ShardId(shard);
            }
        });
        join(&mut model, 4);
        join(&mut model, 4);
        model.settle();
        assert_eq!(aligned_percent(&model), 100, "{bytes}");
    }
}

#[test]
fn all_replicas_of_a_tablet_leave_a_full_or_hot_shard_together() {
    let numbers = |model: &Model| {
        BTreeSet::from_iter(all_tablets(model).map(|tablet| tablet.replicas[0].shard)).len()
    };
    let mut model = cluster(&[4; 3]);
    let id = model.table("k", "t", 64 * GIB);
    model.edit(id, |tablets| {
        for replica in tablets.iter_mut().flat_map(|tablet| &mut tablet.replicas) {
            replica.shard = ShardId(0);
        }
    });
    model.settle();
    assert_eq!((numbers(&model), aligned_percent(&model)), (4, 100));

    let mut model = cluster(&[4; 3]);
    let id = model.table("k", "t", 0);
    let profile = four_hot_ranges();
    store(&mut model, (id, Measure::Requests), &profile);
    model.settle();
    assert_eq!(loads(&model, id, &profile)[&host(1)], [2 * HOT_REQUESTS; 4]);
    assert_eq!(aligned_percent(&model), 100);
}

#[test]
fn a_cluster_with_independent_shards_converges_unless_balancing_is_off() {
    for bytes in [0, 1_500 * GIB] {
        let mut model = cluster(&[8; 6]);
        let id = model.table("k", "t", bytes);
        model.put_table(table("k", "t", &[("min_tablet_count", "256")]));
        model.settle();
        scramble(&mut model, id, &mut SeededRng::new(1));
        model.settle();
        assert!(aligned_percent(&model) < 50);

        model.topology().is_balancing_disabled = true;
        assert_eq!(model.plan_alignment().actions, []);
        model.topology().is_balancing_disabled = false;
        model.down.insert(host(1));
        let moved = sources(&model.plan_alignment().actions);
        assert!(!moved.is_empty() && moved.iter().all(|one| one.host != host(1)));
        model.down.clear();

        align(&mut model);
        let aligned = aligned_percent(&model);
        assert!(aligned >= 80, "{bytes}: {aligned}");
    }
}

#[test]
fn a_search_stops_at_its_work_limit_and_later_ones_reach_the_other_tablets() {
    let mut model = cluster(&[8; 6]);
    let id = model.table("k", "t", 0);
    scramble(&mut model, id, &mut SeededRng::new(1));
    // The first tablet of each search uses up this limit.
    let search = |model: &Model, start| search_alignment(&model.input(), start, 1);
    assert_eq!(search(&model, 0).next, Some(1));
    while !model.plan_alignment().actions.is_empty() {
        let mut start = 0;
        let actions = loop {
            let AlignmentPlan { actions, next } = search(&model, start);
            assert!(next.is_none_or(|next| next == start + 1));
            if !actions.is_empty() {
                break actions;
            }
            start = next.expect("limited searches have missed a move");
        };
        // Each of the three replicas may have a partner.
        assert!(actions.len() <= 1 + 3);
        model.apply(&Plan {
            actions,
            ..Plan::default()
        });
    }
}

/// Three nodes, and a strongly consistent table whose replicas are all on shard 0.
fn strong_cluster(keyspace_factors: &str, bytes: u64) -> (Model, TableId) {
    let mut model = cluster(&[4; 3]);
    let feature = ClusterFeature::StrongTabletBalancing.name().to_owned();
    model.topology().features.insert(feature);
    model.keyspace("strong", keyspace_factors, None);
    let id = model.table("strong", "t", bytes);
    model.edit(id, |tablets| {
        for tablet in tablets {
            let hosts = tablet.replicas.iter().map(|one| one.host);
            let group = RaftGroup::founded(Uuid::nil(), Token::MIN, hosts);
            tablet.raft_group = Some(group.into());
            for replica in &mut tablet.replicas {
                replica.shard = ShardId(0);
            }
        }
    });
    (model, id)
}

fn check_single_moves(actions: &[Action]) {
    assert!(!actions.is_empty());
    for action in actions {
        assert_eq!(sources(std::slice::from_ref(action)).len(), 1, "{action:?}");
    }
}

#[test]
fn no_replica_of_a_raft_group_follows_one_that_leaves_a_full_shard() {
    let mut actions = strong_cluster("a=3", 64 * GIB).0.plan().actions;
    actions.retain(|action| matches!(action.change, TabletChange::Reassign(_)));
    check_single_moves(&actions);
}

/// Settles the cluster, and returns the moves between shards that this took.
fn settle_shards(model: &mut Model) -> Vec<Action> {
    let mut actions = model.settle();
    actions.retain(|action| matches!(action.change, TabletChange::Reassign(_)));
    actions
}

#[test]
fn a_member_of_a_raft_group_stays_on_a_full_or_hot_shard_while_another_is_down() {
    let (full, _) = strong_cluster("a=3", 64 * GIB);
    let (mut hot, id) = strong_cluster("a=3", 0);
    store(&mut hot, (id, Measure::Requests), &four_hot_ranges());
    for mut model in [full, hot] {
        model.down.insert(host(1));
        assert_eq!(settle_shards(&mut model), []);
        model.down.clear();
        check_single_moves(&settle_shards(&mut model));
    }
}

#[test]
fn raft_groups_of_any_size_come_together_for_a_merge_one_member_at_a_time() {
    for factors in ["a=1", "a=2", "a=3"] {
        let (mut model, id) = strong_cluster(factors, 0);
        model.put_table(table("strong", "t", &[("min_tablet_count", "256")]));
        model.settle();
        assert!(model.map(id).tablets().len() >= 256);
        model.put_table(table("strong", "t", &[]));
        model.edit(id, |tablets| {
            for (tablet, shard) in tablets.iter_mut().zip((0..4).cycle()) {
                for replica in &mut tablet.replicas {
                    replica.shard = ShardId(shard);
                }
            }
        });
        check_single_moves(&settle_shards(&mut model));
        assert!(model.map(id).tablets().len() <= 128, "{factors}");
    }
}

#[test]
fn alignment_leaves_a_raft_group_its_majority() {
    let (mut model, id) = strong_cluster("a=2", 0);
    scramble(&mut model, id, &mut SeededRng::new(1));
    assert_eq!(model.plan_alignment().actions, []);

    let (mut model, id) = strong_cluster("a=3", 0);
    scramble(&mut model, id, &mut SeededRng::new(1));
    model.down.insert(host(1));
    assert_eq!(model.plan_alignment().actions, []);
    model.down.clear();

    let (pairs, mut plan) = (misaligned(&model), model.plan_alignment());
    while !plan.actions.is_empty() {
        check_single_moves(&plan.actions);
        model.apply(&plan);
        plan = model.plan_alignment();
    }
    assert!(misaligned(&model) < pairs);
}

#[test]
fn alignment_rests_while_a_truncation_waits_for_its_barrier() {
    let mut model = cluster(&[8; 6]);
    let id = model.table("k", "t", 0);
    scramble(&mut model, id, &mut SeededRng::new(1));
    assert!(!model.plan_alignment().actions.is_empty());
    model.topology().requests.insert(Uuid::nil());
    assert_eq!(model.plan_alignment().actions, []);
}

#[test]
fn a_node_that_starts_with_another_shard_count_follows_the_others() {
    for is_large_cluster in [false, true] {
        let mut model = cluster(&[4; 3]);
        let id = model.table("k", "t", 0);
        model.edit(id, |tablets| {
            for (tablet, shard) in tablets.iter_mut().zip([2, 0, 3, 1].repeat(4)) {
                for replica in &mut tablet.replicas {
                    replica.shard = ShardId(shard);
                }
            }
        });
        for number in 1..=3 {
            model.node(number).shards = 8;
            let restarted = |model: &Model| {
                let (state, map) = (&model.state, model.map(id));
                if !is_large_cluster {
                    return balance_shards(&state.topology, map, host(number), 8);
                }
                let node = (host(number), 8);
                let moved = spread_over_shards(&state.topology, &state.tablets, node, |_, _| true);
                let rows = Vec::from_iter(
                    moved
                        .into_iter()
                        .map(|(_, one)| (one, RepairTimes::default())),
                );
                (!rows.is_empty()).then(|| map.with_rows(&[], rows).unwrap())
            };
            let map = restarted(&model).unwrap();
            model.state.tablets.set(id, Some(map), host(1));
            assert_eq!(restarted(&model), None);
            assert_eq!(misaligned(&model), 0, "node {number}");
            let counts = model.state.tablets.counts_on(host(number));
            assert_eq!(Vec::from_iter(counts.map(|(_, count)| count)), [2; 8]);
        }
    }
}

/// A base, and up to four ranges or single partitions with up to `amount_max` each.
fn skewed(base: u64, amount_max: u64, rng: &mut SeededRng) -> LoadProfile {
    let ranges = (0..rng.below(5)).map(|quarter| {
        let first = (quarter << 62) + rng.between(1, 1 << 61);
        RangeLoad {
            first: Token::from_unsigned(first),
            last: Token::from_unsigned(first + (rng.below(2) << 58)),
            amount: rng.between(1, amount_max),
        }
    });
    LoadProfile {
        base,
        ranges: ranges.collect(),
    }
}

/// No node's fullest shard has become fuller, unless it is within `limit` of its loads.
fn check_peaks(
    before: &BTreeMap<HostId, Vec<u64>>,
    after: &BTreeMap<HostId, Vec<u64>>,
    limit: impl Fn(&[u64]) -> u64,
) {
    for (old, new) in before.values().zip(after.values()) {
        let allowed = limit(old).max(*old.iter().max().unwrap());
        assert!(new.iter().all(|load| *load <= allowed), "{old:?} {new:?}");
    }
}

#[test]
fn every_cluster_comes_to_rest_and_alignment_keeps_to_the_tolerance() {
    for seed in 0..24 {
        println!("seed {seed}");
        let mut rng = SeededRng::new(seed);
        let choices = [[4, 4, 4, 4], [2, 4, 8, 8], [1, 3, 4, 6]][rng.index(3)];
        let nodes = 0..rng.between(3, 8);
        let mut model = cluster(&Vec::from_iter(
            nodes.map(|_| choices[rng.index(choices.len())]),
        ));
        let (small, large) = (model.table("k", "small", 0), model.table("k", "large", GIB));
        let sizes = skewed(rng.between(10, 400) * GIB, 30 * GIB, &mut rng);
        let rates = skewed(rng.between(1, 20_000), 5 * HOT_REQUESTS, &mut rng);
        store(&mut model, (large, Measure::Bytes), &sizes);
        store(&mut model, (large, Measure::Requests), &rates);
        for _ in 0..2 {
            model.settle();
            scramble(&mut model, small, &mut rng);
            scramble(&mut model, large, &mut rng);
            align_with(
                &mut model,
                |model| [&sizes, &rates].map(|profile| loads(model, large, profile)),
                |[old_bytes, old_rates], [bytes, requests]| {
                    check_peaks(&old_bytes, &bytes, |own| {
                        own.iter().sum::<u64>() * 105 / 100 / own.len() as u64 + 1
                    });
                    let all = Vec::from_iter(requests.values().flatten().copied());
                    let mean = all.iter().sum::<u64>() / all.len() as u64;
                    check_peaks(&old_rates, &requests, |_| {
                        (HOT_REQUESTS * 9 / 10).max(mean * 115 / 100)
                    });
                },
            );
            assert_eq!(model.plan().actions, []);
            join(&mut model, choices[rng.index(choices.len())]);
        }
    }
}
