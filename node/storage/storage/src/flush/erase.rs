//! Deletes the entries of a lost range that are older than the damage, before repair restores the range. Operands that are
//! newer than the damage stay: they may be the only copy of an acknowledged write.

use std::ops::Range;

use backend::Direction;

use super::sink::Sink;
use super::{FlushContext, FlushJob, Step, WorkBudget};
use crate::error::StorageError;
use crate::layout::long_keys::Reader;

pub(crate) struct EraseOutdated {
    /// What is left to look at.
    keys: Range<Vec<u8>>,
    /// Fails for exactly those entries.
    strict: Reader,
    sink: Sink,
}

impl EraseOutdated {
    pub(crate) fn new(keys: Range<Vec<u8>>, context: &FlushContext) -> Self {
        Self {
            keys,
            strict: Reader::new(&*context.engine),
            sink: Sink::new(context),
        }
    }
}

impl FlushJob for EraseOutdated {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let Range { start, end } = self.keys.clone();
        let (mut scan, mut budget) = (
            self.sink.reader.scan(start, end, Direction::Forward)?,
            WorkBudget::STEP,
        );
        while let Some((key, value)) = scan.next()? {
            if budget.is_spent() {
                self.keys.start = key.to_vec();
                return Ok(Step::More);
            }
            budget.spend(value.len());
            match self.strict.get(&key) {
                Err(StorageError::Engine(backend::Error::Lost { .. })) => {
                    match self.strict.get_since_loss(&key)? {
                        // Only a put makes the key readable.
                        Some(same) if same == value => self.sink.put(&key, &value)?,
                        newer => self.sink.replace(&key, Some(&value), newer.as_deref())?,
                    }
                }
                read => drop(read?),
            }
        }
        self.sink.finish(context)?;
        Ok(Step::Finished)
    }
}
