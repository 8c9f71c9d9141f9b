//! The snapshots of a node: `snapshots/TAG.manifest`, and `snapshots/TAG.data` unless the rows are in the engine.
//!
//! The manifest is written last and removed first, so data without one is left over from a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use backend::{Engine, Factory, Feature, OpenOptions};
use cql_schema::StandbyState;
use cql_types::{Space, TableId};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterFeature, ClusterState, ReplicationChange};
use node_env::files::{Access, read_all, remove_optional, replace_file};
use node_env::{
    ColdSort as _, Env, FileError, FileErrorKind, Published, Stopwatch, SyncPoint, injected_bug,
    offload,
};
use node_storage::{
    LostRange, SNAPSHOT_ENGINE_EXTENSION, Storage, piece_format, read_known_engine_name,
};
use parking_lot::{Mutex, MutexGuard};

use crate::catalog::{Names, SavedRange, SavedTable};
use crate::cell_expiry::ExpiryCounts;
use crate::error::StepError;
use crate::format::{decode_document, encode_document};
use crate::journal::JournalFile;
use crate::manifest::{Content, Manifest, check_tag};
use crate::renames::LiveTables;
use crate::step::KeptTable;

/// The files and directories of a snapshot.
pub const SYNC_SNAPSHOT: SyncPoint = SyncPoint("snapshot.files");

/// Of automatic snapshots, and of the others: their manifests are in memory.
pub(crate) const SNAPSHOTS_MAX: usize = 1_000;

/// The purpose of the keys of manifests and chunk files, which is part of their format.
const PURPOSE: &str = "snapshot";

const FILE_BYTES_MAX: u64 = 288 << 20;
const CHECKPOINT_CACHE_BYTES: u64 = 4 << 20;
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

/// How often the stored manifests are read, since a damaged one would stop the next start.
const VERIFY_INTERVAL: Duration = Duration::from_secs(600);

/// An open checkpoint holds memory and file descriptors.
const CHECKPOINT_IDLE: Duration = Duration::from_secs(60);

/// The only engines whose checkpoints release 0.5 opens, whichever program runs it.
const CHECKPOINT_ENGINES_OF_0_5: [&str; 3] = ["sstable", "lsm", "fjall"];

struct OpenCheckpoint {
    engine: Arc<dyn Engine>,
    used_at: Duration,
}

/// The snapshots of a node.
pub struct Snapshots {
    pub(crate) env: Env,
    pub(crate) storage: Storage,
    /// The name of the node's engine.
    engine: &'static str,
    /// The program's engines, then the built-in ones. They open checkpoints, also those from before a conversion, and read the pieces of backups.
    factories: Arc<[Box<dyn Factory>]>,
    /// It is set by [`Self::run_expiry`], because the snapshots are opened before the cluster state is loaded.
    states: OnceLock<Arc<Published<ClusterState>>>,
    scratch_count: AtomicU64,
    /// Held while a snapshot is taken on request, or cleared.
    pub(crate) changing: Arc<tokio::sync::Mutex<()>>,
    pub(crate) journal: JournalFile,
    /// When [`held_bytes`](crate::held_bytes) last measured, how many snapshots, and their bytes.
    pub(crate) held: Mutex<Option<(Duration, usize, u64)>>,
    pub(crate) expiry_counts: ExpiryCounts,
    directory: PathBuf,
    manifests: Mutex<BTreeMap<String, Arc<Manifest>>>,
    /// The tags whose manifest was found in the clear, and has not been written since.
    plain_manifests: Mutex<BTreeSet<String>>,
    kept: Published<BTreeSet<Space>>,
    open: Mutex<BTreeMap<String, OpenCheckpoint>>,
    /// Held while a manifest is written or removed: two writers of one tag would share its temporary file, and a save could bring
    /// back a snapshot that was just cleared, whose rows are gone.
    saving: Mutex<()>,
}

fn unless_missing<T: Default>(result: Result<T, FileError>) -> Result<T, FileError> {
    match result {
        Err(error) if error.kind == FileErrorKind::NotFound => Ok(T::default()),
        other => other,
    }
}

impl Snapshots {
    /// Reads the manifests, and removes what a crash has left. Blocks.
    ///
    /// # Errors
    /// A manifest cannot be read: going on would discard the data that it keeps.
    pub fn open(
        env: &Env,
        storage: &Storage,
        engine: &'static str,
        factories: Arc<[Box<dyn Factory>]>,
    ) -> Result<Arc<Self>, StepError> {
        let this = Self {
            env: env.clone(),
            storage: storage.clone(),
            engine,
            factories,
            states: OnceLock::new(),
            scratch_count: AtomicU64::new(0),
            changing: Arc::default(),
            journal: JournalFile::new(env, storage, SYNC_SNAPSHOT),
            held: Mutex::default(),
            expiry_counts: ExpiryCounts::default(),
            directory: storage
                .data_directory()
                .join(node_storage::SNAPSHOTS_DIRECTORY),
            manifests: Mutex::default(),
            plain_manifests: Mutex::default(),
            kept: Published::new(BTreeSet::new()),
            open: Mutex::default(),
            saving: Mutex::default(),
        };
        let mut manifests = BTreeMap::new();
        let entries = unless_missing(env.files.list(&this.directory))?;
        for tag in entries
            .iter()
            .filter_map(|entry| entry.name.strip_suffix(".manifest"))
        {
            let path = this.path(tag, "manifest");
            let unreadable = |why: String| {
                StepError::Permanent(format!(
                    "{why}; to start without this snapshot, delete the file"
                ))
            };
            let stored = this.read_stored(&path);
            let stored = stored.map_err(|error| unreadable(error.to_string()))?;
            if !encryption::is_encrypted(&stored) {
                this.plain_manifests.lock().insert(tag.to_owned());
            }
            let bytes = env.decrypt(PURPOSE, &path, stored);
            let bytes = bytes.map_err(|error| unreadable(error.to_string()))?;
            let manifest: Manifest = decode_document(&bytes)
                .map_err(|error| unreadable(format!("{}: {error}", path.display())))?;
            manifests.insert(
                tag.to_owned(),
                Arc::new(Manifest {
                    tag: tag.to_owned(),
                    ..manifest
                }),
            );
        }
        for entry in &entries {
            match entry.name.rsplit_once('.') {
                Some((tag, "data" | SNAPSHOT_ENGINE_EXTENSION)) if !manifests.contains_key(tag) => {
                    this.remove_data(tag);
                }
                Some((tag, "new")) => env.files.remove(&this.path(tag, "new"))?,
                Some(_) | None => {}
            }
        }
        let newest = manifests.values().map(|one| one.created_at).max();
        this.journal.open(newest.unwrap_or(0));
        this.change(|all| *all = manifests);
        if env.keyring.is_some() {
            this.encrypt_manifests();
        }
        Ok(Arc::new(this))
    }

    /// Rewrites the plain manifests, which hold schemas. A full disk must not stop the start. Blocks.
    fn encrypt_manifests(&self) {
        let plain = self.plain_manifests.lock().clone();
        let mut manifests = plain.iter().filter_map(|tag| self.get(tag));
        if let Err(error) = manifests.try_for_each(|manifest| self.save(&manifest)) {
            tracing::warn!(%error, "failed to encrypt the manifest of a snapshot; the next start retries");
        }
    }

    /// The tags of the snapshots that have files in the clear, ascending. Only clearing such a snapshot removes them.
    ///
    /// The rows of automatic snapshots are in the engine, which counts and encrypts them with all others.
    #[must_use]
    pub fn plain_tags(&self) -> Vec<String> {
        let (all, plain_manifests) = (self.all(), self.plain_manifests.lock());
        let plain = all.iter().filter(|one| {
            self.env.keyring.is_none()
                || plain_manifests.contains(&one.tag)
                || (one.content != Content::Kept && !one.is_encrypted)
        });
        plain.map(|one| one.tag.clone()).collect()
    }

    /// The spaces of automatic snapshots.
    #[must_use]
    pub const fn kept(&self) -> &Published<BTreeSet<Space>> {
        &self.kept
    }

    /// Removes the automatic snapshots whose DROP or TRUNCATE never became durable, or whose data an earlier release has
    /// discarded. `dead` are the spaces that await their discard. Blocks.
    ///
    /// # Errors
    /// A manifest cannot be removed.
    pub fn forget_stale(&self, dead: &BTreeSet<Space>) -> Result<(), StepError> {
        for manifest in self.all().iter().filter(|one| one.content == Content::Kept) {
            let mut ranges = manifest.catalog.ranges().map(|range| range.stored());
            // The departure of its newest ranges may have yet to be applied again.
            let grows = manifest.tag.starts_with(ReplicationChange::TAG_PREFIX);
            if ranges.any(|range| {
                !grows && !dead.contains(&range.space)
                    || self.storage.is_dead(range.space, range.first)
            }) {
                self.remove(&manifest.tag)?;
            }
        }
        Ok(())
    }

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> usize {
        self.manifests.lock().len()
    }

    /// The tags that begin so, ascending.
    pub fn tags_with_prefix(&self, prefix: &str) -> Vec<String> {
        let manifests = self.manifests.lock();
        let tags = manifests.keys().filter(|tag| tag.starts_with(prefix));
        tags.cloned().collect()
    }

    /// The tags of the automatic snapshots whose keys in the engine are among some losses, ascending.
    pub fn damaged_tags(&self, losses: &[LostRange]) -> Vec<String> {
        let is_lost = |range| losses.iter().any(|lost| lost.within(range).is_some());
        let is_damaged = |one: &Arc<Manifest>| {
            let mut ranges = one.catalog.ranges().map(SavedRange::stored);
            one.content == Content::Kept
                && ranges.any(|range| is_lost(range) || is_lost(range.companion()))
        };
        let damaged = self.all().into_iter().filter(is_damaged);
        damaged.map(|one| one.tag.clone()).collect()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Manifest>> {
        self.manifests.lock().values().cloned().collect()
    }

    pub(crate) fn kept_tables(&self, names: &Names, live: &LiveTables) -> Vec<KeptTable> {
        let mut found = Vec::new();
        for one in self.all().iter().filter(|one| one.is_of_drop_or_truncate()) {
            let tables = one.catalog.tables.iter();
            let named = tables.filter(|table| {
                names.has(&table.keyspace, live.name_of(table).or(Some(&table.name)))
            });
            found.extend(named.map(|table| KeptTable {
                tag: one.tag.clone(),
                created_at: one.created_at,
                incarnation: (table.id, table.truncation),
            }));
        }
        found
    }

    /// The snapshot with this tag.
    #[must_use]
    pub fn get(&self, tag: &str) -> Option<Arc<Manifest>> {
        self.manifests.lock().get(tag).cloned()
    }

    pub(crate) fn path(&self, tag: &str, suffix: &str) -> PathBuf {
        self.directory.join(format!("{tag}.{suffix}"))
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, Arc<Manifest>>)) {
        let mut all = self.manifests.lock();
        change(&mut all);
        let kept = all.values().filter(|one| one.content == Content::Kept);
        self.kept.publish(BTreeSet::from_iter(
            kept.flat_map(|one| &one.catalog.tables)
                .flat_map(SavedTable::spaces),
        ));
    }

    /// Lists a snapshot, in memory.
    pub(crate) fn register(&self, manifest: &Arc<Manifest>) {
        self.change(|all| drop(all.insert(manifest.tag.clone(), Arc::clone(manifest))));
    }

    fn read_stored(&self, path: &Path) -> Result<Vec<u8>, FileError> {
        read_all(&*self.env.files.open(path, Access::Read)?, FILE_BYTES_MAX)
    }

    pub(crate) fn read_file(&self, path: &Path) -> Result<Vec<u8>, FileError> {
        self.env.decrypt(PURPOSE, path, self.read_stored(path)?)
    }

    pub(crate) fn write_file(&self, path: &Path, bytes: &[u8]) -> Result<(), FileError> {
        let bytes = self.env.encrypt(PURPOSE, bytes);
        self.storage.disk().make_room(bytes.len() as u64);
        remove_optional(&*self.env.files, path)?;
        let file = self.env.files.create(path, 0, SYNC_SNAPSHOT)?;
        file.write_at(0, &bytes)?;
        file.sync_data(SYNC_SNAPSHOT)
    }

    /// Makes a manifest durable. Blocks.
    pub(crate) fn save(&self, manifest: &Manifest) -> Result<(), FileError> {
        let _alone = self.saving.lock();
        self.write_manifest(manifest)
    }

    /// The caller holds `saving`.
    fn write_manifest(&self, manifest: &Manifest) -> Result<(), FileError> {
        let (files, tag) = (&*self.env.files, &manifest.tag);
        let bytes = encode_document(manifest);
        let bytes = self.env.encrypt(PURPOSE, &bytes);
        self.storage.disk().make_room_for_record(bytes.len() as u64);
        files.create_dir_all(&self.directory, SYNC_SNAPSHOT)?;
        let (new, path) = (self.path(tag, "new"), self.path(tag, "manifest"));
        replace_file(files, &new, &path, &bytes, SYNC_SNAPSHOT, SYNC_SNAPSHOT)?;
        self.plain_manifests.lock().remove(tag);
        Ok(())
    }

    /// Saves the journal and the newest manifest of an automatic snapshot, unless that was cleared. Blocks.
    pub(crate) fn save_automatic(&self, tag: &str) -> Result<(), FileError> {
        let _alone = self.saving.lock();
        let Some(newest) = self.get(tag) else {
            return Ok(());
        };
        if newest.is_of_drop_or_truncate() {
            self.journal.save_if_stale()?;
        }
        self.write_manifest(&newest)
    }

    /// Writes the manifests that cannot be read again, from memory. Blocks.
    fn rewrite_damaged_manifests(&self) {
        for tag in self.tags_with_prefix("") {
            let alone = self.saving.lock();
            let is_damaged = match self.read_file(&self.path(&tag, "manifest")) {
                Ok(bytes) => decode_document::<Manifest>(&bytes).is_err(),
                Err(error) => error.kind != FileErrorKind::NotFound,
            };
            if let Some(manifest) = self.get(&tag).filter(|_| is_damaged) {
                let error = self.write_manifest(&manifest).err();
                let error = error.map(|error| error.to_string());
                tracing::warn!(
                    tag,
                    error,
                    "the manifest of a snapshot is damaged; rewriting it"
                );
            }
            // A snapshot that is being saved must not wait for all manifests.
            MutexGuard::unlock_fair(alone);
        }
    }

    /// Retries on a full disk would use up the floor of the reserve, which statements need.
    async fn save_stale_journal(self: &Arc<Self>) {
        if self.journal.is_stale() && !self.storage.disk().is_full() {
            let this = Arc::clone(self);
            let save = move || this.journal.save_if_stale();
            let _is_repeated = offload(&self.env.spawn, "save the journal", save).await;
        }
    }

    /// Needs no free space. Blocks.
    pub(crate) fn remove(&self, tag: &str) -> Result<(), FileError> {
        let alone = self.saving.lock();
        remove_optional(&*self.env.files, &self.path(tag, "manifest"))?;
        unless_missing(self.env.files.sync_dir(&self.directory, SYNC_SNAPSHOT))?;
        self.change(|all| drop(all.remove(tag)));
        drop(alone);
        self.open.lock().remove(tag);
        self.remove_data(tag);
        Ok(())
    }

    pub(crate) fn remove_data(&self, tag: &str) {
        let path = self.path(tag, "data");
        if let Err(error) = unless_missing(self.env.files.remove_dir_all(&path)) {
            tracing::warn!(%error, "failed to delete the data of a snapshot; the next start retries");
        }
        let path = self.path(tag, SNAPSHOT_ENGINE_EXTENSION);
        if let Err(error) = remove_optional(&*self.env.files, &path) {
            tracing::warn!(%error, "failed to delete a file of a snapshot; the next start retries");
        }
    }

    fn find_factory(&self, is_it: impl Fn(&dyn Factory) -> bool) -> Option<&dyn Factory> {
        let mut factories = self.factories.iter().map(|factory| &**factory);
        factories.find(|factory| is_it(*factory))
    }

    fn factory(&self, engine: &str) -> Option<&dyn Factory> {
        self.find_factory(|factory| factory.name() == engine)
    }

    pub(crate) fn factory_for_pieces(&self, format: &str) -> Option<&dyn Factory> {
        let reads = |factory: &dyn Factory| piece_format(factory).as_deref() == Some(format);
        // A wrapper may share the format of an engine, and yet refuse the keyring of a scratch database.
        let takes_keyring = |factory: &dyn Factory| {
            self.env.keyring.is_none() || Feature::Encryption.is_supported_by(factory)
        };
        self.find_factory(|factory| reads(factory) && takes_keyring(factory))
            .or_else(|| self.find_factory(reads))
    }

    /// The engine that has written a checkpoint. Blocks.
    pub(crate) fn factory_of(&self, tag: &str) -> Result<Option<&dyn Factory>, StepError> {
        let path = self.path(tag, SNAPSHOT_ENGINE_EXTENSION);
        let known = Vec::from_iter(self.factories.iter().map(|factory| factory.name()));
        let name = read_known_engine_name(&*self.env.files, &path, &known)?;
        Ok(self.factory(name.as_deref().unwrap_or(self.engine)))
    }

    /// No snapshot has such a tag.
    pub(crate) fn scratch_tag(&self) -> String {
        let number = self.scratch_count.fetch_add(1, Ordering::Relaxed);
        format!(".scratch-{number}")
    }

    fn has(&self, feature: Feature) -> bool {
        self.factory(self.engine)
            .is_some_and(|factory| feature.is_supported_by(factory))
    }

    /// Whether the node's engine follows `compaction`, `compression` and `bloom_filter_fp_chance`.
    pub(crate) fn supports_table_options(&self) -> bool {
        self.has(Feature::RangeOptions)
    }

    /// Whether new snapshots are checkpoints. Only those are backed up as pieces, so both wait for the upgrade.
    pub(crate) fn takes_checkpoints(&self, state: &ClusterState) -> bool {
        let is_allowed = state.feature_enabled(ClusterFeature::FINALIZED)
            || CHECKPOINT_ENGINES_OF_0_5.contains(&self.engine);
        is_allowed && self.has(Feature::Checkpoints) && self.has(Feature::Persistent)
    }

    /// The engine of a checkpoint. Blocks.
    pub(crate) fn checkpoint(&self, tag: &str) -> Result<Arc<dyn Engine>, StepError> {
        let (mut open, directory) = (self.open.lock(), self.path(tag, "data"));
        let factory = self.factory_of(tag)?;
        let engine = match (open.remove(tag), factory) {
            (Some(open), _) => open.engine,
            // Opening would create an empty database.
            (None, Some(factory)) if !self.env.files.list(&directory)?.is_empty() => {
                let options = OpenOptions {
                    directory,
                    cache_bytes: CHECKPOINT_CACHE_BYTES,
                };
                // A checkpoint from before a conversion may be of an engine that takes no keyring.
                let keyring = self.env.keyring.clone();
                let keyring = keyring.filter(|_| Feature::Encryption.is_supported_by(factory));
                let hooks = node_storage::offline_hooks();
                node_storage::with_decompression(
                    factory.open_with_keyring(&options, hooks, keyring)?,
                )?
            }
            (None, _) => {
                return Err(StepError::Permanent(format!(
                    "{} is empty, or is the checkpoint of an engine that this program lacks; run a program with that engine, or clear the snapshot",
                    directory.display()
                )));
            }
        };
        open.insert(
            tag.to_owned(),
            OpenCheckpoint {
                engine: Arc::clone(&engine),
                used_at: self.env.clock.monotonic(),
            },
        );
        Ok(engine)
    }

    /// Removes tables from one snapshot or all, and the snapshots that become empty. Returns the tags of those that changed.
    ///
    /// # Errors
    /// The tag is invalid; the files'.
    ///
    /// # Cancel safety
    /// Safe; it may go on.
    pub async fn clear(
        self: &Arc<Self>,
        tag: Option<String>,
        names: Names,
    ) -> Result<Vec<String>, StepError> {
        tag.as_deref().map_or(Ok(()), check_tag)?;
        let (this, alone) = (
            Arc::clone(self),
            Arc::clone(&self.changing).lock_owned().await,
        );
        let clear = move || {
            let (_alone, mut cleared) = (alone, Vec::new());
            for old in this
                .all()
                .iter()
                .filter(|one| tag.as_ref().is_none_or(|tag| *tag == one.tag))
            {
                let mut new = Manifest::clone(old);
                new.catalog
                    .tables
                    .retain(|table| !names.has(&table.keyspace, Some(&table.name)));
                new.catalog
                    .keyspaces
                    .retain(|name, _| !names.0.contains(name));
                if new.catalog.tables.is_empty() {
                    this.remove(&old.tag)?;
                } else if new.catalog.tables.len() < old.catalog.tables.len() {
                    let saving = this.saving.lock();
                    this.write_manifest(&new)?;
                    this.register(&Arc::new(new));
                    MutexGuard::unlock_fair(saving);
                } else {
                    continue;
                }
                tracing::info!(tag = old.tag, "cleared a snapshot");
                cleared.push(old.tag.clone());
            }
            Ok(cleared)
        };
        offload(&self.env.spawn, "clear snapshots", clear).await?
    }

    /// Clears snapshots whose time is over, and the oldest automatic ones if there are too many. Saves the journal if that
    /// has failed, and manifests that are damaged. Never ends.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn run_expiry(
        self: Arc<Self>,
        states: Arc<Published<ClusterState>>,
    ) -> LocalBoxFuture<'static, ()> {
        self.states.get_or_init(|| states);
        Box::pin(self.expire_periodically())
    }

    /// When the time to live of a snapshot begins, in microseconds since the epoch; `None` while it awaits a copy.
    fn ttl_start(&self, manifest: &Manifest) -> Option<i64> {
        match self.states.get() {
            Some(states) if manifest.is_of_drop_or_truncate() => {
                ttl_start_after_copies(manifest, &states.load())
            }
            Some(_) | None => Some(manifest.created_at),
        }
    }

    /// In microseconds since the epoch.
    pub(crate) fn expires_at(&self, manifest: &Manifest) -> Option<i64> {
        manifest.expiry_from(self.ttl_start(manifest)?)
    }

    async fn expire_periodically(self: Arc<Self>) {
        let (mut changes, mut verified) = (self.kept.subscribe(), Stopwatch::start());
        loop {
            while self.manifests.lock().is_empty() {
                changes.changed().await;
            }
            tokio::time::sleep(EXPIRY_INTERVAL).await;
            self.save_stale_journal().await;
            if verified.elapsed() >= VERIFY_INTERVAL {
                let this = Arc::clone(&self);
                let verify = move || this.rewrite_damaged_manifests();
                let _is_repeated = offload(&self.env.spawn, "verify manifests", verify).await;
                verified = Stopwatch::start();
            }
            if let Some(mut open) = self.open.try_lock() {
                // An upload holds its engine, and with it the lock of the directory.
                open.retain(|_, one| {
                    Arc::strong_count(&one.engine) > 1
                        || one.used_at + CHECKPOINT_IDLE > self.env.clock.monotonic()
                });
            }
            // The clock of purges does not follow a jump.
            let (now, mut all, mut automatic) = (self.env.clock.purge_seconds().0, self.all(), 0);
            all.cold_sort_by_key(|one| std::cmp::Reverse(one.created_at));
            for one in all {
                let Some(start) = self.ttl_start(&one) else {
                    continue;
                };
                automatic += usize::from(one.content == Content::Kept);
                if one.content == Content::Kept && automatic > SNAPSHOTS_MAX {
                    tracing::warn!(
                        tag = one.tag,
                        "clearing an automatic snapshot early: {SNAPSHOTS_MAX} are newer"
                    );
                } else if one
                    .expiry_from(start)
                    .is_none_or(|at| at / 1_000_000 >= now)
                {
                    continue;
                }
                if let Err(error) = self.clear(Some(one.tag.clone()), Names::default()).await {
                    tracing::warn!(tag = one.tag, %error, "failed to clear a snapshot; retrying");
                    tokio::time::sleep(60 * EXPIRY_INTERVAL).await;
                }
            }
        }
    }
}

/// The old rows of a standby's table are its only whole ones until the new copy is whole. So their snapshot does not expire
/// during the copy, and has its full time to live after a promotion or a stop has ended that.
fn ttl_start_after_copies(manifest: &Manifest, state: &ClusterState) -> Option<i64> {
    let mut start = manifest.created_at;
    if injected_bug!(state.local.bugs, ExpireSnapshotDuringCopy) {
        return Some(start);
    }
    let tables = manifest.catalog.tables.iter();
    for standby in tables.filter_map(|saved| state.standby_of(TableId(saved.id.uuid()))) {
        match standby.state {
            StandbyState::Copying if standby.since.0 <= manifest.created_at => return None,
            StandbyState::Copying | StandbyState::Following => {}
            StandbyState::Promoted if standby.whole_until.is_some() => {}
            StandbyState::Detached | StandbyState::Stopped | StandbyState::Promoted => {
                start = start.max(standby.since.0);
            }
        }
    }
    Some(start)
}
