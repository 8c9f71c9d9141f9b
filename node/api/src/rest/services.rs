//! The services available to endpoints.

use std::sync::Arc;

use node_env::Injections;
use tokio::sync::SetOnce;

use crate::operator::{LogLevels, Operator};

/// The node, as endpoints reach it.
#[derive(Clone)]
pub struct Services {
    /// The node's administration interface, once it has started. Until then only injections and loggers are served.
    pub operator: Arc<SetOnce<Arc<dyn Operator>>>,
    /// The levels of the node's loggers.
    pub log_levels: Arc<dyn LogLevels>,
    /// Where things can be made to go wrong; `None` where nobody may.
    pub injections: Option<Injections>,
}

impl Services {
    /// Whether the node has come far enough for an endpoint.
    pub(crate) fn serves(&self, path: &str) -> bool {
        self.operator.initialized()
            || ["/v2/error_injection/injection", "/system/logger"]
                .iter()
                .any(|early| path.starts_with(early))
    }

    pub(crate) fn operator(&self) -> &Arc<dyn Operator> {
        let Some(operator) = self.operator.get() else {
            unreachable!("an endpoint runs before it is served")
        };
        operator
    }
}
