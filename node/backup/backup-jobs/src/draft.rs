//! What the leader knows of a backup once the snapshots are taken, and what it lacks after the nodes' uploads. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::Token;
use node_backup_format::{
    BackupId, LeftOut, Missing, Root, SavedNode, SavedSchema, Unread, Uploaded,
};
use node_cluster::TokenRanges;
use node_cluster::backups::missing_rows_warning;
use node_env::ColdSort as _;
use node_snapshot::{Id, SavedRange, SavedTable, may_lose_quorum_writes};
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

/// The first and last token of each gap between ranges.
fn gaps(saved: &TokenRanges) -> Vec<(i64, i64)> {
    let gap_from = |first: Token| saved.first_gap(first, Token::MAX);
    let next = |(_, last): &(Token, Token)| gap_from(last.next()?);
    let gaps = std::iter::successors(gap_from(Token::MIN), next);
    gaps.map(|(first, last)| (first.0, last.0)).collect()
}

impl Draft {
    /// Fails if no node has a snapshot.
    pub(crate) fn check_snapshots(&self) -> Result<(), String> {
        self.check_any_node(self.taken.len())
    }

    /// Lets the backup lack the tables that some snapshot has in another state than its schema. Fails if no other is left.
    pub(crate) fn leave_out_changed(&mut self, changed: &BTreeSet<Id>) -> Result<(), String> {
        let (tables, mut names) = (&mut self.schema.catalog.tables, Vec::new());
        for table in tables.iter_mut().filter(|one| changed.contains(&one.id)) {
            table.ranges = Vec::new();
            names.push(table.full_name());
        }
        if names.is_empty() {
            return Ok(());
        }
        let is_all = names.len() == tables.len();
        let why = format!(
            "the schema or the tablets of {} kept changing during the snapshots",
            first_few(names, ", ")
        );
        if is_all {
            return Err(why);
        }
        self.root.warnings.push(why);
        Ok(())
    }

    /// A backup without any node has saved nothing, so it fails, and is soon tried again.
    fn check_any_node(&self, nodes: usize) -> Result<(), String> {
        if nodes > 0 || self.schema.catalog.ranges().next().is_none() {
            return Ok(());
        }
        let causes = self.root.left_out.iter().map(|node| node.why.clone());
        Err(format!(
            "no replica could be saved: {}",
            first_few(causes, "; ")
        ))
    }

    /// The tables that lack tokens, and the names of the others of which most replicas of a tablet are left out.
    fn find_losses(&self, unread: &UnreadRanges) -> (Vec<Missing>, Vec<String>) {
        let (mut missing, mut thin) = (Vec::new(), Vec::new());
        for table in &self.schema.catalog.tables {
            let is_present = |replica: &SavedRange| {
                (self.root.left_out.iter()).all(|node| node.host != replica.host)
            };
            let unread_of = |replica: &SavedRange| {
                let all = unread.get(&(replica.host, table.id)).into_iter().flatten();
                let own = all.filter(|one| one.first <= replica.last && replica.first <= one.last);
                TokenRanges::from_iter(own.map(|one| (Token(one.first), Token(one.last))))
            };
            let mut saved = TokenRanges::default();
            for replica in table.ranges.iter().filter(|one| is_present(one)) {
                // A replica that lies in several spaces may be unreadable in only one.
                for (first, last) in gaps(&unread_of(replica)) {
                    let (first, last) = (first.max(replica.first), last.min(replica.last));
                    saved.add(Token(first), Token(last));
                }
            }
            let is_lost = |replica: &&SavedRange| {
                !is_present(replica) || unread_of(replica).iter().next().is_some()
            };
            let mut tablets = table.ranges.chunk_by(|one, next| one.first == next.first);
            let tokens = gaps(&saved);
            if !tokens.is_empty() {
                missing.push(Missing {
                    table: table.id,
                    name: table.full_name(),
                    tokens,
                });
            } else if tablets
                .any(|all| may_lose_quorum_writes(all.iter().filter(is_lost).count(), all.len()))
            {
                thin.push(table.full_name());
            }
        }
        (missing, thin)
    }

    /// The documents of the backup, given a result for each of [`Self::taken`].
    ///
    /// **A replica is left out only with a warning, and the root names each token that no saved replica has.**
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
        self.check_any_node(self.root.nodes.len())?;
        let (mut missing, thin) = self.find_losses(&unread);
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
                "a standby's follower was still copying",
                names(|table| table.is_being_copied),
            ),
        ];
        let found = findings.into_iter().filter(|(_, all)| !all.is_empty());
        let found = found.map(|(text, all)| format!("{text} {}", first_few(all, ", ")));
        let lacks_rows =
            missing_rows_warning(&Vec::from_iter(missing.iter().map(|one| one.name.as_str())));
        root.warnings
            .splice(..0, lacks_rows.into_iter().chain(found));
        // Excluded nodes are no members. Release 0.5 knows that a backup lacks something only by its nodes.
        if !missing.is_empty() && root.has_all_replicas() {
            root.left_out.push(LeftOut {
                host: Id(0),
                address: String::new(),
                why: "some tablets have replicas only on excluded nodes, or kept changing"
                    .to_owned(),
            });
        }
        missing.cold_sort_by_key(|one| one.table);
        root.missing = missing;
        root.nodes.cold_sort_by_key(|node| node.host);
        for table in &mut schema.catalog.tables {
            let tablets = table.ranges.chunk_by(|one, next| one.first == next.first);
            if let Some(fewest) = tablets.map(<[SavedRange]>::len).min() {
                schema.replicas.insert(table.id, fewest);
            }
            table.ranges = Vec::new();
        }
        Ok((root, schema))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const UPLOADED: Uploaded = Uploaded {
        manifest: 0,
        manifest_bytes: 0,
        bytes: 0,
        new_bytes: 0,
    };

    /// Nodes 1 and 2 have all of table 1. Table 2 has these replicas, each with its node and its first and last token.
    fn draft(replicas: &[(u128, i64, i64)]) -> Draft {
        let table = |id: u128, replicas: &[(u128, i64, i64)]| {
            let range = |&(host, first, last): &(u128, i64, i64)| json!({"host": Id(host), "first": first, "last": last, "space": 0});
            let ranges = Vec::from_iter(replicas.iter().map(range));
            json!({
                "keyspace": "k", "name": format!("t{id}"), "id": Id(id), "version": Id(0), "truncation": 0, "create": "",
                "comment": "", "columns": [], "dropped": [], "types": [], "dependents": [], "grants": [], "disk_bytes": 0,
                "ranges": ranges,
            })
        };
        let tables = [
            table(1, &[(1, i64::MIN, i64::MAX), (2, i64::MIN, i64::MAX)]),
            table(2, replicas),
        ];
        let taken = [Id(1), Id(2)]
            .map(|host| json!({"host": host, "address": "", "began_at": 0, "ended_at": 0}));
        let root = json!({
            "id": BackupId::at(1), "cluster": "", "began_at": 0, "ended_at": 0, "group0_time": 0, "keyspaces": ["k"],
            "tables": 2, "nodes": [], "left_out": [], "warnings": [],
        });
        let schema = json!({"roles": [], "catalog": {"keyspaces": {}, "tables": tables}});
        serde_json::from_value(json!({"tag": "", "root": root, "schema": schema, "taken": taken}))
            .unwrap()
    }

    #[test]
    fn a_backup_names_the_tokens_of_a_failed_upload_an_unread_range_and_an_excluded_node() {
        let halves = [(1, i64::MIN, -1), (2, 0, i64::MAX)];
        let saved = || -> UploadResult { Ok((UPLOADED, Vec::new())) };
        let unread = Unread {
            table: Id(2),
            first: 5,
            last: 9,
            why: "damaged".to_owned(),
        };
        for (replicas, second, tokens) in [
            (&halves[..], Err("refused".to_owned()), (0, i64::MAX)),
            (&halves[..], Ok((UPLOADED, vec![unread])), (5, 9)),
            (&halves[..1], saved(), (0, i64::MAX)),
            (&halves[..0], saved(), (i64::MIN, i64::MAX)),
        ] {
            let (root, _) = draft(replicas).into_backup(vec![saved(), second]).unwrap();
            assert_eq!(root.missing_of(Id(2)).unwrap().tokens, [tokens]);
            assert!(root.has_whole(Id(1)) && !root.has_all_replicas());
            assert_eq!(
                root.warnings.first(),
                missing_rows_warning(&["k.t2"]).as_ref()
            );
        }
        let (root, _) = draft(&halves).into_backup(vec![saved(), saved()]).unwrap();
        assert!(root.missing.is_empty() && root.is_whole() && root.warnings.is_empty());
    }

    #[test]
    fn a_table_that_keeps_changing_fails_the_backup_of_no_other() {
        let (mut draft, mut changed) = (draft(&[(1, i64::MIN, i64::MAX)]), BTreeSet::new());
        changed.insert(Id(2));
        draft.leave_out_changed(&changed).unwrap();
        let results = vec![Ok((UPLOADED, Vec::new())); 2];
        let (root, _) = draft.into_backup(results).unwrap();
        assert!(root.has_whole(Id(1)) && !root.has_whole(Id(2)) && !root.has_all_replicas());
        assert!(root.warnings.join("; ").contains("k.t2 kept changing"));
    }

    #[test]
    fn a_backup_fails_if_all_tables_keep_changing() {
        let changed = BTreeSet::from([Id(1), Id(2)]);
        assert!(draft(&[]).leave_out_changed(&changed).is_err());
    }

    #[test]
    fn a_backup_without_any_node_fails() {
        let failed = draft(&[]).into_backup(vec![Err("refused".to_owned()); 2]);
        let why = "no replica could be saved: refused; refused";
        assert_eq!(failed.err().as_deref(), Some(why));
    }
}
