//! One directory, and which of its names are durable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::chance::{Chance, Guarantees, Survival};
use crate::file::File;

/// A file, which its names and its handles share.
pub(crate) type Inode = Arc<Mutex<File>>;

/// What a name leads to.
#[derive(Clone)]
pub(crate) enum Node {
    File(Inode),
    Directory(Arc<Mutex<Directory>>),
}

/// An atomic change of a directory: a creation, a removal, or both as a rename.
#[derive(Clone)]
pub(crate) struct Change {
    pub(crate) removed: Option<String>,
    pub(crate) added: Option<(String, Node)>,
    pub(crate) guarantees: Guarantees,
}

impl Change {
    fn names(&self) -> impl Iterator<Item = &String> {
        let added = self.added.as_ref().map(|(name, _)| name);
        self.removed.iter().chain(added)
    }

    /// Returns what has lost a name, even if it got another.
    fn apply(self, names: &mut BTreeMap<String, Node>) -> [Option<Node>; 2] {
        let removed = self.removed.and_then(|name| names.remove(&name));
        let replaced = self.added.and_then(|(name, node)| names.insert(name, node));
        [removed, replaced]
    }
}

#[derive(Default)]
pub(crate) struct Directory {
    names: BTreeMap<String, Node>,
    durable_names: BTreeMap<String, Node>,
    unsynced: Vec<Change>,
}

impl Directory {
    pub(crate) fn durable(names: BTreeMap<String, Node>) -> Self {
        Self {
            durable_names: names.clone(),
            names,
            unsynced: Vec::new(),
        }
    }

    pub(crate) fn names(&self) -> &BTreeMap<String, Node> {
        &self.names
    }

    /// Returns what has lost a name, even if it got another.
    pub(crate) fn change(&mut self, change: Change) -> [Option<Node>; 2] {
        self.unsynced.push(change.clone());
        change.apply(&mut self.names)
    }

    pub(crate) fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            change.apply(&mut self.durable_names);
        }
    }

    pub(crate) fn lose_power(&mut self, chance: &mut Chance) {
        if self.unsynced.is_empty() {
            return;
        }
        let (survival, mut lost) = (Survival::choose(chance), BTreeSet::new());
        for change in self.unsynced.drain(..) {
            let follows_a_loss = change.guarantees == Guarantees::SectorsAndOrder
                && change.names().any(|name| lost.contains(name));
            if follows_a_loss || !survival.keeps(chance) {
                lost.extend(change.names().cloned());
            } else {
                change.apply(&mut self.durable_names);
            }
        }
        self.names = self.durable_names.clone();
    }
}
