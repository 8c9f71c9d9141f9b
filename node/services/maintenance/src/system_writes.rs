//! Superusers' CQL writes to stored system tables.

use std::sync::Arc;

use cql_mutation::Mutation;
use node_cluster::ClusterState;
use node_config::Config;
use node_coordinator::{SystemWrite, WriteCause, WriteError};
use node_env::Published;
use node_group0::recovery::{MarkerWrite, RecoveryError, RecoveryStep};
use node_group0::{Group0Error, Group0Handle};
use node_roles::upgrade::check_logins;
use system_tables::{HomeKind, catalog, system};

/// The handles that writes to stored system tables use.
#[derive(Clone)]
pub struct SystemWriteContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The options that the node runs with.
    pub config: Published<Config>,
}

/// Begins the write, if it has such a table.
pub fn begin(node: &SystemWriteContext, mutations: &[Mutation]) -> Option<SystemWrite> {
    let home = mutations.iter().find_map(home_of)?;
    let (node, mutations) = (node.clone(), mutations.to_vec());
    Some(Box::pin(async move {
        if mutations.iter().any(|one| home_of(one) != Some(home)) {
            return Err(rejected(
                "a batch cannot write to these system tables and to others",
            ));
        }
        let only_truncated = [
            system::discovery::TABLE.id(),
            system::group0_history::TABLE.id(),
            system::topology::TABLE.id(),
        ];
        if mutations
            .iter()
            .any(|one| only_truncated.contains(&one.table))
        {
            return Err(rejected(
                "the rows of this system table are not user-modifiable",
            ));
        }
        match home {
            HomeKind::Group0 => write_roles(&node, mutations).await,

            HomeKind::ShardLocal | HomeKind::Distributed | HomeKind::Virtual => {
                unreachable!("superusers write to no table of home {home}")
            }

            HomeKind::Local => write_marker(&node, &mutations)
                .await
                .map_err(|error| rejected(&error.to_string())),
        }
    }))
}

async fn write_marker(
    node: &SystemWriteContext,
    mutations: &[Mutation],
) -> Result<(), RecoveryError> {
    let step = RecoveryStep::Write(MarkerWrite::of(mutations)?);
    node.group0.recovery_step(step).await.map(drop)
}

async fn write_roles(
    node: &SystemWriteContext,
    mutations: Vec<Mutation>,
) -> Result<(), WriteError> {
    check_logins(&node.config.load()).map_err(rejected)?;
    let step = node_group0::MigrationStep::Write(mutations, node.published.load().access.clone());
    let written = node
        .group0
        .migrate(step, "write to version 1 of the role tables")
        .await;
    written.map(drop).map_err(from_group0_error)
}

fn home_of(mutation: &Mutation) -> Option<HomeKind> {
    let table = catalog::find(mutation.table)?;
    table.schema().is_superuser_writable().then(|| table.home())
}

fn rejected(why: &str) -> WriteError {
    WriteError::Rejected(WriteCause::VirtualTable(why.into()))
}

fn from_group0_error(error: Group0Error) -> WriteError {
    let kind = match error {
        Group0Error::Timeout { .. } | Group0Error::OutcomeUnknown(_) => WriteError::Unknown,
        Group0Error::Rejected(_) | Group0Error::QueueTimeout { .. } | Group0Error::Stopping => {
            WriteError::Overloaded
        }
        Group0Error::Internal(_) => WriteError::Failed,
        Group0Error::Schema(_)
        | Group0Error::Unauthorized(_)
        | Group0Error::SchemaChanged { .. }
        | Group0Error::InStatement(..)
        | Group0Error::InvalidMove(_)
        | Group0Error::InvalidOperation(_)
        | Group0Error::TooLarge { .. } => WriteError::Rejected,
    };
    kind(WriteCause::VirtualTable(error.into()))
}
