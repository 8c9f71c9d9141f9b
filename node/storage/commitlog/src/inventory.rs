//! Finds the segments that are not encrypted.

use std::path::Path;

use node_env::files::Access;
use node_env::{FileError, FileErrorKind, Files};

use crate::reader::ASIDE;
use crate::segment::{HEADER, LogId, SegmentHeader};

/// Counts the segments in a directory that may hold plaintext, including those that were set aside as damaged. Blocks.
///
/// # Errors
/// The directory or a segment cannot be read.
pub fn count_plain_segments(files: &dyn Files, directory: &Path) -> Result<usize, FileError> {
    let mut count = 0;
    for entry in files.list(directory)? {
        let aside = entry.name.strip_suffix(ASIDE);
        if LogId::of_file(aside.unwrap_or(&entry.name)).is_none() {
            continue;
        }
        let mut head = [0; HEADER];
        match files.open(&directory.join(&entry.name), Access::Read) {
            Ok(file) => file.read_at(0, &mut head)?,
            // It was recycled or removed meanwhile.
            Err(error) if error.kind == FileErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        count += usize::from(match SegmentHeader::decode(&head) {
            Some((header, _)) => !header.is_encrypted,
            // A segment that is being created has no header yet.
            None => aside.is_some() || head != [0; HEADER],
        });
    }
    Ok(count)
}
