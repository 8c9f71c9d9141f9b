//! Moves the objects of the spool to the location, oldest first.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join, join_all};
use node_cluster::backups::{BackupState, Marker};
use node_cluster::{ClusterState, HexId};
use node_env::{Backoff, Deadline, Env, Published};
use node_group0::Group0Handle;
use node_repository::{Access, Error, Location, Repositories, Repository};

use crate::blocking::blocking;
use crate::format::{Blocks, encode};
use crate::handle::Shared;
use crate::names::{Entry, Kind};
use crate::spool::Queue;

const UPLOADS_AT_ONCE: usize = 4;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(180);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);
const RETRIES: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));

/// The location is opened again this often, which reads the credentials and the marker.
const OPEN_PERIOD: Duration = Duration::from_secs(60);

/// What is left of an ended timeline is given up after so long without an upload.
const ENDED_TIMEOUT: Duration = Duration::from_secs(600);

/// A schedule that has just been set, or a node that has just joined, fails a few times by design.
const QUIET_FAILURES: u32 = 5;

/// Reads the marker of a location, if it has one.
pub type ReadMarker = fn(Repository) -> BoxFuture<'static, Result<Option<Marker>, Error>>;

struct Open {
    timeline: HexId,
    location: Location,
    repository: Repository,
    marker: Marker,
    expires: Deadline,
}

pub(crate) struct Uploader {
    pub(crate) env: Env,
    pub(crate) shared: Arc<Shared>,
    pub(crate) published: Arc<Published<ClusterState>>,
    pub(crate) group0: Group0Handle,
    pub(crate) repositories: Repositories,
    pub(crate) read_marker: ReadMarker,
    pub(crate) has_passed_barrier: Cell<bool>,
    /// By timeline, the location into which this run was allowed to write, and the lineage of its marker.
    pub(crate) used: RefCell<BTreeMap<HexId, (Location, HexId)>>,
}

impl Uploader {
    pub(crate) async fn run(self) {
        let spool = &self.shared.spool;
        join(
            self.drain(&spool.current, false),
            self.drain(&spool.ended, true),
        )
        .await;
    }

    async fn drain(&self, queue: &Queue, has_ended: bool) {
        let (mut open, mut failures, mut give_up_at) =
            (None, 0_u32, Deadline::after(ENDED_TIMEOUT));
        loop {
            let Some((timeline, entries)) = queue.oldest(UPLOADS_AT_ONCE) else {
                queue.added.notified().await;
                give_up_at = Deadline::after(ENDED_TIMEOUT);
                continue;
            };
            if has_ended && give_up_at.has_passed() {
                tracing::error!(
                    "gave up the last writes of an ended timeline, whose location does not take them"
                );
                let shared = Arc::clone(&self.shared);
                let discard = move || shared.spool.discard(&shared.spool.ended);
                blocking(&self.env, "remove archived objects", discard).await;
                (failures, give_up_at) = (0, Deadline::after(ENDED_TIMEOUT));
                continue;
            }
            let attempt = async {
                // The state of a copy of the cluster never changes, so only a majority can say that this node may write.
                if !self.has_passed_barrier.get() {
                    let passed = self.group0.read_barrier(BARRIER_TIMEOUT).await;
                    passed.map_err(|error| error.to_string())?;
                    self.has_passed_barrier.set(true);
                }
                let opened = self.open(open.take(), timeline).await?;
                let uploads = entries.iter().map(|entry| self.upload(&opened, *entry));
                let results = join_all(uploads).await;
                results.into_iter().collect::<Result<(), String>>()?;
                Ok::<Open, String>(opened)
            };
            let result = Deadline::after(UPLOAD_TIMEOUT).run(attempt).await;
            match result.unwrap_or_else(|_| Err("the upload has timed out".to_owned())) {
                Ok(opened) => {
                    if std::mem::take(&mut failures) > QUIET_FAILURES {
                        tracing::info!("the upload of archived writes has recovered");
                    }
                    (open, give_up_at) = (Some(opened), Deadline::after(ENDED_TIMEOUT));
                }
                Err(error) => {
                    if failures == QUIET_FAILURES {
                        tracing::warn!(%error, "failed to upload archived writes, will retry");
                    }
                    self.shared.progress.lock().upload_failures += 1;
                    tokio::time::sleep(RETRIES.without_jitter(failures)).await;
                    failures = failures.saturating_add(1);
                }
            }
        }
    }

    /// The schedule, unless it was cleared, moved or taken over since the timeline began.
    fn schedule_of(&self, timeline: HexId) -> Result<Option<BackupState>, String> {
        let stored = BackupState::from_tables(&self.published.load().system_cache);
        let stored = stored.map_err(|error| error.to_string())?;
        Ok(stored.filter(|backups| backups.owns_timeline(timeline.uuid())))
    }

    /// The location, if this node may write into that timeline now.
    async fn open(&self, last: Option<Open>, timeline: HexId) -> Result<Open, String> {
        // A copy of the cluster has the spool too, and it has never been allowed to write into a former location.
        let used = self.used.borrow().get(&timeline).cloned();
        let location = match (self.schedule_of(timeline)?, &used) {
            (Some(backups), _) => {
                let place = backups.schedule.location;
                Location {
                    url: place.url,
                    endpoint: place.endpoint,
                    is_virtual_hosted: place.is_virtual_hosted,
                    region: place.region,
                }
            }
            (None, Some((location, _))) => location.clone(),
            (None, None) => {
                return Err(
                    "the schedule of these writes was cleared, moved or taken over".to_owned(),
                );
            }
        };
        let is_valid = |last: &Open| {
            last.timeline == timeline && last.location == location && !last.expires.has_passed()
        };
        let open = match last.filter(is_valid) {
            Some(open) => open,
            None => {
                let repository = self.repositories.open(&location, Access::Write).await?;
                let marker = (self.read_marker)(repository.clone()).await?;
                Open {
                    timeline,
                    location,
                    repository,
                    marker: marker.ok_or("the location has no marker yet")?,
                    expires: Deadline::after(OPEN_PERIOD),
                }
            }
        };
        let is_allowed = match self.schedule_of(timeline)? {
            Some(backups) => backups.may_archive(&self.published.load(), &open.marker),
            None => used.is_some_and(|(_, lineage)| lineage == open.marker.lineage),
        };
        if !is_allowed {
            let why = "the schedule is suspended, does not know this node yet, or its location has the marker of another cluster";
            return Err(why.to_owned());
        }
        let spool = &self.shared.spool;
        let (mut all, kept) = (
            self.used.borrow_mut(),
            [spool.current.timeline(), spool.ended.timeline()],
        );
        all.retain(|one, _| kept.contains(&Some(*one)));
        all.insert(timeline, (open.location.clone(), open.marker.lineage));
        Ok(open)
    }

    async fn upload(&self, open: &Open, entry: Entry) -> Result<(), String> {
        let (repository, timeline) = (&open.repository, open.timeline);
        let host = HexId::from(self.published.load().local.host_id.0);
        let (shared, content_name) = (Arc::clone(&self.shared), entry.content_name(timeline, host));
        let own = content_name.clone();
        let read = move || {
            let object = shared.spool.read(timeline, &entry);
            let object = object.map_err(|error| error.to_string())?.map(Bytes::from);
            Ok::<_, String>(object.filter(|object| Blocks::verify(&own, object.clone()).is_ok()))
        };
        match blocking(&self.env, "read the archive spool", read).await? {
            Some(mut object) => {
                let (name, bytes) = (entry.name(timeline, host), object.len() as u64);
                if let Kind::Refers { .. } = entry.kind {
                    // Every node has this document, and the first one stores it.
                    if repository.head(&content_name).await?.is_none() {
                        repository.put(&content_name, object).await?;
                    }
                    object = Bytes::from(encode(&name, &[]));
                }
                repository.put(&name, object).await?;
                self.shared.progress.lock().uploaded_bytes += bytes;
            }
            // It was given up meanwhile, or its timeline has ended.
            None if !self.shared.spool.current.has(timeline, &entry) => {}
            // Its number is then missing in the chain.
            None => {
                tracing::error!(
                    "a file of the archive spool is missing or damaged; its writes are not archived"
                );
                self.shared.progress.lock().has_damaged_file = true;
            }
        }
        let shared = Arc::clone(&self.shared);
        let remove = move || shared.spool.remove(timeline, &entry);
        blocking(&self.env, "remove an archived object", remove).await;
        Ok(())
    }
}
