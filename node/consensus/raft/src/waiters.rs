//! The pending requests of a group, and the events that complete them.

use std::time::Duration;

use crate::entry::Payload;
use crate::error::RaftError;
use crate::output::{LogPosition, RequestId, Wait};

/// A request that waits, with the moment of its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WaitFor {
    /// To be proposed, when this member leads.
    Propose { payload: Payload, wait: Wait },
    /// For an entry of a place and term.
    Entry { index: u64, term: u64, wait: Wait },
    /// For a change of members of a place and term to be over, joint phase included.
    Change {
        index: u64,
        term: u64,
        entered: bool,
    },
    /// For the response to a read round of this number or a later one.
    Read { round: u64 },
    /// For an index to be applied.
    ReadAt { index: u64 },
}

impl WaitFor {
    /// For messages.
    fn operation(&self) -> &'static str {
        match self {
            Self::Propose {
                payload: Payload::Members(_),
                ..
            }
            | Self::Change { .. } => "modify_config",
            Self::Propose { .. } | Self::Entry { .. } => "add_entry",
            Self::Read { .. } | Self::ReadAt { .. } => "read_barrier",
        }
    }

    /// Whether something may come of it after it was given up.
    fn may_still_commit(&self) -> bool {
        matches!(self, Self::Entry { .. } | Self::Change { .. })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Waiter {
    pub(crate) request_id: RequestId,
    pub(crate) deadline: Duration,
    pub(crate) what: WaitFor,
}

pub(crate) type Response = (RequestId, Result<LogPosition, RaftError>);

/// The requests of one group.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    list: Vec<Waiter>,
    pub(crate) responses: Vec<Response>,
}

impl Waiters {
    pub(crate) fn shrink_to_fit(&mut self) {
        self.list.shrink_to_fit();
        self.responses.shrink_to_fit();
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) fn add(&mut self, waiter: Waiter) {
        self.list.push(waiter);
    }

    pub(crate) fn respond(
        &mut self,
        request_id: RequestId,
        response: Result<LogPosition, RaftError>,
    ) {
        self.responses.push((request_id, response));
    }

    /// Asks of each whether it is over, and answers those that are.
    pub(crate) fn resolve(
        &mut self,
        mut over: impl FnMut(&mut WaitFor) -> Option<Result<LogPosition, RaftError>>,
    ) {
        let responses = &mut self.responses;
        self.list.retain_mut(|waiter| match over(&mut waiter.what) {
            Some(response) => {
                responses.push((waiter.request_id, response));
                false
            }
            None => true,
        });
    }

    /// Answers all with an error.
    pub(crate) fn fail_all(&mut self, error: &RaftError) {
        self.resolve(|_| Some(Err(error.clone())));
    }

    /// Answers those whose deadline has passed. `explain` makes the text from the operation's name.
    pub(crate) fn expire(&mut self, now: Duration, explain: impl Fn(&'static str) -> String) {
        let responses = &mut self.responses;
        self.list.retain(|waiter| {
            if waiter.deadline > now {
                return true;
            }
            let unknown = waiter.what.may_still_commit();
            let text = explain(waiter.what.operation());
            responses.push((waiter.request_id, Err(RaftError::Timeout { unknown, text })));
            false
        });
    }

    /// Takes those that are to be proposed.
    pub(crate) fn take_proposals(&mut self) -> Vec<Waiter> {
        self.list
            .extract_if(.., |waiter| matches!(waiter.what, WaitFor::Propose { .. }))
            .collect()
    }

    pub(crate) fn has_proposals(&self) -> bool {
        self.list
            .iter()
            .any(|waiter| matches!(waiter.what, WaitFor::Propose { .. }))
    }

    /// The newest read round that somebody waits for.
    pub(crate) fn newest_round(&self) -> Option<u64> {
        let rounds = self.list.iter().filter_map(|waiter| match waiter.what {
            WaitFor::Read { round } => Some(round),
            WaitFor::Propose { .. }
            | WaitFor::Entry { .. }
            | WaitFor::Change { .. }
            | WaitFor::ReadAt { .. } => None,
        });
        rounds.max()
    }

    /// An entry was committed: those that waited for it, or for what it shows to be lost, are over.
    pub(crate) fn committed(&mut self, index: u64, term: u64, payload: &Payload) {
        self.resolve(|waiting| match waiting {
            WaitFor::Entry {
                index: at,
                term: of,
                wait: Wait::Committed | Wait::Proposed,
            } if *at == index && *of == term => Some(Ok(LogPosition { index, term })),
            // Another entry in its place, or one of a later term before it: it is gone.
            WaitFor::Entry {
                index: at,
                term: of,
                ..
            }
            | WaitFor::Change {
                index: at,
                term: of,
                ..
            } if (index == *at && *of != term) || (index < *at && *of < term) => {
                Some(Err(RaftError::DroppedEntry))
            }
            WaitFor::Change {
                index: at,
                term: of,
                entered,
            } if *at == index && *of == term => match payload {
                Payload::Members(_) => {
                    *entered = true;
                    None
                }
                // The library makes an empty entry of a change that comes at the wrong time.
                Payload::Empty | Payload::Command(_) => Some(Err(RaftError::ChangeRejected {
                    why: "another configuration change is in progress".to_owned(),
                })),
            },
            WaitFor::Entry { .. }
            | WaitFor::Change { .. }
            | WaitFor::Propose { .. }
            | WaitFor::Read { .. }
            | WaitFor::ReadAt { .. } => None,
        });
    }

    /// Everything up to `index` is applied.
    pub(crate) fn applied(&mut self, index: u64, current_term: u64, joint: bool) {
        self.resolve(|waiting| match waiting {
            WaitFor::Entry {
                index: at,
                term,
                wait: Wait::Applied,
            } if *at <= index => Some(Ok(LogPosition {
                index: *at,
                term: *term,
            })),
            WaitFor::ReadAt { index: at } if *at <= index => Some(Ok(LogPosition {
                index: *at,
                term: current_term,
            })),
            WaitFor::Change {
                index: at,
                term,
                entered: true,
            } if *at <= index && !joint => Some(Ok(LogPosition {
                index: *at,
                term: *term,
            })),
            WaitFor::Entry { .. }
            | WaitFor::Change { .. }
            | WaitFor::Propose { .. }
            | WaitFor::Read { .. }
            | WaitFor::ReadAt { .. } => None,
        });
    }

    /// A snapshot up to `index` took the place of the log.
    pub(crate) fn skipped_by_snapshot(&mut self, index: u64) {
        self.resolve(|waiting| match waiting {
            WaitFor::Entry { index: at, .. } | WaitFor::Change { index: at, .. }
                if *at <= index =>
            {
                Some(Err(RaftError::CommitStatusUnknown))
            }
            WaitFor::Entry { .. }
            | WaitFor::Change { .. }
            | WaitFor::Propose { .. }
            | WaitFor::Read { .. }
            | WaitFor::ReadAt { .. } => None,
        });
    }

    /// A read round was answered.
    pub(crate) fn on_read_index(&mut self, round: u64, index: u64) {
        for waiter in &mut self.list {
            if matches!(waiter.what, WaitFor::Read { round: wanted } if wanted <= round) {
                waiter.what = WaitFor::ReadAt { index };
            }
        }
    }

    /// The leader stepped down because it heard from too few.
    pub(crate) fn quorum_lost(&mut self) {
        self.resolve(|waiting| {
            matches!(waiting, WaitFor::Read { .. }).then_some(Err(RaftError::NoQuorum))
        });
    }
}
