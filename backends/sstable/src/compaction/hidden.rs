//! Measures how many bytes of a group newer versions hide, which a merge of all its runs would free.
//!
//! The planner only asks for a measurement, since it reads samples. It is made by a call that has found no other work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use backend::{Error, Merged, ReadOptions};
use bytes::Bytes;

use crate::cache::recent_blocks::RecentBlocks;
use crate::hooks::Hooks;
use crate::key_range::KeyRange;
use crate::table::{Kind, Lookup};
use crate::version::{Group, Run, Version, VirtualSstable};

/// A measurement has at most so many samples, each of about so many bytes or entries.
const SAMPLES_MAX: u64 = 128;
const SAMPLE_BYTES: u64 = 4 << 10;
const SAMPLE_ENTRIES: usize = 32;

/// A group is measured whenever its deletions may hide one more such part of it.
const MEASURED_SHARE: u64 = 64;

/// One call measures at most so many groups.
const GROUPS_PER_CALL: usize = 64;

const OPTIONS: ReadOptions = ReadOptions {
    nonblocking: false,
    bypass_cache: true,
};

/// What was measured, and of which state of a group.
pub(super) struct Measurement {
    range: KeyRange,
    /// It changes with each merge into the oldest run.
    oldest_files: u64,
    group_bytes: u64,
    hidden_bytes_max: u64,
    hidden_bytes: u64,
}

/// The measurements of the groups with many deletions, by their starts.
#[derive(Default)]
pub(super) struct Measurements {
    made: BTreeMap<Bytes, Measurement>,
    wanted: BTreeSet<Bytes>,
}

impl Measurements {
    /// The hidden bytes of a group, of which the hooks expect at most `hidden_bytes_max`. It is zero until it is measured.
    pub(super) fn hidden_bytes(&mut self, group: &Group, hidden_bytes_max: u64) -> u64 {
        let (start, bytes) = (&group.range.start, group.bytes());
        let step_bytes = bytes.div_ceil(MEASURED_SHARE);
        if group.runs.len() < 2 || hidden_bytes_max < step_bytes {
            self.made.remove(start);
            return 0;
        }
        let current = self.made.get(start).filter(|it| {
            (&it.range, it.oldest_files) == (&group.range, oldest_files(group))
                && it.group_bytes <= bytes
                && (hidden_bytes_max.checked_sub(it.hidden_bytes_max))
                    .is_some_and(|more| more < step_bytes)
        });
        if current.is_none() {
            self.wanted.insert(start.clone());
        }
        current.map_or(0, |it| it.hidden_bytes)
    }

    /// Takes some of the groups that wait for a measurement, and forgets those that are gone.
    pub(super) fn take_wanted(&mut self, version: &Version) -> Vec<Arc<Group>> {
        if !self.wanted.is_empty() {
            let is_current = |it: &Measurement| version.group_of(&it.range.start).range == it.range;
            self.made.retain(|_, it| is_current(it));
        }
        let starts = std::iter::from_fn(|| self.wanted.pop_first()).take(GROUPS_PER_CALL);
        starts
            .map(|start| Arc::clone(version.group_of(&start)))
            .collect()
    }

    pub(super) fn insert(&mut self, measurement: Measurement) {
        self.made
            .insert(measurement.range.start.clone(), measurement);
    }
}

fn oldest_files(group: &Group) -> u64 {
    let sstables = group.runs.last().into_iter().flat_map(|run| &run.sstables);
    sstables.fold(0, |sum, it| sum.wrapping_add(it.physical.file.number))
}

/// Reads samples that are spread evenly over the bytes of all runs but the newest, so large entries weigh as much as they take.
pub(super) fn measure(hooks: &Hooks, group: &Group) -> Measurement {
    let older_bytes: u64 = group.runs.iter().skip(1).map(|run| run.bytes).sum();
    let stride = older_bytes
        .div_ceil(SAMPLES_MAX)
        .max(SAMPLE_BYTES.min(older_bytes))
        .max(1);
    let (mut number, mut passed_bytes, mut hidden_bytes) = (0_u64, 0, 0);
    for (position, run) in group.runs.iter().enumerate().skip(1) {
        let (newer, _) = group.runs.split_at(position);
        for sstable in &run.sstables {
            // The jitter keeps the samples from following a pattern in the keys.
            let offset = |number: u64| {
                number * stride + (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % stride
            };
            while offset(number) < passed_bytes + sstable.bytes {
                let within = offset(number).saturating_sub(passed_bytes);
                // A failed read has noted its damage, and the salvage changes the group.
                let (hidden, all) = sample(hooks, sstable, within, newer).unwrap_or_default();
                let share = u128::from(stride) * u128::from(hidden) / u128::from(all.max(1));
                hidden_bytes += u64::try_from(share).unwrap_or(stride);
                number += 1;
            }
            passed_bytes += sstable.bytes;
        }
    }
    let properties = hooks.properties.as_ref();
    Measurement {
        range: group.range.clone(),
        oldest_files: oldest_files(group),
        group_bytes: group.bytes(),
        hidden_bytes_max: properties.map_or(0, |it| it.hidden_bytes_max(&group.summaries())),
        hidden_bytes: hidden_bytes.min(older_bytes),
    }
}

/// The bytes of the entries at an offset of an SSTable that the `newer` runs hide, and all their bytes.
fn sample(
    hooks: &Hooks,
    sstable: &VirtualSstable,
    offset: u64,
    newer: &[Arc<Run>],
) -> Result<(u64, u64), Error> {
    let table = &sstable.physical.table;
    let first = table.key_at_offset(table.approximate_offset(&sstable.start)? + offset)?;
    let (mut cursor, recent) = (table.cursor(OPTIONS), RecentBlocks::default());
    let mut has_entry = cursor.seek(first.as_slice().max(&sstable.start))?;
    let (mut hidden, mut all, mut merged) = (0, 0, Vec::new());
    for _ in 0..SAMPLE_ENTRIES {
        if !has_entry || *cursor.key() >= *sstable.end || all as u64 >= SAMPLE_BYTES {
            break;
        }
        let (key, value) = (cursor.key(), cursor.value());
        let (lookup, bytes) = (Lookup::new(key, hooks.extractor), key.len() + value.len());
        let mut kept = bytes;
        for other in newer.iter().filter_map(|run| run.find(key)) {
            let found = (other.physical.table).get_remembering(&lookup, OPTIONS, Some(&recent))?;
            let Some((kind, version)) = found else {
                continue;
            };
            let is_merged = kind == Kind::OPERAND && cursor.kind() != Kind::DELETE;
            merged.clear();
            let operator = hooks.merge.as_ref().filter(|_| is_merged);
            kept = kept.min(
                match operator.map(|it| it.merge(key, value, &version, &mut merged)) {
                    Some(Merged::Written) => merged.len().saturating_sub(version.len()),
                    Some(Merged::Newer) | None => 0,
                },
            );
        }
        (hidden, all) = (hidden + bytes - kept, all + bytes);
        has_entry = cursor.next()?;
    }
    Ok((hidden as u64, all as u64))
}
