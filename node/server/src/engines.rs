//! The storage engines that the program has passed to `main`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use backend::{Engine, Error, Factory, Feature, GcHooks, Keyring, OpenOptions};

use crate::error::{BootContext as _, BootError};

/// Logs what the node does without on its engine.
pub(crate) fn log_missing(factory: &dyn Factory, opened: &dyn Engine) {
    let engine = factory.name();
    let missing = Feature::ALL
        .iter()
        .filter(|feature| !feature.is_supported_by(factory));
    let mut missing = Vec::from_iter(missing.map(|feature| feature.name()));
    missing.extend(backend::default_methods(opened));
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
    fn the_built_in_engines_follow_those_of_the_program() {
        let shared = with_shared(&[Box::new(Panicking)], Ok).unwrap();
        let names = Vec::from_iter(shared.iter().map(|engine| engine.name()));
        assert_eq!(names, ["panicking", "sstable", "lsm", "fjall", "memory"]);
    }
}
