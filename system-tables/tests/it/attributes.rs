//! What `@writable` and `@companion` make of the node's tables.

use cql_schema::SystemWrites;
use system_tables::catalog;
use system_tables::system::paxos;

#[test]
fn superusers_write_only_to_these_tables() {
    let taking = |writes| {
        let tables = catalog::tables().iter().map(|table| table.schema());
        let tables = tables.filter(|table| table.system_writes == Some(writes));
        let mut names =
            Vec::from_iter(tables.map(|table| format!("{}.{}", table.keyspace, table.name)));
        names.sort();
        names
    };
    assert_eq!(
        taking(SystemWrites::Stored),
        [
            "system.discovery",
            "system.group0_history",
            "system.scylla_local",
            "system.topology",
            "system_auth.cidr_groups",
            "system_auth.cidr_permissions",
            "system_auth.network_permissions",
            "system_auth.role_attributes",
            "system_auth.role_members",
            "system_auth.role_permissions",
            "system_auth.roles",
            "system_distributed.service_levels",
        ]
    );
    assert_eq!(taking(SystemWrites::Updates), ["system.config"]);
}

#[test]
fn no_keyspace_has_the_paxos_state() {
    for keyspace in catalog::keyspaces() {
        let mut tables = keyspace.tables.values();
        assert!(tables.all(|table| table.id != paxos::TABLE.id()));
    }
}
