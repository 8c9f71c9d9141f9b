//! The storage engines that the program has passed to `main`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use backend::{Engine, Error, Factory, Feature, GcHooks, Keyring, OpenOptions};

use crate::error::{BootContext as _, BootError};

/// What each feature gives an operator, since [`Feature::name`] speaks to the authors of engines.
///
/// The log separates these by commas, so they have none.
const FEATURE_GAINS: &[(Feature, &str)] = &[
    (Feature::Persistent, "data that survives a restart"),
    (Feature::Checksums, "detection of damage"),
    (Feature::Salvage, "flushes and repairs despite damage"),
    (Feature::Resume, "recovery from a full disk during reads"),
    (Feature::ReadsBesideInstalls, "reads while a flush syncs"),
    (Feature::CompactionSteps, "pacing and pausing compactions"),
    (Feature::Discards, "prompt freeing of dropped tables"),
    (Feature::Checkpoints, "snapshots that link files"),
    (Feature::FilterMemory, "a limit on filter memory"),
    (Feature::Changes, "incremental repair"),
    (Feature::Merge, "flushes that read no old rows"),
    (Feature::Merge, "a default deadline for deleted data"),
    (
        Feature::Concurrency,
        "flushes and compactions on each shard",
    ),
    (Feature::RangeOptions, "most storage options of tables"),
    (Feature::Files, "moving tablets as files"),
    (Feature::Pieces, "backups that read only new files"),
    (Feature::Encryption, "encryption at rest"),
];

/// The same for each method that [`backend::default_methods`] can name.
const METHOD_GAINS: &[(&str, &str)] = &[
    ("approximate_size", "measured sizes of tablets"),
    ("backlog_above", "write backpressure by tablet"),
    ("cache_bytes", "lending unused block cache to the row cache"),
    ("cache_inserted_bytes", "shrinking a full block cache"),
    ("restricted_to", "repairs that pin only their own files"),
    ("rewrite_backlog_bytes", "freeing a full disk file by file"),
];

fn missing_gains(factory: &dyn Factory, opened: &dyn Engine) -> Vec<&'static str> {
    let (declared, defaults) = (factory.features(), backend::default_methods(opened));
    let of_features = FEATURE_GAINS
        .iter()
        .filter_map(|(feature, gain)| (!declared.contains(feature)).then_some(*gain));
    let of_methods = defaults.into_iter().map(|method| {
        let known = METHOD_GAINS.iter().find(|(name, _)| *name == method);
        known.map_or(method, |(_, gain)| *gain)
    });
    of_features.chain(of_methods).collect()
}

/// Logs what the node does without on its engine.
pub(crate) fn log_missing(factory: &dyn Factory, opened: &dyn Engine) {
    let engine = factory.name();
    let missing = missing_gains(factory, opened);
    if missing.is_empty() {
        tracing::info!(engine, "the storage engine has every feature");
    } else {
        let missing = missing.join(", ");
        tracing::info!(
            engine,
            missing,
            "the storage engine lacks optional features"
        );
    }
    for reason in backend::feature_warnings(factory) {
        tracing::info!(engine, reason, "a feature of the storage engine is limited");
    }
}

/// A call of the borrowed factories. `None` ends the thread that has them.
type Call = Option<Box<dyn FnOnce(&[Box<dyn Factory>]) + Send>>;

/// Runs `body` with factories that any thread may keep, as snapshots and restores must. The built-in engines follow
/// those of the program, so that every program reads their snapshots and backups.
///
/// `main` only borrows its engines, and its signature is stable. So a scoped thread keeps the borrow and opens the
/// databases. Only that call goes through it, and it fails as closed once `body` has ended.
pub(crate) fn with_shared<T>(
    engines: &[Box<dyn Factory>],
    body: impl FnOnce(Arc<[Box<dyn Factory>]>) -> Result<T, BootError>,
) -> Result<T, BootError> {
    let (calls, queue) = sync_channel::<Call>(0);
    let shared = engines.iter().enumerate().map(|(index, factory)| {
        Box::new(Shared {
            index,
            name: factory.name(),
            features: factory.features(),
            file_format: factory.file_format(),
            calls: calls.clone(),
        }) as Box<dyn Factory>
    });
    let shared = shared.chain(backend_engines::engines()).collect();
    thread::scope(|scope| {
        let serve = move || {
            while let Ok(Some(call)) = queue.recv() {
                call(engines);
            }
        };
        let builder = thread::Builder::new().name("engines".to_owned());
        builder
            .spawn_scoped(scope, serve)
            .context("start a thread")?;
        // The scope waits for the thread, so that must end after a panic too.
        let ended = catch_unwind(AssertUnwindSafe(|| body(shared)));
        drop(calls.send(None));
        ended.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

/// Stands for the borrowed factory at `index`.
struct Shared {
    index: usize,
    name: &'static str,
    features: Vec<Feature>,
    file_format: Option<&'static str>,
    calls: SyncSender<Call>,
}

impl Factory for Shared {
    fn name(&self) -> &'static str {
        self.name
    }

    fn features(&self) -> Vec<Feature> {
        self.features.clone()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.file_format
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.open_with_keyring(options, hooks, None)
    }

    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let (index, options) = (self.index, options.clone());
        let (reply, outcome) = sync_channel(1);
        let call = move |engines: &[Box<dyn Factory>]| {
            let factory = engines.get(index).ok_or(Error::Closed);
            let open = || factory?.open_with_keyring(&options, hooks, keyring);
            drop(reply.send(catch_unwind(AssertUnwindSafe(open))));
        };
        self.calls
            .send(Some(Box::new(call)))
            .map_err(|_| Error::Closed)?;
        let outcome = outcome.recv().map_err(|_| Error::Closed)?;
        outcome.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

#[cfg(test)]
mod tests {
    use backend::KeepAll;

    use super::*;

    struct Panicking;

    impl Factory for Panicking {
        fn name(&self) -> &'static str {
            "panicking"
        }

        fn open(&self, _: &OpenOptions, _: Arc<dyn GcHooks>) -> Result<Arc<dyn Engine>, Error> {
            panic!("a bug of the engine")
        }
    }

    #[test]
    fn a_shared_factory_outlasts_the_panic_of_another_and_closes_with_the_node() {
        let memory = backend_memory::MemoryFactory::default();
        let engines: [Box<dyn Factory>; 2] = [Box::new(Panicking), Box::new(memory)];
        let open =
            |factory: &dyn Factory| factory.open(&OpenOptions::new("/data"), Arc::new(KeepAll));
        let kept = with_shared(&engines, |shared| {
            assert!(catch_unwind(AssertUnwindSafe(|| open(&*shared[0]))).is_err());
            assert_eq!(shared[1].features(), engines[1].features());
            assert_eq!(open(&*shared[1]).unwrap().get(b"key").unwrap(), None);
            Ok(shared)
        });
        assert!(matches!(open(&*kept.unwrap()[1]), Err(Error::Closed)));
    }

    #[test]
    fn the_log_has_words_for_each_feature() {
        for feature in Feature::ALL {
            let has_words = FEATURE_GAINS.iter().any(|(known, _)| known == feature);
            assert!(has_words, "{feature:?}");
        }
    }

    #[test]
    fn the_built_in_engines_follow_those_of_the_program() {
        let shared = with_shared(&[Box::new(Panicking)], Ok).unwrap();
        let names = Vec::from_iter(shared.iter().map(|engine| engine.name()));
        assert_eq!(names, ["panicking", "sstable", "lsm", "fjall", "memory"]);
    }
}
