//! The storage contract, checked on the engines of a simulated disk.

use std::path::{Path, PathBuf};

use backend::conformance::{EngineUnderTest, FaultKind, Faults, WriteFault};
use backend::{Engine, Factory};
use backend_memory::{Fault, MemoryDisk, MemoryFactory, Operation, SimulatedSstableFactory};
use backend_sstable::Sizes;

/// A disk of its own for each check.
struct MemoryUnderTest {
    disk: MemoryDisk,
    factory: Box<dyn Factory>,
}

impl MemoryUnderTest {
    fn new(factory: impl FnOnce(MemoryDisk) -> Box<dyn Factory>) -> Self {
        let disk = MemoryDisk::new();
        let factory = factory(disk.clone());
        Self { disk, factory }
    }

    fn memory() -> Self {
        Self::new(|disk| Box::new(MemoryFactory::new(disk)))
    }

    fn sstable(sizes: Sizes) -> Self {
        Self::new(|disk| Box::new(SimulatedSstableFactory::with_sizes(disk, sizes)))
    }

    fn disk(&self) -> &MemoryDisk {
        &self.disk
    }
}

impl EngineUnderTest for MemoryUnderTest {
    fn factory(&self) -> &dyn Factory {
        &*self.factory
    }

    fn directory(&self, n: u32) -> PathBuf {
        PathBuf::from(format!("/database-{n}"))
    }

    fn faults(&self) -> Option<&dyn Faults> {
        Some(self)
    }
}

impl Faults for MemoryUnderTest {
    fn supported(&self) -> &[FaultKind] {
        &[
            FaultKind::RefuseWrites,
            FaultKind::LosePower,
            FaultKind::FlipByte,
            FaultKind::HoldInstall,
        ]
    }

    fn refuse_writes(&self, fault: WriteFault) {
        match fault {
            WriteFault::NoSpace => self.disk().set_capacity(Some(self.disk().used_bytes())),
            WriteFault::Io => self.disk().refuse_writes(Some(Fault::Io)),
        }
    }

    fn allow_writes(&self) {
        self.disk().set_capacity(None);
        self.disk().refuse_writes(None);
    }

    fn lose_power(&self, seed: u64) {
        self.disk().crash(seed);
    }

    fn lose_power_in_finish(&self, seed: u64) {
        self.disk()
            .inject(Operation::Install, 0, Fault::Crash { seed });
    }

    fn flip_byte(&self, directory: &Path, seed: u64) -> bool {
        self.disk().damage(directory, seed)
    }

    fn while_install_held(&self, _engine: &dyn Engine, body: &mut dyn FnMut()) {
        self.disk().while_install_held(body);
    }
}

backend::backend_conformance!(MemoryUnderTest::memory());

/// Groups of 32 KiB split in many of the checks.
mod sstable {
    use super::{MemoryUnderTest, Sizes};

    backend::backend_conformance!(MemoryUnderTest::sstable(Sizes::divided_by(1 << 13)));
}

/// An encrypted database keeps every clause too, also when the power fails.
mod encrypted_sstable {
    use backend::conformance::Encrypted;

    use super::{MemoryUnderTest, SimulatedSstableFactory, Sizes};

    fn under_test() -> MemoryUnderTest {
        MemoryUnderTest::new(|disk| {
            let factory = SimulatedSstableFactory::with_sizes(disk, Sizes::divided_by(1 << 13));
            Box::new(Encrypted::new(factory))
        })
    }

    backend::backend_conformance!(under_test());
}

#[test]
fn the_report_reads_well() {
    let report = backend::conformance::run(&|| Box::new(MemoryUnderTest::memory()));
    assert!(report.conforms(), "{report}");
    assert!(
        report
            .to_string()
            .ends_with(" passed, 0 failed, 0 skipped\n"),
        "{report}"
    );
    assert!(
        report
            .to_json()
            .starts_with("{\"engine\":\"memory\",\"conforms\":true,\"checks\":[{\"name\":")
    );
}

/// An engine, and its callers, written against an earlier release.
mod released_names {
    use std::path::PathBuf;
    use std::sync::Arc;

    use backend::Goal::Everything;
    use backend::conformance::{CHECKS, Subject, Verdict};
    use backend::folder::{Folder, cached_files, cached_files_under, create_durably, sync_folder};
    use backend::{Factory, Goal, KeepAll, OpenOptions, Progress};
    use backend_memory::{MemoryDisk, MemoryFactory};

    struct Old(MemoryFactory);

    impl Subject for Old {
        fn factory(&self) -> &dyn Factory {
            &self.0
        }

        fn directory(&self, n: u32) -> PathBuf {
            PathBuf::from(format!("/database-{n}"))
        }
    }

    #[test]
    fn subject_goal_and_survivors_still_work() {
        let make = || Box::new(Old(MemoryFactory::new(MemoryDisk::new()))) as Box<dyn Subject>;
        assert_eq!(CHECKS[0].run(&make).verdict, Verdict::Passed);

        let engine = make()
            .factory()
            .open(&OpenOptions::new("/old"), Arc::new(KeepAll))
            .unwrap();
        let mut ingest = engine.ingest().unwrap();
        ingest.put(b"key", b"value").unwrap();
        ingest.finish().unwrap();
        assert_eq!(engine.compact(Goal::Due).unwrap(), Progress::Idle);
        assert_ne!(engine.compact(Everything).unwrap(), Progress::Idle);
        assert_eq!(
            engine.survivors().get(b"key").unwrap().unwrap(),
            &b"value"[..]
        );
    }

    #[test]
    fn folder_still_works() {
        let root = tempfile::tempdir().unwrap();
        let parent = root.path().join("parent");
        create_durably(&parent).unwrap();
        let folder = Folder::open(&parent.join("engine")).unwrap();
        folder.refuse_foreign_files(|_| false).unwrap();
        folder.replace("map", |file| file.write_all(b"x")).unwrap();
        sync_folder(folder.path()).unwrap();
        assert!(folder.refuse_foreign_files(|_| false).is_err());
        assert!(cached_files() >= cached_files_under(0));
    }
}
