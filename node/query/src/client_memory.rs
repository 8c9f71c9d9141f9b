//! Memory held for clients: requests in flight, and answers not yet taken. The total for all connections of a shard
//! decides how much each may hold.
//!
//! A few clients that ask for much and take little are served all the same. When they are many, each gets on with little
//! at a time: a connection for which nothing is kept can always go on, so nobody waits for anybody else's client.

use std::cell::Cell;
use std::rc::Rc;

/// Bytes for one connection; half of them for answers.
const MOST: usize = 4 << 20;

/// The same when more is kept for all connections than should be.
const LEAST: usize = 128 << 10;

/// About what a request under way takes.
const REQUEST: usize = 8 << 10;

/// The memory held for all clients of one shard. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct ClientMemory {
    bytes: Rc<Cell<usize>>,
    unanswered: Rc<Cell<usize>>,
    limit: usize,
}

/// The memory held for one client; given back when it is dropped.
#[derive(Debug)]
pub(crate) struct ClientReservation {
    all: ClientMemory,
    unanswered: usize,
    bytes: usize,
}

impl ClientMemory {
    /// With more than `limit` bytes in all, little is kept for each client.
    pub(crate) fn new(limit: usize) -> Self {
        let bytes = Rc::default();
        Self {
            bytes,
            unanswered: Rc::default(),
            limit,
        }
    }

    pub(crate) fn join(&self) -> ClientReservation {
        let all = self.clone();
        ClientReservation {
            all,
            unanswered: 0,
            bytes: 0,
        }
    }
}

impl ClientReservation {
    /// Notes how many requests are under way, and how many bytes of answers wait.
    pub(crate) fn note(&mut self, requests: usize, answers: usize) {
        let bytes = requests * REQUEST + answers;
        let before = std::mem::replace(&mut self.bytes, bytes);
        self.all.bytes.set(self.all.bytes.get() + bytes - before);
    }

    /// Notes how many requests have no answer that may leave; gives that number of the whole shard.
    pub(crate) fn count(&mut self, unanswered: usize) -> usize {
        let before = std::mem::replace(&mut self.unanswered, unanswered);
        self.all.unanswered.update(|all| all + unanswered - before);
        self.all.unanswered.get()
    }

    fn limit(&self) -> usize {
        if self.all.bytes.get() > self.all.limit {
            LEAST
        } else {
            MOST
        }
    }

    /// Whether another request may begin.
    pub(crate) fn takes_requests(&self, requests: usize, answers: usize) -> bool {
        requests * REQUEST + answers < self.limit() && self.takes_answers(answers)
    }

    /// Whether requests under way may go on to their answers.
    pub(crate) fn takes_answers(&self, answers: usize) -> bool {
        answers < self.limit() / 2
    }
}

impl Drop for ClientReservation {
    fn drop(&mut self) {
        self.note(0, 0);
        self.count(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn little_is_kept_for_each_of_many_that_fall_behind() {
        let all = ClientMemory::new(3 * MOST);
        let mut kept: Vec<ClientReservation> = (0..3).map(|_| all.join()).collect();
        for one in &mut kept {
            assert!(one.takes_requests(511, 0) && !one.takes_requests(512, 0));
            assert!(one.takes_answers(MOST / 2 - 1) && !one.takes_answers(MOST / 2));
            one.note(512, 1);
        }
        let another = all.join();
        assert!(another.takes_requests(15, 0) && !another.takes_requests(16, 0));
        assert!(another.takes_answers(LEAST / 2 - 1) && !another.takes_answers(LEAST / 2));
        kept.pop();
        assert!(another.takes_requests(511, 0));
        kept.clear();
        assert_eq!(all.bytes.get(), 0);
    }
}
