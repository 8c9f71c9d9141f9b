//! The free space that a compaction step may use.
//!
//! Steps that run side by side each see all of it: the engine subtracts what the others may write (C35). Their loans add up.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;

use super::sizes::Sizes;
use super::{DiskSpace, DiskState};

/// The space for one compaction step, until it is dropped.
pub(crate) struct Budget<'a> {
    disk: &'a DiskSpace,
    sizes: Sizes,
    /// The step has borrowed this much, which the disk counts among the loans of all steps.
    loan_bytes: Cell<u64>,
    /// What the reserve file has given up for the step. The rest of the loan was free already.
    released_bytes: Cell<u64>,
}

impl<'a> Budget<'a> {
    pub(super) const fn new(disk: &'a DiskSpace, sizes: Sizes) -> Self {
        Self {
            disk,
            sizes,
            loan_bytes: Cell::new(0),
            released_bytes: Cell::new(0),
        }
    }
}

impl backend::DiskBudget for Budget<'_> {
    fn is_short(&self) -> bool {
        self.disk.state() != DiskState::Ok
    }

    fn spare_bytes(&self) -> u64 {
        // The rest is for the writes that arrive during the step.
        self.sizes.writable() / 2
    }

    fn loan_bytes_max(&self) -> u64 {
        self.sizes.loan_max().max(self.spare_bytes())
    }

    fn borrow(&self, bytes: u64) {
        let (disk, before) = (self.disk, self.loan_bytes.replace(bytes));
        let all = disk
            .loan_bytes
            .fetch_add(bytes.wrapping_sub(before), Relaxed);
        if all == before {
            disk.spare_before_loan_bytes
                .store(self.sizes.spare(), Relaxed);
        } else {
            // The other steps have written a part of their loans already.
            disk.spare_before_loan_bytes
                .fetch_max(self.sizes.spare(), Relaxed);
        }
        let held_bytes = disk.data.lock().held_bytes();
        // A flush that has begun counts on free space too.
        disk.make_room(self.sizes.unflushed);
        let released_bytes = held_bytes.saturating_sub(disk.data.lock().held_bytes());
        self.released_bytes.update(|sum| sum + released_bytes);
    }
}

impl Drop for Budget<'_> {
    fn drop(&mut self) {
        let (disk, loan_bytes) = (self.disk, self.loan_bytes.get());
        if loan_bytes == 0 {
            return;
        }
        disk.loan_bytes.fetch_sub(loan_bytes, Relaxed);
        let repaid_bytes = self.released_bytes.get().min(loan_bytes);
        if repaid_bytes > 0 {
            // A refill would leave the loan free as part of the margin, where another program can take it after each step.
            let mut reserve = disk.data.lock();
            let kept_bytes = disk.needed_bytes(disk.unflushed_bytes.load(Relaxed));
            // Those who have borrowed beside the step may not have written yet.
            let promised_bytes = reserve.promised_bytes(disk.clock.monotonic());
            let kept_bytes = kept_bytes.max(promised_bytes.saturating_sub(loan_bytes));
            reserve.take_back(&*disk.files, repaid_bytes, kept_bytes);
        }
        disk.wake_watcher();
    }
}

#[cfg(test)]
mod tests {
    use backend::DiskBudget as _;
    use node_env::SimMachine;
    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;

    use super::*;
    use crate::disk::RECORDS_BYTES;
    use crate::options::{Reserve, StorageOptions};

    const MIB: u64 = 1 << 20;

    #[test]
    fn another_program_gets_no_loan_of_a_step_that_has_ended() {
        run(async {
            let mut machine = SimMachine::new(1, SimSpawnOptions::default());
            let options = StorageOptions {
                reserve: Reserve::Fixed(16 * MIB),
                ..StorageOptions::new("/", 2)
            };
            let disk = DiskSpace::open(&machine.boot(), &options);
            let leave_free = |bytes| machine.files.set_quota(Some(machine.files.used() + bytes));
            let held_bytes = || disk.data.lock().held_bytes();
            disk.data.lock().wanted_bytes = 16 * MIB;
            disk.files_removed();
            for step in 0..4 {
                leave_free(0);
                let before = 16 * MIB - step * RECORDS_BYTES;
                let budget = disk.budget().unwrap();
                budget.borrow(3 * MIB);
                assert_eq!(held_bytes(), before - RECORDS_BYTES - 3 * MIB);
                drop(budget);
                assert_eq!(held_bytes(), before - RECORDS_BYTES);
            }
            leave_free(8 * MIB);
            disk.files_removed();
            assert_eq!(held_bytes(), 16 * MIB);
        });
    }

    #[test]
    fn a_step_that_ends_leaves_the_loans_of_the_others() {
        run(async {
            let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            let options = StorageOptions {
                reserve: Reserve::Fixed(1_000),
                ..StorageOptions::new("/", 2)
            };
            let disk = DiskSpace::open(&env, &options);
            let [first, second, idle] = [100, 20, 0].map(|bytes| {
                let budget = disk.budget().unwrap();
                budget.borrow(bytes);
                budget
            });
            for (budget, left) in [(idle, 120), (first, 20), (second, 0)] {
                drop(budget);
                assert_eq!(disk.loan_bytes.load(Relaxed), left);
            }
        });
    }
}
