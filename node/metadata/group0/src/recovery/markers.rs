//! The rows of `system.scylla_local` that steer upgrade and recovery.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use cql_mutation::Mutation;
use cql_schema::SchemaError;
use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::SystemTableCache;
use node_rpc::Membership;
use serde::{Deserialize, Serialize};
use system_tables::system::scylla_local;
use system_tables::{Change, Local};

use super::error::RecoveryError;
use crate::error::{Group0Error, StartError};
use crate::rows::markers::{FORMER_GROUP_KEY, GROUP_KEY, key, read};

/// The logger of the upgrade procedure.
pub const UPGRADE_LOGGER: &str = "raft_group0_upgrade";

const STATE_KEY: &str = "group0_upgrade_state";
const STATE_BYTES_MAX: usize = 64;
const REMOVED_KEY: &str = "group0_removed_nodes";
const REGROUPING_KEY: &str = "group0_recovery";

/// A hello names at most so many former groups. Members of older ones are refused, but not stopped.
pub(crate) const FORMER_GROUPS_MAX: usize = 16;

/// The values of `group0_upgrade_state`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeState {
    /// No group runs, and changes are refused.
    Recovery,
    /// The founder is the only voter.
    PreRaft,
    /// New changes are refused until all nodes have the same tables.
    Synchronize,
    /// Normal operation.
    #[default]
    PostRaft,
}

impl UpgradeState {
    /// Its stored value.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Recovery => "recovery",
            Self::PreRaft => "use_pre_raft_procedures",
            Self::Synchronize => "synchronize",
            Self::PostRaft => "use_post_raft_procedures",
        }
    }

    /// The state with this stored value.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let all = [
            Self::Recovery,
            Self::PreRaft,
            Self::Synchronize,
            Self::PostRaft,
        ];
        all.into_iter().find(|state| state.name() == name)
    }

    /// The state of a node. An unknown value or a deleted group id means recovery.
    #[must_use]
    pub fn of(tables: &SystemTableCache) -> Self {
        match [STATE_KEY, FORMER_GROUP_KEY].map(|name| read::<String>(tables, name)) {
            [Ok(None), Ok(None)] => Self::PostRaft,
            [Ok(Some(name)), Ok(None)] => Self::parse(&name).unwrap_or(Self::Recovery),
            _ => Self::Recovery,
        }
    }

    pub(crate) fn rows(self, at: WriteTime) -> Change<Local> {
        scylla_local::set_value(&key(STATE_KEY), self.name(), at)
    }

    /// The response to a change that this state does not allow.
    pub(crate) fn refusal(self) -> Group0Error {
        let why = if self == Self::Synchronize {
            "the upgrade onto group 0 is in progress, and is stuck if a node is down"
        } else {
            "this node is in recovery mode"
        };
        SchemaError::invalid(format!(
            "schema, roles, service levels and topology cannot be changed now: {why}; see docs/operations/recovery.md"
        )).into()
    }
}

/// A host id or group id, as it is stored and sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub(crate) u128);

impl Id {
    /// As a host id.
    #[must_use]
    pub const fn host(self) -> HostId {
        HostId(Uuid::from_u128(self.0))
    }
}

impl From<HostId> for Id {
    fn from(host: HostId) -> Self {
        Self(host.0.as_u128())
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Uuid::from_u128(self.0).fmt(f)
    }
}

impl FromStr for Id {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let id = Uuid::parse_str(text).map_err(|error| error.to_string())?;
        Ok(Self(id.as_u128()))
    }
}

fn format_ids<'a>(ids: impl IntoIterator<Item = &'a Id>) -> String {
    Vec::from_iter(ids.into_iter().map(Id::to_string)).join(",")
}

fn parse_ids<T: FromIterator<Id>>(text: &str) -> Result<T, String> {
    text.split_terminator(',').map(str::parse).collect()
}

/// A stored list of group ids.
#[derive(Default)]
pub(crate) struct Ids(pub(crate) Vec<u128>);

impl fmt::Display for Ids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_ids(&Vec::from_iter(self.0.iter().copied().map(Id))))
    }
}

impl FromStr for Ids {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ids: Vec<Id> = parse_ids(text)?;
        Ok(Self(ids.into_iter().map(|id| id.0).collect()))
    }
}

/// The ways to a new group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Procedure {
    /// `nodetool recover`: the dead are excluded.
    Nodetool,
    /// By CQL and `removenode`: the dead are removed, and the upgrade runs again.
    Cql,
    /// By `recovery_leader`: nobody is excluded, since survivors may start later.
    Leader,
}

impl Procedure {
    const fn name(self) -> &'static str {
        match self {
            Self::Nodetool => "nodetool",
            Self::Cql => "cql",
            Self::Leader => "recovery_leader",
        }
    }
}

/// How a recovered group began.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regrouping {
    pub(crate) procedure: Procedure,
    /// The new group, whose id the founder chooses.
    pub(crate) group: Id,
    /// Its first voter.
    pub founder: Id,
    /// Its first index, above all that survivors have applied.
    pub(crate) index: u64,
    /// The state in which its members begin.
    pub(crate) state: UpgradeState,
    /// The groups that it replaces, the latest first.
    pub(crate) former: Vec<Id>,
    /// Its first members.
    pub members: BTreeSet<Id>,
}

impl Regrouping {
    /// The nodes that may connect while they are still in a former group. Under a recovery leader, survivors are in none.
    #[must_use]
    pub fn awaited(&self) -> BTreeSet<HostId> {
        match self.procedure {
            Procedure::Leader => BTreeSet::new(),
            Procedure::Nodetool | Procedure::Cql => {
                self.members.iter().map(|id| id.host()).collect()
            }
        }
    }

    /// Records it, and ends recovery mode.
    pub(crate) fn rows(&self, at: WriteTime) -> Change<Local> {
        scylla_local::set_value(&key(REGROUPING_KEY), &self.to_string(), at)
            .and(self.state.rows(at))
            .and(scylla_local::delete_partition(&key(FORMER_GROUP_KEY), at))
            .and(removed_rows(&BTreeSet::new(), at))
    }
}

impl fmt::Display for Regrouping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            group,
            founder,
            index,
            ..
        } = self;
        let (procedure, state) = (self.procedure.name(), self.state.name());
        let (former, members) = (format_ids(&self.former), format_ids(&self.members));
        write!(
            f,
            "{procedure} {group} {founder} {index} {state} {former} {members}"
        )
    }
}

impl FromStr for Regrouping {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let [procedure, group, founder, index, state, former, members] =
            Vec::from_iter(text.split(' '))[..]
        else {
            return Err("expected seven fields".to_owned());
        };
        let mut procedures = [Procedure::Nodetool, Procedure::Cql, Procedure::Leader].into_iter();
        Ok(Self {
            procedure: procedures
                .find(|one| one.name() == procedure)
                .ok_or("unknown procedure")?,
            group: group.parse()?,
            founder: founder.parse()?,
            index: index.parse().map_err(|_| "invalid index")?,
            state: UpgradeState::parse(state).ok_or("unknown state")?,
            former: parse_ids(former)?,
            members: parse_ids(members)?,
        })
    }
}

pub(crate) fn removed_rows(removed: &BTreeSet<Id>, at: WriteTime) -> Change<Local> {
    if removed.is_empty() {
        return scylla_local::delete_partition(&key(REMOVED_KEY), at);
    }
    scylla_local::set_value(&key(REMOVED_KEY), &format_ids(removed), at)
}

/// These rows on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Markers {
    /// `group0_upgrade_state` as it is stored.
    pub stored_state: Option<String>,
    /// Whether the operator has deleted `raft_group0_id`.
    pub is_detached: bool,
    /// The nodes that were removed in recovery mode.
    pub removed: BTreeSet<Id>,
    /// The last recovery that the node took part in.
    pub regrouping: Option<Regrouping>,
}

impl Markers {
    /// Reads them.
    ///
    /// # Errors
    /// A row is damaged.
    pub fn read(tables: &SystemTableCache) -> Result<Self, StartError> {
        let value: String = read(tables, REMOVED_KEY)?.unwrap_or_default();
        Ok(Self {
            stored_state: read(tables, STATE_KEY)?,
            is_detached: read::<Uuid>(tables, FORMER_GROUP_KEY)?.is_some(),
            removed: parse_ids(&value).map_err(|detail| StartError::InvalidMarker {
                key: REMOVED_KEY.to_owned(),
                value,
                detail,
            })?,
            regrouping: read(tables, REGROUPING_KEY)?,
        })
    }

    /// Makes hellos name the node's `group`, unless it is detached, and those that it has replaced.
    pub fn announce(&self, group: Option<Uuid>, membership: &Membership) {
        let regrouping = self.regrouping.as_ref();
        let former = regrouping.iter().flat_map(|one| &one.former).map(|id| id.0);
        membership.set_groups(
            group.filter(|_| !self.is_detached),
            former.collect(),
            regrouping.map(Regrouping::awaited).unwrap_or_default(),
        );
    }
}

/// What an operator may write to `system.scylla_local`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MarkerWrite {
    /// Sets or deletes `group0_upgrade_state`.
    State(Option<String>),
    /// Deletes `raft_group0_id`.
    Detach,
}

impl MarkerWrite {
    /// The meaning of a client's write.
    ///
    /// # Errors
    /// It has none.
    pub fn of(mutations: &[Mutation]) -> Result<Self, RecoveryError> {
        let [mutation] = mutations else {
            return Err(RecoveryError::InvalidWrite);
        };
        let key = scylla_local::TABLE.key_of::<scylla_local::Key>(mutation);
        let name = key.map_err(|_| RecoveryError::InvalidWrite)?.key;
        match (
            &*name,
            read::<String>(&SystemTableCache::default().with(mutations), &name),
        ) {
            (STATE_KEY, Ok(value))
                if value
                    .as_ref()
                    .is_none_or(|value| value.len() <= STATE_BYTES_MAX) =>
            {
                Ok(Self::State(value))
            }
            (GROUP_KEY, Ok(None)) => Ok(Self::Detach),
            _ => Err(RecoveryError::InvalidWrite),
        }
    }

    /// Whether it takes a node in `state` to another step of the upgrade, without the other nodes.
    pub(crate) fn skips_upgrade(&self, state: UpgradeState) -> bool {
        let wanted = match self {
            Self::State(None) => UpgradeState::PostRaft,
            Self::State(Some(name)) => UpgradeState::parse(name).unwrap_or(UpgradeState::Recovery),
            Self::Detach => UpgradeState::Recovery,
        };
        matches!(state, UpgradeState::PreRaft | UpgradeState::Synchronize)
            && ![state, UpgradeState::Recovery].contains(&wanted)
    }

    pub(crate) fn rows(&self, group: Id, at: WriteTime) -> Change<Local> {
        match self {
            Self::State(Some(value)) => scylla_local::set_value(&key(STATE_KEY), value, at),
            Self::State(None) => scylla_local::delete_partition(&key(STATE_KEY), at),
            Self::Detach => scylla_local::delete_partition(&key(GROUP_KEY), at).and(
                scylla_local::set_value(&key(FORMER_GROUP_KEY), &group.to_string(), at),
            ),
        }
    }
}
