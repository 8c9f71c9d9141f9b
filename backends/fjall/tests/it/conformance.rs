//! The storage contract, checked on fjall with real files.

use std::fs;
use std::path::{Path, PathBuf};

use backend::conformance::{EngineUnderTest, FaultKind, Faults, WriteFault};
use backend::{Engine, Factory};
use backend_fjall::FjallFactory;
use tempfile::TempDir;

/// A folder of its own for each check.
struct FjallUnderTest {
    folder: TempDir,
}

impl FjallUnderTest {
    fn new() -> Self {
        Self {
            folder: TempDir::new().expect("a temporary folder"),
        }
    }
}

impl EngineUnderTest for FjallUnderTest {
    fn factory(&self) -> &dyn Factory {
        &FjallFactory
    }

    fn directory(&self, n: u32) -> PathBuf {
        self.folder.path().join(format!("database-{n}"))
    }

    fn faults(&self) -> Option<&dyn Faults> {
        Some(self)
    }
}

impl Faults for FjallUnderTest {
    fn supported(&self) -> &[FaultKind] {
        &[FaultKind::FlipByte]
    }

    fn refuse_writes(&self, _fault: WriteFault) {
        panic!("not supported");
    }

    fn allow_writes(&self) {
        panic!("not supported");
    }

    fn lose_power(&self, _seed: u64) {
        panic!("not supported");
    }

    fn lose_power_in_finish(&self, _seed: u64) {
        panic!("not supported");
    }

    /// Changes a byte of the largest table file of the map.
    fn flip_byte(&self, directory: &Path, seed: u64) -> bool {
        let files = fs::read_dir(directory.join("database/keyspaces/1/tables"))
            .expect("the folder of tables")
            .map(|entry| entry.expect("an entry").path());
        let Some(file) = files.max_by_key(|path| path.metadata().expect("its size").len()) else {
            return false;
        };
        let mut bytes = fs::read(&file).expect("the file");
        let at = usize::try_from(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 8).expect("64 bits")
            % bytes.len();
        *bytes.get_mut(at).expect("a byte") ^= 0x10;
        fs::File::create(&file)
            .and_then(|mut out| std::io::Write::write_all(&mut out, &bytes))
            .expect("written");
        true
    }

    fn while_install_held(&self, _engine: &dyn Engine, _body: &mut dyn FnMut()) {
        panic!("not supported");
    }
}

// Real files lose power in `power_loss`, where every sync of a run is a place to stop at.
backend::backend_conformance!(
    FjallUnderTest::new(),
    without power_loss_keeps_what_finished power_loss_in_finish_is_all_or_nothing
);
