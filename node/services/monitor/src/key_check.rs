//! Checks that the next start would have the master keys that open the node's keyring and the scheduled backups.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_cluster::backups::BackupState;
use node_env::spawn::OffloadError;
use node_env::{Deadline, KeyHolder, Published, offload};
use node_repository::{Fault, Location, Repositories};
use node_storage::KeyringFile;
use parking_lot::Mutex;

/// Between two reads of a key file.
const PERIOD: Duration = Duration::from_secs(10);
/// Between two runs of a key command, and two requests to a location that the keys have opened.
const SLOW_PERIOD: Duration = Duration::from_secs(60);
/// An operator's requests run a key command at most so often.
const REQUEST_PAUSE: Duration = Duration::from_secs(10);
const LOCATION_TIMEOUT: Duration = Duration::from_secs(30);
/// A probe must not fail because a key service is slow.
const STATUS_WAIT: Duration = Duration::from_millis(250);

const RESCUE: &str = "do not stop the node, but restore its keys, or give it a new key and run `messina nodetool rotatemasterkey`";

/// Each text is the rest of a sentence about the node.
#[derive(Default)]
struct Findings {
    start: Vec<String>,
    location: Option<String>,
    /// Whether the node's memory may have the only key of the location. Otherwise a restart loses nothing, and may be the remedy.
    holds_last_key: bool,
}

/// The check of a node's master keys. Clones share its findings.
#[derive(Clone)]
pub struct KeyCheck {
    /// The master keys and the keyring, if the node encrypts its data at rest.
    pub at_rest: Option<(Arc<KeyHolder>, Arc<KeyringFile>)>,
    repositories: Repositories,
    published: Arc<Published<ClusterState>>,
    findings: Arc<Mutex<Findings>>,
}

/// The location of a schedule, as a node opens it.
#[must_use]
pub fn scheduled_location(backups: &BackupState) -> Location {
    let stored = backups.schedule.location.clone();
    Location {
        url: stored.url,
        endpoint: stored.endpoint,
        is_virtual_hosted: stored.is_virtual_hosted,
        region: stored.region,
    }
}

impl KeyCheck {
    /// The rest of a sentence about a node whose check has taken too long.
    pub(crate) const UNCHECKED: &str =
        "has not read its master keys in time, so its next start may lack them; repeat the check";

    /// For a node that has just started with these keys.
    #[must_use]
    pub fn new(
        at_rest: Option<(Arc<KeyHolder>, Arc<KeyringFile>)>,
        repositories: &Repositories,
        published: &Arc<Published<ClusterState>>,
    ) -> Self {
        Self {
            at_rest,
            repositories: repositories.clone(),
            published: Arc::clone(published),
            findings: Arc::default(),
        }
    }

    /// The keys of backups, unless they are those of the node.
    pub(crate) fn own_keys_of_backups(&self) -> Option<&Arc<KeyHolder>> {
        let of_node = self.at_rest.as_ref().map(|(holder, _)| holder);
        let keys = self.repositories.keys();
        keys.filter(|keys| of_node.is_none_or(|holder| !Arc::ptr_eq(holder, keys)))
    }

    /// What the last check has found, in sentences.
    pub(crate) fn problems(&self) -> Vec<String> {
        let findings = self.findings.lock();
        let all = findings.start.iter().chain(&findings.location);
        all.map(|text| format!("This node {text}")).collect()
    }

    /// Why the node must not stop, as the rest of a sentence about it.
    pub(crate) fn stop_obstacle(&self) -> Option<String> {
        let findings = self.findings.lock();
        let location = (findings.location.as_ref()).filter(|_| findings.holds_last_key);
        findings.start.first().or(location).cloned()
    }

    /// Checks for an operator, and returns whether the sources were read in time.
    pub(crate) async fn check_within(&self, wait: Duration) -> bool {
        let deadline = Deadline::after(wait);
        let read = deadline.run(self.check_start(REQUEST_PAUSE)).await;
        if self.is_location_in_doubt() {
            Box::pin(self.check_location(deadline)).await;
        }
        matches!(read, Ok(Ok(())))
    }

    /// Anybody may ask for the status, so this reaches no location, and runs a command no more often than the node does anyway.
    pub(crate) async fn check_for_status(&self) {
        let checking = self.check_start(SLOW_PERIOD);
        drop(Deadline::after(STATUS_WAIT).run(checking).await);
    }

    /// Keeps the findings up to date. It ends only on a node without keys.
    pub fn keep_checking(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            let mut due = Deadline::after(Duration::ZERO);
            while self.repositories.encrypts() {
                tokio::time::sleep(PERIOD).await;
                // The next turn tries again if the pool is full.
                drop(self.check_start(SLOW_PERIOD).await);
                if due.has_passed() || self.is_location_in_doubt() {
                    self.check_location(Deadline::after(LOCATION_TIMEOUT)).await;
                    due = Deadline::after(SLOW_PERIOD);
                }
            }
        })
    }

    async fn check_start(&self, pause: Duration) -> Result<(), OffloadError> {
        let mut causes = Vec::new();
        if let Some((holder, file)) = &self.at_rest {
            match holder.read(pause).await? {
                Ok(keys) => {
                    let file = Arc::clone(file);
                    let job = move || file.check(&keys);
                    let opened = offload(&holder.env.spawn, "check the keyring", job).await?;
                    let cause = |error| format!("its master keys open no keyring ({error})");
                    causes.extend(opened.err().map(cause));
                }
                Err(error) => causes.push(format!("it cannot load its master keys ({error})")),
            }
        }
        if let Some(holder) = self.own_keys_of_backups()
            && let Err(error) = holder.read(pause).await?
        {
            causes.push(format!(
                "it cannot load the master keys of backups ({error})"
            ));
        }
        let text = |cause: String| format!("would not start again, because {cause}; {RESCUE}");
        self.findings.lock().start = causes.into_iter().map(text).collect();
        Ok(())
    }

    fn is_location_in_doubt(&self) -> bool {
        let keys = self.repositories.keys();
        keys.is_some_and(|keys| keys.former().is_some()) || self.findings.lock().location.is_some()
    }

    async fn check_location(&self, deadline: Deadline) {
        let found = self.judge_location(deadline).await;
        let mut findings = self.findings.lock();
        findings.holds_last_key = found.as_ref().is_some_and(|(_, is_last)| *is_last);
        findings.location = found.map(|(text, _)| text);
    }

    /// Returns the problem, and whether the node may hold the last key.
    async fn judge_location(&self, deadline: Deadline) -> Option<(String, bool)> {
        let holder = self.repositories.keys()?;
        let (keys, former) = (holder.latest(), holder.former());
        let found = BackupState::from_tables(&self.published.load().system_cache);
        let Some(backups) = found.ok()? else {
            holder.forget_former(&keys);
            return None;
        };
        // The location of a suspended schedule may be another cluster's.
        if backups.suspension.is_some() {
            return None;
        }
        let location = scheduled_location(&backups);
        let trying = self.repositories.try_keys(&location, Arc::clone(&keys));
        let why = match deadline.run(trying).await {
            Ok(Err(error)) if error.fault == Fault::WrongKey => {
                let mut is_last = false;
                if let Some(former) = former {
                    let trying = deadline.run(self.repositories.try_keys(&location, former));
                    is_last =
                        !matches!(trying.await, Ok(Err(other)) if other.fault == Fault::WrongKey);
                }
                let text = format!(
                    "would have no key for the scheduled backups after a restart ({error})"
                );
                let text = if is_last {
                    format!("{text}; {RESCUE}")
                } else {
                    text
                };
                return Some((text, is_last));
            }
            Ok(Err(error)) if error.fault == Fault::Missing && backups.last_good.is_none() => {
                return None;
            }
            Ok(Err(error)) if error.fault != Fault::NotEncrypted => error.message,
            Ok(_) => {
                holder.forget_former(&keys);
                return None;
            }
            Err(_) => "their location does not respond".to_owned(),
        };
        // The backups report an outage themselves. It matters here only if a key has gone meanwhile.
        former.is_some().then(|| {
            let text = format!(
                "has a master key that its next start would lack, and cannot tell whether the scheduled backups need it ({why}); \
                 do not stop the node until that key or the location is back"
            );
            (text, true)
        })
    }
}
