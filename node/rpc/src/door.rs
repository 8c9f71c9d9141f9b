//! Where connections of other nodes come in. Each is given to the thread that it asks for, which then says hello.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::Deadline;
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;

use crate::endpoint::Endpoint;
use crate::hello::{NoPeer, OPENING, Opening, PATIENCE};
use crate::network::{Listener, Parked, Socket};
use crate::verb::Class;

/// Connections that may be about to say what they want. Further ones wait in the operating system.
const OPENINGS: usize = 64;

/// After the operating system had no socket to give.
const PAUSE: Duration = Duration::from_millis(100);

/// A connection that has come from another node, on its way to the thread that answers it.
pub struct Arrival {
    pub(crate) opening: Opening,
    pub(crate) from: SocketAddr,
    pub(crate) socket: Parked,
}

impl fmt::Debug for Arrival {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Arrival")
            .field("opening", &self.opening)
            .field("from", &self.from)
            .finish_non_exhaustive()
    }
}

/// The threads that answer.
#[derive(Clone, Debug)]
pub struct Threads {
    /// For [`Class::Control`].
    pub control: mpsc::Sender<Arrival>,
    /// For the other classes, by shard.
    pub shards: Vec<mpsc::Sender<Arrival>>,
}

impl Threads {
    /// A peer that has more shards than this node shares some of them.
    fn of(&self, opening: Opening) -> &mpsc::Sender<Arrival> {
        let shard = match opening.class {
            Class::Control => return &self.control,
            Class::Data | Class::Background => usize::from(opening.shard) % self.shards.len(),
        };
        match self.shards.get(shard) {
            Some(shard) => shard,
            None => unreachable!("a number below that of the shards"),
        }
    }
}

impl Endpoint {
    /// Takes connections of other nodes; never ends.
    ///
    /// # Panics
    /// Without shards.
    ///
    /// # Cancel safety
    /// Connections that have not said yet what they want are closed.
    pub async fn receive(&self, mut listener: Box<dyn Listener>, threads: Threads) {
        assert!(!threads.shards.is_empty(), "a node has shards");
        let mut openings = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(opened) = openings.next(), if !openings.is_empty() => {
                    let (from, opened) = opened;
                    if let Err(why) = hand_over(from, opened, &threads) {
                        self.counters().connections_refused.add(1);
                        tracing::info!(%from, why, "a connection to the port for other nodes is closed");
                    } else {
                        self.shared.arrivals.add(1);
                    }
                }
                accepted = poll_fn(|context| listener.poll_accept(context)), if openings.len() < OPENINGS => {
                    match accepted {
                        Ok((socket, from)) => openings.push(async move { (from, open(socket).await) }),
                        Err(error) => {
                            tracing::warn!(%error, "cannot take a connection of another node");
                            tokio::time::sleep(PAUSE).await;
                        }
                    }
                }
            }
        }
    }
}

/// What a connection wants, and its socket.
type Opened = Result<(Box<dyn Socket>, Result<Opening, NoPeer>), io::Error>;

async fn open(mut socket: Box<dyn Socket>) -> Opened {
    let mut bytes = [0; OPENING];
    let read = Deadline::after(PATIENCE).run(socket.read_exact(&mut bytes));
    read.await.map_err(|_| io::ErrorKind::TimedOut)??;
    Ok((socket, Opening::from_bytes(bytes)))
}

fn hand_over(from: SocketAddr, opened: Opened, threads: &Threads) -> Result<(), String> {
    let (socket, opening) = opened.map_err(|error| error.to_string())?;
    let opening = opening.map_err(|no_peer| no_peer.to_string())?;
    let arrival = Arrival {
        opening,
        from,
        socket: socket.park().map_err(|error| error.to_string())?,
    };
    let handed = threads.of(opening).try_send(arrival);
    handed.map_err(|_| "the thread that would answer it is busy or stops".to_owned())
}
