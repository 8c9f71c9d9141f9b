//! Steps on a disk that is short of space.

use std::cell::Cell;

use backend::DiskBudget;

use super::*;

struct Budget {
    is_short: bool,
    spare: u64,
    loan: u64,
    borrowed: Cell<u64>,
}

impl DiskBudget for Budget {
    fn is_short(&self) -> bool {
        self.is_short
    }

    fn spare_bytes(&self) -> u64 {
        self.spare
    }

    fn loan_bytes_max(&self) -> u64 {
        self.loan
    }

    fn borrow(&self, bytes: u64) {
        assert!(bytes <= self.loan);
        self.borrowed.set(bytes);
    }
}

/// Compacts until no step fits, and returns by how much the files had grown at most.
fn settle_within(rig: &Rig, is_short: bool, spare: u64, loan: u64) -> u64 {
    let (before, mut growth) = (rig.bytes_in_files(), 0);
    for _ in 0..1000 {
        let budget = Budget {
            is_short,
            spare,
            loan,
            borrowed: Cell::new(0),
        };
        match rig.engine.compact_within(&budget).expect("a step") {
            Progress::Idle => return growth,
            Progress::Worked { written_bytes, .. } => {
                assert!(
                    written_bytes <= spare.max(budget.borrowed.get()),
                    "{written_bytes}"
                );
                growth = growth.max(rig.bytes_in_files().saturating_sub(before));
            }
        }
    }
    panic!("compaction does not end");
}

fn with_one_run() -> Rig {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..2000));
    rig.engine
        .compact(CompactionGoal::Everything)
        .expect("it is compacted");
    rig
}

#[test]
fn steps_shrink_to_the_spare_bytes() {
    let mut rig = with_one_run();
    rig.write(Write::Put, &rows(1, 0, 0..2000));
    settle_within(&rig, false, 0, 0);
    assert_eq!(rig.engine.stats().compactions, 1);
    settle_within(&rig, false, 12_000, 12_000);
    assert_eq!(rig.engine.stats().entries, 2000);
    rig.check();
}

#[test]
fn a_full_disk_gets_deleted_rows_back_with_loans_alone() {
    let mut rig = with_one_run();
    let before = rig.bytes_in_files();
    rig.write(Write::Delete, &rows(1, 0, (0..2000).step_by(2)));
    rig.engine.schedule_rewrite();
    assert_eq!(settle_within(&rig, true, 0, 2 * GROUP_BYTES), 0);
    assert_eq!(rig.engine.rewrite_backlog_bytes(), Some(0));
    assert!(rig.bytes_in_files() < before * 6 / 10);
    rig.check();
}

#[test]
fn a_step_that_outgrows_its_loan_waits_for_a_larger_one() {
    let rig = with_one_run();
    rig.engine.schedule_rewrite();
    assert_eq!(settle_within(&rig, true, 0, 1000), 0);
    assert!(rig.engine.rewrite_backlog_bytes() > Some(0));
    assert!(settle_within(&rig, true, 0, 2 * GROUP_BYTES) < 1000);
    assert_eq!(rig.engine.rewrite_backlog_bytes(), Some(0));
    rig.check();
}

#[test]
fn a_short_disk_skips_linked_files_and_merges_the_others() {
    let mut rig = with_one_run();
    let linked = rig.database.data_files();
    rig.engine
        .checkpoint(&rig.database.root.path().join("checkpoint"))
        .unwrap();
    (0..4).for_each(|_| rig.write(Write::Put, &rows(1, 0, (0..2000).step_by(8))));
    settle_within(&rig, true, 1 << 20, 1 << 20);
    assert!(linked.iter().all(|path| path.exists()));
    assert_eq!(rig.engine.stats().runs, 2);
    rig.check();
}
