//! The handshake: both nodes identify themselves, and disconnect if they are not of one cluster.
//!
//! ```text
//!  client                                      server
//!    │ "MSNA", version, class, shard ────────────► the thread that serves connections of that class
//!    │ ◄──────────── TLS, if the class says so ──►
//!    │ hello ────────────────────────────────────► same cluster?
//!    │ ◄───────────────────── hello, or a rejection with its reason
//! ```

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use cql_types::{HostId, Uuid};
use serde::{Deserialize, Serialize};

use crate::body;
use crate::error::Rejection;
use crate::membership::Claims;
use crate::verb::Class;

/// How long the beginning of a connection may take. Requests wait for it, and have other nodes to go to.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The same with TLS, for a server, and for a client whose last attempt has failed. When many nodes start at once, handshakes
/// queue for the CPU, and each one that is given up adds another.
pub(crate) const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest hello or rejection. What is not known yet as a peer gets no more memory.
pub(crate) const HELLO_MAX: usize = 4 << 10;

/// The bytes before the first frame.
pub(crate) const PREAMBLE_BYTES: usize = 8;

/// The version of preamble and frames; another one is rejected, and the dialer is told which one is spoken.
const VERSION: u8 = 1;

/// The bit of the class that says so.
const ENCRYPTED: u8 = 0x80;

const MAGIC: [u8; 4] = *b"MSNA";

/// Who a node is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The name of its cluster.
    pub cluster_name: String,
    /// Who it is for as long as it is a member.
    pub host_id: HostId,
    /// Chosen when its process starts.
    pub incarnation: u64,
    /// Its data center.
    pub data_center: String,
    /// Where others reach it.
    pub address: SocketAddr,
    /// The features that it supports beyond the first version.
    pub features: BTreeSet<String>,
    /// Its group and lineage, and whom it takes the other end for.
    pub claims: Claims,
    /// How many shards answer there.
    pub shards: u32,
    /// Its flow control window: the most bytes of requests in flight on this connection, or of one response.
    pub max_in_flight_bytes: usize,
    /// Its limit for one response, if that is larger. Older versions neither send nor read it.
    pub max_response_bytes: Option<usize>,
    /// The time that it has, in microseconds since 1970.
    pub time: i64,
}

#[derive(Serialize, Deserialize)]
struct WireHello {
    cluster_name: String,
    host_id: u128,
    #[serde(default)]
    data_center: String,
    incarnation: u64,
    address: SocketAddr,
    #[serde(default)]
    features: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Claims::is_empty")]
    claims: Claims,
    shards: u32,
    #[serde(rename = "takes")]
    max_in_flight_bytes: u64,
    #[serde(
        rename = "takes_answer",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    max_response_bytes: Option<usize>,
    time: i64,
}

impl Hello {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        body::to_bytes(&WireHello {
            cluster_name: self.cluster_name.clone(),
            host_id: self.host_id.0.as_u128(),
            incarnation: self.incarnation,
            data_center: self.data_center.clone(),
            address: self.address,
            features: self.features.clone(),
            claims: self.claims.clone(),
            shards: self.shards,
            max_in_flight_bytes: self.max_in_flight_bytes as u64,
            max_response_bytes: self.max_response_bytes,
            time: self.time,
        })
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, body::BadBody> {
        let wire: WireHello = body::from_bytes(bytes)?;
        let why = |why: &str| body::BadBody {
            why: why.to_owned(),
        };
        if wire.shards == 0 {
            return Err(why("the shard count is zero"));
        }
        Ok(Self {
            cluster_name: wire.cluster_name,
            host_id: HostId(Uuid::from_u128(wire.host_id)),
            incarnation: wire.incarnation,
            data_center: wire.data_center,
            address: wire.address,
            features: wire.features,
            claims: wire.claims,
            shards: wire.shards,
            max_in_flight_bytes: usize::try_from(wire.max_in_flight_bytes)
                .map_err(|_| why("the flow control window is out of range"))?,
            max_response_bytes: wire.max_response_bytes,
            time: wire.time,
        })
    }

    /// The longest response that it takes.
    pub(crate) fn response_max(&self) -> usize {
        self.max_in_flight_bytes
            .max(self.max_response_bytes.unwrap_or(0))
    }

    /// The rejection of this node if its host ID is also in use at `first`.
    pub(crate) fn duplicate_of(&self, first: SocketAddr) -> Rejection {
        Rejection::DuplicateHostId {
            first,
            second: self.address,
            host_id: self.host_id,
        }
    }

    /// Why this node must not talk to `peer`, if so.
    pub(crate) fn check_peer(&self, peer: &Self) -> Option<Rejection> {
        if peer.host_id == self.host_id {
            return Some(if peer.incarnation == self.incarnation {
                Rejection::SelfConnection(peer.address)
            } else {
                peer.duplicate_of(self.address)
            });
        }
        if peer.cluster_name != self.cluster_name {
            return Some(Rejection::ClusterNameMismatch {
                local: self.address,
                local_name: self.cluster_name.clone(),
                remote: peer.address,
                remote_name: peer.cluster_name.clone(),
            });
        }
        self.check_membership(peer)
    }
}

/// The first bytes of a connection, which select the thread that serves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Preamble {
    pub(crate) class: Class,
    pub(crate) shard: u16,
    /// Whether TLS follows.
    pub(crate) is_encrypted: bool,
}

/// A connection that is not from a node of this version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadPreamble {
    /// Something else, such as a driver with the wrong port.
    #[error("not a Messina node; drivers must connect to native_transport_port")]
    BadMagic,
    /// A node that speaks another version.
    #[error("unsupported internode protocol version {0}; this node supports version {VERSION}")]
    Version(u8),
    /// A class that does not exist.
    #[error("unknown connection class {0}")]
    Class(u8),
}

impl Preamble {
    pub(crate) fn to_bytes(self) -> [u8; PREAMBLE_BYTES] {
        let [m, s, n, a] = MAGIC;
        let [low, high] = self.shard.to_le_bytes();
        [
            m,
            s,
            n,
            a,
            VERSION,
            self.class.number() | if self.is_encrypted { ENCRYPTED } else { 0 },
            low,
            high,
        ]
    }

    pub(crate) fn from_bytes(bytes: [u8; PREAMBLE_BYTES]) -> Result<Self, BadPreamble> {
        let [m, s, n, a, version, class, low, high] = bytes;
        if [m, s, n, a] != MAGIC {
            return Err(BadPreamble::BadMagic);
        }
        if version != VERSION {
            return Err(BadPreamble::Version(version));
        }
        Ok(Self {
            is_encrypted: class & ENCRYPTED != 0,
            class: Class::from_number(class & !ENCRYPTED).ok_or(BadPreamble::Class(class))?,
            shard: u16::from_le_bytes([low, high]),
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// Node `number` of a cluster.
    pub(crate) fn hello(number: u8) -> Hello {
        Hello {
            cluster_name: "test".to_owned(),
            host_id: HostId(Uuid::from_u128(number.into())),
            incarnation: 1,
            data_center: "here".to_owned(),
            address: (Ipv4Addr::new(127, 0, 0, number), 7000).into(),
            features: BTreeSet::new(),
            claims: Claims::default(),
            shards: 2,
            max_in_flight_bytes: 1 << 20,
            max_response_bytes: None,
            time: 0,
        }
    }

    #[test]
    fn a_hello_comes_as_it_was_said() {
        let mut said = hello(7);
        said.features.insert("hints".to_owned());
        said.max_response_bytes = Some(3 << 20);
        assert_eq!(Hello::from_bytes(&said.to_bytes()), Ok(said));
        assert!(Hello::from_bytes(b"hello").is_err());
        assert!(Hello::from_bytes(&[0x9f; HELLO_MAX]).is_err());
    }

    #[test]
    fn nodes_that_do_not_belong_together_say_why() {
        let own = hello(1);
        assert_eq!(own.check_peer(&hello(2)), None);
        let other_cluster = Hello {
            cluster_name: "prod".to_owned(),
            ..hello(2)
        };
        assert_eq!(
            own.check_peer(&other_cluster).unwrap().to_string(),
            "cluster name mismatch: the node at 127.0.0.1:7000 belongs to the cluster \"test\", the node at \
             127.0.0.2:7000 to \"prod\"; check cluster_name and seeds on both"
        );
        let copy = Hello {
            incarnation: 2,
            ..hello(1)
        };
        assert!(own.check_peer(&copy).unwrap().to_string().contains("copy"));
        assert!(own.check_peer(&own).unwrap().to_string().contains("itself"));
    }

    #[test]
    fn the_opening_names_what_is_wrong() {
        let preamble = Preamble {
            class: Class::Data,
            shard: 0x0102,
            is_encrypted: false,
        };
        let bytes = preamble.to_bytes();
        assert_eq!(&bytes, b"MSNA\x01\x01\x02\x01");
        assert_eq!(Preamble::from_bytes(bytes), Ok(preamble));
        assert_eq!(
            Preamble::from_bytes(*b"GET / HT"),
            Err(BadPreamble::BadMagic)
        );
        assert_eq!(
            Preamble::from_bytes(*b"MSNA\x02\0\0\0"),
            Err(BadPreamble::Version(2))
        );
        assert_eq!(
            Preamble::from_bytes(*b"MSNA\x01\x09\0\0"),
            Err(BadPreamble::Class(9))
        );
    }

    #[test]
    fn a_hello_has_these_bytes() {
        assert_eq!(
            hello(7).to_bytes().escape_ascii().to_string(),
            r"\xa9lcluster_namedtestghost_id\x07kdata_centerdherekincarnation\x01gaddress\xa1bV4\x82\x84\x18\x7f\x00\x00\x07\x19\x1bXhfeatures\x80fshards\x02etakes\x1a\x00\x10\x00\x00dtime\x00"
        );
    }
}
