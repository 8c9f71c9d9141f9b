//! Bugs that a simulation switches on, one at a time, to prove that it would detect them.
//!
//! A crate declares its bugs in its module `bugs` with [`declare_bugs!`](crate::declare_bugs!), and asks for them with
//! [`injected_bug!`](crate::injected_bug!). Without the feature `simulation`, [`InjectedBugs`] is an empty type that nothing
//! can set, and `injected_bug!` is the constant `false`, so the compiler drops the faulty branches.

/// A deliberate violation of a safety rule. `Debug` prints its name.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "simulation"), derive(Debug))]
#[non_exhaustive]
pub struct InjectedBug {
    /// The path of its constant, which begins with the crate, so that the bugs of two crates are never equal.
    #[cfg(feature = "simulation")]
    path: &'static str,
}

impl InjectedBug {
    /// Only for [`declare_bugs!`](crate::declare_bugs!).
    #[doc(hidden)]
    #[must_use]
    pub const fn declared_at(path: &'static str) -> Self {
        #[cfg(not(feature = "simulation"))]
        let _ = path;
        Self {
            #[cfg(feature = "simulation")]
            path,
        }
    }
}

#[cfg(feature = "simulation")]
impl std::fmt::Debug for InjectedBug {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.path.rsplit("::").next().unwrap_or(self.path))
    }
}

/// Declares an [`InjectedBug`] constant for each of a list of documented names, which are written like the variants of an enum.
#[macro_export]
macro_rules! declare_bugs {
    ($($(#[$doc:meta])+ $bug:ident,)+) => {$(
        $(#[$doc])+
        #[expect(non_upper_case_globals, reason = "`sim --bug` takes this name")]
        pub const $bug: $crate::InjectedBug =
            $crate::InjectedBug::declared_at(concat!(module_path!(), "::", stringify!($bug)));
    )+};
}

/// Which [`injected_bug!`](crate::injected_bug!) is switched on in a node: one at most, and none outside of simulations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InjectedBugs {
    #[cfg(feature = "simulation")]
    enabled: Option<InjectedBug>,
}

#[cfg(not(feature = "simulation"))]
impl InjectedBugs {
    /// No bug is switched on.
    pub const NONE: Self = Self {};

    /// Whether a bug is switched on: never in this build.
    #[must_use]
    #[inline]
    pub const fn any(self) -> bool {
        false
    }
}

#[cfg(feature = "simulation")]
impl InjectedBugs {
    /// No bug is switched on.
    pub const NONE: Self = Self { enabled: None };

    /// Switches one bug on.
    #[must_use]
    pub const fn only(bug: InjectedBug) -> Self {
        Self { enabled: Some(bug) }
    }

    /// Whether a bug is switched on.
    #[must_use]
    pub const fn any(self) -> bool {
        self.enabled.is_some()
    }
}

/// Whether a bug of the caller's module `bugs` is switched on in an [`InjectedBugs`]: `if injected_bug!(env.bugs, ForgetVote) { .. }`.
#[cfg(feature = "simulation")]
#[macro_export]
#[expect(clippy::crate_in_macro_def, reason = "the caller declares the bug")]
macro_rules! injected_bug {
    ($bugs:expr, $bug:ident) => {
        $bugs == $crate::InjectedBugs::only(crate::bugs::$bug)
    };
}

/// Whether a bug of the caller's module `bugs` is switched on in an [`InjectedBugs`]: the constant `false` in this build.
#[cfg(not(feature = "simulation"))]
#[macro_export]
#[expect(clippy::crate_in_macro_def, reason = "the caller declares the bug")]
macro_rules! injected_bug {
    ($bugs:expr, $bug:ident) => {{
        // Uses the operands, so that callers have no unused fields, variables or imports in this build.
        let _: $crate::InjectedBugs = $bugs;
        let _: $crate::InjectedBug = crate::bugs::$bug;
        false
    }};
}

#[cfg(not(feature = "simulation"))]
const _: () = assert!(
    size_of::<InjectedBug>() == 0 && size_of::<InjectedBugs>() == 0 && !InjectedBugs::NONE.any()
);

#[cfg(test)]
#[expect(unreachable_pub, reason = "declared bugs are public")]
mod tests {
    use super::*;

    mod first {
        declare_bugs! {
            /// It has a namesake.
            SkipSync,
            /// It has none.
            SkipLock,
        }
    }

    mod second {
        declare_bugs! {
            /// It has a namesake.
            SkipSync,
        }
    }

    #[test]
    fn a_bug_prints_its_name_and_equals_only_itself() {
        let bugs = [first::SkipSync, first::SkipLock, second::SkipSync];
        assert_eq!(format!("{bugs:?}"), "[SkipSync, SkipLock, SkipSync]");
        let enabled = InjectedBugs::only(first::SkipSync);
        let is_enabled = bugs.map(|bug| enabled == InjectedBugs::only(bug));
        assert_eq!(is_enabled, [true, false, false]);
    }
}
