//! Random writes, discards and restarts against a map, while other threads compact.

use std::sync::atomic::AtomicBool;

use super::*;

fn change_something(rig: &mut Rig, tables: &mut [u8; 3]) {
    let mut byte = |bound| rig.random.below(bound).to_le_bytes()[0];
    let (choice, position, strategy) = (byte(40), usize::from(byte(3)), byte(3));
    let next = tables.iter().max().map_or(0, |last| last + 1);
    let Some(table) = tables.get_mut(position) else {
        unreachable!("there are three");
    };
    match choice {
        0 => {
            rig.engine
                .discard_range(&[*table], Some(&[*table + 1]))
                .expect("a discard");
            rig.model.retain(|key, _| key.first() != Some(table));
            *table = next;
        }
        1 => rig.engine.schedule_rewrite(),
        2 => {
            _ = rig
                .engine
                .compact(CompactionGoal::Everything)
                .expect("a compaction")
        }
        3..6 => rig.set_strategy(
            *table,
            match strategy {
                0 => CompactionStrategy::Tiered { fanout: 2 },
                1 => CompactionStrategy::TimeWindow {
                    fanout: 3,
                    window_seconds: 8,
                },
                _ => CompactionStrategy::Tiered { fanout: 4 },
            },
        ),
        _ => {
            rig.time = rig.time % 50 + 1;
            let how = match choice % 4 {
                0 => Write::Delete,
                1 => Write::Merge,
                _ => Write::Put,
            };
            let mut keys = Vec::new();
            for table in *tables {
                let (count, width) = (1 << rig.random.below(7), 1 << rig.random.below(9));
                keys.extend((0..count).map(|_| {
                    let [tablet, row] =
                        [3, width].map(|bound| rig.random.below(bound).to_le_bytes()[0]);
                    key(table, tablet, row.into())
                }));
            }
            keys.sort();
            keys.dedup();
            rig.write(how, &keys);
        }
    }
}

#[test]
fn no_read_can_tell_that_compactions_ran() {
    for seed in 0..4 {
        let (mut rig, mut tables) = (Rig::new(), [0, 1, 2]);
        rig.random = Random(seed);
        for _ in 0..4 {
            let (engine, is_over) = (Arc::clone(&rig.engine), AtomicBool::new(false));
            std::thread::scope(|scope| {
                // Even seeds stay on one thread, so that their failures can be repeated.
                for _ in 0..seed % 2 * 3 {
                    scope.spawn(|| {
                        while !is_over.load(SeqCst) {
                            compact_until_idle(&*engine);
                            std::thread::sleep(std::time::Duration::from_millis(1));
                        }
                    });
                }
                let changes = std::panic::AssertUnwindSafe(|| {
                    for _ in 0..25 {
                        change_something(&mut rig, &mut tables);
                        (0..rig.random.below(4)).for_each(|_| _ = rig.step());
                    }
                });
                let outcome = std::panic::catch_unwind(changes);
                is_over.store(true, SeqCst);
                assert!(outcome.is_ok(), "seed {seed}");
            });
            rig.reopen();
            let dropped = (0..100).filter(|table| !tables.contains(table));
            dropped.for_each(|table| _ = rig.engine.discard_range(&[table], Some(&[table + 1])));
            if rig.engine.stats().pending_discards > 0 {
                rig.settle();
            }
            rig.check();
        }
        rig.settle();
        rig.check();
        let stats = rig.engine.stats();
        assert_eq!(
            (
                stats.pending_discards,
                rig.engine.compaction_backlog_bytes()
            ),
            (0, 0)
        );
        assert_eq!(rig.bytes_in_files(), stats.disk_bytes);
    }
}
