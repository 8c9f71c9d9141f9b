//! Expired data gives its space back without an operator. All time is simulated.

use std::ops::Range;
use std::time::Duration;

use cql_mutation::{
    CellRef, ClusteringKey, Liveness, Mutation, PartitionUpdateBuilder, RowBuilder,
};
use cql_types::Space;
use node_env::simulation::run;
use node_storage::{SpaceOptions, WriteBatch};
use rstest::rstest;

use crate::model::Col;
use crate::world::{Instance, SPACE, World, clustering, key, number};

const TTL_S: u32 = 1_000;
const ROWS: i32 = 12_000;

/// Rows of one partition, written now; a TTL of 0 is none.
pub(crate) fn rows(
    instance: &Instance,
    pk: i32,
    rows: Range<i32>,
    value_bytes: usize,
    ttl: u32,
) -> (Space, Mutation) {
    let clock = &instance.env.clock;
    let (time, expires_at) = (clock.write_time(), clock.expiry_seconds().after(ttl));
    let (mut update, value) = (PartitionUpdateBuilder::new(), vec![b'v'; value_bytes]);
    for ck in rows {
        let mut row = RowBuilder::new();
        let marker = Liveness::expiring(time, ttl, expires_at);
        row.liveness(marker).cell(
            number(Col::V),
            CellRef {
                ttl,
                expires_at: marker.expires_at,
                ..CellRef::live(time, &value)
            },
        );
        update.row(ClusteringKey::new(&clustering(ck)), row.take());
    }
    (
        SPACE,
        Mutation::new(&instance.table, key(pk), update.finish()),
    )
}

pub(crate) async fn pass(seconds: u32) {
    tokio::time::sleep(Duration::from_secs(seconds.into())).await;
}

/// A node that has stored rows with a TTL, and nothing else to compact.
async fn filled(gc_grace_s: u32, value_bytes: usize) -> (World, Instance) {
    let mut world = World::new(1);
    world.gc_grace_s = gc_grace_s;
    let instance = world.boot(1).await.unwrap();
    instance
        .storage
        .import(vec![rows(&instance, 0, 0..ROWS, value_bytes, TTL_S)])
        .await
        .unwrap();
    pass(10).await;
    (world, instance)
}

fn has_rows(instance: &Instance) -> bool {
    match instance.storage.engine().stats().entries {
        0..20 => false,
        entries => {
            assert!(entries >= ROWS as u64, "{entries}");
            true
        }
    }
}

#[rstest]
fn space_comes_back_after_writes_have_stopped(#[values(false, true)] restarts: bool) {
    run(async {
        let (mut world, mut instance) = filled(0, 100).await;
        if restarts {
            world.cut_power(Some(instance));
            instance = world.boot(1).await.unwrap();
        }
        pass(TTL_S - 20).await;
        assert!(has_rows(&instance));
        let before = instance.storage.engine().stats().compactions;
        pass(120).await;
        assert!(!has_rows(&instance));
        pass(100_000).await;
        assert_eq!(instance.storage.engine().stats().compactions, before + 1);
    });
}

#[test]
fn values_go_at_expiry_and_tombstones_after_the_current_grace() {
    run(async {
        let (_world, instance) = filled(3_000, 300).await;
        let stats = || instance.storage.engine().stats();
        let full = stats();
        pass(TTL_S + 100).await;
        assert!(has_rows(&instance) && stats().disk_bytes < full.disk_bytes / 3);
        instance
            .storage
            .set_space_options([(SPACE, SpaceOptions::with_grace(5_000))]);
        pass(3_880).await;
        assert!(has_rows(&instance));
        assert_eq!(stats().compactions, full.compactions + 1);
        pass(20).await;
        assert!(!has_rows(&instance));
    });
}

#[test]
fn an_idle_memtable_does_not_keep_expired_rows() {
    run(async {
        let mut world = World::new(1);
        world.gc_grace_s = 0;
        let instance = world.boot(1).await.unwrap();
        let mutations = vec![rows(&instance, 1, 0..1, 1, 0)];
        instance.shards[0]
            .apply(WriteBatch {
                mutations,
                assigned: None,
            })
            .unwrap();
        instance
            .storage
            .import(vec![rows(&instance, 0, 0..ROWS, 1, TTL_S)])
            .await
            .unwrap();
        pass(TTL_S + 100).await;
        assert!(!has_rows(&instance));
        assert_eq!(instance.partition(1).await.unwrap().0.rows.len(), 1);
    });
}

#[test]
fn rows_that_lost_their_ttl_cause_no_compaction() {
    run(async {
        let (_world, instance) = filled(0, 100).await;
        instance
            .storage
            .import(vec![rows(&instance, 0, 0..ROWS, 100, 0)])
            .await
            .unwrap();
        pass(10).await;
        let before = instance.storage.engine().stats().compactions;
        pass(10 * TTL_S).await;
        assert_eq!(instance.storage.engine().stats().compactions, before);
    });
}

#[test]
fn it_waits_for_enough_free_disk_space() {
    run(async {
        let (world, instance) = filled(0, 100).await;
        world
            .machine
            .files
            .set_quota(Some(world.machine.files.used() + 10_000));
        pass(2 * TTL_S).await;
        assert!(has_rows(&instance));
        world.machine.files.set_quota(None);
        pass(10).await;
        assert!(!has_rows(&instance));
    });
}

/// Flushes are so rare that the engine's own compactions would not do.
#[test]
fn a_steady_load_stays_below_twice_its_live_data() {
    run(async {
        let mut world = World::new(1);
        world.gc_grace_s = 0;
        let instance = world.boot(1).await.unwrap();
        let disk_bytes = || instance.storage.engine().stats().disk_bytes;
        let mut live_bytes = None;
        for pk in 0..12 {
            instance
                .storage
                .import(vec![rows(&instance, pk, 0..500, 1_000, TTL_S)])
                .await
                .unwrap();
            let live_bytes = *live_bytes.get_or_insert(2 * disk_bytes());
            assert!(disk_bytes() < live_bytes * 7 / 4, "flush {pk}");
            pass(TTL_S / 2).await;
        }
    });
}

#[test]
fn a_longer_ttl_in_a_row_does_not_keep_its_expired_values() {
    run(async {
        let (_world, instance) = filled(0, 200).await;
        let (clock, mut update) = (&instance.env.clock, PartitionUpdateBuilder::new());
        for ck in 0..ROWS {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::expiring(
                clock.write_time(),
                100 * TTL_S,
                clock.expiry_seconds().after(100 * TTL_S),
            ));
            update.row(ClusteringKey::new(&clustering(ck)), row.take());
        }
        let mutation = Mutation::new(&instance.table, key(0), update.finish());
        instance
            .storage
            .import(vec![(SPACE, mutation)])
            .await
            .unwrap();
        pass(TTL_S + 120).await;
        assert!(has_rows(&instance));
        assert!(instance.storage.engine().stats().disk_bytes < ROWS as u64 * 150);
    });
}
