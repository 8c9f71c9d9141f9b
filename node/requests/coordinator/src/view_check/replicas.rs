//! Reads and writes each replica of a table by itself, with no consistency level and no read repair.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{
    Mutation, PartitionRows, PartitionUpdate, Partitions, Position, PrimaryKey, ReadCommand,
    ReplicaRows, RowBuf, RowBuilder, Slice, Slices, Statics, flat_row, reconcile,
};
use cql_schema::Table;
use cql_types::{Consistency, HostId, PartitionKey, Token, WriteTime};
use futures_util::future::try_join_all;
use node_env::{Deadline, NodeClock, Setting};
use node_replica::{Fence, LocalShards, ReadError, ReadMode, RequestContext, ShardView};

use super::error::ViewCheckError;
use crate::options::CoordinatorOptions;
use crate::read::REPAIR_BYTES;
use crate::remote_replicas::RemoteReplicas;

/// The rows of a page of a scan, and the most of a lookup.
pub(super) const PAGE_ROWS: usize = 256;

/// About the most bytes of all responses to one scan or lookup; each may be one row longer than its share.
const RESPONSE_BYTES: u64 = 1 << 20;

/// What each replica has of some rows; see [`flat_row`].
pub(super) type RowVersions = BTreeMap<PrimaryKey, Vec<(HostId, RowBuf)>>;

/// A page of a scan.
pub(super) struct Page {
    /// The rows that some replica has, dead or alive, as those replicas have them.
    pub(super) rows: RowVersions,
    /// The token at which the scan goes on; `None` at the end of the range.
    pub(super) next: Option<Token>,
    /// What is done of that token.
    pub(super) resume: Option<Box<Position>>,
}

/// The replicas of all tables.
pub(super) struct Replicas {
    pub(super) local: Rc<LocalShards>,
    pub(super) remote: Rc<RemoteReplicas>,
    pub(super) clock: Arc<NodeClock>,
    pub(super) options: Setting<CoordinatorOptions>,
}

/// The merge of what the replicas have of a row.
pub(super) fn merged(versions: &[(HostId, RowBuf)]) -> RowBuf {
    let nothing = RowBuilder::new().finish();
    let rows = versions.iter().map(|(_, row)| row);
    rows.fold(nothing, |merged, row| merged.merged(row))
}

impl Replicas {
    /// A page of one tablet, within a range of tokens.
    pub(super) async fn scan(
        &self,
        table: &Arc<Table>,
        from: Token,
        end: Token,
        resume: Option<Box<Position>>,
    ) -> Result<Page, ViewCheckError> {
        let state = self.local.state();
        let tablet = state.tablets.get(table.id).and_then(|map| map.tablet(from));
        let last = tablet.ok_or(ViewCheckError::Dropped)?.last_token.min(end);
        let hosts = self.read_hosts(&state, table, from)?;
        let version = state.topology.version;
        drop(state);
        let range = Partitions::Range {
            start: Bound::Included(from),
            end: Bound::Included(last),
        };
        let mut command = self.command(table, range, hosts.len());
        (command.page.rows, command.page.visits) = (PAGE_ROWS as u64, 4 * PAGE_ROWS as u64);
        command.resume = resume;
        let reads = hosts
            .iter()
            .map(|host| self.read(*host, table, &command, version));
        let responses = try_join_all(reads).await?;
        let resume = reconcile(&command, table, &responses).result.more;
        let partitions = || responses.iter().flat_map(|response| &response.partitions);
        let keys = partitions()
            .flat_map(keys_of)
            .filter(|key| resume.as_ref().is_none_or(|end| is_up_to(key, end)));
        let mut rows = RowVersions::from_iter(keys.map(|key| (key, Vec::new())));
        for (host, response) in hosts.iter().zip(&responses) {
            add_versions(&mut rows, *host, response, |_| true);
        }
        Ok(Page {
            rows,
            next: match &resume {
                Some(position) => Some(position.token),
                None => last.next().filter(|_| last < end),
            },
            resume,
        })
    }

    /// These rows, with one request to each node; `None` if they are several, and too long for that.
    pub(super) async fn lookup<'k>(
        &self,
        table: &Arc<Table>,
        keys: impl Iterator<Item = &'k PrimaryKey>,
    ) -> Result<Option<RowVersions>, ViewCheckError> {
        let mut rows = RowVersions::from_iter(keys.map(|key| (key.clone(), Vec::new())));
        let state = self.local.state();
        let mut wanted = BTreeMap::<HostId, BTreeMap<(Token, PartitionKey), Vec<Slice>>>::new();
        for key in rows.keys() {
            for host in self.read_hosts(&state, table, key.token)? {
                let partitions = wanted.entry(host).or_default();
                let slices = partitions.entry((key.token, key.partition.clone()));
                slices.or_default().push(Slice::row(&key.clustering));
            }
        }
        let version = state.topology.version;
        drop(state);
        let reads = wanted.iter().map(async |(host, partitions)| {
            let keys = partitions.keys().map(|(_, key)| key.clone());
            let mut command = self.command(table, Partitions::Keys(keys.collect()), wanted.len());
            let named = partitions
                .iter()
                .map(|((_, key), slices)| (key.clone(), Slices::new(slices.iter().cloned())));
            command.rows = Some(Arc::new(named.collect()));
            self.read(*host, table, &command, version).await
        });
        let responses = try_join_all(reads).await?;
        if rows.len() > 1 && responses.iter().any(is_cut) {
            return Ok(None);
        }
        for ((host, partitions), response) in wanted.iter().zip(&responses) {
            add_versions(&mut rows, *host, response, |key| {
                partitions.contains_key(&(key.token, key.partition.clone()))
            });
        }
        Ok(Some(rows))
    }

    /// Writes rows to all their replicas, unless the table was truncated after `truncation`.
    pub(super) async fn write(
        &self,
        table: &Table,
        rows: Vec<(PrimaryKey, RowBuf)>,
        truncation: Option<WriteTime>,
    ) -> Result<(), ViewCheckError> {
        let state = self.local.state();
        let bytes = REPAIR_BYTES.min(self.local.batch_max() / 2);
        let mut mutations = BTreeMap::<HostId, Vec<Mutation>>::new();
        for (key, row) in rows {
            let hosts = self.hosts(&state, table, key.token, true)?;
            let whole = ReplicaRows {
                partitions: vec![PartitionRows {
                    token: key.token,
                    key: key.partition,
                    update: PartitionUpdate::of_row(key.clustering, row),
                    narrowed: BTreeMap::new(),
                    complete_to: None,
                }],
                complete_to: None,
            };
            let pieces = whole.missing_in(&ReplicaRows::default(), table, bytes);
            for host in hosts {
                mutations.entry(host).or_default().extend(pieces.clone());
            }
        }
        let fence = Fence {
            version: state.topology.version,
            truncation,
        };
        drop(state);
        let deadline = Deadline::after(self.options.get().range_timeout);
        let writes = mutations
            .into_iter()
            .map(|(host, own)| self.remote.writer(host, fence, deadline).write_each(own));
        try_join_all(writes).await?;
        Ok(())
    }

    /// A pending replica of a view is incomplete. One of a base table may be the only one with a write, and derives from it,
    /// unless a Raft group commits the writes.
    fn read_hosts(
        &self,
        state: &ShardView,
        table: &Table,
        token: Token,
    ) -> Result<BTreeSet<HostId>, ViewCheckError> {
        self.hosts(
            state,
            table,
            token,
            table.view.is_none() && !table.is_strongly_consistent,
        )
    }

    fn hosts(
        &self,
        state: &ShardView,
        table: &Table,
        token: Token,
        with_pending: bool,
    ) -> Result<BTreeSet<HostId>, ViewCheckError> {
        let route = state.route(table.id).ok_or(ViewCheckError::Dropped)?;
        if route.tablet(token).has_lost_majority(&state.topology) {
            return Err(ViewCheckError::LostMajority);
        }
        let sets = route.replica_sets(token);
        let written = sets.write.iter().chain(sets.pending.unwrap_or_default());
        let replicas = sets.read.iter().chain(written.filter(|_| with_pending));
        let hosts = replicas.map(|replica| replica.host);
        let hosts = BTreeSet::from_iter(hosts.filter(|host| !state.topology.is_excluded(*host)));
        let down = hosts
            .iter()
            .filter(|host| !self.remote.is_up(state, **host));
        match state.topology.format_addresses(down.copied()) {
            Some(down) => Err(ViewCheckError::Down(down)),
            None if hosts.is_empty() => Err(ViewCheckError::NoReplica),
            None => Ok(hosts),
        }
    }

    fn command(&self, table: &Table, partitions: Partitions, hosts: usize) -> ReadCommand {
        let mut command = ReadCommand::all_of(table, partitions, self.clock.expiry_seconds());
        command.statics = Statics::Skip;
        command.page.bytes = RESPONSE_BYTES / hosts.max(4) as u64;
        command
    }

    async fn read(
        &self,
        host: HostId,
        table: &Arc<Table>,
        command: &ReadCommand,
        version: i64,
    ) -> Result<ReplicaRows, ReadError> {
        let context = RequestContext {
            level: Consistency::One,
            deadline: Deadline::after(self.options.get().range_timeout),
            version,
        };
        self.remote
            .read_mutations(host, table, command, ReadMode::Paged, context)
            .await
    }
}

fn keys_of(partition: &PartitionRows) -> impl Iterator<Item = PrimaryKey> {
    let rows = partition.update.rows.iter();
    rows.map(|(clustering, _)| PrimaryKey {
        token: partition.token,
        partition: partition.key.clone(),
        clustering: clustering.clone(),
    })
}

fn is_up_to(key: &PrimaryKey, end: &Position) -> bool {
    let partitions = (key.token, &key.partition).cmp(&(end.token, &end.key));
    let last = end.clustering.as_ref();
    partitions.is_lt() || partitions.is_eq() && last.is_none_or(|last| key.clustering <= *last)
}

fn is_cut(response: &ReplicaRows) -> bool {
    let mut partitions = response.partitions.iter();
    response.complete_to.is_some() || partitions.any(|one| one.complete_to.is_some())
}

/// Adds what one replica has of the rows for which it was asked.
fn add_versions(
    rows: &mut RowVersions,
    host: HostId,
    response: &ReplicaRows,
    was_asked: impl Fn(&PrimaryKey) -> bool,
) {
    let partitions = response.partitions.iter();
    let partitions = BTreeMap::from_iter(partitions.map(|one| (&one.key, &one.update)));
    let nothing = PartitionUpdate::default();
    for (key, versions) in rows.iter_mut().filter(|(key, _)| was_asked(key)) {
        let update = partitions.get(&key.partition).copied().unwrap_or(&nothing);
        versions.push((host, flat_row(update, &key.clustering)));
    }
}
