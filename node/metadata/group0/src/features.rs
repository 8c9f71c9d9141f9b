//! Cluster features: nothing new is written or asked for before all nodes support it, and a node that lacks an enabled
//! feature stops. Pure.
//!
//! The features of this release take two steps. First [`ClusterFeature::FINALIZED`] is enabled, once every member has confirmed
//! that it runs this release. Each node then raises its data format, and only afterwards lists the new features in its row of the
//! topology. The leader enables them when all rows do. So a leader of the previous release, which goes by the rows alone, never
//! ends the way back, and no node receives a new format that its directories do not admit to.

use std::collections::BTreeSet;

use cql_schema::SchemaError;
use cql_types::TableId;
use node_auth::AccessVersion;
use node_cluster::{ClusterFeature, ClusterState, SystemTableCache, topology_key};
use system_tables::{Group0Rows, TableError, system, system_auth};

use crate::error::{FatalError, Group0Error};
use crate::versions::Versions;

/// The feature that a replicated table came with; `None` for those that every version has.
pub(crate) fn of_table(table: TableId) -> Option<ClusterFeature> {
    let tables = [
        (
            system::messina_types::TABLE.id(),
            ClusterFeature::AddedFields,
        ),
        (
            system::messina_load_profiles::TABLE.id(),
            ClusterFeature::TabletLoad,
        ),
        (
            system::messina_indexes::TABLE.id(),
            ClusterFeature::IndexesAndViews,
        ),
        (
            system::messina_views::TABLE.id(),
            ClusterFeature::IndexesAndViews,
        ),
        (
            system::messina_view_builds::TABLE.id(),
            ClusterFeature::IndexesAndViews,
        ),
        (
            system::messina_cdc_logs::TABLE.id(),
            ClusterFeature::ChangeDataCapture,
        ),
        (
            system::messina_healing::TABLE.id(),
            ClusterFeature::SelfHealing,
        ),
        (
            system::messina_purge_holds::TABLE.id(),
            ClusterFeature::SelfHealing,
        ),
        (
            system::messina_incomplete_ranges::TABLE.id(),
            ClusterFeature::IncompleteRanges,
        ),
        (
            system::messina_restores::TABLE.id(),
            ClusterFeature::RestoreRecords,
        ),
        (
            system::messina_role_ids::TABLE.id(),
            ClusterFeature::RoleIds,
        ),
        (
            system::messina_former_tables::TABLE.id(),
            ClusterFeature::Renames,
        ),
        (
            system::messina_standby_tables::TABLE.id(),
            ClusterFeature::StandbyTables,
        ),
        (
            system::messina_aggregates::TABLE.id(),
            ClusterFeature::UserFunctions,
        ),
        (
            system::messina_constraints::TABLE.id(),
            ClusterFeature::Constraints,
        ),
        (
            system::messina_ttl_columns::TABLE.id(),
            ClusterFeature::RowExpiry,
        ),
        (
            system::messina_keyspace_annotations::TABLE.id(),
            ClusterFeature::Annotations,
        ),
        (
            system::messina_table_annotations::TABLE.id(),
            ClusterFeature::Annotations,
        ),
    ];
    let version_1 = AccessVersion::One
        .tables()
        .map(|id| (id, ClusterFeature::RolesVersion1));
    let backups = [
        system::messina_backup_schedule::TABLE.id(),
        system::messina_backup_outcomes::TABLE.id(),
        system::messina_backup_imports::TABLE.id(),
    ];
    let backups = backups.map(|id| (id, ClusterFeature::BackupSchedule));
    // Two of these are also tables of version 1, which are older, so they come first.
    let network = [
        system::network_permissions::TABLE.id(),
        system::cidr_permissions::TABLE.id(),
        system_auth::network_permissions::TABLE.id(),
        system_auth::cidr_permissions::TABLE.id(),
        system_auth::cidr_groups::TABLE.id(),
    ];
    let network = network.map(|id| (id, ClusterFeature::NetworkPermissions));
    let mut tables = tables
        .into_iter()
        .chain(network)
        .chain(version_1)
        .chain(backups);
    tables.find_map(|(id, feature)| (id == table).then_some(feature))
}

/// The features that are enabled in these tables.
pub(crate) fn enabled(system_cache: &SystemTableCache) -> Result<BTreeSet<String>, TableError> {
    let statics = system::topology::read_static(system_cache, &topology_key())?;
    Ok(statics.map(|row| row.enabled_features).unwrap_or_default())
}

/// Rejects a change that needs a feature that is not enabled. The error is final: a retry cannot help before an upgrade.
pub(crate) fn require(feature: ClusterFeature, state: &ClusterState) -> Result<(), Group0Error> {
    if state.feature_enabled(feature) {
        return Ok(());
    }
    if feature.is_new() && !state.feature_enabled(ClusterFeature::FINALIZED) {
        return Err(SchemaError::invalid(feature.not_enabled()).into());
    }
    let nodes = state.topology.present();
    let old = nodes.filter(|(_, node)| !node.supports(feature));
    let old: Vec<String> = old
        .map(|(host, node)| match node.addresses {
            Some(addresses) => addresses.internal.to_string(),
            None => host.to_string(),
        })
        .collect();
    let remedy = if old.is_empty() {
        "all nodes support it, so try again in a moment".to_owned()
    } else {
        format!("upgrade {} first", old.join(", "))
    };
    Err(Group0Error::Schema(SchemaError::invalid(format!(
        "the cluster has not enabled the feature {feature}; {remedy}"
    ))))
}

/// Rejects rows of a table that some node may not know.
pub(crate) fn require_tables(rows: &Group0Rows, state: &ClusterState) -> Result<(), Group0Error> {
    // The command that founds a cluster enables the features of its one node.
    if state.topology.nodes.is_empty() {
        return Ok(());
    }
    let mutations = rows.mutations().iter();
    let mut features = mutations.filter_map(|mutation| of_table(mutation.table));
    features.try_for_each(|feature| require(feature, state))
}

/// Checks that this version supports all features that the cluster has enabled.
pub(crate) fn check_supported(
    enabled: &BTreeSet<String>,
    versions: &Versions,
) -> Result<(), FatalError> {
    let unknown = enabled
        .iter()
        .filter(|name| !versions.features.contains(&name.as_str()));
    let unknown = Vec::from_iter(unknown.cloned());
    if unknown.is_empty() {
        Ok(())
    } else {
        Err(FatalError::UnsupportedFeatures(unknown))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use node_cluster::group0_tables;

    use super::*;

    /// Whoever changes this list must gate the change by a feature: see "Change what a node stores or sends" in CONTRIBUTING.md.
    #[test]
    fn replicated_tables_change_only_with_a_feature() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
        let mut mint = goldenfile::Mint::new(folder);
        let mut list = mint.new_goldenfile("replicated_tables").unwrap();
        writeln!(
            list,
            "# A new table or column needs a cluster feature, or a rolling upgrade breaks: see CONTRIBUTING.md."
        )
        .unwrap();
        for table in group0_tables() {
            let schema = table.schema();
            let columns = schema.statics().iter().chain(schema.regulars());
            let names: Vec<&str> = columns.map(|column| &*column.name).collect();
            let feature = of_table(table.id()).map_or("every version", ClusterFeature::name);
            let (keyspace, name) = (&schema.keyspace, &schema.name);
            writeln!(list, "{keyspace}.{name} ({feature}): {}", names.join(" ")).unwrap();
        }
    }
}
