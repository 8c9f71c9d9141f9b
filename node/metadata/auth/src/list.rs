//! LIST: roles, users, permissions and service levels as rows.

use std::sync::Arc;

use cql_schema::{Schema, SchemaError};
use cql_syntax::ListServiceLevels;
use cql_syntax::Permission::Describe;
use cql_types::CqlType::{self, Boolean, Int, Text};
use cql_types::Value;
use node_env::ColdSort as _;
use system_tables::types::WorkloadType;

use crate::access::{Access, LEVEL, OPTION, Role};
use crate::error::AccessError;
use crate::permission::{Permissions, Resource};
use crate::service_level::{EffectiveLevel, ServiceLevel};
use crate::user::{User, check_levels, logged_in};

/// A planned LIST.
#[derive(Debug, Clone)]
pub struct AccessList {
    pub(crate) what: Subject,
    pub(crate) of: Option<Arc<str>>,
    pub(crate) is_recursive: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Subject {
    Roles,
    Users,
    Superusers,
    Permissions(Permissions, Option<Resource>),
    Levels(ListServiceLevels),
}

/// The response to a LIST.
#[derive(Debug)]
pub struct ListResult {
    /// The keyspace and table that its columns are said to be of.
    pub table: [&'static str; 2],
    /// None for a response without a result, which is how Cassandra lists no permissions.
    pub columns: Vec<(&'static str, CqlType)>,
    /// A cell for each column; `None` is null.
    pub rows: Vec<Vec<Option<Value>>>,
}

fn text(text: impl ToString) -> Value {
    Value::Text(text.to_string())
}

fn row<const N: usize>(cells: [Value; N]) -> Vec<Option<Value>> {
    cells.map(Some).into()
}

impl AccessList {
    /// Whether it is about service levels, and not about rights.
    #[must_use]
    pub fn is_about_levels(&self) -> bool {
        matches!(self.what, Subject::Levels(_))
    }

    /// Rejects a user who may not see what it names; `None` is a client of a node without logins.
    ///
    /// # Errors
    /// `UNAUTHORIZED`; `INVALID` for permissions on a node without an authorizer.
    pub fn authorize(&self, user: Option<&User>) -> Result<(), AccessError> {
        if self.is_about_levels() {
            return check_levels(user, Describe);
        }
        let (user, of_permissions) = (
            logged_in(user)?,
            matches!(self.what, Subject::Permissions(..)),
        );
        if of_permissions {
            user.check_authorizer()?;
        }
        match &self.of {
            Some(role) if user.has_role(role) => Ok(()),
            Some(role) if of_permissions => user.check(Describe, &Resource::Role(Arc::clone(role))),
            // The response then has the user's own roles.
            None if matches!(self.what, Subject::Roles | Subject::Users) => Ok(()),
            _ => user.check(Describe, &Resource::AllRoles),
        }
    }

    /// The response to a user who is authorized. It is whole, however long.
    ///
    /// # Errors
    /// `INVALID`: something that it names does not exist.
    pub fn rows(
        &self,
        user: Option<&User>,
        access: &Access,
        schema: &Schema,
    ) -> Result<ListResult, SchemaError> {
        let only_own = user
            .filter(|user| !user.permissions(&Resource::AllRoles).contains(Describe))
            .map(|user| user.login.direct_roles());
        let of = match &self.of {
            Some(name) => Some(vec![Arc::clone(&access.role(name)?.name)]),
            None => only_own,
        };
        let mut roles = of.as_ref().map_or_else(
            || access.roles.values().collect(),
            |names| access.roles_of_all(names),
        );
        let policy = user.and_then(User::network_policy).unwrap_or_default();
        let data_centers = |role: &Role| text(policy.list_data_centers(access, &role.name));
        Ok(match &self.what {
            Subject::Levels(list) => levels(list, access)?,
            Subject::Permissions(permissions, on) => {
                on.iter()
                    .try_for_each(|resource| access.check_exists(resource, schema))?;
                let resources = on.as_ref().map(|resource| {
                    Vec::from_iter(resource.chain().take(if self.is_recursive {
                        usize::MAX
                    } else {
                        1
                    }))
                });
                grants(&roles, *permissions, resources.as_deref())
            }
            Subject::Superusers => ListResult {
                table: ["system_auth", "roles"],
                columns: vec![("role", Text)],
                rows: roles
                    .iter()
                    .filter(|role| access.is_superuser(&role.name))
                    .map(|role| row([text(&role.name)]))
                    .collect(),
            },
            Subject::Users => ListResult {
                table: ["system_auth", "users"],
                columns: vec![("name", Text), ("super", Boolean), ("datacenters", Text)],
                rows: roles
                    .iter()
                    .filter(|role| role.can_login)
                    .map(|role| {
                        row([
                            text(&role.name),
                            Value::Boolean(access.is_superuser(&role.name)),
                            data_centers(role),
                        ])
                    })
                    .collect(),
            },
            Subject::Roles => {
                if let Some(of) = of.filter(|_| !self.is_recursive) {
                    roles.retain(|role| {
                        let mut of = of.iter().filter_map(|name| access.roles.get(name));
                        of.any(|of| role.name == of.name || of.member_of.contains(&*role.name))
                    });
                }
                let options = CqlType::Map {
                    key: Arc::new(Text),
                    value: Arc::new(Text),
                    frozen: true,
                };
                let rows = roles.iter().map(|role| {
                    let options = role.attributes.iter().filter_map(|(name, value)| {
                        Some((text(name.strip_prefix(OPTION)?), text(value)))
                    });
                    row([
                        text(&role.name),
                        Value::Boolean(role.is_superuser),
                        Value::Boolean(role.can_login),
                        Value::Map(options.collect()),
                        data_centers(role),
                    ])
                });
                ListResult {
                    table: ["system_auth", "roles"],
                    columns: vec![
                        ("role", Text),
                        ("super", Boolean),
                        ("login", Boolean),
                        ("options", options),
                        ("datacenters", Text),
                    ],
                    rows: rows.collect(),
                }
            }
        })
    }
}

fn grants(
    roles: &[&Arc<Role>],
    permissions: Permissions,
    resources: Option<&[Resource]>,
) -> ListResult {
    let mut rows = Vec::new();
    for role in roles {
        let mut grants = Vec::from_iter(
            role.grants
                .iter()
                .filter(|(resource, _)| resources.is_none_or(|all| all.contains(resource))),
        );
        grants.cold_sort_by_key(|(resource, _)| resource.path());
        for (resource, granted) in grants {
            rows.extend(granted.within(permissions).iter().map(|one| {
                row([
                    text(&role.name),
                    text(&role.name),
                    text(resource),
                    text(one.word()),
                ])
            }));
        }
    }
    let columns = ["role", "username", "resource", "permission"]
        .into_iter()
        .filter(|_| !rows.is_empty());
    ListResult {
        table: ["system_auth", "permissions"],
        columns: columns.map(|name| (name, Text)).collect(),
        rows,
    }
}

fn levels(list: &ListServiceLevels, access: &Access) -> Result<ListResult, SchemaError> {
    let workload = |level: &ServiceLevel| {
        level.workload.map(|workload| {
            text(if workload == WorkloadType::Batch {
                "batch"
            } else {
                "interactive"
            })
        })
    };
    let of_level = |level: &ServiceLevel| {
        vec![
            Some(text(&level.name)),
            level.timeout.map(Value::Duration),
            workload(level),
            Some(Value::Int(level.shares)),
        ]
    };
    let of_role =
        |role: &Arc<Role>| Some(row([text(&role.name), text(role.attributes.get(LEVEL)?)]));
    let mut options = vec![
        ("service_level", Text),
        ("timeout", CqlType::Duration),
        ("workload_type", Text),
        ("shares", Int),
    ];
    let attached = vec![("role", Text), ("service_level", Text)];
    let (columns, rows) = match list {
        ListServiceLevels::One(name) => (options, vec![of_level(access.level(name.as_str())?)]),
        ListServiceLevels::All => {
            let levels = || {
                access
                    .levels()
                    .filter(|level| *level.name != *ServiceLevel::DEFAULT)
            };
            let sum: i32 = levels().map(|level| level.shares).sum();
            options.push(("percentage of all service level shares", Text));
            let percentage = |shares| {
                row([text(format!(
                    "{:.2}%",
                    f64::from(shares * 100) / f64::from(sum)
                ))])
            };
            (
                options,
                levels()
                    .map(|level| [of_level(level), percentage(level.shares)].concat())
                    .collect(),
            )
        }
        ListServiceLevels::AllAttached => (
            attached,
            access.roles.values().filter_map(of_role).collect(),
        ),
        ListServiceLevels::AttachedTo(role) => (
            attached,
            Vec::from_iter(of_role(access.role(role.as_str())?)),
        ),
        ListServiceLevels::EffectiveFor(role) => {
            let role = &access.role(role.as_str())?.name;
            let Some(EffectiveLevel {
                timeout_level,
                workload_level,
                shares_level,
            }) = access.attached_level(&[role])
            else {
                return Err(SchemaError::invalid(format!(
                    "Role {role} doesn't have assigned any service level"
                ))
                .help("it uses the service level default")
                .at(role));
            };
            let values = [
                (
                    "workload_type",
                    &workload_level,
                    workload(&workload_level).or(Some(text("unspecified"))),
                ),
                ("timeout", &timeout_level, timeout_level.timeout.map(text)),
                ("shares", &shares_level, Some(text(shares_level.shares))),
            ];
            let rows = values.map(|(option, level, value)| {
                vec![Some(text(option)), Some(text(&level.name)), value]
            });
            (
                vec![
                    ("service_level_option", Text),
                    ("effective_service_level", Text),
                    ("value", Text),
                ],
                rows.into(),
            )
        }
    };
    Ok(ListResult {
        table: ["system", "service_levels_v2"],
        columns,
        rows,
    })
}
