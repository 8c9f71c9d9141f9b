//! Roles, service levels and permissions as the statements that create them, for backups.

use cql_types::quoted;
use node_env::ColdSort as _;
use system_tables::types::WorkloadType;

use crate::access::{Access, IDENTITY, LEVEL, OPTION, Role};
use crate::change::{AccessChange, Action};
use crate::cidr_groups::CidrGroup;
use crate::external::ExternalRoles;
use crate::permission::Resource;
use crate::service_level::ServiceLevel;
use crate::user::Login;

/// A `GRANT` of permissions.
#[derive(Debug)]
pub struct DescribedGrant {
    /// The keyspace that it is about, if any.
    pub keyspace: Option<String>,
    /// The table that it is about, if any.
    pub table: Option<String>,
    /// In CQL.
    pub statement: String,
}

fn text(value: &str) -> String {
    format!("'{}'", value.replace('\'', "''"))
}

/// The statements that create all service levels, CIDR groups, roles and memberships, in an order that works. They have password hashes.
#[must_use]
pub fn describe_roles(access: &Access) -> Vec<String> {
    let levels = access
        .levels()
        .filter(|level| &*level.name != ServiceLevel::DEFAULT);
    let mut statements = Vec::from_iter(levels.map(|level| describe_level(level)));
    statements.extend(
        access
            .network
            .groups
            .by_name
            .values()
            .map(CidrGroup::describe),
    );
    statements.extend(
        access
            .roles
            .values()
            .map(|role| describe_role(role, access)),
    );
    // Members before the roles that they have: a role that is inherited already cannot be granted.
    let mut roles = Vec::from_iter(access.roles.values());
    roles.cold_sort_by_key(|role| std::cmp::Reverse(access.roles_of(&role.name).len()));
    for role in roles {
        let name = text(&role.name);
        statements.extend(
            role.member_of
                .iter()
                .map(|of| format!("GRANT {} TO {name}", text(of))),
        );
        for (key, value) in &role.attributes {
            if key == LEVEL {
                statements.push(format!("ATTACH SERVICE LEVEL {} TO {name}", quoted(value)));
            } else if let Some(identity) = key.strip_prefix(IDENTITY) {
                statements.push(format!("ADD IDENTITY {} TO ROLE {name}", text(identity)));
            }
        }
    }
    statements
}

fn describe_level(level: &ServiceLevel) -> String {
    let verb = if &*level.name == ServiceLevel::DRIVER {
        "ALTER"
    } else {
        "CREATE"
    };
    let timeout = level
        .timeout
        .map_or_else(|| "null".to_owned(), |timeout| text(&timeout.to_string()));
    let workload = level.workload.map_or("unspecified", |workload| {
        if workload == WorkloadType::Batch {
            "batch"
        } else {
            "interactive"
        }
    });
    format!(
        "{verb} SERVICE LEVEL {} WITH shares = {} AND timeout = {timeout} AND workload_type = '{workload}'",
        quoted(&level.name),
        level.shares
    )
}

fn describe_role(role: &Role, access: &Access) -> String {
    let mut out = format!(
        "CREATE ROLE {} WITH LOGIN = {} AND SUPERUSER = {}",
        text(&role.name),
        role.can_login,
        role.is_superuser
    );
    if let Some(hash) = &role.hash {
        out += &format!(" AND HASHED PASSWORD = {}", text(&hash.0));
    }
    let options = Vec::from_iter(role.attributes.iter().filter_map(|(key, value)| {
        Some(format!(
            "{}: {}",
            text(key.strip_prefix(OPTION)?),
            text(value)
        ))
    }));
    if !options.is_empty() {
        out += &format!(" AND OPTIONS = {{{}}}", options.join(", "));
    }
    // They are part of this statement, so that a restored role is never without them.
    for (clause, names) in access.network.of_role(&role.name) {
        out += &format!(" AND {}", clause.describe(names));
    }
    out
}

/// Stands for an operator who has been authenticated as some superuser, or by the REST token. It gains no permissions as a creator.
#[must_use]
pub fn operator_login(access: &Access, change: &AccessChange) -> Option<Login> {
    let role = access
        .roles
        .keys()
        .filter(|role| access.is_superuser(role))
        .min_by_key(|role| !access.can_login(role))?;
    // Without it, GRANT counts as unsupported.
    let needs_permissions = matches!(change.action, Action::Grant(..));
    Some(Login {
        // The only superusers may be external users, whose roles have no LOGIN.
        external: (!access.can_login(role)).then(|| ExternalRoles::new(vec![role.clone()])),
        ..Login::new(role.clone(), access, needs_permissions)
    })
}

/// The permissions of all roles.
pub fn describe_grants(access: &Access) -> impl Iterator<Item = DescribedGrant> {
    access.roles.values().flat_map(|role| {
        role.grants
            .iter()
            .map(|(resource, permissions)| DescribedGrant {
                keyspace: resource.keyspace().map(str::to_owned),
                table: if let Resource::Table(_, table) = resource {
                    Some(table.to_string())
                } else {
                    None
                },
                statement: format!(
                    "GRANT {permissions} ON {} TO {}",
                    describe_resource(resource),
                    text(&role.name)
                ),
            })
    })
}

fn describe_resource(resource: &Resource) -> String {
    match resource {
        Resource::AllKeyspaces => "ALL KEYSPACES".to_owned(),
        Resource::Keyspace(keyspace) => format!("KEYSPACE {}", quoted(keyspace)),
        Resource::AllTables(keyspace) => format!("ALL TABLES IN KEYSPACE {}", quoted(keyspace)),
        Resource::Table(keyspace, table) => format!("TABLE {}.{}", quoted(keyspace), quoted(table)),
        Resource::AllRoles => "ALL ROLES".to_owned(),
        Resource::Role(role) => format!("ROLE {}", text(role)),
        Resource::AllFunctions => "ALL FUNCTIONS".to_owned(),
        Resource::FunctionsIn(keyspace) => {
            format!("ALL FUNCTIONS IN KEYSPACE {}", quoted(keyspace))
        }
        Resource::Function(keyspace, signature) => {
            format!("FUNCTION {}.{signature}", quoted(keyspace))
        }
        Resource::AllMbeans => "ALL MBEANS".to_owned(),
        Resource::Mbean(name) => format!("MBEAN {}", text(name)),
        Resource::AllServiceLevels => "ALL SERVICE LEVELS".to_owned(),
    }
}
