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
        "move join",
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
        "tpstats gcstats sjk invalidatejmxpermissionscache getconcurrency setconcurrency",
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
        "enableauditlog disableauditlog getauditlog enablefullquerylog disablefullquerylog getfullquerylog resetfullquerylog",
        "use the live option `audit`; see docs/operations/security.md",
    ),
    (
        "getinterdcstreamthroughput setinterdcstreamthroughput",
        "one limit covers all streams; use `setstreamthroughput`",
    ),
    (
        "bootstrap abortbootstrap",
        "a joining node gets its tablets from the balancer; `tasks` shows the progress, and `removenode` removes a dead node",
    ),
    (
        "truncatehints",
        "hints are kept until they are delivered or expire, because one may be the only copy of a write at ANY; `disablehandoff` stops new ones",
    ),
    (
        "pausehandoff resumehandoff",
        "the delivery of hints cannot be paused; `sethintedhandoffthrottlekb` slows it down",
    ),
    (
        "disablehintsfordc enablehintsfordc",
        "use `disablehandoff` and `enablehandoff`, which apply to all data centers",
    ),
    (
        "listpendinghints",
        "the metric messina_hint_queues counts the queues with pending hints, and system.messina_hints holds them",
    ),
    (
        "replaybatchlog getbatchlogreplaythrottle setbatchlogreplaythrottle",
        "the batchlog is replayed automatically, and the replay has no throttle of its own",
    ),
    (
        "getconcurrentviewbuilders setconcurrentviewbuilders",
        "the live option `background_work_limit_percent` sets the pace of view builds; see docs/operations/background-jobs.md",
    ),
    (
        "getauthcacheconfig setauthcacheconfig",
        "changes to roles and permissions reach every node without a cache that expires; `invalidatepermissionscache` waits for them",
    ),
    (
        "getcolumnindexsize setcolumnindexsize",
        "data files have no column index to tune",
    ),
    (
        "getdefaultrf setdefaultrf",
        "a keyspace without `replication` gets up to three replicas in each data center; give other factors in CREATE KEYSPACE",
    ),
    (
        "getguardrailsconfig setguardrailsconfig",
        "guardrails are options; see docs/operations/security.md",
    ),
    (
        "getseeds reloadseeds",
        "the option `seeds` is read when a node starts; `status` lists the members",
    ),
    (
        "failuredetector",
        "there are no phi values; `status` and `gossipinfo` show which nodes are up",
    ),
    ("profileload", "use `toppartitions`"),
    (
        "rangekeysample",
        "use `describering` for the token ranges, and `tablestats` for the size of a table",
    ),
    (
        "reloadtriggers",
        "there are no triggers; see docs/guide/cdc.md for a way to react to writes",
    ),
    (
        "enableoldprotocolversions disableoldprotocolversions",
        "versions 3 to 5 of the native protocol are always accepted",
    ),
    (
        "statusthrift enablethrift disablethrift",
        "there is no Thrift interface; use `statusbinary`, `enablebinary` and `disablebinary` for CQL",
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
