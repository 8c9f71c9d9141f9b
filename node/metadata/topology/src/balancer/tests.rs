//! Golden plans, and what holds for all plans under churn.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;

use cql_schema::{Replication, Tablets};
use cql_types::{HostId, ShardId, TableId, Token};
use node_cluster::{NodeLoad, Ring, TabletReplica};
use node_env::{Rng, SeededRng};
use system_tables::types::NodeRequest;

use super::load::range_bytes;
use super::model::{GIB, Model, VNODES, host, hosts, table};
use crate::plan::{Action, Plan, TabletChange};
use crate::removal::missing_replicas;

/// Nodes with one token each, evenly spaced, and a table `k.t` with few tablets.
fn tiny(places: &str, factors: &str, bytes: u64) -> (Model, TableId) {
    let mut model = Model::new(places, 1);
    let count = u8::try_from(model.loads.len()).unwrap();
    for number in 1..=count {
        let position = (u128::from(number) << 64) / u128::from(count) - 1;
        model.node(number).tokens = vec![Token::from_unsigned(position.try_into().unwrap())];
    }
    model.keyspace(
        "k",
        factors,
        Some(Tablets {
            enabled: true,
            initial: Some(2),
        }),
    );
    let id = model.table("k", "t", bytes);
    (model, id)
}

fn text_of(plan: &Plan) -> String {
    let token =
        |token: &Token| format!("{:.0}%", token.unsigned() as f64 / u64::MAX as f64 * 100.0);
    let tokens = |tokens: &[Token]| Vec::from_iter(tokens.iter().map(token)).join(" ");
    let replicas = |replicas: &[TabletReplica]| {
        Vec::from_iter(
            replicas
                .iter()
                .map(|one| format!("{}:{}", one.host.0.as_u64_pair().0, one.shard.0)),
        )
        .join(" ")
    };
    let mut text = String::new();
    for action in &plan.actions {
        let change = match &action.change {
            TabletChange::Transition(change) | TabletChange::Reassign(change) => {
                let kind = if matches!(action.change, TabletChange::Reassign(_)) {
                    "reassign"
                } else {
                    "move"
                };
                format!(
                    "{kind} {} [{}] to [{}]",
                    token(&change.last_token),
                    replicas(&change.from),
                    replicas(&change.to)
                )
            }
            TabletChange::Split(at) => format!("split at {}", tokens(at)),
            TabletChange::Merge(at) => format!("merge at {}", tokens(at)),
        };
        writeln!(text, "  {change}: {}", action.reason).unwrap();
    }
    for line in &plan.waiting {
        writeln!(text, "  waiting: {line}").unwrap();
    }
    for (host, reason) in &plan.undrainable {
        writeln!(text, "  undrainable {}: {reason}", host.0.as_u64_pair().0).unwrap();
    }
    text
}

/// Writes down all plans until there is nothing to do.
fn record(out: &mut String, title: &str, model: &mut Model) {
    writeln!(out, "\n# {title}").unwrap();
    for round in 1..20 {
        let plan = model.plan();
        if plan != Plan::default() {
            write!(out, "plan {round}\n{}", text_of(&plan)).unwrap();
        }
        if plan.actions.is_empty() {
            return;
        }
        model.apply(&plan);
        model.finish(|| true);
    }
    panic!("{out}");
}

fn record_nodes(out: &mut String) {
    let (mut model, _) = tiny("a/1", "a=3", 0);
    record(out, "a node alone with factor 3", &mut model);
    model.join("a/1");
    model.join("a/1");
    model.topology().is_balancing_disabled = true;
    record(out, "two nodes join while balancing is off", &mut model);
    model.node(1).request = Some(NodeRequest::Leave);
    record(out, "node 1 leaves, and no node is free", &mut model);
    model.node(1).is_forced = true;
    record(out, "forced", &mut model);

    let (mut model, _) = tiny("a/1 a/2 a/1 a/2", "a=2", 0);
    model.node(1).request = Some(NodeRequest::Leave);
    model.down.insert(host(3));
    record(
        out,
        "node 1 leaves, and the other node of its rack is down",
        &mut model,
    );
    model.down.clear();
    model.load(3).available_bytes = NodeLoad::RESERVE_BYTES - 1;
    record(out, "that node is up, and full", &mut model);
    model.load(3).available_bytes = GIB;
    record(out, "it has space", &mut model);

    let (mut model, _) = tiny("a/1 a/1 a/1", "3", 0);
    model.node(3).is_excluded = true;
    record(out, "node 3 is being replaced", &mut model);
    model.remove(3);
    model.join("a/1");
    model.down.insert(host(4));
    record(out, "its replacement is down", &mut model);
    model.down.clear();
    record(out, "its replacement is up", &mut model);
    model.remove(4);
    record(out, "that is removed, and no node is free", &mut model);

    let (mut model, _) = tiny("a/1 a/1 b/1", "a=1", 0);
    model.remove(2);
    record(out, "the only replica is lost", &mut model);
    (model.node(1).request, model.node(1).is_forced) = (Some(NodeRequest::Leave), true);
    record(
        out,
        "the last node of the data center is forced to leave",
        &mut model,
    );
}

fn record_tables(out: &mut String) {
    let (mut model, _) = tiny("a/1 a/1 b/1 b/1", "a=2", 0);
    model.alter("k", "b=1");
    record(out, "a keyspace moves to another data center", &mut model);

    let (mut model, _) = tiny("a/1 a/1 a/2 a/2", "2", 0);
    model.topology().is_balancing_disabled = true;
    model.alter("k", "a=2");
    record(
        out,
        "SimpleStrategy becomes NetworkTopologyStrategy while balancing is off",
        &mut model,
    );

    let (mut model, _) = tiny("a/1 a/1", "1", 0);
    model.join("a/1");
    record(out, "a node joins", &mut model);

    let (mut model, id) = tiny("a/1", "1", 21 * GIB);
    record(out, "a table grows", &mut model);
    model.report(id, 11 * GIB);
    record(out, "it shrinks a little", &mut model);
    model.report(id, 9 * GIB);
    record(out, "it shrinks more", &mut model);
    model.put_table(table("k", "t", &[("min_tablet_count", "5")]));
    record(out, "it asks for five tablets", &mut model);
    model.edit(id, |tablets| {
        tablets
            .iter_mut()
            .for_each(|tablet| tablet.replicas[0].shard = ShardId(0))
    });
    record(out, "all are on one shard", &mut model);
    model.report(id, 1 << 20);
    model.edit(id, |tablets| {
        tablets
            .iter_mut()
            .for_each(|tablet| tablet.replicas[0].shard = ShardId(0))
    });
    record(out, "the same with a small table", &mut model);

    let (mut model, _) = tiny("a/1 a/1", "1", 64 * GIB);
    model.settle();
    model.load(1).available_bytes /= 3;
    record(out, "node 1 has a third of the disk", &mut model);
    model.load(1).available_bytes *= 3;
    model.load(1).available_bytes += 1;
    record(out, "it gets a larger one", &mut model);
}

#[test]
fn plans() {
    let mut out = "# Tablets are named by their last token, in percent of the ring, and replicas as node:shard.\n".to_owned();
    record_nodes(&mut out);
    record_tables(&mut out);
    let mut mint = goldenfile::Mint::new(concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts"));
    mint.new_goldenfile("plans")
        .unwrap()
        .write_all(out.as_bytes())
        .unwrap();
}

fn transitions(actions: &[Action]) -> usize {
    actions
        .iter()
        .filter(|action| matches!(action.change, TabletChange::Transition(_)))
        .count()
}

/// The largest utilisation over the mean, by one table.
fn imbalance(model: &Model, id: TableId) -> f64 {
    let mut bytes: BTreeMap<HostId, f64> = BTreeMap::new();
    for (first, tablet) in model.map(id).ranges() {
        for replica in &tablet.replicas {
            *bytes.entry(replica.host).or_default() +=
                range_bytes(GIB, first, tablet.last_token) as f64;
        }
    }
    let capacity = |host: &HostId| model.loads[host].capacity_bytes() as f64;
    let mean = bytes.values().sum::<f64>() / model.loads.keys().map(capacity).sum::<f64>();
    bytes
        .iter()
        .map(|(host, bytes)| bytes / capacity(host) / mean)
        .fold(0.0, f64::max)
}

#[test]
fn a_new_node_gets_its_share_and_nothing_else_moves() {
    let mut model = Model::new("a/1 a/1 a/1", 16);
    model.keyspace("k", "a=3", None);
    let id = model.table("k", "t", GIB);
    for number in 4..=6 {
        model.join("a/1");
        for action in model.settle() {
            if let TabletChange::Transition(change) = &action.change {
                assert_eq!(
                    &hosts(&change.to) - &hosts(&change.from),
                    [host(number)].into(),
                    "{action:?}"
                );
            }
        }
        assert!(
            model.is_at_home(model.map(id), &Replication::Simple { rf: 3 }),
            "{number} nodes"
        );
        assert!(imbalance(&model, id) <= 1.05, "{number} nodes");
    }
}

#[test]
fn nodes_with_small_disks_are_relieved_and_noise_moves_nothing_back() {
    let mut model = Model::new("a/1 a/1 a/1 a/1 a/1", 8);
    model.keyspace("k", "a=2", None);
    let id = model.table("k", "t", 100 * GIB);
    model.load(2).available_bytes /= 2;
    assert!(transitions(&model.settle()) > 0);
    assert!(imbalance(&model, id) <= 1.10);
    let mut rng = SeededRng::new(1);
    let mut moves = 0;
    for _ in 0..20 {
        model.report(id, rng.between(90, 110) * GIB);
        model.load(2).available_bytes = rng.between(507, 517) * GIB;
        moves += transitions(&model.settle());
    }
    assert!(moves <= 1, "{moves}");
}

#[test]
fn streams_are_limited_for_each_shard_and_in_all() {
    for (tables, bytes, nodes, expected) in [(1, 10 * GIB, 1, 4), (40, 0, 1, 128), (40, 0, 8, 256)]
    {
        let mut model = Model::new(&"a/1 ".repeat(nodes), 2);
        model.keyspace("k", "1", None);
        for number in 0..tables {
            model.table("k", &format!("t{number}"), bytes);
        }
        model.join("a/1");
        model.alter("k", "2");
        let plan = model.plan();
        assert_eq!(transitions(&plan.actions), expected);
        model.apply(&plan);
        assert_eq!(
            transitions(&model.plan().actions),
            0,
            "those in flight count"
        );
    }
}

#[test]
fn what_is_on_its_way_counts_against_the_disk() {
    let mut model = Model::new("a/1", 2);
    model.keyspace("k", "2", None);
    model.table("k", "t", 16 * GIB);
    model.join("a/1");
    model.load(2).available_bytes = NodeLoad::RESERVE_BYTES + 2 * GIB;
    let plan = model.plan();
    assert_eq!(transitions(&plan.actions), 2);
    model.apply(&plan);
    let plan = model.plan();
    assert_eq!(
        (plan.actions, plan.waiting),
        (
            vec![],
            vec!["14 tablets wait for disk space (10.0.0.2)".to_owned()]
        )
    );
    assert_eq!(missing_replicas(&model.state), 16);
}

#[test]
fn absurd_or_missing_reports_resize_nothing() {
    let (mut model, id) = tiny("a/1 a/1 a/1", "3", 64 * GIB);
    model.settle();
    model.load(1).table_bytes.insert(id, u64::MAX);
    model.load(2).table_bytes.insert(id, 1 << 50);
    assert_eq!(model.plan(), Plan::default());
    model.loads.clear();
    assert_eq!(model.plan(), Plan::default());
}

#[test]
fn a_table_is_split_no_further_than_the_limit() {
    let (mut model, id) = tiny("a/1", "1", 0);
    model.put_table(table("k", "t", &[("min_tablet_count", "1000000000")]));
    model.settle();
    assert_eq!(model.map(id).tablets().len(), 16_384);
    model.report(id, 1 << 55);
    assert_eq!(model.plan(), Plan::default());
}

#[test]
fn a_ring_with_too_many_tokens_cuts_nothing() {
    let mut model = Model::new("a/1", 1_536);
    model.keyspace("k", "1", None);
    let id = model.table("k", "t", 0);
    model.join("a/1");
    model.join("a/1");
    model.settle();
    let tablets = model.map(id).tablets();
    assert_eq!(
        (
            tablets.len(),
            BTreeSet::from_iter(tablets.iter().map(|tablet| tablet.replicas[0].host)).len()
        ),
        (16, 3)
    );
}

#[test]
fn a_vnode_keyspace_follows_the_ring_whatever_the_load() {
    let mut model = Model::new("a/1 a/1", 4);
    model.keyspace("k", "2", Some(VNODES));
    let id = model.table("k", "t", 20 * GIB);
    model.join("a/1");
    model.load(3).available_bytes /= 8;
    for is_disabled in [true, false] {
        model.topology().is_balancing_disabled = is_disabled;
        model.settle();
        assert!(model.is_at_home(model.map(id), &Replication::Simple { rf: 2 }));
        for (token, _) in Ring::new(&model.state.topology).tokens() {
            assert_eq!(model.map(id).tablet(token).unwrap().last_token, token);
        }
    }
}

#[test]
fn tablet_counts_stay_bounded_under_churn() {
    let mut model = Model::new("a/1 a/1 a/1 a/1", 4);
    model.keyspace("k", "2", None);
    let id = model.table("k", "t", 0);
    for number in 1..=40 {
        model.join("a/1");
        model.settle();
        model.node(number).request = Some(NodeRequest::Leave);
        model.settle();
        model.remove(number);
        assert!(
            model.map(id).tablets().len() <= 2 * (16 + 16),
            "after {number}"
        );
    }
}

fn random_factors(rng: &mut SeededRng) -> String {
    let (a, b) = (rng.between(1, 4), rng.between(1, 3));
    [
        format!("{a}"),
        format!("a={a}"),
        format!("b={b}"),
        format!("a={a} b={b}"),
    ][rng.index(4)]
    .clone()
}

fn random_event(model: &mut Model, tables: &[TableId], rng: &mut SeededRng) {
    let usable = model
        .state
        .topology
        .present()
        .filter(|(_, node)| node.accepts_tablets());
    let usable =
        Vec::from_iter(usable.map(|(host, _)| u8::try_from(host.0.as_u64_pair().0).unwrap()));
    let number = usable[rng.index(usable.len())];
    match rng.below(9) {
        0 | 1 if usable.len() > 1 => {
            (model.node(number).request, model.node(number).is_forced) =
                (Some(NodeRequest::Leave), true);
        }
        2 if usable.len() > 1 => model.node(number).is_excluded = true,
        3 => model.alter(["k0", "k1"][rng.index(2)], &random_factors(rng)),
        4 => model.report(tables[1], rng.between(1, 200) * GIB),
        5 => model.load(number).available_bytes = rng.between(400, 2_000) * GIB,
        6 => drop(model.down.insert(host(number))),
        _ => model.join(&format!(
            "{}/{}",
            ["a", "a", "b"][rng.index(3)],
            rng.below(3)
        )),
    }
}

/// The placement rules, checked without the balancer's own.
fn check_settled(model: &Model, id: TableId, stays_home: bool) {
    let (topology, schema) = (&model.state.topology, &model.state.schema);
    let replication = &schema
        .keyspace(&schema.table_by_id(id).unwrap().keyspace)
        .unwrap()
        .replication;
    let home = Ring::new(topology).replicas(replication, Token(0));
    // For each data center, how many nodes and racks.
    let shape = |hosts: BTreeSet<HostId>| {
        let mut shape: BTreeMap<&str, (usize, BTreeSet<&str>)> = BTreeMap::new();
        for node in hosts.iter().map(|host| &topology.nodes[host]) {
            let is_simple = matches!(replication, Replication::Simple { .. });
            let (nodes, racks) = shape
                .entry(if is_simple { "" } else { &node.data_center })
                .or_default();
            *nodes += 1;
            racks.insert(if is_simple { "" } else { &node.rack });
        }
        Vec::from_iter(
            shape
                .into_iter()
                .map(|(name, (nodes, racks))| (name, nodes, racks.len())),
        )
    };
    for tablet in model.map(id).tablets() {
        assert!(
            tablet
                .replicas
                .iter()
                .all(|one| topology.nodes[&one.host].accepts_tablets()),
            "{tablet:?}"
        );
        if !home.is_empty() {
            assert_eq!(
                shape(hosts(&tablet.replicas)),
                shape(home.iter().copied().collect()),
                "{tablet:?}"
            );
        }
    }
    assert!(!stays_home || home.is_empty() || model.is_at_home(model.map(id), replication));
}

fn churn(seed: u64) {
    let mut rng = SeededRng::new(seed);
    let mut model = Model::new("a/0 a/1 b/0", 3);
    model.keyspace("k0", &random_factors(&mut rng), None);
    model.keyspace("k1", &random_factors(&mut rng), Some(VNODES));
    let tables = [
        model.table("k0", "small", 1_000),
        model.table("k0", "large", 20 * GIB),
        model.table("k1", "vnodes", GIB),
    ];
    for _ in 0..4 {
        for _ in 0..4 {
            random_event(&mut model, &tables, &mut rng);
            for _ in 0..rng.below(3) {
                let plan = model.plan();
                model.apply(&plan);
                model.finish(|| rng.one_in(2));
            }
        }
        model.down.clear();
        for node in model
            .topology()
            .nodes
            .values_mut()
            .filter(|node| node.is_excluded)
        {
            node.state = system_tables::types::NodeState::Left;
        }
        model.settle();
        assert_eq!(model.plan(), Plan::default());
        assert!(model.state.topology.replication_changes.is_empty());
        assert_eq!(missing_replicas(&model.state), 0);
        for (id, stays_home) in tables.into_iter().zip([true, false, true]) {
            check_settled(&model, id, stays_home);
        }
    }
}

#[test]
fn every_cluster_settles_within_the_rules() {
    for seed in 0..30 {
        println!("seed {seed}");
        churn(seed);
    }
}
