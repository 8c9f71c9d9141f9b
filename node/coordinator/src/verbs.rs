//! What coordinators ask other nodes: a file for each verb, with its bytes, its sender and its handler.

mod answer;
mod digest;
pub mod fuzz;
mod hints;
mod read;
mod schema;
mod traced;
mod versions;
mod write;
mod write_request;

use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use node_replica::LogPosition;
use node_rpc::{HandlerResult, Handlers, Reply, Request, verb};

use crate::coordinator::Coordinator;

pub(crate) use write::written_by;
pub(crate) use write_request::WriteRequest;

impl Coordinator {
    /// Adds the answers to other coordinators to what this shard answers.
    #[must_use]
    pub fn answer_nodes(self: &Rc<Self>, handlers: Handlers) -> Handlers {
        let coordinator = Rc::clone(self);
        handlers
            .with_commit_log(move |position, context| {
                match pin!(coordinator.durable_at(LogPosition(position))).poll(context) {
                    Poll::Ready(Ok(())) => Poll::Ready(()),
                    // A node whose log has failed ends, and the peer takes that for what it is: nobody knows.
                    Poll::Ready(Err(_)) | Poll::Pending => Poll::Pending,
                }
            })
            .with(&verb::WRITE, self.handler(write::serve))
            .with(&verb::HINTS, self.later(hints::serve))
            .with(&verb::READ, self.handler(read::serve))
            .with(&verb::DIGEST, self.handler(digest::serve))
            .with(&verb::MUTATION_READ, self.later(versions::serve))
            .with(&verb::TRACED, self.later(traced::serve))
            .with(&verb::AWAIT_SCHEMA, self.later(schema::serve))
    }

    fn handler(
        self: &Rc<Self>,
        serve: fn(&Rc<Self>, Request) -> Reply,
    ) -> impl Fn(Request) -> Reply + use<> {
        let coordinator = Rc::clone(self);
        move |request| serve(&coordinator, request)
    }

    /// For verbs that are never answered in the turn in which they come.
    fn later<F: Future<Output = HandlerResult> + 'static>(
        self: &Rc<Self>,
        serve: fn(Rc<Self>, Request) -> F,
    ) -> impl Fn(Request) -> Reply + use<F> {
        let coordinator = Rc::clone(self);
        move |request| Reply::later(serve(Rc::clone(&coordinator), request))
    }
}
