//! The switch with which a simulation runs requests without their fast paths.
//!
//! A fast path must give the result of the general path that it bypasses. With the switch off, the
//! general path also gets the simple requests, so both are tested with the same workloads. Without
//! the feature `simulation`, [`FastPaths`] is an empty type, and the compiler drops its checks.

/// Whether a node takes its fast paths. Only a simulation can disable them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FastPaths {
    #[cfg(feature = "simulation")]
    is_disabled: bool,
}

#[cfg(not(feature = "simulation"))]
impl FastPaths {
    /// Requests take the fast paths.
    pub const ENABLED: Self = Self {};

    /// Whether requests take the fast paths, which they always do in this build.
    #[must_use]
    #[inline]
    pub const fn is_enabled(self) -> bool {
        true
    }
}

#[cfg(feature = "simulation")]
impl FastPaths {
    /// Requests take the fast paths.
    pub const ENABLED: Self = Self { is_disabled: false };

    /// Every request takes a general path.
    pub const DISABLED: Self = Self { is_disabled: true };

    /// Whether requests take the fast paths.
    #[must_use]
    #[inline]
    pub const fn is_enabled(self) -> bool {
        !self.is_disabled
    }
}

#[cfg(not(feature = "simulation"))]
const _: () = assert!(size_of::<FastPaths>() == 0 && FastPaths::ENABLED.is_enabled());
