//! The ports of REST and of the metrics, each with its TLS.

use std::net::TcpListener;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use node_api::HttpTls;
use node_config::{ClientEncryption, Config};
use node_env::{Env, FairOffload};
use node_query::AccessCounters;

use crate::certificates::watch_client_tls;
use crate::error::{BootContext as _, BootError};
use crate::sockets::listen;

/// The ports serve before the node has its counters, so the failures of that time are only logged.
pub(crate) type LateCounters = Arc<OnceLock<Arc<AccessCounters>>>;

/// The task that reloads the certificates of a port.
pub(crate) type Renewal = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A port that is bound, but not served yet.
pub(crate) struct HttpPort {
    pub(crate) listener: TcpListener,
    pub(crate) tls: Option<(HttpTls, Renewal)>,
}

/// The HTTP ports that are not disabled.
pub(crate) struct HttpPorts {
    pub(crate) api: Option<HttpPort>,
    pub(crate) metrics: Option<HttpPort>,
}

impl HttpPorts {
    /// Binds the ports, and reads their certificates. The caller sets the counters once the node has them.
    pub(crate) fn open(env: &Env, config: &Config) -> Result<(Self, LateCounters), BootError> {
        let counters = LateCounters::default();
        // The queue is not that of CQL, so that a flood of clients cannot lock out the operator.
        let handshakes = FairOffload::serial("HTTP TLS handshake", &env.spawn);
        let port = |listener: Option<TcpListener>,
                    option: &'static str,
                    encryption: &ClientEncryption|
         -> Result<Option<HttpPort>, String> {
            let Some(listener) = listener else {
                return Ok(None);
            };
            let watched = watch_client_tls(env, encryption).map_err(|error| error.to_string())?;
            let tls = watched.map(|(certificates, renewal)| {
                let counters = Arc::clone(&counters);
                let tls = HttpTls {
                    option,
                    certificates,
                    is_optional: !encryption.requires_tls(),
                    handshakes: handshakes.clone(),
                    count_failure: Box::new(move || {
                        if let Some(counters) = counters.get() {
                            counters.failed_handshakes.add(1);
                        }
                    }),
                };
                (tls, Box::pin(renewal) as Renewal)
            });
            Ok(Some(HttpPort { listener, tls }))
        };
        let options = &config.options;
        let api = listen("api_port", "listen for REST", config.api())?;
        let api = port(
            api,
            "api_encryption_options",
            &options.api_encryption_options,
        )
        .context("use api_encryption_options")?;
        let metrics = listen(
            "prometheus_port",
            "listen for Prometheus",
            config.prometheus(),
        )?;
        let metrics = port(
            metrics,
            "prometheus_encryption_options",
            &options.prometheus_encryption_options,
        )
        .context("use prometheus_encryption_options")?;
        Ok((Self { api, metrics }, counters))
    }
}
