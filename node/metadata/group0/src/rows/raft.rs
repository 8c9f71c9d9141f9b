//! The Raft log, hard state and configuration of group 0, as rows of the local store.
//!
//! `commit_idx` is written in the frame that applies a command: it is the index up to which the tables are changed, and the
//! members are written with it. The cache has an entry's index and term only; its bytes are read at a start, if it was not
//! applied. Raft's commit index is `committed_idx`, written with term and vote in every frame that has entries.
//!
//! A member is stored as a host id. Only the first half of that names the member, so one whose node nobody knows yet
//! can be stored, too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use cql_mutation::{Partitions, ReadCommand, Slices};
use cql_types::{HostId, Seconds, Uuid, WriteTime};
use node_cluster::SystemTableCache;
use node_local::LocalFrame;
use node_raft::{
    GroupId, GroupState, HardState, LogEntry, MemberId, Members, Payload, Snapshot, Write,
};
use node_topology::member_id;
use system_tables::types::Disposition;
use system_tables::{Change, Local, TableError, system};

use crate::error::StartError;

/// The first byte of a stored entry.
const EMPTY: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERS: u8 = 2;

/// The nodes of members.
pub(crate) type Hosts = BTreeMap<MemberId, HostId>;

fn host_of(member: MemberId, hosts: &Hosts) -> Uuid {
    let known = hosts.get(&member).map(|host| host.0);
    known.unwrap_or_else(|| Uuid::from_u64_pair(member.get(), 0))
}

fn group_key(group: GroupId) -> system::raft::Key {
    system::raft::Key {
        group_id: Uuid::from_u128(group.0),
    }
}

fn signed(number: u64) -> i64 {
    number.cast_signed()
}

fn unsigned(number: i64) -> u64 {
    number.cast_unsigned()
}

/// Adds what a write of the driver asks to persist. `last` is the last entry that was persisted before.
pub(crate) fn add_write(
    frame: &mut LocalFrame,
    write: &Write,
    hosts: &Hosts,
    last: u64,
    at: WriteTime,
) -> Result<(), TableError> {
    let key = group_key(write.group);
    if let Some(snapshot) = &write.snapshot {
        let place = (snapshot.index, snapshot.term);
        let rows = snapshot_rows(write.group, place, u64::MAX >> 1, at.previous());
        frame.write(rows)?;
    }
    if let Some(hard_state) = &write.hard_state {
        frame.write(hard_state_rows(write.group, hosts, hard_state, at))?;
    }
    for entry in &write.entries {
        let row = system::raft::Row {
            index: signed(entry.index),
            data: payload_bytes(&entry.payload),
            term: signed(entry.term),
        };
        let cached = system::raft::set_term(&key, &row.clustering(), row.term, at);
        frame.write_uncached(system::raft::upsert(&key, &row, at), cached)?;
    }
    // They take the place of all that another leader has put there, and may be fewer.
    if let Some(newest) = write.entries.last()
        && newest.index < last
    {
        let [first, end] = [newest.index, last].map(|index| system::raft::Clustering {
            index: signed(index),
        });
        let range = (Bound::Excluded(first), Bound::Included(end));
        frame.write(system::raft::delete_range(&key, range, at))?;
    }
    Ok(())
}

fn payload_bytes(payload: &Payload) -> Vec<u8> {
    match payload {
        Payload::Empty => vec![EMPTY],
        Payload::Command(command) => {
            let mut out = Vec::with_capacity(command.len() + 1);
            out.push(COMMAND);
            out.extend_from_slice(command);
            out
        }
        Payload::Members(_) => {
            let mut out = vec![MEMBERS];
            out.extend(payload.encode());
            out
        }
    }
}

/// The bytes of an entry in the log.
pub(crate) fn entry_bytes(entry: &LogEntry) -> usize {
    match &entry.payload {
        Payload::Command(command) => command.len(),
        Payload::Empty | Payload::Members(_) => 0,
    }
}

/// The rows of a snapshot, and the end of the log up to `end`.
pub(crate) fn snapshot_rows(
    group: GroupId,
    (index, term): (u64, u64),
    end: u64,
    at: WriteTime,
) -> Change<Local> {
    let key = group_key(group);
    let group_id = key.group_id;
    let snapshot_id = Uuid::from_u128(group.0 ^ u128::from(index));
    let row = system::raft_snapshots::Row {
        idx: signed(index),
        snapshot_id,
        term: signed(term),
    };
    let mut change =
        system::raft_snapshots::upsert(&system::raft_snapshots::Key { group_id }, &row, at);
    change.add(system::raft::set_snapshot_id(&key, snapshot_id, at));
    let end = system::raft::Clustering { index: signed(end) };
    change.add(system::raft::delete_range(&key, ..=end, at));
    change
}

fn config_key(group: GroupId) -> system::raft_snapshot_config::Key {
    system::raft_snapshot_config::Key {
        group_id: group_key(group).group_id,
    }
}

fn config_rows(members: &Members, hosts: &Hosts) -> BTreeSet<system::raft_snapshot_config::Row> {
    let sets = [
        (Disposition::Current, true, &members.voters),
        (Disposition::Current, false, &members.learners),
        // They vote until the change in flight is over.
        (Disposition::Current, false, &members.next_learners),
        (Disposition::Previous, true, &members.outgoing),
    ];
    let rows = sets.into_iter().flat_map(|(disposition, can_vote, set)| {
        set.iter()
            .map(move |member| system::raft_snapshot_config::Row {
                disposition,
                server_id: host_of(*member, hosts),
                can_vote,
            })
    });
    rows.collect()
}

/// The rows of the members, in the place of those that were there.
pub(crate) fn member_rows(
    group: GroupId,
    members: &Members,
    hosts: &Hosts,
    at: WriteTime,
) -> Change<Local> {
    use system::raft_snapshot_config as config;
    let (key, rows) = (config_key(group), config_rows(members, hosts));
    let upserts = rows.iter().map(|row| config::upsert(&key, row, at));
    let deletion = config::delete_partition(&key, at.previous());
    std::iter::once(deletion).chain(upserts).collect()
}

/// As [`member_rows`], but it writes only the rows that differ from those in `system_cache`.
pub(crate) fn changed_member_rows(
    system_cache: &SystemTableCache,
    group: GroupId,
    members: &Members,
    hosts: &Hosts,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    use system::raft_snapshot_config as config;
    let (key, wanted) = (config_key(group), config_rows(members, hosts));
    let stored = BTreeSet::from_iter(config::read(system_cache, &key)?);
    // A member whose vote changes keeps its place, so its new row must be later than the deletion.
    let deletions = stored
        .difference(&wanted)
        .map(|row| config::delete_row(&key, &row.clustering(), at.previous()));
    let upserts = wanted
        .difference(&stored)
        .map(|row| config::upsert(&key, row, at));
    Ok(deletions.chain(upserts).collect())
}

/// Reads what [`member_rows`] has written, and the nodes.
fn read_members(
    system_cache: &SystemTableCache,
    group: GroupId,
) -> Result<(Members, Hosts), TableError> {
    let rows = system::raft_snapshot_config::read(system_cache, &config_key(group))?;
    let mut hosts = Hosts::new();
    let mut set = |disposition: Disposition, can_vote: bool| -> BTreeSet<MemberId> {
        let rows = rows.iter();
        let rows = rows.filter(|row| (row.disposition, row.can_vote) == (disposition, can_vote));
        let members = rows.filter_map(|row| {
            let host = HostId(row.server_id);
            let member = member_id(host)?;
            hosts.insert(member, host);
            Some(member)
        });
        members.collect()
    };
    let (voters, others) = (
        set(Disposition::Current, true),
        set(Disposition::Current, false),
    );
    let outgoing = set(Disposition::Previous, true);
    let (next_learners, learners) = others
        .into_iter()
        .partition(|member| outgoing.contains(member));
    let members = Members {
        voters,
        learners,
        outgoing,
        next_learners,
    };
    Ok((members, hosts))
}

/// The rows of term, vote and commit index.
pub(crate) fn hard_state_rows(
    group: GroupId,
    hosts: &Hosts,
    hard_state: &HardState,
    at: WriteTime,
) -> Change<Local> {
    let key = group_key(group);
    let mut change = system::raft::set_vote_term(&key, signed(hard_state.term), at);
    let commit = signed(hard_state.commit);
    change.add(system::raft::set_committed_idx(&key, commit, at));
    change.add(match hard_state.vote {
        Some(member) => system::raft::set_vote(&key, host_of(member, hosts), at),
        None => system::raft::clear_vote(&key, at),
    });
    change
}

/// Notes that the tables have everything up to an index.
pub(crate) fn applied_rows(group: GroupId, index: u64, at: WriteTime) -> Change<Local> {
    system::raft::set_commit_idx(&group_key(group), signed(index), at)
}

/// The rows of a group with an empty log, in the place of all those of `old`.
pub(crate) fn replaced_group_rows(
    old: GroupId,
    new: GroupId,
    state: &GroupState,
    hosts: &Hosts,
    at: WriteTime,
) -> Change<Local> {
    use system::{raft_snapshot_config as config, raft_snapshots as snapshots};
    let (group_id, index) = (group_key(old).group_id, state.applied);
    system::raft::delete_partition(&group_key(old), at)
        .and(snapshots::delete_partition(
            &snapshots::Key { group_id },
            at,
        ))
        .and(config::delete_partition(&config::Key { group_id }, at))
        .and(snapshot_rows(new, (index, state.snapshot.term), index, at))
        .and(member_rows(new, &state.members, hosts, at))
        .and(hard_state_rows(new, hosts, &state.hard_state, at))
        .and(applied_rows(new, index, at))
}

/// Index and term of the stored entries that are known to be committed, and of the snapshot: what all members must agree on.
///
/// # Errors
/// The local tables are damaged.
pub fn committed_terms(system_cache: &SystemTableCache) -> Result<Vec<(i64, i64)>, TableError> {
    let mut terms = Vec::new();
    for (key, snapshot) in system::raft_snapshots::scan(system_cache)? {
        terms.push((snapshot.idx, snapshot.term));
        let key = system::raft::Key {
            group_id: key.group_id,
        };
        let Some(statics) = system::raft::read_static(system_cache, &key)? else {
            continue;
        };
        let commit = statics.commit_idx.max(statics.committed_idx).unwrap_or(0);
        let places = (snapshot.idx + 1..=commit).map(|index| system::raft::Clustering { index });
        for place in places {
            // A row cannot be read without its data, which no cache has.
            let data = system::raft::set_data(&key, &place, &[], WriteTime(i64::MAX));
            let system_cache = system_cache.with(&data.into_mutations()?);
            let row = system::raft::read_row(&system_cache, &key, &place)?;
            terms.extend(row.map(|row| (row.index, row.term)));
        }
    }
    Ok(terms)
}

/// A group as it is stored.
#[derive(Debug)]
pub(crate) struct StoredGroup {
    group: GroupId,
    hard_state: HardState,
    /// Index and term.
    snapshot: (u64, u64),
    applied: u64,
    members: Members,
    /// The nodes of the members.
    pub(crate) hosts: Hosts,
}

impl StoredGroup {
    /// Finds a group; `None` if there is no such group.
    pub(crate) fn find(
        system_cache: &SystemTableCache,
        group: GroupId,
    ) -> Result<Option<Self>, TableError> {
        let key = group_key(group);
        let snapshots = system::raft_snapshots::Key {
            group_id: key.group_id,
        };
        let snapshot = system::raft_snapshots::read(system_cache, &snapshots)?;
        let statics = system::raft::read_static(system_cache, &key)?;
        let (Some(snapshot), Some(statics)) = (snapshot, statics) else {
            return Ok(None);
        };
        let Some(applied) = statics.commit_idx.map(unsigned) else {
            return Ok(None);
        };
        let (members, hosts) = read_members(system_cache, group)?;
        Ok(Some(Self {
            group,
            hard_state: HardState {
                term: statics.vote_term.map_or(0, unsigned),
                vote: statics.vote.and_then(|host| member_id(HostId(host))),
                commit: statics.committed_idx.map_or(0, unsigned).max(applied),
            },
            snapshot: (unsigned(snapshot.idx), unsigned(snapshot.term)),
            applied,
            members,
            hosts,
        }))
    }

    /// The read of the last entry that was applied and of those behind it, which were not.
    pub(crate) fn read_end(&self) -> Result<ReadCommand, TableError> {
        let table = &system::raft::TABLE;
        let applied = system::raft::Clustering {
            index: signed(self.applied),
        };
        let partitions = Partitions::Keys(vec![table.key(&group_key(self.group))?]);
        Ok(ReadCommand {
            slices: Slices::new(vec![table.slice(&(applied..))?]),
            ..ReadCommand::all_of(table.schema(), partitions, Seconds(0))
        })
    }

    /// The state that the group goes on from.
    ///
    /// What was applied is in the tables, so the log begins behind that: members that lag further get a snapshot.
    /// `end` holds the answer to [`StoredGroup::read_end`].
    pub(crate) fn state(self, end: &SystemTableCache) -> Result<GroupState, StartError> {
        let rows = system::raft::read(end, &group_key(self.group))?;
        let rows = rows.into_iter().flat_map(|(_, rows)| rows);
        let mut entries: Vec<LogEntry> = rows.map(read_entry).collect::<Result<_, _>>()?;
        let last = entries.iter().find(|entry| entry.index == self.applied);
        // The log may have been shortened up to the snapshot.
        let applied = Some(self.snapshot)
            .filter(|(index, _)| *index == self.applied)
            .or(last.map(|last| (last.index, last.term)));
        let Some((index, term)) = applied else {
            return Err(StartError::MissingEntry(self.applied));
        };
        entries.retain(|entry| entry.index > index);
        let commit = self.hard_state.commit.max(implied_commit(&entries, term));
        Ok(GroupState {
            hard_state: HardState {
                commit,
                ..self.hard_state
            },
            snapshot: Snapshot {
                index,
                term,
                members: self.members.clone(),
                data: Bytes::new(),
            },
            entries,
            applied: index,
            members: self.members,
        })
    }
}

/// The commit index that the entries behind one of `term` prove, for directories that have no `committed_idx`: a leader
/// appends a change of members only when the one before is committed.
fn implied_commit(entries: &[LogEntry], term: u64) -> u64 {
    // What a snapshot has overtaken is dropped at the start.
    if entries.first().is_some_and(|first| first.term < term) {
        return 0;
    }
    let entries = entries.iter().rev();
    let mut changes = entries.filter(|entry| matches!(entry.payload, Payload::Members(_)));
    changes.nth(1).map_or(0, |entry| entry.index)
}

fn read_entry(row: system::raft::Row) -> Result<LogEntry, StartError> {
    // Taken for an empty one it would be skipped, and this node would go another way than the others.
    let unknown = || StartError::UnknownEntryType(row.index);
    let payload = match row.data.split_first() {
        Some((&COMMAND, command)) => Payload::Command(Bytes::copy_from_slice(command)),
        Some((&EMPTY, [])) => Payload::Empty,
        Some((&MEMBERS, change)) => {
            Payload::decode(Bytes::copy_from_slice(change)).map_err(|_| unknown())?
        }
        Some(_) | None => return Err(unknown()),
    };
    Ok(LogEntry {
        index: unsigned(row.index),
        term: unsigned(row.term),
        payload,
    })
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};
    use node_raft::MembersChange;

    use super::*;

    /// Members in any roles, a vote for anybody, and entries of all kinds.
    fn any_state(rng: &mut SeededRng) -> GroupState {
        let member = |rng: &mut SeededRng| MemberId::new(rng.next_u64() | 1).unwrap();
        let mut members = Members::default();
        members.voters.insert(member(rng));
        for _ in 0..rng.below(8) {
            let Members {
                voters,
                learners,
                outgoing,
                next_learners,
            } = &mut members;
            let roles = match rng.below(5) {
                0 => vec![voters],
                1 => vec![learners],
                2 => vec![outgoing],
                3 => vec![outgoing, voters],
                _ => vec![outgoing, next_learners],
            };
            let member = member(rng);
            roles.into_iter().for_each(|role| role.extend([member]));
        }
        let (applied, term) = (rng.below(1 << 40), rng.below(1 << 40));
        let votes = [None, members.voters.first().copied(), Some(member(rng))];
        let vote = votes[rng.index(votes.len())];
        let entries = (1..rng.below(6)).map(|ahead| {
            let bytes = Bytes::copy_from_slice(&rng.next_u64().to_be_bytes()[rng.index(9)..]);
            let payload = match rng.below(3) {
                0 => Payload::Empty,
                1 => Payload::Command(bytes),
                _ => Payload::Members(MembersChange {
                    context: bytes,
                    ..MembersChange::default()
                }),
            };
            LogEntry {
                index: applied + ahead,
                term: term + ahead / 2,
                payload,
            }
        });
        let entries: Vec<LogEntry> = entries.collect();
        let commit = applied + rng.below(entries.len() as u64 + 1);
        GroupState {
            hard_state: HardState {
                term: term + 3,
                vote,
                commit: commit.max(implied_commit(&entries, term)),
            },
            snapshot: Snapshot {
                index: applied,
                term,
                members: members.clone(),
                data: Bytes::new(),
            },
            entries,
            applied,
            members,
        }
    }

    #[test]
    fn any_group_comes_back_from_its_rows() {
        let (group, at) = (GroupId(7), WriteTime(10));
        for seed in 0..500 {
            let state = any_state(&mut SeededRng::new(seed));
            let known = *state.members.voters.first().unwrap();
            let host = HostId(Uuid::from_u64_pair(known.get(), 99));
            let hosts = Hosts::from([(known, host)]);
            let write = Write {
                group,
                number: 1,
                hard_state: Some(state.hard_state),
                entries: state.entries.clone(),
                snapshot: None,
                must_sync: true,
            };
            let Snapshot { index, term, .. } = state.snapshot;
            let mut frame = LocalFrame::on(&SystemTableCache::default());
            frame
                .write(snapshot_rows(group, (index, term), index, at))
                .unwrap();
            frame
                .write(member_rows(group, &state.members, &hosts, at))
                .unwrap();
            frame.write(applied_rows(group, index, at)).unwrap();
            add_write(&mut frame, &write, &hosts, index, WriteTime(11)).unwrap();

            let found = StoredGroup::find(frame.system_cache(), group)
                .unwrap()
                .unwrap();
            assert_eq!(found.hosts.get(&known), Some(&host), "seed {seed}");
            let stored = SystemTableCache::default().with(frame.mutations());
            assert_eq!(found.state(&stored).unwrap(), state, "seed {seed}");
        }
    }

    /// Changes the members in a frame, and returns how many rows that has written.
    fn change_members(frame: &mut LocalFrame, members: &Members, hosts: &Hosts, at: i64) -> usize {
        let (group, first) = (GroupId(7), frame.mutations().len());
        let rows = changed_member_rows(frame.system_cache(), group, members, hosts, WriteTime(at));
        frame.write(rows.unwrap()).unwrap();
        let (found, _) = read_members(frame.system_cache(), group).unwrap();
        assert_eq!(&found, members);
        let written = frame.mutations().iter().skip(first);
        written.map(|one| one.update.rows.len()).sum()
    }

    #[test]
    fn a_change_of_members_writes_only_the_rows_that_differ() {
        let member = |number: u64| MemberId::new(number).unwrap();
        let (mut members, mut hosts) = (Members::default(), Hosts::new());
        let frame = &mut LocalFrame::on(&SystemTableCache::default());
        members.voters.insert(member(1));
        members.learners.extend((2..=200).map(member));
        assert_eq!(change_members(frame, &members, &hosts, 10), 200);
        assert_eq!(change_members(frame, &members, &hosts, 11), 0);

        members.learners.insert(member(201));
        assert_eq!(change_members(frame, &members, &hosts, 12), 1);
        members.learners.remove(&member(201));
        members.voters.insert(member(201));
        assert_eq!(change_members(frame, &members, &hosts, 13), 1);

        // The row of a member whose node was unknown gets another key.
        let host = HostId(Uuid::from_u64_pair(201, 99));
        hosts.insert(member(201), host);
        assert_eq!(change_members(frame, &members, &hosts, 14), 2);
        let (_, found) = read_members(frame.system_cache(), GroupId(7)).unwrap();
        assert_eq!(found.get(&member(201)), Some(&host));

        members.voters.remove(&member(201));
        assert_eq!(change_members(frame, &members, &hosts, 15), 1);
    }

    #[test]
    fn a_log_without_a_commit_index_has_committed_all_changes_of_members_but_the_last() {
        let (group, at) = (GroupId(7), WriteTime(10));
        let change = || Payload::Members(MembersChange::default());
        let payloads = [change(), Payload::Empty, change(), Payload::Empty, change()];
        let entries = (2..).zip(payloads).map(|(index, payload)| LogEntry {
            index,
            term: 1,
            payload,
        });
        let write = Write {
            group,
            number: 1,
            hard_state: None,
            entries: entries.collect(),
            snapshot: None,
            must_sync: true,
        };
        let mut frame = LocalFrame::on(&SystemTableCache::default());
        frame.write(snapshot_rows(group, (1, 1), 1, at)).unwrap();
        frame.write(applied_rows(group, 1, at)).unwrap();
        add_write(&mut frame, &write, &Hosts::new(), 1, WriteTime(11)).unwrap();
        let stored = SystemTableCache::default().with(frame.mutations());
        let found = StoredGroup::find(frame.system_cache(), group)
            .unwrap()
            .unwrap();
        assert_eq!(found.state(&stored).unwrap().hard_state.commit, 4);
    }

    /// Another leader's entries take the place of those that were there, and of all behind them.
    #[test]
    fn a_log_that_went_another_way_is_cut() {
        let group = GroupId(7);
        let entry = |index, term| LogEntry {
            index,
            term,
            payload: Payload::Empty,
        };
        let write = |entries| Write {
            group,
            number: 1,
            hard_state: None,
            entries,
            snapshot: None,
            must_sync: true,
        };
        let mut frame = LocalFrame::on(&SystemTableCache::default());
        let at = WriteTime(10);
        frame.write(snapshot_rows(group, (1, 1), 1, at)).unwrap();
        frame.write(applied_rows(group, 1, at)).unwrap();
        let hosts = Hosts::new();
        let first = write(vec![entry(2, 1), entry(3, 1), entry(4, 1)]);
        add_write(&mut frame, &first, &hosts, 1, WriteTime(11)).unwrap();
        let second = write(vec![entry(2, 2)]);
        add_write(&mut frame, &second, &hosts, 4, WriteTime(12)).unwrap();
        let stored = SystemTableCache::default().with(frame.mutations());
        let found = StoredGroup::find(frame.system_cache(), group)
            .unwrap()
            .unwrap();
        assert_eq!(found.state(&stored).unwrap().entries, [entry(2, 2)]);
    }
}
