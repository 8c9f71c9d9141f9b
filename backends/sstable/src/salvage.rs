//! Damaged SSTables (C31): what can be read of them is rewritten, and the rest is recorded as lost.
//!
//! A loss covers only what the damaged bytes could have held: the keys between two separators, less
//! those that the SSTable's properties and filter rule out.
//!
//! A loss has the age of the damaged run, and no merge crosses it. So a read can always tell the
//! versions that are newer than the loss from the older ones (C37). The lost keys get a compaction
//! group of their own, so that the others are compacted as before.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use backend::{Error, Progress};
use bytes::Bytes;

use crate::compaction::claims::{Area, Claim};
use crate::data_files::DataFiles;
use crate::file_names;
use crate::key_range::successor;
use crate::output::Output;
use crate::state::State;
use crate::table::{Kind, LossFilter, Purpose, Salvaged, Table, TableFile};
use crate::version::{Edit, Loss, RunId, Version, VirtualSstable};

/// Beyond this many losses in one SSTable, the last one grows instead.
const LOSSES_MAX: usize = 256;

/// The losses of one SSTable get at most this many compaction groups.
const GROUPS_MAX: usize = 16;

/// The living SSTables in which a read has met damage, with their runs.
pub(crate) fn damaged(state: &State, version: &Version) -> Vec<(RunId, VirtualSstable)> {
    let mut found = Vec::new();
    for (file, offset) in state.files.cache.damaged() {
        let sstables = version.sstables_of_file(file);
        let sstables =
            sstables.filter(|(_, _, it)| it.physical.table.descriptor().offset == offset);
        found.extend(sstables.map(|(_, run, sstable)| (run, sstable.clone())));
    }
    found
}

/// Whether an area has a damaged SSTable.
pub(crate) fn is_due(state: &State, area: &Area) -> bool {
    let damaged = state
        .version()
        .map(|version| damaged(state, &version))
        .unwrap_or_default();
    damaged
        .iter()
        .any(|(run, it)| area.overlaps(&Area::of_sstable(*run, it)))
}

/// Replaces an SSTable of the run `run`, which the caller has claimed and found in the version.
pub(crate) fn salvage(
    state: &Arc<State>,
    claim: &Claim<'_>,
    run: RunId,
    sstable: VirtualSstable,
) -> Result<Progress, Error> {
    let mut output = Output::new(state, Purpose::Compaction);
    let add = |key: &[u8], kind, value: &[u8]| output.add(key, kind, value);
    let mut losses = read_entries(state, claim, run, &sstable, add)?;
    let sstables = output.finish()?;
    let (keys, sequence) = (sstable.range(), sstable.sequence);
    if !losses.is_empty() {
        let kept = keep_file(state, &sstable)?;
        confirm(state, claim, run, &sstable, &losses).inspect_err(|_| {
            // If this fails, the file merely stays until the operator removes it.
            kept.and_then(|path| state.files.file_system.remove(&path).ok());
        })?;
    }
    for loss in &mut losses {
        add_filter(loss, Some(&*sstable.physical.table));
    }
    drop(sstable);
    state.install(|change| {
        let (mut read_bytes, mut written_bytes) = (0, 0);
        if !claim.is_cancelled() {
            read_bytes = change.remove(&keys, run..=run);
            written_bytes = sstables.iter().map(|it| it.bytes).sum();
            for sstable in sstables {
                change.add(run, &sstable.clone().with_sequence(sequence));
            }
            change.set_losses([change.version().losses(), &losses].concat());
            for group in losses.chunks(losses.len().div_ceil(GROUPS_MAX).max(1)) {
                if let (Some(first), Some(last)) = (group.first(), group.last()) {
                    change.split(&first.start);
                    change.split(&last.end);
                    change.touch(&first.start);
                }
            }
        }
        Ok(Progress::Worked {
            read_bytes,
            written_bytes,
        })
    })
}

fn add_filter(loss: &mut Loss, table: Option<&Table>) {
    let filter = table.and_then(|table| LossFilter::read(table, &loss.start, &loss.end));
    loss.has_lacked_filter = filter.as_ref().is_none_or(|filter| !filter.is_complete);
    loss.filter = filter.map(Arc::new);
}

/// Gives the losses of a manifest their filters. One whose damaged file is gone covers its whole range.
pub(crate) fn with_filters(mut version: Version, files: &DataFiles, names: &[String]) -> Version {
    // With the number of a damaged file, another file would lend its filters to that one's losses.
    let kept = names.iter().filter_map(|it| file_names::parse_damaged(it));
    let lost = version.losses().iter().map(|loss| loss.file);
    kept.chain(lost).for_each(|number| files.reserve(number));
    let (mut losses, mut tables) = (version.losses().to_vec(), BTreeMap::new());
    for loss in losses.iter_mut().filter(|loss| !loss.has_lacked_filter) {
        let tables = tables.entry(loss.file).or_insert_with(|| {
            let path = files.directory.join(file_names::damaged(loss.file));
            let bytes = files.file_system.open(&path).and_then(|file| file.size());
            let file = TableFile::new(&files.cache, loss.file, path);
            Table::list_by_footers(&file, bytes.unwrap_or(0))
        });
        let has_it = |table: &&Arc<Table>| {
            let descriptor = table.descriptor();
            descriptor.first_key <= loss.start && loss.end <= successor(&descriptor.last_key)
        };
        let table = tables.iter().find(has_it);
        add_filter(loss, table.map(|table| &**table));
    }
    let applied = version.apply(Edit::Losses(losses.into()));
    assert!(applied.is_ok(), "the version has had these losses before");
    version
}

/// Ends all losses, and removes the file that has asked for it, so that later ones are reported.
pub(crate) fn accept_losses(state: &State) -> Result<(), Error> {
    state.install(|change| {
        change.set_losses(Vec::new());
        Ok(())
    })?;
    let (file_system, directory) = (&state.files.file_system, &state.files.directory);
    let removed = file_system.remove(&directory.join(file_names::ACCEPT_LOSSES));
    let removed = removed.and_then(|()| file_system.sync_directory(directory));
    removed.map_err(|error| Error::io("remove the file accept-losses", error))
}

/// Durably gives a damaged file a second name. The fault may pass, so only the operator removes it.
/// Returns that name if it is new.
fn keep_file(state: &State, sstable: &VirtualSstable) -> Result<Option<PathBuf>, Error> {
    let (files, file) = (&state.files, &sstable.physical.file);
    let kept = files.directory.join(file_names::damaged(file.number));
    let linked = match files.file_system.link(file.handle.path(), &kept) {
        // Another SSTable of the file was damaged too, or an earlier attempt has failed.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(None),
        linked => linked.map(|()| Some(kept)),
    };
    let sync = |kept| {
        files
            .file_system
            .sync_directory(&files.directory)
            .map(|()| kept)
    };
    linked
        .and_then(sync)
        .map_err(|error| Error::io("keep a damaged file", error))
}

/// Reads the SSTable again, now that a sync has shown the disk to work. Otherwise an outage of the
/// disk that ends before the install would cost every key that was read during it.
fn confirm(
    state: &State,
    claim: &Claim<'_>,
    run: RunId,
    sstable: &VirtualSstable,
    losses: &[Loss],
) -> Result<(), Error> {
    let again = read_entries(state, claim, run, sstable, |_, _, _| Ok(()))?;
    let is_still_lost = |loss: &Loss| {
        again
            .iter()
            .any(|it| it.start <= loss.start && loss.end <= it.end)
    };
    if claim.is_cancelled() || losses.iter().all(is_still_lost) {
        return Ok(());
    }
    let path = sstable.physical.file.handle.path().display();
    let cause = format!("reads of {path} fail only at times; check the disk");
    Err(Error::io("salvage an SSTable", io::Error::other(cause)))
}

/// Shows `visit` the entries that can be read now, and returns the losses in key order.
fn read_entries(
    state: &State,
    claim: &Claim<'_>,
    run: RunId,
    sstable: &VirtualSstable,
    mut visit: impl FnMut(&[u8], Kind, &[u8]) -> Result<(), Error>,
) -> Result<Vec<Loss>, Error> {
    let hooks = state.hooks.properties.as_ref();
    let stored = hooks.and_then(|hooks| hooks.key_ranges(sstable.summary()));
    let all = || Vec::from([sstable.start.to_vec()..sstable.end.to_vec()]);
    let (stored, mut losses) = (stored.unwrap_or_else(all), Vec::new());
    let mut entries = sstable
        .physical
        .table
        .reopen_for_salvage()
        .salvage(&sstable.start);
    while let Some(found) = entries.next()?.filter(|_| !claim.is_cancelled()) {
        match found {
            Salvaged::Entry { key, .. } if *key >= *sstable.end => break,
            Salvaged::Entry { key, .. } if *key < *sstable.start => {}
            Salvaged::Entry { key, kind, value } => visit(key, kind, value)?,
            Salvaged::Lost { keys, .. } => {
                for Range { start, end } in &stored {
                    let start = Bytes::copy_from_slice(start.max(&keys.start));
                    let end = Bytes::copy_from_slice(end.min(&keys.end));
                    let loss = Loss {
                        start: start.max(sstable.start.clone()),
                        end: end.min(sstable.end.clone()),
                        run,
                        file: sstable.physical.file.number,
                        filter: None,
                        has_lacked_filter: false,
                    };
                    append(&mut losses, loss);
                }
            }
        }
    }
    Ok(losses)
}

fn append(losses: &mut Vec<Loss>, loss: Loss) {
    let is_full = losses.len() >= LOSSES_MAX;
    match losses.last_mut() {
        _ if loss.start >= loss.end => {}
        Some(last) if is_full || loss.start <= last.end => {
            last.end = loss.end.max(last.end.clone());
        }
        Some(_) | None => losses.push(loss),
    }
}
