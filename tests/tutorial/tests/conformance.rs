//! The promises of a storage engine, each a test.

#[path = "../src/engine.rs"]
mod engine;

use std::path::PathBuf;

use backend::Factory;
use backend::conformance::EngineUnderTest;

struct Notebooks(tempfile::TempDir);

impl EngineUnderTest for Notebooks {
    fn factory(&self) -> &dyn Factory {
        &engine::NotebookFactory
    }

    fn directory(&self, n: u32) -> PathBuf {
        self.0.path().join(n.to_string())
    }
}

backend::backend_conformance!(
    Notebooks(tempfile::tempdir().unwrap()),
    without power_loss_keeps_what_finished power_loss_in_finish_is_all_or_nothing
);
