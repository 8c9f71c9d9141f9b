//! The folders that a loss of power can leave, and what is found in them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::Factory;
use tempfile::TempDir;

use super::recorder::{Content, CrashPoint, FileId, Node, Target};
use super::workload::{self, Step};

/// A disk writes sectors whole.
const SECTOR_BYTES: usize = 512;

/// The extent to which unsynced data is lost.
#[derive(Clone, Copy, Debug)]
pub(super) enum Loss {
    /// All of it.
    Everything,
    /// Some sectors and some names, at random.
    Some { seed: u64 },
}

/// Which syncs do what they promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HonouredSyncs {
    All,
    /// All but those of one kind, see [`kind`].
    AllBut(String),
}

/// What a sync is about, in words that do not depend on numbers: `folder data/engine`, `file data/engine/tables/#`.
pub(super) fn kind(recording: &[CrashPoint], moment: &CrashPoint) -> Option<String> {
    let root = root(recording)?;
    let (word, node) = match moment.target {
        Target::Everything | Target::Nothing => return None,
        Target::Folder(id) => ("folder", Node::Folder(id)),
        Target::File(id) => ("file", Node::File(id)),
    };
    let path = match node {
        Node::Folder(FileId::ROOT) => &root,
        _ => moment.names.iter().find(|(_, named)| **named == node)?.0,
    };
    let path = path.strip_prefix(&root).ok()?.to_str()?;
    // Nothing reads that tree after a crash, so its syncs protect nothing.
    if path.contains("/.tmp-draft") {
        return None;
    }
    let mut name =
        format!("{word} {path}").replace(|character: char| character.is_ascii_digit(), "#");
    while name.contains("##") {
        name = name.replace("##", "#");
    }
    // The engine syncs `current` under its temporary name and again after the rename; either would do.
    match name.split_once("/.tmp") {
        Some((folder, _)) => Some(format!("{folder}/current")),
        None => Some(name),
    }
}

/// The state that the syncs so far have made durable.
#[derive(Default)]
struct Durable {
    files: BTreeMap<FileId, Arc<Content>>,
    folders: BTreeMap<FileId, BTreeMap<OsString, Node>>,
}

impl Durable {
    fn sync(&mut self, moment: &CrashPoint, root: &Path) {
        match moment.target {
            Target::File(id) => {
                self.files
                    .extend(moment.contents.get(&id).map(|bytes| (id, bytes.clone())));
            }
            Target::Folder(id) => {
                self.folders.insert(id, entries(moment, root, id));
            }
            Target::Everything => {
                self.files.clone_from(&moment.contents);
                let folders = moment.names.values().filter_map(|node| match node {
                    Node::Folder(id) => Some(*id),
                    Node::File(_) => None,
                });
                for id in folders.chain([FileId::ROOT]) {
                    self.folders.insert(id, entries(moment, root, id));
                }
            }
            Target::Nothing => {}
        }
    }
}

/// The entries of a folder at a moment, wherever the folder itself lies by then.
fn entries(moment: &CrashPoint, root: &Path, folder: FileId) -> BTreeMap<OsString, Node> {
    let mut names = moment.names.iter();
    let path = match folder {
        FileId::ROOT => Some(root),
        _ => names
            .find(|(_, node)| **node == Node::Folder(folder))
            .map(|(path, _)| &**path),
    };
    let inside = moment
        .names
        .iter()
        .filter(|(entry, _)| path.is_some() && entry.parent() == path);
    inside
        .filter_map(|(path, node)| Some((path.file_name()?.to_owned(), *node)))
        .collect()
}

/// A seeded linear congruential generator.
struct Lcg(u64);

impl Lcg {
    fn toss(&mut self) -> bool {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        self.0 >> 63 == 1
    }
}

/// An engine, what was recorded of it, and how many folders it has opened since.
pub(super) struct Trial<'a> {
    pub(super) factory: &'a dyn Factory,
    pub(super) recording: &'a [CrashPoint],
    pub(super) opened: u32,
}

impl Trial<'_> {
    /// Loses power at every recorded sync, and opens what is left; the first thing that is wrong, if any.
    pub(super) fn replay(&mut self, honoured: &HonouredSyncs, loss: Loss) -> Option<String> {
        let root = root(self.recording)?;
        let mut durable = Durable::default();
        for (index, moment) in self.recording.iter().enumerate() {
            let image = image_folder().unwrap_or_else(|error| panic!("no folder: {error}"));
            let rng = match loss {
                Loss::Everything => None,
                Loss::Some { seed } => {
                    Some(Lcg(seed.wrapping_mul(1_000_003).wrapping_add(index as u64)))
                }
            };
            let mut builder = Builder {
                durable: &durable,
                moment,
                root: &root,
                rng,
            };
            builder
                .folder(FileId::ROOT, image.path())
                .unwrap_or_else(|error| panic!("no image of the folder: {error}"));
            self.opened += 1;
            if let Err(problem) = self.examine(image.path(), moment.acknowledged) {
                return Some(format!(
                    "at sync {index}, after {} steps: {problem}",
                    moment.acknowledged
                ));
            }
            let ignored = match honoured {
                HonouredSyncs::All => false,
                HonouredSyncs::AllBut(ignored) => {
                    kind(self.recording, moment).as_ref() == Some(ignored)
                }
            };
            if !ignored {
                durable.sync(moment, &root);
            }
        }
        None
    }

    /// The database must hold what all acknowledged steps made, or the next one too; so must a checkpoint that was made.
    fn examine(&self, image: &Path, acknowledged: usize) -> Result<(), String> {
        let steps = workload::steps(self.factory);
        let done = steps.get(..acknowledged).unwrap_or(&steps);
        let next = steps.get(..acknowledged + 1).unwrap_or(&steps);
        self.expect("the database", &workload::directory(image), &[done, next])?;
        let checkpoint = done.iter().position(|step| *step == Step::Checkpoint);
        match checkpoint.and_then(|position| done.get(..position)) {
            Some(before) => self.expect("the checkpoint", &workload::checkpoint(image), &[before]),
            None => Ok(()),
        }
    }

    fn expect(&self, what: &str, directory: &Path, allowed: &[&[Step]]) -> Result<(), String> {
        let found = workload::contents(self.factory, directory)
            .map_err(|problem| format!("{what}: {problem}"))?;
        if allowed.iter().any(|steps| found == workload::model(steps)) {
            return Ok(());
        }
        let expected: Vec<_> = allowed
            .iter()
            .map(|steps| workload::model(steps).len())
            .collect();
        Err(format!(
            "{what} holds {} keys, or other values, where {expected:?} keys were expected",
            found.len()
        ))
    }
}

/// Makes a folder for each recorded sync. Every second one has lost all that was not synced, and the others a part of it.
pub(super) fn images(recording: &[CrashPoint]) -> impl Iterator<Item = io::Result<TempDir>> {
    let (root, mut durable) = (root(recording).unwrap_or_default(), Durable::default());
    recording
        .iter()
        .zip(0..)
        .filter_map(move |(moment, index)| {
            let image = (moment.target != Target::Everything).then(|| {
                let image = image_folder()?;
                let mut builder = Builder {
                    durable: &durable,
                    moment,
                    root: &root,
                    rng: (index % 2 == 1).then_some(Lcg(index)),
                };
                builder.folder(FileId::ROOT, image.path())?;
                Ok(image)
            });
            durable.sync(moment, &root);
            image
        })
}

/// A folder for an image; in memory if there is a disk of that kind, where syncs cost nothing.
fn image_folder() -> io::Result<TempDir> {
    TempDir::new_in("/dev/shm").or_else(|_| TempDir::new())
}

/// The recorded folder: the parent of everything.
fn root(recording: &[CrashPoint]) -> Option<PathBuf> {
    let last = recording.last()?;
    let shallowest = last
        .names
        .keys()
        .min_by_key(|path| path.components().count())?;
    shallowest.parent().map(Path::to_owned)
}

/// Makes one image.
struct Builder<'a> {
    durable: &'a Durable,
    moment: &'a CrashPoint,
    root: &'a Path,
    /// Decides about what was not synced; without it, all of that is lost.
    rng: Option<Lcg>,
}

impl Builder<'_> {
    fn folder(&mut self, folder: FileId, image: &Path) -> io::Result<()> {
        let synced = self
            .durable
            .folders
            .get(&folder)
            .cloned()
            .unwrap_or_default();
        let live = entries(self.moment, self.root, folder);
        let mut names: Vec<_> = synced.keys().chain(live.keys()).collect();
        names.sort();
        names.dedup();
        // A folder has exactly one name, so both ends of its rename share their fate.
        let is_renamed = |node: &Node| {
            let has_it = |names: &BTreeMap<OsString, Node>| names.values().any(|it| it == node);
            matches!(node, Node::Folder(_)) && has_it(&synced) && has_it(&live)
        };
        let mut renames_made_it = None;
        for name in names {
            let (synced, live) = (synced.get(name), live.get(name));
            let mut toss = || self.rng.as_mut().is_some_and(Lcg::toss);
            let made_it = if synced == live {
                false
            } else if synced.into_iter().chain(live).any(is_renamed) {
                *renames_made_it.get_or_insert_with(toss)
            } else {
                toss()
            };
            let node = if made_it { live } else { synced };
            let image = image.join(name);
            match node {
                None => {}
                Some(Node::Folder(id)) => {
                    fs::create_dir(&image)?;
                    self.folder(*id, &image)?;
                }
                Some(Node::File(id)) => {
                    let content = self.file(*id);
                    let mut file = fs::File::create(&image)?;
                    file.write_all(&content.bytes)?;
                    file.set_len(content.length)?;
                }
            }
        }
        Ok(())
    }

    /// The content of a file: what was synced, with sectors of what is in memory chosen at random.
    fn file(&mut self, id: FileId) -> Content {
        let synced = self.durable.files.get(&id);
        let mut content = synced.map(|file| (**file).clone()).unwrap_or_default();
        let (Some(rng), Some(live)) = (&mut self.rng, self.moment.contents.get(&id)) else {
            return content;
        };
        if rng.toss() {
            content.length = live.length;
        }
        let length = usize::try_from(content.length).unwrap_or(usize::MAX);
        let shown = content.bytes.len().max(live.bytes.len()).min(length);
        content.bytes.resize(shown, 0);
        for (bytes, live) in content
            .bytes
            .chunks_mut(SECTOR_BYTES)
            .zip(live.bytes.chunks(SECTOR_BYTES))
        {
            let both = bytes.len().min(live.len());
            if rng.toss()
                && let (Some(bytes), Some(live)) = (bytes.get_mut(..both), live.get(..both))
            {
                bytes.copy_from_slice(live);
            }
        }
        content
    }
}
