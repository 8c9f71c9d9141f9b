//! The state that all areas of the fake node share.

use std::sync::Arc;
use std::sync::Mutex;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, pending, ready};
use node_api::AdminError;
use node_env::{Published, Sampling};

/// How the fake node behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behavior {
    /// It answers.
    Serves,
    /// It boots.
    Boots,
    /// It never answers what takes time.
    Hangs,
    /// The node's work fails.
    Fails,
    /// It answers, and is being decommissioned.
    Leaves,
}

/// A node made of constants.
pub(crate) struct FakeNode {
    pub(crate) behavior: Behavior,
    pub(super) sampling: Published<Sampling>,
    /// Work that it was asked for, in order.
    pub(crate) operations: Mutex<Vec<String>>,
    /// `finalized` or a [`node_api::Downgrade`], and then the stage of each node; all as in JSON, separated by spaces.
    pub(crate) upgrade: Mutex<String>,
}

impl FakeNode {
    pub(crate) fn new(behavior: Behavior) -> Arc<Self> {
        let operations = Mutex::default();
        Arc::new(Self {
            behavior,
            operations,
            upgrade: Mutex::new("possible held".to_owned()),
            sampling: Published::new(Sampling::default()),
        })
    }

    pub(super) fn known<T>(&self, value: T) -> Result<T, AdminError> {
        match self.behavior {
            Behavior::Boots => Err(AdminError::Starting),
            Behavior::Serves | Behavior::Hangs | Behavior::Fails | Behavior::Leaves => Ok(value),
        }
    }

    pub(super) fn work(&self, operations: String) -> BoxFuture<'static, Result<(), AdminError>> {
        self.operations.lock().unwrap().push(operations);
        let why = "no space left on the device; free some".to_owned();
        match self.behavior {
            Behavior::Serves | Behavior::Leaves => ready(Ok(())).boxed(),
            Behavior::Boots => ready(Err(AdminError::Starting)).boxed(),
            Behavior::Hangs => pending().boxed(),
            Behavior::Fails => ready(Err(AdminError::Failed { why })).boxed(),
        }
    }
}
