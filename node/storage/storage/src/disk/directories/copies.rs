//! Repairs one format file from the other. The files have no checksum, and a flipped bit can give another valid text.

use std::path::Path;

use node_env::files::read_optional;
use node_env::{FileError, FileErrorKind, Files};

use super::{FORMAT_FILE, Format, LOCK_FILE, has_segment, write_format};
use crate::error::StorageError;
use crate::options::StorageOptions;

pub(crate) fn differ_in_one_bit(one: &[u8], other: &[u8]) -> bool {
    let bits = one.iter().zip(other).map(|(a, b)| (a ^ b).count_ones());
    one.len() == other.len() && bits.sum::<u32>() == 1
}

/// If the two files differ in one bit, gives both the text that the other evidence supports. No two nodes have such files.
pub(crate) fn repair(
    files: &dyn Files,
    options: &StorageOptions,
    engine: &str,
) -> Result<(), StorageError> {
    let directories = [&*options.directory, &*options.log_directory];
    if find_damage(files, directories, engine)?.is_none() {
        return Ok(());
    }
    let [data, logs] = directories.map(|directory| files.lock(&directory.join(LOCK_FILE)));
    let _locks = (data?, logs?);
    // Another process may have changed them until now.
    if let Some((directory, format)) = find_damage(files, directories, engine)? {
        write_format(files, directory, &format)?;
        tracing::warn!(directory = %directory.display(), "the file FORMAT was damaged; restored it from its copy");
    }
    Ok(())
}

/// The directory whose file is wrong, and what that should say.
fn find_damage<'a>(
    files: &dyn Files,
    [data, logs]: [&'a Path; 2],
    engine: &str,
) -> Result<Option<(&'a Path, Format)>, FileError> {
    let (Some(of_data), Some(of_logs)) = (read(files, data)?, read(files, logs)?) else {
        return Ok(None);
    };
    if !differ_in_one_bit(&of_data, &of_logs) {
        return Ok(None);
    }
    let parse = |bytes| Format::parse(str::from_utf8(bytes).ok()?);
    let (of_data, of_logs) = match (parse(&of_data), parse(&of_logs)) {
        (Some(of_data), Some(of_logs)) => (of_data, of_logs),
        (Some(intact), None) => return Ok(Some((logs, intact))),
        (None, of_logs) => return Ok(of_logs.map(|intact| (data, intact))),
    };
    let (
        Format::Named {
            id: data_id,
            engine: data_engine,
            version: data_version,
            keyring: data_keyring,
        },
        Format::Named {
            id: log_id,
            engine: log_engine,
            version: log_version,
            keyring: log_keyring,
        },
    ) = (&of_data, &of_logs)
    else {
        return Ok(None);
    };
    let is_data_wrong = if data_id != log_id {
        has_segment(files, logs, &|id| id == *log_id)?
    } else if data_engine != log_engine && (data_engine == engine || log_engine == engine) {
        log_engine == engine
    } else if data_keyring == log_keyring && data_version > log_version {
        // A start raises the version again if the cluster is finalized, and must not close the way back otherwise.
        true
    } else {
        // The keyring tells its own ID, and logs with a higher version are those of an interrupted finalization.
        return Ok(None);
    };
    Ok(Some(if is_data_wrong {
        (data, of_logs)
    } else {
        (logs, of_data)
    }))
}

/// `None` for a file that is missing or far too long, which the claim of the directories reports.
fn read(files: &dyn Files, directory: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match read_optional(files, &directory.join(FORMAT_FILE), 1024) {
        Err(error) if error.kind == FileErrorKind::TooLarge => Ok(None),
        read => read,
    }
}
