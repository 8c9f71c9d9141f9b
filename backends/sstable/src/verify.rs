//! Verification of the manifest and of every SSTable, file by file.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{Error, LiveFile, VerifyReport};

use crate::state::State;
use crate::version::Version;

/// As [`backend::Engine::live_files`]. Data files are numbered from 1 on.
pub(crate) fn live_files(version: &Version) -> Vec<LiveFile> {
    let files = version.files().map(|used| {
        let keys = used.start.clone()..used.end.clone();
        LiveFile::new(used.file.number, used.file.bytes, keys)
    });
    [LiveFile::rest(0)].into_iter().chain(files).collect()
}

/// Checks one file after another, and reports the known losses too.
pub(crate) fn verify(
    state: &State,
    cancel: &AtomicBool,
    on_read: &mut dyn FnMut(u64),
) -> Result<VerifyReport, Error> {
    let mut report = complete(Vec::new());
    let files = live_files(&*state.version()?);
    for file in files {
        add(
            &mut report,
            verify_file(state, file.number, cancel, on_read)?,
        );
        if cancel.load(Ordering::Relaxed) {
            report.complete = false;
            return Ok(report);
        }
    }
    let version = state.version()?;
    let losses = version.losses().iter();
    report
        .damage
        .extend(losses.map(|loss| loss.error().to_string()));
    Ok(report)
}

/// Checks the manifest, or the living SSTables of a data file. It pins no other file.
pub(crate) fn verify_file(
    state: &State,
    number: u64,
    cancel: &AtomicBool,
    on_read: &mut dyn FnMut(u64),
) -> Result<VerifyReport, Error> {
    let _context = state.context()?;
    if number == LiveFile::REST {
        return state.verify_manifest().map(complete);
    }
    let (version, mut by_offset) = (state.version()?, BTreeMap::new());
    for (_, _, sstable) in version.sstables_of_file(number) {
        let offset = sstable.physical.table.descriptor().offset;
        by_offset.insert(offset, Arc::clone(&sstable.physical));
    }
    drop(version);
    let mut report = complete(Vec::new());
    let Some(first) = by_offset.values().next() else {
        return Ok(report);
    };
    let path = first.file.handle.path();
    let direct = state.files.file_system.open_direct(path).map_err(|error| {
        let named = format!("{}: {error}", path.display());
        Error::io("verify a file", io::Error::new(error.kind(), named))
    })?;
    let file = first.file.handle.read_through(direct);
    for physical in by_offset.values() {
        if cancel.load(Ordering::Relaxed) {
            report.complete = false;
            break;
        }
        add(
            &mut report,
            physical.table.verify_in(&file, cancel, on_read)?,
        );
    }
    Ok(report)
}

fn complete(damage: Vec<String>) -> VerifyReport {
    VerifyReport {
        damage,
        complete: true,
        ..VerifyReport::default()
    }
}

fn add(report: &mut VerifyReport, found: VerifyReport) {
    report.entries += found.entries;
    report.bytes += found.bytes;
    report.damage.extend(found.damage);
    report.complete &= found.complete;
}
