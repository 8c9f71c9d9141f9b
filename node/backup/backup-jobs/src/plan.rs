//! Divides a snapshot into parts. The result depends only on its manifest, so an upload finds its parts again after a restart.

use node_backup_format::Position;
use node_env::ColdSort as _;
use node_snapshot::{Catalog, Id, SavedRange};

/// A part takes no further range once it has about this share of the node's data, but at least these bytes, or so many ranges.
/// The plan of a restore names each part of each node, and must fit into one response.
const PARTS: u64 = 1_024;
const BYTES_MIN: u64 = 64 << 20;
const RANGES_MAX: usize = 1_024;

/// The ranges that one part of the manifest will have, each after its table.
pub(crate) struct PlannedPart<'c> {
    pub(crate) first: Position,
    pub(crate) last: Position,
    pub(crate) ranges: Vec<(Id, &'c SavedRange)>,
    bytes: u64,
}

pub(crate) fn plan_parts(catalog: &Catalog) -> Vec<PlannedPart<'_>> {
    let mut tables = Vec::from_iter(&catalog.tables);
    tables.cold_sort_by_key(|table| table.id);
    let total: u64 = tables.iter().map(|table| table.disk_bytes).sum();
    let (bytes_max, mut parts) = (BYTES_MIN.max(total / PARTS), Vec::<PlannedPart<'_>>::new());
    for table in tables {
        for range in &table.ranges {
            let bytes = table.disk_bytes / table.ranges.len() as u64;
            let last = (table.id, range.last);
            match parts.last_mut() {
                Some(part) if part.bytes < bytes_max && part.ranges.len() < RANGES_MAX => {
                    part.ranges.push((table.id, range));
                    (part.last, part.bytes) = (last, part.bytes + bytes);
                }
                Some(_) | None => parts.push(PlannedPart {
                    first: (table.id, range.first),
                    last,
                    ranges: vec![(table.id, range)],
                    bytes,
                }),
            }
        }
    }
    parts
}
