//! Traces of tools that need JMX or Cassandra's files.

use cql_client::quote_identifier;
use futures_util::{StreamExt, stream};

use super::catalog::Scope;
use super::report::{Level, Report};

const MEDUSA: &str = "Medusa finds no SSTables on Messina, and reports an empty backup as a success. Replace it as docs/operations/backup.md describes.";
const MANAGER: &str = "OpsCenter and ScyllaDB Manager cannot manage Messina. Use its console, scheduled backups and automatic repair.";
const REAPER: &str =
    "Reaper needs JMX. Messina repairs by itself, so you need neither Reaper nor its keyspace.";
const SIDECAR: &str = "Cassandra Sidecar and its bulk readers and writers need JMX and SSTables. Use the REST API and CQL.";
const SCRIPTS: &str = "Something takes snapshots. If it copies their files, replace it as docs/operations/backup.md describes.";

pub(super) async fn check(scope: &Scope<'_>, report: &mut Report) {
    let from = &scope.from;
    // A tool's keyspace counts even if it is not copied.
    let tables = from
        .select(None, "keyspace_name, table_name FROM system_schema.tables")
        .await;
    for table in report.rows("the keyspaces of tools", tables) {
        let keyspace = table.text("keyspace_name");
        let text = match (keyspace, table.text("table_name")) {
            ("reaper_db", _) | (_, "running_reapers") => REAPER,
            ("OpsCenter" | "scylla_manager", _) => MANAGER,
            ("sidecar_internal", _) => SIDECAR,
            _ => continue,
        };
        report.add(
            Level::Action,
            text,
            format!("the keyspace {}", quote_identifier(keyspace)),
        );
    }
    let lists = stream::iter(from.some_nodes()).map(async |node| {
        match from
            .select(Some(node), "name FROM system_views.snapshots")
            .await
        {
            Err(unread) if unread.is_absent => {
                from.select(Some(node), "snapshot_name AS name FROM system.snapshots")
                    .await
            }
            read => read,
        }
    });
    let (mut lists, mut seen) = (lists.buffered(scope.jobs), Vec::new());
    while let Some(list) = lists.next().await {
        match list {
            Ok(snapshots) => {
                for name in snapshots.iter().map(|snapshot| snapshot.text("name")) {
                    // One snapshot suffices as evidence, and a tool may have left thousands.
                    if let Some(text) =
                        advice(name, from.is_messina).filter(|text| !seen.contains(text))
                    {
                        seen.push(text);
                        report.add(Level::Action, text, format!("the snapshot {name}"));
                    }
                }
            }
            Err(unread) if unread.is_absent => {
                report.add(Level::NotChecked, "The source does not list snapshots, as before Cassandra 4.1. Run `nodetool listsnapshots`.", "snapshots of backup tools");
            }
            Err(unread) => report.unread("snapshots", &unread.why),
        }
    }
    let text = "CQL cannot show what uses JMX or reads SSTables. Look for these on the nodes and in your schedulers; docs/operations/migrating.md names their replacements.";
    for tools in [
        "backup tools that clear their snapshots, as Medusa does by default",
        "JMX exporters and Java agents",
        "Reaper with a database of its own, and scripts that call nodetool",
        "sstableloader, bulk readers and writers, and commit log archiving",
    ] {
        report.add(Level::NotChecked, text, tools);
    }
}

/// What to do about the tool that has taken a snapshot, unless the server has taken it by itself.
fn advice(snapshot: &str, is_messina: bool) -> Option<&'static str> {
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| snapshot.starts_with(prefix));
    if begins(&["medusa-"]) {
        Some(MEDUSA)
    } else if begins(&["sm_", "opscenter_"]) {
        Some(MANAGER)
    } else {
        let is_automatic =
            begins(&["dropped-", "truncated-", "pre-"]) || snapshot.contains("upgrade-");
        (!is_automatic && !is_messina).then_some(SCRIPTS)
    }
}
