//! The columns of `system.tablets` that record the Raft groups of strongly consistent tablets.

use std::collections::BTreeMap;

use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use node_cluster::{RaftGroup, Tablet, TabletMap, TabletReplica};
use system_tables::system::tablets;
use system_tables::{Change, Group0};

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
    group_rows(table, last, &group, write_time(state_id))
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
    };
    group_rows(table, child.last_token, &group, write_time(state_id))
}
