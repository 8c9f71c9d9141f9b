//! One TLS connection to an LDAP server.
//!
//! `ldap3` buffers a response of any size, and panics on a malformed one. It therefore gets one end of a socket pair,
//! through which this module relays messages of bounded size and depth, and its panics become errors.

use std::io;
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use futures_util::future::pending;
use ldap3::exop::Exop;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapResult, StdStream};
use node_tls::{HttpsTls, explain_error};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy, split};
use tokio::net::{TcpStream, UnixStream};

use super::framing::{Malformed, whole_messages};
use super::settings::Server;

/// All responses of one connection: two entries of users, and the DN of each mapped group.
const RESPONSE_BYTES_MAX: u64 = 256 << 10;

/// The response to StartTLS is not authenticated, so it gets only the room that it needs.
const START_TLS_BYTES_MAX: u64 = 256;

/// The extended operation of RFC 4511, section 4.14.
const START_TLS: &str = "1.3.6.1.4.1.1466.20037";

const MALFORMED: &str = "the response is not valid LDAP";

/// Runs `requests` on a new connection, once the server's certificate is verified.
///
/// # Cancel safety
/// Cancelling closes the connection.
pub(super) async fn with_connection<T, F: Future<Output = io::Result<T>>>(
    server: &Server,
    tls: &HttpsTls,
    requests: impl FnOnce(Ldap) -> F,
) -> io::Result<T> {
    let mut socket = TcpStream::connect((server.host.as_str(), server.port)).await?;
    socket.set_nodelay(true)?;
    if server.needs_start_tls {
        relay(&mut socket, START_TLS_BYTES_MAX, start_tls)
            .await
            .map_err(|error| {
                io::Error::other(format!(
                    "{error}; an ldap:// URL requires StartTLS, and a TLS port requires ldaps://"
                ))
            })?;
    }
    let mut socket = tls.connect(&server.host, socket).await.map_err(|error| {
        let error = explain_error(error);
        io::Error::other(format!(
            "TLS failed: {error}; check ldap_urls and ldap_truststore"
        ))
    })?;
    let result = relay(&mut socket, RESPONSE_BYTES_MAX, requests).await;
    // Servers log a connection that ends without `close_notify` as an error.
    drop(socket.shutdown().now_or_never());
    result
}

/// Turns any result but success into an error that names the request.
pub(super) fn check_result(request: &str, result: &LdapResult) -> io::Result<()> {
    if result.rc == 0 {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{request} failed: {:.512}",
        result.to_string()
    )))
}

async fn start_tls(mut ldap: Ldap) -> io::Result<()> {
    let request = Exop {
        name: Some(START_TLS.to_owned()),
        val: None,
    };
    check_result("StartTLS", &ldap.extended(request).await?.1)
}

/// Copies whole messages until either side is closed. The limit of `from` bounds the buffer.
async fn copy_messages(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<(), Malformed> {
    let mut buffer = Vec::new();
    while let Ok(1..) = from.read_buf(&mut buffer).await {
        let length = whole_messages(&buffer)?;
        if to.write_all(buffer.split_at(length).0).await.is_err() {
            break;
        }
        buffer.drain(..length);
    }
    Ok(())
}

async fn relay<T, F: Future<Output = io::Result<T>>>(
    socket: impl AsyncRead + AsyncWrite,
    bytes_max: u64,
    requests: impl FnOnce(Ldap) -> F,
) -> io::Result<T> {
    let (ours, theirs) = UnixStream::pair()?;
    let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(theirs.into_std()?));
    let (driver, ldap) = LdapConnAsync::with_settings(settings, "ldapi:///").await?;
    let (mut from_client, mut to_client) = ours.into_split();
    let (from_server, mut to_server) = split(socket);
    let mut from_server = from_server.take(bytes_max);
    let mut received = Ok(());
    let receive = async {
        received = copy_messages(&mut from_server, &mut to_client).await;
        // The client still reads what has arrived, and then fails its open requests.
        drop(to_client);
    };
    let mut is_closed = false;
    let drive = async {
        drop(driver.drive().await);
        is_closed = true;
    };
    let transport = async {
        tokio::join!(
            receive,
            drive,
            copy(&mut from_client, &mut to_server).map(drop)
        );
        pending().await
    };
    let exchange = async {
        tokio::select! {
            biased;
            result = requests(ldap) => result,
            never = transport => never,
        }
    };
    let why = match AssertUnwindSafe(exchange).catch_unwind().await {
        Ok(Err(_)) if received.is_err() => MALFORMED.to_owned(),
        Ok(Err(_)) if from_server.limit() == 0 => format!("the responses exceed {bytes_max} bytes"),
        Ok(Err(error)) if is_closed => format!("the connection was closed ({error})"),
        Ok(result) => return result,
        Err(_) => MALFORMED.to_owned(),
    };
    Err(io::Error::other(why))
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const SUCCESS: &[u8] = b"\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00";

    async fn start_tls_with(response: &[u8]) -> io::Result<()> {
        let (client, mut server) = tokio::io::duplex(1 << 16);
        let serve = async move {
            server.read_u8().await.unwrap();
            server.write_all(response).await.unwrap();
        };
        tokio::join!(relay(client, START_TLS_BYTES_MAX, start_tls), serve).0
    }

    #[tokio::test]
    async fn a_response_counts_only_if_it_is_whole() {
        for length in 0..=SUCCESS.len() {
            assert_eq!(
                start_tls_with(&SUCCESS[..length]).await.is_ok(),
                length == SUCCESS.len()
            );
        }
    }

    #[tokio::test]
    async fn a_huge_or_malformed_response_is_an_error() {
        let huge = [&b"\x30\x84\x7f\xff\xff\xff"[..], &[0; 1_000]].concat();
        let nested = Vec::from_iter((0..64).rev().flat_map(|depth| [0x30, depth * 2]));
        for (response, expected) in [(huge, "exceed 256 bytes"), (nested, "not valid LDAP")] {
            let error = start_tls_with(&response).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[tokio::test]
    async fn a_damaged_refusal_is_never_a_success() {
        const RESULT_CODE: usize = 9;
        let mut rng = SeededRng::new(1);
        for _ in 0..200 {
            let [at, byte, ..] = rng.next_u64().to_le_bytes();
            let mut response = SUCCESS.to_vec();
            response[usize::from(at) % SUCCESS.len()] = byte;
            response[RESULT_CODE] = 49;
            assert!(start_tls_with(&response).await.is_err(), "{response:?}");
        }
    }
}
