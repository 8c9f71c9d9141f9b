//! A statement with its values, as a value: for those who bind it on another thread, or look at it before it runs.

use std::sync::Arc;

use cql_mutation::ReadCommand;
use cql_plan::{BoundConditional, Writes};
use cql_protocol::{Consistency, ErrorBody};

use super::describe::Page;
use super::execution::Execution;
use super::feed::FeedPoll;
use super::other_writers::Written;
use super::read_reply::RowsReply;
use super::transaction::TransactionRequest;
use super::write_reply::WriteReply;
use crate::authorization::Requester;
use crate::failure;
use crate::limits::QueryLimits;
use crate::statement::{Explain, StatementKind, Utility};

pub(super) enum Bound {
    Read(Box<(ReadCommand, RowsReply)>),
    Feed(Box<FeedPoll>),
    /// With the text of the statement.
    Write(Arc<str>, WriteReply, Writes),
    /// With the serial consistency.
    Conditional(WriteReply, Box<BoundConditional>, Option<Consistency>),
    Transaction(WriteReply, Box<TransactionRequest>),
    Utility(Arc<Utility>, Requester, Page),
    Explain(Arc<Explain>, Option<Box<Bound>>),
}

impl Bound {
    /// Adds the partitions that it may write.
    pub(super) fn add_written(&self, written: &mut Written) {
        match self {
            Self::Write(_, _, writes) => {
                written.add_writes(&writes.mutations, &writes.read_before_writes);
            }
            Self::Conditional(_, bound, _) => written.add_conditional(bound),
            Self::Transaction(_, request) => {
                for (table, key) in &request.keys.writes {
                    written.add(table.id, table.token(key));
                }
            }
            Self::Explain(_, Some(bound)) => bound.add_written(written),
            Self::Read(_) | Self::Feed(_) | Self::Utility(..) | Self::Explain(_, None) => {}
        }
    }
}

impl Execution<'_> {
    /// `None` for USE, which belongs to the session.
    pub(super) fn bind(
        &self,
        kind: &StatementKind,
        limits: &QueryLimits,
    ) -> Result<Option<Bound>, ErrorBody> {
        Ok(Some(match kind {
            StatementKind::Read(select) if select.plan.changes_of().is_some() => {
                Bound::Feed(FeedPoll::bind(self, self.caller.visible(select), limits)?)
            }
            StatementKind::Read(select) => {
                let select = self.caller.visible(select);
                let command = self
                    .command(select, limits)
                    .map_err(|error| failure::plan(&error, &select.text))?;
                self.caller
                    .admit_read_keys(&select.plan, &command, &select.text)?;
                let reply = RowsReply::new(self, select, Some(&command), limits)?;
                Bound::Read(Box::new((command, reply)))
            }
            StatementKind::Write(write) if write.is_conditional() => {
                let (reply, bound) = self.conditional(write)?;
                Bound::Conditional(reply, Box::new(bound), self.parameters.serial_consistency)
            }
            StatementKind::Write(write) => {
                let (reply, writes) = self.writes(write, false)?;
                Bound::Write(Arc::clone(&self.statement.text), reply, writes)
            }
            StatementKind::Transaction(transaction) => {
                let (reply, request) = TransactionRequest::bind(self, transaction)?;
                Bound::Transaction(reply, Box::new(request))
            }
            StatementKind::Explain(explain) => Bound::Explain(
                Arc::clone(explain),
                self.bind(&explain.explained, limits)?.map(Box::new),
            ),
            StatementKind::Utility(utility) => Bound::Utility(
                Arc::clone(utility),
                self.caller.requester(),
                self.parameters.into(),
            ),
            StatementKind::Use(_) => return Ok(None),
        }))
    }
}
