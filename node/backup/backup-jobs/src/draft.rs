//! What the leader knows of a backup once the snapshots are taken, and whether the nodes' uploads make it whole. Pure.

use std::collections::BTreeMap;

use node_backup_format::{BackupId, LeftOut, Root, SavedNode, SavedSchema, Unread, Uploaded};
use node_env::ColdSort as _;
use node_snapshot::{Id, SavedRange, SavedTable, covers, may_lose_quorum_writes};
use serde::{Deserialize, Serialize};

/// A message names at most so many tables or causes.
const NAMED_MAX: usize = 3;

/// It is stored in the location, so that another leader can go on. Field names are file format.
#[derive(Serialize, Deserialize)]
pub(crate) struct Draft {
    pub(crate) tag: String,
    /// The newest complete backup of the location.
    pub(crate) newest: Option<BackupId>,
    /// Without the nodes that have a snapshot.
    pub(crate) root: Root,
    /// With a range for each tablet replica, as of one moment.
    pub(crate) schema: SavedSchema,
    pub(crate) taken: Vec<Taken>,
}

/// A node that has a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) struct Taken {
    pub(crate) host: Id,
    pub(crate) address: String,
    pub(crate) began_at: i64,
    pub(crate) ended_at: i64,
    /// The backup that it builds on.
    pub(crate) base: Option<BackupId>,
}

/// What a node has saved, or why it has not.
pub(crate) type UploadResult = Result<(Uploaded, Vec<Unread>), String>;

/// The ranges that nodes could not read, by host and table.
type UnreadRanges = BTreeMap<(Id, Id), Vec<Unread>>;

pub(crate) fn first_few(texts: impl IntoIterator<Item = String>, separator: &str) -> String {
    let mut texts = texts.into_iter();
    let few = Vec::from_iter(texts.by_ref().take(NAMED_MAX)).join(separator);
    match texts.count() {
        0 => few,
        more => format!("{few}{separator}and {more} more"),
    }
}

impl Draft {
    /// Fails if the nodes that are left out already have the only replicas of some tokens.
    pub(crate) fn check_snapshots(&self) -> Result<(), String> {
        self.thin_tables(&UnreadRanges::new()).map(drop)
    }

    /// The tables of which most replicas of a tablet are left out. It fails if all are.
    fn thin_tables(&self, unread: &UnreadRanges) -> Result<Vec<String>, String> {
        let mut thin = Vec::new();
        for table in &self.schema.catalog.tables {
            let is_saved = |replica: &&SavedRange| {
                let mut lost = unread.get(&(replica.host, table.id)).into_iter().flatten();
                (self.root.left_out.iter()).all(|node| node.host != replica.host)
                    && lost.all(|one| one.last < replica.first || replica.last < one.first)
            };
            let replicas = &table.ranges;
            if !replicas.is_empty() && !covers(replicas.iter().filter(is_saved), i64::MIN, i64::MAX)
            {
                let of_nodes = self.root.left_out.iter().map(|node| node.why.clone());
                let of_ranges = unread
                    .values()
                    .flatten()
                    .filter(|one| one.table == table.id);
                let causes = of_nodes.chain(of_ranges.map(|one| one.why.clone()));
                return Err(format!(
                    "no replica of a tablet of {} could be saved: {}",
                    table.full_name(),
                    first_few(causes, "; ")
                ));
            }
            let mut tablets = replicas.chunk_by(|one, next| one.first == next.first);
            if tablets.any(|all| {
                may_lose_quorum_writes(all.len() - all.iter().filter(is_saved).count(), all.len())
            }) {
                thin.push(table.full_name());
            }
        }
        Ok(thin)
    }

    /// The documents of the backup, given a result for each of [`Self::taken`].
    ///
    /// **A replica is left out only with a warning, and only while others have all its tokens.**
    pub(crate) fn into_backup(
        mut self,
        results: Vec<UploadResult>,
    ) -> Result<(Root, SavedSchema), String> {
        assert_eq!(results.len(), self.taken.len(), "each node has a result");
        let (mut unread, mut partial) = (UnreadRanges::new(), Vec::new());
        for (taken, result) in std::mem::take(&mut self.taken).into_iter().zip(results) {
            let (host, address) = (taken.host, taken.address);
            let (uploaded, ranges) = match result {
                Ok(saved) => saved,
                Err(why) => {
                    self.root.left_out.push(LeftOut { host, address, why });
                    continue;
                }
            };
            partial.extend(ranges.first().map(|one| format!("{address} ({})", one.why)));
            self.root.began_at = self.root.began_at.min(taken.began_at);
            self.root.ended_at = self.root.ended_at.max(taken.ended_at);
            self.root.nodes.push(SavedNode {
                host,
                address,
                began_at: taken.began_at,
                ended_at: taken.ended_at,
                is_partial: !ranges.is_empty(),
                uploaded,
            });
            for range in ranges {
                unread.entry((host, range.table)).or_default().push(range);
            }
        }
        let thin = self.thin_tables(&unread)?;
        let (mut root, mut schema) = (self.root, self.schema);
        let names = |is_it: fn(&SavedTable) -> bool| {
            let tables = schema.catalog.tables.iter().filter(|table| is_it(table));
            Vec::from_iter(tables.map(SavedTable::full_name))
        };
        let absent = root.left_out.iter();
        let absent = Vec::from_iter(absent.map(|node| format!("{} ({})", node.address, node.why)));
        let findings = [
            (
                "even QUORUM writes may be missing, since most replicas of a tablet are left out, in",
                thin,
            ),
            ("without node", absent),
            ("without some replicas of node", partial),
            (
                "a restore was still loading",
                names(|table| table.restore.is_some()),
            ),
            (
                "only the schema is saved, for lack of replicas, of",
                names(|table| table.ranges.is_empty()),
            ),
        ];
        let found = findings.into_iter().filter(|(_, all)| !all.is_empty());
        let found = found.map(|(text, all)| format!("{text} {}", first_few(all, ", ")));
        root.warnings.splice(..0, found);
        root.nodes.cold_sort_by_key(|node| node.host);
        for table in &mut schema.catalog.tables {
            table.ranges = Vec::new();
        }
        Ok((root, schema))
    }
}
