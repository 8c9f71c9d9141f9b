//! `selfhealing` and `maintenance`: what self-healing does, and how to keep it off a node.

use clap::{Arg, ArgMatches, Command, value_parser};
use http::Method;
use node_api_types::SelfHealing;

use crate::arguments::{flag, text};
use crate::client::{Client, escaped};
use crate::data_at_risk::time;
use crate::output::{Output, table};

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("selfhealing")
            .about("Print whether self-healing is on, the nodes that are marked out or in maintenance, and why replicas are not rebuilt"),
        Command::new("maintenance")
            .about("Announce the maintenance of a node, during which self-healing does not rebuild its replicas")
            .args([
                Arg::new("node")
                    .value_parser(clap::builder::NonEmptyStringValueParser::new())
                    .help("Address or host ID; default: the node that is asked"),
                Arg::new("duration")
                    .long("duration")
                    .value_name("SECONDS")
                    .value_parser(value_parser!(u32))
                    .help("Let it expire after so long; default: 14400, which is four hours"),
                flag("end", "End the maintenance now").conflicts_with("duration"),
            ]),
    ]
}

/// Changes the maintenance of a node, and prints the status with that, without its notices.
pub(crate) async fn maintenance(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let name = Some(text(given, "node")).filter(|name| !name.is_empty());
    let name = name.map(|name| format!("node={}", escaped(name)));
    let duration = given.get_one::<u32>("duration");
    let duration = duration.map(|seconds| format!("duration={seconds}"));
    let query = Vec::from_iter(name.into_iter().chain(duration)).join("&");
    let separator = if query.is_empty() { "" } else { "?" };
    let method = if given.get_flag("end") {
        Method::DELETE
    } else {
        Method::POST
    };
    let path = format!("/messina/self_healing/maintenance{separator}{query}");
    node.wait(method, &path).await?;
    let mut found: SelfHealing = node.get("/messina/self_healing").await?;
    // The node renews its notices in the background, so they may still contradict the change.
    found.notices.clear();
    Ok(Output::new(lines(&found), found))
}

pub(crate) async fn status(node: &Client<'_>) -> Result<Output, String> {
    let found: SelfHealing = node.get("/messina/self_healing").await?;
    Ok(Output::new(lines(&found), found))
}

fn lines(found: &SelfHealing) -> Vec<String> {
    let mut lines = vec![match found.delay_seconds {
        0 => "Self-healing is off; set self_healing_delay_in_s to turn it on.".to_owned(),
        seconds => {
            format!("Self-healing rebuilds the replicas of a node that is down for {seconds} s.")
        }
    }];
    let time_or_dash = |seconds: Option<i64>| seconds.map_or_else(|| "-".to_owned(), time);
    let rows = found.nodes.iter().map(|one| {
        [
            one.address.clone(),
            time_or_dash(one.out_since),
            time_or_dash(one.maintenance_until),
            one.tables_to_deliver.to_string(),
            one.tables_too_old.to_string(),
        ]
    });
    if !found.nodes.is_empty() {
        let header = [
            "Node",
            "Out since",
            "Maintenance until",
            "Tables to deliver",
            "Too old",
        ];
        lines.extend(table("  ", header, rows));
    }
    lines.extend(found.notices.iter().map(|notice| format!("{notice}.")));
    if found.delivered_rows > 0 {
        lines.push(format!(
            "Rows that this node has delivered: {}.",
            found.delivered_rows
        ));
    }
    for (table, rows) in &found.too_old_rows {
        lines.push(format!(
            "Rows of {table} that were too old to be delivered: {rows}."
        ));
    }
    let error = found.delivery_error.iter();
    lines.extend(error.map(|why| format!("This node cannot deliver its rows: {why}.")));
    lines
}

#[cfg(test)]
mod tests {
    use node_api_types::HealingNode;

    use super::*;

    #[test]
    fn the_status_names_nodes_and_rows_that_were_too_old() {
        let status = SelfHealing {
            delay_seconds: 60,
            nodes: vec![HealingNode {
                address: "10.0.0.2".to_owned(),
                host_id: String::new(),
                out_since: Some(0),
                maintenance_until: None,
                tables_to_deliver: 2,
                tables_too_old: 1,
            }],
            too_old_rows: [("k.t".to_owned(), 3)].into(),
            ..SelfHealing::default()
        };
        assert_eq!(
            lines(&status),
            [
                "Self-healing rebuilds the replicas of a node that is down for 60 s.",
                "Node      Out since             Maintenance until  Tables to deliver  Too old",
                "10.0.0.2  1970-01-01T00:00:00Z  -                  2                  1",
                "Rows of k.t that were too old to be delivered: 3.",
            ]
        );
    }
}
