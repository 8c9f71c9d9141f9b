//! Compaction within a budget.
//!
//! fjall's worker merges whatever is due, and fills a disk that is short of space. So the database is reopened without it while
//! such a merge would not fit, or while files are rewritten [as the `lsm` engine does](backend_lsm::in_place).
//! The worker also stays off once there are [long values](backend_lsm::long_values), of which its merges would hold many.

use std::sync::atomic::Ordering;

use backend::{DiskBudget, Error, Progress};
use backend_lsm::in_place::{Replacement, SKIPPED, Step};

use crate::database::Map;
use crate::state::FjallState;

impl FjallState {
    /// One step, on the caller's thread.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while somebody uses the files: try again later.
    pub(crate) fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        let _maintenance = self.maintenance.lock();
        self.in_place.schedule_suggested(&self.map()?.keyspace.tree);
        let merge_bytes = self.in_place.merge_bytes_max(&self.map()?.keyspace.tree);
        // Each change costs a reopen, so the worker comes back only when there is clearly room.
        let needed_bytes = if self.has_worker() {
            merge_bytes
        } else {
            merge_bytes + merge_bytes / 4
        };
        let has_long_values = self.has_long_values()?;
        let counts_discards = budget.is_short() || !(self.has_worker() || has_long_values);
        let has_room = needed_bytes <= budget.spare_bytes();
        let only_merges = has_room && !self.in_place.has_work(counts_discards);
        self.set_worker(only_merges && !has_long_values)?;
        if has_room
            && has_long_values
            && let Some(progress) = self.merge_long_values()?
        {
            return Ok(progress);
        }
        if only_merges {
            return Ok(Progress::Idle);
        }
        let map = self.map()?;
        let step = self.in_place.prepare(&map.keyspace.tree, budget);
        let step = step.inspect_err(|error| self.losses().note_failure(error))?;
        let replacement = match step {
            Some(Step::Replace(replacement)) => replacement,
            Some(Step::Skip) => return Ok(SKIPPED),
            None => {
                drop(map);
                self.set_worker(has_room && !has_long_values)?;
                return Ok(Progress::Idle);
            }
        };
        let progress = self.while_unread(&map, || {
            let installed = replacement.install(&map.keyspace.tree);
            installed.inspect_err(|_| self.mark_for_recovery())
        })?;
        Ok(self.counted(progress))
    }

    /// One step of the worker's strategy, if any is due. The worker is off, and the caller holds `maintenance`.
    fn merge_long_values(&self) -> Result<Option<Progress>, Error> {
        let map = self.map()?;
        let step = self.in_place.prepare_levelled(&map.keyspace.tree);
        let step = step.inspect_err(|error| {
            self.mark_for_recovery();
            self.losses().note_failure(error);
        })?;
        match step {
            Some(Step::Replace(replacement)) => self.install_merge(&map, replacement).map(Some),
            Some(Step::Skip) => {
                self.refresh_view();
                Ok(Some(SKIPPED))
            }
            None => Ok(None),
        }
    }

    /// It waits for no reader, since a node under load is never without one. The worker is off, and the caller holds
    /// `maintenance`.
    pub(crate) fn install_merge(
        &self,
        map: &Map,
        replacement: Replacement,
    ) -> Result<Progress, Error> {
        let _installing = self.install.lock();
        let installed = replacement.install(&map.keyspace.tree);
        // Also after a failure: another thread may have published the version that was taken back.
        self.refresh_view();
        let progress = installed.inspect_err(|_| self.mark_for_recovery())?;
        Ok(self.counted(progress))
    }

    fn counted(&self, progress: Progress) -> Progress {
        if let Progress::Worked { written_bytes, .. } = progress {
            self.compactions.fetch_add(1, Ordering::Relaxed);
            self.compaction_written_bytes
                .fetch_add(written_bytes, Ordering::Relaxed);
        }
        progress
    }
}
