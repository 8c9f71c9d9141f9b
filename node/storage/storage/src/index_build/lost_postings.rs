//! Restarts the builds of the attached indexes that have lost entries with a damaged block. Their rows are here, so this needs no
//! other replica.

use std::ops::Range;

use cql_types::Space;

use crate::error::StorageError;
use crate::flush::FlushContext;
use crate::flush::sink::Sink;
use crate::index::layout::IndexId;
use crate::index::mark::Mark;
use crate::space::SpaceRange;
use crate::spaces::rules::key_bounds;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::flush::lost_postings";

/// Each lost range that reaches behind the rows, with that part of it. Beside postings and marks, it can have hints for tombstone
/// GC and second copies of dictionaries, which are dispensable.
fn lost_ranges(context: &FlushContext) -> impl Iterator<Item = [Range<Vec<u8>>; 2]> + use<> {
    let lost = context.engine.damage().lost;
    lost.into_iter().filter_map(|lost| {
        let start = Space::POSTINGS.0.to_be_bytes().to_vec();
        let keys = start.max(lost.start.clone())..lost.end.clone();
        (!keys.is_empty()).then_some([lost, keys])
    })
}

pub(super) fn has_lost_postings(context: &FlushContext) -> bool {
    lost_ranges(context).next().is_some()
}

/// A build would leave out such rows, and queries would then miss them without an error.
pub(super) fn has_lost_rows(lost: &[Range<Vec<u8>>], space: Space) -> bool {
    let (start, end) = key_bounds(SpaceRange::whole(space));
    lost.iter().any(|keys| keys.start < end && start < keys.end)
}

/// The caller must have locked everything. Reads scan once the marks are stored, so the ranges can be readable from then on.
pub(super) fn restart_builds(context: &FlushContext) -> Result<(), StorageError> {
    for [lost, keys] in lost_ranges(context) {
        let is_touched = |id: &IndexId| {
            let (start, end) = id.bounds();
            keys.contains(&Mark::key(*id)) || keys.start < end && start < keys.end
        };
        let mut sink = Sink::of_background_work(context);
        let marked = sink.postings.indexes.marks().keys().copied();
        let ids = Vec::from_iter(marked.filter(is_touched));
        ids.iter().for_each(|id| sink.postings.start_over(*id));
        sink.finish(context)?;
        context.engine.mark_restored(&lost, &keys)?;
        context.catalogs.indexes.forget_damage(&ids);
        if !ids.is_empty() {
            tracing::warn!(
                target: LOGGER,
                indexes = ids.len(),
                "a damaged block had entries of attached indexes; rebuilding them, and scanning meanwhile"
            );
        }
    }
    Ok(())
}
