//! Deletes the entries of a lost range that are older than the damage, before repair restores the range. Operands that are
//! newer than the damage stay: they may be the only copy of an acknowledged write.

use std::ops::{Bound, Range};

use backend::Direction;

use super::sink::Sink;
use super::{FlushContext, FlushJob, Step, WorkBudget};
use crate::engine::panic_safe::catch_panic;
use crate::error::StorageError;
use crate::layout::key::{parse_front, parse_space_token};
use crate::layout::long_keys::CUT_KEY_BYTES;
use crate::losses::Remains;

pub(crate) struct EraseOutdated {
    /// What is left to look at.
    keys: Range<Vec<u8>>,
    sink: Sink,
}

impl EraseOutdated {
    pub(crate) fn new(keys: Range<Vec<u8>>, context: &FlushContext) -> Self {
        Self {
            keys,
            sink: Sink::new(context),
        }
    }

    /// A header of which no version is left is in no scan, and yet the intact entries behind it may need one.
    fn restore_header_before(&mut self, key: &[u8]) -> Result<(), StorageError> {
        let is_for_data = parse_space_token(key).is_some_and(|(space, _)| space.is_for_data());
        let Some((.., prefix)) = parse_front(key).filter(|_| is_for_data) else {
            return Ok(());
        };
        let header = prefix.header();
        if *self.keys.start <= *header && *header < *key && header.len() < CUT_KEY_BYTES {
            self.erase(&header, None)?;
        }
        Ok(())
    }

    fn erase(&mut self, key: &[u8], stored: Option<&[u8]>) -> Result<(), StorageError> {
        match catch_panic(|| self.sink.stored.remains(key))? {
            None => Ok(()),
            Some(Remains(newer)) => self.sink.replace(key, stored, newer.as_deref()),
        }
    }
}

impl FlushJob for EraseOutdated {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let Range { start, end } = self.keys.clone();
        let mut scan = catch_panic(|| {
            let (start, end) = (Bound::Included(&*start), Bound::Excluded(&*end));
            (self.sink.stored.survivors()).scan(start, end, Direction::Forward)
        })?;
        let mut budget = WorkBudget::STEP;
        while let Some((key, value)) = catch_panic(|| scan.next())? {
            if budget.is_spent() {
                return Ok(Step::More);
            }
            budget.spend(value.len());
            self.restore_header_before(&key)?;
            if key.len() < CUT_KEY_BYTES {
                self.erase(&key, Some(&value))?;
            } else {
                self.sink.rewrite_list(&key)?;
            }
            self.keys.start = [&key[..], &[0]].concat();
        }
        self.restore_header_before(&end)?;
        // The pieces behind a lost one are reachable only once they have moved up.
        if end.len() > CUT_KEY_BYTES {
            self.sink.rewrite_list(&end)?;
        }
        self.sink.finish(context)?;
        Ok(Step::Finished)
    }
}
