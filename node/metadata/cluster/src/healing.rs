//! What the cluster agrees on about self-healing, as `system.messina_healing` says.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, Seconds};
use node_env::ColdFromIter as _;
use system_tables::system::messina_healing;
use system_tables::{TableError, Timestamp};

use crate::system_cache::SystemTableCache;

/// The nodes that are marked out, and those in maintenance.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Healing {
    /// Whether replicas are rebuilt. The stored value counts where the option is unset.
    pub is_enabled: bool,
    /// The nodes that were down for too long, and when they were marked out. Unlike an excluded
    /// node, such a node may return; it then marks itself in.
    pub out: BTreeMap<HostId, Seconds>,
    /// The nodes whose maintenance is announced, and when that expires.
    pub maintenance: BTreeMap<HostId, Seconds>,
    /// The nodes that answer alone only while they have a lease.
    pub lease_holders: BTreeSet<HostId>,
}

impl Healing {
    /// The key of the one partition.
    #[must_use]
    pub fn key() -> messina_healing::Key {
        messina_healing::Key {
            key: "healing".to_owned(),
        }
    }

    pub(crate) fn load(system_cache: &SystemTableCache) -> Result<Self, TableError> {
        let Some((statics, rows)) = messina_healing::extended::read(system_cache, &Self::key())?
        else {
            return Ok(Self::default());
        };
        let times = |time: fn(&messina_healing::extended::Row) -> Option<Timestamp>| {
            BTreeMap::cold_from_iter(rows.iter().filter_map(|row| {
                let second = Seconds(time(row)?.0.div_euclid(1_000));
                Some((HostId(row.host_id), second))
            }))
        };
        let holders = rows.iter().filter(|row| row.holds_lease == Some(true));
        Ok(Self {
            lease_holders: BTreeSet::cold_from_iter(holders.map(|row| HostId(row.host_id))),
            is_enabled: statics.is_enabled == Some(true),
            out: times(|row| row.out_since),
            maintenance: times(|row| row.maintenance_until),
        })
    }
}
