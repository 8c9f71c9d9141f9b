//! The services available to endpoints.

use std::sync::Arc;

use node_env::Injections;

use crate::operator::{LogLevels, Operator};

/// The node, as endpoints reach it.
#[derive(Clone)]
pub struct Services {
    /// The node's administration interface.
    pub operator: Arc<dyn Operator>,
    /// The levels of the node's loggers.
    pub log_levels: Arc<dyn LogLevels>,
    /// Where things can be made to go wrong; `None` where nobody may.
    pub injections: Option<Injections>,
}
