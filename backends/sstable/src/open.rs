//! Opening a directory: its manifest, and the files that the manifest lacks or that lack it.

use std::path::Path;
use std::sync::Arc;

use backend::{Error, Keyring, OpenOptions};

use crate::data_files::DataFiles;
use crate::file_names::{self, MANIFEST, NEW_MANIFEST};
use crate::file_system::FileSystem;
use crate::hooks::Hooks;
use crate::manifest::Manifest;
use crate::sizes::Sizes;
use crate::state::State;
use crate::table::TableCache;
use crate::version::Version;
use crate::view::{Context, View};

/// Reads the manifest and the names in the directory, and no other file unless keys are lost.
pub(crate) fn open(
    file_system: &Arc<dyn FileSystem>,
    sizes: Sizes,
    options: &OpenOptions,
    hooks: Hooks,
    keyring: Option<Arc<Keyring>>,
) -> Result<State, Error> {
    let directory = absolute(&options.directory)?;
    let lock = file_system.lock_directory(&directory)?;
    let names = file_system.list(&directory);
    let names = names.map_err(|error| Error::io("read the database directory", error))?;
    let cache = TableCache::new(
        Arc::clone(file_system),
        options.cache_bytes,
        hooks.extractor,
        keyring,
    );
    let files = DataFiles::new(Arc::clone(file_system), &directory, cache);
    let has_manifest = names.iter().any(|name| name == MANIFEST);
    let (mut manifest, version) = if has_manifest {
        Manifest::open(&files)?
    } else {
        refuse_files_without_manifest(&directory, &names)?;
        (Manifest::absent(&files, &directory), Version::default())
    };

    let numbers = names.iter().filter_map(|name| file_names::parse_data(name));
    let orphans = find_orphans(&version, numbers.collect())?;
    if !orphans.is_empty() {
        manifest.erase_room();
    }
    if has_manifest {
        manifest.encrypt(&version)?;
    }
    for orphan in orphans {
        files.retire(files.handle(orphan));
    }
    if names.iter().any(|name| name == NEW_MANIFEST) {
        // It only takes room, and the next new manifest replaces it.
        file_system.remove(&directory.join(NEW_MANIFEST)).ok();
    }
    let view = View::new(
        Arc::new(crate::salvage::with_filters(version, &files, &names)),
        Context::new(hooks.clone(), lock),
    );
    let state = State::new(hooks, sizes, files, manifest, view);
    state.remove_unused_files();
    if names.iter().any(|name| name == file_names::ACCEPT_LOSSES) {
        crate::salvage::accept_losses(&state)?;
    }
    Ok(state)
}

/// A path that has a parent, and that stays right when the working directory changes.
pub(crate) fn absolute(directory: &Path) -> Result<std::path::PathBuf, Error> {
    std::path::absolute(directory)
        .map_err(|error| Error::io("resolve the database directory", error))
}

fn refuse_files_without_manifest(directory: &Path, names: &[String]) -> Result<(), Error> {
    let shown = directory.display();
    if let Some(name) = names
        .iter()
        .find(|name| file_names::parse_data(name).is_some())
    {
        let what = format!("{shown} contains {name}, but its file {MANIFEST} is missing");
        return Err(Error::Corrupt { what });
    }
    match names.iter().find(|name| *name != NEW_MANIFEST) {
        Some(name) => Err(Error::Format {
            what: format!("{shown} contains {name} but no database of this engine"),
        }),
        None => Ok(()),
    }
}

/// The files among `present` that the version lacks.
///
/// # Errors
/// A file of the version is missing. It may only have been moved, so its keys are not given up.
fn find_orphans(version: &Version, mut present: Vec<u64>) -> Result<Vec<u64>, Error> {
    present.sort_unstable();
    let mut present = present.into_iter().peekable();
    let (mut orphans, mut missing) = (Vec::new(), Vec::new());
    for file in version.files().map(|used| &used.file) {
        orphans.extend(std::iter::from_fn(|| {
            present.next_if(|it| *it < file.number)
        }));
        if present.next_if_eq(&file.number).is_none() {
            missing.push(file);
        }
    }
    let Some((first, others)) = missing.split_first() else {
        orphans.extend(present);
        return Ok(orphans);
    };
    let others = match others.len() {
        0 => String::new(),
        1 => ", and so is 1 more".to_owned(),
        count => format!(", and so are {count} more"),
    };
    Err(Error::Corrupt {
        what: format!(
            "the data file {} is missing{others} (an empty file of that name marks its keys as lost)",
            first.handle.path().display()
        ),
    })
}
