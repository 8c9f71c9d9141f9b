//! The archive of writes has what was acknowledged before a time and nothing begun after it, across crashes and outages.

mod checks;
mod restores;
mod transactions;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{ColumnRef, Mutation, PartitionUpdate};
use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{Any, One, Quorum};
use cql_types::{Consistency, PartitionKey, Seconds, TableId, WriteTime};
use node_archive::{Base, Index, Scope, SelectedTable, Selection, Span, UnitReader, units};
use node_backup_format::Backups;
use node_cluster::backups::{self, BackupChange, BackupState, Schedule};
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{Clock as _, InjectedBugs, Rng as _, SeededRng, SimClock};
use node_group0::NodeOperation;
use node_repository::{Access, Location, Repository, SimFaults, SimStores};
use node_snapshot::{Catalog, decode_document};
use tokio::time::{sleep, timeout};

use super::batchlog_replay::leave_entry;
use super::{Member, address, cluster_with, isolate};
use crate::machine::{Machine, run};

const LOCATION: &str = "s3://bucket/prefix";

/// The simulated clocks agree to within this.
const SKEW_MICROS: i64 = 1_000;

/// Longer than the time between two objects, and than the retries of an upload.
const UPLOADED: Duration = Duration::from_secs(45);

fn now(member: &Member) -> i64 {
    member.node.shared.env.clock.newest_time().0
}

fn schedule(url: &str) -> Schedule {
    Schedule {
        location: backups::Location {
            url: url.to_owned(),
            ..backups::Location::default()
        },
        interval_seconds: 86_400,
        keep_count: None,
        keep_seconds: None,
        verify_seconds: None,
        archives_writes: true,
    }
}

async fn change(member: &Member, change: BackupChange) {
    let (group0, time) = (&member.node.shared.group0, WriteTime(now(member)));
    group0.change_backups(change, time).await.unwrap();
}

fn backup_state(member: &Member) -> BackupState {
    let stored = BackupState::from_tables(&member.node.shared.published.load().system_cache);
    stored.unwrap().unwrap()
}

async fn operate(member: &Member, operation: NodeOperation) {
    let group0 = &member.node.shared.group0;
    let id = group0.operate(operation).await.unwrap().pending.unwrap();
    let done = timeout(UPLOADED * 10, group0.await_request(id)).await;
    done.unwrap().unwrap();
}

/// A time after all that was acknowledged, and before all that follows.
async fn between_writes(member: &Member) -> i64 {
    sleep(Duration::from_millis(10)).await;
    let time = now(member);
    sleep(Duration::from_millis(10)).await;
    time
}

/// A cluster that archives its empty table `k.t`, and the base backup that this amounts to.
async fn archiving(seed: u64, nodes: u8) -> (SimStores, Vec<Member>, Base) {
    archiving_with(seed, nodes, InjectedBugs::NONE).await
}

async fn archiving_with(
    seed: u64,
    nodes: u8,
    bugs: InjectedBugs,
) -> (SimStores, Vec<Member>, Base) {
    let clock = Arc::new(SimClock::follow_tokio(SimClock::START_MICROS));
    let server = SimStores::new(seed, Arc::<SimClock>::clone(&clock));
    let table = ["CREATE TABLE k.t (p int PRIMARY KEY)"];
    let (_network, members) = cluster_with(nodes, seed, &table, |_, machine| {
        machine.bugs = bugs;
        let own = &machine.sim.clock;
        own.jump_wall_micros(clock.wall_micros() - own.wall_micros());
        machine.options.backup_stores = Some(Arc::new(server.client()));
    })
    .await;
    change(&members[0], BackupChange::Set(schedule(LOCATION))).await;
    sleep(UPLOADED).await;
    let timeline = backup_state(&members[0]).timeline;
    let base = Base {
        timeline: timeline.unwrap().into(),
        begin: now(&members[0]),
        end: now(&members[0]),
        group0_time: 0,
        is_whole: true,
        lacks_cut: false,
    };
    (server, members, base)
}

async fn open(member: &Member) -> Repository {
    let (repositories, location) = (&member.node.shared.repositories, Location::new(LOCATION));
    repositories.open(&location, Access::Read).await.unwrap()
}

/// Takes a backup that replays no write from before this call, and returns all backups once the archive is beyond it.
async fn later_backup(member: &Member) -> Vec<Base> {
    let before = now(member);
    sleep(UPLOADED).await;
    change(member, BackupChange::Request).await;
    sleep(UPLOADED * 2).await;
    let bases = base_backups(member).await;
    assert!(bases.last().unwrap().replays_from() > before, "{bases:?}");
    bases
}

async fn base_backups(member: &Member) -> Vec<Base> {
    let (backups, mut bases) = (Backups::new(open(member).await), Vec::new());
    for id in backups.ids().await.unwrap() {
        let root = backups.root(id).await.unwrap();
        bases.push(Base {
            timeline: root.timeline.unwrap(),
            begin: root.began_at,
            end: root.ended_at,
            group0_time: root.group0_time,
            is_whole: root.is_whole(),
            lacks_cut: root.lacks_cut,
        });
    }
    bases
}

/// What a restore of a table at a time would load. The archive must be complete there.
async fn mutations(repository: &Repository, base: Base, time: i64, name: &str) -> Vec<Mutation> {
    let index = Index::load(repository, base.timeline).await.unwrap();
    let schema = index.schema_at(repository, time).await.unwrap();
    let span = Span::of(&[index], &[base], &Scope::default());
    let interval = span.choose(time, &[base]);
    assert!(interval.is_some_and(|one| one.is_complete), "{span:?}");
    let catalog: Catalog = decode_document(&schema).unwrap();
    let (keyspace, name) = name.split_once('.').unwrap();
    let table = catalog.table(keyspace, name).unwrap();
    let selected = SelectedTable {
        truncation: table.truncation,
        is_strongly_consistent: catalog.keyspaces[keyspace]
            .create
            .contains("consistency = 'global'"),
    };
    let tables = Selection::from([(TableId(table.id.uuid()), selected)]);
    let mut found = Vec::new();
    for unit in units(repository, &base, time).await.unwrap() {
        let mut reader = UnitReader::open(repository, &unit).await.unwrap();
        while let Some(batch) = reader.next_batch(&tables).unwrap() {
            found.extend(batch.into_values().flatten());
        }
    }
    found
}

fn keys_below(mutations: &[Mutation], end: i32) -> BTreeSet<i32> {
    let has = |number: &i32| {
        let key = PartitionKey::from_components(&[&number.to_be_bytes()]).unwrap();
        mutations.iter().any(|one| one.key == key)
    };
    (0..end).filter(has).collect()
}

/// The keys below `end` that a restore of `k.t` would load.
async fn restored(repository: &Repository, base: Base, time: i64, end: i32) -> BTreeSet<i32> {
    keys_below(&mutations(repository, base, time, "k.t").await, end)
}

/// The value of the one counter that the mutations write.
fn counter(mutations: Vec<Mutation>) -> i64 {
    let updates = mutations.into_iter().map(|one| one.update);
    let (merged, mut sum) = (
        updates.fold(PartitionUpdate::default(), PartitionUpdate::merge),
        0,
    );
    for (_, row) in &merged.rows {
        for (_, column) in row.as_ref().cells() {
            let ColumnRef::Complex(totals) = column else {
                panic!("a counter has an element for each writer");
            };
            for (_, cell) in totals.elements() {
                let total = cell.live_value(Seconds::MIN);
                sum += total.map_or(0, |total| i64::from_be_bytes(total.try_into().unwrap()));
            }
        }
    }
    sum
}

/// Returns whether a write is acknowledged. `Member::request` takes only numbers, and so no result of a conditional one.
async fn is_acknowledged(member: &Member, level: Consistency, text: &str) -> bool {
    let shard: usize = text.bytes().map(usize::from).sum();
    let Ok(mut client) = member.node.connect(shard).await else {
        return false;
    };
    let parameters = OutgoingParameters::new(level);
    client.query_with(text, &parameters).await.is_ok()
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
        let is_done = is_acknowledged(member, level, &text).await;
        journal.push((key, began, if is_done { now(member) } else { i64::MAX }));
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

#[test]
fn each_counter_update_and_each_committed_entry_counts_once_across_restarts() {
    // A sole replica folds the totals of its earlier runs, and three replicas each archive every total.
    for nodes in [1, 3] {
        run(1, async {
            let (_server, mut members, base) = archiving(1, nodes).await;
            let keyspace = format!(
                "CREATE KEYSPACE s WITH replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {nodes}}} AND tablets = {{'initial': 2}} AND consistency = 'global'"
            );
            for definition in [
                keyspace.as_str(),
                "CREATE TABLE s.t (p int PRIMARY KEY)",
                "CREATE TABLE k.c (p int PRIMARY KEY, n counter)",
            ] {
                members[0].request(One, definition).await.unwrap();
            }
            let (mut rng, mut times) = (SeededRng::new(1), Vec::new());
            for key in 0..4 {
                sleep(UPLOADED).await;
                let member = members.remove(0);
                let update = "UPDATE k.c SET n = n + 1 WHERE p = 0";
                member.request(Quorum, update).await.unwrap();
                member.insert(Quorum, "s.t", key).await.unwrap();
                times.push((key, between_writes(&member).await));
                members.push(member.crash_and_start(&mut rng).await);
            }
            sleep(UPLOADED * 2).await;
            let repository = open(&members[0]).await;
            for (key, time) in times {
                let totals = mutations(&repository, base, time, "k.c").await;
                assert_eq!(counter(totals), i64::from(key) + 1);
                let rows = mutations(&repository, base, time, "s.t").await;
                assert_eq!(keys_below(&rows, 4), BTreeSet::from_iter(0..=key));
            }
        });
    }
}

#[test]
fn a_join_and_a_decommission_leave_no_gap() {
    run(1, async {
        let (server, mut members, base) = archiving(1, 3).await;
        let first = &members[0].machine;
        let machine = Machine::in_network(&first.network, 4, 1);
        let mut machine = machine.joining([address(1)], first.sim.clock.wall_micros());
        machine.options.backup_stores = Some(Arc::new(server.client()));
        members.push(Member::start(4, machine).await);
        sleep(UPLOADED).await;
        for key in 0..20 {
            members[3].insert(One, "k.t", key).await.unwrap();
        }
        let joined = between_writes(&members[0]).await;
        let mut leaving = members.remove(1);
        operate(&leaving, NodeOperation::Decommission { force: false }).await;
        leaving
            .machine
            .crash(Some(leaving.node), Crash::Process, 1)
            .await;
        members[0].insert(Quorum, "k.t", 20).await.unwrap();
        let left = between_writes(&members[0]).await;
        sleep(UPLOADED).await;
        let repository = open(&members[0]).await;
        for (time, end) in [(joined, 20), (left, 21)] {
            let keys = restored(&repository, base, time, 21).await;
            assert_eq!(keys, BTreeSet::from_iter(0..end));
        }
    });
}

#[test]
fn a_later_backup_has_the_writes_at_any_that_no_replica_has() {
    const KEYS: i32 = 8;
    for restarts in [false, true] {
        run(1, async {
            let (_server, mut members, _) = archiving(1, 3).await;
            for definition in [
                "CREATE KEYSPACE o WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1} AND tablets = {'initial': 8}",
                "CREATE TABLE o.t (p int PRIMARY KEY)",
            ] {
                members[0].request(One, definition).await.unwrap();
            }
            sleep(UPLOADED).await;
            let mut holder = members.remove(0);
            for member in &members {
                member.inject("rpc_receive_hints", Action::Fail);
            }
            holder.inject("rpc_send_write", Action::Fail);
            for key in 0..KEYS {
                holder.insert(Any, "o.t", key).await.unwrap();
            }
            holder.end_injections();
            let delivered = BTreeSet::from_iter(holder.keys("o.t").await);
            let hinted = &BTreeSet::from_iter(0..KEYS) - &delivered;
            assert!(!hinted.is_empty());
            if restarts {
                holder = holder.crash_and_start(&mut SeededRng::new(1)).await;
            }
            let base = later_backup(&holder).await.pop().unwrap();
            let found = mutations(&open(&holder).await, base, base.end, "o.t").await;
            assert_eq!(keys_below(&found, KEYS), hinted);
        });
    }
}

#[test]
fn a_conditional_write_at_any_is_acknowledged_only_if_the_archive_gets_it() {
    const KEYS: i32 = 32;
    run(1, async {
        let (_server, members, base) = archiving(1, 3).await;
        for definition in [
            "CREATE KEYSPACE o WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2} AND tablets = {'initial': 8}",
            "CREATE TABLE o.t (p int PRIMARY KEY)",
        ] {
            members[0].request(One, definition).await.unwrap();
        }
        sleep(UPLOADED).await;
        for member in &members {
            member.inject("rpc_receive_hints", Action::Fail);
        }
        // Only the commits of this node's own replicas arrive.
        members[0].inject("rpc_send_write", Action::Fail);
        let mut acknowledged = BTreeSet::new();
        for key in 0..KEYS {
            let text = format!("INSERT INTO o.t (p) VALUES ({key}) IF NOT EXISTS");
            if is_acknowledged(&members[0], Any, &text).await {
                acknowledged.insert(key);
            }
        }
        let time = between_writes(&members[0]).await;
        for member in &members {
            member.end_injections();
        }
        sleep(UPLOADED).await;
        let found = mutations(&open(&members[0]).await, base, time, "o.t").await;
        assert!(!acknowledged.is_empty());
        assert!(acknowledged.is_subset(&keys_below(&found, KEYS)));
    });
}

#[test]
fn a_later_backup_has_all_parts_of_a_batch_that_awaits_its_replay() {
    run(1, async {
        let (_server, members, _) = archiving(1, 3).await;
        for member in &members {
            member.inject("skip_batch_replay", Action::Fail);
        }
        leave_entry(&members[0], "k.t", 0..10).await;
        let base = later_backup(&members[0]).await.pop().unwrap();
        assert!(base.is_whole && members[0].keys("k.t").await.is_empty());
        let keys = restored(&open(&members[0]).await, base, base.end, 10).await;
        assert_eq!(keys, BTreeSet::from_iter(0..10));
    });
}

#[test]
fn a_verification_reports_a_bad_archive_and_replaces_its_documents() {
    run(1, async {
        let (server, members, base) = archiving(1, 3).await;
        let location = Location::new(LOCATION);
        for part in ["/schema/", "-writes"] {
            let mut names = server.contents(&location).into_keys();
            // A backup begins with documents of its own, so only the last are in effect.
            let name = names.rfind(|name| name.starts_with("archive/") && name.contains(part));
            server.set(&location, &name.unwrap(), Some("bad".into()));
        }
        let verifying = Schedule {
            verify_seconds: Some(86_400),
            ..schedule(LOCATION)
        };
        change(&members[0], BackupChange::Set(verifying)).await;
        sleep(UPLOADED * 3).await;
        let state = backup_state(&members[0]);
        let outcome = &state.outcomes[&backups::BackupJob::Verification];
        let damage = outcome.error.as_ref().unwrap();
        assert!(damage.contains("the archive has 2 bad objects"), "{damage}");
        assert_ne!(state.timeline, Some(base.timeline.uuid()));
        assert_eq!((outcome.failures, state.base_needed_since), (0, None));
    });
}

#[test]
fn a_verification_takes_a_backup_after_a_bad_list_of_members_that_was_replaced() {
    run(1, async {
        let (server, members, base) = archiving(1, 3).await;
        let (location, first) = (Location::new(LOCATION), &members[0].machine);
        let mut names = server.contents(&location).into_keys();
        let replaced = names.rfind(|name| name.contains("/members/")).unwrap();
        let machine = Machine::in_network(&first.network, 4, 1);
        let mut machine = machine.joining([address(1)], first.sim.clock.wall_micros());
        machine.options.backup_stores = Some(Arc::new(server.client()));
        let _joined = Member::start(4, machine).await;
        sleep(UPLOADED).await;
        server.set(&location, &replaced, Some("bad".into()));
        let timeline = Some(base.timeline.uuid());
        assert_eq!(backup_state(&members[0]).timeline, timeline);
        let verifying = Schedule {
            verify_seconds: Some(86_400),
            ..schedule(LOCATION)
        };
        change(&members[0], BackupChange::Set(verifying)).await;
        sleep(UPLOADED * 3).await;
        let state = backup_state(&members[0]);
        assert_ne!(state.timeline, timeline);
        assert_eq!(state.base_needed_since, None);
    });
}

#[test]
fn a_node_that_joins_at_its_second_start_leaves_no_gap() {
    run(1, async {
        let (server, members, base) = archiving(1, 3).await;
        let first = &members[0].machine;
        let machine = Machine::in_network(&first.network, 4, 1);
        let mut machine = machine.joining([address(1)], first.sim.clock.wall_micros());
        machine.options.backup_stores = Some(Arc::new(server.client()));
        let lose_majority = async {
            let mut states = members[0].node.shared.published.subscribe();
            while states.load().topology.present().count() < 4 {
                states.changed().await;
            }
            isolate(&first.network, 2);
            isolate(&first.network, 3);
        };
        assert!(tokio::join!(machine.boot(1), lose_majority).0.is_err());
        first.network.heal();
        machine.crash(None, Crash::Process, 1).await;
        let new = Member::start(4, machine).await;
        assert!(new.node.shared.storage.for_archive().generation() > 1);
        sleep(UPLOADED).await;
        new.insert(One, "k.t", 0).await.unwrap();
        let time = between_writes(&members[0]).await;
        sleep(UPLOADED).await;
        let repository = open(&members[0]).await;
        assert_eq!(restored(&repository, base, time, 1).await, [0].into());
    });
}

#[test]
fn a_time_is_restored_from_a_whole_backup_before_a_newer_one_without_a_node() {
    run(1, async {
        let (_server, mut members, _) = archiving(1, 3).await;
        let mut down = members.remove(2);
        down.machine.crash(Some(down.node), Crash::Process, 1).await;
        let bases = later_backup(&members[0]).await;
        members.push(Member::start(down.number, down.machine).await);
        sleep(UPLOADED * 2).await;
        let newest = *bases.last().unwrap();
        assert!(!newest.is_whole);
        let index = Index::load(&open(&members[0]).await, newest.timeline).await;
        let span = Span::of(&[index.unwrap()], &bases, &Scope::default());
        let chosen = span.choose(newest.end, &bases).unwrap();
        assert!(chosen.is_complete && bases[chosen.base].is_whole);
    });
}

#[test]
fn the_removal_of_a_node_causes_a_base_backup() {
    run(1, async {
        let (_server, mut members, _) = archiving(1, 4).await;
        let mut dead = members.remove(3);
        let host = dead.node.shared.published.load().local.host_id;
        dead.machine.crash(Some(dead.node), Crash::Process, 1).await;
        sleep(UPLOADED).await;
        let removal = NodeOperation::Remove {
            host,
            ignore: BTreeSet::new(),
            force: false.into(),
            down: [host].into(),
        };
        let removed = now(&members[0]);
        operate(&members[0], removal).await;
        sleep(UPLOADED * 6).await;
        let good = backup_state(&members[0]).last_good.unwrap();
        assert!(good.snapshot_time.0 * 1_000 > removed + node_archive::SKEW_MICROS);
    });
}

#[test]
fn a_timeline_that_ends_gets_the_writes_up_to_its_end() {
    let without_writes = Schedule {
        archives_writes: false,
        ..schedule(LOCATION)
    };
    for ending in [
        BackupChange::Set(without_writes),
        BackupChange::Set(schedule("s3://bucket/other")),
        BackupChange::Clear,
    ] {
        run(1, async {
            let (_server, members, base) = archiving(1, 1).await;
            members[0].insert(One, "k.t", 0).await.unwrap();
            let time = between_writes(&members[0]).await;
            change(&members[0], ending).await;
            sleep(UPLOADED).await;
            let repository = open(&members[0]).await;
            assert_eq!(restored(&repository, base, time, 1).await, [0].into());
        });
    }
}

#[test]
fn a_clock_that_goes_back_behind_a_backup_ends_the_timeline() {
    run(1, async {
        let (_server, members, base) = archiving(1, 1).await;
        let member = &members[0];
        assert!(backup_state(member).last_good.is_some());
        member.machine.sim.clock.jump_wall_micros(-3_600_000_000);
        member.node.shared.env.clock.trust_wall();
        sleep(UPLOADED).await;
        let timeline = backup_state(member).timeline;
        assert!(timeline.is_some_and(|timeline| timeline != base.timeline.uuid()));
    });
}
