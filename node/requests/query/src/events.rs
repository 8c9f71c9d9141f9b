//! Events: from the node to the connections of one shard that asked for them.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use cql_protocol::{Event, EventTypes, Events};
use tokio::sync::mpsc;

/// Deliveries that may wait for one connection. A connection that falls further behind is closed, because its client would
/// otherwise believe that it knows the schema.
const EVENTS_MAX: usize = 256;

/// The connections of a shard that registered for events.
#[derive(Clone, Default)]
pub struct EventHub {
    listeners: Rc<RefCell<Vec<Listener>>>,
}

struct Listener {
    types: EventTypes,
    queue: mpsc::Sender<Events>,
}

impl EventHub {
    /// Begins to listen; nothing is delivered if no event is of one of the types.
    pub(crate) fn listen(&self, types: EventTypes) -> mpsc::Receiver<Events> {
        let (queue, receiver) = mpsc::channel(EVENTS_MAX);
        self.listeners.borrow_mut().push(Listener { types, queue });
        receiver
    }

    /// Delivers events to all who listen for the type of one of them.
    pub fn send(&self, events: &Events) {
        // A listener that is gone, or whose queue is full, is dropped; the latter ends its connection.
        self.listeners.borrow_mut().retain(|listener| {
            let wants = |event: &Event| listener.types.contains(event.event_type());
            if events.iter().any(wants) {
                listener.queue.try_send(Arc::clone(events)).is_ok()
            } else {
                !listener.queue.is_closed()
            }
        });
    }
}
