//! A backup of format 2 and the archived writes after it, which only the nodes read.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use node_backup_format::BackupId;
use node_backup_format::restore::{
    Action, Destination, Done, Failure, Found, Order, Plan, Status, Table, Task, Wanted, decode,
};
use node_env::ColdCollect as _;
use node_snapshot::{Catalog, Id, Member, SavedRange, SavedTable, StepError};

use crate::cluster::{Cluster, ReadError};
use crate::coverage::Gaps;
use crate::dispatch::{Dispatch, NodeLocation, Reader, Work, no_names, restore_step};

const PLAN_WAIT_MILLIS: u32 = 2_000;
const PIN_INTERVAL: Duration = Duration::from_secs(3_600);

const REMEDY: &str = "Check the name of the location. The nodes read a scheduled backup themselves, so --key-file and the command's \
                      credentials do not help. For S3 they need the option backup_credentials_file, and for a directory a mount \
                      under the same path and the option backup_allowed_locations.";

/// Has the node that is asked choose what a restore reads.
pub(crate) async fn ask_for_plan(
    cluster: &Cluster<'_>,
    location: &NodeLocation,
    wanted: Wanted,
) -> Result<Plan, String> {
    let now = cluster.describe(&no_names()).await?.now;
    let text = format!(
        "{now} {} {:?} {:?}",
        location.place.url, wanted.at, wanted.only
    );
    let order = Order {
        run: Id::checksum(text.as_bytes()),
        wait_millis: PLAN_WAIT_MILLIS,
        tables: BTreeMap::new(),
        import_bytes: None,
        tasks: vec![(0, Task::Plan(wanted))],
    };
    let (step, mut has_waited) = (restore_step(location, Action::Work(order)), false);
    loop {
        let response: String = cluster.step(step.clone()).await?;
        let status = Status::decode_all(&response)?.pop();
        match status.ok_or("the node has no plan")?.result {
            Some(Ok(Done::Planned(plan))) => return Ok(*plan),
            Some(Err(Failure::Final(why))) => return Err(why),
            Some(Err(Failure::Reader(error))) => {
                return Err(format!(
                    "the node cannot read the location: {error}\n{REMEDY}"
                ));
            }
            Some(Ok(Done::Read(_)) | Err(Failure::Import(_) | Failure::Full(_))) => {
                return Err("the node has responded with the result of another task".to_owned());
            }
            None if has_waited => {}
            None => {
                has_waited = true;
                cluster.progress.note(
                    "reading the manifests; a time within the last minute also waits until it is archived",
                );
            }
        }
    }
}

/// Keeps a prune from deleting a backup.
#[derive(Clone)]
pub(crate) struct BackupPin {
    location: NodeLocation,
    backup: BackupId,
    /// It is the same for each run of a restore, so a repetition renews the pin.
    owner: Id,
}

impl BackupPin {
    async fn write_pin(&self, cluster: &Cluster<'_>) -> Result<String, StepError> {
        let action = Action::Pin(self.backup, self.owner);
        cluster.step(restore_step(&self.location, action)).await
    }

    /// Returns whether the backup is pinned. A cluster that may only read the location restores all the same.
    pub(crate) async fn hold_pin(&self, cluster: &Cluster<'_>) -> bool {
        let written = self.write_pin(cluster).await;
        if let Err(error) = &written {
            cluster.warn(&format!(
                "backup {} cannot be pinned, so see that nothing prunes it during the restore: {error}",
                self.backup
            ));
        }
        written.is_ok()
    }

    pub(crate) async fn renew_pin(&self, cluster: &Cluster<'_>) -> Infallible {
        loop {
            tokio::time::sleep(PIN_INTERVAL).await;
            // A pin lasts for days, so a later attempt is soon enough.
            drop(self.write_pin(cluster).await);
        }
    }
}

/// What a verification has found in each task.
type Findings = BTreeMap<usize, Vec<Found>>;

/// The work of the nodes.
pub(crate) struct Scheduled {
    pub(crate) location: NodeLocation,
    pub(crate) backup: BackupId,
    /// As in [`Plan`], and so are the next two.
    pub(crate) bases: BTreeMap<Id, Id>,
    pub(crate) tasks: Vec<Task>,
    pub(crate) unreadable: Vec<(Id, String)>,
    /// The tables that were saved as eventually consistent, whatever they are restored into.
    pub(crate) eventual_tables: BTreeSet<Id>,
    /// The nodes that reach the location.
    pub(crate) readers: Vec<Reader>,
    /// The size of all that is restored, once this run has read it.
    pub(crate) bytes: Option<u64>,
    /// As in [`Table`].
    pub(crate) tokens: Vec<i64>,
}

fn has_damage(findings: &Findings) -> bool {
    let mut all = findings.values().flatten();
    all.any(|one| one.damage.is_some())
}

const fn saved_range(host: Id, first: i64, last: i64) -> SavedRange {
    SavedRange {
        host,
        first,
        last,
        space: 0,
        chunks: None,
    }
}

impl Scheduled {
    /// `restore` stands for what goes where.
    pub(crate) fn pin_for(&self, restore: &str) -> BackupPin {
        BackupPin {
            location: self.location.clone(),
            backup: self.backup,
            owner: Id::checksum(restore.as_bytes()),
        }
    }

    /// Leaves out the parts that have none of these ascending tokens of the one table that is restored.
    pub(crate) fn keep_tokens(&mut self, table: Id, tokens: Vec<i64>) {
        self.tasks.retain(|task| {
            let Task::Part { part, .. } = task else {
                return true;
            };
            let mut positions = tokens.iter().map(|token| (table, *token));
            positions.any(|position| part.overlaps(position, position))
        });
        self.tokens = tokens;
    }

    /// The parts of a saved range that other replicas must have if it is damaged.
    fn needed_parts(&self, host: Id, first: i64, last: i64) -> Vec<SavedRange> {
        if self.tokens.is_empty() {
            return vec![saved_range(host, first, last)];
        }
        let tokens = self.tokens.iter().copied();
        let own = tokens.filter(|token| (first..=last).contains(token));
        own.map(|token| saved_range(host, token, token)).collect()
    }

    /// Finds the nodes that can read the location. The others still get their rows.
    pub(crate) async fn find_readers(
        &mut self,
        cluster: &Cluster<'_>,
        members: &[Member],
    ) -> Result<(), String> {
        let (step, mut errors) = (
            restore_step(&self.location, Action::Check(self.backup)),
            Vec::new(),
        );
        self.readers.clear();
        for (member, response) in cluster.on_each::<String>(members, step).await? {
            match response.and_then(|text| decode::<usize>(&text)) {
                Ok(tasks_max) => self.readers.push((member, tasks_max)),
                Err(error) => errors.push(error.to_string()),
            }
        }
        match errors.first() {
            _ if self.readers.is_empty() => {
                return Err(format!("{}\n{REMEDY}", errors.join("\n")));
            }
            Some(first) => cluster.warn(&format!(
                "only {} of {} nodes can read the location, so the restore takes longer: {first}",
                self.readers.len(),
                self.readers.len() + errors.len()
            )),
            None => {}
        }
        Ok(())
    }

    /// `destinations` are by the saved IDs. The tasks only verify unless there are `import_bytes`.
    pub(crate) fn work_for<'w>(
        &'w self,
        cluster: &'w Cluster<'w>,
        catalog: &Catalog,
        mut destinations: BTreeMap<Id, Destination>,
        import_bytes: Option<u64>,
    ) -> Work<'w> {
        let tables = catalog.tables.iter().map(|saved| {
            let table = Table {
                truncation: saved.truncation,
                has_base: self.bases.contains_key(&saved.id),
                is_eventually_consistent: self.eventual_tables.contains(&saved.id),
                destination: destinations.remove(&saved.id),
                tokens: self.tokens.clone(),
            };
            (saved.id, table)
        });
        Work {
            cluster,
            location: &self.location,
            readers: &self.readers,
            tasks: &self.tasks,
            tables: tables.cold_collect(),
            import_bytes,
        }
    }

    async fn read_through(
        &self,
        cluster: &Cluster<'_>,
        catalog: &Catalog,
        done: usize,
    ) -> Result<(Findings, u64), String> {
        let work = self.work_for(cluster, catalog, BTreeMap::new(), None);
        let (dispatch, findings) = (Dispatch::new(work, done), RefCell::new(Findings::new()));
        let finish = |index: usize, found: Vec<Found>| {
            findings.borrow_mut().insert(index, found);
        };
        let bytes = dispatch.run_tasks("parts to verify", &finish).await?;
        Ok((findings.take(), bytes))
    }

    /// Has the nodes read all but the first `done` tasks, which an earlier run has loaded. Afterwards the tasks leave out
    /// what is missing or damaged, and other replicas have it.
    pub(crate) async fn check_objects(
        &mut self,
        cluster: &Cluster<'_>,
        catalog: &Catalog,
        done: usize,
    ) -> Result<(), String> {
        let done = if self.unreadable.is_empty() { done } else { 0 };
        let (mut findings, mut bytes) = self.read_through(cluster, catalog, done).await?;
        if done > 0 {
            if !has_damage(&findings) {
                return Ok(());
            }
            // The other replicas may be in the tasks that were left out.
            (findings, bytes) = self.read_through(cluster, catalog, 0).await?;
        }
        self.bytes = Some(bytes);
        if has_damage(&findings) || !self.unreadable.is_empty() {
            self.check_coverage(cluster, catalog, &findings)?;
            self.skip_damage(&findings);
        }
        Ok(())
    }

    fn check_coverage(
        &self,
        cluster: &Cluster<'_>,
        catalog: &Catalog,
        findings: &Findings,
    ) -> Result<(), String> {
        let mut by_table = BTreeMap::<Id, Vec<(SavedRange, Option<&String>)>>::new();
        for (index, found) in findings {
            if let Some(Task::Part { host, .. }) = self.tasks.get(*index) {
                for one in found {
                    let ranges = by_table.entry(one.table).or_default();
                    for range in self.needed_parts(*host, one.first, one.last) {
                        ranges.push((range, one.damage.as_ref()));
                    }
                }
            }
        }
        let (gaps, tables) = (Gaps::default(), catalog.tables.iter());
        for saved in tables.filter(|saved| self.bases.contains_key(&saved.id)) {
            let mut ranges = by_table.remove(&saved.id).unwrap_or_default();
            for (host, why) in &self.unreadable {
                for range in self.needed_parts(*host, i64::MIN, i64::MAX) {
                    ranges.push((range, Some(why)));
                }
            }
            let table = SavedTable {
                ranges: ranges.iter().map(|(range, _)| range.clone()).collect(),
                ..saved.clone()
            };
            for (range, damage) in &ranges {
                if let Some(why) = damage {
                    let error = ReadError::Replica(StepError::Permanent(String::clone(why)));
                    gaps.add_unread(cluster, &table, range, error)?;
                }
            }
        }
        Ok(())
    }

    fn skip_damage(&mut self, findings: &Findings) {
        let mut index = 0_usize;
        self.tasks.retain_mut(|task| {
            let found = findings.get(&index).map_or(&[][..], Vec::as_slice);
            index += 1;
            let Task::Part { skip, .. } = task else {
                return true;
            };
            let bad = found.iter().filter(|one| one.damage.is_some());
            skip.extend(bad.map(|one| (one.table, one.first)));
            // A part without an intact range may itself be what is damaged.
            skip.len() < found.len()
        });
    }
}
