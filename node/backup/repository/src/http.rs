//! The HTTP client of `object_store` and of OIDC, on the libraries that the node has anyway. A request has megabytes, and its own connection.

use std::error::Error;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONNECTION, HOST, USER_AGENT};
use http::{HeaderValue, Response, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Body as _;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use node_tls::{ClientFailure, HttpsTls};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::credentials::{ContainerService, Credentials};
use crate::s3_error::S3Error;
use crate::storage_class::ListedClasses;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(150);

/// The limit of a response that is not an object. A page of a listing has about 300 kB.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// An error document may be longer than the object that was asked for.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// Of Debian, Red Hat, SUSE and Alpine.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

type BoxError = Box<dyn Error + Send + Sync>;

/// An extension of a request that limits its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BytesMax(pub(crate) usize);

#[derive(Debug, thiserror::Error)]
#[error("the response is too long")]
pub(crate) struct TooLong;

#[derive(Debug, Default)]
pub(crate) struct Http {
    /// The CA bundle that a variable names.
    bundle: Option<String>,
    /// With the name of the CA bundle.
    tls: Arc<OnceLock<Result<(HttpsTls, String), String>>>,
    classes: ListedClasses,
    container: Option<ContainerService>,
    /// The library forbids it where it sends a web identity token.
    allows_http: bool,
    /// Before that, silence more likely means a wrong address than an outage.
    has_connected: AtomicBool,
}

fn failed<E: Into<BoxError>>(kind: HttpErrorKind) -> impl Fn(E) -> HttpError {
    move |error| HttpError::new_boxed(kind, error.into())
}

/// Sends a request over a connection of its own. It does not read an object that is longer than the caller allows.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    mut request: HttpRequest,
) -> Result<Response<Bytes>, BoxError> {
    let limit = request.extensions().get::<BytesMax>().copied();
    let bytes_max = limit.map_or(RESPONSE_BYTES_MAX, |limit| limit.0.max(ERROR_BYTES_MAX));
    let uri = request.uri().clone();
    let host = uri.authority().ok_or("the URI has no host")?;
    let headers = request.headers_mut();
    headers
        .entry(HOST)
        .or_insert(HeaderValue::from_str(host.as_str())?);
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    let path = uri.path_and_query().ok_or("the URI has no path")?;
    *request.uri_mut() = path.clone().into();
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    let response = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        if limit.is_some()
            && head.status.is_success()
            && body.size_hint().lower() > bytes_max as u64
        {
            return Err(BoxError::from(TooLong));
        }
        let body = Limited::new(body, bytes_max).collect().await?;
        Ok::<_, BoxError>(Response::from_parts(head, body.to_bytes()))
    };
    // A connection that fails makes the response fail.
    tokio::join!(response, connection).0
}

async fn dial(host: &str, port: u16) -> std::io::Result<TcpStream> {
    // RFC 6761 gives these names to the loopback, but not every resolver knows that.
    let machine = if host.ends_with(".localhost") {
        "127.0.0.1"
    } else {
        host
    };
    let socket = timeout(CONNECT_TIMEOUT, TcpStream::connect((machine, port))).await??;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Sends one GET request over TLS, and follows no redirect. The caller limits the time.
///
/// # Errors
/// The connection or the handshake fails, or the response is longer than both `bytes_max` and 64 KiB.
pub fn https_get<'a>(
    url: &'a Uri,
    tls: &'a HttpsTls,
    authorization: Option<HeaderValue>,
    bytes_max: usize,
) -> BoxFuture<'a, Result<Response<Bytes>, BoxError>> {
    let mut request = HttpRequest::new(Bytes::new().into());
    *request.uri_mut() = url.clone();
    request.extensions_mut().insert(BytesMax(bytes_max));
    let headers = request.headers_mut();
    // Web application firewalls reject requests without this header.
    headers.insert(USER_AGENT, HeaderValue::from_static("messina"));
    headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
    Box::pin(async move {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let socket = dial(host, url.port_u16().unwrap_or(443)).await?;
        let stream = tls.connect(host, socket).await?;
        exchange(stream, request).await
    })
}

fn load_authorities(named: Option<&str>) -> Result<(HttpsTls, String), String> {
    let path = named
        .or_else(|| CA_BUNDLES.into_iter().find(|path| Path::new(path).exists()))
        .ok_or("this machine has no CA certificates; install the package ca-certificates, or set AWS_CA_BUNDLE")?;
    let load = || HttpsTls::new(&std::fs::read(path)?);
    let tls = load().map_err(|error| format!("cannot use {path}: {error}"))?;
    Ok((tls, path.to_owned()))
}

/// The message for a handshake that another try would not complete.
fn refused_handshake(error: &std::io::Error, bundle: &str) -> String {
    let remedy = match ClientFailure::of(error) {
        ClientFailure::WrongName => "use a name of the certificate in --endpoint".to_owned(),
        ClientFailure::OutsideValidity => {
            "renew the server's certificate, or set the clock of this machine".to_owned()
        }
        ClientFailure::Untrusted
        | ClientFailure::InvalidCertificate
        | ClientFailure::NoCertificate => format!(
            "{bundle} has neither the server's certificate nor that of its CA, so name a file that has one in AWS_CA_BUNDLE"
        ),
        ClientFailure::HandshakeFailure | ClientFailure::Alert(_) | ClientFailure::Other => {
            "if the server has no TLS, begin the endpoint with http://".to_owned()
        }
    };
    format!("{error}; {remedy}")
}

impl Http {
    pub(crate) fn new(
        classes: ListedClasses,
        container: Option<ContainerService>,
        credentials: &Credentials,
    ) -> Self {
        let bundle = ["AWS_CA_BUNDLE", "SSL_CERT_FILE"]
            .into_iter()
            .find_map(|name| credentials.variable(name));
        Self {
            bundle: bundle.map(str::to_owned),
            classes,
            container,
            ..Self::default()
        }
    }

    async fn send(&self, request: HttpRequest) -> Result<Response<Bytes>, HttpError> {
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
        let socket = dial(
            host,
            uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 }),
        )
        .await
        .map_err(failed(kind))?;
        self.has_connected.store(true, Ordering::Relaxed);
        let response = if is_plain {
            exchange(socket, request).await
        } else {
            let (tls, bundle) = self
                .tls
                .get_or_init(|| load_authorities(self.bundle.as_deref()))
                .clone()
                .map_err(failed(HttpErrorKind::Unknown))?;
            let stream = tls
                .connect(host, socket)
                .await
                .map_err(|error| match error.kind() {
                    std::io::ErrorKind::InvalidData => {
                        failed(HttpErrorKind::Unknown)(refused_handshake(&error, &bundle))
                    }
                    _ => HttpError::new(HttpErrorKind::Connect, error),
                })?;
            exchange(stream, request).await
        };
        response.map_err(|error| {
            if error.is::<TooLong>() {
                HttpError::new(HttpErrorKind::Unknown, TooLong)
            } else {
                // This kind is always retried, and every request of a backup is idempotent.
                HttpError::new_boxed(HttpErrorKind::Request, error)
            }
        })
    }
}

#[async_trait]
impl HttpService for Http {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Some(service) = &self.container
            && service.uri == *request.uri()
        {
            let headers = request.headers_mut();
            headers.remove(AUTHORIZATION);
            headers.extend(service.token.clone().map(|token| (AUTHORIZATION, token)));
        }
        let is_listing = request
            .uri()
            .query()
            .is_some_and(|query| query.contains("list-type=2"));
        let response = timeout(REQUEST_TIMEOUT, self.send(request))
            .await
            .map_err(failed(HttpErrorKind::Timeout))??;
        match S3Error::of(&response) {
            Some(error) if error.is_transient() => {
                Err(HttpError::new(HttpErrorKind::Request, error))
            }
            Some(error) => Err(HttpError::new(HttpErrorKind::Unknown, error)),
            None => {
                if is_listing {
                    self.classes.record(response.body());
                }
                Ok(response.map(Into::into))
            }
        }
    }
}

impl HttpConnector for Http {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        Ok(HttpClient::new(Self {
            bundle: self.bundle.clone(),
            tls: Arc::clone(&self.tls),
            classes: self.classes.clone(),
            container: self.container.clone(),
            allows_http: allows_http.as_deref() == Some("true"),
            has_connected: AtomicBool::new(false),
        }))
    }
}
