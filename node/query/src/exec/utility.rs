//! Statements that look at no values: DDL, TRUNCATE and DESCRIBE.

use bytes::BytesMut;
use cql_protocol::ErrorBody;

use super::describe::Page;
use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::responder::Responder;
use crate::statement::{Utility, UtilityKind};

impl Executor {
    /// Carries out such a statement.
    pub(super) fn utility(
        &self,
        responder: Responder,
        page: &Page,
        utility: &Utility,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match &utility.kind {
            UtilityKind::Agree(wanted) => return Ok(self.agree(responder, &utility.text, wanted)),
            UtilityKind::Nothing => responder.void(&[], out),
            UtilityKind::Describe(columns, plan) => {
                self.describe(responder, &utility.text, columns, plan, page, out)?;
            }
        }
        Ok(Outcome::READY)
    }
}
