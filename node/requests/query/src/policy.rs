//! What an operator has said about clients: who gets in, how many, what they may not do, what is written down.

use std::sync::Arc;
use std::time::Duration;

use node_auth::{Guardrails, NetworkPolicy};

/// How clients prove who they are. With neither passwords nor certificates, all get in as nobody.
#[derive(Debug, Clone, Copy, Default)]
pub struct Authentication {
    /// Whether a client without a certificate is asked for a password.
    pub accepts_passwords: bool,
    /// How a certificate names a role.
    pub certificates: Option<CertificateMapping>,
    /// Whether roles need permissions.
    pub needs_permissions: bool,
    /// Which restrictions of roles to data centers and CIDR groups apply.
    pub network: NetworkPolicy,
}

impl Authentication {
    /// Whether clients must log in.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.accepts_passwords || self.certificates.is_some()
    }
}

/// The part of a certificate that names a role.
#[derive(Debug, Clone, Copy)]
pub enum CertificateMapping {
    /// It is the role's name.
    CommonName,
    /// `ADD IDENTITY` has given it to the role.
    Identity,
}

/// The rules for clients; by default there are none.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    /// Who gets in.
    pub authentication: Authentication,
    /// The longest delay after failed logins; zero turns it off.
    pub login_delay_max: Duration,
    /// Whether `CREATE INDEX` without a class makes a storage-attached index.
    pub defaults_to_sai: bool,
    /// What they may not do.
    pub guardrails: Arc<Guardrails>,
    /// What is written down.
    pub audit: Option<Arc<Audit>>,
    /// Requests in flight on one shard; more are shed.
    pub requests_max: Option<u32>,
}

/// Which requests are audited, and where to.
#[derive(Debug, Clone)]
pub struct Audit {
    /// Whether records go to the log.
    pub to_log: bool,
    /// For how many seconds they are kept in the table, if they go there.
    pub table_ttl: Option<u32>,
    /// In capitals.
    pub categories: Selection,
    /// As `keyspace` or `keyspace.table`. What concerns no keyspace is not held against it.
    pub objects: Selection,
    /// Roles that have logged in.
    pub users: Selection,
}

/// Some names.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// All if there are none.
    pub included: Vec<String>,
    /// Whether or not they are included.
    pub excluded: Vec<String>,
}

impl Selection {
    pub(crate) fn has(&self, is_it: impl Fn(&str) -> bool) -> bool {
        let names = |list: &[String]| list.iter().any(|name| is_it(name));
        (self.included.is_empty() || names(&self.included)) && !names(&self.excluded)
    }
}
