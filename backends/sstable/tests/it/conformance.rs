//! The storage contract, checked on real files.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use backend::conformance::{EngineUnderTest, FaultKind, Faults, WriteFault};
use backend::{Engine, Factory};

use crate::support::{Database, list};

impl EngineUnderTest for Database {
    fn factory(&self) -> &dyn Factory {
        &self.factory
    }

    fn directory(&self, n: u32) -> PathBuf {
        self.root.path().join(format!("database-{n}"))
    }

    fn faults(&self) -> Option<&dyn Faults> {
        Some(self)
    }
}

impl Faults for Database {
    fn supported(&self) -> &[FaultKind] {
        &[
            FaultKind::RefuseWrites,
            FaultKind::FlipByte,
            FaultKind::HoldInstall,
        ]
    }

    fn refuse_writes(&self, fault: WriteFault) {
        let kind = match fault {
            WriteFault::NoSpace => ErrorKind::StorageFull,
            WriteFault::Io => ErrorKind::Other,
        };
        self.files
            .fail(move |call, _| (call == "write").then_some(kind));
    }

    fn allow_writes(&self) {
        self.files.heal();
    }

    fn lose_power(&self, _seed: u64) {
        panic!("not supported");
    }

    fn lose_power_in_finish(&self, _seed: u64) {
        panic!("not supported");
    }

    /// Changes a byte of the largest data file; `damaged_files` does the same to the manifest.
    fn flip_byte(&self, directory: &Path, seed: u64) -> bool {
        let files = list(directory).into_iter();
        let files = files.filter(|path| path.extension().is_some_and(|it| it == "sst"));
        let Some(file) = files.max_by_key(|path| path.metadata().expect("its size").len()) else {
            return false;
        };
        let mut bytes = std::fs::read(&file).expect("the file");
        let at = usize::try_from(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 8).expect("64 bits")
            % bytes.len();
        *bytes.get_mut(at).expect("a byte") ^= 0x10;
        std::fs::write(&file, bytes).expect("written");
        true
    }

    fn while_install_held(&self, engine: &dyn Engine, body: &mut dyn FnMut()) {
        self.files.take_calls();
        std::thread::scope(|scope| {
            let _held = self.files.hold_manifest_syncs();
            scope.spawn(|| {
                let mut ingest = engine.ingest().expect("an ingest");
                ingest
                    .delete(b"\xffa key that no check uses")
                    .expect("a delete");
                ingest.finish().expect("an install");
            });
            self.files.wait_for(1, "sync manifest");
            body();
        });
    }
}

// Real files lose power in `power_loss`, where every sync of a run is a place to stop at.
backend::backend_conformance!(
    Database::new(),
    without power_loss_keeps_what_finished power_loss_in_finish_is_all_or_nothing
);
