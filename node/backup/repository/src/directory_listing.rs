//! Lists a directory in the order of S3, and in bounded memory. The library's listing has no order, so it could not be resumed.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use crate::storage_class::StorageClass;
use crate::store::Object;

/// A folder on the way to the next object.
struct Folder {
    /// It is empty, or ends with `/`.
    prefix: String,
    /// The next whole names. Those of folders end with `/`, and so sort as the names below them do.
    names: BTreeSet<String>,
    /// The greatest name that an earlier read has found.
    last: Option<String>,
    has_more: bool,
    /// Whether it is removed after its last name, if it is empty then.
    is_abandoned: bool,
}

impl Folder {
    fn new(prefix: String) -> Self {
        Self {
            prefix,
            names: BTreeSet::new(),
            last: None,
            has_more: true,
            is_abandoned: false,
        }
    }
}

pub(crate) struct Walk {
    root: PathBuf,
    after: String,
    /// A folder with more entries is read several times.
    names_max: usize,
    folders: Vec<Folder>,
    /// Unfinished files, and empty folders below the listed one, that were last written before this second are removed.
    pub(crate) abandoned_before: Option<i64>,
}

/// The library writes `NAME#1` first, and then renames it.
fn is_unfinished(name: &str) -> bool {
    name.split_once('#').is_some_and(|(_, number)| {
        !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
    })
}

/// A file that stays is tried again by the next listing, so errors are not reported.
#[expect(
    clippy::disallowed_methods,
    reason = "the library refuses to delete such a name"
)]
fn remove_if_older(entry: &std::fs::DirEntry, second: i64) {
    let metadata = entry.metadata();
    if metadata.is_ok_and(|file| file.is_file() && file.mtime() < second) {
        drop(std::fs::remove_file(entry.path()));
    }
}

fn is_gone(error: &io::Error) -> bool {
    [io::ErrorKind::NotFound, io::ErrorKind::NotADirectory].contains(&error.kind())
}

impl Walk {
    pub(crate) fn new(root: PathBuf, folder: &str, after: Option<&str>, names_max: usize) -> Self {
        let prefix = if folder.is_empty() {
            String::new()
        } else {
            format!("{folder}/")
        };
        Self {
            root,
            after: after.unwrap_or_default().to_owned(),
            names_max,
            folders: vec![Folder::new(prefix)],
            abandoned_before: None,
        }
    }

    /// The age of a folder is taken now, because removing the folders in it makes it look new.
    fn enter(&self, prefix: String) -> Folder {
        // A folder at the top has the mode that keeps all below it private.
        let is_below_top = prefix.trim_end_matches('/').contains('/');
        let is_old = |second: i64| {
            std::fs::metadata(self.root.join(&prefix)).is_ok_and(|folder| folder.mtime() < second)
        };
        let is_abandoned = is_below_top && self.abandoned_before.is_some_and(is_old);
        Folder {
            is_abandoned,
            ..Folder::new(prefix)
        }
    }

    /// Finds the next names of a folder.
    fn read(&self, folder: &mut Folder) -> io::Result<()> {
        folder.has_more = false;
        let entries = match std::fs::read_dir(self.root.join(&folder.prefix)) {
            Ok(entries) => entries,
            // A location that has vanished must not look empty.
            Err(error) if is_gone(&error) => return std::fs::metadata(&self.root).map(drop),
            Err(error) => return Err(error),
        };
        for entry in entries {
            let entry = entry?;
            let Ok(own) = entry.file_name().into_string() else {
                continue;
            };
            let is_folder = match entry.file_type() {
                Ok(kind) => kind.is_dir() || kind.is_symlink() && entry.path().is_dir(),
                Err(error) if is_gone(&error) => continue,
                Err(error) => return Err(error),
            };
            if let Some(second) = self.abandoned_before
                && is_unfinished(&own)
            {
                remove_if_older(&entry, second);
            }
            let name = format!("{}{own}{}", folder.prefix, if is_folder { "/" } else { "" });
            let is_wanted = if is_folder {
                name > self.after || self.after.starts_with(&name)
            } else {
                name > self.after && !is_unfinished(&own)
            };
            if is_wanted && folder.last.as_ref().is_none_or(|last| name > *last) {
                folder.names.insert(name);
                if folder.names.len() > self.names_max {
                    folder.names.pop_last();
                    folder.has_more = true;
                }
            }
        }
        folder.last = folder.names.last().cloned();
        Ok(())
    }

    /// Up to `count` objects, and none at the end. It blocks.
    pub(crate) fn next_page(&mut self, count: usize) -> io::Result<Vec<Object>> {
        let mut page = Vec::new();
        while page.len() < count
            && let Some(mut folder) = self.folders.pop()
        {
            if folder.names.is_empty() && folder.has_more {
                self.read(&mut folder)?;
            }
            let Some(name) = folder.names.pop_first() else {
                if folder.is_abandoned {
                    // This fails unless the folder is empty, so it cannot take a file that was just written.
                    drop(std::fs::remove_dir(self.root.join(&folder.prefix)));
                }
                continue;
            };
            let is_folder = name.ends_with('/');
            folder.is_abandoned &= is_folder;
            self.folders.push(folder);
            if is_folder {
                let below = self.enter(name);
                self.folders.push(below);
                continue;
            }
            match std::fs::metadata(self.root.join(&name)) {
                Ok(file) if file.is_file() => page.push(Object {
                    name,
                    bytes: file.len(),
                    modified: file.mtime(),
                    class: StorageClass::Standard,
                }),
                Err(error) if !is_gone(&error) => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(page)
    }
}
