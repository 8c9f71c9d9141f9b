//! What a plan knows of its cluster.

use crate::definition::Schema;
use crate::diagnostic::Diagnostic;
use crate::import;
use crate::source::FileId;

/// The software of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    /// It has schema batches, renames and conversions.
    Messina,
    /// Release 0.5 or earlier, or an upgrade from it that is not finalized.
    OlderMessina,
    /// ScyllaDB.
    Scylla,
    /// It streams nothing for a new replication, and drops no column of a table that has views.
    Cassandra,
}

/// What a plan depends on besides the schemas.
#[derive(Clone, Debug)]
pub struct Server {
    /// Its software.
    pub product: Product,
    /// The names of its data centers.
    pub data_centers: Vec<String>,
    /// Whether a new replication must wait for tablets to move.
    pub has_several_nodes: bool,
    /// The most statements of one schema change, where the server's rule of their number would allow too many bytes.
    pub statements_max: usize,
}

impl Server {
    /// A single node in the default data center.
    pub fn of(product: Product) -> Self {
        Self {
            product,
            data_centers: vec!["datacenter1".to_owned()],
            has_several_nodes: false,
            statements_max: usize::MAX,
        }
    }
}

/// The schema that a cluster has.
#[derive(Clone, Debug, Default)]
pub struct Live {
    /// What files can say of it.
    pub schema: Schema,
    /// The output of DESCRIBE.
    pub script: String,
    /// The keyspaces and names of the tables that are being converted, which DESCRIBE does not show.
    pub converting: Vec<(String, String)>,
    /// The keyspaces whose replication is changing, which it does not show either.
    pub moving: Vec<String>,
}

impl Live {
    /// Reads the output of DESCRIBE, which is the text of `file`.
    pub fn read(file: FileId, script: String) -> (Self, Vec<Diagnostic>) {
        let (schema, diagnostics) = import::read(file, &script);
        (
            Self {
                schema,
                script,
                converting: Vec::new(),
                moving: Vec::new(),
            },
            diagnostics,
        )
    }
}
