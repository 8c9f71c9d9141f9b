//! Runs the requests of other nodes in the class of their service level.
//!
//! What is done inline is charged to the level. What is left is a flow of its own, and waits for turns like a connection.
//! An operation of a tablet's Raft group is only charged: it may take, hold or release a lock that other levels wait for.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use node_cluster::ClusterState;
use node_env::scheduler::{Class, Share};
use node_rpc::{Handlers, Reply, Request};

use crate::local_shards::LocalShards;
use crate::messages::level;
use crate::view::ShardView;

/// Finds the share of a service level by its name.
pub type FindShare = Box<dyn Fn(&ClusterState, &str) -> Option<Arc<Share>>>;

/// The service levels, as the handlers of one shard know them.
pub struct PeerLevels {
    local: Rc<LocalShards>,
    background: Arc<Share>,
    find: FindShare,
    /// The levels that were found in `state`. To find one takes a lock that all shards share.
    classes: RefCell<BTreeMap<Vec<u8>, Rc<Class>>>,
    state: RefCell<Weak<ShardView>>,
}

impl PeerLevels {
    /// With the share of this node's background work.
    #[must_use]
    pub fn new(local: Rc<LocalShards>, background: Arc<Share>, find: FindShare) -> Rc<Self> {
        Rc::new(Self {
            local,
            background,
            find,
            classes: RefCell::default(),
            state: RefCell::default(),
        })
    }

    /// Puts the handlers of coordinators' requests under the scheduler.
    #[must_use]
    pub fn schedule(self: &Rc<Self>, mut handlers: Handlers) -> Handlers {
        let reads = level::READS.map(|verb| (verb, true));
        let others = level::OTHERS.map(|verb| (verb, false));
        for (verb, is_read) in reads.into_iter().chain(others) {
            let levels = Rc::clone(self);
            handlers = handlers.around(verb, move |mut request, serve| {
                match level::take(verb, &mut request.body) {
                    Some(name) if level::is_tablet_operation(verb, &request.body) => {
                        levels.serve_without_turns(&name, request, serve)
                    }
                    Some(name) => levels.serve_in(&name, request, serve),
                    None if is_read => levels.as_flow(None, serve(request)),
                    None => serve(request),
                }
            });
        }
        handlers
    }

    fn serve_without_turns(
        &self,
        name: &[u8],
        request: Request,
        serve: &dyn Fn(Request) -> Reply,
    ) -> Reply {
        let Some(class) = self.class(name) else {
            return serve(request);
        };
        let scheduler = &self.local.shard_client().scheduler;
        match scheduler.spend(&class, || serve(request)) {
            Reply::Later(response) => {
                let share = Some(Arc::clone(&class.share));
                Reply::later(Rc::clone(scheduler).spend_on(share, response))
            }
            done @ (Reply::Now(_) | Reply::WhenDurable(..)) => done,
        }
    }

    fn serve_in(&self, name: &[u8], request: Request, serve: &dyn Fn(Request) -> Reply) -> Reply {
        // This node may not have heard of a new level yet.
        let Some(class) = self.class(name) else {
            return self.as_flow(None, serve(request));
        };
        let scheduler = &self.local.shard_client().scheduler;
        let reply = scheduler.spend(&class, || serve(request));
        self.as_flow(Some(&class), reply)
    }

    #[inline]
    fn as_flow(&self, class: Option<&Rc<Class>>, reply: Reply) -> Reply {
        match reply {
            Reply::Later(response) => {
                let scheduler = Rc::clone(&self.local.shard_client().scheduler);
                let share = class.map(|class| Arc::clone(&class.share));
                Reply::later(scheduler.scope(share, response))
            }
            done @ (Reply::Now(_) | Reply::WhenDurable(..)) => done,
        }
    }

    fn class(&self, name: &[u8]) -> Option<Rc<Class>> {
        let (state, mut classes) = (self.local.state(), self.classes.borrow_mut());
        let known = self.state.replace(Rc::downgrade(&state));
        if !std::ptr::eq(known.as_ptr(), Rc::as_ptr(&state)) {
            classes.clear();
        }
        if let Some(class) = classes.get(name) {
            return Some(Rc::clone(class));
        }
        let share = match std::str::from_utf8(name).ok()? {
            "" => Arc::clone(&self.background),
            name => (self.find)(&state, name)?,
        };
        let class = self.local.shard_client().scheduler.class(share);
        classes.insert(name.to_vec(), Rc::clone(&class));
        Some(class)
    }
}
