//! The storage contract, checked on `lsm-tree` with real files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use backend::conformance::{EngineUnderTest, FaultKind, Faults, WriteFault};
use backend::{Engine, Error, Factory, Feature, GcHooks, OpenOptions};
use backend_lsm::{FaultSwitch, LsmEngine, LsmFactory, Refusal};
use parking_lot::Mutex;
use tempfile::TempDir;

/// A folder of its own for each check, and the engines opened in it.
struct LsmUnderTest {
    folder: TempDir,
    factory: Remembering,
    faults: Arc<FaultSwitch>,
}

/// Opens engines and remembers them, so that a fault finds the engine behind the trait.
struct Remembering {
    factory: LsmFactory,
    opened: Mutex<Vec<Weak<LsmEngine>>>,
}

impl LsmUnderTest {
    fn new() -> Self {
        let faults = Arc::new(FaultSwitch::default());
        let factory = LsmFactory::default().with_faults(faults.clone());
        Self {
            folder: TempDir::new().expect("a temporary folder"),
            factory: Remembering {
                factory,
                opened: Mutex::default(),
            },
            faults,
        }
    }
}

impl Factory for Remembering {
    fn name(&self) -> &'static str {
        self.factory.name()
    }

    fn features(&self) -> Vec<Feature> {
        self.factory.features()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let engine = self.factory.open_engine(options, hooks)?;
        let mut opened = self.opened.lock();
        opened.push(Arc::downgrade(&engine));
        Ok(engine)
    }
}

impl EngineUnderTest for LsmUnderTest {
    fn factory(&self) -> &dyn Factory {
        &self.factory
    }

    fn directory(&self, n: u32) -> PathBuf {
        self.folder.path().join(format!("database-{n}"))
    }

    fn faults(&self) -> Option<&dyn Faults> {
        Some(self)
    }
}

impl Faults for LsmUnderTest {
    fn supported(&self) -> &[FaultKind] {
        &[
            FaultKind::RefuseWrites,
            FaultKind::FlipByte,
            FaultKind::HoldInstall,
        ]
    }

    fn refuse_writes(&self, fault: WriteFault) {
        self.faults.set(Some(match fault {
            WriteFault::NoSpace => Refusal::NoSpace,
            WriteFault::Io => Refusal::Io,
        }));
    }

    fn allow_writes(&self) {
        self.faults.set(None);
    }

    fn lose_power(&self, _seed: u64) {
        panic!("not supported");
    }

    fn lose_power_in_finish(&self, _seed: u64) {
        panic!("not supported");
    }

    /// Changes a byte of the largest table file or, now and then, of the manifest.
    fn flip_byte(&self, directory: &Path, seed: u64) -> bool {
        let folder = if seed % 4 == 3 {
            directory.to_owned()
        } else {
            directory.join("tables")
        };
        let files = fs::read_dir(folder)
            .expect("the folder")
            .map(|entry| entry.expect("an entry").path());
        let files = files.filter(|path| path.is_file() && !path.ends_with("lock"));
        let Some(file) = files.max_by_key(|path| path.metadata().expect("its size").len()) else {
            return false;
        };
        let mut bytes = fs::read(&file).expect("the file");
        let at = usize::try_from(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 8).expect("64 bits")
            % bytes.len();
        *bytes.get_mut(at).expect("a byte") ^= 0x10;
        let flipped = file.with_extension("flipped");
        fs::File::create(&flipped)
            .and_then(|mut out| std::io::Write::write_all(&mut out, &bytes))
            .expect("written");
        fs::copy(&flipped, &file).expect("copied");
        #[expect(clippy::disallowed_methods, reason = "the test's own file")]
        fs::remove_file(&flipped).expect("removed");
        true
    }

    fn while_install_held(&self, _engine: &dyn Engine, body: &mut dyn FnMut()) {
        let opened = self.factory.opened.lock();
        let engine = opened
            .last()
            .and_then(Weak::upgrade)
            .expect("an open engine");
        drop(opened);
        engine.while_install_held(body).expect("an open engine");
    }
}

// Real files lose power in `power_loss`, where every sync of a run is a place to stop at.
backend::backend_conformance!(
    LsmUnderTest::new(),
    without power_loss_keeps_what_finished power_loss_in_finish_is_all_or_nothing
);
