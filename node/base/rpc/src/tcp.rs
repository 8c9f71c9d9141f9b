//! Connections over TCP.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll, ready};

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};

use crate::network::{DetachedSocket, Listener, Network, Socket};

/// TCP, from one address of this machine.
#[derive(Debug)]
pub struct TcpNetwork {
    /// Where connections come from: with several nodes on a machine, this tells them apart.
    pub from: IpAddr,
}

impl TcpNetwork {
    /// Whether a connection must be bound to come from this node's address. A bound one takes an
    /// ephemeral port for itself, and the shards of a large node would use up all 28,000.
    async fn must_bind(&self, to: SocketAddr) -> bool {
        // From a loopback address nobody else can be reached, and the other way round.
        self.from.is_ipv4() == to.is_ipv4()
            && self.from.is_loopback() == to.ip().is_loopback()
            && !self.from.is_unspecified()
            && routed_source(to).await.ok() != Some(self.from)
    }
}

/// The address that the kernel chooses for a connection to `to`. No packet is sent.
async fn routed_source(to: SocketAddr) -> io::Result<IpAddr> {
    let any = if to.is_ipv4() {
        IpAddr::from(Ipv4Addr::UNSPECIFIED)
    } else {
        IpAddr::from(Ipv6Addr::UNSPECIFIED)
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(to).await?;
    Ok(socket.local_addr()?.ip())
}

impl Network for TcpNetwork {
    fn dial(&self, to: SocketAddr) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>> {
        async move {
            let socket = if to.is_ipv4() {
                TcpSocket::new_v4()?
            } else {
                TcpSocket::new_v6()?
            };
            if self.must_bind(to).await {
                socket.bind((self.from, 0).into())?;
            }
            let stream = socket.connect(to).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn Socket>)
        }
        .boxed_local()
    }
}

impl Socket for TcpStream {
    fn detach(self: Box<Self>) -> io::Result<DetachedSocket> {
        let stream = self.into_std()?;
        Ok(Box::new(|| {
            Ok(Box::new(TcpStream::from_std(stream)?) as Box<dyn Socket>)
        }))
    }
}

impl Listener for TcpListener {
    fn poll_accept(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(Box<dyn Socket>, SocketAddr)>> {
        let (stream, from) = ready!(Self::poll_accept(self, context))?;
        stream.set_nodelay(true)?;
        Poll::Ready(Ok((Box::new(stream), from)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_is_bound_only_if_it_would_come_from_another_address() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let to = listener.local_addr().unwrap();
        for (from, is_bound) in [([127, 0, 0, 1], false), ([127, 0, 0, 2], true)] {
            let network = TcpNetwork { from: from.into() };
            assert_eq!(network.must_bind(to).await, is_bound);
            let _socket = network.dial(to).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip(), network.from);
        }
    }
}
