//! The commands for CIDR groups.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use http::Method;

use crate::arguments::{list_of, text};
use crate::client::{Client, escaped};
use crate::output::Output;

const PATH: &str = "/messina/cidr_groups";

pub(crate) fn commands() -> [Command; 4] {
    let group = || Arg::new("group").help("The name of the CIDR group");
    [
        Command::new("listcidrgroups")
            .about("List the CIDR groups, or the networks of one")
            .arg(group()),
        Command::new("updatecidrgroup")
            .about("Create a CIDR group, or replace its networks")
            .arg(group().required(true))
            .arg(
                Arg::new("cidrs")
                    .required(true)
                    .num_args(1..)
                    .help("Networks such as 10.1.0.0/16"),
            ),
        Command::new("dropcidrgroup")
            .about("Drop a CIDR group; the roles that name it stay restricted")
            .arg(group().required(true)),
        Command::new("getcidrgroupsofip")
            .about("List the CIDR groups with the longest prefix that matches an address")
            .arg(
                Arg::new("ip")
                    .required(true)
                    .help("An IPv4 or IPv6 address"),
            ),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
) -> Result<Output, String> {
    let group = text(given, "group");
    let path = format!("{PATH}?name={}", escaped(group));
    match name {
        "listcidrgroups" => {
            let groups: BTreeMap<String, Vec<String>> = node.get(PATH).await?;
            if group.is_empty() {
                return Ok(listing("CIDR Groups", &Vec::from_iter(groups.into_keys())));
            }
            let missing = || format!("CIDR group {group} doesn't exist");
            Ok(listing("CIDRs", groups.get(group).ok_or_else(missing)?))
        }
        "updatecidrgroup" => {
            let path = format!("{path}&cidrs={}", list_of(given, "cidrs"));
            node.wait(Method::POST, &path).await?;
            Ok(Output::silent())
        }
        "dropcidrgroup" => {
            node.wait(Method::DELETE, &path).await?;
            Ok(Output::message(&format!("Deleted CIDR group {group}")))
        }
        "getcidrgroupsofip" => {
            let path = format!("{PATH}/lookup?address={}", escaped(text(given, "ip")));
            let groups: Vec<String> = node.get(&path).await?;
            Ok(listing("CIDR Groups", &groups))
        }
        other => unreachable!("unknown command `{other}`"),
    }
}

/// As in Cassandra, an empty list has no header.
fn listing(header: &str, items: &[String]) -> Output {
    let header = (!items.is_empty()).then(|| header.to_owned());
    Output::new(header.into_iter().chain(items.iter().cloned()), items)
}
