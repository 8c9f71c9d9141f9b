//! A flipped bit that a start meets in the metadata, or in a format file.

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

/// Two flushes and an unflushed write, a power loss, and a flipped bit in any file of the engine.
async fn start_after_damage(seed: u64, bugs: InjectedBugs) -> Outcome {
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
    assert!(world.disk.damage(Path::new("/node/engine"), seed));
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

#[test]
fn a_start_goes_on_from_the_metadata_that_is_intact() {
    let outcomes = |bugs| {
        let seeds = 0..60;
        Vec::from_iter(seeds.map(|seed| run(start_after_damage(seed, bugs))))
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
