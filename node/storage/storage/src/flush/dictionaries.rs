//! Gives compressed spaces their dictionaries, between two merges.

use std::collections::BTreeMap;
use std::sync::Arc;

use backend::ReadOptions;
use cql_types::Space;

use super::sink::Sink;
use super::{FlushContext, FlushJob, Step};
use crate::disk::directories::INDEXED_VERSION;
use crate::engine::compression::codec::Dictionary;
use crate::engine::compression::stored::{self, SPACE_DICTIONARIES_MAX};
use crate::engine::compression::training::{SAMPLE_BYTES_MIN, Sample};
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::dictionary_prefixes;

/// Trains for one space, so that flushes get their turn before the next.
pub(crate) struct Training;

impl FlushJob for Training {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        train_next(context);
        Ok(Step::Finished)
    }
}

/// Trains for one space, if any is due. A failure costs only disk space, so it is logged.
pub(crate) fn train_next(context: &mut FlushContext) -> Step {
    let Some(space) = context.catalogs.compression.next_due() else {
        return Step::Finished;
    };
    let missing_bytes = train(context, space).unwrap_or_else(|error| {
        tracing::warn!(%space, %error, "could not make a compression dictionary, will retry after more writes");
        Some(SAMPLE_BYTES_MIN)
    });
    context
        .catalogs
        .compression
        .sampled(space, missing_bytes.map(|bytes| bytes as u64));
    Step::More
}

/// Returns by how many bytes the space is too small, if it is.
fn train(context: &mut FlushContext, space: Space) -> Result<Option<usize>, StorageError> {
    let spaces = context.catalogs.compression.load();
    let Some(known) = spaces
        .get(&space)
        .filter(|_| !context.catalogs.spaces.rules().is_dropped(space))
    else {
        return Ok(None);
    };
    if known.lacks_copy {
        store(context, space, known.dictionaries.clone())?;
        return Ok(None);
    }
    let Some(level) = known
        .level
        .filter(|_| known.dictionaries.len() < SPACE_DICTIONARIES_MAX.into())
    else {
        return Ok(None);
    };
    let reader = Reader::of(context.engine.snapshot_with(ReadOptions {
        bypass_cache: true,
        ..ReadOptions::default()
    }));
    let sample = Sample::read(&reader, space)?;
    if let Some(bytes) = sample.missing_bytes() {
        return Ok(Some(bytes));
    }
    let (table, before) = (
        &known.name,
        sample.disk_bytes(known.dictionaries.last().map(|one| &**one), level),
    );
    let saving = |new: &Dictionary| {
        let after = sample.disk_bytes(Some(new), level);
        (after < before - before / 10).then(|| 100 - after * 100 / before)
    };
    // Each tablet that arrives has a space of its own, and they share a dictionary in memory.
    let of_table = spaces
        .values()
        .filter(|other| other.name == *table)
        .filter_map(|other| other.dictionaries.last());
    let of_table = BTreeMap::from_iter(of_table.map(|one| (one.id, one)));
    let new = match of_table
        .into_values()
        .take(SPACE_DICTIONARIES_MAX.into())
        .find(|one| saving(one).is_some())
    {
        Some(shared) => Arc::clone(shared),
        None if context.catalogs.compression.dictionary_count() >= context.dictionaries_max => {
            tracing::warn!(
                table,
                max = context.dictionaries_max,
                "the table gets no new compression dictionary: the node has as many as its memory allows; raise `memory`, or use Zstandard for fewer tables"
            );
            return Ok(None);
        }
        None => {
            let Some((saved_percent, new)) =
                sample.train().and_then(|new| Some((saving(&new)?, new)))
            else {
                if known.dictionaries.is_empty() {
                    tracing::info!(
                        table,
                        "the table keeps LZ4: Zstandard would save less than a tenth"
                    );
                }
                return Ok(None);
            };
            tracing::info!(table, saved_percent, "trained a compression dictionary");
            Arc::new(new)
        }
    };
    // Frames could not tell two with one ID apart.
    if known.dictionaries.iter().all(|old| old.id != new.id) {
        store(context, space, [&known.dictionaries[..], &[new]].concat())?;
    }
    Ok(None)
}

/// Rows use them once they are durable.
fn store(
    context: &mut FlushContext,
    space: Space,
    dictionaries: Vec<Arc<Dictionary>>,
) -> Result<(), StorageError> {
    context.format.raise(INDEXED_VERSION)?;
    let (mut sink, (key, value)) = (Sink::new(context), stored::marker());
    sink.put(&key, &value)?;
    for prefix in dictionary_prefixes() {
        for (key, dictionary) in stored::keys(space, &prefix).zip(&dictionaries) {
            sink.put(&key, &stored::encode(dictionary))?;
        }
    }
    sink.finish(context)?;
    context
        .catalogs
        .compression
        .set_dictionaries(space, dictionaries);
    Ok(())
}
