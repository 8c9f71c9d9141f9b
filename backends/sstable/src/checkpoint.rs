//! Checkpoints: another name for each data file, which never changes, and a manifest of their own.

use std::io;
use std::path::Path;

use backend::Error;

use crate::file_names;
use crate::manifest::Manifest;
use crate::open::absolute;
use crate::state::State;

/// Makes `directory` a database with the current version. Installs go on meanwhile.
pub(crate) fn checkpoint(state: &State, directory: &Path) -> Result<(), Error> {
    // The view keeps its files from being removed.
    let view = state.view()?;
    let file_system = &state.files.file_system;
    let target = absolute(directory)?;
    let not_empty = || Error::NotEmpty {
        directory: directory.to_owned(),
    };
    match file_system.list(&target) {
        Ok(names) if names.is_empty() => {}
        Ok(_) => return Err(not_empty()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Err(not_empty()),
        Err(error) => return Err(Error::io("read the directory of a checkpoint", error)),
    }
    let _lock = match file_system.lock_directory(&target) {
        Err(Error::Locked { .. }) => return Err(not_empty()),
        locked => locked?,
    };
    let linking = |error| Error::io("link a data file into a checkpoint", error);
    for file in view.version.files().map(|used| &used.file) {
        let name = target.join(file_names::data(file.number));
        file_system
            .link(file.handle.path(), &name)
            .map_err(linking)?;
    }
    // The manifest comes last, so that a part of a checkpoint never opens.
    file_system.sync_directory(&target).map_err(linking)?;
    Manifest::absent(&state.files, &target).write_checkpoint(&view.version)
}
