//! The commands for materialized views and global indexes.

use std::collections::BTreeMap;

use clap::{Arg, ArgAction, ArgMatches, Command};
use http::Method;
use node_api_types::{Pair, ViewBuildStatus, ViewCheckResult};

use crate::client::{Client, escaped};
use crate::operations::{Watched, with_progress};
use crate::output::Output;
use crate::progress::Console;

pub(crate) fn commands() -> [Command; 2] {
    let keyspace = || Arg::new("keyspace").required(true);
    [
        Command::new("viewcheck")
            .about("Compare views and global indexes with their base tables; exit with 1 if rows still differ")
            .args([
                keyspace(),
                Arg::new("view").help("A materialized view or global index; default: all of the keyspace"),
                Arg::new("repair").long("repair").action(ArgAction::SetTrue).help("Repair the rows that differ"),
            ]),
        Command::new("viewbuildstatus")
            .about("Print whether a view, or a global or unique index, is built; exit with 1 if it is not")
            // Left to itself, clap would show the view as optional.
            .override_usage("messina nodetool viewbuildstatus [OPTIONS] <keyspace> <view>\n       messina nodetool viewbuildstatus [OPTIONS] <keyspace>.<view>")
            .args([
                keyspace().help("The keyspace, or KEYSPACE.VIEW"),
                Arg::new("view").help("The name of the view or index, unless the first argument has it"),
            ]),
    ]
}

/// The keyspace and the view, which may be given as one argument.
fn names(given: &ArgMatches) -> (&str, Option<&str>) {
    let text = |name| given.get_one::<String>(name).map(String::as_str);
    let keyspace = text("keyspace").unwrap_or_default();
    match (text("view"), keyspace.split_once('.')) {
        (None, Some((keyspace, view))) => (keyspace, Some(view)),
        (view, _) => (keyspace, view),
    }
}

pub(crate) async fn check(
    node: &Client<'_>,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let ((keyspace, view), repair) = (names(given), given.get_flag("repair"));
    let views: Vec<String> = match view {
        Some(view) => vec![view.to_owned()],
        None => {
            node.get(&format!("/storage_service/views/{}", escaped(keyspace)))
                .await?
        }
    };
    let mut results = BTreeMap::new();
    if views.is_empty() {
        return Ok(Output::new(
            [format!(
                "Keyspace {keyspace} has no materialized views or global indexes."
            )],
            results,
        ));
    }
    let (mut lines, mut unrepaired, mut has_failed) = (Vec::new(), 0, false);
    for view in &views {
        let path = format!(
            "/storage_service/view_check/{}/{}?repair={repair}",
            escaped(keyspace),
            escaped(view)
        );
        let watched = Watched::ViewCheck(keyspace, view);
        let response = with_progress(node, node.wait(Method::POST, &path), &watched, console).await;
        match response.and_then(|body| Client::parse::<ViewCheckResult>(&body)) {
            Ok(result) => {
                unrepaired += result.unrepaired();
                lines.push(format!("{keyspace}.{view}: {}", describe(&result)));
                results.insert(view, result);
            }
            Err(why) => {
                has_failed = true;
                lines.push(why);
            }
        }
    }
    if unrepaired > 0 {
        lines.push(if repair {
            format!("{unrepaired} rows could not be repaired: the view has newer writes than the base table. Write their base rows again, or create the view anew. In a unique index they are duplicates, which creating it anew names. First look in the logs of the nodes for a base row that is too large for a strongly consistent view.")
        } else {
            format!("{unrepaired} rows differ; repair them with --repair.")
        });
    }
    if has_failed || unrepaired > 0 {
        return Err(lines.join("\n"));
    }
    Ok(Output::new(lines, results))
}

fn describe(result: &ViewCheckResult) -> String {
    let ViewCheckResult {
        base_rows,
        view_rows,
        missing,
        surplus,
        different,
        skipped,
        repaired,
    } = result;
    format!(
        "{base_rows} base rows, {view_rows} view rows; {missing} missing, {surplus} surplus, {different} different, {skipped} skipped, {repaired} repaired"
    )
}

pub(crate) async fn build_status(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let (keyspace, Some(view)) = names(given) else {
        return Err(
            "name a view: `viewbuildstatus KEYSPACE VIEW` or `viewbuildstatus KEYSPACE.VIEW`"
                .to_owned(),
        );
    };
    let path = format!(
        "/storage_service/view_build_statuses/{}/{}",
        escaped(keyspace),
        escaped(view)
    );
    let statuses: Vec<Pair<String>> = node.get(&path).await?;
    if statuses
        .iter()
        .all(|one| one.value == ViewBuildStatus::Success.as_str())
    {
        return Ok(Output::message(&format!(
            "{keyspace}.{view} has finished building"
        )));
    }
    let row = |host: &str, status: &str| format!("\n{host:15}  {status}");
    let rows = String::from_iter(statuses.iter().map(|one| row(&one.key, &one.value)));
    Err(format!(
        "{keyspace}.{view} has not finished building; node status is below.\n{}{rows}",
        row("Host", "Info")
    ))
}
