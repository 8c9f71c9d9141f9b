//! The form of options that have options of their own.

use std::collections::BTreeMap;

/// A map option such as `compaction`, keys and values as text.
pub type OptionMap = BTreeMap<String, String>;
