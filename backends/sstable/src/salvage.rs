//! Damaged SSTables (C31): what can be read of them is rewritten, and the rest is recorded as lost.
//!
//! A loss has the age of the damaged run, and no merge crosses it. So a read can always tell the
//! versions that are newer than the loss from the older ones (C37). The lost keys get a compaction
//! group of their own, so that the others are compacted as before.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use backend::{Error, Progress};
use bytes::Bytes;

use crate::compaction::claims::{Area, Claim};
use crate::file_names;
use crate::output::Output;
use crate::state::State;
use crate::table::{Kind, Purpose, Salvaged};
use crate::version::{Loss, RunId, Version, VirtualSstable};

/// Beyond this many losses in one SSTable, the last one grows instead.
const LOSSES_MAX: usize = 256;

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
    let losses = read_entries(claim, run, &sstable, add)?;
    let sstables = output.finish()?;
    let (keys, sequence) = (sstable.range(), sstable.sequence);
    if !losses.is_empty() {
        let kept = keep_file(state, &sstable)?;
        confirm(claim, run, &sstable, &losses).inspect_err(|_| {
            // If this fails, the file merely stays until the operator removes it.
            kept.and_then(|path| state.files.file_system.remove(&path).ok());
        })?;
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
            if let (Some(first), Some(last)) = (losses.first(), losses.last()) {
                change.split(&first.start);
                change.split(&last.end);
                change.touch(&first.start);
            }
        }
        Ok(Progress::Worked {
            read_bytes,
            written_bytes,
        })
    })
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
    claim: &Claim<'_>,
    run: RunId,
    sstable: &VirtualSstable,
    losses: &[Loss],
) -> Result<(), Error> {
    let again = read_entries(claim, run, sstable, |_, _, _| Ok(()))?;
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
    claim: &Claim<'_>,
    run: RunId,
    sstable: &VirtualSstable,
    mut visit: impl FnMut(&[u8], Kind, &[u8]) -> Result<(), Error>,
) -> Result<Vec<Loss>, Error> {
    let mut losses: Vec<Loss> = Vec::new();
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
                let start = Bytes::from(keys.start).max(sstable.start.clone());
                let end = Bytes::from(keys.end).min(sstable.end.clone());
                let (is_full, file) = (losses.len() >= LOSSES_MAX, sstable.physical.file.number);
                match losses.last_mut() {
                    _ if start >= end => {}
                    Some(last) if is_full || start <= last.end => {
                        last.end = end.max(last.end.clone())
                    }
                    Some(_) | None => losses.push(Loss {
                        start,
                        end,
                        run,
                        file,
                    }),
                }
            }
        }
    }
    Ok(losses)
}
