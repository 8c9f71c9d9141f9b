//! Which requests are traced although their clients have not asked for it. Operators set it, and it is forgotten at a stop.

use std::time::Duration;

/// Which requests a node traces by itself.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sampling {
    /// The share of all, from 0 to 1.
    pub probability: f64,
    /// Whether slow ones are, and logged.
    pub logs_slow: bool,
    /// From when on one is slow.
    pub threshold: Duration,
    /// For how many seconds it is kept.
    pub ttl: u32,
    /// Whether it is kept without its steps, which costs the other requests less.
    pub is_fast: bool,
}

impl Default for Sampling {
    fn default() -> Self {
        Self {
            probability: 0.0,
            logs_slow: false,
            threshold: Duration::from_millis(500),
            ttl: 86_400,
            is_fast: false,
        }
    }
}
