//! The replica's RPC handlers: a file for each kind of request that coordinators send.

mod hints;
mod levels;
mod read;
mod schema;
mod service;
mod traced;
mod update;
mod write;

use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use node_rpc::{HandlerResult, Handlers, Reply, Request, verb};
use node_storage::LogPosition;

use crate::messages;

pub use levels::{FindShare, PeerLevels};
pub use service::ReplicaService;
pub use traced::serve_traced;

impl ReplicaService {
    /// Adds the verbs of coordinators to the handlers of this shard.
    #[must_use]
    pub fn register_handlers(self: &Rc<Self>, handlers: Handlers) -> Handlers {
        let handlers = messages::update::VERBS
            .into_iter()
            .fold(handlers, |handlers, verb| {
                let service = Rc::clone(self);
                handlers.with(verb, move |request| {
                    update::serve(&service, verb.number, request)
                })
            });
        let service = Rc::clone(self);
        handlers
            .with_commit_log(move |position, context| {
                match pin!(service.local.durable_at(LogPosition(position))).poll(context) {
                    Poll::Ready(Ok(())) => Poll::Ready(()),
                    // A node whose log has failed ends, and the peer takes that for what it is: nobody knows.
                    Poll::Ready(Err(_)) | Poll::Pending => Poll::Pending,
                }
            })
            .with(&verb::WRITE, self.handler(write::serve))
            .with(&verb::HINTS, self.async_handler(hints::serve))
            .with(&verb::READ, self.handler(read::serve_rows))
            .with(&verb::DIGEST, self.handler(read::serve_digest))
            .with(&verb::ROW_DIGEST, self.handler(read::serve_row_digest))
            .with(
                &verb::MUTATION_READ,
                self.async_handler(read::serve_mutations),
            )
            .with(&verb::TRACED, self.async_handler(traced::serve))
            .with(&verb::AWAIT_SCHEMA, self.async_handler(schema::serve))
    }

    fn handler(
        self: &Rc<Self>,
        serve: fn(&Rc<Self>, Request) -> Reply,
    ) -> impl Fn(Request) -> Reply + use<> {
        let service = Rc::clone(self);
        move |request| serve(&service, request)
    }

    /// For verbs that are never served inline.
    fn async_handler<F: Future<Output = HandlerResult> + 'static>(
        self: &Rc<Self>,
        serve: fn(Rc<Self>, Request) -> F,
    ) -> impl Fn(Request) -> Reply + use<F> {
        let service = Rc::clone(self);
        move |request| Reply::later(serve(Rc::clone(&service), request))
    }
}
