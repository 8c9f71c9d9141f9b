//! How much each part of the program logs, changed while it runs.

use std::collections::BTreeMap;

use node_api::{LogLevel, LogLevels, Loggers, UnknownLogger};
use node_coordinator::AUDIT_LOGGER;
use parking_lot::Mutex;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;

/// The crates that log, by the names that their lines begin with.
const LOGGERS: &[&str] = &[
    "messina",
    "node_api",
    "node_archive",
    "node_backup_jobs",
    "node_coordinator",
    "node_env",
    "node_expiry",
    "node_group0",
    "node_identity",
    "node_liveness",
    "node_maintenance",
    "node_query",
    "node_raft",
    "node_repair",
    "node_replica",
    "node_repository",
    "node_rpc",
    "node_snapshot",
    "node_storage",
    "node_streaming",
    "node_strong",
    "node_tls",
    "node_topology",
];

/// Parts of crates, by the names that operators know, and what their lines begin with.
const PARTS: &[(&str, &str)] = &[
    ("batchlog_manager", "node_coordinator::batchlog"),
    ("commitlog", "node_storage::commitlog"),
    ("large_data", node_storage::LARGE_DATA_LOGGER),
    ("raft_group0_upgrade", node_group0::recovery::UPGRADE_LOGGER),
];

/// The name and the target of every logger.
fn loggers() -> impl Iterator<Item = (&'static str, &'static str)> {
    LOGGERS
        .iter()
        .map(|name| (*name, *name))
        .chain(PARTS.iter().copied())
}

/// One level for all, and other levels for some.
#[derive(Debug)]
struct Levels {
    all: LogLevel,
    some: BTreeMap<&'static str, LogLevel>,
}

impl Levels {
    /// Nothing is left out: what no logger's name stands for has the level of all.
    fn filter(&self) -> Targets {
        NodeLogLevels::everything_at(self.all).with_targets(
            self.some
                .iter()
                .map(|(name, level)| (*name, filter(*level))),
        )
    }
}

/// The level that the option of that name asks for.
pub(crate) fn log_level(option: node_config::LogLevel) -> LogLevel {
    match option {
        node_config::LogLevel::Error => LogLevel::Error,
        node_config::LogLevel::Warn => LogLevel::Warn,
        node_config::LogLevel::Info => LogLevel::Info,
        node_config::LogLevel::Debug => LogLevel::Debug,
        node_config::LogLevel::Trace => LogLevel::Trace,
    }
}

fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Trace => LevelFilter::TRACE,
    }
}

/// The levels of a running node, and how they come into force.
pub(crate) struct NodeLogLevels {
    levels: Mutex<Levels>,
    apply: Box<dyn Fn(Targets) + Send + Sync>,
}

impl NodeLogLevels {
    /// All loggers at one level, already in force.
    pub(crate) fn new(level: LogLevel, apply: impl Fn(Targets) + Send + Sync + 'static) -> Self {
        Self {
            levels: Mutex::new(Levels {
                all: level,
                some: BTreeMap::new(),
            }),
            apply: Box::new(apply),
        }
    }

    /// The filter for one level everywhere but in the audit trail.
    pub(crate) fn everything_at(level: LogLevel) -> Targets {
        Targets::new()
            .with_default(filter(level))
            .with_target(AUDIT_LOGGER, LevelFilter::INFO)
    }
}

impl LogLevels for NodeLogLevels {
    fn levels(&self) -> BTreeMap<String, LogLevel> {
        let levels = self.levels.lock();
        let level = |target: &str| {
            // The longest prefix, as in the filter.
            let set = levels
                .some
                .iter()
                .rfind(|(prefix, _)| target.starts_with(**prefix));
            set.map_or(levels.all, |(_, level)| *level)
        };
        loggers()
            .map(|(name, target)| (name.to_owned(), level(target)))
            .collect()
    }

    fn set(&self, which: Loggers<'_>, level: LogLevel) -> Result<(), UnknownLogger> {
        let mut levels = self.levels.lock();
        match which {
            Loggers::All => {
                levels.all = level;
                levels.some.clear();
            }
            Loggers::One(name) => {
                let known = loggers().find_map(|(known, target)| (known == name).then_some(target));
                let known = known.ok_or_else(|| UnknownLogger {
                    name: name.to_owned(),
                })?;
                levels.some.insert(known, level);
            }
        }
        (self.apply)(levels.filter());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};
    use std::sync::Arc;

    use tracing::Level;

    use super::*;

    #[test]
    fn changing_one_logger_leaves_the_others_as_they_were() {
        let in_force = Arc::new(Mutex::new(NodeLogLevels::everything_at(LogLevel::Info)));
        let place = Arc::clone(&in_force);
        let levels = NodeLogLevels::new(LogLevel::Info, move |filter| {
            *place.lock() = filter;
        });
        levels
            .set(Loggers::One("node_storage"), LogLevel::Debug)
            .unwrap();
        let logs = |target: &str, level| in_force.lock().would_enable(target, &level);
        assert!(logs("node_storage::log", Level::DEBUG));
        for other in ["node_env::tasks", "messina", "a_library"] {
            assert!(
                logs(other, Level::INFO) && !logs(other, Level::DEBUG),
                "{other}"
            );
        }
        levels.set(Loggers::All, LogLevel::Error).unwrap();
        assert!(!logs("node_storage::log", Level::WARN) && logs("a_library", Level::ERROR));
        assert!(levels.set(Loggers::One("nobody"), LogLevel::Info).is_err());
    }

    /// A crate that logs depends on `tracing`.
    #[test]
    fn every_crate_that_logs_is_a_logger() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut found = Vec::new();
        let children = |folder: PathBuf| {
            let entries = std::fs::read_dir(folder).unwrap();
            Vec::from_iter(entries.map(|entry| entry.unwrap().path()))
        };
        let layers = children(root.join("node")).into_iter();
        let mut node = Vec::from_iter(layers.flat_map(children));
        node.push(root.join("node/server"));
        let backends = children(root.join("backends"));
        for (paths, prefix) in [(node, "node_"), (backends, "backend_")] {
            for path in paths {
                let manifest = std::fs::read_to_string(path.join("Cargo.toml")).unwrap_or_default();
                if manifest
                    .lines()
                    .any(|line| line == "tracing.workspace = true")
                {
                    let name = path.file_name().unwrap().to_string_lossy().into_owned();
                    found.push(match name.as_str() {
                        "server" => "messina".to_owned(),
                        _ => format!("{prefix}{}", name.replace('-', "_")),
                    });
                }
            }
        }
        // These were part of the storage, and keep its name in the log.
        found.retain(|name| !["node_commitlog", "node_index"].contains(&name.as_str()));
        // These were part of the server, and keep its name.
        let moved = [
            "node_membership",
            "node_monitor",
            "node_roles",
            "node_views",
        ];
        found.retain(|name| !moved.contains(&name.as_str()));
        found.sort();
        assert_eq!(found, LOGGERS);
    }
}
