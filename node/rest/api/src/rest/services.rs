//! The services available to endpoints.

use std::sync::Arc;

use node_env::Injections;
use tokio::sync::SetOnce;

use crate::admin::{AdminApi, LogLevels};
use crate::guard::Guard;
use crate::queries::QueryApi;
use crate::startup::Startup;
use crate::status::Mode;

/// The node, as endpoints reach it.
#[derive(Clone)]
pub struct Services {
    /// The node's administration interface, once it has started. Until then only the endpoints marked for startup are served.
    pub admin: Arc<SetOnce<Arc<dyn AdminApi>>>,
    /// The node until then.
    pub startup: Arc<Startup>,
    /// The levels of the node's loggers.
    pub log_levels: Arc<dyn LogLevels>,
    /// Where things can be made to go wrong; `None` where nobody may.
    pub injections: Option<Injections>,
    /// Authorizes and audits requests to protected endpoints; `None` on a node without an authenticator.
    pub guard: Option<Arc<dyn Guard>>,
    /// Whether the guard also refuses anonymous requests to unprotected endpoints: the option `api_require_login`.
    pub requires_login: bool,
    /// Runs the console's queries, once the node has started.
    pub queries: Arc<SetOnce<Arc<dyn QueryApi>>>,
    /// The names, besides addresses and `localhost`, under which keys, schemas, statements, clients and options are shown;
    /// `None` for any name.
    pub host_names: Option<Arc<[String]>>,
    /// The URL of the metrics, if they are served.
    pub metrics: Option<String>,
}

impl Services {
    pub(crate) fn mode(&self) -> Mode {
        self.admin
            .get()
            .map_or(Mode::Starting, |node| node.monitoring().mode())
    }

    pub(crate) fn admin(&self) -> &Arc<dyn AdminApi> {
        let Some(admin) = self.admin.get() else {
            unreachable!("an endpoint that needs a started node ran during startup")
        };
        admin
    }
}
