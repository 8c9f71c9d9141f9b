//! What only some connections pay for: rights and a level that follow the cluster, shedding, the audit, traces.

use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{ErrorBody, ErrorKind, Frame, Opcode};
use node_auth::User;
use node_env::{Deadline, injected_bug};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use crate::answer::is_error;
use crate::audit::{ANONYMOUS, Audited};
use crate::exec::Outcome;
use crate::inbound::Room;
use crate::responder::Responder;

/// How long the requests of an interactive workload wait for memory.
const INTERACTIVE_PATIENCE: Duration = Duration::from_millis(50);

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    /// Gives a client that has logged in the rights and the level that the newest state has for it.
    pub(super) fn follow_state(&mut self) {
        if self.sheds_from.is_some() && !self.is_full() {
            self.sheds_from = None;
        }
        let is_control = self.is_control();
        let (executor, caller) = (&self.service.executor, &mut self.session.caller);
        let state = executor.coordinator().state();
        let seen = (state.version, is_control);
        if self.followed.replace(seen) == Some(seen)
            || injected_bug!(self.service.bugs, KeepStalePermissions)
        {
            return;
        }
        let (Some(user), access) = (&mut caller.user, &state.access) else {
            return;
        };
        *user = User::new(user.login.clone(), access);
        let [own, level] = [false, is_control]
            .map(|is_control| access.level_of(Some(&user.login.role), is_control));
        caller.timeout = own.timeout();
        self.inbound.patience = level.is_interactive().then_some(INTERACTIVE_PATIENCE);
        let class = access.uses_levels().then(|| {
            let share = executor.clients.share(access, &level.of_shares.name);
            share.set_weight(level.of_shares.shares.unsigned_abs());
            executor.coordinator().scheduler().class(share)
        });
        self.turn.class.replace(class);
        self.client.note(|client| client.is_control = is_control);
    }

    /// Whether a driver follows the cluster on it. Some register for events on a connection that they also work with.
    fn is_control(&self) -> bool {
        self.events.is_some() && !self.session.caller.works.get()
    }

    /// The connection is full: whether its next request waits, and is not shed.
    pub(super) fn waits_for_room(&mut self) -> bool {
        if self.sheds_from.is_none() {
            self.sheds_from = self.inbound.patience.map(Deadline::after);
            return true;
        }
        !self.sheds()
    }

    /// A refusal is an answer too, so a client that takes none gets none.
    pub(super) fn sheds(&self) -> bool {
        self.sheds_from.is_some_and(|from| from.has_passed()) && !self.holds_much()
    }

    /// The requests of all connections of the shard that have no answer yet.
    pub(super) fn count_unanswered(&mut self) -> usize {
        self.kept.count(self.requests() + self.held.len())
    }

    fn overload(&mut self, requests_max: Option<u32>) -> Option<String> {
        let unanswered = self.count_unanswered();
        if requests_max.is_some_and(|most| unanswered >= most as usize) {
            return Some(format!(
                "too many in-flight requests (configured via max_concurrent_requests_per_shard): {unanswered}"
            ));
        }
        self.is_full().then(|| {
            format!(
                "no room for a request of an interactive workload within {INTERACTIVE_PATIENCE:?}"
            )
        })
    }

    #[cold]
    pub(super) fn execute_watched(
        &mut self,
        frame: &Frame,
        mut responder: Responder,
        room: &mut Option<Room>,
    ) -> Result<Outcome, ErrorBody> {
        let (executor, policy) = (
            &self.service.executor,
            Arc::clone(self.service.policy.borrow().seen()),
        );
        // A driver whose heartbeat is refused gives the node up, and one without its control connection the cluster.
        let is_spared = matches!(frame.opcode, Opcode::Options | Opcode::Register)
            || self.is_control() && !self.is_full();
        if !is_spared && let Some(why) = self.overload(policy.requests_max) {
            self.service.counters.shed.add(1);
            if let Some(class) = &*self.turn.class.borrow() {
                class.share.counters.shed.add(1);
            }
            return Err(ErrorBody::new(
                ErrorKind::Overloaded,
                why + "; nothing was done",
            ));
        }
        let username = self
            .session
            .caller
            .login()
            .map_or(ANONYMOUS, |login| &login.role);
        let audited = Audited::begin(
            policy.audit.as_ref(),
            username,
            self.session.client,
            executor.coordinator(),
        );
        let traced = executor.begin_traced(frame, &self.session, self.service.sampling.get());
        // The id of the trace goes into the finished frame.
        responder
            .encoder
            .compression
            .take_if(|_| frame.wants_tracing());
        let start = self.outbound.bytes.len();
        self.session.caller.trail = audited.as_ref().map(|audited| Arc::clone(&audited.trail));
        let outcome = match traced.as_ref().and_then(|traced| traced.steps()) {
            Some(trace) => trace.during(|| self.execute(frame, responder, room)),
            None => self.execute(frame, responder, room),
        };
        self.session.caller.trail = None;
        let audited = audited.filter(|audited| !audited.is_idle());
        if audited.is_none() && traced.is_none() {
            return outcome;
        }
        let mut own = self.outbound.bytes.split_at(start).1.into();
        self.outbound.bytes.truncate(start);
        let mut outcome = outcome
            .map(|outcome| executor.for_later(outcome))
            .unwrap_or_else(|error| {
                executor.clients.counters.count(&error);
                Outcome::later(responder, async { Err(error) })
            });
        if let Some(traced) = traced {
            outcome = executor.finish_traced(traced, responder, outcome, std::mem::take(&mut own));
        }
        let (Some(audited), executor) = (audited, executor.clone()) else {
            return Ok(outcome);
        };
        Ok(Outcome::Later(Box::pin(async move {
            let answer = executor.durable_answer(responder, outcome, own).await;
            audited.finish(is_error(&answer.bytes)).await;
            answer
        })))
    }
}
