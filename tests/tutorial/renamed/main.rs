//! A node whose only engine is `sstable` under another name, through the stable API alone.

use std::io::Write as _;
use std::sync::Arc;

use backend::{Engine, Error, Factory, Feature, GcHooks, Keyring, OpenOptions};

#[global_allocator]
static ALLOCATOR: messina::Allocator = messina::Allocator;

struct Renamed(Box<dyn Factory>);

impl Factory for Renamed {
    fn name(&self) -> &'static str {
        "renamed"
    }

    fn features(&self) -> Vec<Feature> {
        self.0.features()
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

fn main() -> std::process::ExitCode {
    messina::main(&[Box::new(Renamed(messina::engines().remove(0)))])
}
