//! Both ends of a connection without I/O, in random orders: each call is answered once, by its own response, and in time.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BytesMut;
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::time::Instant;

use crate::client::ClientState;
use crate::error::{CallError, RemoteError};
use crate::server::{RequestId, ServerEvent, ServerState};
use crate::verb::{ECHO, SHARD_ECHO};

/// A window for a few calls, so that it is often full.
const WINDOW: usize = 4_000;

/// The number of a request that cannot be cancelled.
const NO_CALL: u32 = u32::MAX;

/// What happened to a call that was sent.
#[derive(Debug, PartialEq)]
enum Completion {
    Nothing,
    Once,
    Cancelled,
}

struct Schedule {
    rng: SeededRng,
    now: Duration,
    /// The instant at which `now` was zero.
    origin: Instant,
    client: ClientState<u64>,
    server: ServerState,
    /// On the way to the other end; some of it at a time.
    to_server: BytesMut,
    to_client: BytesMut,
    /// Requests in flight at the peer: who waits, and until when.
    working: Vec<(RequestId, Vec<u8>)>,
    /// What became of the calls, when they are due, and their numbers.
    calls: BTreeMap<u64, (Completion, Duration, u32)>,
}

/// Moves some bytes, which need not be whole frames.
fn travel(rng: &mut SeededRng, from: &mut BytesMut, to: &mut BytesMut) {
    let some = rng.index(from.len() + 1);
    to.extend_from_slice(&from.split_to(some));
}

impl Schedule {
    fn new(seed: u64) -> Self {
        let start = Duration::from_secs(5);
        let mut client = ClientState::new(WINDOW, WINDOW, start);
        client.shares_messages = !seed.is_multiple_of(4);
        Self {
            rng: SeededRng::new(seed),
            now: start,
            origin: Deadline::after(Duration::ZERO).instant(),
            client,
            server: ServerState::new(WINDOW, WINDOW, start),
            to_server: BytesMut::new(),
            to_client: BytesMut::new(),
            working: Vec::new(),
            calls: BTreeMap::new(),
        }
    }

    fn step(&mut self) {
        match self.rng.below(10) {
            0 | 1 => self.send(),
            2 => self.send_shared(),
            3 => self.cancel(),
            4 => self.now += Duration::from_millis(self.rng.below(40)),
            5 => self.work(),
            6 => {
                self.client.close_messages();
                let mut out = self.client.out.split();
                travel(&mut self.rng, &mut out, &mut self.to_server);
                out.unsplit(self.client.out.split());
                self.client.out = out;
                self.deliver_to_server();
            }
            7 | 8 => {
                self.server.close_responses();
                let mut out = self.server.out.split();
                travel(&mut self.rng, &mut out, &mut self.to_client);
                out.unsplit(self.server.out.split());
                self.server.out = out;
                self.deliver_to_client();
            }
            _ => self.expire(),
        }
    }

    fn send(&mut self) {
        let waiter = self.calls.len() as u64;
        let timeout = Duration::from_millis(self.rng.below(300));
        let mut body = waiter.to_le_bytes().to_vec();
        body.resize(8 + self.rng.index(600), 7);
        let verb = if self.rng.one_in(2) {
            &ECHO
        } else {
            &SHARD_ECHO
        };
        if let Ok(call) = self
            .client
            .send_request(verb, &body, self.now, timeout, waiter)
        {
            self.calls
                .insert(waiter, (Completion::Nothing, self.now + timeout, call));
        } else {
            self.calls
                .insert(waiter, (Completion::Once, self.now, NO_CALL));
        }
    }

    /// Sends a few requests whose deadlines are often, but not always, in one tick.
    fn send_shared(&mut self) {
        let shortest = self.rng.below(300);
        for _ in 0..=self.rng.index(5) {
            let waiter = self.calls.len() as u64;
            let timeout = Duration::from_millis(shortest + self.rng.below(8));
            let mut body = waiter.to_le_bytes().to_vec();
            body.resize(8 + self.rng.index(100), 7);
            let verb = [&ECHO, &ECHO, &SHARD_ECHO][self.rng.index(3)];
            let (now, due) = (self.now, self.now + timeout);
            let clock = || (now, timeout);
            let sent = self
                .client
                .send_shared(verb, &body, self.origin + due, clock, waiter);
            let completion = sent.map_or(Completion::Once, |()| Completion::Nothing);
            self.calls.insert(waiter, (completion, due, NO_CALL));
        }
    }

    fn cancel(&mut self) {
        let open = self.calls.values_mut();
        let open: Vec<_> = open
            .filter(|(completion, _, call)| *completion == Completion::Nothing && *call != NO_CALL)
            .collect();
        let chosen = self.rng.index(open.len());
        if let Some((completion, _, call)) = open.into_iter().nth(chosen) {
            *completion = Completion::Cancelled;
            self.client.cancel(*call);
        }
    }

    /// Answers one of the requests, whether or not somebody still waits.
    fn work(&mut self) {
        if !self.working.is_empty() {
            let (request_id, body) = self.working.swap_remove(self.rng.index(self.working.len()));
            self.server.respond(request_id, Ok(&body));
        }
    }

    fn deliver_to_server(&mut self) {
        while let Some(event) = self
            .server
            .take_request(&mut self.to_server, self.now)
            .unwrap()
        {
            match event {
                ServerEvent::Request {
                    body, request_id, ..
                } => {
                    self.working.push((request_id.unwrap(), body.to_vec()));
                }
                ServerEvent::Cancelled(request_id) => {
                    if self.rng.one_in(2) {
                        self.server.respond(request_id, Err(&RemoteError::Timeout));
                    }
                }
            }
        }
    }

    fn deliver_to_client(&mut self) {
        while let Some((waiter, response)) = self
            .client
            .take_response(&mut self.to_client, self.now)
            .unwrap()
        {
            match response {
                Ok(body) => assert_eq!(body[..8], waiter.to_le_bytes(), "another call's answer"),
                Err(error) => assert!(
                    matches!(error, CallError::Remote(RemoteError::Timeout)),
                    "{error}"
                ),
            }
            self.complete(waiter);
        }
    }

    fn expire(&mut self) {
        self.server.expire(self.now).unwrap();
        for waiter in self.client.expire(self.now).unwrap() {
            let (_, due, _) = self.calls[&waiter];
            assert!(self.now >= due, "told too early that it is late");
            self.complete(waiter);
        }
        for (completion, due, _) in self.calls.values() {
            let is_late = self.now > *due + Duration::from_millis(10);
            assert!(
                !is_late || *completion != Completion::Nothing,
                "nobody told it that it is late"
            );
        }
    }

    fn complete(&mut self, waiter: u64) {
        let (completion, ..) = self.calls.get_mut(&waiter).unwrap();
        assert_eq!(
            *completion,
            Completion::Nothing,
            "told twice, or after giving up"
        );
        *completion = Completion::Once;
    }
}

#[test]
fn no_end_wakes_for_the_deadlines_of_calls_that_were_answered() {
    let mut schedule = Schedule::new(0);
    let timeout = Duration::from_millis(100);
    for waiter in 0..1_000_u64 {
        schedule.now += Duration::from_millis(1);
        let (now, body) = (schedule.now, waiter.to_le_bytes());
        let call = schedule
            .client
            .send_request(&ECHO, &body, now, timeout, waiter)
            .unwrap();
        schedule
            .calls
            .insert(waiter, (Completion::Nothing, now + timeout, call));
        schedule.to_server = schedule.client.out.split();
        schedule.deliver_to_server();
        for next in [
            schedule.client.next_deadline(),
            schedule.server.next_deadline(),
        ] {
            let latest = now + timeout + Duration::from_millis(10);
            assert!(
                (now + timeout..=latest).contains(&next),
                "{next:?} at {now:?}"
            );
        }
        schedule.work();
        schedule.to_client = schedule.server.out.split();
        schedule.deliver_to_client();
        assert!(schedule.client.is_idle());
    }
}

#[test]
fn each_call_is_answered_once_and_in_time() {
    let asked = test_seeds::asked("MESSINA_RPC_SCHEDULES");
    for seed in asked.unwrap_or(0..test_seeds::by_length(200, 2_000)) {
        let mut schedule = Schedule::new(seed);
        for _ in 0..schedule.rng.index(400) {
            schedule.step();
        }
        // Everything arrives in the end: no call stays in flight.
        for _ in 0..40 {
            schedule.client.close_messages();
            schedule
                .to_server
                .extend_from_slice(&schedule.client.out.split());
            schedule.deliver_to_server();
            while !schedule.working.is_empty() {
                schedule.work();
            }
            schedule.server.close_responses();
            schedule
                .to_client
                .extend_from_slice(&schedule.server.out.split());
            schedule.deliver_to_client();
            schedule.now += Duration::from_millis(10);
            schedule.expire();
        }
        assert!(schedule.client.is_idle(), "seed {seed} leaves calls behind");
    }
}
