//! The commands of Cassandra's and ScyllaDB's nodetool that have no counterpart, and why.

use clap::error::ContextKind;

/// Commands, separated by spaces, and their reason.
const REASONS: &[(&str, &str)] = &[
    (
        "repair_admin autorepairstatus getautorepairconfig setautorepairconfig sstablerepairedset",
        "incremental repairs need no administration, and the live options `auto_repair_*` schedule them; see `tasks list repair` and docs/operations/repair.md",
    ),
    (
        "backup restore enablebackup disablebackup statusbackup getsnapshotthrottle setsnapshotthrottle",
        "use `messina backup` and `messina restore`, which `setstreamthroughput` limits; see docs/operations/backup.md",
    ),
    (
        "refresh import",
        "SSTables cannot be loaded; load the rows with DSBulk or cqlsh COPY",
    ),
    (
        "getsstables sstableinfo datapaths relocatesstables",
        "a data file can hold several tables; SELECT * FROM MUTATION_FRAGMENTS(table) shows what is stored",
    ),
    (
        "upgradesstables garbagecollect forcecompact recompress_sstables",
        "use `compact`, which rewrites all data files and purges what it may",
    ),
    (
        "stop",
        "a running compaction cannot be interrupted; `disableautocompaction` prevents the next one",
    ),
    (
        "getcompactionthroughput setcompactionthroughput getcompactionthreshold setcompactionthreshold getconcurrentcompactors setconcurrentcompactors",
        "at most one compaction runs for each shard, at low CPU priority and without a throttle; `disableautocompaction` pauses them",
    ),
    (
        "enablegossip disablegossip",
        "heartbeats cannot be switched off; use `disablebinary` to keep clients away, or `drain` before a stop",
    ),
    (
        "excludenode assassinate",
        "use `removenode`, whose --ignore-dead-nodes excludes other dead nodes",
    ),
    (
        "move join bootstrap",
        "tokens are fixed when a node first starts, and the balancer moves tablets by itself; see `tasks`",
    ),
    (
        "migrate-to-tablets",
        "a keyspace cannot switch between vnodes and tablets; create another one and copy the rows",
    ),
    (
        "stopdaemon",
        "send SIGTERM to the node, or stop its service",
    ),
    (
        "tpstats gcstats sjk getconcurrency setconcurrency",
        "there is no JVM and there are no thread pools for requests; see docs/operations/monitoring.md",
    ),
    (
        "invalidatekeycache invalidaterowcache invalidatecountercache setcachecapacity setcachekeystosave",
        "the option `memory` sizes the row and block caches, which need no invalidation; there is no key or counter cache",
    ),
    (
        "refreshsizeestimates",
        "estimates are computed when they are read; `flush` makes them count recent writes",
    ),
    (
        "cidrfilteringstats",
        "the log names each login that is rejected or only monitored; see docs/operations/network-access.md",
    ),
    (
        "reloadssl",
        "certificates are reloaded when their files change",
    ),
    (
        "enableauditlog disableauditlog getauditlog enablefullquerylog disablefullquerylog",
        "use the live option `audit`; see docs/operations/security.md",
    ),
    (
        "getinterdcstreamthroughput setinterdcstreamthroughput",
        "one limit covers all streams; use `setstreamthroughput`",
    ),
];

/// The message for a subcommand that is not declared.
pub(crate) fn explain(error: &clap::Error) -> String {
    let name = error
        .get(ContextKind::InvalidSubcommand)
        .map(ToString::to_string)
        .unwrap_or_default();
    let found = REASONS.iter().find(|(names, _)| {
        names
            .split(' ')
            .any(|known| known.eq_ignore_ascii_case(&name))
    });
    match found {
        Some((_, why)) => format!("{name} is not supported: {why}"),
        None => format!(
            "{error}Operations that are not supported yet are listed in docs/guide/limits.md (GET /limits)."
        ),
    }
}
