//! Handlers for requests from other nodes.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use node_env::Deadline;

use crate::handshake::Hello;
use crate::verb::Verb;

/// Something that a peer asks for.
pub struct Request {
    /// Who asks.
    pub from: Rc<Hello>,
    /// The message body, in the form of the verb.
    pub body: Bytes,
    /// When it stops waiting.
    pub deadline: Deadline,
}

/// The response's body, or why nothing was done.
pub type HandlerResult = Result<Bytes, String>;

/// A handler's reply, immediate or deferred.
pub enum Reply {
    /// Immediately: costs no allocation.
    Now(HandlerResult),
    /// When the [log](Handlers::with_commit_log) is durable up to a position: costs none either.
    WhenDurable(u64, Bytes),
    /// When this is done. A read-only verb is cancelled when nobody waits any more.
    Later(LocalBoxFuture<'static, HandlerResult>),
}

impl Reply {
    /// The response of a future.
    pub fn later(response: impl Future<Output = HandlerResult> + 'static) -> Self {
        Self::Later(response.boxed_local())
    }
}

type Log = Box<dyn Fn(u64, &mut Context<'_>) -> Poll<()>>;

type Handler = Box<dyn Fn(Request) -> Reply>;

/// One thread's handlers, by verb.
#[derive(Default)]
pub struct Handlers {
    by_number: BTreeMap<u16, Handler>,
    log: Option<Log>,
    /// The bytes that the inbound connections of the thread hold.
    pub(crate) held_bytes: Rc<Cell<usize>>,
}

impl Handlers {
    /// With one more verb.
    ///
    /// # Panics
    /// Somebody answers it already.
    #[must_use]
    pub fn with(mut self, verb: &Verb, handler: impl Fn(Request) -> Reply + 'static) -> Self {
        let former = self.by_number.insert(verb.number, Box::new(handler));
        assert!(
            former.is_none(),
            "duplicate handler for verb `{}`",
            verb.name
        );
        self
    }

    /// Puts a wrapper around the handler of a verb, if there is one.
    #[must_use]
    pub fn around(
        mut self,
        verb: &Verb,
        wrapper: impl Fn(Request, &dyn Fn(Request) -> Reply) -> Reply + 'static,
    ) -> Self {
        match self.by_number.remove(&verb.number) {
            Some(inner) => self.with(verb, move |request| wrapper(request, &*inner)),
            None => self,
        }
    }

    /// With the log that [`Reply::WhenDurable`] waits for: ready when a position is durable.
    #[must_use]
    pub fn with_commit_log(
        mut self,
        log: impl Fn(u64, &mut Context<'_>) -> Poll<()> + 'static,
    ) -> Self {
        self.log = Some(Box::new(log));
        self
    }

    pub(crate) fn poll_durable(&self, position: u64, context: &mut Context<'_>) -> Poll<()> {
        let Some(log) = &self.log else {
            unreachable!("a response awaits a sync on a thread without a commit log")
        };
        log(position, context)
    }

    /// `None` if nobody answers it on this thread.
    pub(crate) fn handle(&self, verb: &Verb, request: Request) -> Option<Reply> {
        let handler = self.by_number.get(&verb.number)?;
        Some(handler(request))
    }
}

impl fmt::Debug for Handlers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_number.keys()).finish()
    }
}

/// Sends back what has come.
pub fn echo(request: Request) -> Reply {
    Reply::Now(Ok(request.body))
}
