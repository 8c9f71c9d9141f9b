//! One HTTP request over a connection of its own.

use std::error::Error;

use bytes::Bytes;
use http::header::{CONNECTION, HOST};
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Body;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// Why an exchange has failed, in the words of the library that noticed it.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// Sends a request with an absolute URI, and reads a response of at most `bytes_max`.
///
/// # Errors
/// The connection fails, or the response is malformed or too long.
///
/// # Cancel safety
/// The request may have been sent.
pub async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<impl Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static>,
    bytes_max: usize,
) -> Result<Response<Bytes>, BoxError> {
    let (mut head, body) = request.into_parts();
    let host = head.uri.authority().ok_or("the URI has no host")?;
    head.headers
        .entry(HOST)
        .or_insert(host.as_str().try_into()?);
    head.headers
        .insert(CONNECTION, HeaderValue::from_static("close"));
    head.uri = head
        .uri
        .path_and_query()
        .ok_or("the URI has no path")?
        .clone()
        .into();
    let request = Request::from_parts(head, body);
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    let response = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, bytes_max).collect().await?;
        Ok(Response::from_parts(head, body.to_bytes()))
    };
    // A connection that fails makes the response fail.
    tokio::join!(response, connection).0
}
