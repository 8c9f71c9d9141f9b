//! Decides whether a client may use its roles from its address and through this node.
//!
//! A connection is checked when it logs in and when the state changes, never for a request.

use std::net::IpAddr;
use std::sync::Arc;

use crate::access::Access;
use crate::restrictions::Clause;

/// What a node does about `ACCESS TO DATACENTERS`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DataCenterChecks {
    /// The node ignores it.
    Off,
    /// The node enforces it, and lists an unrestricted role with `ALL`, as Cassandra does by default.
    #[default]
    Default,
    /// The node enforces it, and lists a role without `LOGIN` with `n/a`, as `CassandraNetworkAuthorizer` does.
    Cassandra,
}

/// What a node does about `ACCESS FROM CIDRS`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum CidrChecks {
    /// The node ignores it.
    Off,
    /// The node logs the logins that it would reject.
    Monitor,
    /// The node enforces it.
    #[default]
    Enforce,
}

/// The restrictions that a node enforces.
#[derive(Debug, Clone, Copy, Default)]
pub struct NetworkPolicy {
    /// From `network_authorizer`.
    pub data_centers: DataCenterChecks,
    /// From `cidr_authorizer`.
    pub cidrs: CidrChecks,
    /// Whether CIDR groups also restrict superusers. Data centers never do.
    pub checks_superusers: bool,
}

impl NetworkPolicy {
    /// Returns a sentence with a remedy for each clause that some role has and that this node does not enforce.
    #[must_use]
    pub fn unenforced(self, access: &Access) -> Vec<&'static str> {
        let reason = |clause| {
            let mut roles = access.network.roles(clause).keys();
            roles.find_map(|role| self.why_unenforced(clause, access.is_superuser(role)))
        };
        Clause::ALL.into_iter().filter_map(reason).collect()
    }

    pub(crate) fn is_off(self, clause: Clause) -> bool {
        match clause {
            Clause::DataCenters => self.data_centers == DataCenterChecks::Off,
            Clause::Cidrs => self.cidrs == CidrChecks::Off,
        }
    }

    pub(crate) fn why_unenforced(self, clause: Clause, is_superuser: bool) -> Option<&'static str> {
        match (clause, self.cidrs) {
            (Clause::DataCenters, _) if self.is_off(clause) => Some(
                "this node does not enforce ACCESS TO DATACENTERS, because its network_authorizer is AllowAllNetworkAuthorizer; remove that option",
            ),
            (Clause::DataCenters, _) => is_superuser.then_some(
                "ACCESS TO DATACENTERS does not apply to superusers; take the superuser status or the restriction from the role",
            ),
            (Clause::Cidrs, CidrChecks::Off) => Some(
                "this node does not enforce ACCESS FROM CIDRS, because its cidr_authorizer is AllowAllCIDRAuthorizer; remove that option",
            ),
            (Clause::Cidrs, CidrChecks::Monitor) => Some(
                "this node only logs violations of ACCESS FROM CIDRS; set the parameter cidr_authorizer_mode of cidr_authorizer to ENFORCE",
            ),
            (Clause::Cidrs, CidrChecks::Enforce) => (is_superuser && !self.checks_superusers).then_some(
                "ACCESS FROM CIDRS does not apply to superusers on this node; set the parameter cidr_checks_for_superusers of cidr_authorizer to true",
            ),
        }
    }

    /// Returns the column `datacenters` of `LIST ROLES`.
    pub(crate) fn list_data_centers(self, access: &Access, role: &str) -> String {
        if self.data_centers == DataCenterChecks::Cassandra && !access.can_login(role) {
            return "n/a".to_owned();
        }
        let clause = Clause::DataCenters;
        match access.network.roles(clause).get(role) {
            Some(names)
                if self
                    .why_unenforced(clause, access.is_superuser(role))
                    .is_none() =>
            {
                Vec::from_iter(names.iter().map(String::as_str)).join(", ")
            }
            Some(_) | None => "ALL".to_owned(),
        }
    }
}

/// Why a client may not use a role. The messages begin as Cassandra's do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NetworkDenial {
    /// It has the data center of the node, and the role.
    #[error(
        "You do not have access to this datacenter ({0}); connect to one that ACCESS TO DATACENTERS allows for role {1}"
    )]
    DataCenter(Arc<str>, Arc<str>),
    /// It has the address of the client, and the role.
    #[error(
        "You do not have access from this IP {0}; connect from one that ACCESS FROM CIDRS allows for role {1}"
    )]
    Address(IpAddr, Arc<str>),
}

/// The two ends of a client's connection.
#[derive(Debug, Clone)]
pub struct Origin {
    /// The address of the client.
    pub address: IpAddr,
    /// The data center of the node.
    pub data_center: Arc<str>,
    /// The policy of the node.
    pub policy: NetworkPolicy,
}

impl Origin {
    /// Requires that each of the roles that a client logs in with admits it. As in Cassandra, restrictions are not inherited.
    ///
    /// # Errors
    /// Returns the first restriction that is violated.
    pub fn check(&self, access: &Access, roles: &[Arc<str>]) -> Result<(), NetworkDenial> {
        self.check_with(self.policy, access, roles)
    }

    /// Returns what the node would reject if it did not only monitor CIDR groups.
    #[must_use]
    pub fn monitored(&self, access: &Access, roles: &[Arc<str>]) -> Option<NetworkDenial> {
        let enforcing = (self.policy.cidrs == CidrChecks::Monitor).then_some(NetworkPolicy {
            cidrs: CidrChecks::Enforce,
            ..self.policy
        })?;
        self.check_with(enforcing, access, roles).err()
    }

    fn check_with(
        &self,
        policy: NetworkPolicy,
        access: &Access,
        roles: &[Arc<str>],
    ) -> Result<(), NetworkDenial> {
        let groups = || access.network.groups.of_address(self.address).iter();
        for role in roles {
            for (clause, names) in access.network.of_role(role) {
                if policy
                    .why_unenforced(clause, access.is_superuser(role))
                    .is_some()
                {
                    continue;
                }
                match clause {
                    Clause::DataCenters if !names.contains(&*self.data_center) => {
                        return Err(NetworkDenial::DataCenter(
                            Arc::clone(&self.data_center),
                            Arc::clone(role),
                        ));
                    }
                    Clause::Cidrs if !groups().any(|group| names.contains(group)) => {
                        return Err(NetworkDenial::Address(
                            self.address.to_canonical(),
                            Arc::clone(role),
                        ));
                    }
                    Clause::DataCenters | Clause::Cidrs => {}
                }
            }
        }
        Ok(())
    }
}
