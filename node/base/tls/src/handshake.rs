//! Runs handshakes off the shards.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use node_env::FairOffload;
use tokio::sync::Notify;

use crate::errors::explain_error;

/// The first byte that a client of TLS sends; no version of CQL begins with it.
pub const TLS_HANDSHAKE: u8 = 0x16;
/// The record that tells it that there will be no handshake: a fatal alert `handshake_failure` (RFC 8446, 6).
pub const TLS_HANDSHAKE_FAILURE: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];

/// Polls a handshake on the offload pool, and waits for its socket here.
pub(crate) async fn offloaded<T: Send + 'static>(
    lane: &FairOffload,
    client: Option<IpAddr>,
    handshake: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    struct Readiness(Notify);
    impl Wake for Readiness {
        fn wake(self: Arc<Self>) {
            self.0.notify_one();
        }
    }

    let (mut handshake, ready) = (Box::pin(handshake), Arc::new(Readiness(Notify::new())));
    loop {
        let waker = Waker::from(Arc::clone(&ready));
        let step = move || {
            (
                handshake.as_mut().poll(&mut Context::from_waker(&waker)),
                handshake,
            )
        };
        match lane.run_for(client, step).await.map_err(io::Error::other)? {
            (Poll::Ready(stream), _) => return stream.map_err(explain_error),
            (Poll::Pending, rest) => handshake = rest,
        }
        ready.0.notified().await;
    }
}
