//! A flipped bit or a bad sector that a start meets in the metadata, or in a format file.

use std::path::Path;

use backend_memory::EngineKind;
use node_env::InjectedBugs;
use node_env::simulation::run;
use node_storage::bugs::LocalLossWithoutRemedy;
use node_storage::{LogId, Storage, StorageError};

use crate::directories::{format_version, insert, keys};
use crate::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Starts,
    /// It starts with the option that its refusal names.
    NeedsOption,
    Refused,
}

/// Two flushes and an unflushed write, a power loss, and damage in any file of the engine.
async fn start_after_damage(
    seed: u64,
    damage: fn(&World, u64) -> bool,
    bugs: InjectedBugs,
) -> Outcome {
    let mut world = World::on(EngineKind::Sstable, 1);
    world.bugs = bugs;
    let instance = world.boot(1).await.unwrap();
    instance.storage.pause_compactions(true);
    let space = instance.storage.new_space().await.unwrap();
    for row in 1..=3 {
        instance.shards[0].flush().await.unwrap();
        insert(&instance, row).await;
    }
    world.cut_power(Some(instance));
    assert!(damage(&world, seed));
    let (instance, outcome) = match world.boot(1).await {
        Ok(instance) => (instance, Outcome::Starts),
        Err(StorageError::PositionLost { log }) => {
            world.cut_power(None);
            let mut options = world.options(1);
            options.start_without.extend(LogId::parse(&log));
            (
                world.boot_with(options).await.unwrap(),
                Outcome::NeedsOption,
            )
        }
        Err(_) => return Outcome::Refused,
    };
    assert!(instance.storage.new_space().await.unwrap() > space);
    // A read that fails awaits repair.
    if let Ok((seen, _)) = instance.partition(1).await {
        assert_eq!(
            Vec::from_iter(seen.rows.into_keys()),
            [1, 2, 3],
            "seed {seed}"
        );
    }
    outcome
}

fn flip_a_bit(world: &World, seed: u64) -> bool {
    world.disk.damage(Path::new("/node/engine"), seed)
}

/// Makes a quarter of a data file unreadable.
fn fail_reads(world: &World, seed: u64) -> bool {
    let disk = world.machine.files.disk();
    let mut files = disk.files_below(Path::new("/node/engine"));
    files.retain(|file| file.path.extension().is_some_and(|it| it == "sst"));
    let file = &files[usize::try_from(seed / 4).unwrap() % files.len()];
    let [start, end] = [seed % 4, seed % 4 + 1].map(|quarters| file.len * quarters / 4);
    disk.fail_reads(&file.path, start..end)
}

#[test]
fn a_start_isolates_a_bad_sector() {
    for seed in 0..24 {
        let outcome = run(start_after_damage(seed, fail_reads, InjectedBugs::NONE));
        assert_ne!(outcome, Outcome::Refused, "seed {seed}");
    }
}

#[test]
fn a_start_goes_on_from_the_metadata_that_is_intact() {
    let outcomes = |bugs| {
        let seeds = 0..60;
        Vec::from_iter(seeds.map(|seed| run(start_after_damage(seed, flip_a_bit, bugs))))
    };
    let with_remedy = outcomes(InjectedBugs::NONE);
    assert!(!with_remedy.contains(&Outcome::Refused), "{with_remedy:?}");
    let without = outcomes(InjectedBugs::only(LocalLossWithoutRemedy));
    let pairs = Vec::from_iter(with_remedy.into_iter().zip(without));
    for outcome in [Outcome::Starts, Outcome::NeedsOption] {
        assert!(pairs.contains(&(outcome, Outcome::Refused)), "{pairs:?}");
    }
}

#[test]
fn no_flipped_bit_of_a_format_file_keeps_a_node_from_starting() {
    // The text of the engine `memory` has 71 bytes.
    for (path, bit) in ["/node/FORMAT", "/node/log/FORMAT"]
        .into_iter()
        .flat_map(|path| (0..71 * 8).map(move |bit| (path, bit)))
    {
        run(async {
            let mut world = World::on(EngineKind::Memory, 1);
            let instance = world.boot(1).await.unwrap();
            instance.storage.finalize().await.unwrap();
            insert(&instance, 1).await;
            world.cut_power(Some(instance));
            let env = world.machine.boot();
            assert!(
                world
                    .machine
                    .files
                    .flip(Path::new(path), bit / 8, 1 << (bit % 8))
            );
            Storage::repair_format_files(&env, &world.options(1), &*world.factory()).unwrap();
            world.cut_power(None);
            let instance = world.boot(1).await.unwrap();
            assert_eq!(keys(&instance).await, [1], "{path}, bit {bit}");
            // As group 0 does at each start of a finalized cluster.
            instance.storage.finalize().await.unwrap();
            assert_eq!(format_version(&world), "messina data 6");
        });
    }
}
