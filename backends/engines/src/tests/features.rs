//! What the engines declare, compared with the docs and with the declarations of earlier releases.

use std::sync::Arc;

use backend::Feature::{
    Changes, Checkpoints, Checksums, CompactionSteps, Concurrency, Discards, Encryption, Files,
    FilterMemory, Merge, Persistent, Pieces, RangeOptions, ReadsBesideInstalls, Resume, Salvage,
};
use backend::{
    Capability, Engine, Error, Factory, Feature, GcHooks, KeepAll, LiveFile, OpenOptions,
    default_methods, feature_warnings,
};

use crate::engines;

const MANUAL: &str = include_str!("../../../../docs/operations/engines.md");
const GUIDE: &str = include_str!("../../../../docs/internals/backends.md");

/// The first words of a row of the manual's table, and the features that it needs.
const DECLARED: &[(&str, &[Feature])] = &[
    ("Data survives", &[Persistent]),
    ("Damage is detected", &[Checksums, Salvage]),
    ("Writes resume", &[Resume]),
    ("Reads never wait", &[ReadsBesideInstalls]),
    ("The node paces", &[CompactionSteps]),
    ("Dropped tables", &[Discards]),
    ("Snapshots link", &[Checkpoints, Persistent]),
    ("Filter memory", &[FilterMemory]),
    ("Incremental repair", &[Changes]),
    ("A flush reads no", &[Merge]),
    ("Deleted data", &[Merge]),
    ("Each shard flushes", &[Concurrency, Merge]),
    ("All table options", &[RangeOptions]),
    ("Tablets move", &[Files, Merge]),
    ("A scheduled backup", &[Pieces, Checkpoints, Persistent]),
    ("Encryption at rest", &[Encryption]),
];

/// Whether an engine with one file has a method of its own.
type Probe = fn(&dyn Engine) -> bool;

/// The rows of methods that need no declaration.
const PROBED: &[(&str, Probe)] = &[
    ("A full disk", |engine| {
        !default_methods(engine).contains(&"rewrite_backlog_bytes")
    }),
    ("Verification", |engine| {
        let files = engine.live_files().unwrap();
        files.iter().any(|file| file.number != LiveFile::REST)
    }),
    ("Expired data", |engine| {
        engine.minimize_space_amplification(true)
    }),
    ("A repair pins", |engine| {
        !default_methods(engine).contains(&"restricted_to")
    }),
    ("Write backpressure", |engine| {
        !default_methods(engine).contains(&"backlog_above")
    }),
    ("The sizes of tablets", |engine| {
        !default_methods(engine).contains(&"approximate_size")
    }),
    ("The block cache", |engine| {
        engine.cache_bytes().is_some() && engine.cache_inserted_bytes().is_some()
    }),
];

#[test]
fn the_manual_has_the_features_of_each_engine() {
    let engines = engines();
    let names = String::from_iter(engines.iter().map(|one| format!(" `{}` |", one.name())));
    let (_, table) = MANUAL.split_once(&format!("| Feature |{names}\n")).unwrap();
    let rows = Vec::from_iter(table.lines().skip(1).take_while(|line| !line.is_empty()));
    assert_eq!(rows.len(), DECLARED.len() + PROBED.len());
    for feature in Feature::ALL {
        let has_row = DECLARED.iter().any(|(_, needed)| needed.contains(feature));
        assert!(has_row, "{feature:?} needs a row");
    }
    for (column, factory) in engines.iter().enumerate() {
        let directory = tempfile::tempdir().unwrap();
        let options = OpenOptions::new(directory.path().join("data"));
        let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
        let mut ingest = engine.ingest().unwrap();
        ingest.put(b"key", b"value").unwrap();
        ingest.finish().unwrap();
        let has = |feature: &Feature| feature.is_supported_by(&**factory);
        let declared = DECLARED
            .iter()
            .map(|(words, needed)| (words, needed.iter().all(has)));
        let probed = PROBED.iter().map(|(words, probe)| (words, probe(&*engine)));
        for (row, (words, has)) in rows.iter().zip(declared.chain(probed)) {
            let text = row.replace('[', "");
            assert!(text.starts_with(&format!("| {words}")), "{row}");
            let cell = row.split('|').nth(column + 2).unwrap().trim();
            assert_eq!(
                cell,
                if has { "yes" } else { "no" },
                "{}: {row}",
                factory.name()
            );
        }
    }
}

#[test]
fn the_guide_says_what_each_feature_gains() {
    for feature in Feature::ALL {
        assert!(
            GUIDE.contains(&format!("\n| `{feature:?}` | C")),
            "{feature:?}"
        );
    }
}

#[test]
fn the_default_engine_lacks_nothing() {
    let (factory, directory) = (engines().remove(0), tempfile::tempdir().unwrap());
    let engine = factory.open(&OpenOptions::new(directory.path()), Arc::new(KeepAll));
    assert_eq!(default_methods(&*engine.unwrap()), [""; 0]);
    assert_eq!(feature_warnings(&*factory), [""; 0]);
}

/// A wrapper as release 0.5 lets one be written.
struct Released(Box<dyn Factory>);

#[expect(deprecated, reason = "it tests the former declarations")]
impl Factory for Released {
    fn name(&self) -> &'static str {
        "released"
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.0.capabilities()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.0.file_format()
    }

    fn limits_filter_memory(&self) -> bool {
        self.0.limits_filter_memory()
    }

    fn supports_concurrency(&self) -> bool {
        self.0.supports_concurrency()
    }

    fn supports_merge(&self) -> bool {
        self.0.supports_merge()
    }

    fn supports_changes(&self) -> bool {
        self.0.supports_changes()
    }

    fn supports_range_options(&self) -> bool {
        self.0.supports_range_options()
    }

    fn supports_pieces(&self) -> bool {
        self.0.supports_pieces()
    }

    fn supports_encryption(&self) -> bool {
        self.0.supports_encryption()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.0.open(options, hooks)
    }
}

#[test]
fn a_wrapper_of_an_earlier_release_keeps_the_features_of_each_engine() {
    for wrapper in engines().into_iter().map(Released) {
        for feature in Feature::ALL {
            let (has, had) = (
                feature.is_supported_by(&wrapper),
                feature.is_supported_by(&*wrapper.0),
            );
            assert_eq!(has, had, "{}: {feature:?}", wrapper.0.name());
        }
    }
}

/// A factory with these features, and without a file format.
struct Declaring(&'static [Feature]);

impl Factory for Declaring {
    fn name(&self) -> &'static str {
        "declaring"
    }

    fn features(&self) -> Vec<Feature> {
        self.0.to_vec()
    }

    fn open(&self, _: &OpenOptions, _: Arc<dyn GcHooks>) -> Result<Arc<dyn Engine>, Error> {
        Err(Error::Closed)
    }
}

#[test]
fn a_feature_that_lacks_another_gets_a_warning() {
    let warnings = |features| feature_warnings(&Declaring(features));
    assert_eq!(warnings(&[Concurrency, Merge, RangeOptions]), [""; 0]);
    assert_eq!(
        warnings(&[Concurrency]),
        ["with Concurrency but without Merge, one worker does all flushes"]
    );
    assert_eq!(
        warnings(&[Merge]),
        ["with Merge but without RangeOptions, no table is compressed with Zstandard"]
    );
    assert_eq!(
        warnings(&[Persistent, Files, Pieces]),
        [
            "with Files but without Merge, streams send rows",
            "with Pieces but without Checkpoints, backups save rows",
            "Files has no effect without `file_format`",
            "Pieces has no effect without `file_format`",
        ]
    );
}
