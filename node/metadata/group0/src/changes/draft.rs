//! What a requested change comes to, before its command is built.

use cql_schema::Schema;
use system_tables::{Change, Group0};

use super::budget::Budget;
use crate::command::SpaceChange;
use crate::request::ChangeOutcome;

/// The result of preparing a requested change.
#[derive(Debug)]
pub(super) enum Proposal {
    /// There is nothing to change.
    Nothing(ChangeOutcome),
    /// It creates or truncates a table, and there is no number left for the new space.
    NeedsSpace,
    /// A command.
    Change(Draft),
}

/// The content of a command.
#[derive(Debug, Default)]
pub(super) struct Draft {
    pub(super) rows: Change<Group0>,
    pub(super) spaces: Vec<SpaceChange>,
    /// The outcome to report once it is applied.
    pub(super) outcome: ChangeOutcome,
    /// The schema that the rows must give, if they change schema or roles.
    pub(super) schema: Option<Schema>,
    /// The memory budget that they count against.
    pub(super) budget: Budget,
}
