//! `MUTATION_FRAGMENTS`: mutation reads of the tablets that this node stores, whatever the consistency level.

use std::collections::VecDeque;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{FragmentPage, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::Token;
use node_replica::{
    LogPosition, ReadCause, ReadDeadline, ReadError, ReadMode, ReadPage, ShardView,
};
use tokio::task::yield_now;

use super::paged::PagedReader;
use crate::options::RequestOptions;

pub(crate) async fn read(
    reader: Rc<PagedReader>,
    base: Arc<Table>,
    table: Arc<Table>,
    mut command: ReadCommand,
    options: RequestOptions,
) -> Result<ReadPage, ReadError> {
    let PagedReader { local, memory, .. } = &*reader;
    let timeout = reader.page_timeout(&command, options);
    let mut deadline = ReadDeadline::after(timeout);
    let mut permit = memory
        .acquire_pausing(command.page.bytes, &mut deadline.at)
        .await?;
    let is_paged = command.page.rows != u64::MAX;
    if is_paged {
        command.page.bytes = command.page.bytes.min(permit.response_bytes());
    }
    let parts = local_parts(&local.state(), &base, &command).map_err(ReadError::Rejected)?;
    let mut page = FragmentPage::new(&base, &table, &command, parts)
        .ok_or(ReadError::Rejected(ReadCause::FragmentPagingState))?;
    while let Some(read) = page.next_read() {
        if is_paged && deadline.at.remaining() < timeout / 2 && page.has_advanced() {
            break;
        }
        if deadline.at.has_passed() {
            return Err(deadline.timed_out());
        }
        if page.filled_bytes() > permit.response_bytes() {
            memory
                .acquire_large(&mut permit, page.filled_bytes(), deadline.at)
                .await?;
        }
        let reading = local.read_mutations(&base, &read, ReadMode::Paged, deadline.at);
        let answer = deadline
            .at
            .run(reading)
            .await
            .map_err(|_| deadline.timed_out())?;
        if let Err(ReadError::RowOutgrowsPage) = answer {
            return Err(ReadError::Rejected(ReadCause::RowTooLarge(
                memory.largest_row_bytes(),
            )));
        }
        page.add_answer(answer?);
        yield_now().await;
    }
    // A mutation read returns only what is durable.
    Ok(ReadPage {
        permit: Some(permit),
        ..ReadPage::of(page.into_result(), LogPosition::NONE)
    })
}

/// The keys or tablets of this node that are left to read.
fn local_parts(
    state: &ShardView,
    base: &Table,
    command: &ReadCommand,
) -> Result<VecDeque<Partitions>, ReadCause> {
    let (Some(route), Some(map)) = (state.route(base.id), state.tablets.get(base.id)) else {
        return Err(ReadCause::NoFragments);
    };
    let is_here = |token| route.owner(token).is_some();
    let resume = command.resume.as_deref();
    if resume.is_some_and(|at| !is_here(at.token)) {
        return Err(ReadCause::FragmentPagingState);
    }
    Ok(match &command.partitions {
        Partitions::Keys(keys) => {
            let done = resume.and_then(|at| keys.iter().position(|key| *key == at.key));
            keys.iter()
                .skip(done.map_or(0, |done| done + 1))
                .filter(|key| is_here(base.token(key)))
                .map(|key| Partitions::Keys(vec![key.clone()]))
                .collect()
        }
        Partitions::Range { start, end } => {
            let from = resume.map_or(Token::MIN, |at| at.token);
            let parts = map.ranges().filter_map(|(first, tablet)| {
                let first = inside(*start, 1, first)?.max(first).max(from);
                let last = inside(*end, -1, tablet.last_token)?.min(tablet.last_token);
                (first <= last && is_here(last)).then_some(Partitions::Range {
                    start: Bound::Included(first),
                    end: Bound::Included(last),
                })
            });
            parts.collect()
        }
    })
}

/// The outermost token that a bound includes; `None` if there is none.
fn inside(bound: Bound<Token>, step: i64, unbounded: Token) -> Option<Token> {
    match bound {
        Bound::Included(token) => Some(token),
        Bound::Excluded(token) => token.0.checked_add(step).map(Token),
        Bound::Unbounded => Some(unbounded),
    }
}
