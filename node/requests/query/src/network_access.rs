//! Applies `ACCESS TO DATACENTERS` and `ACCESS FROM CIDRS` to a login by CQL or REST.

use std::net::IpAddr;
use std::sync::Arc;

use node_auth::{Login, NetworkDenial, Origin};
use node_cluster::ClusterState;

use crate::clients::Clients;

/// Checks where an authenticated client has connected. The login keeps its origin, which each later state checks again.
///
/// # Errors
/// One of its roles is restricted to other data centers or networks.
pub fn check_origin(
    login: Login,
    client: IpAddr,
    clients: &Clients,
    state: &ClusterState,
) -> Result<Login, NetworkDenial> {
    let origin = Origin {
        address: client,
        data_center: state.local.data_center.as_str().into(),
        policy: clients.policy.load().authentication.network,
    };
    let roles = login.direct_roles();
    origin.check(&state.access, &roles)?;
    if let Some(denial) = origin.monitored(&state.access, &roles) {
        tracing::warn!(%client, %denial, "a login is allowed only because cidr_authorizer_mode is MONITOR");
    }
    Ok(Login {
        origin: Some(Arc::new(origin)),
        ..login
    })
}
