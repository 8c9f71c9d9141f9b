//! The ports of REST and of the metrics, each with its TLS.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use node_api::HttpTls;
use node_config::{Authenticator, ClientEncryption, Config};
use node_env::{Env, SerialOffload};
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
        let handshakes = SerialOffload::new("HTTP TLS handshake", &env.spawn);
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
        warn_of_exposure(config);
        Ok((Self { api, metrics }, counters))
    }
}

/// What others on the network can do to a REST API.
#[derive(Debug, PartialEq, Eq)]
enum Exposure {
    None,
    Credentials,
    Administration,
}

fn exposure(address: IpAddr, has_authenticator: bool, encryption: &ClientEncryption) -> Exposure {
    let requires_tls = encryption.requires_tls();
    if address.is_loopback()
        || requires_tls && (has_authenticator || encryption.require_client_auth)
    {
        Exposure::None
    } else if has_authenticator {
        Exposure::Credentials
    } else {
        Exposure::Administration
    }
}

/// Warns of a REST API that other machines can reach without protection.
fn warn_of_exposure(config: &Config) {
    let Some(address) = config.api().map(SocketAddr::from) else {
        return;
    };
    let has_authenticator = config.options.authenticator != Authenticator::AllowAll;
    let encryption = &config.options.api_encryption_options;
    match exposure(address.ip(), has_authenticator, encryption) {
        Exposure::None => {}
        Exposure::Credentials => tracing::warn!(
            %address,
            "the REST API accepts connections without TLS, so passwords and tokens sent to it can be read on the \
             network; enable api_encryption_options without `optional`, or set api_address to 127.0.0.1"
        ),
        Exposure::Administration => tracing::warn!(
            %address,
            "anyone who can reach the REST API can administer this node; set api_address to \
             127.0.0.1, restrict access with a firewall, or set require_client_auth in api_encryption_options"
        ),
    }
}

#[cfg(test)]
mod tests {
    use node_config::TlsOptions;

    use super::*;

    fn encryption(optional: bool, require_client_auth: bool) -> ClientEncryption {
        ClientEncryption {
            require_client_auth,
            tls: Some(TlsOptions {
                certificate: "node.pem".into(),
                keyfile: "node.key".into(),
                truststore: None,
                protocols: Default::default(),
                cipher_suites: Default::default(),
                optional,
            }),
        }
    }

    #[test]
    fn only_required_tls_protects_an_api_on_the_network() {
        for (has_authenticator, encryption, expected) in [
            (false, ClientEncryption::default(), Exposure::Administration),
            (false, encryption(false, false), Exposure::Administration),
            (false, encryption(true, true), Exposure::Administration),
            (false, encryption(false, true), Exposure::None),
            (true, ClientEncryption::default(), Exposure::Credentials),
            (true, encryption(true, true), Exposure::Credentials),
            (true, encryption(false, false), Exposure::None),
        ] {
            let at = |address: [u8; 4]| exposure(address.into(), has_authenticator, &encryption);
            assert_eq!(at([0; 4]), expected, "{encryption:?}");
            assert_eq!(at([127, 0, 0, 1]), Exposure::None);
        }
    }
}
