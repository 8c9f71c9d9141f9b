//! Changes of storage metadata: space numbers, dead ranges, retired commit logs, repair marks.

use std::collections::BTreeMap;

use super::range_locks::{LockSet, REPAIR_MARKS, SPACE_NUMBERS};
use super::sink::Sink;
use super::{FlushContext, FlushJob, Step};
use crate::error::StorageError;
use crate::layout::metadata_keys::MetadataKey;
use crate::layout::value::encode_number;

/// Puts and deletes a few entries in one batch.
pub(crate) struct MetadataChange {
    /// A value, or nothing to delete the entry.
    entries: BTreeMap<Vec<u8>, Option<u64>>,
    /// The same for repair marks, whose keys follow those.
    repair_marks: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// What takes effect with the batch, before its lock is released.
    then: Option<Box<dyn FnOnce() + Send>>,
}

impl MetadataChange {
    pub(crate) fn new(entries: impl IntoIterator<Item = (MetadataKey, Option<u64>)>) -> Self {
        let entries = entries.into_iter();
        Self {
            entries: entries.map(|(key, value)| (key.encode(), value)).collect(),
            repair_marks: BTreeMap::new(),
            then: None,
        }
    }

    pub(crate) fn of_repair_marks(repair_marks: BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Self {
        Self {
            repair_marks,
            ..Self::new([])
        }
    }

    /// Lets `effect` happen before any later job that writes the ranges which this batch marks dead.
    pub(crate) fn then(self, effect: impl FnOnce() + Send + 'static) -> Self {
        Self {
            then: Some(Box::new(effect)),
            ..self
        }
    }

    pub(crate) fn lock_set(&self) -> LockSet {
        let keys = self.entries.keys();
        LockSet::of_ranges(keys.filter_map(|key| match MetadataKey::decode(key)? {
            MetadataKey::NextSpace => Some(SPACE_NUMBERS),
            MetadataKey::Dead(range) => Some(range),
            // The logs are those of earlier runs, whose entries no flush writes.
            MetadataKey::Flushed(_)
            | MetadataKey::Durable(_)
            | MetadataKey::FirstSegment(_)
            | MetadataKey::Assigned => None,
        }))
        .with_ranges((!self.repair_marks.is_empty()).then_some(REPAIR_MARKS))
    }
}

impl FlushJob for MetadataChange {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let mut sink = Sink::new(context);
        let (shared, durable) = context.schema_log_position().unzip();
        self.entries
            .extend(shared.clone().map(|key| (key, durable)));
        for (key, value) in &self.entries {
            match value {
                Some(number) if shared.as_ref() == Some(key) => {
                    sink.put_maximum(context, key, *number)?;
                }
                Some(number) => sink.put(key, &encode_number(*number))?,
                None => sink.delete(key)?,
            }
        }
        for (key, value) in &self.repair_marks {
            match value {
                Some(value) => sink.put(key, value)?,
                None => sink.delete(key)?,
            }
        }
        sink.finish(context)?;
        if let Some(effect) = self.then.take() {
            effect();
        }
        Ok(Step::Finished)
    }
}
