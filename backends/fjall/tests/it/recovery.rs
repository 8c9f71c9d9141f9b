//! After an error fjall takes no writes until its files are reopened, and the engine does that by itself.

use std::fs;
use std::path::Path;
use std::sync::{Arc, mpsc};

use backend::{
    CompactionGoal, Engine, Error, Factory, Gc, GcHooks, GcRun, Health, KeepAll, OpenOptions,
    Progress,
};
use backend_fjall::FjallFactory;
use parking_lot::Mutex;
use tempfile::TempDir;

fn put(engine: &dyn Engine, numbers: std::ops::Range<u32>) -> Result<(), Error> {
    let mut ingest = engine.ingest()?;
    for number in numbers {
        ingest.put(&number.to_be_bytes(), b"value")?;
    }
    ingest.finish().map(drop)
}

/// Hooks that panic once, in fjall's worker, and then tell that it has ended.
struct PanicOnce(Mutex<Option<mpsc::Sender<()>>>);

/// Sends when it is dropped by the panic.
struct Told(mpsc::Sender<()>);

impl GcHooks for PanicOnce {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        match self.0.lock().take() {
            Some(sender) => Box::new(Told(sender)),
            None => Box::new(KeepAll),
        }
    }
}

impl GcRun for Told {
    fn visit(&mut self, _key: &[u8], _value: &[u8]) -> Gc {
        panic!("out of luck");
    }
}

impl Drop for Told {
    fn drop(&mut self) {
        self.0.send(()).ok();
    }
}

#[test]
fn a_poisoned_database_is_reopened_when_nobody_reads() {
    let folder = TempDir::new().expect("a folder");
    let (sender, poisoned) = mpsc::channel();
    let hooks = Arc::new(PanicOnce(Mutex::new(Some(sender))));
    let options = OpenOptions::new(folder.path().join("database"));
    let engine = FjallFactory.open(&options, hooks).expect("opened");
    let snapshot = engine.snapshot();
    // As many runs as make a compaction due.
    for number in 0..8 {
        match put(&*engine, number..number + 100) {
            Ok(()) => {}
            // The worker was quick.
            Err(error) => assert!(matches!(error, Error::Io { .. }), "{error}"),
        }
    }
    poisoned.recv().expect("a compaction that panicked");
    let refused = loop {
        // The panic is on its way through the worker.
        if let Err(error) = put(&*engine, 200..300) {
            break error;
        }
    };
    assert!(
        refused.to_string().contains("readers are still using it"),
        "{refused}"
    );
    assert!(matches!(engine.health(), Health::ReadOnly { .. }));
    assert!(engine.get(&5_u32.to_be_bytes()).expect("a read").is_some());
    drop(snapshot);
    put(&*engine, 300..400).expect("an ingest that goes on");
    assert_eq!(engine.health(), Health::Ok);
    for number in [0_u32, 350] {
        let found = engine.get(&number.to_be_bytes()).expect("a read");
        assert_eq!(found.as_deref(), Some(&b"value"[..]), "{number}");
    }
}

fn files_below(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).expect("a folder");
    let count = |entry: std::io::Result<fs::DirEntry>| {
        let path = entry.expect("an entry").path();
        if path.is_dir() { files_below(&path) } else { 1 }
    };
    entries.map(count).sum()
}

#[test]
fn what_is_aborted_leaves_no_file_for_long() {
    let folder = TempDir::new().expect("a folder");
    let options = OpenOptions::new(folder.path().join("database"));
    let engine = FjallFactory
        .open(&options, Arc::new(KeepAll))
        .expect("opened");
    put(&*engine, 0..100).expect("put");
    assert!(matches!(
        engine.compact(CompactionGoal::Everything),
        Ok(Progress::Worked { .. })
    ));
    let before = files_below(folder.path());
    for _ in 0..10 {
        let mut ingest = engine.ingest().expect("an ingest");
        ingest.put(b"key", b"value").expect("put");
        ingest.abort();
    }
    drop(engine.ingest().expect("an ingest"));
    let after = files_below(folder.path());
    assert!(after <= before, "{before} files have become {after}");
}

#[test]
fn the_directory_of_another_engine_is_refused_and_stays_as_it_is() {
    let folder = TempDir::new().expect("a folder");
    fs::create_dir(folder.path().join("tables")).expect("a folder");
    fs::File::create(folder.path().join("current")).expect("a file");
    let options = OpenOptions::new(folder.path());
    let refused = FjallFactory
        .open(&options, Arc::new(KeepAll))
        .map(drop)
        .expect_err("refused");
    assert!(matches!(refused, Error::Format { .. }), "{refused}");
    assert!(!folder.path().join("unfinished").exists());
}

#[test]
fn a_creation_that_was_cut_short_begins_again() {
    let folder = TempDir::new().expect("a folder");
    let half = folder.path().join("unfinished/keyspaces");
    fs::create_dir_all(half).expect("folders");
    fs::File::create(folder.path().join("unfinished/0.jnl")).expect("a file");
    let options = OpenOptions::new(folder.path());
    let engine = FjallFactory
        .open(&options, Arc::new(KeepAll))
        .expect("opened");
    put(&*engine, 0..3).expect("put");
}

#[test]
fn compactions_of_everything_leave_no_copies() {
    fn files(folder: &Path) -> usize {
        let paths = fs::read_dir(folder)
            .expect("a folder")
            .map(|entry| entry.expect("an entry").path());
        paths
            .map(|path| if path.is_dir() { files(&path) } else { 1 })
            .sum()
    }
    let folder = TempDir::new().expect("a folder");
    let options = OpenOptions::new(folder.path().join("database"));
    let engine = FjallFactory
        .open(&options, Arc::new(KeepAll))
        .expect("opened");
    put(&*engine, 0..100).expect("written");
    let [first, .., last] = [(); 4].map(|()| {
        engine
            .compact(CompactionGoal::Everything)
            .expect("compacted");
        files(folder.path())
    });
    assert_eq!(first, last);
}
