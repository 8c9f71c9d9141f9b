//! Finds the files of an encrypting node that are in the clear.
//!
//! It lists what is neither encrypted nor known to hold no user data, so a new kind of file cannot be forgotten.

use std::path::{Path, PathBuf};

use node_env::files::{Access, EntryKind};
use node_env::{FileError, FileErrorKind, Files};

use crate::options::StorageOptions;

const LISTED_MAX: usize = 100;

/// These hold only versions, identities, times, ranges, wrapped keys and the REST token. The names may go on after a dot.
const WITHOUT_USER_DATA: [&str; 13] = [
    "BALLOT_FLOOR",
    "CLOCK",
    "CONVERSION",
    "FORMAT",
    "INCOMPLETE",
    "KEYRING",
    "LOCK",
    "RAFT_LOSS",
    "UNSYNCED",
    "VERIFIED",
    "log.reserve",
    "reserve",
    "rest.token",
];

/// The names that the files of a node get when a new one starts in its directories begin so.
const FORMER: &str = ".former-";

fn has_no_user_data(name: &str) -> bool {
    WITHOUT_USER_DATA.iter().any(|known| {
        let rest = name.strip_prefix(known);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    })
}

/// A file that cannot be read may be in the clear, unless it is gone.
fn may_be_plain(files: &dyn Files, path: &Path) -> bool {
    let mut header = [0; 8];
    let file = files.open(path, Access::Read);
    match file.and_then(|file| file.read_at(0, &mut header)) {
        Ok(count) => count > 0 && !encryption::is_encrypted(&header),
        Err(error) => error.kind != FileErrorKind::NotFound,
    }
}

/// The first plain files, apart from those that the engine, the snapshots and the commit log count themselves. Blocks.
pub(crate) fn find(files: &dyn Files, options: &StorageOptions) -> Result<Vec<PathBuf>, FileError> {
    let (data, logs) = (&options.directory, &options.log_directory);
    let counted = [
        options.engine_directory(),
        data.join(super::directories::SNAPSHOTS_DIRECTORY),
    ];
    // A former node that had a keyring has encrypted its files, in forms that only its own parts could tell.
    let mut encrypted_former = Vec::new();
    for entry in files.list(data)? {
        let prefix = entry.name.strip_suffix("KEYRING");
        let prefix = prefix.filter(|prefix| prefix.starts_with(FORMER));
        encrypted_former.extend(prefix.map(str::to_owned));
    }
    let (mut pending, mut found) = (vec![data.clone(), logs.clone()], Vec::new());
    pending.dedup();
    while let Some(directory) = pending.pop() {
        let is_root = [data, logs].contains(&&directory);
        let entries = match files.list(&directory) {
            Ok(entries) => entries,
            Err(error) if is_root => return Err(error),
            Err(error) => {
                found.extend((error.kind != FileErrorKind::NotFound).then_some(directory));
                continue;
            }
        };
        for entry in entries {
            if found.len() >= LISTED_MAX {
                return Ok(found);
            }
            let (name, path) = (entry.name.as_str(), directory.join(&entry.name));
            let is_foreign =
                name == "lost+found" || name.starts_with('.') && !name.starts_with(FORMER);
            let is_segment = directory == *logs
                && name.starts_with(|first: char| first.is_ascii_digit())
                && (name.ends_with(".log") || name.ends_with(".damaged"));
            let is_former = encrypted_former
                .iter()
                .any(|one| name.starts_with(one.as_str()));
            if is_root && (is_foreign || is_segment || is_former || has_no_user_data(name))
                || counted.contains(&path)
                || [data, logs].contains(&&path)
            {
                continue;
            }
            if entry.kind == EntryKind::Directory {
                pending.push(path);
            } else if entry.len > 0 && may_be_plain(files, &path) {
                found.push(path);
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;
    use node_env::{Keyring, SimMachine, SyncPoint};

    use super::*;

    #[test]
    fn a_file_is_listed_unless_it_is_known_to_be_safe() {
        run(async {
            let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            let (options, sync) = (StorageOptions::new("/node", 1), SyncPoint("test"));
            let (data, logs) = (&options.directory, &options.log_directory);
            let write = |path: &Path, bytes: &[u8]| {
                (env.files.create_dir_all(path.parent().unwrap(), sync)).unwrap();
                let file = env.files.create(path, 0, sync).unwrap();
                file.write_at(0, bytes).unwrap();
            };
            let document = Keyring::seeded(1).encrypt("test", b"", b"row");
            write(&data.join("archive/encrypted"), &document);
            for name in [
                "FORMAT",
                "KEYRING.copy",
                "engine/1",
                ".former-a-KEYRING",
                ".former-a-engine/1",
            ] {
                write(&data.join(name), b"text");
            }
            write(&logs.join("1.log"), b"text");
            let mut plain = vec![
                data.join(".former-b-engine/1"),
                data.join("archive/FORMAT"),
                data.join("new-kind"),
                logs.join("other"),
            ];
            for path in &plain {
                write(path, b"row");
            }
            let mut found = find(&*env.files, &options).unwrap();
            found.sort();
            plain.sort();
            assert_eq!(found, plain);
        });
    }
}
