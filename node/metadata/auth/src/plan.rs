//! From a parsed statement to a change or a list, with all checks that need no state.

use std::sync::Arc;

use cql_schema::SchemaError;
use cql_syntax::{
    self as syntax, Granted, Literal, Name, Property, PropertyValue, RoleOption, Spanned,
    StatementKind, UserPassword,
};
use cql_types::CqlDuration;
use system_tables::types::WorkloadType;

use crate::change::{AccessChange, Action, LevelOption, Password, RoleOptions};
use crate::generate::NameFormat;
use crate::list::{AccessList, Subject};
use crate::password::{PASSWORD_BYTES_MAX, SaltedHash};
use crate::permission::{Permissions, Resource};
use crate::restrictions::{Clause, Names};
use crate::service_level::ServiceLevel;
use crate::signature;

/// The longest name of a role, level or identity, and the longest key or value of `OPTIONS`.
const NAME_BYTES_MAX: usize = 256;
const OPTIONS_MAX: usize = 32;

/// A planned statement about roles, permissions or service levels.
#[derive(Debug)]
pub enum AccessStatement {
    /// One that is committed through group 0.
    Change(AccessChange),
    /// LIST.
    List(AccessList),
}

/// Plans a statement that [is about access](StatementKind::is_about_access); `keyspace` is that of the session.
///
/// # Errors
/// An option or a name that cannot be, whichever roles there are.
pub fn plan(
    statement: &StatementKind,
    keyspace: Option<&str>,
) -> Result<AccessStatement, SchemaError> {
    use StatementKind as Kind;
    let (name, is_conditional, action) = match statement {
        Kind::CreateRole(it) => (
            name(&it.name)?,
            it.if_not_exists,
            Action::CreateRole(role_options(&it.options)?),
        ),
        Kind::CreateGeneratedRole(options) => {
            return generated_role(options).map(AccessStatement::Change);
        }
        Kind::AlterRole(it) if it.options.is_empty() => {
            return Err(SchemaError::invalid("ALTER ROLE can't be empty"));
        }
        Kind::AlterRole(it) => (
            name(&it.name)?,
            it.if_exists,
            Action::AlterRole(role_options(&it.options)?),
        ),
        Kind::CreateUser(it) => {
            let options = RoleOptions {
                can_login: Some(true),
                ..user_options(it.password.as_ref(), Some(it.superuser))?
            };
            (
                name(&it.name)?,
                it.if_not_exists,
                Action::CreateRole(options),
            )
        }
        Kind::AlterUser(it) if it.password.is_none() && it.superuser.is_none() => {
            return Err(SchemaError::invalid("ALTER USER can't be empty"));
        }
        Kind::AlterUser(it) => (
            name(&it.name)?,
            it.if_exists,
            Action::AlterRole(user_options(it.password.as_ref(), it.superuser)?),
        ),
        Kind::DropRole(it) | Kind::DropUser(it) => {
            (name(&it.name)?, it.if_exists, Action::DropRole)
        }
        Kind::Grant(it) => (
            name(&it.role)?,
            false,
            granted(&it.what, keyspace, Action::GrantRole, Action::Grant)?,
        ),
        Kind::Revoke(it) => (
            name(&it.role)?,
            false,
            granted(&it.what, keyspace, Action::RevokeRole, Action::Revoke)?,
        ),
        Kind::AddIdentity(it) => (
            name(&it.identity)?,
            it.if_not_exists,
            Action::AddIdentity(name(&it.role)?),
        ),
        Kind::DropIdentity(it) => (name(&it.name)?, it.if_exists, Action::DropIdentity),
        Kind::CreateServiceLevel(it) => (
            level(&it.name)?,
            it.if_not_exists,
            Action::CreateLevel(level_options(&it.options)?),
        ),
        Kind::AlterServiceLevel(it) => (
            level(&it.name)?,
            false,
            Action::AlterLevel(level_options(&it.options)?),
        ),
        Kind::DropServiceLevel(it) => (level(&it.name)?, it.if_exists, Action::DropLevel),
        Kind::AttachServiceLevel(it) => (
            name(&it.role)?,
            false,
            Action::Attach(Some(level(&it.name)?)),
        ),
        Kind::DetachServiceLevel(it) => (name(&it.role)?, false, Action::Attach(None)),
        other => return list(other, keyspace).map(AccessStatement::List),
    };
    Ok(AccessStatement::Change(AccessChange {
        name,
        is_conditional,
        action,
    }))
}

fn generated_role(written: &[RoleOption]) -> Result<AccessChange, SchemaError> {
    let mut options = role_options(written)?;
    let format = NameFormat::take(options.custom.get_or_insert_default())?;
    let name = check_text(&format.name(0))?.into();
    options.generated_name = Some(Box::new(format));
    Ok(AccessChange {
        name,
        is_conditional: false,
        action: Action::CreateRole(options),
    })
}

fn list(statement: &StatementKind, keyspace: Option<&str>) -> Result<AccessList, SchemaError> {
    let (what, of, is_direct) = match statement {
        StatementKind::ListRoles(it) => (Subject::Roles, it.of.as_ref(), it.no_recursive),
        StatementKind::ListSuperusers => (Subject::Superusers, None, false),
        StatementKind::ListUsers => (Subject::Users, None, false),
        StatementKind::ListServiceLevels(it) => (Subject::Levels(it.clone()), None, false),
        StatementKind::ListPermissions(it) => {
            let on = it
                .on
                .as_ref()
                .map(|on| resource(on, keyspace))
                .transpose()?;
            (
                Subject::Permissions(permissions(&it.permissions), on),
                it.of.as_ref(),
                it.no_recursive,
            )
        }
        other => unreachable!("{} is not a role or service level statement", other.verb()),
    };
    Ok(AccessList {
        what,
        of: of.map(name).transpose()?,
        is_recursive: !is_direct,
    })
}

pub(crate) fn check_text(text: &str) -> Result<&str, SchemaError> {
    if text.len() > NAME_BYTES_MAX || text.contains(char::is_control) {
        return Err(SchemaError::invalid(format!(
            "role names and options must not exceed {NAME_BYTES_MAX} bytes or contain control characters"
        )));
    }
    Ok(text)
}

fn name(name: &Name) -> Result<Arc<str>, SchemaError> {
    if name.as_str().is_empty() {
        return Err(SchemaError::invalid(
            "The name of a role, identity or service level can't be an empty string",
        )
        .at(""));
    }
    check_text(name.as_str()).map(Arc::from)
}

fn level(level: &Name) -> Result<Arc<str>, SchemaError> {
    level_name(name(level)?)
}

pub(crate) fn level_name(name: Arc<str>) -> Result<Arc<str>, SchemaError> {
    if name.starts_with('$') || *name == *ServiceLevel::DEFAULT {
        return Err(SchemaError::invalid(
            "The service level default, and names starting with '$', are reserved",
        )
        .at(&name));
    }
    Ok(name)
}

fn role_options(written: &[RoleOption]) -> Result<RoleOptions, SchemaError> {
    let mut options = RoleOptions::default();
    for option in written {
        let is_duplicate = match option {
            RoleOption::Password(secret) if secret.node.0.len() > PASSWORD_BYTES_MAX => {
                return Err(SchemaError::invalid(format!(
                    "a password must not exceed {PASSWORD_BYTES_MAX} bytes"
                )));
            }
            RoleOption::Password(secret) => options
                .password
                .replace(Password::Plain(secret.node.clone()))
                .is_some(),
            RoleOption::HashedPassword(secret) => options
                .password
                .replace(Password::Imported(
                    SaltedHash::parse(&secret.node.0).map_err(SchemaError::invalid)?,
                ))
                .is_some(),
            RoleOption::GeneratedPassword(_) => {
                options.password.replace(Password::Generated).is_some()
            }
            RoleOption::Login(it) => options.can_login.replace(it.node).is_some(),
            RoleOption::Superuser(it) => options.is_superuser.replace(it.node).is_some(),
            RoleOption::Options(entries) if entries.len() > OPTIONS_MAX => {
                return Err(SchemaError::invalid(format!(
                    "a role must not have more than {OPTIONS_MAX} options"
                ))
                .at("options"));
            }
            RoleOption::Options(entries) => {
                let text = |literal: &Literal| match literal {
                    Literal::String(text) => check_text(text).map(str::to_owned),
                    other => check_text(&other.to_string()).map(str::to_owned),
                };
                let entries = entries
                    .iter()
                    .map(|(key, value)| Ok((text(&key.node)?, text(&value.node)?)));
                options
                    .custom
                    .replace(entries.collect::<Result<_, SchemaError>>()?)
                    .is_some()
            }
            RoleOption::AccessToDatacenters(names) => options
                .network
                .add(Clause::DataCenters, access_names(names)?),
            RoleOption::AccessFromCidrs(names) => {
                options.network.add(Clause::Cidrs, access_names(names)?)
            }
            RoleOption::AccessToAllDatacenters(_) => {
                options.network.add(Clause::DataCenters, Names::new())
            }
            RoleOption::AccessFromAllCidrs(_) => options.network.add(Clause::Cidrs, Names::new()),
        };
        if is_duplicate {
            return Err(SchemaError::syntax(
                "Multiple definitions for one option of a role",
            ));
        }
    }
    Ok(options)
}

fn access_names(written: &[Spanned<Box<str>>]) -> Result<Names, SchemaError> {
    assert!(
        !written.is_empty(),
        "an empty set would mean ALL, so the grammar has none"
    );
    written
        .iter()
        .map(|name| check_text(&name.node).map(str::to_owned))
        .collect()
}

fn user_options(
    password: Option<&UserPassword>,
    is_superuser: Option<bool>,
) -> Result<RoleOptions, SchemaError> {
    let password = password.cloned().map(|password| match password {
        UserPassword::Plain(secret) => RoleOption::Password(secret),
        UserPassword::Generated(span) => RoleOption::GeneratedPassword(span),
        UserPassword::Hashed(secret) => RoleOption::HashedPassword(secret),
    });
    Ok(RoleOptions {
        is_superuser,
        ..role_options(password.as_slice())?
    })
}

fn granted(
    what: &Granted,
    keyspace: Option<&str>,
    of_role: fn(Arc<str>) -> Action,
    of_permissions: fn(Permissions, Resource) -> Action,
) -> Result<Action, SchemaError> {
    let (named, resource) = match what {
        Granted::Role(role) => return name(role).map(of_role),
        Granted::Permissions(named, on) => (permissions(named), resource(on, keyspace)?),
    };
    let applicable = resource.applicable();
    if named.within(applicable).is_empty() {
        return Err(SchemaError::invalid(format!(
            "Resource {resource} does not support any of the requested permissions"
        ))
        .help(format!("it supports {applicable}")));
    }
    Ok(of_permissions(named.within(applicable), resource))
}

fn permissions(written: &syntax::Permissions) -> Permissions {
    match written {
        syntax::Permissions::All => Permissions::ALL,
        syntax::Permissions::List(list) => list.iter().map(|one| one.node).collect(),
    }
}

fn resource(written: &syntax::Resource, keyspace: Option<&str>) -> Result<Resource, SchemaError> {
    use syntax::Resource as Written;
    Ok(match written {
        Written::AllKeyspaces => Resource::AllKeyspaces,
        Written::Keyspace(it) => Resource::Keyspace(name(it)?),
        Written::AllTables(it) => Resource::AllTables(name(it)?),
        Written::Table(it) => match it.keyspace.as_ref().map(Name::as_str).or(keyspace) {
            Some(keyspace) => Resource::Table(keyspace.into(), name(&it.name)?),
            None => {
                return Err(SchemaError::invalid("No keyspace has been specified")
                    .at(it.name.as_str())
                    .help("USE a keyspace, specify keyspace.table, or use ON KEYSPACE"));
            }
        },
        Written::AllRoles => Resource::AllRoles,
        Written::Role(it) => Resource::Role(name(it)?),
        Written::AllFunctions(None) => Resource::AllFunctions,
        Written::AllFunctions(Some(it)) => Resource::FunctionsIn(name(it)?),
        Written::Function(it, types) => {
            let Some(keyspace) = it.keyspace.as_ref().map(Name::as_str).or(keyspace) else {
                return Err(SchemaError::invalid("No keyspace has been specified")
                    .at(it.name.as_str())
                    .help("USE a keyspace, or specify keyspace.function"));
            };
            Resource::function(
                keyspace,
                signature::from_statement(keyspace, it.name.as_str(), types)?,
            )
        }
        Written::AllMbeans => Resource::AllMbeans,
        Written::Mbean(it) => Resource::Mbean(check_text(&it.node)?.into()),
        Written::AllServiceLevels => Resource::AllServiceLevels,
        Written::ServiceLevel(it) => {
            return Err(
                SchemaError::invalid("a single service level has no permissions")
                    .at(it.as_str())
                    .help("use ON ALL SERVICE LEVELS"),
            );
        }
    })
}

fn level_options(written: &[Property]) -> Result<Vec<LevelOption>, SchemaError> {
    let mut options = Vec::new();
    for Property { name, value } in written {
        let option =
            level_option(name.as_str(), &value.node).map_err(|error| error.at(name.as_str()))?;
        if options
            .iter()
            .any(|earlier| std::mem::discriminant(earlier) == std::mem::discriminant(&option))
        {
            return Err(
                SchemaError::syntax(format!("Multiple definitions for property '{name}'"))
                    .at(name.as_str()),
            );
        }
        options.push(option);
    }
    Ok(options)
}

/// Whether a service level can have this timeout.
pub(crate) fn is_timeout(timeout: CqlDuration) -> bool {
    const MILLISECOND: i64 = 1_000_000;
    const DAY: i64 = 86_400_000 * MILLISECOND;
    (timeout.months, timeout.days) == (0, 0)
        && (0..=DAY).contains(&timeout.nanos)
        && timeout.nanos % MILLISECOND == 0
}

fn level_option(name: &str, value: &PropertyValue) -> Result<LevelOption, SchemaError> {
    let text = match value {
        PropertyValue::Literal(Literal::Null) => None,
        PropertyValue::Literal(
            Literal::String(text) | Literal::Duration(text) | Literal::Integer(text),
        ) => Some(&**text),
        PropertyValue::Word(word) => Some(word.as_str()),
        PropertyValue::Literal(_) | PropertyValue::Map(_) => Some(""),
    };
    match (name, text) {
        ("timeout", None) => Ok(LevelOption::Timeout(None)),
        ("timeout", Some(text)) => match CqlDuration::parse(text) {
            Ok(timeout) if !text.is_empty() && is_timeout(timeout) => Ok(LevelOption::Timeout(Some(timeout))),
            _ => Err(SchemaError::invalid("Timeout values are nonnegative durations in whole milliseconds, without days or months, up to 24h").help("write 500ms, 10s or null")),
        },
        ("workload_type", None | Some("unspecified")) => Ok(LevelOption::Workload(None)),
        ("workload_type", Some("interactive")) => Ok(LevelOption::Workload(Some(WorkloadType::Interactive))),
        ("workload_type", Some("batch")) => Ok(LevelOption::Workload(Some(WorkloadType::Batch))),
        ("workload_type", Some(other)) => Err(SchemaError::invalid("Invalid workload type").one_of(other, ["interactive", "batch", "unspecified"])),
        ("shares", text) => match text.map_or(Ok(ServiceLevel::SHARES_MAX), str::parse) {
            Ok(shares @ 1..=ServiceLevel::SHARES_MAX) => Ok(LevelOption::Shares(shares)),
            _ => Err(SchemaError::syntax(format!("shares must be an integer from 1 to {}", ServiceLevel::SHARES_MAX))),
        },
        _ => Err(SchemaError::syntax(format!("Unknown property '{name}'")).one_of(name, ["timeout", "workload_type", "shares"])),
    }
}
