//! A node that has `sstable` under another name, through the stable API alone. Its other engines depend on `--backend`.

#[path = "../src/engine.rs"]
mod engine;

use std::io::Write as _;
use std::sync::Arc;

use backend::{Capability, Engine, Error, Factory, Feature, GcHooks, Keyring, OpenOptions};

#[global_allocator]
static ALLOCATOR: messina::Allocator = messina::Allocator;

/// Wraps a factory, and hides a feature of it if one is given.
struct Renamed(Box<dyn Factory>, Option<Feature>);

impl Factory for Renamed {
    fn name(&self) -> &'static str {
        "renamed"
    }

    fn features(&self) -> Vec<Feature> {
        let mut features = self.0.features();
        features.retain(|feature| Some(*feature) != self.1);
        features
    }

    fn file_format(&self) -> Option<&'static str> {
        self.0.file_format()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.open_with_keyring(options, hooks, None)
    }

    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        // The tests read in the log what this factory was asked to open.
        let name = options.directory.file_name().unwrap_or_default();
        let line = format!("renamed opens {}\n", name.display());
        drop(std::io::stderr().write_all(line.as_bytes()));
        self.0.open_with_keyring(options, hooks, keyring)
    }
}

/// An engine of release 0.5 that declares checkpoints and makes none, as a wrapper does that lacks the method.
struct Overstated;

impl Factory for Overstated {
    fn name(&self) -> &'static str {
        "overstated"
    }

    fn capabilities(&self) -> &'static [Capability] {
        &[
            Capability::Persistent,
            Capability::CompactionSteps,
            Capability::Checkpoints,
        ]
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        engine::NotebookFactory.open(options, hooks)
    }
}

fn main() -> std::process::ExitCode {
    let is_chosen = |name: &str| std::env::args_os().any(|word| word == name);
    let sstable = || messina::engines().remove(0);
    if is_chosen("overstated") {
        messina::main(&[Box::new(Overstated)])
    } else if is_chosen("sstable") {
        let plain = Renamed(sstable(), Some(Feature::Encryption));
        messina::main(&[Box::new(plain), sstable()])
    } else {
        messina::main(&[Box::new(Renamed(sstable(), None))])
    }
}
