//! The columns of `system.tablets` that record the Raft groups of strongly consistent tablets.

use std::collections::BTreeMap;

use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use node_cluster::{MERGE_TASK, Merged, RaftGroup, Tablet, TabletMap, TabletReplica};
use system_tables::system::tablets;
use system_tables::types::TabletTaskInfo;
use system_tables::{Change, Group0, Timestamp};

use super::tablets::{keys, rows_for_each, transition_id};
use crate::state_id::write_time;

pub(super) fn member_rows(
    table: TableId,
    last: Token,
    members: &BTreeMap<HostId, u64>,
    at: WriteTime,
) -> Change<Group0> {
    let (key, row) = keys(table, last);
    let members = members.iter().map(|(host, id)| (host.0, id.cast_signed()));
    tablets::set_raft_members(&key, &row, &members.collect(), at)
}

/// Forgets the members of all other replicas.
pub(super) fn kept_member_rows(
    table: TableId,
    tablet: &Tablet,
    kept: &[TabletReplica],
    at: WriteTime,
) -> Change<Group0> {
    let Some(group) = &tablet.raft_group else {
        return Change::new();
    };
    let members = kept
        .iter()
        .filter_map(|one| Some((one.host, group.member(one.host)?)));
    member_rows(table, tablet.last_token, &members.collect(), at)
}

fn group_rows(table: TableId, last: Token, group: &RaftGroup, at: WriteTime) -> Change<Group0> {
    let (key, row) = keys(table, last);
    let mut rows = tablets::set_raft_group_id(&key, &row, group.id, at).and(member_rows(
        table,
        last,
        &group.members,
        at,
    ));
    if let Some(founding) = group.founding {
        rows.add(tablets::set_raft_founders(
            &key,
            &row,
            founding.members.cast_signed(),
            at,
        ));
        rows.add(tablets::set_raft_first_token(
            &key,
            &row,
            founding.first.0,
            at,
        ));
    }
    if let Some(merged) = group.founding.and_then(|founding| founding.merged) {
        let (member, time) = (merged.first_member.cast_signed(), merged.last_time.0);
        rows.add(tablets::set_raft_first_founder(&key, &row, member, at));
        rows.add(tablets::set_raft_founding_time(&key, &row, time, at));
    }
    rows
}

/// Founds the group of the tablet of a map that ends at `last`, on replicas that have no data.
pub(super) fn founding_rows(
    table: TableId,
    map: &TabletMap,
    last: Token,
    replicas: &[TabletReplica],
    state_id: Uuid,
) -> Change<Group0> {
    let first = map.first_token(last);
    let hosts = replicas.iter().map(|replica| replica.host);
    let group = RaftGroup::founded(transition_id(state_id, table, last), first, hosts);
    let ((key, row), at) = (keys(table, last), write_time(state_id));
    let mut rows = group_rows(table, last, &group, at);
    // Only then: a node of an earlier release does not know these columns.
    let former = map.tablet(last).and_then(|one| one.raft_group.as_ref());
    if former.and_then(|former| former.founding?.merged).is_some() {
        rows.add(tablets::clear_raft_first_founder(&key, &row, at));
        rows.add(tablets::clear_raft_founding_time(&key, &row, at));
    }
    rows
}

/// Freezes the neighbours with these last tokens for one merge.
pub(super) fn freezing_rows(table: TableId, parts: &[Token], state_id: Uuid) -> Change<Group0> {
    let (mut rows, at) = (Change::new(), write_time(state_id));
    let task = TabletTaskInfo {
        request_type: Some(MERGE_TASK.to_owned()),
        tablet_task_id: parts
            .last()
            .map(|last| transition_id(state_id, table, *last)),
        request_time: Some(Timestamp::from(at)),
        sched_nr: None,
        sched_time: None,
        repair_hosts_filter: None,
        repair_dcs_filter: None,
    };
    for last in parts {
        let (key, row) = keys(table, *last);
        rows.add(tablets::set_migration_task_info(&key, &row, &task, at));
    }
    rows
}

pub(super) fn thawing_rows(table: TableId, last: Token, at: WriteTime) -> Change<Group0> {
    let (key, row) = keys(table, last);
    tablets::clear_migration_task_info(&key, &row, at)
}

/// Founds a group on the rows of a tablet that then begins at `first`: the last one of a merge, or one of a converted table.
pub(crate) fn merged_rows(
    table: TableId,
    (first, tablet): (Token, &Tablet),
    merged: Merged,
    state_id: Uuid,
) -> Change<Group0> {
    let (last, at) = (tablet.last_token, write_time(state_id));
    let hosts = tablet.replicas.iter().map(|replica| replica.host);
    let id = transition_id(state_id, table, last);
    let group = RaftGroup::founded_with(id, first, hosts, Some(merged));
    group_rows(table, last, &group, at).and(thawing_rows(table, last, at))
}

/// Founds the groups of a new table.
pub(crate) fn new_table_rows(table: TableId, map: &TabletMap, state_id: Uuid) -> Change<Group0> {
    rows_for_each(map.tablets(), &|tablet| {
        founding_rows(table, map, tablet.last_token, &tablet.replicas, state_id)
    })
}

/// Gives a tablet that is split off a group of its own, with the members of its parent.
pub(super) fn child_rows(table: TableId, child: &Tablet, state_id: Uuid) -> Change<Group0> {
    let Some(parent) = &child.raft_group else {
        return Change::new();
    };
    let id = transition_id(state_id, table, child.last_token);
    let group = RaftGroup {
        id,
        members: parent.members.clone(),
        founding: None,
        merge: None,
    };
    group_rows(table, child.last_token, &group, write_time(state_id))
}
