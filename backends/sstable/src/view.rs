//! A view: a version, and what its readers need besides.

use std::any::Any;
use std::ops::Range;
use std::sync::Arc;

use backend::suggestions::{DeletedRanges, Suggestions};
use backend::{Error, MergeOperator};

use crate::hooks::Hooks;
use crate::table::Kind;
use crate::version::Version;

/// What does not change while an engine is open. The directory is locked while this lives.
pub(crate) struct Context {
    pub(crate) hooks: Hooks,
    /// The ranges in which reads have passed many dead entries.
    pub(crate) suggestions: Suggestions,
    _lock: Box<dyn Any + Send + Sync>,
}

impl Context {
    pub(crate) fn new(hooks: Hooks, lock: Box<dyn Any + Send + Sync>) -> Arc<Self> {
        Arc::new(Self {
            hooks,
            suggestions: Suggestions::default(),
            _lock: lock,
        })
    }

    #[inline]
    pub(crate) fn merge_operator(&self) -> Result<&dyn MergeOperator, Error> {
        self.hooks
            .merge
            .as_deref()
            .ok_or_else(Error::no_merge_operator)
    }
}

/// A version that can be read.
#[derive(Clone)]
pub(crate) struct View {
    pub(crate) version: Arc<Version>,
    pub(crate) context: Arc<Context>,
    /// What scans have found in this version.
    pub(crate) deleted: Arc<DeletedRanges>,
}

impl View {
    pub(crate) fn new(version: Arc<Version>, context: Arc<Context>) -> Self {
        Self {
            version,
            context,
            deleted: Arc::default(),
        }
    }

    pub(crate) fn with_version(&self, version: Version) -> Self {
        Self::new(Arc::new(version), Arc::clone(&self.context))
    }
}

/// The reference of one thread to a view. Its count has a cache line of its own.
#[repr(align(128))]
pub(crate) struct ThreadView(pub(crate) View);

impl ThreadView {
    /// See [`Version::restricted_to`].
    pub(crate) fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Arc<Self> {
        let version = self.0.version.restricted_to(ranges);
        Arc::new(Self(self.0.with_version(version)))
    }
}

/// What a read does when versions of its key were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnLoss {
    /// It fails, unless a newer put or delete hides them.
    Fail,
    /// It merges the versions that are left.
    Skip,
    /// It merges the versions that are newer.
    Stop,
}

/// The error of an entry that only a later release can have written.
#[cold]
pub(crate) fn unknown_kind(kind: Kind) -> Error {
    Error::Format {
        what: format!(
            "an SSTable has an entry of kind {}; use the release that wrote it",
            kind.0
        ),
    }
}
