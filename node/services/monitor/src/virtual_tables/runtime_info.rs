//! `system.runtime_info`: how the node is doing. What it does not count has no row.

use system_tables::system;

use super::view::{NodeView, Rows, RowsResult};
use crate::metrics::resident_bytes;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let node = &view.node;
    let engine = node.storage.engine().cached_stats();
    let uptime = node.env.clock.monotonic().saturating_sub(node.started);
    let generic = [
        ("gossip_active", "false".to_owned()),
        ("incremental_backup_enabled", "false".to_owned()),
        ("load", engine.disk_bytes.to_string()),
        (
            "trace_probability",
            node.clients.sampling.load().probability.to_string(),
        ),
        ("uptime", uptime.as_secs().to_string()),
    ];
    add_group(view, rows, "generic", generic)?;
    let memory = view.config.memory_split();
    let unflushed = view.stores.iter().map(|store| store.status.unflushed_bytes);
    let of_part = ["memory_total", "memory_used", "memory_free"];
    for (group, items, total, used) in [
        (
            "memory",
            ["total", "used", "free"],
            view.config.memory().0,
            resident_bytes(),
        ),
        ("memtable", of_part, memory.memtables, Some(unflushed.sum())),
        ("cache", of_part, memory.caches, Some(engine.cache_bytes)),
    ] {
        let free = used.map(|used| total.saturating_sub(used));
        let items = items.into_iter().zip([Some(total), used, free]);
        let items = items.filter_map(|(item, bytes)| Some((item, bytes?.to_string())));
        add_group(view, rows, group, items)?;
    }
    Ok(())
}

fn add_group(
    view: &NodeView,
    rows: &mut Rows<'_>,
    group: &str,
    items: impl IntoIterator<Item = (&'static str, String)>,
) -> RowsResult {
    let key = system::runtime_info::Key {
        group: group.to_owned(),
    };
    for (item, value) in items {
        let item = item.to_owned();
        let row = system::runtime_info::Row { item, value };
        rows.add(system::runtime_info::insert(&key, &row, view.now))?;
    }
    Ok(())
}
