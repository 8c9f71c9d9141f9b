//! Changes of roles, permissions and service levels, and who may make them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_syntax::Permission::{Alter, Authorize, Create, Drop};
use cql_syntax::Secret;
use cql_types::CqlDuration;
use system_tables::types::WorkloadType;

use crate::access::Access;
use crate::error::AccessError;
use crate::generate::{self, NameFormat};
use crate::network_change::{CidrGroupChange, Clauses};
use crate::password::SaltedHash;
use crate::permission::{Permissions, Resource};
use crate::user::{Login, User, check_levels, logged_in};

/// A change that a statement asks for. It means something only together with the state that it is applied to.
#[derive(Debug, Clone)]
pub struct AccessChange {
    /// The role, level or identity that changes.
    pub(crate) name: Arc<str>,
    /// `IF EXISTS`, or `IF NOT EXISTS`.
    pub(crate) is_conditional: bool,
    pub(crate) action: Action,
}

#[derive(Debug, Clone)]
pub(crate) enum Action {
    /// What the node itself asks for: if conditional, only while there are no roles.
    MakeSuperuser(Option<SaltedHash>),
    CreateRole(RoleOptions),
    AlterRole(RoleOptions),
    DropRole,
    GrantRole(Arc<str>),
    RevokeRole(Arc<str>),
    Grant(Permissions, Resource),
    Revoke(Permissions, Resource),
    /// To this role.
    AddIdentity(Arc<str>),
    DropIdentity,
    /// Only the REST API asks for it, after authorizing the request.
    CidrGroup(CidrGroupChange),
    CreateLevel(Vec<LevelOption>),
    AlterLevel(Vec<LevelOption>),
    DropLevel,
    /// This level, or none.
    Attach(Option<Arc<str>>),
}

/// Those that are absent stay as they are.
#[derive(Debug, Clone, Default)]
pub(crate) struct RoleOptions {
    pub(crate) password: Option<Password>,
    pub(crate) can_login: Option<bool>,
    pub(crate) is_superuser: Option<bool>,
    pub(crate) custom: Option<BTreeMap<String, String>>,
    pub(crate) network: Clauses,
    /// Until [`AccessChange::generate`], the name of such a role is a placeholder.
    pub(crate) generated_name: Option<Box<NameFormat>>,
}

#[derive(Debug, Clone)]
pub(crate) enum Password {
    /// `GENERATED PASSWORD`, until [`AccessChange::generate`].
    Generated,
    /// As it was written; it never reaches the group 0 log.
    Plain(Secret),
    /// The same, after [`AccessChange::with_hash`].
    Hashed(SaltedHash),
    /// `HASHED PASSWORD`.
    Imported(SaltedHash),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum LevelOption {
    Timeout(Option<CqlDuration>),
    Workload(Option<WorkloadType>),
    Shares(i32),
}

impl From<CidrGroupChange> for AccessChange {
    fn from(change: CidrGroupChange) -> Self {
        Self {
            name: change.name().into(),
            is_conditional: false,
            action: Action::CidrGroup(change),
        }
    }
}

impl AccessChange {
    /// Makes the first superuser while there are no roles; or, if it `resets`, makes this role one in any case.
    #[must_use]
    pub fn superuser(name: &str, hash: Option<SaltedHash>, resets: bool) -> Self {
        Self {
            name: name.into(),
            is_conditional: !resets,
            action: Action::MakeSuperuser(hash),
        }
    }

    /// Generates the password and the name that it asks for, and returns each with the name of its result column. `random` must be
    /// cryptographically secure.
    ///
    /// # Errors
    /// Returns the error of `random`.
    pub fn generate<E>(
        &mut self,
        random: impl Fn() -> Result<u128, E>,
    ) -> Result<Vec<(&'static str, Secret)>, E> {
        let mut generated = Vec::new();
        if let Action::CreateRole(options) | Action::AlterRole(options) = &mut self.action {
            if matches!(options.password, Some(Password::Generated)) {
                let password = Secret(generate::password(random()?).into());
                options.password = Some(Password::Plain(password.clone()));
                generated.push(("generated_password", password));
            }
            if let Some(format) = options.generated_name.take() {
                self.name = format.name(random()?).into();
                generated.push(("generated_role_name", Secret((*self.name).into())));
            }
        }
        Ok(generated)
    }

    /// Whether it has a password as it was written.
    #[must_use]
    pub fn needs_hash(&self) -> bool {
        matches!(&self.action, Action::CreateRole(options) | Action::AlterRole(options) if matches!(options.password, Some(Password::Plain(_))))
    }

    /// With a hash in the place of its password, if it has one; that takes some milliseconds.
    #[must_use]
    pub fn with_hash(mut self, salt: u128) -> Self {
        if let Action::CreateRole(options) | Action::AlterRole(options) = &mut self.action
            && let Some(Password::Plain(Secret(plain))) = &options.password
        {
            options.password = Some(Password::Hashed(SaltedHash::of(plain, salt)));
        }
        self
    }

    /// Whether it is about service levels, and not about rights.
    #[must_use]
    pub fn is_about_levels(&self) -> bool {
        matches!(
            self.action,
            Action::CreateLevel(_) | Action::AlterLevel(_) | Action::DropLevel | Action::Attach(_)
        )
    }

    /// Whether it only removes rights, roles or levels.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        matches!(
            self.action,
            Action::DropRole
                | Action::RevokeRole(_)
                | Action::Revoke(..)
                | Action::DropIdentity
                | Action::CidrGroup(CidrGroupChange::Drop(_))
                | Action::DropLevel
                | Action::Attach(None)
        )
    }

    /// Rejects a user who may not make it; `None` is a client of a node without logins.
    ///
    /// # Errors
    /// `UNAUTHORIZED`; `INVALID` for permissions on a node without an authorizer.
    pub fn authorize(&self, user: Option<&User>, access: &Access) -> Result<(), AccessError> {
        self.check(user, access)?;
        // A change holds on all nodes, so one node without an authorizer must not undo the permissions of the others.
        match user {
            Some(user) if !user.login.needs_permissions && access.has_grants() => {
                let login = Login {
                    needs_permissions: true,
                    ..user.login.clone()
                };
                self.check(Some(&User::new(login, access)), access).map_err(|error| {
                    error.help("this node has no authorizer, but the cluster has permissions, and they guard its roles and service levels")
                })
            }
            _ => Ok(()),
        }
    }

    fn check(&self, user: Option<&User>, access: &Access) -> Result<(), AccessError> {
        // Whoever may do anything to a superuser can become one, or lock all of them out.
        let check_role = |permission, role: &str| {
            let user = logged_in(user)?;
            user.check(permission, &Resource::Role(role.into()))?;
            if access.is_superuser(role) {
                user.check_superuser("alter, drop, grant or revoke a role with superuser status")
            } else {
                Ok(())
            }
        };
        match &self.action {
            Action::CidrGroup(_) | Action::MakeSuperuser(_) => Ok(()),
            Action::CreateRole(options) => {
                let user = logged_in(user)?;
                user.check(Create, &Resource::AllRoles)?;
                if options.is_superuser == Some(true) {
                    user.check_superuser("create a role with superuser status")?;
                }
                options.check_import(user)
            }
            Action::AlterRole(options) => {
                let user = logged_in(user)?;
                options.check_import(user)?;
                options.network.authorize(user, &self.name, access)?;
                if options.is_superuser.is_some() {
                    user.check_superuser("alter superuser status")?;
                    if user.has_role(&self.name) {
                        return Err(AccessError::unauthorized(
                            "You aren't allowed to alter your own superuser status or that of a role granted to you",
                        ));
                    }
                }
                match options {
                    _ if user.login.own_role() != Some(&self.name) => check_role(Alter, &self.name),
                    RoleOptions {
                        can_login: None,
                        custom: None,
                        ..
                    } => Ok(()),
                    _ => user.check_superuser("alter more of their own role than its password"),
                }
            }
            Action::DropRole => check_role(Drop, &self.name),
            Action::GrantRole(role) | Action::RevokeRole(role) => check_role(Authorize, role),
            Action::Grant(permissions, resource) | Action::Revoke(permissions, resource) => {
                let user = logged_in(user)?;
                user.check_authorizer()?;
                [Authorize]
                    .into_iter()
                    .chain(permissions.iter())
                    .try_for_each(|one| user.check(one, resource))
            }
            // An identity opens a role as a password does.
            Action::AddIdentity(role) => check_role(Alter, role),
            Action::DropIdentity => match access.role_of_identity(&self.name) {
                Some(role) => check_role(Alter, role),
                // Or anybody could find out which there are.
                None => logged_in(user)?.check(Alter, &Resource::AllRoles),
            },
            Action::CreateLevel(_) => check_levels(user, Create),
            Action::AlterLevel(_) => check_levels(user, Alter),
            Action::DropLevel => check_levels(user, Drop),
            Action::Attach(_) => check_levels(user, Authorize),
        }
    }
}

impl RoleOptions {
    /// Who brings a hash chooses what each attempt to log in costs.
    fn check_import(&self, user: &User) -> Result<(), AccessError> {
        match self.password {
            Some(Password::Imported(_)) => user.check_superuser("set a hashed password"),
            _ => Ok(()),
        }
    }
}
