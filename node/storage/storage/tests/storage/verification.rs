//! Verification in the background and on request.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use backend_memory::EngineKind;
use cql_mutation::PurgePolicy;
use cql_types::{Seconds, Token, WriteTime};
use node_env::simulation::run;
use node_env::task_manager::TaskState;
use node_env::{Deadline, Files as _};
use node_storage::{ExportCursor, RepairRead, SpaceRange, Storage, VerifyError, VerifyProblem};
use tokio::time::sleep;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, write_batch};

const INTERVAL: Duration = Duration::from_secs(1_600);
const ENGINE: &str = "/node/engine";

/// Imports 200 partitions three times.
async fn load(world: &World, storage: &Storage) {
    for time in 1..=3 {
        let row = |pk: i32| {
            let cells = vec![(Col::V, Some(format!("{pk} at {time}")))];
            (pk, Write::Insert { ck: 1, cells })
        };
        let writes = (0..200).map(row).collect();
        let batch = write_batch(&world.table, &Batch { time, writes }, 0);
        storage.import(batch.mutations).await.unwrap();
    }
}

/// A node with compacted data, which nobody reads.
async fn loaded(engine: EngineKind) -> (World, Instance) {
    let mut world = World::on(engine, 1);
    let instance = world.boot(3).await.unwrap();
    load(&world, &instance.storage).await;
    instance.storage.compact().await.unwrap();
    (world, instance)
}

fn read_bytes(storage: &Storage) -> u64 {
    storage.verifier().counters().read_bytes.get()
}

#[test]
fn cold_damage_is_found_and_isolated_within_the_interval() {
    run(async {
        let (world, instance) = loaded(EngineKind::Sstable).await;
        let (storage, verifier) = (&instance.storage, instance.storage.verifier());
        assert!(world.disk.damage(Path::new(ENGINE), 5));
        sleep(2 * INTERVAL).await;
        assert_eq!(storage.engine().damage().lost, [], "it is off");
        verifier.set_interval(INTERVAL);
        sleep(INTERVAL).await;
        assert_eq!(verifier.counters().failures.get(), 1);
        let damage = storage.engine().damage();
        assert!(!damage.awaits_compaction && !damage.lost.is_empty());
        let mut states = verifier.tasks().into_iter().map(|it| it.status().state);
        assert!(states.any(|state| matches!(state, TaskState::Failed(_))));
        // A known loss is no new finding, but an operator hears of it.
        sleep(2 * INTERVAL).await;
        assert_eq!(verifier.counters().failures.get(), 1);
        assert_eq!(verifier.problem(), None);
        assert!(verifier.unverified_age().unwrap() <= INTERVAL);
        let findings = verifier.verify_all(Arc::default()).await.unwrap();
        assert!(
            findings.lines.concat().contains("were lost"),
            "{findings:?}"
        );
    });
}

/// `memory` has none of the methods for single files, and isolates nothing.
#[test]
fn damage_that_the_engine_does_not_isolate_is_a_problem() {
    run(async {
        let (world, instance) = loaded(EngineKind::Memory).await;
        let verifier = instance.storage.verifier();
        verifier.set_interval(INTERVAL);
        sleep(INTERVAL).await;
        assert!(read_bytes(&instance.storage) > 0);
        assert_eq!(verifier.problem(), None);
        assert!(world.disk.damage(Path::new(ENGINE), 5));
        sleep(INTERVAL).await;
        let damaged = VerifyProblem::Damaged { files: 1 };
        assert_eq!(verifier.problem(), Some(damaged));
    });
}

#[test]
fn progress_survives_losses_of_power_and_a_damaged_record() {
    run(async {
        let (mut world, mut instance) = loaded(EngineKind::Sstable).await;
        let (disk_bytes, mut read) = (instance.storage.engine().stats().disk_bytes, Vec::new());
        for _ in 0..16 {
            instance.storage.verifier().set_interval(INTERVAL);
            sleep(INTERVAL / 16).await;
            read.push(read_bytes(&instance.storage));
            world.cut_power(Some(instance));
            instance = world.boot(3).await.unwrap();
        }
        assert_eq!(read[..2], [0, 0], "a start begins with nothing");
        let read = read.iter().sum::<u64>();
        assert!((disk_bytes..=2 * disk_bytes).contains(&read), "{read}");

        let (files, path) = (&world.machine.files, Path::new("/node/VERIFIED"));
        let file = files.open(path, node_env::files::Access::ReadWrite);
        file.unwrap().write_at(9, &[0xff]).unwrap();
        instance.storage.verifier().set_interval(INTERVAL);
        sleep(INTERVAL / 2).await;
        assert!(read_bytes(&instance.storage) >= disk_bytes);
    });
}

#[test]
fn a_full_repair_spares_the_files_that_it_has_read() {
    run(async {
        let (world, instance) = loaded(EngineKind::Sstable).await;
        let storage = &instance.storage;
        storage.verifier().set_interval(INTERVAL);
        for _ in 0..10 {
            let mut read = RepairRead {
                table: world.table.id,
                range: SpaceRange::whole(SPACE),
                from: ExportCursor::before(Token::MIN),
                bytes: 1_000,
                policy: PurgePolicy {
                    gc_before: Seconds(0),
                    floor: WriteTime::MAX,
                    now: Seconds(0),
                },
                seed: 1,
            };
            let snapshot = storage.for_repair().snapshot(false);
            loop {
                let chunk = snapshot.read_chunk(&read).unwrap();
                storage.verifier().note_repaired(&read, &chunk);
                let Some(next) = chunk.next else { break };
                read.from = next;
            }
            sleep(INTERVAL / 10).await;
        }
        assert!(read_bytes(storage) < storage.engine().stats().disk_bytes / 4);
        assert!(storage.verifier().unverified_age().unwrap() < INTERVAL);
    });
}

#[test]
fn one_request_runs_at_a_time_until_it_is_dropped_or_the_node_stops() {
    run(async {
        let (_world, instance) = loaded(EngineKind::Sstable).await;
        let (storage, read) = (&instance.storage, Arc::new(AtomicU64::new(0)));
        let verify = || storage.verifier().verify_all(Arc::clone(&read));
        let (first, second) = tokio::join!(biased; verify(), verify());
        assert_eq!(first.unwrap().places, 0);
        assert!(matches!(second, Err(VerifyError::Running)));
        let disk_bytes = storage.engine().stats().disk_bytes;
        assert_eq!(read.swap(0, Ordering::Relaxed), disk_bytes);

        assert!(Deadline::after(Duration::ZERO).run(verify()).await.is_err());
        sleep(INTERVAL).await;
        assert_eq!(read.load(Ordering::Relaxed), 0);

        for store in instance.shards.iter().chain([&instance.local]) {
            store.flush().await.unwrap();
        }
        let closing = storage.close(Deadline::after(INTERVAL));
        let (stopped, closed) = tokio::join!(biased; verify(), closing);
        closed.unwrap();
        assert!(matches!(stopped, Err(VerifyError::Stopped)));
    });
}
