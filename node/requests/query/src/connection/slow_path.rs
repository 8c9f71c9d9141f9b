//! What only some connections pay for: refreshing permissions and service level, load shedding, audit, tracing.

use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{ErrorBody, ErrorKind, Frame, Opcode};
use node_auth::User;
use node_env::{Deadline, injected_bug};
use tokio::io::{AsyncRead, AsyncWrite};

use super::state::{CloseReason, Connection};
use crate::audit::{ANONYMOUS, AuditedRequest};
use crate::exec::{Outcome, TracedExecution};
use crate::request_memory::MemoryPermit;
use crate::responder::Responder;
use crate::response::is_error;
use crate::rights::Rights;
use crate::shedding::Wait;

/// How long the requests of an interactive workload wait for memory.
const INTERACTIVE_TIMEOUT: Duration = Duration::from_millis(50);

/// Why a request is shed.
#[derive(Debug, thiserror::Error)]
enum Overload {
    #[error("too many in-flight requests (configured via max_concurrent_requests_per_shard): {0}")]
    InFlight(usize),
    #[error("no memory for a request of an interactive workload within {INTERACTIVE_TIMEOUT:?}")]
    Memory,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    /// Gives a client that has logged in the rights and the level that the newest state has for it.
    pub(super) fn refresh_permissions(&mut self) {
        if self.shed_after.is_some() && !self.is_full() {
            self.shed_after = None;
        }
        let is_control = self.is_control();
        let (executor, caller) = (&self.service.executor, &mut self.session.caller);
        let states = executor.coordinator().local_shards().published_states();
        let state_version = states.version();
        let state = executor.coordinator().state();
        let external = caller.login().and_then(|login| login.external.as_ref());
        let roles_version = external.map_or(0, |roles| roles.version());
        let seen = (state_version, roles_version, is_control);
        if self.permissions_version.replace(seen) == Some(seen)
            || injected_bug!(self.service.bugs, KeepStalePermissions)
        {
            return;
        }
        let (Some(user), access) = (&mut caller.user, &state.access) else {
            return;
        };
        *user = User::new(user.login.clone(), access);
        caller.rights = Some(Arc::new(Rights {
            login: user.login.clone(),
            states: states.clone(),
            state_version,
            roles_version,
        }));
        let roles = user.login.direct_roles();
        // A driver logs in again only on a new connection.
        if roles.is_empty() {
            self.closing.get_or_insert(CloseReason::LoginRevoked);
        } else if user.login.is_of_former_role(access) {
            self.closing.get_or_insert(CloseReason::RoleRecreated);
        }
        let [own, level] =
            [false, is_control].map(|is_control| access.level_of(&roles, is_control));
        caller.timeout = own.timeout();
        self.inbound.memory_timeout = level.is_interactive().then_some(INTERACTIVE_TIMEOUT);
        let share = access.uses_levels().then(|| {
            let share = executor.clients.share(access, &level.shares_level.name);
            share.set_weight(level.shares_level.shares.unsigned_abs());
            share
        });
        let scheduler = executor.coordinator().scheduler();
        scheduler.set_level(&self.slice.flow, share);
        self.backlog = (!level.is_batch()).then(|| self.backlog.take().unwrap_or_default());
        self.client
            .update(|client| (client.is_control, client.direct_roles) = (is_control, roles));
    }

    /// Whether a driver follows the cluster on it. Some register for events on a connection that they also work with.
    fn is_control(&self) -> bool {
        self.events.is_some() && !self.session.caller.is_data_connection.get()
    }

    /// What the requests that have waited so long are checked with, unless the connection is exempt.
    #[cold]
    pub(super) fn wait_of(&self, waited: Duration) -> Option<Arc<Wait>> {
        let backlog = self.backlog.as_ref().filter(|_| !self.is_control())?;
        let coordinator = self.service.executor.coordinator();
        Some(Arc::new(Wait {
            now: self.queue_clock.at(self.slice.start()),
            waited,
            node: coordinator.options(),
            backlog: Arc::clone(backlog),
            counters: Arc::clone(&self.service.counters),
            level: coordinator.scheduler().current(),
        }))
    }

    /// The connection is full: whether its next request waits, and is not shed.
    pub(super) fn waits_for_memory(&mut self) -> bool {
        if self.shed_after.is_none() {
            self.shed_after = self.inbound.memory_timeout.map(Deadline::after);
            return true;
        }
        !self.is_shedding()
    }

    /// A rejection is a response too, so a client that takes none gets none.
    pub(super) fn is_shedding(&self) -> bool {
        self.shed_after.is_some_and(|from| from.has_passed()) && !self.is_output_full()
    }

    /// The requests of all connections of the shard that have no response yet.
    pub(super) fn count_in_flight(&mut self) -> usize {
        self.client_memory
            .update_in_flight(self.requests() + self.unsynced.len())
    }

    fn overload(&mut self, requests_max: Option<u32>) -> Option<Overload> {
        let in_flight = self.count_in_flight();
        if requests_max.is_some_and(|most| in_flight >= most as usize) {
            return Some(Overload::InFlight(in_flight));
        }
        (self.is_full() && self.is_shedding()).then_some(Overload::Memory)
    }

    #[cold]
    pub(super) fn execute_slow_path(
        &mut self,
        frame: &Frame,
        mut responder: Responder,
        permit: &mut Option<MemoryPermit>,
    ) -> Result<Outcome, ErrorBody> {
        let (executor, policy) = (
            &self.service.executor,
            Arc::clone(self.service.policy.borrow().seen()),
        );
        // A driver whose heartbeat is rejected gives the node up, and one without its control connection the cluster.
        let is_exempt = matches!(frame.opcode, Opcode::Options | Opcode::Register)
            || self.is_control() && !self.is_full();
        if !is_exempt && let Some(overload) = self.overload(policy.requests_max) {
            self.service.counters.shed.add(1);
            if let Some(level) = executor.coordinator().scheduler().current() {
                level.counters.shed.add(1);
            }
            return Err(ErrorBody::new(
                ErrorKind::Overloaded,
                format!("{overload}; the request was not executed"),
            ));
        }
        let username = self
            .session
            .caller
            .login()
            .map_or(ANONYMOUS, |login| &login.role);
        let audited = AuditedRequest::begin(
            policy.audit.as_ref(),
            username,
            self.session.client,
            executor.coordinator(),
        );
        let traced = TracedExecution::begin(
            executor.coordinator(),
            &executor.clients.statements,
            frame,
            &self.session,
            self.service.sampling.get(),
        );
        // The id of the trace goes into the finished frame.
        responder
            .encoder
            .compression
            .take_if(|_| frame.wants_tracing());
        let start = self.outbound.bytes.len();
        self.session.caller.trail = audited.as_ref().map(|audited| Arc::clone(&audited.trail));
        let outcome = match traced.as_ref().and_then(|traced| traced.steps()) {
            Some(trace) => trace.during(|| self.execute(frame, responder, permit)),
            None => self.execute(frame, responder, permit),
        };
        self.session.caller.trail = None;
        let audited = audited.filter(|audited| !audited.is_idle());
        if audited.is_none() && traced.is_none() {
            return outcome;
        }
        let mut own = self.outbound.bytes.split_at(start).1.into();
        self.outbound.bytes.truncate(start);
        let mut outcome = outcome
            .map(|outcome| executor.completer.detach(outcome))
            .unwrap_or_else(|error| {
                executor.clients.counters.count(&error);
                Outcome::later(responder, async { Err(error) })
            });
        if let Some(traced) = traced {
            outcome = traced.finish(
                executor.completer.clone(),
                responder,
                outcome,
                std::mem::take(&mut own),
            );
        }
        let (Some(audited), completer) = (audited, executor.completer.clone()) else {
            return Ok(outcome);
        };
        Ok(Outcome::Later(Box::pin(async move {
            let response = completer.complete_durable(responder, outcome, own).await;
            audited.finish(is_error(&response.bytes)).await;
            response
        })))
    }
}
