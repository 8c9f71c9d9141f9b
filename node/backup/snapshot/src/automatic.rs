//! Follows group 0: keeps the spaces of dropped and truncated tables, and the tombstones of tables that are being restored.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{Space, TableId, Uuid, WriteTime, timeuuid_micros};
use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_env::{Reader, injected_bug, offload};
use node_group0::Retention;
use node_local::LocalFrame;
use node_storage::SpaceRange;
use node_storage::watermark::WatermarkPin;
use system_tables::system::{messina_spaces, tablets};
use system_tables::types::SpaceState;

use crate::catalog::{Catalog, Names, SavedRange, local_ranges};
use crate::deleted_replicas::grown_manifests;
use crate::error::StepError;
use crate::losses::{Recorder, has_partial_copy};
use crate::manifest::{Content, Manifest, TAG_BYTES_MAX};
use crate::store::Snapshots;

/// The delay after a snapshot could not be saved.
const SAVE_RETRY: Duration = Duration::from_secs(1);

/// The seconds for which a node without automatic snapshots keeps a table that a restore or a follower has replaced.
const REPLACED_TTL: u32 = 10 * 24 * 3_600;

/// The [`Retention`] of a node.
pub struct AutoSnapshots {
    snapshots: Arc<Snapshots>,
    ttl: Box<dyn Fn() -> Option<u32>>,
    pins: RefCell<BTreeMap<TableId, Vec<WatermarkPin>>>,
    recorder: Recorder,
}

impl AutoSnapshots {
    /// `ttl` gives the time to live of a new snapshot in seconds, or `None` to take none.
    #[must_use]
    pub fn new(snapshots: Arc<Snapshots>, ttl: Box<dyn Fn() -> Option<u32>>) -> Self {
        Self {
            snapshots,
            ttl,
            pins: RefCell::default(),
            recorder: Recorder::default(),
        }
    }

    /// The snapshot of what a frame drops or truncates.
    fn manifest(&self, before: &ClusterState, frame: &LocalFrame) -> Option<Manifest> {
        let changed = changed_tables(frame);
        changed.first()?;
        let ttl = (self.ttl)();
        let after = ClusterState {
            system_cache: Arc::new(frame.system_cache().clone()),
            ..before.clone()
        };
        let (mut names, mut verb) = (Names::default(), "truncated");
        for table in changed
            .into_iter()
            .filter_map(|id| before.schema.table_by_id(TableId(id)))
        {
            let statics = tablets::read_static(
                frame.system_cache(),
                &tablets::Key {
                    table_id: table.id.0,
                },
            );
            let is_dropped = match statics {
                Ok(None) => true,
                Ok(Some(_)) if after.truncation(table.id) != before.truncation(table.id) => false,
                // A tablet has come to this node, or has left it.
                Ok(Some(_)) | Err(_) => continue,
            };
            if !has_lost_spaces(before, frame, table.id) {
                continue;
            }
            if is_dropped {
                verb = "dropped";
            } else if has_partial_copy(before, table) {
                continue;
            }
            let marker = before.restore_of(table);
            if ttl.is_some() && table.options.allow_auto_snapshot
                || marker.is_some_and(|marker| marker.is_replacing())
                || !is_dropped && keeps_old_rows(before, table)
            {
                names.0.push(format!("{}.{}", table.keyspace, table.name));
            }
        }
        names.0.first()?;
        let catalog = Catalog::of(before, &names, local_ranges);
        let subject = match &catalog.tables[..] {
            [] => return None,
            [only] => &only.name,
            [first, ..] => &first.keyspace,
        };
        // The time of the command, so that all nodes that apply it choose the same tag.
        let created_at = timeuuid_micros(&after.newest_change())?;
        let tag = format!("{verb}-{created_at}-{subject}")
            .chars()
            .take(TAG_BYTES_MAX)
            .collect();
        Some(Manifest {
            tag,
            created_at,
            ttl: ttl.unwrap_or(REPLACED_TTL),
            content: Content::Kept,
            catalog,
            is_encrypted: false,
        })
    }

    /// The snapshots of the replicas that a frame deletes for changes of replication.
    fn deleted_replicas(&self, before: &ClusterState, frame: &LocalFrame) -> Vec<Manifest> {
        let is_changing = !before.topology.replication_changes.is_empty();
        let Some(ttl) = is_changing.then(&self.ttl).flatten() else {
            return Vec::new();
        };
        let after = ClusterState {
            system_cache: Arc::new(frame.system_cache().clone()),
            ..before.clone()
        };
        let is_live = |table: TableId, range: &SavedRange| {
            let key = messina_spaces::Key { table_id: table.0 };
            // What is left of a range begins within it.
            let places = before.space_assignments(table).map_or(&[][..], |all| all);
            let old = places.get(places.partition_point(|one| one.last.0 < range.first));
            let start = old.map_or(range.first, |old| old.first.0);
            let [start, end] = [(start, i64::MIN), (range.first, i64::MAX)]
                .map(|(first_token, space)| messina_spaces::Clustering { first_token, space });
            let rows = messina_spaces::rows(frame.system_cache(), &key, start..=end);
            rows.flatten().any(|row| {
                row.state != SpaceState::Dead
                    && row.space == i64::from(range.space)
                    && (row.first_token..=row.last_token).contains(&range.first)
            })
        };
        let changed = changed_tables(frame).into_iter().map(TableId);
        grown_manifests(&self.snapshots, (before, &after), changed, is_live, ttl)
    }

    /// Keeps the ranges of a manifest. Returns when it and the journal are durable, or an operator has cleared it: the command
    /// may be committed already, so it cannot fail, and it must not take effect without its undo.
    async fn keep(&self, manifest: Arc<Manifest>) {
        let tag = &manifest.tag;
        let is_new = self.snapshots.get(tag).is_none();
        self.snapshots.register(&manifest);
        let mut has_warned = false;
        while let Err(error) = self.save(tag).await {
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(tag, %error, "failed to save an automatic snapshot; this node applies no schema or topology change until a retry succeeds, or `nodetool clearsnapshot` gives up this snapshot");
            }
            tokio::time::sleep(SAVE_RETRY).await;
        }
        if is_new && self.snapshots.get(tag).is_some() {
            tracing::info!(
                tag,
                "took an automatic snapshot; `nodetool clearsnapshot` frees its disk space"
            );
        }
    }

    async fn save(&self, tag: &str) -> Result<(), StepError> {
        let (snapshots, tag) = (Arc::clone(&self.snapshots), tag.to_owned());
        let save = move || snapshots.save_automatic(&tag);
        Ok(offload(&self.snapshots.env.spawn, "save a snapshot", save).await??)
    }
}

/// Only its follower truncates a followed table, and the old rows may be all that there is if the source dies during the copy.
fn keeps_old_rows(state: &ClusterState, table: &Table) -> bool {
    table.is_followed() && !injected_bug!(state.local.bugs, CopyWithoutSnapshot)
}

/// The ids of the tables whose spaces a frame changes.
fn changed_tables(frame: &LocalFrame) -> BTreeSet<Uuid> {
    let spaces = &messina_spaces::TABLE;
    let changed = frame.mutations().iter();
    changed
        .filter(|one| one.table == spaces.id())
        .filter_map(|one| spaces.key_of::<messina_spaces::Key>(one).ok())
        .map(|key| key.table_id)
        .collect()
}

impl Retention for AutoSnapshots {
    fn before_persist<'a>(
        &'a self,
        before: &'a ClusterState,
        frame: &'a LocalFrame,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            self.recorder
                .record(&self.snapshots, before, frame, &*self.ttl)
                .await;
            let dropped = self.manifest(before, frame);
            for manifest in dropped
                .into_iter()
                .chain(self.deleted_replicas(before, frame))
            {
                self.keep(Arc::new(manifest)).await;
            }
        })
    }

    fn before_publish(&self, state: &ClusterState, tables: &BTreeSet<TableId>) {
        let (mut pins, watermarks) = (self.pins.borrow_mut(), self.snapshots.storage.watermarks());
        let is_restoring = |id: &TableId| state.restore_by_id(*id).is_some();
        pins.retain(|id, _| is_restoring(id));
        for id in tables.iter().copied().filter(is_restoring) {
            let spaces = state
                .space_assignments(id)
                .into_iter()
                .flat_map(|all| all.iter());
            pins.insert(
                id,
                spaces
                    .map(|one| watermarks.pin(one.space, WriteTime::MIN))
                    .collect(),
            );
        }
    }

    fn kept(&self) -> Reader<BTreeSet<Space>> {
        self.snapshots.kept().subscribe()
    }

    fn kept_ranges(&self) -> Vec<SpaceRange> {
        let all = self.snapshots.all();
        let kept = all.iter().filter(|one| one.content == Content::Kept);
        kept.flat_map(|one| one.catalog.ranges().map(SavedRange::stored))
            .collect()
    }
}

/// Whether a frame gives up all spaces of a table. Its tablets alone cannot tell: a Raft snapshot replaces them over several frames.
fn has_lost_spaces(before: &ClusterState, frame: &LocalFrame, table: TableId) -> bool {
    let old = before
        .space_assignments(table)
        .into_iter()
        .flat_map(|all| all.iter());
    let old = BTreeSet::from_iter(old.map(|one| i64::from(one.space.0)));
    let rows = messina_spaces::read(
        frame.system_cache(),
        &messina_spaces::Key { table_id: table.0 },
    );
    !old.is_empty()
        && rows.is_ok_and(|rows| {
            rows.iter()
                .all(|row| row.state == SpaceState::Dead || !old.contains(&row.space))
        })
}
