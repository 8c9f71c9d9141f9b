//! The archive of writes has what was acknowledged before a time and nothing begun after it, across crashes and outages.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_types::Consistency::{Any, One, Quorum};
use cql_types::{Consistency, PartitionKey, TableId};
use node_archive::{Base, Index, Scope, Selection, Span, UnitReader, units};
use node_cluster::backups::{self, BackupChange, BackupState, Schedule};
use node_env::{Clock as _, Rng as _, SeededRng, SimClock};
use node_repository::{Access, Location, Repository, SimFaults, SimStores};
use node_snapshot::{Catalog, decode_document};
use tokio::time::sleep;

use super::{Member, cluster_with};
use crate::machine::run;

const LOCATION: &str = "s3://bucket/prefix";

/// The simulated clocks agree to within this.
const SKEW_MICROS: i64 = 1_000;

/// Longer than the time between two objects, and than the retries of an upload.
const UPLOADED: Duration = Duration::from_secs(45);

fn now(member: &Member) -> i64 {
    member.node.shared.env.clock.newest_time().0
}

/// A cluster that archives its empty table `k.t`, and the base backup that this amounts to.
async fn archiving(seed: u64, nodes: u8) -> (SimStores, Vec<Member>, Base) {
    let clock = Arc::new(SimClock::follow_tokio(SimClock::START_MICROS));
    let server = SimStores::new(seed, Arc::<SimClock>::clone(&clock));
    let table = ["CREATE TABLE k.t (p int PRIMARY KEY)"];
    let (_network, members) = cluster_with(nodes, seed, &table, |_, machine| {
        let own = &machine.sim.clock;
        own.jump_wall_micros(clock.wall_micros() - own.wall_micros());
        machine.options.backup_stores = Some(Arc::new(server.client()));
    })
    .await;
    let schedule = Schedule {
        location: backups::Location {
            url: LOCATION.to_owned(),
            ..backups::Location::default()
        },
        interval_seconds: 86_400,
        keep_count: None,
        keep_seconds: None,
        verify_seconds: None,
        archives_writes: true,
    };
    let node = &members[0].node.shared;
    let (change, time) = (BackupChange::Set(schedule), node.env.clock.newest_time());
    node.group0.change_backups(change, time).await.unwrap();
    sleep(UPLOADED).await;
    let timeline = BackupState::timeline_in(&node.published.load().system_cache);
    let base = Base {
        timeline: timeline.unwrap().into(),
        begin: now(&members[0]),
        end: now(&members[0]),
    };
    (server, members, base)
}

async fn open(member: &Member) -> Repository {
    let (repositories, location) = (&member.node.shared.repositories, Location::new(LOCATION));
    repositories.open(&location, Access::Read).await.unwrap()
}

/// The keys below `end` that a restore of `k.t` at a time would load. The archive must be complete there.
async fn restored(repository: &Repository, base: Base, time: i64, end: i32) -> BTreeSet<i32> {
    let index = Index::load(repository, base.timeline).await.unwrap();
    let schema = index.schema_at(repository, time).await.unwrap();
    let span = Span::of(&[index], &[base], &Scope::default());
    let interval = span.choose(time, &[base]);
    assert!(interval.is_some_and(|one| one.is_complete), "{span:?}");
    let catalog: Catalog = decode_document(&schema).unwrap();
    let table = catalog.table("k", "t").unwrap();
    let tables = Selection::from([(TableId(table.id.uuid()), table.truncation)]);
    let mut keys = Vec::<PartitionKey>::new();
    for unit in units(repository, &base, time).await.unwrap() {
        let mut reader = UnitReader::open(repository, &unit).await.unwrap();
        while let Some(batch) = reader.next_batch(&tables).unwrap() {
            keys.extend(batch.into_values().flatten().map(|one| one.key));
        }
    }
    let key = |number: i32| PartitionKey::from_components(&[&number.to_be_bytes()]).unwrap();
    (0..end).filter(|one| keys.contains(&key(*one))).collect()
}

fn statement(key: i32, rng: &mut SeededRng) -> (Consistency, String) {
    let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
    match rng.below(5) {
        0 => (Any, insert),
        1 => (Any, format!("{insert} IF NOT EXISTS")),
        2 => (One, format!("{insert} USING TIMESTAMP 1")),
        3 => {
            let other = format!("INSERT INTO k.t (p) VALUES ({})", -1 - key);
            (One, format!("BEGIN BATCH {insert}; {other}; APPLY BATCH"))
        }
        _ => (Quorum, insert),
    }
}

async fn run_scenario(seed: u64) {
    const WRITES: i32 = 60;
    let mut rng = SeededRng::new(seed).fork("archive");
    let nodes = if seed.is_multiple_of(2) { 1 } else { 3 };
    let (server, mut members, base) = archiving(seed, nodes).await;
    // Each key with the time before its write, and that of its acknowledgment.
    let mut journal = Vec::<(i32, i64, i64)>::new();
    for key in 0..WRITES {
        if rng.one_in(12) {
            let member = members.swap_remove(rng.index(members.len()));
            members.push(member.crash_and_start(&mut rng).await);
        }
        if rng.one_in(15) {
            server.set_faults(SimFaults {
                is_down: rng.one_in(2),
                ..SimFaults::default()
            });
        }
        let member = &members[rng.index(members.len())];
        let ((level, text), began) = (statement(key, &mut rng), now(member));
        let response = member.request(level, &text).await;
        journal.push((key, began, response.map_or(i64::MAX, |_| now(member))));
        sleep(Duration::from_millis(5 + rng.below(1_000))).await;
    }
    server.set_faults(SimFaults::default());
    sleep(UPLOADED * 2).await;
    let repository = open(&members[0]).await;
    for _ in 0..10 {
        let (_, began, acknowledged) = journal[rng.index(journal.len())];
        let time = acknowledged.min(began + 1_000_000) + 2 * SKEW_MICROS;
        let keys = restored(&repository, base, time, WRITES).await;
        for &(key, began, acknowledged) in &journal {
            let is_there = keys.contains(&key);
            let is_due = acknowledged < time - SKEW_MICROS;
            assert!(is_there || !is_due, "seed {seed}: {key} is lost");
            let is_early = began > time + SKEW_MICROS;
            assert!(!is_there || !is_early, "seed {seed}: {key} is too early");
        }
    }
}

#[test]
fn a_time_has_the_writes_before_it_and_none_after_it() {
    for seed in crate::seeds(4) {
        run(seed, run_scenario(seed));
    }
}

#[test]
fn a_time_has_the_table_of_that_time_even_if_the_node_was_killed_at_once() {
    run(1, async {
        let (_server, mut members, base) = archiving(1, 1).await;
        let (mut member, mut rng) = (members.remove(0), SeededRng::new(1));
        let changes = [
            &["TRUNCATE k.t"][..],
            &["DROP TABLE k.t", "CREATE TABLE k.t (p int PRIMARY KEY)"],
            &["ALTER TABLE k.t ADD v int"],
        ];
        let mut times = Vec::new();
        for (key, statements) in (0..).zip(changes) {
            member.insert(One, "k.t", key).await.unwrap();
            sleep(Duration::from_millis(10)).await;
            times.push((key, now(&member)));
            sleep(Duration::from_millis(10)).await;
            for statement in statements {
                member.request(One, statement).await.unwrap();
            }
            sleep(Duration::from_millis(500)).await;
            member = member.crash_and_start(&mut rng).await;
        }
        assert!(member.node.shared.archive.finish(UPLOADED).await);
        let repository = open(&member).await;
        for (key, time) in times {
            assert_eq!(restored(&repository, base, time, 3).await, [key].into());
        }
    });
}

#[test]
fn a_location_that_is_down_stops_no_write_and_is_reported() {
    run(1, async {
        let (server, members, base) = archiving(1, 1).await;
        let (member, archive) = (&members[0], &members[0].node.shared.archive);
        assert_eq!(archive.problem(), None);
        server.set_faults(SimFaults {
            is_down: true,
            ..SimFaults::default()
        });
        member.insert(One, "k.t", 0).await.unwrap();
        sleep(UPLOADED * 2).await;
        assert!(archive.problem().unwrap().contains("behind"));
        let time = now(member);
        server.set_faults(SimFaults::default());
        assert!(archive.finish(UPLOADED * 5).await);
        assert_eq!(archive.problem(), None);
        let repository = open(member).await;
        assert_eq!(restored(&repository, base, time, 1).await, [0].into());
    });
}
