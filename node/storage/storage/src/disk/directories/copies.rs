//! Repairs one format file from the other. The files have no checksum, and a flipped bit can give another valid text.

use std::path::Path;

use node_env::files::read_optional;
use node_env::{FileError, FileErrorKind, Files};

use super::{FORMAT_FILE, Format, INDEXED_VERSION, LOCK_FILE, has_segment, write_format};
use crate::commitlog::DirectoryId;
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
    let is_in_logs = |wanted: DirectoryId| has_segment(files, logs, &|id| id == wanted);
    compare(
        (data, of_data.as_slice()),
        (logs, of_logs.as_slice()),
        engine,
        &is_in_logs,
    )
}

fn parse(bytes: &[u8]) -> Option<Format> {
    Format::parse(str::from_utf8(bytes).ok()?)
}

/// As [`find_damage`], for the contents of the files. `is_in_logs` tells whether a segment of a commit log has an ID.
fn compare<'a>(
    (data, of_data): (&'a Path, &[u8]),
    (logs, of_logs): (&'a Path, &[u8]),
    engine: &str,
    is_in_logs: &dyn Fn(DirectoryId) -> Result<bool, FileError>,
) -> Result<Option<(&'a Path, Format)>, FileError> {
    if !differ_in_one_bit(of_data, of_logs) {
        return Ok(None);
    }
    let (of_data, of_logs) = match (parse(of_data), parse(of_logs)) {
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
        is_in_logs(*log_id)?
    } else if data_engine != log_engine && (data_engine == engine || log_engine == engine) {
        log_engine == engine
    } else if data_keyring == log_keyring && data_version > log_version {
        // A start raises the version again if the cluster is finalized, and must not close the way back otherwise.
        // But logs that have the version 2 beside finalized data are wrong, since no current engine was written with it.
        *log_version == INDEXED_VERSION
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

/// Compares any bytes, as a file `FORMAT`, with a copy that has a flipped bit. The first two bytes choose the bit.
///
/// # Panics
/// The parser or the repair has a bug.
#[doc(hidden)]
pub fn fuzz_format_files(bytes: &[u8]) {
    let Some((bit, text)) = bytes.split_first_chunk::<2>() else {
        return;
    };
    let (bit, mut flipped) = (usize::from(u16::from_le_bytes(*bit)), text.to_vec());
    if let Some(byte) = flipped.get_mut(bit / 8) {
        *byte ^= 1 << (bit % 8);
    }
    let (data, logs) = (Path::new("data"), Path::new("logs"));
    for (of_data, of_logs) in [(text, flipped.as_slice()), (flipped.as_slice(), text)] {
        let is_in_logs = |id: DirectoryId| Ok(id.to_bytes().contains(&0));
        let found = compare((data, of_data), (logs, of_logs), "sstable", &is_in_logs);
        if let Ok(Some((wrong, format))) = found {
            let copy = parse(if wrong == data { of_logs } else { of_data });
            assert_eq!(parse(format.to_string().as_bytes()), copy);
            assert_eq!(Some(format), copy);
        }
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    /// The identity, the engine and the version in a file.
    fn named(format: Option<Format>) -> (DirectoryId, String, u8) {
        match format {
            Some(Format::Named {
                id,
                engine,
                version,
                ..
            }) => (id, engine, version),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn logs_with_the_second_version_do_not_lower_that_of_the_data() {
        let (data, logs) = (Path::new("data"), Path::new("logs"));
        let text =
            |version: u8| format!("messina data {version}\nidentity {:032x}\nengine lsm\n", 7);
        let (of_data, of_logs) = (text(6), text(2));
        let found = compare(
            (data, of_data.as_bytes()),
            (logs, of_logs.as_bytes()),
            "lsm",
            &|_| Ok(true),
        );
        let (wrong, format) = found.unwrap().unwrap();
        assert_eq!((wrong, format.to_string()), (logs, of_data));
    }

    #[test]
    fn no_flipped_bit_changes_the_owner_or_raises_the_version_of_the_data() {
        let mut rng = SeededRng::new(1);
        let (data, logs) = (Path::new("data"), Path::new("logs"));
        for _ in 0..40 {
            let id = DirectoryId::random(&mut rng);
            let engine = ["sstable", "lsm", "fjall"][rng.index(3)];
            let (version, is_encrypted) =
                [(3, false), (4, false), (5, true), (6, false), (6, true)][rng.index(5)];
            let format = Format::Named {
                id,
                engine: engine.to_owned(),
                version,
                keyring: is_encrypted.then(|| format!("{:016x}", rng.next_u64())),
            };
            let text = format.to_string().into_bytes();
            for (copy, bit) in (0..8 * text.len()).flat_map(|bit| [(0_usize, bit), (1, bit)]) {
                let mut texts = [text.clone(), text.clone()];
                texts[copy][bit / 8] ^= 1 << (bit % 8);
                let is_in_logs = |found: DirectoryId| Ok(found == id);
                let found = compare(
                    (data, texts[0].as_slice()),
                    (logs, texts[1].as_slice()),
                    engine,
                    &is_in_logs,
                );
                if let Some((wrong, format)) = found.unwrap() {
                    texts[usize::from(wrong == logs)] = format.to_string().into_bytes();
                }
                let [of_data, of_logs] = texts.map(|text| named(parse(&text)));
                assert!(of_data.2 <= version, "{format}, copy {copy}, bit {bit}");
                for found in [of_data, of_logs] {
                    assert_eq!((found.0, found.1.as_str()), (id, engine));
                }
            }
            let mut bytes = [&[0, 0][..], &text].concat();
            let at = rng.index(bytes.len());
            rng.fill(&mut bytes[..1]);
            rng.fill(&mut bytes[at..=at]);
            fuzz_format_files(&bytes);
        }
    }
}
