//! How a leader carries out the steps of transactions.
//!
//! A request first waits for the lock of its partition, and then in the queue of that partition. That queue is first in, first out,
//! so the holder of a lock reads behind all earlier writes. Its own write passes the queue, because no other can be ahead of it.

use cql_mutation::{Mutation, Order, ReadCommand, ReadResult};
use cql_types::{Seconds, WriteTime};
use node_replica::{WriteCause, WriteError};
use node_transactions::Grant;

use super::{ENTRY_OVERHEAD, Leader, Scope, clock_time, next_time, reads, unapplied_batches};
use crate::barriers::Waiter;
use crate::context::Context;
use crate::handle::Request;
use crate::operation::{Operation, Outcome, Refusal};
use crate::participant::archive_time;
use crate::participant::{Action, LoggedChange, Participant};
use crate::tablet_time::{hides_cells, second_of};
use crate::transaction::step::{StepOutcome, bytes_of};

/// A request with more reads does not get them within one turn.
const SHORT_READS_MAX: usize = 16;

impl Leader {
    /// As [`Leader::advance`], in a term that has met a transaction.
    pub(super) fn advance_with_locks(&mut self, scope: &mut Scope<'_>, cx: &mut Context) {
        let last = (scope.group, self.term, scope.last_ticket);
        let new = || Box::new(Participant::new(last, scope.records, cx));
        (self.participant.get_or_insert_with(new)).follow_split(scope.first, cx);
        while let Some(participant) = &mut self.participant {
            if let Some(request) = participant.next_ready() {
                self.admit(request, scope, cx);
            } else if let Some(mut request) = self.arrived.pop_front() {
                let last_time = self.last_time.max(scope.last_time);
                let time = |request: &Request| next_time(request, last_time, cx);
                match participant.decide(&mut request, time, cx) {
                    None => participant.enqueue(request, cx),
                    Some(action) => self.act(action, request, scope, cx),
                }
            } else if let Some(logged) = participant.next_forget(!self.unproposed.is_empty(), cx) {
                self.log(logged, cx.state.last_truncation([scope.table]), cx);
            } else {
                return;
            }
        }
    }

    fn act(&mut self, action: Action, request: Request, scope: &mut Scope<'_>, cx: &mut Context) {
        let (token, truncation) = (request.token, cx.state.last_truncation([scope.table]));
        if !matches!(action, Action::Proceed) {
            self.end_wait(&request);
        }
        let (written, outcome) = match action {
            Action::Proceed => return self.admit(request, scope, cx),
            Action::Respond(response) => return request.responder.respond(response),
            Action::Confirm => {
                let evaluated = (self.term, Outcome::Done);
                return scope.barriers.add(Waiter::evaluated(request, evaluated));
            }
            Action::AwaitWrites if !self.has_uncommitted(token, scope) => {
                return request.responder.respond(Ok(Outcome::Done));
            }
            Action::AwaitWrites => (None, Outcome::Done),
            Action::AwaitEntry(outcome) => (None, outcome),
            Action::Write(mutations, time) => {
                return self.write(request, mutations, (time, truncation), cx);
            }
            Action::Log(logged, outcome) => {
                // Only an overlay needs the mutations before they are applied.
                let has_overlay = self
                    .partitions
                    .get(&token)
                    .is_some_and(|one| one.overlay.is_some());
                let committed = logged.committed.as_ref().filter(|_| has_overlay);
                let mutations = committed.map(|(write, time)| write.committed_at(*time));
                self.add_unapplied(token, &mutations.unwrap_or_default(), truncation);
                self.log(logged, truncation, cx);
                (Some(token), outcome)
            }
        };
        // The waiter of a change must be in the entry of that change.
        let batch = match self.unproposed.back_mut() {
            Some(batch) if written.is_some() => batch,
            Some(_) | None => self.batch_for(ENTRY_OVERHEAD, truncation, cx),
        };
        batch.waiters.push((written, request.responder, outcome));
    }

    fn log(&mut self, logged: LoggedChange, truncation: WriteTime, cx: &Context) {
        self.last_time = self.last_time.max(logged.time);
        let batch = self.batch_for(logged.bytes + ENTRY_OVERHEAD, truncation, cx);
        batch.write_bytes += logged.bytes;
        batch
            .committed
            .extend(logged.committed.map(|write| (logged.change.token, write)));
        batch.writes.records.push(logged.change);
    }

    fn write(
        &mut self,
        request: Request,
        mutations: Vec<Mutation>,
        (time, truncation): (WriteTime, WriteTime),
        cx: &Context,
    ) {
        let sizes = mutations
            .iter()
            .map(|one| one.encoded_len() + ENTRY_OVERHEAD);
        let (bytes, max) = (sizes.sum(), cx.entry_bytes_max());
        if bytes > max {
            let error = WriteError::Rejected(WriteCause::EntryTooLarge(bytes, max));
            return request.responder.respond(Err(Refusal::Failed(error)));
        }
        self.add_unapplied(request.token, &mutations, truncation);
        self.last_time = time;
        let batch = self.batch_for(bytes, truncation, cx);
        batch.write_bytes += bytes;
        batch.writes.mutations.extend(mutations);
        (batch.waiters).push((Some(request.token), request.responder, Outcome::Done));
    }

    /// As [`Leader::start`], for the holder of a lock.
    pub(super) fn start_reads(
        &mut self,
        request: Request,
        scope: &mut Scope<'_>,
        cx: &Context,
    ) -> Option<Request> {
        if request.responder.is_abandoned() || request.token < scope.first {
            self.end_wait(&request);
            self.refuse(request, Refusal::Retry(None));
            return None;
        }
        // It has left the queue without the lock, because it was overdue. Tickets count from 1.
        if request.ticket == 0 {
            self.end_wait(&request);
            let error = WriteError::Overloaded(WriteCause::TabletQueueFull);
            self.refuse(request, Refusal::Failed(error));
            return None;
        }
        let later = self.later_reads(&request, scope, cx);
        let commands = (later.as_deref()).unwrap_or_else(|| request.operation.transaction_reads());
        let has_unapplied = self.has_unapplied(request.token);
        let short = commands.iter().map(|command| match command.order {
            _ if commands.len() > SHORT_READS_MAX => None,
            _ if !has_unapplied => reads::read_now(&request, command, cx),
            Order::Forward => self.read_unapplied(&request, command, scope, cx),
            Order::Reverse => None,
        });
        let mut rows = Vec::with_capacity(commands.len().min(SHORT_READS_MAX));
        rows.extend(short.map_while(|one| one));
        let rows = Some(rows).filter(|rows| rows.len() == commands.len());
        if rows.is_none() && has_unapplied {
            return Some(request);
        }
        self.end_wait(&request);
        if let Some(rows) = rows {
            self.grant(request, rows, scope, cx);
        } else {
            let commands = commands.to_vec();
            self.begin_read(request, commands, scope.group, cx);
        }
        None
    }

    /// The time of a grant that is given now, and the second by which it judges expiry.
    fn grant_time(
        &self,
        request: &Request,
        scope: &Scope<'_>,
        cx: &Context,
    ) -> (WriteTime, Seconds) {
        let time = next_time(request, self.last_time.max(scope.last_time), cx);
        (time, second_of(time, clock_time(request, cx)))
    }

    /// The reads of a request, if some [hide cells](hides_cells). Their coordinator cannot tell that those have expired, so they
    /// get the second of the grant.
    fn later_reads(
        &self,
        request: &Request,
        scope: &Scope<'_>,
        cx: &Context,
    ) -> Option<Vec<ReadCommand>> {
        let asked = request.operation.transaction_reads();
        if !asked.iter().any(hides_cells) {
            return None;
        }
        let ((_, second), mut later) = (self.grant_time(request, scope, cx), asked.to_vec());
        for read in later.iter_mut().filter(|read| hides_cells(read)) {
            read.now = read.now.max(second);
        }
        Some(later)
    }

    /// Gives the holder of a lock its rows.
    pub(super) fn grant(
        &mut self,
        mut request: Request,
        rows: Vec<ReadResult>,
        scope: &mut Scope<'_>,
        cx: &Context,
    ) {
        let expiries = rows.iter().map(|one| one.stats.last_expiry);
        let (expiry, token) = (expiries.max().unwrap_or_default(), request.token);
        // A transaction that shares the lock may have seen that cell alive, and must take effect first.
        let is_early = self.participant.as_ref().is_some_and(|participant| {
            let prepared = participant.records().prepared_since(&(token..=token));
            prepared.seconds() < expiry
        });
        let is_logged = !is_early && self.log_expiry(&request, expiry, scope, cx);
        let (time, second) = self.grant_time(&request, scope, cx);
        if !is_logged
            || rows
                .iter()
                .any(|one| one.stats.has_hidden_expiry_by(second))
        {
            return self.refuse(request, Refusal::Retry(Some(cx.state.local.host_id)));
        }
        let has_uncommitted = self.has_uncommitted(token, scope);
        let (Some(participant), Operation::Transaction(id, _)) =
            (&mut self.participant, &*request.operation)
        else {
            unreachable!(
                "group {} reads for a transaction without a lock",
                scope.group
            )
        };
        // Other leaders may have read for this attempt before they applied the truncation.
        let outcome = if cx.state.last_truncation([scope.table]) > id.change_time() {
            participant.unlock(&request);
            StepOutcome::Refused
        } else if let Some((_, lock)) = request.operation.lock()
            && bytes_of(&rows) > lock.bytes_max as usize
        {
            participant.unlock(&request);
            StepOutcome::Busy
        } else {
            let grant = Grant {
                ticket: participant.ticket_of(&request),
                time,
                archive_time: archive_time::for_grant(scope.records, cx),
                has_uncommitted,
            };
            // The coordinator reads again if a cell has expired by the time of the grant.
            let expiries = rows.iter().map(|one| one.next_expiry(grant.time.seconds()));
            participant.note_grant(grant, expiries.min().unwrap_or(Seconds::MAX));
            if has_uncommitted {
                for batch in unapplied_batches(scope.proposals, &self.unproposed) {
                    (batch.read_at.borrow_mut())
                        .resize(batch.writes.mutations.len(), grant.archive_time);
                }
            }
            if request
                .operation
                .lock()
                .is_some_and(|(_, one)| one.confirms)
            {
                // The transaction takes effect now. After a split, another group may have later writes.
                if !participant.end_read(&request) || token < scope.first {
                    return request.responder.retry(None);
                }
                let bytes = bytes_of(&rows);
                if !request.responder.reserve(bytes, &cx.row_memory) {
                    return request.responder.retry_for_room(&cx.state);
                }
                let outcome = StepOutcome::Granted(grant, rows).into();
                return self.confirm(request, outcome, bytes, scope, cx);
            }
            StepOutcome::Granted(grant, rows)
        };
        request.responder.respond(Ok(outcome.into()));
    }

    /// Ends a request that has got no rows, and releases the lock that it has taken.
    pub(super) fn refuse(&mut self, request: Request, refusal: Refusal) {
        if let Some(participant) = &mut self.participant {
            participant.unlock(&request);
        }
        request.responder.respond(Err(refusal));
    }
}
