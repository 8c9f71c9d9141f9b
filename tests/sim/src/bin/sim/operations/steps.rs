//! Sends the steps of a backup or restore to the nodes, as `messina backup` and `messina restore` do.

use std::collections::BTreeSet;

use cql_types::{HostId, ShardId};
use node_env::Deadline;
use node_rpc::Peers;
use node_snapshot::{
    Chunk, ColumnMap, CutStep, Description, Exported, Id, LimitedRequest, Limits, Member, Message,
    Names, Request, RestoreMarker, SavedTable, Step, StepError, route,
};
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::cluster::{Cluster, SECOND};
use super::renames::is_renamed_table;
use crate::world::TIMEOUT;

/// A table, and the rows of all its replicas.
pub(crate) struct Saved {
    pub(crate) table: SavedTable,
    pub(crate) chunks: Vec<Chunk>,
}

pub(crate) fn names() -> Names {
    Names(vec!["k".to_owned()])
}

/// An operator repeats a command after any error, and it must succeed once the faults are healed.
pub(crate) async fn repeat<T>(
    cluster: &Cluster<'_>,
    what: &str,
    attempt: impl AsyncFn() -> Result<T, String>,
) -> T {
    let mut deadline = Deadline::after(TIMEOUT);
    loop {
        cluster.world.extend_deadline(&mut deadline);
        match attempt().await {
            Ok(result) => return result,
            Err(why) => {
                tracing::info!(why, "operator: repeating {what}");
                assert!(!deadline.has_passed(), "{what} keeps failing: {why}");
            }
        }
        sleep(SECOND / 2).await;
    }
}

async fn post<T: DeserializeOwned>(
    cluster: &Cluster<'_>,
    hosts: Vec<Id>,
    step: Step,
    chunks: &[Chunk],
) -> Result<(T, Vec<Chunk>), String> {
    // With damage a node may have a key, and then exports only to a command that stores no plaintext, as with `--key-file`.
    let request = if cluster.world.variant.has_damage && matches!(step, Step::Export { .. }) {
        let limits = Limits {
            stores_no_plaintext: true,
            ..Limits::default()
        };
        LimitedRequest {
            hosts,
            step,
            limits,
        }
        .encode(chunks)
    } else {
        Message::encode(&Request { hosts, step }, chunks)
    };
    let host = cluster.any_host();
    let routing = host.call(30 * SECOND, async |node| {
        let peers = Peers::new(node.endpoint.clone(), ShardId(0));
        route(node.backups(), &peers, request).await
    });
    let response = routing.await.ok_or("the node does not respond")?;
    let response = Message::<Result<T, StepError>>::decode(response).unwrap();
    Ok((response.value?, response.chunks))
}

/// The responses of these nodes, in their order.
pub(crate) async fn on_all<T: DeserializeOwned>(
    cluster: &Cluster<'_>,
    members: &[Member],
    step: Step,
) -> Result<Vec<T>, String> {
    let hosts = members.iter().map(|member| member.host).collect();
    let (responses, _) = post::<Vec<Result<T, StepError>>>(cluster, hosts, step, &[]).await?;
    Ok(responses.into_iter().collect::<Result<_, _>>()?)
}

/// The tables that are renamed are left out, because the procedures find their tables by name.
pub(crate) async fn describe(cluster: &Cluster<'_>) -> Result<Description, String> {
    let step = Step::Describe(names());
    let (mut description, _) = post::<Description>(cluster, Vec::new(), step, &[]).await?;
    let tables = &mut description.catalog.tables;
    tables.retain(|table| !is_renamed_table(&table.name));
    Ok(description)
}

/// Has any node take a step that keeps each transaction wholly in the snapshots or out of them.
pub(crate) async fn cut<T: DeserializeOwned>(
    cluster: &Cluster<'_>,
    step: CutStep,
) -> Result<T, String> {
    Ok(post(cluster, Vec::new(), Step::Cut(step), &[]).await?.0)
}

async fn execute(cluster: &Cluster<'_>, statement: &str, column_order: &[String]) {
    let attempt = async || {
        let step = Step::Execute {
            statement: statement.to_owned(),
            column_order: column_order.to_vec(),
            unique_indexes: Vec::new(),
            awaits_rebuilds: true,
        };
        post::<Vec<String>>(cluster, Vec::new(), step, &[]).await
    };
    repeat(cluster, "a statement of a restore", attempt).await;
}

/// Whether damage may have made a node's snapshots unreadable, or has had the node replaced.
pub(crate) fn is_damaged(cluster: &Cluster<'_>, id: Id) -> bool {
    let damaged = cluster.world.damaged_snapshots.borrow();
    (damaged.as_ref()).is_some_and(|ids| ids.contains(&HostId(id.uuid())))
}

/// Reads all ranges of a table in one node's snapshot. Like the command, it leaves damaged ones to the other replicas.
pub(crate) async fn export(cluster: &Cluster<'_>, tag: &str, table: &SavedTable) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    for range in &table.ranges {
        let mut next = Some(None);
        let first_chunk = chunks.len();
        while let Some(cursor) = next {
            let step = Step::Export {
                host: range.host,
                tag: tag.to_owned(),
                table: table.id,
                first: range.first,
                cursor,
                known: Some(Vec::new()),
            };
            let attempt = async || match post(cluster, Vec::new(), step.clone(), &[]).await {
                Err(_) if is_damaged(cluster, range.host) => Ok(None),
                exported => exported.map(Some::<(Exported, _)>),
            };
            let Some((exported, sent)) = repeat(cluster, "an export", attempt).await else {
                chunks.truncate(first_chunk);
                break;
            };
            chunks.extend(sent);
            next = exported.next.map(Some);
        }
    }
    chunks
}

/// Creates a table unless it exists, with the saved column numbers.
pub(crate) async fn create(cluster: &Cluster<'_>, table: &SavedTable) {
    let mut columns = Vec::from_iter(&table.columns);
    columns.sort_by_key(|column| column.number);
    let order = Vec::from_iter(columns.iter().map(|column| column.name.clone()));
    execute(cluster, &table.create, &order).await;
}

/// Loads the rows under a marker. All nodes must have the table.
pub(crate) async fn import(cluster: &Cluster<'_>, Saved { table, chunks }: &Saved) {
    let live = repeat(cluster, "a description", async || describe(cluster).await).await;
    let target = live.catalog.table("k", &table.name).unwrap();
    let id = Id::checksum(format!("{} {}", target.id, target.truncation).as_bytes());
    let mark = async |marker: String| {
        execute(
            cluster,
            &format!("ALTER TABLE k.{} WITH comment = '{marker}'", table.name),
            &[],
        )
        .await;
    };
    mark(RestoreMarker { id, done: 0 }.to_string()).await;
    let step = Step::Import {
        table: target.id,
        truncation: target.truncation,
        restore: id,
        columns: ColumnMap::new(table, target).unwrap(),
        placement: None,
    };
    let mut seen = BTreeSet::new();
    let distinct = Vec::from_iter(
        chunks
            .iter()
            .filter(|chunk| seen.insert(chunk.info.id))
            .cloned(),
    );
    for some in distinct.chunks(3) {
        repeat(cluster, "an import", async || {
            post::<()>(cluster, Vec::new(), step.clone(), some).await
        })
        .await;
    }
    mark(String::new()).await;
}
