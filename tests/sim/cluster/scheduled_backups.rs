//! The backups, verifications and prunes of a schedule, on a simulated location.
//!
//! Nodes 1 and 2 upload pieces. Node 3 has an engine without them, and uploads rows.

mod checks;
mod transactions;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::Consistency::All;
use node_backup_format::{BackupId, Backups, ExtentReader, Root, expire, sweep, verify};
use node_backup_jobs::RangeReader;
use node_cluster::backups::{self, BackupChange, BackupJob, BackupPhase, BackupState, Schedule};
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::spawn::SimSpawnOptions;
use node_env::{Deadline, Rng as _, SeededRng, SimMachine};
use node_repository::{Access, Location, SimFaults, SimStores};
use node_rpc::simulation::SimNetwork;
use node_snapshot::{Chunk, Id, Names, Take};
use test_seeds::by_length;
use tokio::time::sleep;

use super::{Member, NODES, cluster_with};
use crate::machine::run;

const URL: &str = "/backups";
const ROWS: i32 = 1_000;

struct Cluster {
    _network: SimNetwork,
    members: Vec<Member>,
    stores: SimStores,
}

fn no_pause(_: u64) -> Duration {
    Duration::ZERO
}

fn schedule() -> Schedule {
    Schedule {
        location: backups::Location {
            url: URL.to_owned(),
            ..backups::Location::default()
        },
        interval_seconds: 86_400,
        keep_count: None,
        keep_seconds: None,
        verify_seconds: None,
        archives_writes: false,
    }
}

/// Each partition has one row, which is either stored whole or in mutations.
fn count_partitions(chunks: &[Chunk]) -> usize {
    let (small, mut large) = (Cell::new(0_usize), BTreeSet::new());
    for chunk in chunks {
        let rows = chunk.decode().unwrap();
        let _none = rows.rows.filter_map(&|_| {
            small.set(small.get() + 1);
            None
        });
        large.extend(rows.mutations.iter().map(|mutation| mutation.token));
    }
    small.get() + large.len()
}

impl Cluster {
    async fn start(seed: u64) -> Self {
        let clock = SimMachine::new(seed, SimSpawnOptions::default())
            .clock
            .clone();
        let stores = SimStores::new(seed, clock);
        let table = ["CREATE TABLE k.t (p int PRIMARY KEY, v text)"];
        let (network, members) = cluster_with(NODES, seed, &table, |number, machine| {
            machine.engine = [EngineKind::Sstable, EngineKind::Memory][usize::from(number == 3)];
            machine.choose_keyring(seed);
            machine.options.backup_stores = Some(Arc::new(stores.client()));
        })
        .await;
        let this = Self {
            _network: network,
            members,
            stores,
        };
        this.insert(0..ROWS).await;
        // A later compaction of these rows would give them new pieces.
        for member in &this.members {
            member.node.purge().await.unwrap();
        }
        this
    }

    async fn insert(&self, keys: std::ops::Range<i32>) {
        let mut rng = SeededRng::new(keys.start.unsigned_abs().into());
        for batch in Vec::from_iter(keys).chunks(10) {
            let mut text = "BEGIN UNLOGGED BATCH ".to_owned();
            for key in batch {
                let value = String::from_iter((0..12).map(|_| format!("{:016x}", rng.next_u64())));
                text += &format!("INSERT INTO k.t (p, v) VALUES ({key}, '{value}'); ");
            }
            text += "APPLY BATCH";
            self.members[0].request(All, &text).await.unwrap();
        }
    }

    async fn change(&self, change: BackupChange) {
        let node = &self.members[0].node.shared;
        let changed = node
            .group0
            .change_backups(change, node.env.clock.request_time());
        changed.await.unwrap();
    }

    async fn until(&self, holds: impl Fn(&BackupState) -> bool) -> BackupState {
        let deadline = Deadline::after(Duration::from_secs(900));
        loop {
            let cluster = self.members[0].node.shared.published.load();
            let state = BackupState::from_tables(&cluster.system_cache).unwrap();
            assert!(!deadline.has_passed(), "{state:?}");
            match state.filter(&holds) {
                Some(state) => return state,
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    }

    async fn until_uploading(&self) {
        let phase = |state: &BackupState| state.run.as_ref().and_then(|run| run.phase);
        self.until(|state| phase(state) == Some(BackupPhase::Upload))
            .await;
    }

    async fn open(&self) -> Backups {
        let (node, location) = (&self.members[0].node.shared, Location::new(URL));
        Backups::new(
            node.repositories
                .open(&location, Access::Write)
                .await
                .unwrap(),
        )
    }

    /// Waits for a good backup that is later than `last`.
    async fn backup_after(&self, last: Option<&Root>) -> Root {
        let id = |state: &BackupState| BackupId::parse(&state.last_good.as_ref()?.id);
        let state = self
            .until(|state| id(state) > last.map(|root| root.id))
            .await;
        self.open().await.root(id(&state).unwrap()).await.unwrap()
    }

    async fn first_backup(&self, schedule: Schedule) -> Root {
        self.change(BackupChange::Set(schedule)).await;
        self.backup_after(None).await
    }

    async fn next_backup(&self, last: &Root) -> Root {
        self.change(BackupChange::Request).await;
        self.backup_after(Some(last)).await
    }

    fn slow_down(&self) {
        self.stores.set_faults(SimFaults {
            latency_max: Duration::from_millis(500),
            ..SimFaults::default()
        });
    }

    fn host(&self, index: usize) -> Id {
        let state = self.members[index].node.shared.published.load();
        state.local.host_id.0.into()
    }

    fn data_objects(&self) -> BTreeMap<String, bytes::Bytes> {
        let mut objects = self.stores.contents(&Location::new(URL));
        objects.retain(|name, _| name.contains("/data/"));
        objects
    }

    /// Checks that each node of a backup has saved so many rows.
    async fn expect_rows(&self, root: &Root, rows: i32) {
        for chunks in self.chunks(root).await {
            assert_eq!(count_partitions(&chunks), usize::try_from(rows).unwrap());
        }
    }

    /// What each node of a backup has saved of the first table. The nodes take turns at reading it.
    async fn chunks(&self, root: &Root) -> Vec<Vec<Chunk>> {
        let (backups, mut all) = (self.open().await, Vec::new());
        let extents = ExtentReader::new(&backups);
        let table = backups.schema(root.id).await.unwrap().catalog.tables[0].id;
        let mut readers = self.members.iter().cycle();
        for saved in &root.nodes {
            let found = verify(&backups, root.id, saved, false, &no_pause)
                .await
                .unwrap();
            assert_eq!(found.examples, [""; 0]);
            let (manifest, mut chunks) = (backups.node(root.id, saved).await.unwrap(), Vec::new());
            for name in manifest.parts_of(table) {
                for range in backups.part(saved.host, name).await.unwrap().ranges {
                    let node = &readers.next().unwrap().node.shared;
                    let mut reader =
                        RangeReader::new(&node.env, &node.snapshots, &extents, saved.host, range);
                    let mut next = Some(None);
                    while let Some(cursor) = next {
                        let (chunk, after) = reader.read(cursor).await.unwrap();
                        chunks.extend(chunk);
                        next = after.map(Some);
                    }
                }
            }
            all.push(chunks);
        }
        all
    }
}

#[test]
fn a_second_backup_reads_and_uploads_only_the_new_pieces() {
    for seed in 1..=by_length(1, 2) {
        run(seed, async move {
            let cluster = Cluster::start(seed).await;
            let first = cluster.first_backup(schedule()).await;
            assert_eq!((first.nodes.len(), first.warnings.len()), (3, 0));
            // The pieces of a node share a pack.
            assert_eq!(cluster.data_objects().len(), 3);
            let counters = &cluster.members[0].node.shared.backups().counters;
            let whole = counters.read_bytes.get();

            cluster.insert(ROWS..ROWS + 10).await;
            let second = cluster.next_backup(&first).await;
            // The files of the simulator are so small that a few rows begin compactions.
            assert!(counters.read_bytes.get() - whole < whole / 4);
            let uploaded = second.node(cluster.host(0)).unwrap().uploaded;
            assert!(uploaded.new_bytes > 0 && uploaded.new_bytes < uploaded.bytes / 4);
            cluster.expect_rows(&first, ROWS).await;
            cluster.expect_rows(&second, ROWS + 10).await;

            sleep(Duration::from_secs(10)).await;
            for member in &cluster.members {
                assert_eq!(member.node.shared.snapshots.count(), 0);
            }
        });
    }
}

#[test]
fn a_backup_goes_on_after_its_leader_or_another_node_has_crashed() {
    // The leader crashes in the seeds above 2.
    for seed in (1..=4).step_by(by_length(2, 1)) {
        run(seed, async move {
            let mut cluster = Cluster::start(seed).await;
            cluster.slow_down();
            cluster.change(BackupChange::Set(schedule())).await;
            cluster.until_uploading().await;
            let id = cluster.until(|_| true).await.run.unwrap().backup_id;
            let mut rng = SeededRng::new(seed);
            sleep(Duration::from_millis(rng.below(4_000))).await;
            let leader: Id = cluster.members[0].node.shared.group0.leader().0.into();
            let index = (0..3).find(|index| (cluster.host(*index) == leader) == (seed > 2));
            let member = cluster.members.remove(index.unwrap());
            cluster.members.push(member.crash_and_start(&mut rng).await);

            let root = cluster.backup_after(None).await;
            assert_eq!((Some(root.id.to_string()), root.nodes.len()), (id, 3));
            cluster.stores.set_faults(SimFaults::default());
            cluster.expect_rows(&root, ROWS).await;
        });
    }
}

#[test]
fn a_backup_goes_on_without_a_dead_node_and_says_so() {
    run(1, async {
        let mut cluster = Cluster::start(1).await;
        let first = cluster.first_backup(schedule()).await;
        let (host, mut dead) = (cluster.host(1), cluster.members.remove(1));
        dead.machine.crash(Some(dead.node), Crash::Process, 1).await;
        sleep(Duration::from_secs(30)).await;
        let second = cluster.next_backup(&first).await;
        assert_eq!(
            Vec::from_iter(second.left_out.iter().map(|node| node.host)),
            [host]
        );
        let warning = cluster.until(|_| true).await.last_good.unwrap().warning;
        assert!(warning.unwrap().contains("without node 127.0.0.2"));
        cluster.expect_rows(&second, ROWS).await;

        // It builds on the last backup that has it.
        cluster.members.push(Member::start(2, dead.machine).await);
        sleep(Duration::from_secs(10)).await;
        let third = cluster.next_backup(&second).await;
        let uploaded = third.node(host).unwrap().uploaded;
        assert!(uploaded.new_bytes < uploaded.bytes);
    });
}

#[test]
fn a_table_without_a_live_replica_stops_the_backup_of_no_other() {
    run(1, async {
        let mut cluster = Cluster::start(1).await;
        for statement in [
            "CREATE KEYSPACE scratch WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 8}",
            "CREATE TABLE scratch.t (p int PRIMARY KEY)",
        ] {
            cluster.members[0].request(All, statement).await.unwrap();
        }
        let first = cluster.first_backup(schedule()).await;
        assert!(first.missing.is_empty());
        let mut dead = cluster.members.remove(1);
        dead.machine.crash(Some(dead.node), Crash::Process, 1).await;
        sleep(Duration::from_secs(30)).await;
        let second = cluster.next_backup(&first).await;
        let names = second.missing.iter().map(|one| one.name.as_str());
        assert_eq!(Vec::from_iter(names), ["scratch.t"]);
        let state = cluster.until(|_| true).await;
        let good = state.last_good.as_ref().unwrap();
        assert_eq!(good.incomplete_tables(), Some("scratch.t"));
        // The next backup does not wait for a day.
        let mut later = good.snapshot_time;
        later.0 += 3_700_000;
        assert_eq!(state.due(later), backups::Due::Begin(BackupJob::Backup));

        let backups = cluster.open().await;
        let kept = expire(&backups, &|_| true).await.unwrap();
        assert_eq!(kept.ids(), [first.id, second.id]);
        cluster.expect_rows(&second, ROWS).await;
    });
}

#[test]
fn an_outage_fails_only_the_job() {
    run(1, async {
        let cluster = Cluster::start(1).await;
        cluster.slow_down();
        cluster.change(BackupChange::Set(schedule())).await;
        cluster.until_uploading().await;
        cluster.stores.set_faults(SimFaults {
            is_down: true,
            ..SimFaults::default()
        });
        cluster
            .until(|state| state.failures_of(BackupJob::Backup) == 2)
            .await;
        cluster.insert(ROWS..ROWS + 10).await;
        cluster.stores.set_faults(SimFaults::default());
        let root = cluster.backup_after(None).await;
        cluster.expect_rows(&root, ROWS + 10).await;
    });
}

#[test]
fn a_location_that_has_vanished_is_begun_again_only_by_a_take_over() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        let mut last = cluster.first_backup(schedule()).await;
        for is_mounted_again in [true, false] {
            let stored = cluster.stores.contents(&location);
            for name in stored.keys() {
                cluster.stores.set(&location, name, None);
            }
            cluster.change(BackupChange::Request).await;
            let state = cluster
                .until(|state| state.failures_of(BackupJob::Backup) > 0)
                .await;
            let error = state.outcomes[&BackupJob::Backup].error.clone().unwrap();
            assert!(
                error.contains("mount it") && error.contains("--take-over"),
                "{error}"
            );
            assert!(cluster.stores.contents(&location).is_empty());
            if is_mounted_again {
                for (name, bytes) in stored {
                    cluster.stores.set(&location, &name, Some(bytes));
                }
            } else {
                cluster
                    .change(BackupChange::Resume { takes_over: true })
                    .await;
            }
            last = cluster.backup_after(Some(&last)).await;
            cluster.expect_rows(&last, ROWS).await;
        }
    });
}

#[test]
fn a_backup_uploads_again_what_is_missing_or_a_verification_found_damaged() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        let first = cluster.first_backup(schedule()).await;
        for name in cluster.data_objects().keys() {
            cluster.stores.set(&location, name, None);
        }
        let second = cluster.next_backup(&first).await;
        cluster.expect_rows(&second, ROWS).await;

        for (name, bytes) in cluster.data_objects() {
            cluster
                .stores
                .set(&location, &name, Some(vec![0; bytes.len()].into()));
        }
        let verifying = Schedule {
            verify_seconds: Some(60),
            ..schedule()
        };
        cluster.change(BackupChange::Set(verifying)).await;
        let failures = |state: &BackupState| state.failures_of(BackupJob::Verification);
        cluster.until(|state| failures(state) > 0).await;
        let third = cluster.next_backup(&second).await;
        cluster.until(|state| failures(state) == 0).await;
        cluster.expect_rows(&third, ROWS).await;
    });
}

#[test]
fn prunes_leave_the_kept_backups_whole_also_beside_a_backup() {
    for seed in 1..=by_length(1, 3) {
        run(seed, async move {
            let cluster = Cluster::start(seed).await;
            let first = cluster.first_backup(schedule()).await;
            cluster.insert(ROWS..ROWS + 10).await;
            let second = cluster.next_backup(&first).await;

            // A command prunes again and again while the nodes upload.
            cluster.insert(ROWS + 10..ROWS + 20).await;
            let backups = cluster.open().await;
            cluster.slow_down();
            cluster.change(BackupChange::Request).await;
            cluster.until_uploading().await;
            while backups.ids().await.unwrap().last() == Some(&second.id) {
                let kept = expire(&backups, &|id| id < second.id).await.unwrap();
                for host in backups.hosts().await.unwrap() {
                    sweep(&backups, host, &kept, &no_pause).await.unwrap();
                }
            }
            cluster.stores.set_faults(SimFaults::default());
            let third = cluster.backup_after(Some(&second)).await;
            cluster.expect_rows(&second, ROWS + 10).await;

            let keeping_one = Schedule {
                keep_count: Some(1),
                interval_seconds: 60,
                ..schedule()
            };
            cluster.change(BackupChange::Set(keeping_one)).await;
            let mut last = third;
            for _ in 0..3 {
                last = cluster.backup_after(Some(&last)).await;
            }
            let state = cluster.until(|state| !state.is_prune_pending).await;
            assert_eq!(state.outcomes[&BackupJob::Prune].error, None);
            let names = cluster.stores.contents(&Location::new(URL)).into_keys();
            let old = [first.id, second.id].map(|id| id.to_string());
            let left = names.filter(|name| old.iter().any(|id| name.contains(id)));
            let left = Vec::from_iter(left.filter(|name| !name.contains("/follows/")));
            assert_eq!(left, [""; 0]);
            cluster.expect_rows(&last, ROWS + 20).await;
        });
    }
}

#[test]
fn a_backup_reuses_nothing_of_one_whose_root_is_gone() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        let first = cluster.first_backup(schedule()).await;
        for name in cluster.stores.contents(&location).keys() {
            if name.contains("format-2/backups/") {
                cluster.stores.set(&location, name, None);
            }
        }
        let second = cluster.next_backup(&first).await;
        for node in &second.nodes {
            assert_eq!(node.uploaded.new_bytes, node.uploaded.bytes);
        }
        cluster.expect_rows(&second, ROWS).await;
    });
}

#[test]
fn a_table_that_changes_during_a_checkpoint_costs_the_node_no_other() {
    run(1, async {
        let cluster = Cluster::start(1).await;
        let member = &cluster.members[0];
        let create = "CREATE TABLE k.busy (p int PRIMARY KEY)";
        member.request(All, create).await.unwrap();
        let delay = Action::Delay(Duration::from_secs(30));
        member.inject("snapshot_before_write", delay);
        let take = Take {
            tag: "busy".to_owned(),
            names: Names::default(),
            ttl: 0,
            skip_flush: false,
        };
        let alter = async {
            sleep(Duration::from_secs(5)).await;
            let statement = "ALTER TABLE k.busy ADD v int";
            member.request(All, statement).await.unwrap();
        };
        let taking = Box::pin(member.node.shared.backups().take_unchanged(take));
        let (taken, ()) = futures_util::future::join(taking, Box::pin(alter)).await;
        let manifest = taken.unwrap();
        let names = manifest.catalog.tables.iter().map(|one| one.name.as_str());
        assert_eq!(Vec::from_iter(names), ["t"]);
    });
}
