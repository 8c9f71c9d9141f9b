//! The directories of checkpoints, which an engine writes past `node_env::Files`.

use std::collections::BTreeMap;
pub(crate) use std::fs::remove_dir_all;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The lengths of the files below a directory, without holes, by inode. Those that vanish meanwhile do not count.
pub(crate) fn files(directory: &Path) -> BTreeMap<u64, u64> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => found.extend(files(&entry.path())),
            metadata => {
                found.extend(metadata.map(|file| (file.ino(), file.len().min(file.blocks() * 512))))
            }
        }
    }
    found
}
