//! The first superuser: made by whichever node with logins finds no roles, through group 0 as any other.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_auth::password::{DEFAULT_SUPERUSER, SaltedHash, plain};
use node_auth::{Access, AccessChange};
use node_cluster::ClusterState;
use node_config::checks::{DEFAULT_PASSWORD, PERMISSIONS_IGNORED, ROLES_IGNORED};
use node_config::{Authenticator, Authorizer, Config, Options, Secret};
use node_env::{FairOffload, Published};
use node_group0::Group0Handle;

use crate::LOGGER;
use crate::rest_token::read_credentials;

/// Between two tries while there is no majority, or some node is too old.
const PAUSE: Duration = Duration::from_secs(1);

/// The handles that the creation of the first superuser uses.
pub struct SuperuserContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The options that the node runs with.
    pub config: Published<Config>,
    /// The queue in which passwords are checked.
    pub passwords: FairOffload,
}

/// The superuser that the options describe, if there are logins. The error says what is wrong with
/// its password.
pub fn configured(options: &Options) -> Result<Option<AccessChange>, String> {
    let name = options
        .auth_superuser_name
        .as_deref()
        .filter(|name| !name.is_empty())
        .unwrap_or(DEFAULT_SUPERUSER);
    if let Some(path) = &options.auth_superuser_password_file {
        let hash = hash_of_file(name, path)
            .map_err(|why| format!("auth_superuser_password_file {}: {why}", path.display()))?;
        return Ok(Some(AccessChange::superuser(
            name,
            Some(hash),
            options.auth_superuser_reset,
        )));
    }
    let hash = match (
        &options.auth_superuser_salted_password,
        options.authenticator,
    ) {
        (_, Authenticator::AllowAll) => return Ok(None),
        (Some(Secret(hash)), _) if !hash.is_empty() => SaltedHash::parse(hash).map(Some),
        // Everybody knows this password, so it needs no salt.
        _ if name == DEFAULT_SUPERUSER => Ok(Some(SaltedHash::of(DEFAULT_SUPERUSER, 0))),
        (_, Authenticator::Certificate) => Ok(None),
        _ => Err(format!(
            "it is not set, so {name} could not log in; generate a hash with `openssl passwd -6`"
        )),
    };
    Ok(Some(AccessChange::superuser(
        name,
        hash.map_err(|why| format!("auth_superuser_salted_password: {why}"))?,
        options.auth_superuser_reset,
    )))
}

fn hash_of_file(name: &str, path: &Path) -> Result<SaltedHash, String> {
    let text = read_credentials(path).map_err(|error| error.to_string())?;
    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty() || password.contains(['\n', '\0']) {
        return Err("expected one line with the password".to_owned());
    }
    // A password that no login accepts would lock the operator out.
    plain(format!("\0{name}\0{password}").as_bytes())?;
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).map_err(|error| error.to_string())?;
    Ok(SaltedHash::of(password, u128::from_le_bytes(salt)))
}

/// Makes it unless there are roles, and warns of a missing authenticator or authorizer, or the password that everybody knows.
pub fn ensure(
    node: SuperuserContext,
    superuser: Option<AccessChange>,
) -> LocalBoxFuture<'static, ()> {
    Box::pin(create_or_warn(node, superuser))
}

async fn create_or_warn(node: SuperuserContext, superuser: Option<AccessChange>) {
    let Some(superuser) = superuser else {
        until(&node, Access::has_roles).await;
        tracing::warn!(target: LOGGER, "{ROLES_IGNORED}");
        return;
    };
    tokio::join!(create(&node, superuser), warn_of_missing_authorizer(&node));
}

async fn create(node: &SuperuserContext, superuser: AccessChange) {
    let resets = node.config.load().options.auth_superuser_reset;
    while (resets || !node.published.load().access.has_roles())
        && let Err(error) = node
            .group0
            .change_access(&superuser, None, "create the configured superuser")
            .await
    {
        tracing::warn!(target: LOGGER, %error, "failed to create the superuser; retrying");
        tokio::time::sleep(PAUSE).await;
    }
    if resets {
        tracing::warn!(
            target: LOGGER,
            "the superuser was reset; remove auth_superuser_reset before the next start"
        );
    }
    let access = node.published.load().access.clone();
    if node
        .passwords
        .run(move || access.has_default_password())
        .await
        == Ok(true)
    {
        tracing::warn!(target: LOGGER, "{DEFAULT_PASSWORD}");
    }
}

async fn warn_of_missing_authorizer(node: &SuperuserContext) {
    if node.config.load().options.authorizer != Authorizer::Cassandra {
        until(node, Access::has_grants).await;
        tracing::warn!(target: LOGGER, "{PERMISSIONS_IGNORED}");
    }
}

/// Waits until the roles are as `holds` says, which may be long after the start.
async fn until(node: &SuperuserContext, holds: fn(&Access) -> bool) {
    let mut states = node.published.subscribe();
    while !holds(&states.load().access) {
        states.changed().await;
    }
}
