//! A node's options, derived from its configuration.

mod node;

use std::time::Duration;

use cql_types::length_usize;
use node_cluster::JoinOptions;
use node_config::{CommitlogSync, Config, resident_limit};
use node_coordinator::{CoordinatorOptions, HintOptions, LargeResponses};
use node_env::Injections;
use node_env::injection::{SETTINGS, read_settings};
use node_group0::{ChangeTimeouts, Group0Options, LogRetention};
use node_membership::balancer::BalancerOptions;
use node_query::{KeyLimits, QueryLimits, QueryOptions, ShardAwareness};
use node_storage::{LogId, LogOptions, Reserve, StorageOptions, SyncMode};

use crate::error::BootError;
use crate::policy::policy;

pub use node::{Identity, NodeOptions};

/// A large answer takes more than the part of reads, so there are few.
const MEMORY_PER_LARGE_ANSWER: u64 = 256 << 20;

/// The most bytes of one row that an answer may hold. A row is the one thing in it that no page can divide.
const ROW_BYTES_MAX: u64 = 64 << 20;

/// The options of a node's parts.
pub(crate) fn node_options(config: &Config) -> NodeOptions {
    let options = &config.options;
    let memory = config.memory_split();
    let millis = Duration::from_millis;
    NodeOptions {
        config: config.clone(),
        backup_stores: None,
        startup: Default::default(),
        identity: Identity {
            cluster_name: options.cluster_name.clone(),
            data_center: options.dc.clone(),
            rack: options.rack.clone(),
            listen_address: config.broadcast_address(),
            storage_port: options.storage_port,
            rpc_address: config.broadcast_rpc_address(),
            native_port: options.native_transport_port,
            ignore_msb: options.murmur3_partitioner_ignore_msb_bits,
            join: join_options(config),
        },
        storage: storage_options(config),
        group0: Group0Options {
            timeouts: ChangeTimeouts {
                change: millis(options.group0_raft_op_timeout_in_ms),
                truncate: millis(options.truncate_request_timeout_in_ms),
            },
            log_retention: LogRetention::default(),
            // A definition takes about four times the bytes of its rows.
            schema_max: length_usize(config.memory().0 / 8),
            consistent_cluster_management: options.consistent_cluster_management,
            holds_upgrade: options.hold_upgrade,
            relaying: Default::default(),
        },
        coordinator: CoordinatorOptions {
            write_timeout: millis(options.write_request_timeout_in_ms),
            counter_timeout: millis(options.counter_write_request_timeout_in_ms),
            cas_contention_timeout: millis(options.cas_contention_timeout_in_ms),
            read_timeout: millis(options.read_request_timeout_in_ms),
            range_timeout: millis(options.range_request_timeout_in_ms),
            // Three quarters: the rest is for prepared statements.
            read_bytes: memory.requests / 4 * 3 / u64::from(config.shards()),
            replays_per_cleanup: options.batchlog_replay_cleanup_after_replays,
            hints: HintOptions {
                window: if options.hinted_handoff_enabled {
                    millis(options.max_hint_window_in_ms)
                } else {
                    Duration::ZERO
                },
                bytes_per_second: u64::from(options.hinted_handoff_throttle_in_kb) << 10,
                unstored_bytes: HintOptions::default().unstored_bytes.min(length_usize(
                    config.memory().0 / 16 / u64::from(config.shards()),
                )),
            },
        },
        large_responses: large_responses(config),
        balancing: BalancerOptions {
            stream_bytes_per_second: u64::from(options.stream_io_throughput_mb_per_sec) << 20,
            receives_files: options.enable_file_stream,
            target_tablet_bytes: options.target_tablet_size_in_bytes,
            load_interval: Duration::from_secs(
                options.tablet_load_stats_refresh_interval_in_seconds.into(),
            ),
            healing_delay_s: options.self_healing_delay_in_s,
            requires_lease: options.require_lease_to_answer_alone,
            balances_by_load: options.load_based_balancing_enabled,
            hot_requests: options.hot_tablet_requests_per_second.into(),
        },
        query: QueryOptions {
            policy: policy(options),
            snitch: options.endpoint_snitch.to_string(),
            limits: QueryLimits {
                page_bytes: options.query_page_size_in_bytes,
                unpaged_bytes: QueryLimits::default().unpaged_bytes.min(memory.requests),
                batch_warn_bytes: kilobytes(options.batch_size_warn_threshold_in_kb),
                // A batch must fit in half a segment, and this also bounds the memory in which one is gathered.
                batch_fail_bytes: kilobytes(options.batch_size_fail_threshold_in_kb)
                    .min(length_usize(config.segment_bytes() / 2)),
                batch_warn_partitions: options.unlogged_batch_across_partitions_warn_threshold,
                keys: KeyLimits {
                    partitions: options.max_partition_key_restrictions_per_query,
                    rows: options.max_clustering_key_restrictions_per_query,
                },
                guards_write_levels: !options.write_consistency_levels_warned.0.is_empty()
                    || !options.write_consistency_levels_disallowed.0.is_empty(),
                tombstone_warn: u64::from(options.tombstone_warn_threshold),
                tombstone_fail: u64::from(options.tombstone_failure_threshold),
            },
            code_bytes: config.memory().0 / 64,
            statement_bytes: memory.requests / 4,
            frame_bytes: length_usize(options.native_transport_max_frame_size.0),
            request_bytes: memory.large_requests,
            offers_extensions: options.enable_protocol_extensions,
            shard_awareness: options.enable_shard_aware_drivers.then(|| ShardAwareness {
                port: config.shard_aware_port(),
                is_encrypted: options.client_encryption_options.tls.is_some(),
            }),
        },
    }
}

fn join_options(config: &Config) -> JoinOptions {
    let options = &config.options;
    JoinOptions {
        waits: options.waits_for_cluster() || options.node_name().is_some(),
        num_tokens: if options.join_ring {
            options.num_tokens
        } else {
            0
        },
        initial_token: options.initial_token().map(str::to_owned),
        replace: options.replaced_node().map(|(_, name)| name),
        ignore_nodes: options.ignored_dead_nodes(),
        name: options.node_name().map(str::to_owned),
    }
}

fn storage_options(config: &Config) -> StorageOptions {
    let options = &config.options;
    let memory = config.memory_split();
    let period = Duration::from_millis(options.commitlog_sync_period_in_ms);
    StorageOptions {
        log_directory: config.commitlog_directory(),
        memtable_bytes: memory.memtables,
        cache_bytes: memory.caches,
        resident_bytes_max: resident_limit(config.memory()).0,
        reserve: Reserve::Automatic,
        log: LogOptions {
            sync: match options.commitlog_sync {
                CommitlogSync::Batch => SyncMode::Batch,
                CommitlogSync::Periodic => SyncMode::Periodic(period),
            },
            ..LogOptions::with_segments(config.segment_bytes())
        },
        ..StorageOptions::new(config.data_directory(), config.shards())
    }
}

fn large_responses(config: &Config) -> LargeResponses {
    let memory = config.memory().0;
    let places = length_usize(memory / MEMORY_PER_LARGE_ANSWER);
    // The row is there twice while it is written into a frame.
    let row_bytes = (memory / 5).min(ROW_BYTES_MAX);
    // What one write may hold can be read.
    LargeResponses::new(
        places,
        row_bytes.max(config.segment_bytes() / 2 + (1 << 20)),
    )
}

/// The logs that an operator does without.
pub(crate) fn damaged_logs(config: &Config) -> Result<Vec<LogId>, BootError> {
    let names = config.options.start_without_commitlog.as_deref();
    let names = names.into_iter().flat_map(|names| names.split(','));
    names
        .map(|name| {
            LogId::parse(name.trim()).ok_or_else(|| BootError {
                action: "read start_without_commitlog",
                why: format!("{name:?} is not a commit log name; expected a name such as 0000000007-0001 or 0000000007-local"),
            })
        })
        .collect()
}

/// What fails when injection points of the configuration cannot be enabled.
const INJECTIONS: &str = "enable error_injections_at_startup";

/// Enables the injection points that the configuration names, before anything passes them.
pub(crate) fn enable_injections(config: &Config, injections: &Injections) -> Result<(), BootError> {
    for wanted in &config.options.error_injections_at_startup.0 {
        let setting = |name: &str| wanted.settings.get(name).map(String::as_str);
        let (action, times) = read_settings(setting).map_err(|why| BootError {
            action: INJECTIONS,
            why: format!("{}: {why}", wanted.name),
        })?;
        let mut parameters = wanted.settings.clone();
        parameters.retain(|name, _| !SETTINGS.contains(&name.as_str()));
        injections.enable_early(&wanted.name, action, times, parameters);
    }
    Ok(())
}

/// Refuses names that no point has. Only a node whose parts have all started knows; a test that went on without its
/// error would pass for the wrong reason.
pub(crate) fn check_injections(injections: &Injections) -> Result<(), BootError> {
    let unknown = injections.unregistered();
    if unknown.is_empty() {
        return Ok(());
    }
    let unknown: Vec<String> = unknown.iter().map(ToString::to_string).collect();
    Err(BootError {
        action: INJECTIONS,
        why: unknown.join("; "),
    })
}

fn kilobytes(count: u32) -> usize {
    length_usize(u64::from(count) << 10)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::error::Error;

    use goldenscript::{Context, Runner};
    use node_config::{Bytes, Loaded, Machine, Sources, load};
    use node_env::InjectionPoint;

    use super::*;

    #[derive(goldenscript::Command)]
    enum Command {
        /// What a node is started with otherwise if an option has this value.
        Set(String, String),
    }

    struct Node;

    fn options_with(arguments: &[&str]) -> NodeOptions {
        let sources = Sources {
            arguments: ["messina"]
                .iter()
                .chain(arguments)
                .map(Into::into)
                .collect(),
            environment: Vec::new(),
            read_file: &|_| Err(std::io::ErrorKind::NotFound.into()),
            own_address: &|| panic!("nothing asks for it"),
            machine: Machine {
                processors: 4,
                memory: Bytes(8 << 30),
            },
            engines: &["lsm"],
        };
        match load(sources) {
            Ok(Loaded::Run(config)) => node_options(&config),
            other => panic!("{other:?}"),
        }
    }

    /// The fields with their places, without the configuration that they follow from. It also leaves out `startup`, which
    /// depends on no option, and whose channel prints memory addresses.
    fn fields(options: &NodeOptions) -> BTreeMap<String, String> {
        let text = format!("{options:#?}");
        let mut fields = BTreeMap::new();
        let mut places: Vec<&str> = Vec::new();
        for line in text.lines() {
            let line = line.trim().trim_end_matches(',');
            let (name, value) = line.split_once(": ").unwrap_or(("", line));
            if line.ends_with(['{', '(', '[']) {
                places.push(name);
            } else if line.starts_with(['}', ')', ']']) {
                places.pop();
            } else if !places.contains(&"config") && !places.contains(&"startup") {
                let place = places.iter().chain([&name]).filter(|name| !name.is_empty());
                let place: Vec<&str> = place.copied().collect();
                fields.insert(place.join("."), value.to_owned());
            }
        }
        fields
    }

    impl Runner for Node {
        type Command = Command;

        fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
            let Command::Set(name, value) = command;
            let flag = format!("--{}", name.replace('_', "-"));
            let before = fields(&options_with(&[]));
            let after = fields(&options_with(&[&flag, value]));
            let changed = after
                .iter()
                .filter(|(place, new)| before.get(*place) != Some(new));
            let lines = changed.map(|(place, new)| match before.get(place) {
                Some(old) => format!("{place}: {old} -> {new}"),
                None => format!("{place}: {new}"),
            });
            Ok(lines.collect::<Vec<_>>().join("\n"))
        }
    }

    #[test]
    fn injections_are_there_before_their_points() {
        let point = InjectionPoint::new("begin", "the first thing");
        let injections = Injections::new();
        let enable = |wanted: &str| {
            let config = options_with(&["--error-injections-at-startup", wanted]).config;
            let enabled = enable_injections(&config, &injections);
            enabled.map_err(|error| error.to_string())
        };
        enable("[{name: begin, one_shot: true, rows: 7}]").unwrap();
        assert_eq!(injections.enter(point).unwrap().get("rows"), Some("7"));
        injections.register(&[point]);
        check_injections(&injections).unwrap();
        let refused = enable("[{name: begin, action: delay}]").unwrap_err();
        assert!(refused.ends_with("begin: `action=delay` needs `delay_ms`"));
        enable("beggin").unwrap();
        let unknown = check_injections(&injections).unwrap_err().to_string();
        assert!(unknown.ends_with("no injection point `beggin`; did you mean `begin`?"));
    }

    #[test]
    fn options_go_where_they_belong() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
        goldenscript::run(&mut Node, format!("{folder}/options")).unwrap();
    }
}
