//! `importroles`.

use clap::{ArgMatches, Command};
use http::Method;
use node_api_types::ImportedRoles;

use crate::arguments::flag;
use crate::client::Client;
use crate::output::Output;

pub(crate) fn command() -> Command {
    Command::new("importroles")
        .about("Add the roles and permissions that were loaded into system_auth with COPY FROM")
        .arg(flag("dry-run", "Report, and change nothing"))
        .arg(flag(
            "skip-invalid",
            "Leave invalid entries out instead of refusing",
        ))
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let (dry_run, skip) = (given.get_flag("dry-run"), given.get_flag("skip-invalid"));
    let path = format!("/messina/import_roles?dry_run={dry_run}&skip_invalid={skip}");
    let done: ImportedRoles = Client::parse(&node.wait(Method::POST, &path).await?)?;
    let verb = if dry_run { "Would import" } else { "Imported" };
    let mut lines = vec![format!(
        "{verb} {} roles, {} memberships, {} grants, {} attributes and {} service levels.",
        done.roles, done.memberships, done.grants, done.attributes, done.service_levels
    )];
    for (names, what) in [
        (
            &done.existing_roles,
            "roles keep their password, LOGIN and SUPERUSER",
        ),
        (
            &done.existing_service_levels,
            "service levels keep their options",
        ),
    ] {
        if !names.is_empty() {
            lines.push(format!("Existing {what}: {}", names.join(", ")));
        }
    }
    if done.skipped > 0 {
        lines.push(format!("Invalid entries left out: {}", done.skipped));
        lines.extend(done.problems.iter().map(|problem| format!("  {problem}")));
    }
    Ok(Output::new(lines, done))
}
