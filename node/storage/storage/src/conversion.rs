//! Converts the data directory of a stopped node to another engine, through the public API of both.
//!
//! ```text
//!  CONVERSION names the target ─► copy into engine.new ─► compare ─► FORMAT names the target ─► engine.new replaces engine
//! ```
//!
//! The data directory's `FORMAT` is the commit. Until then the original is only read, and a second run resumes the copy behind its
//! last key. A node that starts before the commit deletes the copy, since it will change the original. One that starts after it
//! completes the renames. The commit logs stay as they are, because the copy includes their flushed positions.

mod copy;
pub(crate) mod files;
mod hooks;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::{Engine, Factory, Feature, OpenOptions};
use node_env::{Env, FileError};

pub use self::copy::{ConversionProgress, ConversionStage, Converted};
use self::files::ConversionFiles;
use self::hooks::ConversionHooks;
use crate::disk::directories::{self, stored_engine, stored_keyring};
use crate::engine::compression::engine::with_decompression;
use crate::engine::panic_safe::{PanicSafeEngine, catch_panic};
use crate::error::StorageError;
use crate::options::StorageOptions;

/// Each block is read once, so only indexes are worth caching.
const CACHE_BYTES: u64 = 16 << 20;

/// Why a directory was not converted. Its original is whole after each of them.
#[derive(Debug, thiserror::Error)]
pub enum ConversionError {
    /// The directory has no `FORMAT`.
    #[error("{} has no data of a node; give the options of the node after `--`", .0.display())]
    NoData(PathBuf),
    /// The program lacks the engine, or it keeps nothing.
    #[error("cannot convert from or to the engine {found:?}; the persistent engines are {known}")]
    UnknownEngine {
        /// The name that was given or stored.
        found: String,
        /// The engines that would do.
        known: String,
    },
    /// The copy would be in the clear.
    #[error("{} is encrypted, and cannot be converted; replace the node instead", .0.display())]
    Encrypted(PathBuf),
    /// The original has lost ranges, which the copy could not mark.
    #[error(
        "key ranges of the data were lost to damage ({0} in all); start the node and run `messina nodetool repair` first"
    )]
    Lost(usize),
    /// The engine's directory could not be replaced by a rename.
    #[error("{} is a link or a mount point; move its files into a plain directory of that name first", .0.display())]
    NotRenamable(PathBuf),
    /// The copy would not fit.
    #[error(
        "the copy needs about {needed_mib} MiB, but only {free_mib} MiB are free; free some space, or replace the node instead"
    )]
    NoSpace {
        /// What is left to copy.
        needed_mib: u64,
        /// What the file system has.
        free_mib: u64,
    },
    /// The copy is not the original.
    #[error(
        "the copy differed from the original ({0}) and was deleted; run the command again, and check the disk if that recurs"
    )]
    Differs(String),
    /// The copy is complete, and may or may not have taken the place of the original.
    #[error("{0}; the copy is complete, so run the same command again to finish")]
    Unfinished(StorageError),
    /// An engine or a file failed.
    #[error("{0}; the original is unchanged, and the same command resumes")]
    Storage(#[from] StorageError),
}

impl From<backend::Error> for ConversionError {
    fn from(error: backend::Error) -> Self {
        Self::Storage(error.into())
    }
}

impl From<FileError> for ConversionError {
    fn from(error: FileError) -> Self {
        Self::Storage(error.into())
    }
}

/// Gives the directories of `options` the engine `target`, which is one of `engines`. Blocks.
///
/// Returns `None` if they have it already.
///
/// # Errors
/// See [`ConversionError`].
pub fn convert(
    env: &Env,
    options: &StorageOptions,
    engines: &[Box<dyn Factory>],
    target: &str,
    report: &mut dyn FnMut(ConversionProgress),
) -> Result<Option<Converted>, ConversionError> {
    let (files, directory) = (&*env.files, &options.directory);
    let target = find(engines, target)?;
    let stored = stored_engine(files, directory)?;
    let source = find(
        engines,
        &stored.ok_or(ConversionError::NoData(directory.clone()))?,
    )?;
    let _locks = directories::claim(files, options, source, &mut env.rng("directories"))?;
    if source.name() != target.name() && stored_keyring(files, directory)?.is_some() {
        return Err(ConversionError::Encrypted(directory.clone()));
    }
    let conversion = ConversionFiles::new(files, options);
    if conversion.target()?.as_deref() != Some(target.name()) || source.name() == target.name() {
        conversion.settle(source.name())?;
    } else {
        conversion.check_engine(source.name(), target.name())?;
    }
    if source.name() == target.name() {
        return Ok(None);
    }
    if !conversion.is_engine_renamable() {
        return Err(ConversionError::NotRenamable(options.engine_directory()));
    }
    let original = with_decompression(open(source, &options.engine_directory())?)?;
    match original.damage().lost.len() {
        0 => conversion.begin(target.name())?,
        ranges => return Err(ConversionError::Lost(ranges)),
    }
    let converted = copy_and_compare(env, &*original, target, &conversion.copy(), report);
    original.close()?;
    drop(original);
    if let Err(ConversionError::Differs(_)) = converted {
        conversion.settle(source.name())?;
    }
    let converted = converted?;
    conversion.mark_snapshots(source.name())?;
    let commit = || {
        directories::set_engine(files, options, target.name())?;
        conversion.settle(target.name())
    };
    commit().map_err(ConversionError::Unfinished)?;
    Ok(Some(converted))
}

fn find<'a>(
    engines: &'a [Box<dyn Factory>],
    name: &str,
) -> Result<&'a dyn Factory, ConversionError> {
    let is_persistent = |engine: &&dyn Factory| Feature::Persistent.is_supported_by(*engine);
    let persistent = engines.iter().map(|engine| &**engine).filter(is_persistent);
    let found = persistent.clone().find(|engine| engine.name() == name);
    found.ok_or_else(|| ConversionError::UnknownEngine {
        found: name.to_owned(),
        known: Vec::from_iter(persistent.map(Factory::name)).join(", "),
    })
}

fn open(factory: &dyn Factory, directory: &Path) -> Result<Arc<dyn Engine>, backend::Error> {
    let options = OpenOptions {
        directory: directory.to_owned(),
        cache_bytes: CACHE_BYTES,
    };
    let engine = catch_panic(|| factory.open(&options, Arc::new(ConversionHooks::new())))?;
    Ok(Arc::new(PanicSafeEngine::new(engine)))
}

fn copy_and_compare(
    env: &Env,
    original: &dyn Engine,
    target: &dyn Factory,
    directory: &Path,
    report: &mut dyn FnMut(ConversionProgress),
) -> Result<Converted, ConversionError> {
    let differs = |error| match error {
        backend::Error::Corrupt { .. } | backend::Error::Format { .. } => {
            ConversionError::Differs(error.to_string())
        }
        other => other.into(),
    };
    let engine = open(target, directory).map_err(differs)?;
    let needed = original.stats().disk_bytes;
    let needed = needed.saturating_sub(engine.stats().disk_bytes);
    let free = env.files.available_space(directory)?;
    if free < needed {
        return Err(ConversionError::NoSpace {
            needed_mib: needed.div_ceil(1 << 20),
            free_mib: free >> 20,
        });
    }
    copy::copy(original, &*engine, env.bugs, report)?;
    engine.close()?;
    drop(engine);
    // What a node will find counts, not what the engine remembers.
    let engine = open(target, directory).map_err(differs)?;
    let converted = copy::compare(original, &*engine, env.bugs, report)?;
    engine.close()?;
    Ok(converted)
}
