//! Changes of storage metadata: space numbers, dead ranges, retired commit logs.

use std::collections::BTreeMap;

use super::sink::Sink;
use super::{FlushContext, FlushJob, Step};
use crate::error::StorageError;
use crate::layout::metadata_keys::MetadataKey;
use crate::layout::value::encode_number;

/// Puts and deletes a few entries in one batch.
pub(crate) struct MetadataChange {
    /// A value, or nothing to delete the entry.
    entries: BTreeMap<Vec<u8>, Option<u64>>,
    /// What takes effect with the batch, before the next job begins.
    then: Option<Box<dyn FnOnce() + Send>>,
}

impl MetadataChange {
    pub(crate) fn new(entries: impl IntoIterator<Item = (MetadataKey, Option<u64>)>) -> Self {
        let entries = entries.into_iter();
        Self {
            entries: entries.map(|(key, value)| (key.encode(), value)).collect(),
            then: None,
        }
    }

    /// Lets `effect` happen between this batch and the next job.
    pub(crate) fn then(self, effect: impl FnOnce() + Send + 'static) -> Self {
        Self {
            then: Some(Box::new(effect)),
            ..self
        }
    }
}

impl FlushJob for MetadataChange {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let mut sink = Sink::new(context);
        let schema_log_position = context.schema_log_position();
        self.entries
            .extend(schema_log_position.map(|(key, durable)| (key, Some(durable))));
        for (key, value) in &self.entries {
            match value {
                Some(number) => sink.put(key, &encode_number(*number))?,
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
