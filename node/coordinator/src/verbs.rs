//! What coordinators ask other nodes: a file for each verb, with its bytes, its sender and its handler.

mod answer;
mod digest;
mod hints;
mod read;
mod schema;
mod versions;
mod write;

use std::rc::Rc;

use node_rpc::{Answer, Handlers, Reply, Request, verb};

use crate::coordinator::Coordinator;

pub(crate) use write::WriteRequest;

impl Coordinator {
    /// Adds the answers to other coordinators to what this shard answers.
    #[must_use]
    pub fn answer_nodes(self: &Rc<Self>, handlers: Handlers) -> Handlers {
        handlers
            .with(&verb::WRITE, self.handler(write::serve))
            .with(&verb::HINTS, self.handler(hints::serve))
            .with(&verb::READ, self.handler(read::serve))
            .with(&verb::DIGEST, self.handler(digest::serve))
            .with(&verb::VERSIONS, self.handler(versions::serve))
            .with(&verb::AWAIT_SCHEMA, self.handler(schema::serve))
    }

    fn handler<F: Future<Output = Answer> + 'static>(
        self: &Rc<Self>,
        serve: fn(Rc<Self>, Request) -> F,
    ) -> impl Fn(Request) -> Reply + use<F> {
        let coordinator = Rc::clone(self);
        move |request| Reply::later(serve(Rc::clone(&coordinator), request))
    }
}
