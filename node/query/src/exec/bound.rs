//! A statement with its values, as a value: for those who bind it on another thread, or look at it before it runs.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::ReadCommand;
use cql_plan::Writes;
use cql_protocol::ErrorBody;
use node_coordinator::ShardView;

use super::describe::Page;
use super::execution::Execution;
use super::executor::Executor;
use super::outcome::Outcome;
use super::rows::RowsReply;
use super::write::StatementDraft;
use super::written::WriteReply;
use crate::caller::Asker;
use crate::failure;
use crate::limits::QueryLimits;
use crate::responder::Responder;
use crate::statement::{Explain, StatementKind, Utility};

pub(super) enum Bound {
    Read(Box<(ReadCommand, RowsReply)>),
    /// With the text of the statement.
    Write(Arc<str>, WriteReply, Writes),
    Utility(Arc<Utility>, Asker, Page),
    Explain(Arc<Explain>, Option<Box<Bound>>),
}

impl Execution<'_> {
    /// `None` for USE, which belongs to the session.
    pub(super) fn bind(
        &self,
        kind: &StatementKind,
        limits: &QueryLimits,
    ) -> Result<Option<Bound>, ErrorBody> {
        Ok(Some(match kind {
            StatementKind::Read(select) => {
                let command = self
                    .command(select, limits)
                    .map_err(|error| failure::plan(&error, &select.text))?;
                Bound::Read(Box::new((command, RowsReply::new(self, select, limits)?)))
            }
            StatementKind::Write(write) => {
                let (reply, writes) = self.writes(write)?;
                Bound::Write(Arc::clone(&self.statement.text), reply, writes)
            }
            StatementKind::Explain(explain) => Bound::Explain(
                Arc::clone(explain),
                self.bind(&explain.explained, limits)?.map(Box::new),
            ),
            StatementKind::Utility(utility) => Bound::Utility(
                Arc::clone(utility),
                self.caller.asker(),
                self.parameters.into(),
            ),
            StatementKind::Use(_) => return Ok(None),
        }))
    }
}

impl Executor {
    pub(super) fn carry_out(
        &self,
        responder: Responder,
        state: Rc<ShardView>,
        bound: Bound,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match bound {
            Bound::Read(read) => {
                let (command, reply) = *read;
                self.fetch(state, &command, reply, out)
            }
            Bound::Write(text, reply, writes) => {
                let drafts = StatementDraft::all_of(&text, writes.read_before_writes).collect();
                self.writing(state, reply)
                    .run(writes.mutations, drafts, out)
            }
            Bound::Utility(utility, asker, page) => {
                self.utility(responder, asker, &page, &utility, out)
            }
            Bound::Explain(explain, bound) => {
                self.explain(responder, state, explain, bound.map(|bound| *bound), out)
            }
        }
    }
}
