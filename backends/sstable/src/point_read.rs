//! Point reads: the versions of one key, from the newest run down.

use std::sync::Arc;

use backend::{Error, Merged, ReadOptions};
use bytes::Bytes;

use crate::cache::recent_blocks::RecentBlocks;
use crate::prefetched::Prefetched;
use crate::table::{Cursor, Kind, Lookup, Table};
use crate::version::RunId;
use crate::view::{OnLoss, View, unknown_kind};

/// The last place that was read in each run, so that neighbouring keys find their block there.
#[derive(Default)]
pub(crate) struct Cursors {
    runs: Vec<Option<(Arc<Table>, Cursor)>>,
    pub(crate) prefetched: Prefetched,
}

impl Cursors {
    fn get(
        &mut self,
        run: usize,
        table: &Arc<Table>,
        lookup: &Lookup<'_>,
        options: ReadOptions,
    ) -> Result<Option<(Kind, Bytes)>, Error> {
        if run < self.prefetched.first_run(lookup.key) || !table.may_contain(lookup, options)? {
            return Ok(None);
        }
        if self.runs.len() <= run {
            self.runs.resize_with(run + 1, || None);
        }
        let Some(slot) = self.runs.get_mut(run) else {
            unreachable!("there is a slot for each run");
        };
        slot.take_if(|(known, _)| !Arc::ptr_eq(known, table));
        let (_, cursor) = slot.get_or_insert_with(|| (Arc::clone(table), table.cursor(options)));
        let found = match cursor.seek(lookup.key) {
            Ok(true) if cursor.key() == lookup.key => {
                Ok(Some((cursor.kind(), cursor.value_bytes())))
            }
            Ok(_) => Ok(None),
            // A seek may have gone on into a block that cannot have the key.
            Err(Error::Corrupt { .. }) => table.get(lookup, options),
            Err(error) => Err(error),
        };
        cursor.release_long_value();
        found
    }
}

/// What a read keeps for the next one.
pub(crate) enum Kept<'a> {
    /// Blocks go to the block cache, unless it is bypassed.
    Nothing,
    Blocks(&'a RecentBlocks),
    Cursors(&'a mut Cursors),
}

/// The value of a key (C36, C37).
pub(crate) fn get(
    view: &View,
    key: &[u8],
    on_loss: OnLoss,
    options: ReadOptions,
    mut kept: Kept<'_>,
) -> Result<Option<Bytes>, Error> {
    let losses = view.version.losses().iter();
    let extractor = view.context.hooks.extractor;
    let losses = losses.filter(|loss| on_loss != OnLoss::Skip && loss.may_have(key, extractor));
    let loss = losses.max_by_key(|loss| loss.run);
    let is_readable = |run: RunId| loss.is_none_or(|loss| run > loss.run);
    let runs = view.version.group_of(key).runs.iter();
    let runs = runs.take_while(|run| is_readable(run.id)).enumerate();
    let mut sstables = runs.filter_map(|(at, run)| Some((at, &*run.find(key)?.physical)));

    // The key is hashed only if an SSTable may have it.
    let mut lookup = None;
    // The merge of the operands so far, and whether the operator has yet to see it.
    let mut value: Option<Bytes> = None;
    let mut is_new = false;
    let must_reach_a_put = loss.is_some() && on_loss == OnLoss::Fail;
    while let Some((run, sstable)) = sstables.next() {
        let lookup = lookup.get_or_insert_with(|| Lookup::new(key, extractor));
        if let (Some(value), Some(operator)) = (&value, &view.context.hooks.merge)
            && !must_reach_a_put
        {
            // With fewer SSTables left the answer may change, but only a block is worth asking again.
            // The lookup below meets an error of the filter again.
            if !std::mem::take(&mut is_new)
                && matches!(sstable.table.may_contain(lookup, options), Ok(false))
            {
                continue;
            }
            let older = std::iter::once(sstable).chain(sstables.clone().map(|(_, it)| it));
            if operator.supersedes(key, value, &mut older.map(|it| &*it.properties)) {
                break;
            }
        }
        let found = match &mut kept {
            Kept::Nothing => sstable.table.get(lookup, options),
            Kept::Blocks(recent) => sstable.table.get_remembering(lookup, options, Some(recent)),
            Kept::Cursors(cursors) => cursors.get(run, &sstable.table, lookup, options),
        };
        let found = match found {
            // Damage that no compaction has recorded yet is a loss too.
            Err(Error::Corrupt { .. }) if on_loss == OnLoss::Stop => return Ok(value),
            found => found?,
        };
        let (kind, older) = match found {
            None => continue,
            Some((Kind::DELETE, _)) => return Ok(value),
            Some((kind @ (Kind::PUT | Kind::OPERAND), older)) => (kind, older),
            Some((kind, _)) => return Err(unknown_kind(kind)),
        };
        let merged = match value {
            None => older,
            Some(newer) => {
                let mut out = Vec::new();
                match view
                    .context
                    .merge_operator()?
                    .merge(key, &older, &newer, &mut out)
                {
                    Merged::Newer => newer,
                    Merged::Written => out.into(),
                }
            }
        };
        if kind == Kind::PUT {
            return Ok(Some(merged));
        }
        (value, is_new) = (Some(merged), true);
    }
    match loss {
        Some(loss) if must_reach_a_put => Err(loss.error()),
        Some(_) | None => Ok(value),
    }
}
