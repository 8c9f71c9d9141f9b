//! The identity of a node, as its earlier runs stored it.

use cql_types::HostId;
use system_tables::{TableError, system};

use crate::system_cache::SystemTableCache;

/// Identity and tokens of a node, which it keeps over restarts because others go by them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredIdentity {
    /// The id that the node keeps for life.
    pub host_id: HostId,
    /// The name of its cluster.
    pub cluster_name: String,
    /// Its data center.
    pub data_center: String,
    /// The rack that the node is in.
    pub rack: String,
    /// Bits of a token that a map of tokens to shards leaves out.
    pub ignore_msb: Option<i32>,
}

impl StoredIdentity {
    /// Reads it; `None` before the first start has ended.
    ///
    /// # Errors
    /// The tables of the node itself are damaged.
    pub fn read(system_cache: &SystemTableCache) -> Result<Option<Self>, TableError> {
        let key = system::local::Key {
            key: "local".to_owned(),
        };
        let Some(row) = system::local::read(system_cache, &key)? else {
            return Ok(None);
        };
        let key = system::topology::Key {
            key: "topology".to_owned(),
        };
        let place = system::topology::Clustering {
            host_id: row.host_id,
        };
        // The row may lack cells while the node awaits a snapshot. Otherwise the load of the state reports that.
        let own = system::topology::read_row(system_cache, &key, &place);
        let ignore_msb = own.ok().flatten().map(|row| row.ignore_msb);
        Ok(Some(Self {
            host_id: HostId(row.host_id),
            cluster_name: row.cluster_name,
            data_center: row.data_center,
            rack: row.rack,
            ignore_msb,
        }))
    }
}
