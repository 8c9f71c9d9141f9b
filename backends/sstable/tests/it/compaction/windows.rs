//! Time windows, and the expiry of whole SSTables.

use super::*;

/// Five flushes in each of the windows that begin at 10, 20 and 30, and one in the next.
fn with_windows() -> Rig {
    let mut rig = Rig::new();
    let (fanout, window_seconds) = (4, 10);
    rig.set_strategy(
        1,
        CompactionStrategy::TimeWindow {
            fanout,
            window_seconds,
        },
    );
    for time in (10..=40).step_by(2) {
        rig.time = time;
        rig.write(
            Write::Merge,
            &rows(1, 0, (0..10).map(|row| row * 100 + u16::from(time))),
        );
        rig.settle();
    }
    rig
}

#[test]
fn a_closed_window_becomes_one_run_that_delays_no_write() {
    let mut rig = with_windows();
    let stats = rig.engine.stats();
    assert_eq!((stats.files, stats.runs), (4, 1));
    let closed = rig.database.data_files();
    // Late writes join the newest window.
    rig.time = 11;
    (0..3).for_each(|_| rig.write(Write::Merge, &rows(1, 0, (0..1000).step_by(100))));
    rig.settle();
    assert_eq!(closed.iter().filter(|path| path.exists()).count(), 3);
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    assert_eq!(rig.engine.stats().files, 4);
    rig.check();
}

#[test]
fn expired_windows_go_unread() {
    let mut rig = with_windows();
    rig.reopen();
    rig.hooks.0.expired_below.store(30, SeqCst);
    rig.database.files.take_calls();
    assert_eq!(rig.settle(), 0);
    let calls = rig.database.files.take_calls();
    assert!(
        !calls.iter().any(|call| call.starts_with("open")),
        "{calls:?}"
    );
    assert_eq!(rig.database.data_files().len(), 2);
    rig.model.retain(|_, value| value.first() >= Some(&30));
    rig.check();
}

#[test]
fn an_overdue_window_whose_rewrite_frees_nothing_is_left_alone() {
    let rig = with_windows();
    let before = rig.database.data_files();
    rig.hooks.0.overdue_below.store(20, SeqCst);
    assert!(rig.settle() > 0);
    assert_eq!(before.iter().filter(|path| path.exists()).count(), 3);
    assert_eq!(rig.settle(), 0);
    rig.check();
}

#[test]
fn windows_stay_apart_while_their_options_are_unknown() {
    let mut rig = with_windows();
    let before = rig.database.data_files();
    let options = std::mem::take(&mut *rig.hooks.0.options.lock());
    *rig.hooks.0.is_starting.lock() = true;
    rig.reopen();
    assert_eq!((rig.settle(), rig.engine.stats().runs), (0, 0));
    *rig.hooks.0.options.lock() = options;
    *rig.hooks.0.is_starting.lock() = false;
    assert_eq!((rig.settle(), rig.engine.stats().runs), (0, 1));
    assert_eq!(rig.database.data_files(), before);
}

#[test]
fn an_expired_sstable_stays_while_it_hides_older_versions() {
    for how in [Write::Put, Write::Delete] {
        let mut rig = Rig::new();
        rig.time = 50;
        rig.write(Write::Put, &rows(1, 0, 0..100));
        rig.time = 1;
        rig.write(how, &rows(1, 0, 0..5));
        rig.hooks.0.expired_below.store(30, SeqCst);
        rig.settle();
        rig.check();
        rig.hooks.0.expired_below.store(60, SeqCst);
        assert_eq!(rig.settle(), 0);
        assert_eq!(rig.bytes_in_files(), 0);
    }
}

#[test]
fn a_major_compaction_applies_deletes_to_older_windows_and_keeps_them_apart() {
    let mut rig = with_windows();
    rig.write(Write::Delete, &rows(1, 0, [10, 20, 30]));
    *rig.hooks.0.minds_deletes.lock() = true;
    assert_eq!(rig.settle(), 0);
    rig.engine.schedule_rewrite();
    rig.settle();
    assert_eq!(rig.engine.stats().entries, rig.model.len() as u64);
    rig.check();
    // The windows are still apart, so the first two go unread.
    rig.hooks.0.expired_below.store(30, SeqCst);
    assert_eq!(rig.settle(), 0);
    rig.model.retain(|_, value| value.first() >= Some(&30));
    rig.check();
}
