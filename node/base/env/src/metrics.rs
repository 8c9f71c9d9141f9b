//! Numbers for operators. Each is declared once, beside the code that knows it: the text for Prometheus, the status page, its
//! JSON and the table in `docs/reference/metrics.md` follow from the declarations.
//!
//! ```text
//!   counters! { struct }   counted while the node runs          a field, its type, the metric's name
//!   metrics! { list }      looked up when an operator asks      a kind, the metric's name, an expression
//! ```
//!
//! What a metric means is its doc comment. Our names begin with `messina_`; bytes and seconds say so at the end, and what
//! only grows ends with `_total`. Where a metric of ours means just what one of the ecosystem does, it is listed a second
//! time under that name, and dashboards find it.

use std::sync::atomic::{AtomicU64, Ordering};

/// A number that grows while the process runs. Counting costs one relaxed addition.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Counts so many more.
    #[inline]
    pub fn add(&self, more: u64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    /// The count now.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// The count for operators.
    #[must_use]
    pub fn read(&self) -> Reading {
        Reading::Counter(self.get().into())
    }
}

/// A metric, and what it was when somebody asked.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// The name, everywhere the same.
    pub name: &'static str,
    /// A description of the metric, without a full stop.
    pub help: &'static str,
    /// The metric's value.
    pub reading: Reading,
}

impl Metric {
    /// A metric whose meaning is a doc comment.
    #[must_use]
    pub fn new(name: &'static str, doc: &'static str, reading: Reading) -> Self {
        let doc = doc.trim();
        Self {
            name,
            help: doc.strip_suffix('.').unwrap_or(doc),
            reading,
        }
    }
}

/// One reading of a metric: a counter, a gauge or a histogram.
#[derive(Clone, Debug, PartialEq)]
pub enum Reading {
    /// It grows while the process runs.
    Counter(Value),
    /// It goes up and down.
    Gauge(Value),
    /// Many measurements, counted by size.
    Histogram(Histogram),
}

/// A number, if it is known.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    /// A count.
    Integer(u64),
    /// A measurement.
    Float(f64),
    /// The system did not tell.
    Unknown,
}

/// Measurements, counted by size.
#[derive(Clone, Debug, PartialEq)]
pub struct Histogram {
    /// All of them added up.
    pub sum: f64,
    /// Where each bucket ends, and how many measurements are in it; the last ends at infinity.
    pub buckets: Vec<(f64, u64)>,
}

impl From<u64> for Value {
    fn from(count: u64) -> Self {
        Self::Integer(count)
    }
}

impl From<usize> for Value {
    fn from(count: usize) -> Self {
        Self::Integer(count as u64)
    }
}

/// 1 is true.
impl From<bool> for Value {
    fn from(flag: bool) -> Self {
        Self::Integer(flag.into())
    }
}

impl From<f64> for Value {
    fn from(measured: f64) -> Self {
        Self::Float(measured)
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(known: Option<T>) -> Self {
        known.map_or(Self::Unknown, Into::into)
    }
}

/// Declares a struct of counters, each of which is a metric. `counts` reads them all.
///
/// ```
/// node_env::counters! {
///     /// Counters of a listener.
///     pub struct ListenerCounters {
///         /// Connections accepted.
///         accepted: node_env::Counter = "messina_accepted_total",
///     }
/// }
/// let counters = ListenerCounters::default();
/// counters.accepted.add(2);
/// assert_eq!(counters.counts()[0].help, "Connections accepted");
/// ```
#[macro_export]
macro_rules! counters {
    (
        $(#[$about:meta])*
        pub struct $counters:ident {
            $( #[doc = $help:literal] $field:ident: $counter:ty = $name:literal, )+
        }
    ) => {
        $(#[$about])*
        #[derive(Debug, Default)]
        pub struct $counters {
            $( #[doc = $help] pub $field: $counter, )+
        }

        impl $counters {
            /// All of them for operators.
            #[must_use]
            pub fn counts(&self) -> Vec<$crate::metrics::Metric> {
                vec![ $( $crate::metrics::Metric::new($name, $help, self.$field.read()), )+ ]
            }
        }
    };
}

/// Lists metrics that are looked up now; the kinds are those of [`Reading`](crate::metrics::Reading).
///
/// ```
/// let per_shard = [3, 4];
/// let metrics = node_env::metrics! {
///     /// Open connections.
///     Gauge "messina_connections" = per_shard.iter().sum::<u64>(),
/// };
/// assert_eq!(metrics[0].name, "messina_connections");
/// ```
#[macro_export]
macro_rules! metrics {
    ($( #[doc = $help:literal] $kind:ident $name:literal = $value:expr, )+) => {
        vec![ $( $crate::metrics::Metric::new(
            $name,
            $help,
            $crate::metrics::Reading::$kind($value.into()),
        ), )+ ]
    };
}
