//! A network in memory, for many nodes in one thread: as TCP behaves, and with faults.
//!
//! ```text
//! let network = SimNetwork::new(chance);
//! let host = network.at(address);         // one machine's end of it: its `Network`, and its listeners
//! network.set_link(from, to, link);        // slow, or cut in one direction
//! network.reset(a, b);                  // their connections break, with what was on its way
//! ```
//!
//! Bytes of a connection keep their order and are not lost while it lives: a cut link holds them back until it is whole again,
//! as TCP sends them again. What an end learns of a broken connection arrives over the same link, so it may never arrive.

mod traffic;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use node_env::{Deadline, Rng as _, SeededRng};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::network::{DetachedSocket, Listener, Network, Socket};
use traffic::TrafficMeter;

pub use traffic::{Traffic, TrafficByVerb};

/// Bytes that one direction of a connection holds before its writer has to wait.
const WINDOW: usize = 256 << 10;

/// How bytes travel from one machine to another; the reverse direction is another link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimLink {
    /// Nothing arrives.
    pub is_cut: bool,
    /// How long bytes take.
    pub delay: Range<Duration>,
}

impl Default for SimLink {
    fn default() -> Self {
        Self {
            is_cut: false,
            delay: Duration::from_micros(50)..Duration::from_micros(500),
        }
    }
}

/// The network; a clone is the same.
#[derive(Clone)]
pub struct SimNetwork {
    state: Arc<Mutex<NetworkState>>,
}

struct NetworkState {
    rng: SeededRng,
    links: BTreeMap<(IpAddr, IpAddr), SimLink>,
    listeners: BTreeMap<SocketAddr, Backlog>,
    /// Both directions of all connections, by number.
    pipes: BTreeMap<u64, Pipe>,
    next: u64,
    last_port: u16,
    meter: Option<TrafficMeter>,
}

/// Connections that nobody has accepted yet.
#[derive(Default)]
struct Backlog {
    listener: u64,
    waiting: VecDeque<(SimSocket, SocketAddr)>,
    waker: Option<Waker>,
}

/// One direction of a connection.
struct Pipe {
    from: IpAddr,
    to: IpAddr,
    /// What is on its way, and when it arrives. No bytes: the writer has closed its end.
    chunks: VecDeque<(Deadline, Bytes)>,
    buffered: usize,
    is_reset: bool,
    has_reader: bool,
    /// Ends that are still there.
    ends: u8,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn wake(&mut self) {
        self.reader.take().into_iter().for_each(Waker::wake);
        self.writer.take().into_iter().for_each(Waker::wake);
    }
}

impl NetworkState {
    fn link(&self, from: IpAddr, to: IpAddr) -> SimLink {
        self.links.get(&(from, to)).cloned().unwrap_or_default()
    }

    /// A direction of a connection that one end still has, and how its bytes travel.
    fn pipe_and_link(&mut self, number: u64) -> (&mut Pipe, SimLink) {
        let ends = self.pipes.get(&number).map(|pipe| (pipe.from, pipe.to));
        let link = ends.map(|(from, to)| self.link(from, to));
        match (self.pipes.get_mut(&number), link) {
            (Some(pipe), Some(link)) => (pipe, link),
            _ => unreachable!("pipe {number} was removed while a socket uses it"),
        }
    }

    fn reverse_link(&mut self, number: u64) -> SimLink {
        let (pipe, _) = self.pipe_and_link(number);
        let (from, to) = (pipe.from, pipe.to);
        self.link(to, from)
    }

    fn arrival(&mut self, from: IpAddr, to: IpAddr) -> Deadline {
        let delay = self.link(from, to).delay;
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let delay = self.rng.between(micros(delay.start), micros(delay.end));
        Deadline::after(Duration::from_micros(delay))
    }

    fn pipe(&mut self, from: IpAddr, to: IpAddr) -> u64 {
        self.next += 1;
        self.pipes.insert(
            self.next,
            Pipe {
                from,
                to,
                chunks: VecDeque::new(),
                buffered: 0,
                is_reset: false,
                has_reader: true,
                ends: 2,
                reader: None,
                writer: None,
            },
        );
        self.next
    }

    /// One end of a direction is dropped.
    fn release_end(&mut self, number: u64) {
        if let Some(pipe) = self.pipes.get_mut(&number) {
            pipe.ends -= 1;
            if pipe.ends == 0 {
                self.pipes.remove(&number);
                if let Some(meter) = &mut self.meter {
                    meter.close_pipe(number);
                }
            }
        }
    }

    /// Sends bytes, or the end if there are none.
    fn send(&mut self, number: u64, bytes: Bytes) {
        let Some(pipe) = self.pipes.get(&number) else {
            return;
        };
        let arrival = self.arrival(pipe.from, pipe.to);
        if let Some(meter) = &mut self.meter {
            meter.count_frames(number, &bytes);
        }
        if let Some(pipe) = self.pipes.get_mut(&number) {
            let last = pipe.chunks.back().map(|(last, _)| *last);
            let arrival = last.map_or(arrival, |last| last.or_later(arrival));
            pipe.buffered += bytes.len();
            pipe.chunks.push_back((arrival, bytes));
            pipe.reader.take().into_iter().for_each(Waker::wake);
        }
    }
}

impl SimNetwork {
    /// A network whose delays come from a seed. No link is cut.
    #[must_use]
    pub fn new(rng: SeededRng) -> Self {
        let state = NetworkState {
            rng,
            links: BTreeMap::new(),
            listeners: BTreeMap::new(),
            pipes: BTreeMap::new(),
            next: 0,
            last_port: 32_768,
            meter: None,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// The end of a machine with that address.
    #[must_use]
    pub fn at(&self, address: IpAddr) -> SimHost {
        SimHost {
            network: self.clone(),
            address,
        }
    }

    /// Changes how bytes travel from one machine to another, also those on their way if it is cut.
    pub fn set_link(&self, from: IpAddr, to: IpAddr, link: SimLink) {
        let mut state = self.lock();
        state.links.insert((from, to), link);
        for pipe in state.pipes.values_mut() {
            pipe.wake();
        }
    }

    /// All links are restored, and what was on them arrives.
    pub fn heal(&self) {
        let mut state = self.lock();
        state.links.clear();
        let now = Deadline::after(Duration::ZERO);
        for pipe in state.pipes.values_mut() {
            pipe.chunks
                .iter_mut()
                .for_each(|(arrival, _)| *arrival = now);
            pipe.wake();
        }
    }

    /// Cuts or restores both links between two machines.
    pub fn set_cut(&self, one: IpAddr, other: IpAddr, is_cut: bool) {
        for (from, to) in [(one, other), (other, one)] {
            let link = self.lock().link(from, to);
            self.set_link(from, to, SimLink { is_cut, ..link });
        }
    }

    /// Breaks all connections between two machines; both ends see it immediately, and what was on its way is lost.
    pub fn reset(&self, one: IpAddr, other: IpAddr) {
        for pipe in self.lock().pipes.values_mut() {
            if [(one, other), (other, one)].contains(&(pipe.from, pipe.to)) {
                pipe.is_reset = true;
                pipe.wake();
            }
        }
    }

    /// Counts the traffic of the connections that are opened from now on.
    pub fn count_traffic(&self) {
        self.lock().meter.get_or_insert_default();
    }

    /// The traffic that was counted since the last call.
    #[must_use]
    pub fn take_traffic(&self) -> TrafficByVerb {
        let mut state = self.lock();
        let totals = state.meter.as_mut().map(|meter| &mut meter.totals);
        totals.map(std::mem::take).unwrap_or_default()
    }

    /// How many connections there are.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.lock().pipes.len() / 2
    }

    fn lock(&self) -> MutexGuard<'_, NetworkState> {
        self.state.lock()
    }
}

impl fmt::Debug for SimNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimNetwork")
    }
}

/// A machine's end of the network.
#[derive(Clone, Debug)]
pub struct SimHost {
    network: SimNetwork,
    address: IpAddr,
}

impl SimHost {
    /// Listens at a port of this machine, until it is dropped or the next process on the machine listens there.
    #[must_use]
    pub fn listen(&self, port: u16) -> SimListener {
        let address = SocketAddr::new(self.address, port);
        let mut state = self.network.lock();
        state.next += 1;
        let number = state.next;
        let backlog = Backlog {
            listener: number,
            ..Backlog::default()
        };
        let previous = state.listeners.insert(address, backlog);
        drop(state);
        // Its sockets lock the network when they are dropped.
        drop(previous);
        SimListener {
            network: self.network.clone(),
            address,
            number,
        }
    }
}

impl Network for SimHost {
    fn dial(&self, to: SocketAddr) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>> {
        async move {
            let (local, remote) = (self.address, to.ip());
            let arrival = self.network.lock().arrival(local, remote);
            tokio::time::sleep_until(arrival.instant()).await;
            let is_cut = {
                let state = self.network.lock();
                state.link(local, remote).is_cut || state.link(remote, local).is_cut
            };
            if is_cut {
                // Nobody says no. TCP would try again; the dialer has a deadline.
                std::future::pending::<()>().await;
            }
            let mut state = self.network.lock();
            if !state.listeners.contains_key(&to) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (out, back) = (state.pipe(local, remote), state.pipe(remote, local));
            if let Some(meter) = &mut state.meter {
                meter.open_pipes((local, out), (remote, back));
            }
            state.last_port = state.last_port.checked_add(1).unwrap_or(32_768);
            let from = SocketAddr::new(local, state.last_port);
            let end = |reads, writes| SimSocket {
                network: self.network.clone(),
                reads,
                writes,
                timer: None,
            };
            if let Some(backlog) = state.listeners.get_mut(&to) {
                backlog.waiting.push_back((end(out, back), from));
                backlog.waker.take().into_iter().for_each(Waker::wake);
            }
            Ok(Box::new(end(back, out)) as Box<dyn Socket>)
        }
        .boxed_local()
    }
}

/// Takes the connections to one address.
#[derive(Debug)]
pub struct SimListener {
    network: SimNetwork,
    address: SocketAddr,
    number: u64,
}

impl Listener for SimListener {
    fn poll_accept(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(Box<dyn Socket>, SocketAddr)>> {
        let mut state = self.network.lock();
        let backlog = state.listeners.get_mut(&self.address);
        let Some(backlog) = backlog.filter(|backlog| backlog.listener == self.number) else {
            return Poll::Pending;
        };
        match backlog.waiting.pop_front() {
            Some((socket, from)) => Poll::Ready(Ok((Box::new(socket), from))),
            None => {
                backlog.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        let mut state = self.network.lock();
        let listening = state.listeners.get(&self.address);
        let is_own = listening.is_some_and(|backlog| backlog.listener == self.number);
        let backlog = is_own.then(|| state.listeners.remove(&self.address));
        drop(state);
        // Its sockets lock the network when they are dropped.
        drop(backlog);
    }
}

/// One end of a connection.
struct SimSocket {
    network: SimNetwork,
    reads: u64,
    writes: u64,
    /// Until the next bytes arrive.
    timer: Option<Pin<Box<Sleep>>>,
}

impl Socket for SimSocket {
    fn detach(mut self: Box<Self>) -> io::Result<DetachedSocket> {
        // A timer belongs to its runtime.
        self.timer = None;
        Ok(Box::new(move || Ok(self as Box<dyn Socket>)))
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        let mut state = self.network.lock();
        state.send(self.writes, Bytes::new());
        state.release_end(self.writes);
        if let Some(pipe) = state.pipes.get_mut(&self.reads) {
            pipe.has_reader = false;
            pipe.wake();
        }
        state.release_end(self.reads);
    }
}

impl AsyncRead for SimSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let mut state = this.network.lock();
        let (pipe, link) = state.pipe_and_link(this.reads);
        if pipe.is_reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        pipe.reader = Some(context.waker().clone());
        let Some((arrival, bytes)) = pipe.chunks.front_mut().filter(|_| !link.is_cut) else {
            return Poll::Pending;
        };
        if !arrival.has_passed() {
            let mut timer = Box::pin(tokio::time::sleep_until(arrival.instant()));
            let early = timer.as_mut().poll(context).is_pending();
            this.timer = Some(timer);
            if early {
                return Poll::Pending;
            }
        }
        // The end stays, so that it is read again and again.
        let chunk = bytes.len().min(into.remaining());
        into.put_slice(&bytes.split_to(chunk));
        if chunk > 0 && !bytes.has_remaining() {
            pipe.chunks.pop_front();
        }
        pipe.buffered -= chunk;
        pipe.writer.take().into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SimSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.network.lock();
        let (pipe, _) = state.pipe_and_link(self.writes);
        let (is_reset, has_reader) = (pipe.is_reset, pipe.has_reader);
        // That the other end has gone is known when it can be told.
        let can_notify = !state.reverse_link(self.writes).is_cut;
        if is_reset || (!has_reader && can_notify) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let (pipe, _) = state.pipe_and_link(self.writes);
        let writable = WINDOW.saturating_sub(pipe.buffered).min(bytes.len());
        if writable == 0 && !bytes.is_empty() {
            pipe.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        let chunk = Bytes::copy_from_slice(bytes.get(..writable).unwrap_or_default());
        if !chunk.is_empty() {
            state.send(self.writes, chunk);
        }
        Poll::Ready(Ok(writable))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.network.lock().send(self.writes, Bytes::new());
        Poll::Ready(Ok(()))
    }
}
