//! Where nodes are: addresses, and hosts by their names.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::policy::Names;
use crate::value::OptionValue;
use crate::yaml::Node;

/// An IP address, or the name of a host that has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    /// The address itself.
    Address(IpAddr),
    /// The address is looked up when it is needed: a host may move.
    Name(String),
}

impl Host {
    pub(crate) const LOCAL: Self = Self::Address(IpAddr::V4(Ipv4Addr::LOCALHOST));

    /// The name to look up, if it has one.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Address(_) => None,
            Self::Name(name) => Some(name),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

/// Whether a host can be called so. A name that ends with a number would be read as an address with a mistake in it.
fn is_name(text: &str) -> bool {
    let text = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        let is_fine = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        (1..=63).contains(&label.len()) && label.bytes().all(is_fine)
    };
    let last = text.rsplit('.').next().unwrap_or_default();
    text.len() <= 253
        && text.split('.').all(is_label)
        && !last.bytes().all(|byte| byte.is_ascii_digit())
}

impl OptionValue for Host {
    const KIND: &'static str = "HOST";
    const IS_TEXT: bool = true;

    fn from_text(text: &str) -> Result<Self, String> {
        match text.trim() {
            // Whatever the machine's table of hosts says of it.
            "localhost" => Ok(Self::LOCAL),
            text => match text.parse() {
                Ok(address) => Ok(Self::Address(address)),
                Err(_) if is_name(text) => Ok(Self::Name(text.to_owned())),
                Err(_) => {
                    Err("expected an IP address such as 127.0.0.1, or a host name".to_owned())
                }
            },
        }
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

/// Names of hosts, which are not looked up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostNames(pub Vec<String>);

impl HostNames {
    fn checked(Names(names): Names) -> Result<Self, String> {
        match names.iter().find(|name| Host::from_text(name).is_err()) {
            Some(wrong) => Err(format!(
                "`{wrong}` is no host name; write one such as db.example.com, without scheme, port or wildcard"
            )),
            None => Ok(Self(names)),
        }
    }
}

impl OptionValue for HostNames {
    const KIND: &'static str = Names::KIND;

    fn from_text(text: &str) -> Result<Self, String> {
        Self::checked(Names::from_text(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        Self::checked(Names::from_node(node)?)
    }

    fn to_text(&self) -> String {
        self.0.join(",")
    }
}

/// A node to ask for the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// Where it is; a name is looked up each time that the seed is asked.
    pub host: Host,
    /// Its port for other nodes, if that is not `storage_port`.
    pub port: Option<u16>,
}

impl Seed {
    /// A host, with or without a port: `db1`, `127.0.0.1:7000`, `::1`, `[::1]:7000`.
    fn parse(text: &str) -> Result<Self, String> {
        let is_whole = text.ends_with(']') || text.parse::<Ipv6Addr>().is_ok();
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !is_whole => (host, Some(port)),
            Some(_) | None => (text, None),
        };
        let port = port.map(u16::from_text).transpose();
        Ok(Self {
            host: Host::from_text(host.trim_matches(['[', ']']))?,
            port: port.map_err(|_| "expected a port such as 7000 after the colon")?,
        })
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.host, self.port) {
            (host, None) => host.fmt(f),
            (Host::Address(IpAddr::V6(address)), Some(port)) => write!(f, "[{address}]:{port}"),
            (host, Some(port)) => write!(f, "{host}:{port}"),
        }
    }
}

/// Nodes to ask for the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seeds(pub Vec<Seed>);

impl OptionValue for Seeds {
    const KIND: &'static str = "HOST,HOST";

    fn from_text(text: &str) -> Result<Self, String> {
        let seeds = text.split(',').map(str::trim);
        let seeds = seeds.filter(|seed| !seed.is_empty()).map(Seed::parse);
        seeds.collect::<Result<_, _>>().map(Self)
    }

    /// Also the nested form that is usual in this ecosystem:
    /// `seed_provider: [{class_name: ..., parameters: [{seeds: "a,b"}]}]`.
    fn from_node(node: &Node) -> Result<Self, String> {
        let shape = || {
            "expected a list of addresses, or `- class_name: ..., parameters: [seeds: \"...\"]`"
                .to_owned()
        };
        match node {
            Node::List(items) => {
                let parts = items
                    .iter()
                    .map(Self::from_node)
                    .collect::<Result<Vec<_>, _>>()?;
                Ok(Self(parts.into_iter().flat_map(|part| part.0).collect()))
            }
            Node::Map(_) => {
                let inner = node.get("seeds").or_else(|| node.get("parameters"));
                Self::from_node(inner.ok_or_else(shape)?)
            }
            Node::Plain { text, .. } | Node::Text(text) => Self::from_text(text),
            Node::Null => Ok(Self::default()),
        }
    }

    fn to_text(&self) -> String {
        let seeds = self.0.iter().map(ToString::to_string);
        seeds.collect::<Vec<_>>().join(",")
    }
}
