//! `hints`: a replica applies writes that it has missed, except those from before a truncation or a conversion.

use std::rc::Rc;

use node_env::{Deadline, injected_bug};
use node_rpc::{HandlerResult, Request};

use super::service::ReplicaService;
use crate::error::{MessageError, WriteCause, WriteError};
use crate::messages::response::encode_write;
use crate::messages::{hints, write};
use crate::truncation::tables_of;

pub(super) async fn serve(service: Rc<ReplicaService>, request: Request) -> HandlerResult {
    Ok(encode_write(
        service.apply_hints(&request.body, request.deadline).await,
    ))
}

impl ReplicaService {
    /// Applies the request of the verb `hints`, which may come from this node.
    ///
    /// # Errors
    /// It is malformed or too late, or the write fails.
    ///
    /// # Cancel safety
    /// Some hints may be applied.
    pub async fn apply_hints(&self, body: &[u8], deadline: Deadline) -> Result<(), WriteError> {
        let (truncations, request) = hints::decode(body).ok_or(MessageError::HintCount)?;
        let (mut fence, _, mutations) = write::decode(request)?;
        self.admit_write(fence, &mutations, deadline).await?;
        if deadline.has_passed() {
            // The sender's margin for the call is used up: a tombstone that covers one may be gone.
            return Err(WriteError::Failed(WriteCause::HintsTimedOut));
        }
        if truncations.len() != mutations.len() {
            return Err(MessageError::HintCount.into());
        }
        let state = self.local.state();
        let mut wanted = Vec::with_capacity(mutations.len());
        for (truncation, mut mutation) in truncations.into_iter().zip(mutations) {
            // The log partition that its coordinator chose may be in another tablet by now.
            if let Some(capture) = &mut mutation.update.capture {
                capture.token = None;
            }
            // The conversion has given each replica all that any had, and no hint was the only copy of a write by then.
            let is_converted = (state.route(mutation.table))
                .is_some_and(|route| route.is_frozen() && route.is_strongly_consistent());
            if truncation == state.last_truncation([mutation.table]) && !is_converted
                || injected_bug!(self.bugs, ReplayTruncatedHints)
            {
                wanted.push(mutation);
            } else {
                (self.on_hint_discarded)();
            }
        }
        fence.truncation = Some(state.last_truncation(tables_of(&wanted)));
        drop(state);
        self.local.replay(wanted, fence, deadline).await
    }
}
