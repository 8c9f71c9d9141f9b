//! Small files that are read and replaced whole.

use std::path::Path;

use super::{Access, File, FileError, FileErrorKind, FileOperation, Files, SyncPoint};

/// Reads a whole file of at most `limit` bytes.
///
/// # Errors
/// [`FileErrorKind::TooLarge`] above the limit, before anything is allocated.
pub fn read_all(file: &dyn File, limit: u64) -> Result<Vec<u8>, FileError> {
    let len = file.len()?;
    let too_large = || {
        FileError::plain(
            FileOperation::Read,
            file.path(),
            FileErrorKind::TooLarge,
            format!("{len} bytes, at most {limit} expected"),
        )
    };
    if len > limit {
        return Err(too_large());
    }
    let mut bytes = vec![0; usize::try_from(len).map_err(|_| too_large())?];
    let read = file.read_at(0, &mut bytes)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// As [`read_all`], by its path; `None` if there is no such file.
///
/// # Errors
/// As [`read_all`].
pub fn read_optional(
    files: &dyn Files,
    path: &Path,
    limit: u64,
) -> Result<Option<Vec<u8>>, FileError> {
    match files.open(path, Access::Read) {
        Err(error) if error.kind == FileErrorKind::NotFound => Ok(None),
        opened => read_all(&*opened?, limit).map(Some),
    }
}

/// Removes a file, if there is one.
///
/// # Errors
/// [`FileError`] with the path and the operating system's words.
pub fn remove_optional(files: &dyn Files, path: &Path) -> Result<(), FileError> {
    match files.remove(path) {
        Err(error) if error.kind == FileErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Durably gives `path` the content `bytes`. After a crash or an error it has that content or the one before, and never a part.
///
/// The bytes go to `new` first, which must lie in the same directory and have no other writer. `content` names the sync of that
/// file, and `name` that of the directory.
///
/// # Errors
/// [`FileErrorKind::Full`] unless the disk has room for the old and the new content. If only the last sync has failed, readers see
/// the new content, but a power cut may bring the old one back.
pub fn replace_file(
    files: &dyn Files,
    new: &Path,
    path: &Path,
    bytes: &[u8],
    content: SyncPoint,
    name: SyncPoint,
) -> Result<(), FileError> {
    remove_optional(files, new)?;
    let file = files.create(new, 0, content)?;
    file.write_at(0, bytes)
        .and_then(|()| file.sync_data(content))
        .and_then(|()| files.rename(new, path))
        // A full disk needs the space back.
        .inspect_err(|_| drop(files.remove(new)))?;
    files.sync_dir(directory_of(path), name)
}

/// The directory of a path, `.` for a bare name.
pub(super) fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        Some(_) | None => Path::new("."),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::files::{Crash, Fault, SECTOR, SimFiles, SyncFault, WriteFault};

    const CONTENT: SyncPoint = SyncPoint("content");
    const NAME: SyncPoint = SyncPoint("name");
    const OLD: &[u8] = &[1; 2 * SECTOR];
    const NEW: &[u8] = &[2; 3 * SECTOR];

    fn replace(files: &SimFiles, bytes: &[u8]) -> Result<(), FileError> {
        let (new, path) = (Path::new("/file.new"), Path::new("/file"));
        replace_file(files, new, path, bytes, CONTENT, NAME)
    }

    fn read(files: &SimFiles) -> Option<Vec<u8>> {
        read_optional(files, Path::new("/file"), 1 << 20).unwrap()
    }

    fn files_with(old: Option<&[u8]>) -> SimFiles {
        let files = SimFiles::new();
        old.inspect(|old| replace(&files, old).unwrap());
        files
    }

    /// What goes wrong when the machine goes down at any step, with or without an old file.
    fn failures(ignored: Option<SyncPoint>) -> BTreeSet<&'static str> {
        let (mut failures, mut completed) = (BTreeSet::new(), 0);
        let crashes = (0..40).map(|seed| Crash::Power { seed });
        for crash in crashes.chain([Crash::Process]) {
            for (step, old) in (0..=6).flat_map(|step| [(step, None), (step, Some(OLD))]) {
                let files = files_with(old);
                ignored.inspect(|point| files.ignore_sync(*point));
                files.go_down_after(step);
                let is_done = replace(&files, NEW).is_ok();
                completed += usize::from(is_done);
                files.crash(crash);
                failures.extend(match read(&files).as_deref() {
                    Some(NEW) => None,
                    found if found == old => is_done.then_some("lost"),
                    _ => Some("torn"),
                });
                // What the crash has left is not in the way.
                replace(&files, b"next").unwrap();
                assert_eq!((read(&files).unwrap(), files.used()), (b"next".into(), 4));
            }
        }
        assert_eq!(completed, 2 * 41, "only the last step must complete");
        failures
    }

    #[test]
    fn a_crash_at_any_step_leaves_the_old_or_the_new_content() {
        assert_eq!(failures(None), BTreeSet::new());
        assert_eq!(failures(Some(CONTENT)), ["torn"].into());
        assert_eq!(failures(Some(NAME)), ["lost"].into());
    }

    #[test]
    fn a_full_disk_keeps_the_old_content_and_loses_no_space() {
        for room in [0, 1, NEW.len() as u64 - 1] {
            let files = files_with(Some(OLD));
            let used = files.used();
            files.set_quota(Some(used + room));
            assert!(replace(&files, NEW).unwrap_err().is_full());
            assert_eq!((read(&files).unwrap(), files.used()), (OLD.into(), used));
            files.set_quota(Some(used + NEW.len() as u64));
            replace(&files, NEW).unwrap();
        }
    }

    /// A real disk may also report that it is full when it creates or syncs.
    #[test]
    fn an_error_at_any_step_leaves_one_whole_file() {
        let syncs = (0..3).map(|skip| (Fault::Sync(None, SyncFault::Fail), skip));
        let torn = Fault::Write(String::new(), WriteFault::Torn { bytes: SECTOR });
        for (fault, skip) in syncs.chain([(torn, 0)]) {
            for seed in 0..20 {
                let files = files_with(Some(OLD));
                files.inject(fault.clone(), skip);
                replace(&files, NEW).unwrap_err();
                let shown = if skip == 2 { NEW } else { OLD };
                assert_eq!(read(&files).unwrap(), shown);
                assert_eq!(files.used(), shown.len() as u64);
                files.crash(Crash::Power { seed });
                assert!([OLD, shown].contains(&&*read(&files).unwrap()));
            }
        }
    }

    #[test]
    fn only_a_missing_file_reads_as_none() {
        let (files, path) = (files_with(Some(OLD)), Path::new("/file"));
        let kind = |limit| read_optional(&files, path, limit).unwrap_err().kind;
        assert_eq!(kind(1), FileErrorKind::TooLarge);
        assert!(files.disk().fail_reads(path, 0..1));
        assert_eq!(kind(1 << 20), FileErrorKind::Device);
        for _ in 0..2 {
            remove_optional(&files, path).unwrap();
            assert_eq!(read(&files), None);
        }
    }
}
