//! What grows with the cluster, and what does not.

use std::collections::BTreeSet;

use cql_types::TableId;
use node_cluster::ClusterFeature;

use super::counts::table_tablets_max;
use super::model::{GIB, Model, replication, table};
use crate::plan::{Plan, TabletChange};

/// So many nodes in three racks, and a keyspace `k` with three replicas.
fn cluster(nodes: usize, num_tokens: u32) -> Model {
    let places = (0..nodes).map(|number| format!("a/{} ", number % 3));
    let mut model = Model::new(&String::from_iter(places), num_tokens);
    model.keyspace("k", "a=3", None);
    model
}

fn count(model: &Model, id: TableId) -> usize {
    model.map(id).tablets().len()
}

#[test]
fn small_tables_have_few_tablets_and_together_use_all_nodes() {
    let mut model = cluster(30, 80);
    let tables = Vec::from_iter((0..20).map(|number| model.table("k", &format!("t{number}"), 0)));
    assert!(tables.iter().all(|id| count(&model, *id) == 16));
    let tablets = tables.iter().flat_map(|id| model.map(*id).tablets());
    let shards = BTreeSet::from_iter(tablets.flat_map(|tablet| &tablet.replicas));
    assert_eq!(shards.len(), 30 * 2);
    assert_eq!(model.plan(), Plan::default(), "they begin at home");
}

#[test]
fn a_table_is_cut_at_the_ring_as_it_grows_and_merges_when_it_shrinks() {
    let mut model = cluster(6, 120);
    let id = model.table("k", "t", 0);
    assert_eq!(count(&model, id), 16);
    // Six nodes with three replicas make a table small below 128 MiB.
    model.report(id, GIB);
    model.settle();
    let cut = count(&model, id);
    assert!(cut > 256, "{cut}");
    model.report(id, 100 << 20);
    model.settle();
    assert!(count(&model, id) >= cut);
    assert!(model.is_at_home(model.map(id), &replication("a=3")));
    model.report(id, 1 << 20);
    model.settle();
    assert!(count(&model, id) > 256, "some node is not upgraded yet");
    let feature = ClusterFeature::LargeTabletMaps.name().to_owned();
    model.topology().features.insert(feature);
    model.settle();
    assert!(count(&model, id) <= 32, "{}", count(&model, id));
    model.report(id, 100 << 20);
    assert_eq!(model.plan(), Plan::default());
}

#[test]
fn the_limit_of_a_table_grows_with_the_cluster_once_all_nodes_allow_it() {
    let mut model = cluster(20, 1);
    assert_eq!(table_tablets_max(&model.state.topology), 16_384);
    let feature = ClusterFeature::LargeTabletMaps.name().to_owned();
    model.topology().features.insert(feature);
    assert_eq!(table_tablets_max(&model.state.topology), 65_536);
    let id = model.table("k", "t", 0);
    model.put_table(table("k", "t", &[("min_tablet_count", "32768")]));
    let plan = model.plan();
    let [action] = &plan.actions[..] else {
        panic!("{plan:?}")
    };
    assert!(matches!(&action.change, TabletChange::Split(tokens) if tokens.len() == 2_000));
    assert_eq!(
        (action.table, &*action.reason),
        (id, "the table is to have at least 32768 tablets")
    );
}

#[test]
fn more_tablets_move_at_once_in_a_cluster_with_more_shards() {
    let mut model = cluster(8, 2);
    for node in model.topology().nodes.values_mut() {
        node.shards = 40;
    }
    for number in 0..12 {
        model.table("k", &format!("t{number}"), 0);
    }
    model.alter("k", "a=4");
    let actions = model.plan().actions;
    let moves = actions
        .iter()
        .filter(|action| matches!(action.change, TabletChange::Transition(_)));
    assert_eq!(moves.count(), 2 * 8 * 40);
}
