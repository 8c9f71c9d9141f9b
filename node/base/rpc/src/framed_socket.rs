//! The socket of an open connection with its input buffer, and the timer of its task.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use node_env::Deadline;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::Sleep;
use tokio_util::io::{poll_read_buf, poll_write_buf};

use crate::connection_error::ConnectionError;
use crate::frame::{self, Frame, FrameKind, Header};
use crate::handshake::HELLO_MAX;

/// Buffer space for one read.
const READ_BYTES: usize = 32 << 10;

/// An empty buffer that has been longer than this is given back.
pub(crate) const OUTPUT_RETAINED_MAX: usize = 256 << 10;

/// The same for what comes in: more than parts of pages need, less than a large row.
const INPUT_RETAINED_MAX: usize = 4 << 20;

/// A socket, or encryption on top of one.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

pub(crate) struct FramedSocket {
    socket: Box<dyn Stream>,
    /// Bytes received and not yet consumed.
    pub(crate) input: BytesMut,
}

impl FramedSocket {
    pub(crate) fn new(socket: impl Stream + 'static) -> Self {
        Self {
            socket: Box::new(socket),
            input: BytesMut::new(),
        }
    }

    /// Reads once; ready when something has come.
    pub(crate) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), ConnectionError>> {
        let room = frame::room_for_rest(&self.input);
        self.input.reserve(READ_BYTES + room);
        if self.input.is_empty() && self.input.capacity() > INPUT_RETAINED_MAX {
            self.input = BytesMut::with_capacity(READ_BYTES);
        }
        let socket = Pin::new(&mut self.socket);
        let read = ready!(poll_read_buf(socket, context, &mut self.input))?;
        Poll::Ready(if read == 0 {
            Err(ConnectionError::Closed)
        } else {
            Ok(())
        })
    }

    /// Leaves the buffer to the long frame that was just taken from it, so that both are freed together.
    #[cold]
    pub(crate) fn release_input(&mut self) {
        self.input = BytesMut::from(&*self.input);
    }

    /// Writes as much as the socket takes.
    pub(crate) fn write_some(
        &mut self,
        out: &mut BytesMut,
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        while !out.is_empty() {
            match poll_write_buf(Pin::new(&mut self.socket), context, out)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(_) => {}
                Poll::Pending => return Ok(()),
            }
        }
        // Encryption keeps some back until then. What is not flushed now is when the socket wakes the task.
        let _ = Pin::new(&mut self.socket).poll_flush(context)?;
        if out.capacity() > OUTPUT_RETAINED_MAX {
            *out = BytesMut::new();
        }
        Ok(())
    }

    /// Sends one frame of the beginning of a connection.
    pub(crate) async fn send_handshake(
        &mut self,
        kind: FrameKind,
        body: &[u8],
    ) -> Result<(), ConnectionError> {
        let mut out = BytesMut::new();
        frame::write(&mut out, Header::bare(kind), body);
        self.socket.write_all(&out).await?;
        Ok(self.socket.flush().await?)
    }

    /// Waits for the frame with which the other end begins.
    pub(crate) async fn read_handshake(&mut self) -> Result<Frame, ConnectionError> {
        loop {
            if let Some(frame) = frame::take(&mut self.input, HELLO_MAX)? {
                return Ok(frame);
            }
            std::future::poll_fn(|context| self.poll_read(context)).await?;
        }
    }
}

/// A timer that is reset only when it has fired or would fire too late.
pub(crate) struct Timer {
    timer: Pin<Box<Sleep>>,
    at: Option<Duration>,
}

impl Timer {
    pub(crate) fn new() -> Self {
        Self {
            timer: Box::pin(tokio::time::sleep(Duration::ZERO)),
            at: None,
        }
    }

    /// Whether `at` has come; if not, the task is woken then or sooner.
    pub(crate) fn poll_expired(
        &mut self,
        at: Duration,
        now: Duration,
        context: &mut Context<'_>,
    ) -> bool {
        if now >= at {
            return true;
        }
        // The deadline moves back and forth with each call, and an earlier timer can cost a system call.
        if self.at.is_some_and(|armed| armed < at) && self.timer.as_mut().poll(context).is_pending()
        {
            return false;
        }
        if self.at != Some(at) {
            self.at = Some(at);
            let then = Deadline::after(at.saturating_sub(now)).instant();
            self.timer.as_mut().reset(then);
        }
        pin!(&mut self.timer).poll(context).is_ready()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::Instant;

    use super::*;

    /// Returns when a timer expires whose deadline has moved from `first` to `second`, and after how many polls.
    async fn expiry(first: u64, second: u64) -> (Duration, u32) {
        let (start, mut timer, mut polls) = (Instant::now(), Timer::new(), 0);
        let expired = poll_fn(|context| {
            let now = start.elapsed();
            if polls == 0 {
                assert!(!timer.poll_expired(Duration::from_secs(first), now, context));
            }
            polls += 1;
            if timer.poll_expired(Duration::from_secs(second), now, context) {
                Poll::Ready(now)
            } else {
                Poll::Pending
            }
        });
        let at = expired.await;
        (at, polls)
    }

    #[test]
    fn a_timer_keeps_an_earlier_wake_up_and_expires_at_its_last_deadline() {
        node_env::simulation::run(async {
            assert_eq!(expiry(1, 3).await, (Duration::from_secs(3), 3));
            assert_eq!(expiry(3, 1).await, (Duration::from_secs(1), 2));
        });
    }
}
