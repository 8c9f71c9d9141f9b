//! Connections over TCP.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::task::{Context, Poll, ready};

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::network::{DetachedSocket, Listener, Network, Socket};

/// TCP, from one address of this machine.
#[derive(Debug)]
pub struct TcpNetwork {
    /// Where connections come from: with several nodes on a machine, this tells them apart.
    pub from: IpAddr,
}

impl Network for TcpNetwork {
    fn dial(&self, to: SocketAddr) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>> {
        async move {
            let socket = if to.is_ipv4() {
                TcpSocket::new_v4()?
            } else {
                TcpSocket::new_v6()?
            };
            // From a loopback address nobody else can be reached, and the other way round.
            if self.from.is_ipv4() == to.is_ipv4()
                && self.from.is_loopback() == to.ip().is_loopback()
                && !self.from.is_unspecified()
            {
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
