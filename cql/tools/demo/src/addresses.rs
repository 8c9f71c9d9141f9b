//! Node `n` listens on 127.0.0.n, and all nodes of a demo use one block of ports.
//!
//! No port is a node's default. So a demo starts beside a node on 0.0.0.0 and does not keep one from starting, and a
//! command that is meant for a demo which has ended reaches no real node.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use cql_client::Options;
use serde::{Deserialize, Serialize};

use crate::settings::NODES_MAX;

/// The manual's commands use the first block. All blocks lie below the ports that systems give to outgoing connections.
const FIRST_CQL_PORT: u16 = 24042;
const BLOCK_PORTS: u16 = 10;

pub(crate) fn host(node: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 0, node)
}

/// The number of a block of ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ports(u8);

impl Ports {
    pub(crate) fn cql(self) -> u16 {
        FIRST_CQL_PORT + BLOCK_PORTS * u16::from(self.0)
    }

    pub(crate) fn rest(self) -> u16 {
        self.cql() + 1
    }

    pub(crate) fn metrics(self) -> u16 {
        self.cql() + 2
    }

    pub(crate) fn storage(self) -> u16 {
        self.cql() + 3
    }

    pub(crate) fn console(self, node: u8) -> String {
        format!("http://{}:{}/", host(node), self.rest())
    }

    pub(crate) fn client_options(self, node: u8) -> Options {
        Options {
            host: host(node).to_string(),
            port: self.cql(),
            ..Options::default()
        }
    }
}

/// Keeps other demos from a block of ports, also while its nodes start or are down.
pub(crate) struct Claim {
    pub(crate) ports: Ports,
    /// Only one process can bind it, the system frees it however that ends, and nothing reads from it.
    _socket: UdpSocket,
}

impl Claim {
    pub(crate) fn first_free() -> Result<Self, String> {
        for ports in (0..=u8::MAX).map(Ports) {
            match Self::take(ports) {
                Ok(claim) => return Ok(claim),
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                Err(error) => return Err(format!("cannot use the port {}: {error}", ports.cql())),
            }
        }
        Err(format!(
            "no ports are free from {FIRST_CQL_PORT} to {}; end another demo",
            Ports(u8::MAX).storage()
        ))
    }

    pub(crate) fn again(ports: Ports) -> Result<Self, String> {
        Self::take(ports).map_err(|error| {
            format!(
                "this demo needs its ports {} to {} again: {error}; end the demo or program that has them",
                ports.cql(),
                ports.storage()
            )
        })
    }

    fn take(ports: Ports) -> io::Result<Self> {
        let socket = UdpSocket::bind((host(1), ports.cql()))?;
        // The addresses of nodes that may be added count too, if the machine has them.
        for node in 1..=NODES_MAX {
            for port in ports.cql()..=ports.storage() {
                if let Err(error) = TcpListener::bind((host(node), port))
                    && error.kind() != ErrorKind::AddrNotAvailable
                {
                    return Err(error);
                }
            }
        }
        Ok(Self {
            ports,
            _socket: socket,
        })
    }
}

/// Linux has all of 127.0.0.0/8, but other systems have only 127.0.0.1 at first.
pub(crate) fn check_host(node: u8) -> Result<(), String> {
    let host = host(node);
    UdpSocket::bind((host, 0)).map(drop).map_err(|error| {
        format!(
            "node {node} cannot listen on {host}: {error}; add that address to the loopback interface, or use fewer nodes"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_not_given_twice() {
        let (one, other) = (Claim::first_free().unwrap(), Claim::first_free().unwrap());
        assert_ne!(one.ports, other.ports);
        let refusal = Claim::again(one.ports).err().unwrap();
        assert!(refusal.contains(&one.ports.cql().to_string()), "{refusal}");
    }

    #[test]
    fn a_block_with_a_listener_is_not_free() {
        let claim = Claim::first_free().unwrap();
        let ports = claim.ports;
        let _listener = TcpListener::bind((host(1), ports.metrics())).unwrap();
        drop(claim);
        assert!(Claim::again(ports).is_err());
    }
}
