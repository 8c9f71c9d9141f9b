//! The requests to the directory, and the failover between its servers.
//!
//! The server tests each mapped group for the user. The node therefore compares no DNs, whose equality depends on the
//! server's schema, and a user in thousands of other groups costs nothing more.

pub(super) mod password_policy;

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::try_join_all;
use ldap3::{Ldap, Scope, SearchEntry, SearchOptions, SearchResult};
use node_auth::ProviderError;
use node_env::{Counter, Deadline, FairSemaphore, counters};

use super::connection::{check_result, with_connection};
use super::settings::{Server, Settings};

/// Logins that may have a connection at once.
const CONNECTIONS_MAX: usize = 16;

/// Searches in flight on one connection. OpenLDAP drops an anonymous client that has more than 100.
const SEARCHES_MAX: usize = 32;

/// The list of attributes that asks for none (RFC 4511).
const NO_ATTRIBUTES: [&str; 1] = ["1.1"];

const SIZE_LIMIT_EXCEEDED: u32 = 4;
/// The results `referral`, `noSuchObject` and `invalidDNSyntax`. A deleted group must not lock out the members of others.
const NO_SUCH_GROUP: [u32; 3] = [10, 32, 34];
/// The results by which servers report a wrong password or a locked account.
const BIND_REJECTED: [u32; 6] = [19, 32, 48, 49, 50, 53];

counters! {
    /// The requests of a node to its directory.
    pub struct LdapCounters {
        /// Logins that were not answered by the LDAP cache.
        logins: Counter = "messina_ldap_cache_misses_total",
        /// Connections to LDAP servers that failed or timed out.
        errors: Counter = "messina_ldap_errors_total",
    }
}

/// A user's entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Account {
    /// The username as the directory spells it.
    pub(super) name: String,
    pub(super) dn: String,
}

/// A user with at least one mapped role, or why there is none.
type Lookup = Result<(Account, Vec<Arc<str>>), ProviderError>;

#[derive(Debug)]
pub(super) struct Directory {
    pub(super) settings: Settings,
    pub(super) counters: LdapCounters,
    /// Whether the last request has failed, for each server of the settings.
    is_down: Vec<AtomicBool>,
    connections: FairSemaphore,
}

impl Directory {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            is_down: settings
                .servers
                .iter()
                .map(|_| AtomicBool::new(false))
                .collect(),
            settings,
            counters: LdapCounters::default(),
            // The provider's thread limits the logins that wait.
            connections: FairSemaphore::new(CONNECTIONS_MAX, usize::MAX),
        }
    }

    pub(super) fn servers_down(&self) -> usize {
        self.is_down
            .iter()
            .filter(|is_down| is_down.load(Ordering::Relaxed))
            .count()
    }

    /// Finds a user and checks the password.
    pub(super) async fn log_in(&self, client: IpAddr, username: &str, password: &str) -> Lookup {
        assert!(!password.is_empty(), "an empty password binds anonymously");
        self.counters.logins.add(1);
        let waiting = Deadline::after(self.settings.timeout).run(self.connections.acquire(client));
        let Ok(Some(_permit)) = waiting.await else {
            return Err(ProviderError::Unavailable(format!(
                "all {CONNECTIONS_MAX} connections stayed busy for ldap_timeout_in_ms"
            )));
        };
        self.ask_any(username, Some(password)).await
    }

    /// Finds a user who has logged in before. It takes no permit, so that a flood of logins cannot delay a revocation.
    pub(super) async fn look_up(&self, username: &str) -> Lookup {
        self.ask_any(username, None).await
    }

    /// Finds out which servers work, and logs mistakes in the options before a user meets them.
    pub(super) async fn check_servers(&self) {
        for (server, is_down) in self.settings.servers.iter().zip(&self.is_down) {
            let check = |ldap| self.missing_groups(ldap);
            if let Ok(groups) = self.ask(server, is_down, check).await
                && !groups.is_empty()
            {
                tracing::warn!(
                    address = server.url,
                    ?groups,
                    "groups of ldap_role_mapping do not exist, or ldap_bind_dn cannot read them"
                );
            }
        }
    }

    /// The first answer is final, because each wrong password counts towards the directory's lockout.
    async fn ask_any(&self, username: &str, password: Option<&str>) -> Lookup {
        let mut servers = Vec::from_iter(self.settings.servers.iter().zip(&self.is_down));
        servers.sort_by_cached_key(|(_, is_down)| is_down.load(Ordering::Relaxed));
        let mut errors = Vec::new();
        for (server, is_down) in servers {
            let find = |ldap| self.find_member(ldap, username, password);
            match self.ask(server, is_down, find).await {
                Ok(lookup) => return lookup,
                Err(error) => errors.push(format!("{}: {error}", server.url)),
            }
        }
        Err(ProviderError::Unavailable(errors.join("; ")))
    }

    async fn ask<T, F: Future<Output = io::Result<T>>>(
        &self,
        server: &Server,
        is_down: &AtomicBool,
        requests: impl FnOnce(Ldap) -> F,
    ) -> io::Result<T> {
        let asking = async {
            let tls = self.settings.read_truststore().map_err(io::Error::other)?;
            with_connection(server, &tls, requests).await
        };
        let result = Deadline::after(self.settings.timeout)
            .run(Box::pin(asking))
            .await;
        let result = result
            .unwrap_or_else(|_| Err(io::Error::other("no response within ldap_timeout_in_ms")));
        self.counters.errors.add(result.is_err().into());
        match (&result, is_down.swap(result.is_err(), Ordering::Relaxed)) {
            (Err(error), false) => tracing::warn!(
                address = server.url,
                error = error.to_string(),
                "LDAP server is unavailable"
            ),
            (Ok(_), true) => tracing::info!(address = server.url, "LDAP server is available again"),
            (Ok(_), false) | (Err(_), true) => {}
        }
        result
    }

    async fn bind_for_searches(&self, ldap: &mut Ldap) -> io::Result<()> {
        match self
            .settings
            .read_bind_credentials()
            .map_err(io::Error::other)?
        {
            Some((dn, password)) => check_result(
                "the bind as ldap_bind_dn",
                &ldap.simple_bind(dn, &password).await?,
            ),
            None => Ok(()),
        }
    }

    async fn missing_groups(&self, mut ldap: Ldap) -> io::Result<Vec<String>> {
        const ANY: &str = "(objectClass=*)";
        self.bind_for_searches(&mut ldap).await?;
        let base = ldap
            .search(&self.settings.user_base_dn, Scope::Base, ANY, NO_ATTRIBUTES)
            .await?;
        check_result("the search in ldap_user_base_dn", &base.1)?;
        let exist = self.test_groups(&ldap, ANY).await?;
        let groups = self.settings.groups.iter().zip(exist);
        Ok(groups
            .filter(|(_, exists)| !exists)
            .map(|((dn, _), _)| dn.clone())
            .collect())
    }

    async fn find_member(
        &self,
        mut ldap: Ldap,
        username: &str,
        password: Option<&str>,
    ) -> io::Result<Lookup> {
        let rejected = |why| Ok(Err(ProviderError::Rejected(why)));
        self.bind_for_searches(&mut ldap).await?;
        let account = match self.find_account(&mut ldap, username).await? {
            Ok(account) => account,
            Err(why) => return rejected(why),
        };
        let Account { name, dn } = &account;
        let memberships = self
            .test_groups(&ldap, &self.settings.group_filter(dn, name))
            .await?;
        let mut roles = BTreeSet::new();
        for ((_, mapped), is_member) in self.settings.groups.iter().zip(memberships) {
            if is_member {
                roles.extend(mapped.iter().map(|role| Arc::from(role.as_str())));
            }
        }
        // This precedes the bind, so that nobody can use the node to lock out or guess at the company's other accounts.
        if roles.is_empty() {
            return rejected(format!("{dn:?} is in no group of ldap_role_mapping"));
        }
        if let Some(password) = password {
            let result = ldap
                .with_controls(password_policy::request())
                .simple_bind(dn, password)
                .await?;
            match check_result(&format!("the bind as {dn:?}"), &result) {
                Err(error) if BIND_REJECTED.contains(&result.rc) => {
                    return rejected(error.to_string());
                }
                checked => checked?,
            }
            let mut controls = result.ctrls.iter();
            if controls.any(|control| password_policy::forbids_login(&control.1)) {
                return Ok(Err(ProviderError::Explained(format!(
                    "the password of {name:?} was reset or has expired; change it in the directory first"
                ))));
            }
        }
        Ok(Ok((account, Vec::from_iter(roles))))
    }

    /// The inner error omits a name that is not in the directory, because it may be a password.
    async fn find_account(
        &self,
        ldap: &mut Ldap,
        username: &str,
    ) -> io::Result<Result<Account, String>> {
        let Settings {
            user_base_dn,
            user_attribute,
            ..
        } = &self.settings;
        let filter = self.settings.user_filter(username);
        let SearchResult(mut entries, result) = ldap
            .with_search_options(SearchOptions::new().sizelimit(2))
            .search(
                user_base_dn,
                Scope::Subtree,
                &filter,
                [user_attribute.clone()],
            )
            .await?;
        if entries.len() > 1 || result.rc == SIZE_LIMIT_EXCEEDED {
            return Ok(Err(format!(
                "several entries match {filter}; narrow ldap_user_base_dn or ldap_user_filter"
            )));
        }
        check_result("the search in ldap_user_base_dn", &result)?;
        let entry = entries.pop().map(SearchEntry::construct);
        let Some(SearchEntry { dn, attrs, .. }) = entry.filter(|entry| !entry.dn.is_empty()) else {
            return Ok(Err(
                "no such user matches ldap_user_filter in ldap_user_base_dn".to_owned(),
            ));
        };
        // Servers also ignore spaces and fold Unicode, and each such spelling would get a login delay of its own.
        let typed = username.to_lowercase();
        let names = attrs.into_values().flatten();
        Ok(
            match names.filter(|name| name.to_lowercase() == typed).min() {
                Some(name) => Ok(Account { name, dn }),
                None => Err(format!(
                    "the {user_attribute} of {dn:?} is unreadable, or differs from {username:?} in more than case"
                )),
            },
        )
    }

    /// Whether each mapped group matches the filter.
    async fn test_groups(&self, ldap: &Ldap, filter: &str) -> io::Result<Vec<bool>> {
        let mut matches = Vec::new();
        for groups in self.settings.groups.chunks(SEARCHES_MAX) {
            let tests = Vec::from_iter(
                groups
                    .iter()
                    .map(|(dn, _)| test_group(ldap.clone(), dn, filter)),
            );
            matches.extend(try_join_all(tests).await?);
        }
        Ok(matches)
    }
}

async fn test_group(mut ldap: Ldap, dn: &str, filter: &str) -> io::Result<bool> {
    let SearchResult(entries, result) = ldap.search(dn, Scope::Base, filter, NO_ATTRIBUTES).await?;
    if NO_SUCH_GROUP.contains(&result.rc) {
        return Ok(false);
    }
    check_result(&format!("the search for the group {dn:?}"), &result)?;
    Ok(!entries.is_empty())
}
