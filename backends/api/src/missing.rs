//! What a node does without on an engine, for its log and for the conformance suite.

use crate::engine::Engine;
use crate::feature::Feature;
use crate::open::Factory;

/// A feature, another one that it needs, and what a node does if that is missing.
const COMBINATIONS: &[(Feature, Feature, &str)] = {
    use Feature::{Checkpoints, Concurrency, Files, Merge, Persistent, Pieces, RangeOptions};
    &[
        (Checkpoints, Persistent, "snapshots copy the rows"),
        (Merge, RangeOptions, "no table is compressed with Zstandard"),
        (Concurrency, Merge, "one worker does all flushes"),
        (Files, Merge, "streams send rows"),
        (Pieces, Checkpoints, "backups save rows"),
        (Pieces, Persistent, "backups save rows"),
    ]
};

/// A sentence for each declared feature that loses an effect for lack of something else.
#[must_use]
pub fn feature_warnings(factory: &dyn Factory) -> Vec<String> {
    let features = factory.features();
    let mut warnings = Vec::new();
    for (feature, needed, result) in COMBINATIONS {
        if features.contains(feature) && !features.contains(needed) {
            warnings.push(format!("with {feature:?} but without {needed:?}, {result}"));
        }
    }
    for feature in [Feature::Files, Feature::Pieces] {
        if features.contains(&feature) && factory.file_format().is_none() {
            warnings.push(format!("{feature:?} has no effect without `file_format`"));
        }
    }
    warnings
}

/// The methods that need no declaration, and for which this engine answers `None`, as their defaults do.
///
/// It changes no data, and may read indexes.
#[must_use]
pub fn default_methods(engine: &dyn Engine) -> Vec<&'static str> {
    // The range is a single key, since an engine may read the index of each file that overlaps it.
    let (size, snapshot) = (engine.approximate_size(&[0], &[0, 0]), engine.snapshot());
    let answers = [
        ("approximate_size", size.is_some()),
        ("backlog_above", engine.backlog_above(u64::MAX).is_some()),
        ("cache_bytes", engine.cache_bytes().is_some()),
        (
            "cache_inserted_bytes",
            engine.cache_inserted_bytes().is_some(),
        ),
        ("restricted_to", snapshot.restricted_to(&[]).is_some()),
        (
            "rewrite_backlog_bytes",
            engine.rewrite_backlog_bytes().is_some(),
        ),
    ];
    let defaults = answers.into_iter().filter(|(_, is_own)| !is_own);
    defaults.map(|(method, _)| method).collect()
}
