//! Who a node was in its earlier runs, as its own tables tell.

use cql_types::HostId;
use system_tables::{TableError, system};

use crate::image::LocalImage;

/// Identity and tokens of a node, which it keeps over restarts because others go by them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptNode {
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

impl KeptNode {
    /// Reads it; `None` before the first start has ended.
    ///
    /// # Errors
    /// The tables of the node itself are damaged.
    pub fn read(image: &LocalImage) -> Result<Option<Self>, TableError> {
        let key = system::local::Key {
            key: "local".to_owned(),
        };
        let Some(row) = system::local::read(image, &key)? else {
            return Ok(None);
        };
        let key = system::topology::Key {
            key: "topology".to_owned(),
        };
        let place = system::topology::Clustering {
            host_id: row.host_id,
        };
        let ignore_msb = system::topology::read_row(image, &key, &place)?.map(|row| row.ignore_msb);
        Ok(Some(Self {
            host_id: HostId(row.host_id),
            cluster_name: row.cluster_name,
            data_center: row.data_center,
            rack: row.rack,
            ignore_msb,
        }))
    }
}
