//! Questions to a node's REST interface.

use std::error::Error;
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Full;
use node_api_types::Credentials;
use node_tls::CqlClientTls;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::http_client::{BoxError, exchange};
use crate::output::Output;
use crate::tls::refusal;

/// The node answers all other questions than [`Client::wait`] from its memory.
const TIMEOUT: Duration = Duration::from_secs(10);

const RESPONSE_BYTES_MAX: usize = 288 << 20;

/// The way to one node.
pub(crate) struct Client<'h> {
    pub(crate) host: &'h str,
    pub(crate) port: u16,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) tls: Option<CqlClientTls>,
}

/// A connection, encrypted or not.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// The body of an error, or of a probe.
#[derive(Deserialize)]
pub(crate) struct Message {
    pub(crate) message: String,
}

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// The node was not reached, or the request changes nothing.
    #[error("{0}")]
    NoResponse(String),
    /// The connection was lost after the node may have begun a change.
    #[error("{0}; the operation may go on, so repeat the command")]
    Interrupted(String),
    /// One end has rejected the TLS handshake of the other, and would do so again.
    #[error("{0}")]
    Refused(String),
}

impl From<SendError> for String {
    fn from(error: SendError) -> Self {
        error.to_string()
    }
}

impl Client<'_> {
    /// The answer at a path, or what to tell the operator.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        Self::parse(&self.request(Method::GET, path).await?)
    }

    pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
        from_json(body)
            .map_err(|error| format!("unexpected response; is this a Messina REST port? {error}"))
    }

    /// The same for any method and answer.
    pub(crate) async fn request(&self, method: Method, path: &str) -> Result<Bytes, String> {
        let response = timeout(TIMEOUT, self.wait(method, path)).await;
        response.map_err(|elapsed| self.no_node(&elapsed))?
    }

    /// A quick change that prints nothing.
    pub(crate) async fn change(&self, method: Method, path: &str) -> Result<Output, String> {
        self.request(method, path).await?;
        Ok(Output::silent())
    }

    fn no_node(&self, why: &dyn Display) -> String {
        let Self { host, port, .. } = self;
        format!(
            "no response from {host}:{port}: {why}; set the REST address with --host and --port"
        )
    }

    /// The same without a timeout, for an operation that takes as long as its data.
    pub(crate) async fn wait(&self, method: Method, path: &str) -> Result<Bytes, String> {
        let response = self.send(method, path, Bytes::new()).await?;
        self.body_of(response)
    }

    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Bytes>, SendError> {
        let (stream, address) = timeout(TIMEOUT, self.connect())
            .await
            .map_err(|elapsed| SendError::NoResponse(self.no_node(&elapsed)))?
            .map_err(|error| {
                self.tls_refusal(&error)
                    .unwrap_or_else(|| SendError::NoResponse(self.no_node(&error)))
            })?;
        let is_change = method != Method::GET;
        self.exchange(stream, address, method, path, body)
            .await
            .map_err(|error| {
                if let Some(refused) = self.tls_refusal(&*error) {
                    refused
                } else if is_change {
                    let Self { host, port, .. } = self;
                    SendError::Interrupted(format!("lost the connection to {host}:{port}: {error}"))
                } else {
                    SendError::NoResponse(self.no_node(&error))
                }
            })
    }

    async fn connect(&self) -> std::io::Result<(Box<dyn Stream>, SocketAddr)> {
        let socket = TcpStream::connect((self.host, self.port)).await?;
        let address = socket.peer_addr()?;
        let stream: Box<dyn Stream> = match &self.tls {
            None => Box::new(socket),
            Some(tls) => {
                // The request would otherwise wait until the end of the handshake is acknowledged.
                socket.set_nodelay(true)?;
                Box::new(tls.connect(address.ip(), true, socket).await?)
            }
        };
        Ok((stream, address))
    }

    fn tls_refusal(&self, error: &(dyn Error + 'static)) -> Option<SendError> {
        let Self {
            host, port, tls, ..
        } = self;
        let why = tls.as_ref().and_then(|_| refusal(error))?;
        Some(SendError::Refused(format!(
            "no TLS connection to {host}:{port}: {why}"
        )))
    }

    pub(crate) fn body_of(&self, response: Response<Bytes>) -> Result<Bytes, String> {
        let (status, body) = (response.status(), response.into_body());
        if !status.is_success() {
            let Message { message } = from_json(&body).map_err(|error| self.no_node(&error))?;
            if status == StatusCode::UNAUTHORIZED && self.credentials.is_none() {
                return Err(format!(
                    "{message}\nuse -u with -pw or -pwf, or --token-file"
                ));
            }
            return Err(message);
        }
        Ok(body)
    }

    async fn exchange(
        &self,
        stream: Box<dyn Stream>,
        address: SocketAddr,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Bytes>, BoxError> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("http://{address}{path}"))
            .body(Full::new(body))?;
        if let Some(credentials) = &self.credentials {
            request
                .headers_mut()
                .insert(AUTHORIZATION, credentials.header().try_into()?);
        }
        exchange(stream, request, RESPONSE_BYTES_MAX).await
    }
}

/// Reads a body. The error names the field that does not fit.
fn from_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    const NOT_JSON: &str = "Failed to parse the request body as JSON";
    let mut json = serde_json::Deserializer::from_slice(body);
    let value = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        if error.inner().is_data() {
            format!("Failed to deserialize the JSON body into the target type: {error}")
        } else {
            format!("{NOT_JSON}: {error}")
        }
    })?;
    json.end().map_err(|error| format!("{NOT_JSON}: {error}"))?;
    Ok(value)
}

/// A text as it may stand in a URL.
pub(crate) fn escaped(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}
