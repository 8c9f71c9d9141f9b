//! All directories and files of a disk, found by their paths, and the space that they take.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::chance::{Chance, Guarantees};
use crate::directory::{Change, Directory, Inode, Node};
use crate::error::DiskError;
use crate::file::File;

/// What a name leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metadata {
    /// A regular file.
    File {
        /// The length of the file in bytes.
        len: u64,
        /// How many names it has.
        links: u64,
    },
    /// A directory.
    Directory,
}

impl Metadata {
    pub(crate) fn of(node: &Node) -> Self {
        match node {
            Node::File(inode) => {
                let file = inode.lock();
                let (len, links) = (file.len() as u64, file.links);
                Self::File { len, links }
            }
            Node::Directory(_) => Self::Directory,
        }
    }
}

/// One name of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFile {
    /// The absolute path.
    pub path: PathBuf,
    /// The length in bytes.
    pub len: u64,
    /// Only preallocated zeros follow so many bytes.
    pub written: u64,
    /// It is the same for all names of a file.
    pub inode: u64,
}

#[derive(Default)]
pub(crate) struct Tree {
    root: Arc<Mutex<Directory>>,
    last_inode: u64,
    /// The lengths of the files that have a name. One with several counts once.
    used_bytes: u64,
}

/// Visits what lies below a directory, in the order of the names. It enters a directory after it has visited it.
fn walk(directory: &Mutex<Directory>, path: &Path, visit: &mut dyn FnMut(&Path, &Node)) {
    for (name, node) in directory.lock().names() {
        let path = path.join(name);
        visit(&path, node);
        if let Node::Directory(inner) = node {
            walk(inner, &path, visit);
        }
    }
}

fn copy_of(directory: &Directory, copies: &mut BTreeMap<u64, Inode>) -> Arc<Mutex<Directory>> {
    let mut copy = |node: &Node| match node {
        Node::Directory(inner) => Node::Directory(copy_of(&inner.lock(), copies)),
        Node::File(inode) => {
            let file = inode.lock();
            let copy = copies.entry(file.inode);
            Node::File(Arc::clone(
                copy.or_insert_with(|| Arc::new(file.copy().into())),
            ))
        }
    };
    let names = directory.names().iter();
    let names = names.map(|(name, node)| (name.clone(), copy(node)));
    Arc::new(Directory::durable(names.collect()).into())
}

impl Tree {
    pub(crate) fn used_bytes(&self) -> u64 {
        self.used_bytes
    }

    pub(crate) fn find(&self, path: &Path) -> Result<Node, DiskError> {
        let mut node = Node::Directory(Arc::clone(&self.root));
        for component in path.components() {
            let found = match (component, &node) {
                (Component::RootDir | Component::CurDir, _) => continue,
                (Component::Normal(name), Node::Directory(directory)) => {
                    let name = name.to_string_lossy();
                    directory.lock().names().get(&*name).cloned()
                }
                (Component::Normal(_), Node::File(_))
                | (Component::Prefix(_) | Component::ParentDir, _) => None,
            };
            node = found.ok_or(DiskError::NotFound)?;
        }
        Ok(node)
    }

    pub(crate) fn file(&self, path: &Path) -> Result<Inode, DiskError> {
        match self.find(path)? {
            Node::File(inode) => Ok(inode),
            Node::Directory(_) => Err(DiskError::IsDirectory),
        }
    }

    pub(crate) fn directory(&self, path: &Path) -> Result<Arc<Mutex<Directory>>, DiskError> {
        match self.find(path)? {
            Node::File(_) => Err(DiskError::NotFound),
            Node::Directory(directory) => Ok(directory),
        }
    }

    /// The directory that holds the last name of a path, and that name.
    pub(crate) fn parent(&self, path: &Path) -> Result<(Arc<Mutex<Directory>>, String), DiskError> {
        let both = path.parent().zip(path.file_name());
        let (parent, name) = both.ok_or(DiskError::NotFound)?;
        Ok((self.directory(parent)?, name.to_string_lossy().into_owned()))
    }

    /// A file without a name.
    pub(crate) fn new_file(&mut self, guarantees: Guarantees) -> Inode {
        self.last_inode += 1;
        Arc::new(File::new(self.last_inode, guarantees).into())
    }

    /// Adds a name that is not taken.
    pub(crate) fn link(
        &mut self,
        path: &Path,
        node: Node,
        guarantees: Guarantees,
    ) -> Result<(), DiskError> {
        let (directory, name) = self.parent(path)?;
        if directory.lock().names().contains_key(&name) {
            return Err(DiskError::Exists);
        }
        let change = Change {
            removed: None,
            added: Some((name, node)),
            guarantees,
        };
        self.change(&directory, change);
        Ok(())
    }

    /// Takes a name away. What had it gets the name `to` in the same directory, if there is one.
    pub(crate) fn unlink(
        &mut self,
        path: &Path,
        to: Option<&Path>,
        guarantees: Guarantees,
    ) -> Result<(), DiskError> {
        let (node, (directory, name)) = (self.find(path)?, self.parent(path)?);
        let added = match to.map(|to| self.parent(to)).transpose()? {
            Some((other, _)) if !Arc::ptr_eq(&other, &directory) => {
                return Err(DiskError::OtherDirectory);
            }
            to => to.map(|(_, name)| (name, node)),
        };
        let change = Change {
            removed: Some(name),
            added,
            guarantees,
        };
        self.change(&directory, change);
        Ok(())
    }

    fn change(&mut self, directory: &Mutex<Directory>, change: Change) {
        if let Some((_, node)) = &change.added {
            self.count_links(node, 1);
        }
        let unlinked = directory.lock().change(change);
        for node in unlinked.iter().flatten() {
            self.count_links(node, -1);
        }
    }

    /// Adds to the links of a file, or of all files below a directory.
    fn count_links(&mut self, node: &Node, more: i64) {
        match node {
            Node::File(inode) => self.update(inode, |file| {
                file.links = file.links.strict_add_signed(more);
            }),
            Node::Directory(directory) => {
                for node in directory.lock().names().values() {
                    self.count_links(node, more);
                }
            }
        }
    }

    /// Changes the length or the links of a file.
    pub(crate) fn update(&mut self, inode: &Inode, change: impl FnOnce(&mut File)) {
        let taken = |file: &File| file.len() as u64 * file.links.min(1);
        let mut file = inode.lock();
        self.used_bytes -= taken(&file);
        change(&mut file);
        self.used_bytes += taken(&file);
    }

    /// The files below a directory, sorted by path.
    pub(crate) fn files(&self, directory: &Path) -> Result<Vec<StoredFile>, DiskError> {
        let mut files = Vec::new();
        walk(
            &*self.directory(directory)?,
            directory,
            &mut |path, node| {
                if let Node::File(inode) = node {
                    let file = inode.lock();
                    files.push(StoredFile {
                        path: path.to_owned(),
                        len: file.len() as u64,
                        written: file.written() as u64,
                        inode: file.inode,
                    });
                }
            },
        );
        Ok(files)
    }

    pub(crate) fn lose_power(&mut self, seed: u64) {
        let mut chance = Chance::new(seed);
        self.root.lock().lose_power(&mut chance);
        walk(&self.root, Path::new("/"), &mut |_, node| match node {
            Node::Directory(directory) => directory.lock().lose_power(&mut chance),
            Node::File(inode) => {
                let mut file = inode.lock();
                file.lose_power(&mut chance);
                file.links = 0;
            }
        });
        self.count_all_links();
    }

    /// A durable copy of what the files hold now.
    pub(crate) fn copy(&self) -> Self {
        let mut copy = Self {
            root: copy_of(&self.root.lock(), &mut BTreeMap::new()),
            ..*self
        };
        copy.count_all_links();
        copy
    }

    /// No file may have a link counted.
    fn count_all_links(&mut self) {
        self.used_bytes = 0;
        self.count_links(&Node::Directory(Arc::clone(&self.root)), 1);
    }
}
