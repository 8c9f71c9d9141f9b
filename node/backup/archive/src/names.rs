//! The names of objects, which say what each one covers.

use std::fmt;

use node_cluster::HexId;
use serde::{Deserialize, Serialize};

pub(crate) const FOLDER: &str = "archive";

/// The clocks of nodes that are not outvoted differ by at most this much.
pub const SKEW_MICROS: i64 = 10_000_000;

/// Why the archive lacks writes of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The node had not begun to archive.
    NotStarted,
    /// The node's chain ends here: it is down, behind, or was removed before it had uploaded the rest.
    Pending,
    /// Objects were deleted or never arrived.
    Missing,
    /// The location was down or slow until the spool was full.
    Backlog,
    /// Writes came faster than the node could spool them.
    Overload,
    /// The spool could not be written or read.
    Disk,
    /// The node's commit log did not have the writes after a restart.
    Log,
    /// The node's clock was outvoted, or went back.
    Clock,
}

const CAUSES: [(Cause, &str); 8] = [
    (Cause::NotStarted, "start"),
    (Cause::Pending, "pending"),
    (Cause::Missing, "missing"),
    (Cause::Backlog, "backlog"),
    (Cause::Overload, "overload"),
    (Cause::Disk, "disk"),
    (Cause::Log, "log"),
    (Cause::Clock, "clock"),
];

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotStarted => "the node had not begun to archive",
            Self::Pending => "the node has not uploaded these writes",
            Self::Missing => "objects of the archive are missing",
            Self::Backlog => "the location was down or slow until the node's spool was full",
            Self::Overload => "writes came faster than the node could archive them",
            Self::Disk => "the node could not write or read its spool",
            Self::Log => "the node's commit log was incomplete after a restart",
            Self::Clock => "the node's clock was wrong",
        })
    }
}

/// What all nodes describe alike, so that the location has it once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Document {
    Schema,
    Members,
}

impl Document {
    const fn word(self) -> &'static str {
        match self {
            Self::Schema => "schema",
            Self::Members => "members",
        }
    }

    fn parse(word: &str) -> Option<Self> {
        [Self::Schema, Self::Members]
            .into_iter()
            .find(|one| one.word() == word)
    }

    /// `change` is the time of the newest change of group 0 in the state that it describes.
    pub(crate) fn name(self, timeline: HexId, change: i64) -> String {
        format!("{FOLDER}/{timeline}/{}/{change:019}", self.word())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The chain has all writes of its node from `from` on.
    Start,
    Writes,
    /// Writes from `from` to `newest` are lost.
    Gap(Cause),
    /// A shared document is in effect from `at` on.
    Refers {
        document: Document,
        change: i64,
        at: i64,
    },
}

/// An object of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) sequence: u64,
    /// Earlier objects have all writes before this time.
    pub(crate) from: i64,
    /// With this object, that holds up to this time.
    pub(crate) until: i64,
    /// No write up to this object is later. Shards sync apart, so it may be after `until`.
    pub(crate) newest: i64,
    pub(crate) kind: Kind,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            sequence,
            from,
            until,
            newest,
            kind,
        } = *self;
        write!(f, "{sequence:016x}-{from}-{until}-{newest}-")?;
        match kind {
            Kind::Start => f.write_str("start"),
            Kind::Writes => f.write_str("writes"),
            Kind::Gap(cause) => {
                let word = CAUSES.iter().find(|one| one.0 == cause);
                write!(f, "gap-{}", word.map_or("missing", |one| one.1))
            }
            Kind::Refers {
                document,
                change,
                at,
            } => write!(f, "{}-{change}-{at}", document.word()),
        }
    }
}

impl Entry {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let sequence = u64::from_str_radix(parts.next()?, 16).ok()?;
        let from: i64 = parts.next()?.parse().ok()?;
        let until: i64 = parts.next()?.parse().ok()?;
        let newest: i64 = parts.next()?.parse().ok()?;
        let kind = match parts.next()? {
            "start" => Kind::Start,
            "writes" => Kind::Writes,
            "gap" => {
                let word = parts.next()?;
                Kind::Gap(CAUSES.iter().find(|one| one.1 == word)?.0)
            }
            word => Kind::Refers {
                document: Document::parse(word)?,
                change: parts.next()?.parse().ok()?,
                at: parts.next()?.parse().ok()?,
            },
        };
        let entry = Self {
            sequence,
            from,
            until,
            newest,
            kind,
        };
        (from <= until && until <= newest && entry.to_string() == text).then_some(entry)
    }

    pub(crate) fn name(&self, timeline: HexId, host: HexId) -> String {
        format!("{FOLDER}/{timeline}/nodes/{host}/{self}")
    }

    /// The name under which its content is stored. The chain has only an empty object for a shared document.
    pub(crate) fn content_name(&self, timeline: HexId, host: HexId) -> String {
        match self.kind {
            Kind::Refers {
                document, change, ..
            } => document.name(timeline, change),
            Kind::Start | Kind::Writes | Kind::Gap(_) => self.name(timeline, host),
        }
    }

    /// Whether the node's clock has gone back between the two. What `before` says of times from `self.from` on is then void.
    pub(crate) const fn goes_back_from(&self, before: &Self) -> bool {
        self.newest < before.newest
    }
}

/// What a name stands for in its timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    Entry(HexId, Entry),
    Shared(Document, i64),
}

fn parse_id(text: &str) -> Option<HexId> {
    let id = HexId(u128::from_str_radix(text, 16).ok()?);
    (id.to_string() == text).then_some(id)
}

/// The timeline and the item. An unknown name is ignored; if it belongs to a chain, its number is then missing there.
pub(crate) fn parse(name: &str) -> Option<(HexId, Item)> {
    let (timeline, rest) = name
        .strip_prefix(FOLDER)?
        .strip_prefix('/')?
        .split_once('/')?;
    let (timeline, (folder, rest)) = (parse_id(timeline)?, rest.split_once('/')?);
    if folder == "nodes" {
        let (host, entry) = rest.split_once('/')?;
        return Some((timeline, Item::Entry(parse_id(host)?, Entry::parse(entry)?)));
    }
    let document = Document::parse(folder)?;
    let change: i64 = rest.parse().ok()?;
    (document.name(timeline, change) == name).then_some((timeline, Item::Shared(document, change)))
}
