//! `checklist`: what is unsafe for production on any node, grouped by finding.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use clap::{Arg, ArgAction, ArgMatches, Command};
use http::{Method, StatusCode};
use node_api_types::checklist::{Finding, NodeChecklist, Severity};
use node_env::{ColdFromIter as _, ColdSort as _};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::arguments::flag;
use crate::client::Client;
use crate::output::Output;

/// It is longer than the timeout of the node, which then says why.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The one check that no single node can make.
const NODES_DIFFER: &str = "nodes-differ";

/// A line of text lists so many nodes; JSON lists all.
const LISTED_MAX: usize = 8;

const EXIT_FAILED: u8 = 2;
const EXIT_INCOMPLETE: u8 = 3;

pub(crate) fn command() -> Command {
    Command::new("checklist")
        .about("Print the settings of all nodes that are unsafe for production, each with its remedy")
        .after_help("Exits with 0 if the cluster passes, 1 on an error, 2 on a critical finding, and otherwise 3 if a node could not be checked.")
        .args([
            flag("strict", "Exit with 2 on warnings too"),
            Arg::new("ignore")
                .long("ignore")
                .value_name("CHECK,...")
                .value_delimiter(',')
                .action(ArgAction::Append)
                .help("Accept the findings of these checks"),
        ])
}

#[derive(Deserialize)]
struct Response {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    address: IpAddr,
    state: String,
    report: Option<NodeChecklist>,
    error: Option<String>,
}

#[derive(Serialize)]
struct Group {
    #[serde(flatten)]
    finding: Finding,
    nodes: Vec<IpAddr>,
}

#[derive(Serialize)]
struct Unchecked {
    reason: String,
    nodes: Vec<IpAddr>,
}

#[derive(Serialize)]
struct Summary {
    result: &'static str,
    nodes: usize,
    checked: usize,
    findings: Vec<Group>,
    ignored: Vec<Group>,
    unchecked: Vec<Unchecked>,
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let sending = node.send(Method::GET, "/messina/cluster/checklist", Bytes::new());
    let silence = |_| format!("{}:{} does not respond", node.host, node.port);
    let response = timeout(TIMEOUT, sending).await.map_err(silence)??;
    if response.status() == StatusCode::NOT_FOUND {
        return Err(format!(
            "{}:{} has no checklist; ask the REST port of a node that runs release 0.5 or later",
            node.host, node.port
        ));
    }
    let Response { nodes } = Client::parse(&node.body_of(response)?)?;
    let ignored = given.get_many::<String>("ignore").into_iter().flatten();
    let ignored = Vec::from_iter(ignored.map(String::as_str));
    summarize(nodes, &ignored, given.get_flag("strict"))
}

fn summarize(mut nodes: Vec<Node>, ignored: &[&str], is_strict: bool) -> Result<Output, String> {
    // An excluded node can never serve again.
    nodes.retain(|node| node.state != "excluded");
    check_names(&nodes, ignored)?;
    let mut found = differences(&nodes);
    let mut unchecked = BTreeMap::<String, Vec<IpAddr>>::new();
    for node in &nodes {
        for finding in node.report.iter().flat_map(|report| &report.findings) {
            found.entry(finding.clone()).or_default().push(node.address);
        }
        let reason = match &node.report {
            Some(report) => report.error.as_deref(),
            None => node.error.as_deref().or(Some("the node sent no report")),
        };
        if let Some(reason) = reason {
            unchecked
                .entry(reason.to_owned())
                .or_default()
                .push(node.address);
        }
    }
    let groups = found
        .into_iter()
        .map(|(finding, nodes)| Group { finding, nodes });
    let (ignored, findings): (Vec<_>, Vec<_>) =
        groups.partition(|group| ignored.contains(&group.finding.check.as_str()));
    let fails = |group: &Group| is_strict || group.finding.severity == Severity::Critical;
    let (result, exit_code) = if findings.iter().any(fails) {
        ("failed", EXIT_FAILED)
    } else if nodes.is_empty() || !unchecked.is_empty() {
        ("incomplete", EXIT_INCOMPLETE)
    } else {
        ("passed", 0)
    };
    let summary = Summary {
        result,
        nodes: nodes.len(),
        checked: nodes.len() - unchecked.values().map(Vec::len).sum::<usize>(),
        findings,
        ignored,
        unchecked: unchecked
            .into_iter()
            .map(|(reason, nodes)| Unchecked { reason, nodes })
            .collect(),
    };
    Ok(Output::new(lines(&summary), summary).with_exit_code(exit_code))
}

/// The nodes say which checks exist, because they may be newer than this program.
fn check_names(nodes: &[Node], names: &[&str]) -> Result<(), String> {
    let reports = nodes.iter().filter_map(|node| node.report.as_ref());
    let of_nodes = reports.flat_map(|report| {
        report
            .checks
            .iter()
            .map(String::as_str)
            .chain([NODES_DIFFER])
    });
    let known = BTreeSet::cold_from_iter(of_nodes);
    match names
        .iter()
        .find(|name| !known.is_empty() && !known.contains(*name))
    {
        Some(name) => Err(format!(
            "--ignore names the unknown check {name:?}; the checks are {}",
            Vec::from_iter(known).join(", ")
        )),
        None => Ok(()),
    }
}

/// Returns a finding for each value of a setting other than the most common one.
fn differences(nodes: &[Node]) -> BTreeMap<Finding, Vec<IpAddr>> {
    let mut settings = BTreeMap::<&str, BTreeMap<&str, Vec<IpAddr>>>::new();
    for node in nodes {
        for (name, value) in node.report.iter().flat_map(|report| &report.settings) {
            let values = settings.entry(name).or_default();
            values.entry(value).or_default().push(node.address);
        }
    }
    let mut found = BTreeMap::new();
    for (name, values) in settings {
        let mut values = Vec::from_iter(values);
        values.cold_sort_by_key(|(_, nodes)| nodes.len());
        let Some((common, most)) = values.pop() else {
            continue;
        };
        for (value, nodes) in values {
            let finding = Finding {
                severity: Severity::Warning,
                check: NODES_DIFFER.to_owned(),
                problem: format!(
                    "{name} is `{value}`, but `{common}` on {} of the other nodes",
                    most.len()
                ),
                remedy: "make it the same on all nodes".to_owned(),
            };
            found.insert(finding, nodes);
        }
    }
    found
}

fn lines(summary: &Summary) -> Vec<String> {
    let mut lines = Vec::new();
    let mut critical = 0;
    for Group { finding, nodes } in &summary.findings {
        critical += usize::from(finding.severity == Severity::Critical);
        let severity = match finding.severity {
            Severity::Critical => "CRITICAL",
            Severity::Warning => "WARNING",
        };
        lines.extend([
            format!(
                "{severity} {} on {}",
                finding.check,
                listed(nodes, summary.nodes)
            ),
            format!("  Problem: {}", finding.problem),
            format!("  Remedy:  {}", finding.remedy),
            String::new(),
        ]);
    }
    for Unchecked { reason, nodes } in &summary.unchecked {
        let nodes = listed(nodes, summary.nodes);
        lines.extend([format!("NOT CHECKED {nodes}: {reason}"), String::new()]);
    }
    lines.push(format!(
        "Result: {}. Nodes checked: {} of {}. Critical: {critical}, warnings: {}, ignored: {}.",
        summary.result,
        summary.checked,
        summary.nodes,
        summary.findings.len() - critical,
        summary.ignored.len()
    ));
    // The values of options must not steer the terminal.
    lines
        .iter()
        .map(|line| line.replace(char::is_control, " "))
        .collect()
}

fn listed(nodes: &[IpAddr], total: usize) -> String {
    if nodes.len() == total && total > 1 {
        return format!("all {total} nodes");
    }
    let first = Vec::from_iter(nodes.iter().take(LISTED_MAX).map(IpAddr::to_string)).join(", ");
    match nodes.len().saturating_sub(LISTED_MAX) {
        0 => first,
        more => format!("{first} and {more} more (--json lists all)"),
    }
}
