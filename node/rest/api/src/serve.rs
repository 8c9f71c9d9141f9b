//! Listening: each connection is a task with an owner, and there is an end to everything.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use futures_util::future::LocalBoxFuture;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use node_env::{Deadline, TaskGroup};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::tls::{HttpTls, admit_plain};

/// Connections at a time; further ones wait in the operating system's queue.
const CONNECTIONS_MAX: usize = 256;

/// How long a client may take to send the head of a request; also how long a connection may idle.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of a request's head, and of what is buffered of an answer.
const BUFFER_BYTES: usize = 64 << 10;

/// How long requests may take that run when the node stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait when the operating system has no more sockets to give.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Answers requests until `stop` is cancelled, then lets those finish that run, for 5 s.
///
/// It belongs on a local runtime. `name` is for the log.
///
/// # Cancel safety
/// Dropping it drops all connections.
pub fn serve(
    name: &str,
    listener: TcpListener,
    router: Router,
    stop: CancellationToken,
) -> LocalBoxFuture<'_, ()> {
    Box::pin(accept(name, listener, None, router, stop))
}

/// As [`serve`], with TLS.
///
/// # Cancel safety
/// Dropping it drops all connections.
pub fn serve_tls(
    name: &str,
    listener: TcpListener,
    tls: HttpTls,
    router: Router,
    stop: CancellationToken,
) -> LocalBoxFuture<'_, ()> {
    Box::pin(accept(name, listener, Some(Rc::new(tls)), router, stop))
}

async fn accept(
    name: &str,
    listener: TcpListener,
    tls: Option<Rc<HttpTls>>,
    router: Router,
    stop: CancellationToken,
) {
    let connections = TaskGroup::new(name);
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let next = async {
            let permit = Arc::clone(&permits).acquire_owned().await;
            (permit, listener.accept().await)
        };
        let (permit, accepted) = tokio::select! {
            biased;
            () = stop.cancelled() => break,
            next = next => next,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::debug!(%name, %error, "failed to accept HTTP connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (tls, router, stopping) = (tls.clone(), router.clone(), connections.stop_token());
        let task = async move {
            let admitted = async move {
                match tls {
                    Some(tls) => tls.admit(stream, peer, router).await,
                    None => {
                        admit_plain(stream, peer, router, Deadline::after(HEADER_TIMEOUT)).await
                    }
                }
            };
            let admitted = stopping.run_until_cancelled(admitted).await;
            if let Some((stream, router)) = admitted.flatten() {
                connection(stream, peer, router, stopping).await;
            }
            drop(permit);
        };
        if connections.spawn(format!("HTTP {peer}"), task).is_err() {
            break;
        }
    }
    drop(listener);
    connections.close(Deadline::after(SHUTDOWN_TIMEOUT)).await;
}

/// Answers the requests of one connection until the client or the node has enough.
///
/// # Cancel safety
/// Dropping it drops the connection.
async fn connection<S>(stream: S, peer: SocketAddr, router: Router, stop: CancellationToken)
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        router.call(request)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(BUFFER_BYTES);
    let mut serving = std::pin::pin!(http.serve_connection(TokioIo::new(stream), service));
    let ended = tokio::select! {
        biased;
        () = stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
        ended = serving.as_mut() => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "HTTP connection closed with an error");
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use node_env::simulation::run;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::Instant;

    use super::*;

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: here\r\n\r\n";

    fn slow(delay: Duration) -> Router {
        let answer = async move || {
            tokio::time::sleep(delay).await;
            "done"
        };
        Router::new().route("/", get(answer))
    }

    /// What a client hears that sends `sent` and waits, and when the connection ends.
    fn read_response(sent: &[u8], router: Router, stop_after: Duration) -> (String, Duration) {
        run(async {
            let (mut client, server) = duplex(1_024);
            let (start, stop) = (Instant::now(), CancellationToken::new());
            let stops = async {
                tokio::time::sleep(stop_after).await;
                stop.cancel();
                std::future::pending::<()>().await;
            };
            let reads = async {
                client.write_all(sent).await.unwrap();
                let mut received = String::new();
                client.read_to_string(&mut received).await.unwrap();
                received
            };
            let peer = ([127, 0, 0, 1], 1).into();
            let talks =
                async { tokio::join!(connection(server, peer, router, stop.clone()), reads).1 };
            let received = tokio::select! {
                biased;
                () = stops => unreachable!("it waits for ever"),
                received = talks => received,
            };
            (received, start.elapsed())
        })
    }

    #[test]
    fn a_client_that_sends_nothing_is_let_go() {
        let never = Duration::from_secs(1_000);
        for sent in [b"".as_slice(), b"GET / HTTP/1.1\r\nHost:", REQUEST] {
            let (received, ended) = read_response(sent, slow(Duration::ZERO), never);
            assert_eq!(received.ends_with("done"), sent == REQUEST, "{received}");
            assert_eq!(ended.as_secs(), HEADER_TIMEOUT.as_secs(), "{sent:?}");
        }
    }

    #[test]
    fn a_request_that_runs_is_answered_when_the_node_stops() {
        let (received, ended) = read_response(
            REQUEST,
            slow(Duration::from_secs(3)),
            Duration::from_secs(1),
        );
        assert!(received.ends_with("done"), "{received}");
        assert_eq!(ended.as_secs(), 3);
    }
}
