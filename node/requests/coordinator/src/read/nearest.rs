//! Vector searches: replicas name their nearest rows, which are then read as any rows are, and scored again.
//!
//! A replica that is behind may name rows that are gone or have another vector. The result stands if its last row is no farther
//! than the last candidate, as no other row can then be nearer on any replica; otherwise the search asks for more.
//! Past the most that a replica names, it scans the table.

use std::sync::Arc;

use cql_mutation::{
    Neighbour, PageLimit, Partitions, Ranking, ReadCommand, ReadResult, ReadStats, Scorer,
};
use cql_schema::Table;
use cql_types::{HostId, length_usize};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_env::injected_bug;
use node_replica::{
    PART_BYTES_MAX, ReadCause, ReadError, ReadHosts, ReadMode, ReadPage, ReadPermit, SearchPart,
    route_search,
};

use super::executor::ReplicatedRead;
use super::page_reader::{PageReader, split};
use crate::plan::Replicas;

/// Of a page of candidates or of a scan.
const PAGE_ROWS: u64 = 1_000;

/// Parts of one search that are on their way at a time.
const PARTS_IN_FLIGHT: usize = 16;

/// The nearest rows, nearest first.
pub(super) async fn read_page(
    reader: &PageReader<'_>,
    table: &Arc<Table>,
    command: &ReadCommand,
    mut permit: ReadPermit,
) -> Result<ReadPage, ReadError> {
    let Some(nearest) = &command.nearest else {
        unreachable!("a read without a vector was planned as a search")
    };
    let Ok(scorer) = Scorer::new(table, nearest, command.now) else {
        unreachable!("the vector of a search is checked when it is bound")
    };
    let limit = length_usize(command.rows_left());
    let mut search = ReadCommand {
        columns: nearest.columns(command),
        page: PageLimit {
            bytes: PART_BYTES_MAX,
            row_bytes: reader.memory.largest_row_bytes(),
            ..PageLimit::NONE
        },
        ..command.clone()
    };
    let (mut next, mut stats) = (limit, ReadStats::default());
    while !reader.context.deadline.has_passed() {
        let count = next;
        next = count.saturating_mul(4).saturating_add(8);
        let mut candidates;
        if count <= Ranking::LIMIT_MAX {
            search.row_limit = Some(count as u64);
            let responses = rankings(reader, table, &search).await?;
            responses
                .iter()
                .for_each(|response| stats.add(response.stats));
            candidates = Ranking::of_responses(&responses, count);
            if count > limit {
                // Only the rows of the result are read with all their columns.
                let (unseen, rows) = (
                    candidates.threshold(),
                    candidates.rows().iter().map(Neighbour::row),
                );
                let named = nearest.read_of(table, &search, rows);
                (candidates, permit) = rank(reader, table, named, &scorer, limit, permit).await?;
                if !is_final(candidates.threshold(), unseen) {
                    continue;
                }
            }
        } else {
            let scan = ReadCommand {
                nearest: None,
                row_limit: None,
                ..search.clone()
            };
            (candidates, permit) = rank(reader, table, scan, &scorer, limit, permit).await?;
        }
        let named = nearest.read_of(table, command, candidates.rows().iter().map(Neighbour::row));
        let mut page = reader.read(table, named, permit).await?;
        if page.more.is_some() {
            return Err(ReadError::Rejected(ReadCause::SearchTooLarge(
                command.page.bytes,
            )));
        }
        let (rows, last) = scorer.nearest_rows(&page.parts, limit);
        if is_final(last, candidates.threshold())
            || injected_bug!(reader.replicated.bugs, TrustNearestCandidates)
        {
            page.parts = vec![rows];
            page.stats.add(stats);
            return Ok(page);
        }
        (_, permit) = split(page);
    }
    Err(reader.deadline().timed_out())
}

/// Whether rows up to this distance are the nearest, if those that were not read are at `unseen` or beyond.
fn is_final(last: Option<f32>, unseen: Option<f32>) -> bool {
    unseen.is_none_or(|unseen| last.is_some_and(|last| last.total_cmp(&unseen).is_le()))
}

/// The nearest rows of a plain read, page by page.
async fn rank(
    reader: &PageReader<'_>,
    table: &Arc<Table>,
    mut command: ReadCommand,
    scorer: &Scorer<'_>,
    limit: usize,
    mut permit: ReadPermit,
) -> Result<(Ranking, ReadPermit), ReadError> {
    let mut ranking = Ranking::new(limit);
    command.page.rows = PAGE_ROWS;
    loop {
        let page;
        (page, permit) = split(reader.read(table, command.clone(), permit).await?);
        let rows = page.parts.iter().flat_map(|part| scorer.neighbours(part));
        rows.for_each(|row| ranking.add(row));
        match page.more {
            None => return Ok((ranking, permit)),
            more => command.resume = more,
        }
    }
}

/// The nearest rows of each part, from as many of its replicas as the level needs.
async fn rankings(
    reader: &PageReader<'_>,
    table: &Arc<Table>,
    search: &ReadCommand,
) -> Result<Vec<ReadResult>, ReadError> {
    let (local, deadline) = (reader.local, reader.context.deadline);
    loop {
        let version = local.state().topology.version;
        match rankings_now(reader, table, search).await {
            Err(error) if error.is_stale() => {
                let newer =
                    deadline.run(local.await_state(|state| state.topology.version > version));
                newer
                    .await
                    .map_err(|_| ReadError::Timeout(ReadCause::Replica(Box::new(error))))?;
            }
            found => return found,
        }
    }
}

/// As [`rankings`], by the current topology.
async fn rankings_now(
    reader: &PageReader<'_>,
    table: &Arc<Table>,
    search: &ReadCommand,
) -> Result<Vec<ReadResult>, ReadError> {
    let (replicated, context) = (reader.replicated, reader.context);
    let route = reader
        .local
        .state()
        .route(table.id)
        .ok_or_else(|| ReadError::no_table(table))?;
    if !route.has_remote_replicas() {
        drop(route);
        return Ok(vec![
            reader
                .local
                .read_local(table, search, ReadMode::Paged, context.deadline)
                .await?,
        ]);
    }
    let needs_several = reader.replicas == Replicas::Several;
    let needs_barriers = reader.replicas == Replicas::StronglyConsistent;
    // A read barrier covers all tablets between the first and the last, so only neighbours can share one.
    let (mut run, mut before) = (0, None);
    let parts = route_search(&route, table, search, |token| {
        let mut hosts = ReadHosts::new(route.replica_sets(token), needs_several);
        hosts.hosts.sort_unstable();
        if needs_barriers
            && matches!(search.partitions, Partitions::Range { .. })
            && before.as_ref() != Some(&hosts)
        {
            (run, before) = (run + 1, Some(hosts.clone()));
        }
        Some((hosts, run))
    });
    let parts = parts.unwrap_or_default();
    drop(route);
    if needs_barriers {
        let reads = parts.iter().map(async |(_, part)| {
            replicated
                .strong
                .read(table, &part.command(search), ReadMode::Paged, context)
                .await
        });
        return stream::iter(reads)
            .buffered(PARTS_IN_FLIGHT)
            .try_collect()
            .await;
    }
    let hold = reader.local.replica().hold_version();
    let context = context.at_version(hold.version());
    let mut reads: Vec<(ReplicatedRead<'_>, &SearchPart)> = Vec::new();
    for ((hosts, _), part) in &parts {
        let mut read =
            replicated.choose_replicas(hosts, table, search, ReadMode::Paged, context)?;
        read.may_speculate = false;
        reads.push((read, part));
    }
    let send = async |host, part: &SearchPart| {
        replicated
            .remote
            .read_rows(host, table, &part.command(search), ReadMode::Paged, context)
            .await
    };
    if !needs_several && let Some(nodes) = by_nearest_replica(&reads) {
        let searches = stream::iter(&nodes).map(|(host, part)| send(*host, part));
        // After a failure, each part tries its other replicas.
        if let Ok(responses) = searches.buffered(PARTS_IN_FLIGHT).try_collect().await {
            return Ok(responses);
        }
    }
    let searches = stream::iter(&reads)
        .map(|(read, part)| replicated.query_replicas(read, |host, _| send(host, part)));
    let responses: Vec<_> = searches.buffered(PARTS_IN_FLIGHT).try_collect().await?;
    Ok(responses
        .into_iter()
        .flatten()
        .map(|(_, ranking)| ranking)
        .collect())
}

/// One search for each node, if that takes fewer than one for each set of replicas.
fn by_nearest_replica(
    reads: &[(ReplicatedRead<'_>, &SearchPart)],
) -> Option<Vec<(HostId, SearchPart)>> {
    let mut nodes: Vec<(HostId, SearchPart)> = Vec::new();
    for (read, part) in reads {
        let host = *read.hosts.iter().find(|host| read.quorum.can_use(**host))?;
        match nodes.iter_mut().find(|(known, _)| *known == host) {
            Some((_, known)) => known.extend(part),
            None => nodes.push((host, SearchPart::clone(part))),
        }
    }
    (nodes.len() < reads.len()).then_some(nodes)
}
