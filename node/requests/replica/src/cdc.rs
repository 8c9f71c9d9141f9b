//! Where the change records of a write are stored, and what a write needs that has waited.

use cql_mutation::cdc::{self, Capturer};
use cql_mutation::{ClusteringKey, Mutation, PARTITION_END, digest_128};
use cql_types::{CdcStream, Token, Uuid};
use node_env::{NodeClock, injected_bug};
use node_paxos::state_row;

use crate::view::{Route, ShardView};

/// The token of the log partition for a write: the last one that its stream and its tablet have in common.
#[must_use]
pub fn log_token(write: Token, last_of_tablet: Token) -> Token {
    CdcStream::of(write).last_token().min(last_of_tablet)
}

/// Takes the capture out of a write, and returns its change records for the partitions at `token`.
pub fn take_log_mutations(
    route: &Route,
    write: &mut Mutation,
    token: Token,
) -> impl Iterator<Item = Mutation> + use<> {
    let both = write.update.capture.take().zip(route.cdc_log());
    // The log that it was captured for may have been dropped.
    let both = both.filter(|(capture, log)| capture.generation() >= log.created_at);
    let records = both.map(|(capture, log)| cdc::log_mutations(write, &capture, log.table, token));
    records.into_iter().flatten()
}

/// Prepares the writes of clients for the replicas of `state`, so that no feed misses one that was
/// planned before CDC was enabled, has waited long, or belongs to another tablet by now.
#[inline]
pub fn refresh_captures(state: &ShardView, clock: &NodeClock, writes: &mut [Mutation]) {
    for write in writes {
        if let Some(route) = state.route(write.table)
            && route.cdc_log().is_some()
        {
            refresh(state, &route, clock, write);
        }
    }
}

#[inline(never)]
fn refresh(state: &ShardView, route: &Route, clock: &NodeClock, write: &mut Mutation) {
    if let Some((table, log)) = route.captured_table().zip(route.cdc_log()) {
        let (paxos_state, time) = (state_row::take(&mut write.update), clock.newest_time());
        let needs_values =
            !table.options.cdc.keys_only && !injected_bug!(state.local.bugs, CdcRetryWithoutValues);
        write.update.capture.take_if(|capture| {
            capture.generation() < log.created_at
                || capture.generation() < log.generation && capture.has_only_keys() && needs_values
        });
        let is_empty = write.update.is_empty();
        match &mut write.update.capture {
            Some(capture) if capture.generation() < log.generation => capture.copy_at(time),
            Some(_) if injected_bug!(state.local.bugs, CdcWithoutLateCopy) => {}
            Some(_) => _ = cdc::copy_if_late(&mut write.update, time),
            None if is_empty => {}
            None => {
                // The ID follows from the write, so that its retries give the same record.
                let mut bytes = Vec::new();
                write.encode(&mut bytes);
                let (id, _) = Uuid::from_u128(digest_128(&bytes)).as_u64_pair();
                let now = clock.expiry_seconds();
                let capturer = Capturer {
                    table,
                    id,
                    time,
                    now,
                };
                if let Err(error) = capturer.capture(&write.key, &mut write.update, None) {
                    tracing::warn!(keyspace = %table.keyspace, table = %table.name, %error, "the CDC log lacks a write that was accepted before CDC was enabled");
                }
            }
        }
        let paxos_state = paxos_state.map(|row| (ClusteringKey::new(PARTITION_END), row));
        write.update.rows.extend(paxos_state);
    }
    if let Some(capture) = &mut write.update.capture {
        capture.token = Some(log_token(write.token, route.tablet(write.token).last_token));
    }
}
