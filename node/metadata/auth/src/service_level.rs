//! Service levels, and what several of them come to.

use std::sync::Arc;
use std::time::Duration;

use cql_types::CqlDuration;
use system_tables::types::WorkloadType;

/// How the requests of a role are served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceLevel {
    /// Exact, not quoted.
    pub name: Arc<str>,
    /// Its weight against other levels, from 1 to 1,000.
    pub shares: i32,
    pub(crate) timeout: Option<CqlDuration>,
    pub(crate) workload: Option<WorkloadType>,
}

impl ServiceLevel {
    /// The level of roles that have none.
    pub const DEFAULT: &str = "default";
    /// The level of connections on which drivers follow the cluster.
    pub const DRIVER: &str = "driver";
    /// The most shares, and those of a level that names none.
    pub const SHARES_MAX: i32 = 1_000;

    /// As it is before any option.
    pub(crate) fn new(name: &str) -> Self {
        let is_driver = name == Self::DRIVER;
        Self {
            name: name.into(),
            shares: if is_driver { 200 } else { Self::SHARES_MAX },
            timeout: None,
            workload: is_driver.then_some(WorkloadType::Batch),
        }
    }
}

/// For each option the level that it comes from: the strictest among those of a role and of all roles granted to it.
#[derive(Debug, Clone)]
pub struct EffectiveLevel {
    pub(crate) timeout_level: Arc<ServiceLevel>,
    pub(crate) workload_level: Arc<ServiceLevel>,
    /// Requests are scheduled and counted under this one.
    pub shares_level: Arc<ServiceLevel>,
}

impl EffectiveLevel {
    /// `None` of no levels.
    pub(crate) fn of<'l>(
        levels: impl Iterator<Item = &'l Arc<ServiceLevel>> + Clone,
    ) -> Option<Self> {
        let least = |rank: fn(&ServiceLevel) -> i64| {
            levels.clone().min_by_key(|level| rank(level)).cloned()
        };
        Some(Self {
            timeout_level: least(|level| level.timeout.map_or(i64::MAX, |timeout| timeout.nanos))?,
            workload_level: least(|level| match level.workload {
                Some(WorkloadType::Batch) => 0,
                Some(WorkloadType::Interactive) => 1,
                None => 2,
            })?,
            shares_level: least(|level| level.shares.into())?,
        })
    }

    /// For reads and writes that name none.
    #[must_use]
    #[inline]
    pub fn timeout(&self) -> Option<Duration> {
        Some(Duration::from_nanos(
            self.timeout_level.timeout?.nanos.unsigned_abs(),
        ))
    }

    /// Whether its clients would rather be rejected than wait.
    #[must_use]
    pub fn is_interactive(&self) -> bool {
        self.workload_level.workload == Some(WorkloadType::Interactive)
    }

    /// Whether its clients would rather wait than be rejected.
    #[must_use]
    pub fn is_batch(&self) -> bool {
        self.workload_level.workload == Some(WorkloadType::Batch)
    }
}
