//! Loss of power at every sync of a real run, on real files.
//!
//! The trial runs its program again under a recorder of system calls (`recorder`), which stops it at every sync and keeps
//! what the folder looks like. `image` then makes the folders that a loss of power could leave at that moment: only
//! what POSIX promises (a file's bytes after a sync of the file, a folder's entries after a sync of the folder), and
//! mixtures in which some of the unsynced bytes and entries made it. Each is opened and compared with what the run had
//! been told was done.

#[cfg(target_os = "linux")]
mod image;
#[cfg(target_os = "linux")]
mod recorder;
#[cfg(target_os = "linux")]
mod workload;

use backend::Factory;

use crate::harness;

/// The syncs that something is lost without. The trial ignores them, one kind after the other, and must see it: that shows
/// that it can fail.
#[derive(Clone, Copy, Debug)]
pub enum Needed {
    /// Every kind.
    Every,
    /// These, such as `folder data` or `file data/engine/tables/#`; others are made twice.
    Only(&'static [&'static str]),
}

/// What a program did to a folder, sync by sync.
#[cfg(target_os = "linux")]
pub struct Recording(Vec<recorder::CrashPoint>);

#[cfg(target_os = "linux")]
impl Recording {
    /// Runs `command` to its end, and follows its changes of `folder`.
    ///
    /// # Errors
    /// The reason why this machine cannot trace a program.
    pub fn of(folder: &std::path::Path, command: std::process::Command) -> Result<Self, String> {
        let recording = recorder::record_command(folder, command);
        recording
            .map(Self)
            .map_err(|recorder::Unavailable(why)| why)
    }

    /// The folder as a loss of power could leave it at each sync, and at the end.
    pub fn images(&self) -> impl Iterator<Item = std::io::Result<tempfile::TempDir>> {
        image::images(&self.0)
    }
}

/// The `main` of the trial.
///
/// # Panics
/// When something that was finished is lost, or an ingest is half there.
#[cfg(not(target_os = "linux"))]
pub fn main(_factory: &dyn Factory, _needed: Needed) {
    if harness::should_run("power_loss") {
        harness::skip("power loss", "the recorder needs Linux");
    }
}

/// The `main` of the trial.
///
/// # Panics
/// When something that was finished is lost, or an ingest is half there.
#[cfg(target_os = "linux")]
pub fn main(factory: &dyn Factory, needed: Needed) {
    use std::collections::BTreeSet;

    use image::{HonouredSyncs, Loss, Trial};

    if let Some(directory) = std::env::var_os(recorder::CHILD_VARIABLE) {
        workload::run(factory, std::path::Path::new(&directory));
        return;
    }
    if !harness::should_run("power_loss") {
        return;
    }
    let folder = tempfile::TempDir::new()
        .unwrap_or_else(|error| panic!("no folder for the recorded run: {error}"));
    let recording = match recorder::record(folder.path()) {
        Ok(recording) => recording,
        Err(recorder::Unavailable(reason)) => {
            harness::skip(&format!("power loss, {}", factory.name()), &reason);
            return;
        }
    };
    assert_eq!(
        recording.last().map(|moment| moment.acknowledged),
        Some(workload::steps(factory).len()),
        "the run ended early"
    );

    let mut trial = Trial {
        factory,
        recording: &recording,
        opened: 0,
    };
    for loss in [
        Loss::Everything,
        Loss::Some { seed: 1 },
        Loss::Some { seed: 2 },
    ] {
        let found = trial.replay(&HonouredSyncs::All, loss);
        assert_eq!(found, None, "power loss that loses {loss:?}");
    }
    let kinds: BTreeSet<_> = recording
        .iter()
        .filter_map(|moment| image::kind(&recording, moment))
        .collect();
    let needed: Vec<_> = match needed {
        Needed::Every => kinds.iter().cloned().collect(),
        Needed::Only(kinds) => kinds.iter().map(|kind| (*kind).to_owned()).collect(),
    };
    for kind in needed {
        let found = trial.replay(&HonouredSyncs::AllBut(kind.clone()), Loss::Everything);
        assert!(
            found.is_some(),
            "without the syncs of {kind} nothing was lost; there are {kinds:?}"
        );
    }
    println!(
        "power loss: {} syncs of {} kinds, {} folders opened",
        recording.len() - 1,
        kinds.len(),
        trial.opened
    );
}
