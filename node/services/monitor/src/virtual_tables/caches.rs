//! `system_views.caches`.

use system_tables::system_views::caches::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let (node, statements) = (&view.node, &view.node.clients.statements);
    let mut blocks = sized((
        node.storage.engine().cached_stats().cache_bytes,
        Some(view.config.memory_split().caches),
    ));
    if let Some(tables) = node.table_storage.cache_lookups(&node.storage, &view.state) {
        count_lookups(
            &mut blocks,
            tables.values().map(|one| (one.hits, one.misses)),
        );
    }
    let mut prepared = sized(statements.usage());
    prepared.entry_count = statements.len().try_into().ok();
    let (bytes, capacity) = node.storage.row_cache_usage();
    let mut cached = sized((bytes, Some(capacity)));
    cached.entry_count = node.storage.cached_rows().try_into().ok();
    let shards = view.stores.iter().map(|shard| &shard.status);
    count_lookups(
        &mut cached,
        shards.map(|one| (one.row_cache_hits, one.row_cache_misses)),
    );
    for (name, row) in [
        ("chunks", blocks),
        ("prepared_statements", prepared),
        ("rows", cached),
    ] {
        rows.add(insert(&Key { name: name.into() }, &row, view.now))?;
    }
    Ok(())
}

/// Adds up pairs of hits and misses.
fn count_lookups(row: &mut Row, lookups: impl Iterator<Item = (u64, u64)>) {
    let (hits, requests) = lookups.fold((0, 0), |sum, (hits, misses)| {
        (sum.0 + hits, sum.1 + hits + misses)
    });
    row.hit_count = Some(hits.cast_signed());
    row.request_count = Some(requests.cast_signed());
    // NaN before the first request, as in Cassandra.
    row.hit_ratio = Some(hits as f64 / requests as f64);
}

fn sized((bytes, capacity): (u64, Option<u64>)) -> Row {
    Row {
        capacity_bytes: capacity.map(u64::cast_signed),
        entry_count: None,
        hit_count: None,
        hit_ratio: None,
        recent_hit_rate_per_second: None,
        recent_request_rate_per_second: None,
        request_count: None,
        size_bytes: bytes.cast_signed(),
    }
}
