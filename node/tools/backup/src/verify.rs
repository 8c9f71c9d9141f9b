//! Reads all files of a backup, and says what to do about the bad ones.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, stream};
use node_nodetool::remote::ProgressBar;
use node_repository::{Error, Fault};
use node_snapshot::{Catalog, ChunkInfo, FormatError};

use crate::repository::{READS_AT_ONCE, Repository};

/// A verification stops after so many bad files.
pub(crate) const PROBLEMS_MAX: usize = 20;

pub(crate) type BadChunks = BTreeMap<ChunkInfo, Error>;

/// Checks the checksums of all chunks of a catalog; if it `decodes`, also their rows. Returns the first that cannot be used.
///
/// It fails at the first file that could be read under other conditions: the next ones would fail alike, and a restore must not
/// leave out a replica for that.
pub(crate) async fn bad_chunks(
    repository: &Repository,
    catalog: &Catalog,
    decodes: bool,
    progress: &ProgressBar,
) -> Result<BadChunks, String> {
    let chunks = catalog.chunks();
    progress.begin("files to verify", chunks.len());
    let check = async |info: ChunkInfo| -> Result<(), Error> {
        let chunk = repository.chunk(info).await?;
        if decodes && let Err(error) = chunk.decode() {
            let why = match error {
                FormatError::Damaged(why) => {
                    format!("its checksum is right, but this release cannot decode its rows: {why}")
                }
                FormatError::Newer(_) => error.to_string(),
            };
            return Err(repository.error(Fault::Unusable, &repository.path_of(info.id), why));
        }
        progress.advance(1, chunk.as_bytes().len());
        Ok(())
    };
    let mut results = stream::iter(chunks)
        .map(async |info| (info, check(info).await))
        .buffer_unordered(READS_AT_ONCE);
    let mut bad = BadChunks::new();
    while bad.len() < PROBLEMS_MAX
        && let Some((info, result)) = results.next().await
    {
        let Err(mut error) = result else { continue };
        let remedy = match error.fault {
            Fault::Refused | Fault::Unreachable | Fault::WrongKey | Fault::NotEncrypted => {
                "Fix the cause"
            }
            Fault::Archived => {
                "Have the storage service restore the archived files of this location"
            }
            Fault::Missing | Fault::Damaged | Fault::Unusable => {
                error.message += &format!(" (rows of {})", table_name(catalog, info));
                bad.insert(info, error);
                continue;
            }
        };
        return Err(format!(
            "{}cannot read {error}\nThe check has stopped at this file, which may be intact. {remedy}, and repeat the command.",
            lines(&bad)
        ));
    }
    Ok(bad)
}

fn table_name(catalog: &Catalog, chunk: ChunkInfo) -> String {
    let table = catalog.tables.iter().find(|table| {
        let mut ranges = table.ranges.iter();
        ranges.any(|range| range.chunks.iter().flatten().any(|one| *one == chunk))
    });
    table.map(|table| table.full_name()).unwrap_or_default()
}

fn lines(bad: &BadChunks) -> String {
    bad.values().map(|error| format!("{error}\n")).collect()
}

/// The error for what [`bad_chunks`] has found.
pub(crate) fn report(bad: &BadChunks) -> String {
    let mut text = lines(bad);
    if bad.len() >= PROBLEMS_MAX {
        text += &format!("The check has stopped after {PROBLEMS_MAX} such files. ");
    }
    text += "Use another backup, or --except for these tables.";
    let has = |fault| bad.values().any(|error| error.fault == fault);
    if has(Fault::Missing) {
        text += " The next backup writes a missing file again if the cluster still has its rows.";
    }
    if has(Fault::Damaged) {
        text += " Delete only the files that are called damaged above, or later backups may reuse them.";
    }
    text
}
