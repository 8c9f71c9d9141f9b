//! Random changes, and what the manifest's encoding makes of them.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use super::edits::{Replay, encode_edit, encode_snapshot, repeat_losses};
use super::log::PAGE_BYTES;
use crate::change::Change;
use crate::data_files::DataFiles;
use crate::key_range::KeyRange;
use crate::real_files::RealFileSystem;
use crate::table::{Descriptor, Table, TableCache};
use crate::version::{DataFile, Loss, PhysicalSstable, Rating, Version, VirtualSstable};

fn data_files() -> DataFiles {
    let cache = TableCache::new(Arc::new(RealFileSystem), 0, None, None);
    DataFiles::new(Arc::new(RealFileSystem), Path::new(""), cache)
}

fn sstable(files: &DataFiles, first: u8, last: u8) -> VirtualSstable {
    let handle = files.new_handle();
    let mut descriptor = Descriptor::default();
    (descriptor.first_key, descriptor.last_key) = (vec![first].into(), vec![last].into());
    (descriptor.length, descriptor.counts[0]) = (1_000, 100);
    VirtualSstable::whole(Arc::new(PhysicalSstable {
        table: Table::new(Arc::clone(&handle), descriptor),
        file: Arc::new(DataFile {
            number: handle.number(),
            bytes: 1_000,
            handle,
        }),
        properties: Bytes::from_static(b"properties"),
    }))
}

/// The files that a read of `key` would search, in order.
fn files_of(version: &Version, key: u8) -> Vec<u64> {
    let runs = version.group_of(&[key]).runs.iter();
    runs.filter_map(|run| Some(run.find(&[key])?.physical.file.number))
        .collect()
}

/// Makes the changes, compares each version with a model, and returns the last with all edits.
fn run(steps: &[(u8, u8, u8)]) -> (Version, Vec<u8>) {
    let files = data_files();
    let (mut version, mut log) = (Version::default(), Vec::new());
    let mut model = vec![Vec::new(); 41];
    for &(kind, left, right) in steps {
        let (low, high) = (left.min(right), left.max(right));
        let keys = usize::from(low)..usize::from(high);
        let mut change = Change::new(version.clone(), &|sstable, _, _| sstable.bytes / 2 + 1);
        let upper = version.group_of(&[left]).range.start.clone();
        match kind {
            0 | 1 => {
                let new = sstable(&files, low, high);
                change.add(version.next_run(), &new);
                let number = new.physical.file.number;
                model[keys.start..=keys.end]
                    .iter_mut()
                    .for_each(|it| it.insert(0, number));
            }
            2 => {
                change.remove(&KeyRange::new(&[low], Some(&[high])), ..);
                model[keys].iter_mut().for_each(Vec::clear);
            }
            3..=5 => change.split(&[left]),
            6 if !upper.is_empty() => change.join(&upper),
            7 if version.losses().is_empty() => change.align_runs(&KeyRange::default()),
            _ => change.set_losses(Vec::from_iter((low < high && low < 4).then(|| Loss {
                start: vec![low].into(),
                end: vec![high].into(),
                run: 1,
                file: 1,
                filter: None,
                has_lacked_filter: low.is_multiple_of(2),
            }))),
        }
        let edits;
        (version, edits, _) = change.finish(|group| Rating {
            runs: group.runs.len() as u64,
            backlog_bytes: group.bytes(),
            is_crowded: false,
        });
        edits.iter().for_each(|edit| encode_edit(edit, &mut log));
        assert_eq!(
            Vec::from_iter((0..=40).map(|key| files_of(&version, key))),
            model
        );
        check_sums(&version);
    }
    (version, log)
}

/// All that is kept incrementally equals what a walk finds.
fn check_sums(version: &Version) {
    let sstables = || version.groups().flat_map(|group| group.sstables());
    let totals = version.totals();
    assert_eq!(totals.live_bytes, sstables().map(|it| it.bytes).sum());
    assert_eq!(totals.backlog_bytes, totals.live_bytes);
    assert_eq!(
        totals.entries,
        sstables().map(VirtualSstable::entries).sum()
    );
    assert_eq!(totals.disk_bytes, 1_000 * version.files().len() as u64);
    let files = version.files().len() as u64;
    assert_eq!(
        (totals.plain_files, totals.plain_bytes),
        (files, totals.disk_bytes)
    );
    let found = version
        .files()
        .flat_map(|used| version.sstables_of_file(used.file.number));
    assert_eq!(found.count(), sstables().count());
    let mut runs = Vec::from_iter(
        version
            .groups()
            .map(|it| it.runs.len())
            .filter(|it| *it > 0),
    );
    runs.sort_unstable_by(|left, right| right.cmp(left));
    assert_eq!(
        Vec::from_iter(version.groups_by_runs().map(|it| it.runs.len())),
        runs
    );
}

#[test]
fn a_page_that_the_disk_refuses_is_zeros_unless_its_copy_is_refused_too() {
    let read = |refused: &[u64]| {
        let mut bytes = vec![1; 4 * PAGE_BYTES];
        let read_page = |offset, page: &mut [u8]| {
            page.fill(7);
            let is_refused = refused.contains(&(offset / PAGE_BYTES as u64));
            if is_refused {
                Err(std::io::ErrorKind::Other.into())
            } else {
                Ok(())
            }
        };
        super::read_around_bad_pages(read_page, &mut bytes).ok()?;
        Some(Vec::from_iter(bytes.into_iter().step_by(PAGE_BYTES)))
    };
    assert_eq!(read(&[0, 3]), Some(vec![0, 7, 7, 0]));
    assert_eq!(read(&[1, 3]), None);
}

#[test]
fn a_loss_has_its_filter_only_while_release_0_5_has_written_no_record() {
    let files = data_files();
    let losses_after = |records: &[Vec<u8>]| {
        let mut replay = Replay::new(&files);
        for record in records {
            replay.apply(record).unwrap();
        }
        replay.version.losses().to_vec()
    };
    let narrow = [Loss {
        start: vec![1].into(),
        end: vec![2].into(),
        run: 3,
        file: 9,
        filter: None,
        has_lacked_filter: false,
    }];
    let wide = narrow.clone().map(|loss| Loss {
        has_lacked_filter: true,
        ..loss
    });
    // Release 0.5 writes that loss and a split like this.
    let (old_list, old_split) = (vec![6, 1, 1, 1, 1, 2, 3, 9], vec![4, 1, 7]);
    let (mut list, mut split) = (Vec::new(), old_split.clone());
    repeat_losses(&narrow, &mut list);
    repeat_losses(&narrow, &mut split);
    assert_eq!(list, [6, 1, 1, 1, 1, 2, 3, 0x89, 0]);
    assert_eq!(losses_after(&[list.clone(), split]), narrow);
    assert_eq!(losses_after(&[list, old_split]), wide);
    assert_eq!(losses_after(&[old_list]), wide);
}

fn steps() -> impl Strategy<Value = Vec<(u8, u8, u8)>> {
    prop::collection::vec((0..9_u8, 0..40_u8, 0..40_u8), 1..50)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_log_and_a_snapshot_give_the_version_back(steps in steps()) {
        let (version, log) = run(&steps);
        let snapshot = encode_snapshot(&version);
        for record in [&log, &snapshot] {
            let files = data_files();
            let mut replay = Replay::new(&files);
            prop_assert_eq!(replay.apply(record), Ok(()));
            prop_assert_eq!(&encode_snapshot(&replay.version), &snapshot);
        }
    }

    #[test]
    fn changed_records_do_not_panic(steps in steps(), flips: [(prop::sample::Index, u8); 16]) {
        let (_, mut log) = run(&steps);
        log.push(0);
        for (index, byte) in flips {
            let mut changed = log.clone();
            *index.get_mut(&mut changed) = byte;
            changed.pop();
            super::fuzz(&changed);
        }
    }
}
