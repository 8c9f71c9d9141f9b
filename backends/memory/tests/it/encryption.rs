//! Loss of power while `sstable` encrypts a database that was in the clear.

use std::sync::Arc;

use backend::{CompactionGoal, Factory, KeepAll, Keyring, OpenOptions, Progress, Unencrypted};
use backend_memory::{Fault, MemoryDisk, Operation, SimulatedSstableFactory};
use backend_sstable::Sizes;

#[test]
fn a_loss_of_power_during_the_rewrite_loses_nothing() {
    let keys = || (0..200_u32).map(u32::to_be_bytes);
    for seed in 0..60 {
        let disk = MemoryDisk::new();
        let factory = SimulatedSstableFactory::with_sizes(disk.clone(), Sizes::default());
        let open = |keyring: Option<&Arc<Keyring>>| {
            let options = OpenOptions::new("/database");
            let opened = factory.open_with_keyring(&options, Arc::new(KeepAll), keyring.cloned());
            opened.unwrap()
        };
        let (engine, keyring) = (open(None), Arc::new(Keyring::seeded(seed)));
        let mut ingest = engine.ingest().unwrap();
        keys().for_each(|key| ingest.put(&key, &key.repeat(20)).unwrap());
        ingest.finish().unwrap();
        drop(engine);

        // The manifest that an open has replaced is durable.
        let engine = open(Some(&keyring));
        disk.crash(seed);
        drop(engine);
        let plain = factory.open(&OpenOptions::new("/database"), Arc::new(KeepAll));
        assert!(plain.err().unwrap().is_wrong_key());

        let engine = open(Some(&keyring));
        disk.inject(Operation::Compact, 0, Fault::Crash { seed });
        assert!(engine.compact(CompactionGoal::Due).is_err());
        drop(engine);

        let engine = open(Some(&keyring));
        let is_idle = |_| engine.compact(CompactionGoal::Due).unwrap() == Progress::Idle;
        assert!((0..100).any(is_idle));
        assert_eq!(engine.unencrypted(), Unencrypted::default());
        for key in keys() {
            assert_eq!(engine.get(&key).unwrap().unwrap(), key.repeat(20));
        }
    }
}
