//! The conformance suite, run on the engine.

use std::path::PathBuf;

use backend::Factory;
use backend::conformance::{EngineUnderTest, Feature};

use crate::engine::NotebookFactory;

struct Notebooks(tempfile::TempDir);

impl EngineUnderTest for Notebooks {
    fn factory(&self) -> &dyn Factory {
        &NotebookFactory
    }

    fn directory(&self, n: u32) -> PathBuf {
        self.0.path().join(n.to_string())
    }
}

backend::backend_conformance!(
    Notebooks(tempfile::tempdir().unwrap()),
    without power_loss_keeps_what_finished power_loss_in_finish_is_all_or_nothing
);

/// The checks of other features pass without running.
#[test]
fn the_suite_sees_the_features_of_the_engine() {
    for feature in [Feature::Changes, Feature::Merge, Feature::Files, Feature::Encryption] {
        assert!(feature.is_supported_by(&NotebookFactory), "{}", feature.name());
    }
}
