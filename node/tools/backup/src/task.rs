//! Reports a backup to the node that is asked, which lists it as a task.

use std::cell::Cell;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use node_snapshot::{BackupReport, BackupState, Id, RangeProgress};

use crate::cluster::Cluster;

/// An abort takes up to this long to reach the command.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

const ABORTED: &str = "the backup's task was aborted on the node, as by `nodetool tasks abort`\nThe backup is incomplete.";

/// The command's side of the task.
pub(crate) struct BackupTask<'t> {
    cluster: &'t Cluster<'t>,
    run: Id,
    ranges: Cell<Option<RangeProgress>>,
    /// Whether the node has taken a report.
    is_listed: Cell<bool>,
    is_committing: Cell<bool>,
}

impl<'t> BackupTask<'t> {
    pub(crate) fn new(cluster: &'t Cluster<'t>) -> Self {
        Self {
            cluster,
            run: Id(RandomState::new().hash_one(std::process::id()).into()),
            ranges: Cell::new(None),
            is_listed: Cell::new(false),
            is_committing: Cell::new(false),
        }
    }

    /// Begins the count of saved ranges, in the task and on the terminal.
    pub(crate) fn begin(&self, total: usize) {
        self.ranges.set(Some(RangeProgress { done: 0, total }));
        self.cluster.progress.begin("ranges to save", total);
    }

    /// Counts a saved range.
    pub(crate) fn advance(&self) {
        let next = self.ranges.get().map(|ranges| RangeProgress {
            done: ranges.done + 1,
            ..ranges
        });
        self.ranges.set(next);
        self.cluster.progress.advance(1, 0);
    }

    /// Makes later aborts come too late, because the backup may be complete by then.
    pub(crate) fn begin_commit(&self) {
        self.is_committing.set(true);
    }

    /// Does `work` as the task. An abort drops it, which leaves the location as a kill does.
    pub(crate) async fn run(
        &self,
        work: impl Future<Output = Result<String, String>>,
    ) -> Result<String, String> {
        let mut is_aborted = self.report(BackupState::Running).await;
        let until_aborted = async {
            while !is_aborted || self.is_committing.get() {
                tokio::time::sleep(REPORT_INTERVAL).await;
                is_aborted = self.report(BackupState::Running).await;
            }
        };
        let result = tokio::select! {
            biased;
            result = work => result,
            () = until_aborted => return Err(self.describe_abort()),
        };
        if self.is_listed.get() {
            let state = match result {
                Ok(_) => BackupState::Done,
                Err(_) => BackupState::Failed,
            };
            self.report(state).await;
        }
        result
    }

    fn describe_abort(&self) -> String {
        // A backup can be resumed only once its snapshots are taken.
        let remedy = match self.ranges.get() {
            Some(_) => "Finish it with --resume, or run a new one",
            None => "Run the command again",
        };
        format!(
            "{ABORTED} {remedy}. Until then the nodes keep its snapshot, for at most three days."
        )
    }

    /// Returns whether the task was aborted.
    async fn report(&self, state: BackupState) -> bool {
        let report = BackupReport {
            run: self.run,
            state,
            ranges: self.ranges.get(),
        };
        let response = self.cluster.report_backup(report).await;
        if response.is_some() {
            self.is_listed.set(true);
        }
        response == Some(true)
    }
}
