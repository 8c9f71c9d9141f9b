//! Cuts a merge into pieces of about one file, by the bounds of its SSTables alone.

use super::claims::Area;
use crate::key_range::KeyRange;
use crate::table::Kind;
use crate::version::{RunId, Version, VirtualSstable};

/// A smaller part of a file is rewritten and not moved, or small files would pile up.
const MOVE_SHARE: u64 = 32;

/// The first keys of an area, within one group.
pub(super) struct Piece<'a> {
    pub(super) area: Area,
    pub(super) action: Action,
    /// About how many bytes its inputs have between its bounds.
    pub(super) bytes: u64,
    pub(super) inputs: Vec<&'a VirtualSstable>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Nothing,
    Move,
    Merge,
}

type Input<'a> = (RunId, &'a VirtualSstable);

impl<'a> Piece<'a> {
    /// Finds the first piece of about `target_bytes`. Large SSTables that overlap no other stay as
    /// they are if `may_move`.
    pub(super) fn first(
        version: &'a Version,
        area: &Area,
        target_bytes: u64,
        may_move: bool,
    ) -> Self {
        let group = version.group_of(&area.keys.start);
        let mut keys = area.keys.intersection(&group.range);
        let runs = Vec::from_iter(group.runs.iter().filter(|it| area.runs.contains(&it.id)));
        let inputs_in = |keys: &KeyRange| -> Vec<Input<'a>> {
            let each = runs.iter().map(|run| (run.id, run.within(keys)));
            each.flat_map(|(id, sstables)| sstables.iter().map(move |it| (id, it)))
                .collect()
        };
        let is_movable = |(id, it): &Input<'_>| {
            let range = it.range();
            may_move
                && it.bytes >= target_bytes / MOVE_SHARE
                && it.is_whole()
                && it.physical.table.descriptor().count(Kind::DELETE) == 0
                && keys.intersection(&range) == range
                && runs
                    .iter()
                    .all(|run| run.id == *id || run.within(&range).is_empty())
        };
        let mut inputs = inputs_in(&keys);
        inputs.sort_by_key(|(_, it)| &it.start);
        let moves = inputs.first().is_none_or(is_movable);
        let alike = inputs
            .iter()
            .take_while(|it| is_movable(it) == moves)
            .count();
        if let Some((_, other)) = inputs.split_off(alike).first() {
            keys.end = Some(other.start.clone());
        }
        if moves {
            let is_in_place = inputs.iter().all(|(id, _)| id == area.runs.start());
            return Self {
                area: area.with_keys(keys),
                action: if is_in_place {
                    Action::Nothing
                } else {
                    Action::Move
                },
                bytes: 0,
                inputs: Vec::new(),
            };
        }
        // It ends with an SSTable of the largest run, whose file is then free at once.
        let sum = |sstables: &[VirtualSstable]| sstables.iter().map(|it| it.bytes).sum::<u64>();
        let sstables = runs.iter().map(|run| run.within(&keys));
        let largest = sstables.max_by_key(|it| sum(it)).unwrap_or_default();
        let total: u64 = inputs.iter().map(|(_, it)| it.bytes).sum();
        let largest_bytes = u128::from(sum(largest).max(1));
        let mut bytes = 0_u64;
        for sstable in largest {
            let share = u128::from(sstable.bytes) * u128::from(total) / largest_bytes;
            let share = u64::try_from(share).unwrap_or(total);
            if bytes > 0 && bytes + share > target_bytes {
                keys.end = Some(sstable.start.clone());
                break;
            }
            bytes += share;
        }
        Self {
            inputs: inputs_in(&keys).into_iter().map(|(_, it)| it).collect(),
            area: area.with_keys(keys),
            action: Action::Merge,
            bytes,
        }
    }

    /// The length at which to cut its output, so that the files of a large piece come out even.
    pub(super) fn cut_bytes(&self, file_bytes: u64) -> u64 {
        let longest = file_bytes.saturating_add(file_bytes / 4);
        match self.bytes.div_ceil(longest) {
            0 | 1 => longest.saturating_add(file_bytes / 8),
            files => self.bytes / files,
        }
    }
}
