//! A network in memory, for many nodes in one thread: as TCP behaves, and with faults.
//!
//! ```text
//! let network = SimNetwork::new(chance);
//! let place = network.at(address);      // one machine's end of it: its `Network`, and its listeners
//! network.set_way(from, to, way);       // slow, or cut in one direction
//! network.reset(a, b);                  // their connections break, with what was on its way
//! ```
//!
//! Bytes of a connection keep their order and are not lost while it lives: a cut way holds them back until it is whole again,
//! as TCP sends them again. What an end learns of a broken connection arrives over the same way, so it may never arrive.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::network::{Listener, Network, Parked, Socket};

/// Bytes that one direction of a connection holds before its writer has to wait.
const WINDOW: usize = 256 << 10;

/// How bytes travel from one machine to another; the way back is another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Way {
    /// Nothing arrives.
    pub is_cut: bool,
    /// How long bytes take.
    pub delay: Range<Duration>,
}

impl Default for Way {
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
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    chance: SeededRng,
    ways: BTreeMap<(IpAddr, IpAddr), Way>,
    listeners: BTreeMap<SocketAddr, Backlog>,
    /// Both directions of all connections, by number.
    pipes: BTreeMap<u64, Pipe>,
    next: u64,
    last_port: u16,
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
    held: usize,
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

impl Shared {
    fn way(&self, from: IpAddr, to: IpAddr) -> Way {
        self.ways.get(&(from, to)).cloned().unwrap_or_default()
    }

    /// A direction of a connection that one end still has, and how its bytes travel.
    fn pipe_and_way(&mut self, number: u64) -> (&mut Pipe, Way) {
        let ends = self.pipes.get(&number).map(|pipe| (pipe.from, pipe.to));
        let way = ends.map(|(from, to)| self.way(from, to));
        match (self.pipes.get_mut(&number), way) {
            (Some(pipe), Some(way)) => (pipe, way),
            _ => unreachable!("an end of direction {number} is there, and the direction is not"),
        }
    }

    fn way_back(&mut self, number: u64) -> Way {
        let (pipe, _) = self.pipe_and_way(number);
        let (from, to) = (pipe.from, pipe.to);
        self.way(to, from)
    }

    fn arrival(&mut self, from: IpAddr, to: IpAddr) -> Deadline {
        let delay = self.way(from, to).delay;
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let delay = self.chance.between(micros(delay.start), micros(delay.end));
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
                held: 0,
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
    fn leave(&mut self, number: u64) {
        if let Some(pipe) = self.pipes.get_mut(&number) {
            pipe.ends -= 1;
            if pipe.ends == 0 {
                self.pipes.remove(&number);
            }
        }
    }

    /// Sends bytes, or the end if there are none.
    fn send(&mut self, number: u64, bytes: Bytes) {
        let Some(pipe) = self.pipes.get(&number) else {
            return;
        };
        let arrival = self.arrival(pipe.from, pipe.to);
        if let Some(pipe) = self.pipes.get_mut(&number) {
            let last = pipe.chunks.back().map(|(last, _)| *last);
            let arrival = last.map_or(arrival, |last| last.or_later(arrival));
            pipe.held += bytes.len();
            pipe.chunks.push_back((arrival, bytes));
            pipe.reader.take().into_iter().for_each(Waker::wake);
        }
    }
}

impl SimNetwork {
    /// A network whose delays come from a seed. All ways are open.
    #[must_use]
    pub fn new(chance: SeededRng) -> Self {
        let shared = Shared {
            chance,
            ways: BTreeMap::new(),
            listeners: BTreeMap::new(),
            pipes: BTreeMap::new(),
            next: 0,
            last_port: 32_768,
        };
        Self {
            shared: Arc::new(Mutex::new(shared)),
        }
    }

    /// The end of a machine with that address.
    #[must_use]
    pub fn at(&self, address: IpAddr) -> SimPlace {
        SimPlace {
            network: self.clone(),
            address,
        }
    }

    /// Changes how bytes travel from one machine to another, also those on their way if it is cut.
    pub fn set_way(&self, from: IpAddr, to: IpAddr, way: Way) {
        let mut shared = self.lock();
        shared.ways.insert((from, to), way);
        for pipe in shared.pipes.values_mut() {
            pipe.wake();
        }
    }

    /// All ways are as good as new, and what was on them arrives.
    pub fn mend(&self) {
        let mut shared = self.lock();
        shared.ways.clear();
        let now = Deadline::after(Duration::ZERO);
        for pipe in shared.pipes.values_mut() {
            pipe.chunks
                .iter_mut()
                .for_each(|(arrival, _)| *arrival = now);
            pipe.wake();
        }
    }

    /// Cuts both ways between two machines, or mends them.
    pub fn set_cut(&self, one: IpAddr, other: IpAddr, is_cut: bool) {
        for (from, to) in [(one, other), (other, one)] {
            let way = self.lock().way(from, to);
            self.set_way(from, to, Way { is_cut, ..way });
        }
    }

    /// Breaks all connections between two machines; both ends see it at once, and what was on its way is lost.
    pub fn reset(&self, one: IpAddr, other: IpAddr) {
        for pipe in self.lock().pipes.values_mut() {
            if [(one, other), (other, one)].contains(&(pipe.from, pipe.to)) {
                pipe.is_reset = true;
                pipe.wake();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for SimNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimNetwork")
    }
}

/// A machine's end of the network.
#[derive(Clone, Debug)]
pub struct SimPlace {
    network: SimNetwork,
    address: IpAddr,
}

impl SimPlace {
    /// Listens at a port of this machine, until it is dropped or the next life of the machine listens there.
    #[must_use]
    pub fn listen(&self, port: u16) -> SimListener {
        let address = SocketAddr::new(self.address, port);
        let mut shared = self.network.lock();
        shared.next += 1;
        let number = shared.next;
        let backlog = Backlog {
            listener: number,
            ..Backlog::default()
        };
        let former = shared.listeners.insert(address, backlog);
        drop(shared);
        // Its sockets lock the network when they are dropped.
        drop(former);
        SimListener {
            network: self.network.clone(),
            address,
            number,
        }
    }
}

impl Network for SimPlace {
    fn dial(&self, to: SocketAddr) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>> {
        async move {
            let (here, there) = (self.address, to.ip());
            let arrival = self.network.lock().arrival(here, there);
            tokio::time::sleep_until(arrival.instant()).await;
            let is_cut = {
                let shared = self.network.lock();
                shared.way(here, there).is_cut || shared.way(there, here).is_cut
            };
            if is_cut {
                // Nobody says no. TCP would try again; the dialer has a deadline.
                std::future::pending::<()>().await;
            }
            let mut shared = self.network.lock();
            if !shared.listeners.contains_key(&to) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (out, back) = (shared.pipe(here, there), shared.pipe(there, here));
            shared.last_port = shared.last_port.checked_add(1).unwrap_or(32_768);
            let from = SocketAddr::new(here, shared.last_port);
            let end = |reads, writes| SimSocket {
                network: self.network.clone(),
                reads,
                writes,
                timer: None,
            };
            if let Some(backlog) = shared.listeners.get_mut(&to) {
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
        let mut shared = self.network.lock();
        let backlog = shared.listeners.get_mut(&self.address);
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
        let mut shared = self.network.lock();
        let listening = shared.listeners.get(&self.address);
        let is_own = listening.is_some_and(|backlog| backlog.listener == self.number);
        let backlog = is_own.then(|| shared.listeners.remove(&self.address));
        drop(shared);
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
    fn park(mut self: Box<Self>) -> io::Result<Parked> {
        // A timer belongs to its runtime.
        self.timer = None;
        Ok(Box::new(move || Ok(self as Box<dyn Socket>)))
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        let mut shared = self.network.lock();
        shared.send(self.writes, Bytes::new());
        shared.leave(self.writes);
        if let Some(pipe) = shared.pipes.get_mut(&self.reads) {
            pipe.has_reader = false;
            pipe.wake();
        }
        shared.leave(self.reads);
    }
}

impl AsyncRead for SimSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let mut shared = this.network.lock();
        let (pipe, way) = shared.pipe_and_way(this.reads);
        if pipe.is_reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        pipe.reader = Some(context.waker().clone());
        let Some((arrival, bytes)) = pipe.chunks.front_mut().filter(|_| !way.is_cut) else {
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
        let taken = bytes.len().min(into.remaining());
        into.put_slice(&bytes.split_to(taken));
        if taken > 0 && !bytes.has_remaining() {
            pipe.chunks.pop_front();
        }
        pipe.held -= taken;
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
        let mut shared = self.network.lock();
        let (pipe, _) = shared.pipe_and_way(self.writes);
        let (is_reset, has_reader) = (pipe.is_reset, pipe.has_reader);
        // That the other end has gone is known when it can be told.
        let is_told = !shared.way_back(self.writes).is_cut;
        if is_reset || (!has_reader && is_told) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let (pipe, _) = shared.pipe_and_way(self.writes);
        let room = WINDOW.saturating_sub(pipe.held).min(bytes.len());
        if room == 0 && !bytes.is_empty() {
            pipe.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        let taken = Bytes::copy_from_slice(bytes.get(..room).unwrap_or_default());
        if !taken.is_empty() {
            shared.send(self.writes, taken);
        }
        Poll::Ready(Ok(room))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.network.lock().send(self.writes, Bytes::new());
        Poll::Ready(Ok(()))
    }
}
