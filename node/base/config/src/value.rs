//! Types of options: how a text becomes a value, and back.

use std::fmt;
use std::num::{IntErrorKind, ParseIntError};
use std::path::PathBuf;

use crate::yaml::Node;

/// A type that an option can have.
pub(crate) trait OptionValue: Sized {
    /// What a user should write, for the help: `PORT`, `true|false`.
    const KIND: &'static str;

    /// From a flag or an environment variable.
    fn from_text(text: &str) -> Result<Self, String>;

    /// Whether a scalar counts as it is written. If not, YAML's spellings of numbers and booleans do: `0x10`, `y`.
    const IS_TEXT: bool = false;

    /// From the file; most types take the text of a scalar.
    fn from_node(node: &Node) -> Result<Self, String> {
        let text = if Self::IS_TEXT {
            node.scalar_text()
        } else {
            node.canonical_text()
        };
        match text {
            Some(text) => Self::from_text(&text),
            None => Err(format!(
                "expected a {}, not {}",
                Self::KIND,
                node.describe()
            )),
        }
    }

    /// The text that [`OptionValue::from_text`] would take.
    fn to_text(&self) -> String;

    /// For the range check.
    fn as_number(&self) -> Option<u64> {
        None
    }

    /// An end of the range, as a user would write it.
    fn show_number(number: u64) -> String {
        number.to_string()
    }
}

/// Whether a text is an integer above `most`, of however many digits.
pub(crate) fn exceeds(text: &str, most: u64) -> bool {
    let digits = text.trim();
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number && !digits.parse::<u64>().is_ok_and(|number| number <= most)
}

macro_rules! numbers {
    ($($type:ty, $kind:literal;)*) => {$(
        impl OptionValue for $type {
            const KIND: &'static str = $kind;

            fn from_text(text: &str) -> Result<Self, String> {
                text.trim().parse().map_err(|error: ParseIntError| match error.kind() {
                    IntErrorKind::PosOverflow => format!("must not exceed {}", Self::MAX),
                    _ => "expected an integer".to_owned(),
                })
            }

            fn to_text(&self) -> String {
                self.to_string()
            }

            fn as_number(&self) -> Option<u64> {
                Some(u64::from(*self))
            }
        }
    )*};
}

numbers! { u8, "NUMBER"; u16, "NUMBER"; u32, "NUMBER"; u64, "NUMBER"; }

/// A number from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Fraction(pub(crate) f64);

// It is never NaN.
impl Eq for Fraction {}

impl Fraction {
    /// This share of `whole`, rounded down.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "at most `whole`")]
    pub fn of(self, whole: u64) -> u64 {
        (self.0 * whole as f64) as u64
    }
}

impl OptionValue for Fraction {
    const KIND: &'static str = "FRACTION";

    fn from_text(text: &str) -> Result<Self, String> {
        match text.trim().parse() {
            Ok(number) if (0.0..=1.0).contains(&number) => Ok(Self(number)),
            Ok(_) | Err(_) => Err("expected a number from 0 to 1".to_owned()),
        }
    }

    fn to_text(&self) -> String {
        self.0.to_string()
    }
}

impl OptionValue for bool {
    const KIND: &'static str = "true|false";

    fn from_text(text: &str) -> Result<Self, String> {
        match text.trim().to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err("expected true or false".to_owned()),
        }
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

impl OptionValue for String {
    const KIND: &'static str = "TEXT";
    const IS_TEXT: bool = true;

    fn from_text(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }

    fn to_text(&self) -> String {
        self.clone()
    }
}

impl OptionValue for PathBuf {
    const KIND: &'static str = "PATH";
    const IS_TEXT: bool = true;

    fn from_text(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("expected a path".to_owned());
        }
        Ok(Self::from(text))
    }

    fn to_text(&self) -> String {
        self.display().to_string()
    }
}

/// The directory of the engine's files. Other systems take several, so it is written as a list too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirectory(pub PathBuf);

impl OptionValue for DataDirectory {
    const KIND: &'static str = "PATH";

    /// Commas are judged when it is known whether there is data (`upgrade.rs`).
    fn from_text(text: &str) -> Result<Self, String> {
        PathBuf::from_text(text).map(Self)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        match node {
            Node::List(items) => match items.as_slice() {
                [one] => Self::from_node(one),
                _ => Err(format!("one directory is supported, not {}", items.len())),
            },
            other => PathBuf::from_node(other).map(Self),
        }
    }

    fn to_text(&self) -> String {
        self.0.to_text()
    }
}

impl<T: OptionValue> OptionValue for Option<T> {
    const KIND: &'static str = T::KIND;

    fn from_text(text: &str) -> Result<Self, String> {
        T::from_text(text).map(Some)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        T::from_node(node).map(Some)
    }

    fn to_text(&self) -> String {
        self.as_ref().map(T::to_text).unwrap_or_default()
    }

    fn as_number(&self) -> Option<u64> {
        self.as_ref().and_then(T::as_number)
    }

    fn show_number(number: u64) -> String {
        T::show_number(number)
    }
}

/// A number of bytes, written with or without a unit: `512MB`, `1.5 GiB`, `67108864`.
///
/// A unit means a power of 1024, as it does elsewhere in this ecosystem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bytes(pub u64);

const UNITS: [(&str, u64); 6] = [
    ("P", 1 << 50),
    ("T", 1 << 40),
    ("G", 1 << 30),
    ("M", 1 << 20),
    ("K", 1 << 10),
    ("", 1),
];

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, size) = UNITS
            .into_iter()
            .find(|(_, size)| self.0 >= *size && self.0.is_multiple_of(*size))
            .unwrap_or(("", 1));
        match unit {
            "" => write!(f, "{}", self.0),
            unit => write!(f, "{}{unit}B", self.0 / size),
        }
    }
}

impl OptionValue for Bytes {
    const KIND: &'static str = "SIZE";

    fn from_text(text: &str) -> Result<Self, String> {
        let needed = || "expected a size such as 512MB, 2G or 67108864".to_owned();
        let upper = text.trim().to_ascii_uppercase();
        let digits = upper
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(upper.len());
        let (number, unit) = upper.split_at_checked(digits).ok_or_else(needed)?;
        let unit = unit.trim();
        let unit = unit
            .strip_suffix("IB")
            .or_else(|| unit.strip_suffix('B'))
            .unwrap_or(unit);
        let (_, size) = UNITS
            .into_iter()
            .find(|(name, _)| *name == unit)
            .ok_or_else(needed)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let whole: u64 = whole.parse().map_err(|_| needed())?;
        let mut bytes = whole
            .checked_mul(size)
            .ok_or_else(|| "size is too large".to_owned())?;
        if !fraction.is_empty() {
            // Three digits are enough: a thousandth of a terabyte is a gigabyte.
            let millis: u64 = format!("{fraction:0<3.3}").parse().map_err(|_| needed())?;
            bytes = bytes.saturating_add(size / 1000 * millis + size % 1000 * millis / 1000);
        }
        Ok(Self(bytes))
    }

    fn to_text(&self) -> String {
        self.to_string()
    }

    fn as_number(&self) -> Option<u64> {
        Some(self.0)
    }

    fn show_number(number: u64) -> String {
        Self(number).to_string()
    }
}

macro_rules! choices {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident { $(#[doc = $choice_doc:literal] $choice:ident = $text:literal,)+ }
        $(rejects $($rejected:literal)|+ : $why:literal)?
    )*) => {$(
        $(#[doc = $doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name { $(#[doc = $choice_doc] $choice,)+ }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$choice => $text,)+ })
            }
        }

        impl OptionValue for $name {
            const KIND: &'static str = choices!(@kind $($text)+);

            fn from_text(text: &str) -> Result<Self, String> {
                // Classes may be written with their package; one of another package is not ours, whatever its name.
                let short = match text.trim().rsplit_once('.') {
                    Some((package, class)) if PACKAGES.iter().any(|known| package.starts_with(known)) => class,
                    Some(_) | None => text.trim(),
                };
                $(if short.eq_ignore_ascii_case($text) { return Ok(Self::$choice); })+
                $($(if short.eq_ignore_ascii_case($rejected) {
                    return Err($why.to_owned());
                })+)?
                Err(format!("expected {}", Self::KIND.replace('|', " or ")))
            }

            /// Also `class_name: ...`, as Cassandra 5 writes classes that take parameters.
            fn from_node(node: &Node) -> Result<Self, String> {
                let node = node.get("class_name").unwrap_or(node);
                match node.canonical_text() {
                    Some(text) => Self::from_text(&text),
                    None => Err(format!("expected {}, not {}", Self::KIND, node.describe())),
                }
            }

            fn to_text(&self) -> String {
                self.to_string()
            }
        }
    )*};
    (@kind $first:literal $($more:literal)*) => { concat!($first $(, "|", $more)*) };
}

/// Where the classes live that options name.
const PACKAGES: [&str; 2] = ["org.apache.cassandra.", "com.scylladb."];

choices! {
    /// When a write is acknowledged.
    CommitlogSync {
        /// When it is durable; many share one sync.
        Batch = "batch",
        /// At once; it is durable a period later.
        Periodic = "periodic",
    }
    rejects "group": "`group` is not supported; use `batch`, which is as durable and also groups syncs"

    /// Who may connect.
    Authenticator {
        /// Everybody.
        AllowAll = "AllowAllAuthenticator",
        /// Roles, by their passwords.
        Password = "PasswordAuthenticator",
        /// Roles, by the common names of their certificates.
        Certificate = "CertificateAuthenticator",
        /// Roles, by the identities in their certificates.
        MutualTls = "MutualTlsAuthenticator",
        /// The same, and by password without a certificate.
        MutualTlsOrPassword = "MutualTlsWithPasswordFallbackAuthenticator",
    }
    rejects "TransitionalAuthenticator" | "SaslauthdAuthenticator":
        "this authenticator is not supported: use PasswordAuthenticator, with ldap_urls for a directory"

    /// Who may do what.
    Authorizer {
        /// Everybody everything.
        AllowAll = "AllowAllAuthorizer",
        /// Each role what it was granted.
        Cassandra = "CassandraAuthorizer",
    }
    rejects "TransitionalAuthorizer": "this authorizer is not supported: use CassandraAuthorizer"

    /// Whether roles are restricted to data centers.
    NetworkAuthorizer {
        /// Every role may use this node.
        AllowAll = "AllowAllNetworkAuthorizer",
        /// The node enforces `ACCESS TO DATACENTERS`.
        Cassandra = "CassandraNetworkAuthorizer",
    }

    /// Whether roles are restricted to CIDR groups.
    CidrAuthorizerClass {
        /// Every role may connect from everywhere.
        AllowAll = "AllowAllCIDRAuthorizer",
        /// The node checks `ACCESS FROM CIDRS`.
        Cassandra = "CassandraCIDRAuthorizer",
    }

    /// What happens to a client outside the CIDR groups of its role.
    CidrAuthorizerMode {
        /// The node logs it and lets it in.
        Monitor = "MONITOR",
        /// The node rejects it.
        Enforce = "ENFORCE",
    }

    /// Where roles are kept.
    RoleManager {
        /// In the group 0 tables.
        Cassandra = "CassandraRoleManager",
    }

    /// Whether something is forbidden.
    Restriction {
        /// It is not.
        No = "false",
        /// It draws a warning.
        Warn = "warn",
        /// It is.
        Yes = "true",
    }

    /// The class of an index whose definition names none.
    DefaultIndex {
        /// A global index, where the column allows one.
        Legacy = "legacy_local_table",
        /// A storage-attached index.
        Sai = "sai",
    }

    /// How the data center and rack of a node is known.
    Snitch {
        /// From the options `dc` and `rack`.
        Simple = "SimpleSnitch",
        /// From the file `cassandra-rackdc.properties`.
        GossipingPropertyFile = "GossipingPropertyFileSnitch",
    }
    rejects "PropertyFileSnitch" | "RackInferringSnitch" | "Ec2Snitch" | "Ec2MultiRegionSnitch" | "GoogleCloudSnitch" | "AzureSnitch":
        "this snitch is not supported yet: use SimpleSnitch with the options dc and rack, or GossipingPropertyFileSnitch"

    /// How keys become tokens.
    Partitioner {
        /// The ecosystem's default.
        Murmur3 = "Murmur3Partitioner",
    }
    rejects "RandomPartitioner" | "ByteOrderedPartitioner" | "OrderPreservingPartitioner":
        "this partitioner is not supported: use Murmur3Partitioner"

    /// To which nodes messages are compressed.
    InternodeCompression {
        /// To none.
        None = "none",
        /// To those of other data centers.
        DataCenters = "dc",
        /// To all.
        All = "all",
    }

    /// Between which nodes connections must be encrypted. If any, all are.
    InternodeEncryption {
        /// None.
        None = "none",
        /// All.
        All = "all",
        /// Those of different data centers.
        DataCenters = "dc",
        /// Those of different racks.
        Racks = "rack",
    }

    /// The form of log lines.
    LogFormat {
        /// For people.
        Text = "text",
        /// One object a line.
        Json = "json",
    }

    /// How much is logged.
    LogLevel {
        /// Errors only.
        Error = "error",
        /// What should be looked at.
        Warn = "warn",
        /// What happens.
        Info = "info",
        /// How it happens.
        Debug = "debug",
        /// Everything.
        Trace = "trace",
    }
}

/// An entry of a mapping. A key without a value is as good as none.
pub(crate) fn field<T: OptionValue>(node: &Node, key: &str) -> Result<Option<T>, String> {
    node.get(key)
        .filter(|value| **value != Node::Null)
        .map(T::from_node)
        .transpose()
        .map_err(|why| format!("`{key}`: {why}"))
}

/// Refuses all but a mapping with some of these keys, which have blanks between them: a misspelled one may be the switch.
pub(crate) fn mapping(node: &Node, keys: &str) -> Result<(), String> {
    let unknown = match node {
        Node::Map(entries) => entries
            .iter()
            .find(|(key, _)| keys.split(' ').all(|known| known != key)),
        Node::Null => None,
        Node::Text(text) if text.contains(':') => {
            return Err(
                "expected a mapping, not a string; write a space after each colon".to_owned(),
            );
        }
        other => return Err(format!("expected a mapping, not {}", other.describe())),
    };
    unknown.map_or(Ok(()), |(key, _)| {
        Err(format!(
            "`{key}` is not supported; valid keys are {}",
            keys.replace(' ', ", ")
        ))
    })
}
