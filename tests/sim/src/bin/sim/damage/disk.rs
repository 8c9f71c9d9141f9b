//! Chooses the file, the place and the form of one fault.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::{Direction, Engine};
use backend_memory::{MemoryDisk, Operation};
use cql_types::Space;
use node_env::files::{Fault as FileFault, StoredFile, Tear};
use node_env::{Rng as _, SeededRng, SimFiles};

const NODE_DIRECTORY: &str = "/node";
const ENGINE_DIRECTORY: &str = "/node/engine";
const MANIFEST: &str = "manifest";

/// A node can do without any one of these.
const DISPENSABLE: [&str; 4] = ["STATISTICS", "VERIFIED", "KEYRING", "KEYRING.copy"];

/// Headers and footers lie within so many bytes of an end of their file.
const EDGE_BYTES: u64 = 64;

/// A lost block of the `memory` engine has up to so many keys.
const BLOCK_KEYS_MAX: usize = 12;

/// Where a fault may strike.
pub(crate) enum Reach {
    Anywhere,
    /// In these data files. The `memory` engine has none, and loses rows of user tables.
    Files(Vec<PathBuf>),
    /// Only where the node has a second copy or needs none, or with a read error that passes.
    Redundant,
}

/// What a fault has struck.
pub(crate) struct Fault {
    pub(crate) may_lose_writes: bool,
    pub(crate) is_in_data_file: bool,
}

const HARMLESS: Fault = Fault {
    may_lose_writes: false,
    is_in_data_file: false,
};

const IN_DATA_FILE: Fault = Fault {
    may_lose_writes: true,
    is_in_data_file: true,
};

/// The disk of one machine.
pub(crate) struct Disk {
    pub(crate) files: SimFiles,
    pub(crate) engine_disk: MemoryDisk,
    /// The engine of its node, if that runs `memory`.
    pub(crate) memory_engine: Option<Arc<dyn Engine>>,
}

fn name_of(file: &StoredFile) -> &str {
    file.path.file_name().and_then(OsStr::to_str).unwrap()
}

fn is_data_file(file: &StoredFile) -> bool {
    file.path.starts_with(ENGINE_DIRECTORY) && name_of(file).ends_with(".sst")
}

/// Each kind of file is as likely as the others, however few its bytes are.
fn choose_by_kind(files: Vec<StoredFile>, rng: &mut SeededRng) -> Option<StoredFile> {
    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        let name = name_of(&file);
        let kind = name.rsplit_once('.').map_or(name, |(_, it)| it).to_owned();
        let is_local = name.contains("-local-");
        kinds.entry((kind, is_local)).or_default().push(file);
    }
    let kind = rng.index(kinds.len().max(1));
    let mut files = kinds.into_values().nth(kind)?;
    Some(files.swap_remove(rng.index(files.len())))
}

fn choose_offset(file: &StoredFile, rng: &mut SeededRng) -> u64 {
    let (mut start, mut bytes) = (0, file.written);
    if name_of(file) == MANIFEST {
        // Each half has a copy of the records, and then zeros.
        let half = file.len / 2;
        (start, bytes) = (half * rng.below(2), bytes.saturating_sub(half).max(1));
    }
    let near_edge = rng.below(bytes.min(EDGE_BYTES));
    match rng.below(8) {
        0 => start + near_edge,
        1 => start + bytes - 1 - near_edge,
        _ => start + rng.below(bytes),
    }
}

impl Disk {
    /// The files of the node that have some bytes.
    fn stored_files(&self) -> Vec<StoredFile> {
        let mut files = self.files.disk().files();
        files.retain(|file| file.written > 0 && file.path.starts_with(NODE_DIRECTORY));
        files
    }

    pub(crate) fn data_files(&self) -> Vec<PathBuf> {
        let files = self.stored_files().into_iter().filter(is_data_file);
        files.map(|file| file.path).collect()
    }

    /// Causes one fault, unless the engine has no keys to lose.
    pub(crate) fn strike(&self, reach: &Reach, rng: &mut SeededRng) -> Option<Fault> {
        let mut files = self.stored_files();
        let is_memory = self.memory_engine.is_some();
        match (reach, rng.below(8)) {
            (Reach::Anywhere, 0) | (Reach::Redundant, 0..4) => return Some(self.fail_once(rng)),
            (Reach::Redundant, _) => files.retain(|file| {
                let is_manifest = file.path == Path::new(ENGINE_DIRECTORY).join(MANIFEST);
                is_manifest || DISPENSABLE.contains(&name_of(file))
            }),
            (Reach::Files(_), _) | (Reach::Anywhere, 1..4) if is_memory => {
                return self.lose_keys(Space::FIRST_DYNAMIC, rng);
            }
            (Reach::Anywhere, 4) if is_memory => return self.lose_keys(Space(0), rng),
            (Reach::Files(paths), _) => files.retain(|file| paths.contains(&file.path)),
            (Reach::Anywhere, 1..5) if files.iter().any(is_data_file) => files.retain(is_data_file),
            (Reach::Anywhere, _) => {}
        }
        let Some(file) = choose_by_kind(files, rng) else {
            return Some(self.fail_once(rng));
        };
        self.damage(&file, rng).then(|| Fault {
            may_lose_writes: !matches!(reach, Reach::Redundant),
            is_in_data_file: is_data_file(&file),
        })
    }

    fn damage(&self, file: &StoredFile, rng: &mut SeededRng) -> bool {
        let (disk, path, offset) = (self.files.disk(), &file.path, choose_offset(file, rng));
        let block_bytes = [512, 4 << 10][rng.index(2)];
        let start = offset - offset % block_bytes;
        let (block, form) = (start..start + block_bytes, rng.below(6));
        tracing::info!(?path, file.len, offset, ?block, form, "damaging a file");
        match form {
            0 => disk.tear(path, block, Tear::Zeros),
            1 => {
                let seed = rng.next_u64();
                disk.tear(path, block, Tear::Garbage { seed })
            }
            2 => disk.fail_reads(path, block),
            _ => disk.flip(path, offset, 1 << rng.below(8)),
        }
    }

    /// One of the next reads fails, and succeeds when it is repeated.
    fn fail_once(&self, rng: &mut SeededRng) -> Fault {
        let (skip, is_of_engine) = (rng.below(4), !rng.one_in(4));
        tracing::info!(skip, is_of_engine, "failing one read");
        if is_of_engine {
            let fault = backend_memory::Fault::Io;
            self.engine_disk.inject(Operation::Read, skip, fault);
        } else {
            self.files.inject(FileFault::Read(String::new()), skip);
        }
        HARMLESS
    }

    /// The engine loses some adjacent keys from this space on, as `lsm` and `fjall` do with a block.
    fn lose_keys(&self, first: Space, rng: &mut SeededRng) -> Option<Fault> {
        let snapshot = self.memory_engine.as_ref()?.survivors();
        let mut scan = snapshot
            .scan(Unbounded, Unbounded, Direction::Forward)
            .ok()?;
        let mut keys = Vec::from_iter(std::iter::from_fn(|| Some(scan.next().ok()??.0)));
        keys.retain(|key| key[..] >= first.0.to_be_bytes()[..]);
        let from = rng.index(keys.len().max(1));
        let last = keys.iter().skip(from).take(1 + rng.index(BLOCK_KEYS_MAX));
        let end = [&last.last()?[..], &[0]].concat();
        let lost = keys[from].to_vec()..end;
        tracing::info!(?lost, "losing keys");
        self.engine_disk.lose(Path::new(ENGINE_DIRECTORY), lost);
        Some(IN_DATA_FILE)
    }
}
