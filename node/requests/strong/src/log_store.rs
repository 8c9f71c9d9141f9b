//! The Raft state of a shard's groups as rows of `system.raft_groups*`.
//!
//! No applied index is stored. A start applies the committed entries behind the snapshot again, which changes nothing.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use cql_mutation::{
    ClusteringKey, Liveness, Mutation, PartitionUpdate, Partitions, ReadCommand, RowBuilder,
};
use cql_types::{
    PartitionKey, Partitioner, Seconds, ShardId, TableId, Token, Uuid, WriteTime, encode_clustering,
};
use node_cluster::SystemTableCache;
use node_raft::{GroupId, GroupState, HardState, LogEntry, MemberId, Members, Payload, Snapshot};
use node_replica::{FetchError, LogPosition, ReadPage, Replica, SystemTablePager};
use system_tables::system::{
    messina_raft_groups as groups, raft_groups as log, raft_groups_snapshot_config as config,
    raft_groups_snapshots as snapshots,
};
use system_tables::types::Disposition;
use system_tables::{Change, ShardLocal, TableError};

use crate::command::Machine;

/// Why the stored state of a group cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Entry(#[from] node_raft::DecodeError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Injected(#[from] node_env::injection::Injected),
    /// As the shard that stores it has found.
    #[error("{0}")]
    Elsewhere(String),
    #[error("a member has the id 0")]
    Member,
}

/// Which replica a group's rows belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) table: TableId,
    /// The last token of its tablet, which no split changes.
    pub(crate) last: Token,
    pub(crate) member: MemberId,
}

/// All that is stored of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) identity: Identity,
    pub(crate) state: GroupState,
    /// No row that came outside its log is later. Unlike the snapshot, a new member has it too.
    pub(crate) last_time: WriteTime,
}

/// A suspended replica stores a vote for this id, which no member has. The next term that it stores ends that.
const SUSPENDED_VOTE: u64 = u64::MAX;

impl Stored {
    /// Whether the replica was suspended when this was stored.
    pub(crate) fn is_suspended(&self) -> bool {
        self.state.hard_state.vote.map(MemberId::get) == Some(SUSPENDED_VOTE)
    }

    pub(crate) fn set_suspended(&mut self) {
        self.state.hard_state.vote = MemberId::new(SUSPENDED_VOTE);
    }
}

/// The rows of one group on one shard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GroupRows {
    shard: i16,
    group_id: Uuid,
}

macro_rules! key {
    ($table:ident, $rows:expr) => {
        &$table::Key {
            shard: $rows.shard,
            group_id: $rows.group_id,
        }
    };
}

fn uuid_of(member: MemberId) -> Uuid {
    Uuid::from_u64_pair(0, member.get())
}

fn member_of(id: Uuid) -> Result<MemberId, LoadError> {
    MemberId::new(id.as_u64_pair().1).ok_or(LoadError::Member)
}

fn at_index(index: u64) -> log::Clustering {
    log::Clustering {
        index: index.cast_signed(),
    }
}

/// The partition that has the log of a group.
pub(crate) struct LogPartition(PartitionKey);

impl LogPartition {
    /// What [`GroupRows::entry`] writes. Every replica does this for each entry, and the typed writer would serialize the key
    /// again and grow the row several times.
    pub(crate) fn entry(&self, entry: &LogEntry, at: WriteTime) -> Mutation {
        let table = log::TABLE.schema();
        let (index, mut clustering) = (entry.index.to_be_bytes(), Vec::with_capacity(16));
        let encoded = encode_clustering(
            table.clustering_types(),
            &[index.as_slice()],
            &mut clustering,
        );
        assert!(
            encoded.is_ok(),
            "an index does not fit the table of Raft logs"
        );
        let (payload, term_bytes) = (entry.payload.encode(), entry.term.to_be_bytes());
        let mut cells = [
            (log::cell::DATA.number(), payload.as_slice()),
            (log::cell::TERM.number(), term_bytes.as_slice()),
        ];
        cells.sort_unstable_by_key(|(number, _)| *number);
        let row = RowBuilder::row_of_values(Liveness::non_expiring(at), true, &cells);
        let update = PartitionUpdate::of_row(ClusteringKey::new(&clustering), row);
        Mutation::new(table, self.0.clone(), update)
    }
}

impl GroupRows {
    pub(crate) fn new(shard: ShardId, group: GroupId) -> Self {
        let Ok(shard) = i16::try_from(shard.0) else {
            unreachable!("no token names shard {shard}")
        };
        Self {
            shard,
            group_id: Uuid::from_u128(group.0),
        }
    }

    /// The row that makes the group known at a start. `records` are those of its snapshot, encoded.
    pub(crate) fn identity(
        self,
        identity: Identity,
        machine: Machine,
        records: &[u8],
        at: WriteTime,
    ) -> Change<ShardLocal> {
        let row = groups::Row {
            table_id: identity.table.0,
            first_token: machine.first.0,
            last_token: identity.last.0,
            member_id: identity.member.get().cast_signed(),
            last_write_time: machine.last_time.0,
        };
        let mut row = groups::extended::Row::from(row);
        row.transactions = (!records.is_empty()).then(|| records.to_vec());
        groups::extended::upsert(key!(groups, self), &row, at)
    }

    pub(crate) fn last_time(self, time: WriteTime, at: WriteTime) -> Change<ShardLocal> {
        groups::set_last_write_time(key!(groups, self), time.0, at)
    }

    pub(crate) fn hard_state(self, state: HardState, at: WriteTime) -> Change<ShardLocal> {
        let term = log::set_vote_term(key!(log, self), state.term.cast_signed(), at);
        self.vote(state.vote, at)
            .and(term)
            .and(self.commit(state.commit, at))
    }

    pub(crate) fn vote(self, vote: Option<MemberId>, at: WriteTime) -> Change<ShardLocal> {
        match vote {
            Some(vote) => log::set_vote(key!(log, self), uuid_of(vote), at),
            None => log::clear_vote(key!(log, self), at),
        }
    }

    pub(crate) fn commit(self, index: u64, at: WriteTime) -> Change<ShardLocal> {
        log::set_commit_idx(key!(log, self), index.cast_signed(), at)
    }

    pub(crate) fn entry(self, entry: &LogEntry, at: WriteTime) -> Change<ShardLocal> {
        let row = log::Row {
            index: entry.index.cast_signed(),
            data: entry.payload.encode(),
            term: entry.term.cast_signed(),
        };
        log::upsert(key!(log, self), &row, at)
    }

    pub(crate) fn log_partition(self) -> LogPartition {
        match log::TABLE.key(key!(log, self)) {
            Ok(key) => LogPartition(key),
            Err(error) => unreachable!("the ID of a Raft group does not fit its table: {error}"),
        }
    }

    /// Deletes the entries from an index on.
    pub(crate) fn truncate(self, from: u64, at: WriteTime) -> Change<ShardLocal> {
        log::delete_range(key!(log, self), at_index(from).., at)
    }

    /// Replaces the snapshot, and deletes the entries that it covers. `before` is earlier than `at`.
    pub(crate) fn snapshot(
        self,
        snapshot: &Snapshot,
        (before, at): (WriteTime, WriteTime),
    ) -> Change<ShardLocal> {
        let snapshot_id = Uuid::from_u64_pair(snapshot.term, snapshot.index);
        let row = snapshots::Row {
            idx: snapshot.index.cast_signed(),
            snapshot_id,
            term: snapshot.term.cast_signed(),
        };
        let mut rows = snapshots::upsert(key!(snapshots, self), &row, at);
        rows.add(log::set_snapshot_id(key!(log, self), snapshot_id, at));
        rows.add(log::delete_range(
            key!(log, self),
            ..=at_index(snapshot.index),
            at,
        ));
        rows.add(config::delete_partition(key!(config, self), before));
        let members = &snapshot.members;
        for (set, disposition, can_vote) in [
            (&members.voters, Disposition::Current, true),
            (&members.learners, Disposition::Current, false),
            (&members.outgoing, Disposition::Previous, true),
            (&members.next_learners, Disposition::Previous, false),
        ] {
            for member in set {
                let row = config::Row {
                    disposition,
                    server_id: uuid_of(*member),
                    can_vote,
                };
                rows.add(config::upsert(key!(config, self), &row, at));
            }
        }
        rows
    }

    pub(crate) fn erase(self, at: WriteTime) -> Change<ShardLocal> {
        groups::delete_partition(key!(groups, self), at)
            .and(log::delete_partition(key!(log, self), at))
            .and(snapshots::delete_partition(key!(snapshots, self), at))
            .and(config::delete_partition(key!(config, self), at))
    }

    fn members(self, tables: &SystemTableCache) -> Result<Members, LoadError> {
        let mut members = Members::default();
        for row in config::read(tables, key!(config, self))? {
            let set = match row.disposition {
                Disposition::Current if row.can_vote => &mut members.voters,
                Disposition::Current => &mut members.learners,
                Disposition::Previous if row.can_vote => &mut members.outgoing,
                Disposition::Previous => &mut members.next_learners,
            };
            set.insert(member_of(row.server_id)?);
        }
        Ok(members)
    }

    fn load(
        self,
        tables: &SystemTableCache,
        row: &groups::extended::Row,
    ) -> Result<Stored, LoadError> {
        let mut state = GroupState::joining();
        if let Some(snapshot) = snapshots::read(tables, key!(snapshots, self))? {
            let machine = Machine {
                first: Token(row.first_token),
                last_time: WriteTime(row.last_write_time),
            };
            (state.applied, state.members) = (snapshot.idx.cast_unsigned(), self.members(tables)?);
            state.snapshot = Snapshot {
                index: state.applied,
                term: snapshot.term.cast_unsigned(),
                members: state.members.clone(),
                data: machine.join(row.transactions.as_deref().unwrap_or_default()),
            };
        }
        if let Some((statics, rows)) = log::read(tables, key!(log, self))? {
            // A member that has heard from nobody has stored no term.
            state.hard_state = HardState {
                term: statics.vote_term.map_or(0, i64::cast_unsigned),
                vote: statics.vote.map(member_of).transpose()?,
                commit: statics.commit_idx.map_or(0, i64::cast_unsigned),
            };
            for row in rows {
                state.entries.push(LogEntry {
                    index: row.index.cast_unsigned(),
                    term: row.term.cast_unsigned(),
                    payload: Payload::decode(Bytes::from(row.data))?,
                });
            }
        }
        let identity = Identity {
            table: TableId(row.table_id),
            last: Token(row.last_token),
            member: MemberId::new(row.member_id.cast_unsigned()).ok_or(LoadError::Member)?,
        };
        Ok(Stored {
            identity,
            state,
            last_time: WriteTime(row.last_write_time),
        })
    }
}

/// Groups, each under the number of the shard that has stored it. One that is damaged keeps no other from starting.
pub(crate) type Found = BTreeMap<(ShardId, GroupId), Result<Stored, LoadError>>;

fn load(tables: &SystemTableCache) -> Result<Found, TableError> {
    let loaded = groups::extended::scan(tables)?
        .into_iter()
        .filter_map(|(key, row)| {
            let shard = ShardId(key.shard.try_into().ok()?);
            let group = GroupId(key.group_id.as_u128());
            Some((
                (shard, group),
                GroupRows::new(shard, group).load(tables, &row),
            ))
        });
    Ok(loaded.collect())
}

/// The groups that a shard has stored. The last one also finds those of the shards that the node no longer has.
pub(crate) async fn read(replica: &Replica) -> Result<Found, LoadError> {
    let ShardId(shard) = replica.shard();
    let last_token = |shard| Partitioner::last_token_of(ShardId(shard));
    let own = Partitions::Range {
        start: shard.checked_sub(1).map_or(Bound::Unbounded, |before| {
            Bound::Excluded(last_token(before))
        }),
        end: if shard + 1 == replica.state().local.shards {
            Bound::Unbounded
        } else {
            Bound::Included(last_token(shard))
        },
    };
    read_partitions(replica, &own).await
}

/// One group that a shard has stored, or why it cannot be read.
pub(crate) async fn read_one(replica: &Replica, id: GroupId) -> Result<Stored, String> {
    let rows = GroupRows::new(replica.shard(), id);
    // All four tables have the same partition key.
    let key = groups::TABLE.key(key!(groups, rows));
    let key = key.map_err(|error| error.to_string())?;
    let found = read_partitions(replica, &Partitions::Keys(vec![key])).await;
    let mut found = found.map_err(|error| error.to_string())?;
    match found.remove(&(replica.shard(), id)) {
        Some(stored) => stored.map_err(|error| error.to_string()),
        None => Err("its Raft state is missing".to_owned()),
    }
}

async fn read_partitions(replica: &Replica, own: &Partitions) -> Result<Found, LoadError> {
    const ROWS_PER_PAGE: u64 = 256;
    let mut tables = SystemTableCache::default();
    for table in [
        groups::TABLE.schema(),
        log::TABLE.schema(),
        snapshots::TABLE.schema(),
        config::TABLE.schema(),
    ] {
        let mut command = ReadCommand::all_of(table, own.clone(), Seconds(0));
        command.page.rows = ROWS_PER_PAGE;
        let read = |command| async move {
            loop {
                match replica
                    .read(table, &command, replica.state().tablets.moves())
                    .await
                {
                    Err(FetchError::Moved) => {}
                    read => return read.map(|read| ReadPage::of(read.result, LogPosition::NONE)),
                }
            }
        };
        SystemTablePager::new(command, read)
            .load_all(&mut tables)
            .await?;
        if !tables.has_rows(groups::TABLE.id()) {
            break;
        }
    }
    // A row that has lost its member ID then fails alone.
    tables.fill_lost_cells(groups::TABLE.schema());
    Ok(load(&tables)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(0x1000_8000_0000_0000_0007);

    fn member(id: u64) -> MemberId {
        MemberId::new(id).unwrap()
    }

    fn entry(index: u64, term: u64) -> LogEntry {
        let payload = Payload::Command(Bytes::from(format!("{index} of {term}")));
        LogEntry {
            index,
            term,
            payload,
        }
    }

    #[derive(Default)]
    struct Disk {
        tables: SystemTableCache,
        time: i64,
    }

    impl Disk {
        fn write(&mut self, rows: impl FnOnce(WriteTime) -> Change<ShardLocal>) {
            self.time += 2;
            for mutation in rows(WriteTime(self.time)).into_mutations().unwrap() {
                self.tables.apply(&mutation);
            }
        }

        fn start(&mut self, shard: u32, id: u64) -> GroupRows {
            let rows = GroupRows::new(ShardId(shard), GROUP);
            let identity = Identity {
                table: TableId(Uuid::nil()),
                last: Token(9),
                member: member(id),
            };
            self.write(|at| rows.identity(identity, Machine::new(Token(-9)), b"records", at));
            rows
        }

        fn load(&self, shard: u32) -> Option<Stored> {
            load(&self.tables)
                .unwrap()
                .remove(&(ShardId(shard), GROUP))
                .map(Result::unwrap)
        }
    }

    #[test]
    fn term_vote_commit_log_and_snapshot_come_back() {
        let mut disk = Disk::default();
        let rows = disk.start(1, 2);
        assert_eq!(disk.load(1).unwrap().state, GroupState::joining());

        let hard_state = HardState {
            term: 3,
            vote: Some(member(1 << 40)),
            commit: 3,
        };
        disk.write(|at| rows.hard_state(hard_state, at));
        for index in 2..=6 {
            disk.write(|at| rows.entry(&entry(index, 2), at));
        }
        disk.write(|at| rows.truncate(5, at));
        disk.write(|at| rows.entry(&entry(5, 3), at));
        let mut snapshot = Snapshot {
            index: 2,
            term: 2,
            members: Members::of_voters([1, 2, 9].map(member)),
            data: Machine::new(Token(-9)).join(b"records"),
        };
        disk.write(|at| rows.snapshot(&snapshot, (at.previous(), at)));
        snapshot.index = 3;
        snapshot.members = Members {
            outgoing: [1, 2, 3].map(member).into(),
            learners: [member(5)].into(),
            ..Members::of_voters([1, 2, 4].map(member))
        };
        disk.write(|at| rows.snapshot(&snapshot, (at.previous(), at)));

        let expected = GroupState {
            hard_state,
            entries: vec![entry(4, 2), entry(5, 3)],
            applied: 3,
            members: snapshot.members.clone(),
            snapshot,
        };
        assert_eq!(disk.load(1).unwrap().state, expected);

        disk.write(|at| {
            rows.hard_state(
                HardState {
                    term: 4,
                    vote: None,
                    commit: 4,
                },
                at,
            )
        });
        assert_eq!(disk.load(1).unwrap().state.hard_state.vote, None);
    }

    #[test]
    fn a_log_partition_writes_the_rows_of_the_typed_writer() {
        let (rows, at) = (GroupRows::new(ShardId(3), GROUP), WriteTime(1 << 50));
        let long = Payload::Command(Bytes::from(vec![7; 70_000]));
        for payload in [Payload::Empty, entry(1, 1).payload, long] {
            let entry = LogEntry {
                index: 1 << 40,
                term: 300,
                payload,
            };
            let typed = rows.entry(&entry, at).into_mutations().unwrap();
            assert_eq!(typed, [rows.log_partition().entry(&entry, at)]);
        }
    }

    #[test]
    fn one_group_on_two_shards_has_two_states() {
        let mut disk = Disk::default();
        let (first, second) = (disk.start(0, 1), disk.start(1, 2));
        disk.write(|at| first.entry(&entry(1, 1), at));
        disk.write(|at| second.entry(&entry(1, 7), at));
        assert_eq!(disk.load(0).unwrap().state.entries, [entry(1, 1)]);

        disk.write(|at| first.erase(at));
        assert_eq!(disk.load(0), None);
        let kept = disk.load(1).unwrap();
        assert_eq!(
            (kept.identity.member, kept.state.entries),
            (member(2), vec![entry(1, 7)])
        );

        disk.start(0, 3);
        assert_eq!(disk.load(0).unwrap().state, GroupState::joining());
    }
}
