//! Output to a client: the responses of a time slice, in one write.
//!
//! # Bounds
//! A client that takes none of its responses for [`WRITE_TIMEOUT`] is given up.

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::Segments;
use node_coordinator::ReadPermit;
use node_env::Deadline;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::task::yield_now;

use crate::counters::RequestCounters;
use crate::inbound::BUFFER_BYTES;
use crate::stats::{Completed, Profile, Recorder, RequestClass};

/// How long a client may take nothing of what it is sent.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// The most memory that an empty buffer keeps, and the most of a response that is copied.
pub(crate) const RETAINED_BYTES_MAX: usize = 256 << 10;

/// The bytes written to a client in one time slice.
const WRITTEN_PER_SLICE: usize = 1 << 20;

/// What is kept of a request until its response is written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestMeta {
    /// The stream of its response.
    pub(crate) stream: i16,
    /// When its time slice began.
    pub(crate) at: Duration,
    /// What it was, as far as it has run.
    pub(crate) profile: Profile,
}

/// Frames on their way out.
pub(crate) struct Outbound {
    /// Encoded; answers are appended to it.
    pub(crate) bytes: BytesMut,
    /// The requests whose responses are among them.
    responses: Vec<Completed>,
    /// Their share of the memory for reads.
    read_permits: Vec<ReadPermit>,
    /// What they are put into, in version 5.
    pub(crate) segments: Option<Segments>,
}

impl Outbound {
    pub(crate) fn new() -> Self {
        Self {
            bytes: BytesMut::with_capacity(BUFFER_BYTES),
            responses: Vec::new(),
            read_permits: Vec::new(),
            segments: None,
        }
    }

    /// Takes an encoded answer. They may leave in any order, so a large one need not be copied.
    pub(crate) fn append(&mut self, mut response: BytesMut) {
        if response.len() > self.bytes.len().max(RETAINED_BYTES_MAX) {
            std::mem::swap(&mut self.bytes, &mut response);
        }
        self.bytes.extend_from_slice(&response);
    }

    /// The response to a request is among the frames.
    #[inline]
    pub(crate) fn count(&mut self, request: RequestMeta, permit: Option<Box<ReadPermit>>) {
        if let Some(permit) = permit {
            self.read_permits.push(*permit);
        }
        if let Some(last) = self.responses.last_mut()
            && last.began == request.at
            && last.profile.absorb(&request.profile)
        {
            last.requests += 1;
        } else {
            self.responses.push(Completed {
                began: request.at,
                profile: request.profile,
                requests: 1,
            });
        }
    }

    /// Writes everything.
    ///
    /// # Cancel safety
    /// Dropping it leaves the client with a part of it.
    pub(crate) async fn write(&self, socket: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let Some(segments) = self.segments else {
            return write_out(socket, &self.bytes).await;
        };
        let mut writer = segments.writer(&self.bytes);
        loop {
            let mut segment = BytesMut::new();
            writer.write_next(&mut segment);
            write_out(socket, &segment).await?;
            if writer.is_done() {
                return Ok(());
            }
            yield_now().await;
        }
    }

    /// All of it was written: gives its memory back, and notes how long the requests have taken.
    pub(crate) fn clear(
        &mut self,
        now: Duration,
        counters: &RequestCounters,
        recorder: &Recorder,
        client: IpAddr,
    ) {
        empty(&mut self.bytes);
        self.read_permits.clear();
        recorder.record(&self.responses, now, client);
        for Completed {
            began,
            profile,
            requests,
        } in self.responses.drain(..)
        {
            let took = now.saturating_sub(began);
            if profile.class != RequestClass::Feed {
                counters.latencies.add(took, requests);
            }
            if profile.class == RequestClass::Lwt {
                counters.lwt_latencies.add(took, requests);
            } else if profile.class == RequestClass::Counter {
                counters.counter_latencies.add(took, requests);
            }
        }
    }
}

/// Empties a buffer, which gives its memory back if that is much.
pub(crate) fn empty(buffer: &mut BytesMut) {
    if buffer.capacity() > RETAINED_BYTES_MAX {
        *buffer = BytesMut::with_capacity(BUFFER_BYTES)
    } else {
        buffer.clear()
    }
}

/// Writes everything to a client that takes it, over several time slices if it is much.
///
/// One that takes nothing for a while is given up: its reads in flight hold memory that others wait for.
async fn write_out(socket: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    let mut rest = bytes;
    let mut budget = WRITTEN_PER_SLICE;
    while !rest.is_empty() {
        if budget == 0 {
            yield_now().await;
            budget = WRITTEN_PER_SLICE;
        }
        let next = rest.get(..budget).unwrap_or(rest);
        let written = with_timeout(socket.write(next)).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        (_, rest) = rest.split_at(written);
        budget -= written;
    }
    // TLS may have kept some of it.
    with_timeout(socket.flush()).await
}

async fn with_timeout<T>(write: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let mut write = pin!(write);
    // Almost always the client takes all immediately, and no timer is needed.
    if let Poll::Ready(written) = poll_fn(|context| Poll::Ready(write.as_mut().poll(context))).await
    {
        return written;
    }
    Deadline::after(WRITE_TIMEOUT)
        .run(write)
        .await
        .map_err(|_| {
            io::Error::new(
                io::ErrorKind::TimedOut,
                format!("the client read no response for {WRITE_TIMEOUT:?}"),
            )
        })?
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[test]
    fn a_slow_client_gets_everything_and_a_silent_one_is_given_up() {
        run(async {
            let bytes = vec![7; 1 << 10];
            let (mut ours, mut theirs) = tokio::io::duplex(256);
            let reads = async {
                let mut part = vec![0; 128];
                for _ in 0..6 {
                    tokio::time::sleep(WRITE_TIMEOUT * 9 / 10).await;
                    theirs.read_exact(&mut part).await.unwrap();
                }
            };
            let (written, ()) = tokio::join!(write_out(&mut ours, &bytes), reads);
            written.unwrap();
            let begun = tokio::time::Instant::now();
            let error = write_out(&mut ours, &bytes).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
            assert!(begun.elapsed() < WRITE_TIMEOUT * 2);
        });
    }
}
