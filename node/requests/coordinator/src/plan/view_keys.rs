//! Refuses a write whose rows could not have a key in a view, before any replica has it. Pure.

use cql_mutation::{Mutation, ViewBudget, ViewUpdates};
use cql_types::{MAX_KEY_BYTES, Seconds};
use node_replica::{Route, WriteCause, WriteError};

/// A shorter write needs no check: a key is made of its values, each with a few bytes more.
pub(crate) const SHORT_WRITE_BYTES: usize = MAX_KEY_BYTES / 2;

/// Checks a write to the table of `route`.
#[inline(never)]
pub(crate) fn check_view_keys(route: &Route, write: &Mutation) -> Result<(), WriteError> {
    if write.encoded_len() < SHORT_WRITE_BYTES {
        return Ok(());
    }
    // The key of an index entry has no limit.
    for view in route.views().iter().filter(|view| !view.view().is_index()) {
        let mut derived = ViewUpdates {
            budget: Some(ViewBudget::new(0)),
            ..ViewUpdates::default()
        };
        view.assert_rows(write, Seconds(0), &mut derived);
        if let Some(error) = derived.skipped.pop() {
            return Err(WriteError::Rejected(WriteCause::ViewKey(Box::new((
                view.view().name.to_string(),
                error,
            )))));
        }
    }
    Ok(())
}
