//! The HTTP client of `object_store`, on the libraries that the node has anyway. A request has megabytes, and its own connection.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use node_api::http_client::exchange;
use node_tls::HttpsTls;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::repository::FILE_BYTES_MAX;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(150);

/// Of Debian, Red Hat, SUSE and Alpine.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

#[derive(Debug, Default)]
pub(crate) struct Http {
    tls: Arc<OnceLock<Result<HttpsTls, String>>>,
    /// The library forbids it where it sends a web identity token.
    allows_http: bool,
    /// Before that, silence more likely means a wrong address than an outage.
    has_connected: AtomicBool,
}

fn failed<E: Into<Box<dyn Error + Send + Sync>>>(kind: HttpErrorKind) -> impl Fn(E) -> HttpError {
    move |error| HttpError::new_boxed(kind, error.into())
}

fn load_authorities() -> Result<HttpsTls, String> {
    let named = ["AWS_CA_BUNDLE", "SSL_CERT_FILE"]
        .into_iter()
        .find_map(std::env::var_os)
        .map(PathBuf::from);
    let path = named.as_deref().or_else(|| {
        CA_BUNDLES
            .into_iter()
            .map(Path::new)
            .find(|path| path.exists())
    });
    let path = path.ok_or("this machine has no CA certificates; set AWS_CA_BUNDLE")?;
    let load = || HttpsTls::new(&std::fs::read(path)?);
    load().map_err(|error| format!("cannot use {}: {error}", path.display()))
}

impl Http {
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let (host, is_plain) = (
            uri.host().unwrap_or_default().trim_matches(['[', ']']),
            uri.scheme_str() == Some("http"),
        );
        if is_plain && !self.allows_http {
            return Err(failed(HttpErrorKind::Unknown)(
                "this endpoint must use https://",
            ));
        }
        // The library retries only the first kind.
        let kind = if self.has_connected.load(Ordering::Relaxed) {
            HttpErrorKind::Connect
        } else {
            HttpErrorKind::Unknown
        };
        let port = uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
        let socket = timeout(CONNECT_TIMEOUT, TcpStream::connect((host, port)))
            .await
            .unwrap_or_else(|late| Err(late.into()));
        let socket = socket
            .and_then(|socket| socket.set_nodelay(true).map(|()| socket))
            .map_err(failed(kind))?;
        self.has_connected.store(true, Ordering::Relaxed);
        let response = if is_plain {
            exchange(socket, request, FILE_BYTES_MAX).await
        } else {
            let tls = self
                .tls
                .get_or_init(load_authorities)
                .clone()
                .map_err(failed(HttpErrorKind::Unknown))?;
            let stream = tls
                .connect(host, socket)
                .await
                .map_err(|error| match error.kind() {
                    std::io::ErrorKind::InvalidData => failed(HttpErrorKind::Unknown)(format!(
                        "{error}; for a private CA, set AWS_CA_BUNDLE"
                    )),
                    _ => HttpError::new(HttpErrorKind::Connect, error),
                })?;
            exchange(stream, request, FILE_BYTES_MAX).await
        };
        // This kind is always retried, and every request of a backup is idempotent.
        Ok(response
            .map_err(failed(HttpErrorKind::Request))?
            .map(Into::into))
    }
}

#[async_trait]
impl HttpService for Http {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        timeout(REQUEST_TIMEOUT, self.send(request))
            .await
            .map_err(failed(HttpErrorKind::Timeout))?
    }
}

impl HttpConnector for Http {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        Ok(HttpClient::new(Self {
            tls: Arc::clone(&self.tls),
            allows_http: allows_http.as_deref() == Some("true"),
            has_connected: AtomicBool::new(false),
        }))
    }
}
