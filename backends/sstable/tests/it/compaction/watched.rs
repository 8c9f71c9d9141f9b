//! Merges around a sequence number whose changes the hooks watch (C44).

use std::ops::ControlFlow;

use backend::CompactionGoal;

use super::{Rig, Write, rows};

/// How many keys look changed, and whether they are worth reading.
fn changed(rig: &Rig, sequence: u64) -> (usize, bool) {
    let changes = rig.engine.changes_since(sequence).expect("it is open");
    let mut count = 0;
    let visited = changes.visit(&[1], &[2], &mut |_, _| {
        count += 1;
        ControlFlow::Continue(())
    });
    visited.expect("a read");
    (count, changes.is_worth_reading(&[1], &[2]))
}

#[test]
fn merges_keep_new_entries_apart_only_if_they_are_watched() {
    for is_watched in [true, false] {
        let mut rig = Rig::new();
        let write = |rig: &mut Rig, round: u16| {
            rig.write(Write::Merge, &rows(1, 0, (round..2_000).step_by(200)));
            rig.settle();
        };
        rig.write(Write::Put, &rows(1, 0, 0..2_000));
        (0..2).for_each(|round| write(&mut rig, round));
        let sequence = rig.engine.sequence().expect("it is open");
        *rig.hooks.0.watched.lock() = is_watched.then_some(sequence);
        (2..8).for_each(|round| write(&mut rig, round));
        rig.reopen();
        rig.settle();
        let expected = if is_watched { 60 } else { 80 };
        assert_eq!(changed(&rig, sequence), (expected, true));
        let major = rig.engine.compact(CompactionGoal::Everything);
        major.expect("a major compaction");
        // SSTables at the edges, which overlap no new entry, keep their sequence number.
        let (count, is_worth_reading) = changed(&rig, sequence);
        assert!(count > 1_800 && !is_worth_reading, "{count}");
        rig.check();
    }
}
