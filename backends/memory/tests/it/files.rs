//! The files of a simulated disk, and the faults that reach `sstable` through them.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use backend::{CompactionGoal, Engine, Error, KeepAll, OpenOptions};
use backend_disk::{Crash, DiskError, Guarantees, Mount, SimDisk};
use backend_memory::{EngineKind, Fault, MemoryDisk, MemoryFiles, Operation};
use backend_sstable::{FileSystem, WriteFile};

/// A durable file `/d/a` with the bytes `old`.
fn with_file(disk: &MemoryDisk) -> (MemoryFiles, Box<dyn WriteFile>) {
    let files = MemoryFiles::new(disk);
    files.lock_directory(Path::new("/d")).unwrap();
    let mut file = files.create(Path::new("/d/a")).unwrap();
    file.write_at(0, b"old").unwrap();
    file.sync().unwrap();
    for directory in ["/d", "/"] {
        files.sync_directory(Path::new(directory)).unwrap();
    }
    (files, file)
}

/// The names in `/d` with their contents.
fn listing(disk: &MemoryDisk) -> String {
    let (files, directory) = (MemoryFiles::new(disk), Path::new("/d"));
    let entries = files.list(directory).unwrap().into_iter().map(|name| {
        let file = files.open(&directory.join(&name)).unwrap();
        let mut bytes = vec![0; file.size().unwrap().try_into().unwrap()];
        file.read_at(0, &mut bytes).unwrap();
        format!(
            "{name}={}",
            String::from_utf8(bytes).unwrap().replace('\0', "_")
        )
    });
    Vec::from_iter(entries).join(" ")
}

/// All that crashes make of a change.
fn outcomes(change: impl Fn(&MemoryDisk, &MemoryFiles, &mut dyn WriteFile)) -> Vec<String> {
    let outcomes = (0..400).map(|seed| {
        let disk = MemoryDisk::new();
        let (files, mut file) = with_file(&disk);
        change(&disk, &files, &mut *file);
        disk.crash(seed);
        assert!(file.write_at(0, b"dead").is_err());
        assert!(files.remove(Path::new("/d/a")).is_err());
        listing(&disk)
    });
    Vec::from_iter(BTreeSet::from_iter(outcomes))
}

#[test]
fn a_crash_loses_or_tears_what_was_not_synced() {
    assert_eq!(outcomes(|_, _, _| {}), ["a=old"]);
    let written = outcomes(|_, _, file| file.write_at(2, b"XY").unwrap());
    let torn = ["a=olX", "a=olXY", "a=olX_", "a=old", "a=oldY", "a=old_"];
    assert_eq!(written, torn);
    let rename = |files: &MemoryFiles| files.rename(Path::new("/d/a"), Path::new("/d/b")).unwrap();
    assert_eq!(outcomes(|_, files, _| rename(files)), ["a=old", "b=old"]);
    let synced = outcomes(|_, files, file| {
        rename(files);
        file.write_at(2, b"XY").unwrap();
        file.sync().unwrap();
        files.sync_directory(Path::new("/d")).unwrap();
    });
    assert_eq!(synced, ["b=olXY"]);
}

#[test]
fn a_second_sync_does_not_save_what_a_failed_one_dropped() {
    let outcomes = outcomes(|disk, _, file| {
        file.write_at(0, b"X").unwrap();
        disk.refuse_writes(Some(Fault::Io));
        file.sync().unwrap_err();
        disk.refuse_writes(None);
        file.sync().unwrap();
    });
    assert_eq!(outcomes, ["a=Xld", "a=old"]);
}

#[test]
fn a_full_disk_takes_links_and_writes_into_allocated_space() {
    let disk = MemoryDisk::new();
    let (files, mut file) = with_file(&disk);
    file.allocate(5).unwrap();
    disk.set_capacity(Some(5));
    file.write_at(3, b"er").unwrap();
    let refused = file.write_at(5, b"!").unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::StorageFull);
    files.lock_directory(Path::new("/copy")).unwrap();
    files.link(Path::new("/d/a"), Path::new("/copy/a")).unwrap();
    assert!(files.is_linked(Path::new("/d/a")).unwrap());
    let copy = disk.copy();
    files.remove(Path::new("/d/a")).unwrap();
    assert_eq!(disk.used_bytes(), 5);
    disk.remove_directory(Path::new("/copy"));
    assert_eq!(disk.used_bytes(), 0);
    assert_eq!(
        (listing(&copy), copy.used_bytes()),
        ("a=older".to_owned(), 5)
    );
}

fn put(engine: &dyn Engine, value: u8) -> Result<(), Error> {
    let mut ingest = engine.ingest()?;
    for key in 1..=20 {
        ingest.put(&[key], &[value])?;
    }
    ingest.finish().map(drop)
}

/// A killed process leaves unsynced bytes and names behind, which the next one must not show unless it makes them durable.
#[test]
fn what_was_read_after_a_kill_at_any_step_survives_a_power_cut() {
    let mut completed = 0;
    for (step, seed) in (0..80).flat_map(|step| (0..8).map(move |seed| (step, seed))) {
        let disk = MemoryDisk::new();
        let factory = EngineKind::Sstable.factory(&disk);
        let open = || factory.open(&OpenOptions::new("/node/engine"), Arc::new(KeepAll));
        let mut acknowledged = None;
        disk.sim_disk().go_down_after(step);
        let worked = open().and_then(|engine| {
            for value in 1..=2 {
                put(&*engine, value)?;
                acknowledged = Some(value);
            }
            engine.compact(CompactionGoal::Everything)
        });
        completed += usize::from(worked.is_ok());
        disk.sim_disk().crash(Crash::Process);
        let read = || open().unwrap().get(&[1]).unwrap().map(|value| value[0]);
        let shown = read();
        assert!(shown >= acknowledged, "step {step}");
        disk.crash(seed);
        assert_eq!(read(), shown, "step {step}, seed {seed}");
    }
    assert!(completed > 0, "there are more steps");
}

#[test]
fn engines_fill_and_crash_with_the_other_files_of_their_disk() {
    for kind in EngineKind::ALL {
        let shared = SimDisk::new();
        let (disk, node) = (
            MemoryDisk::on(&shared),
            Mount::new(&shared, Guarantees::Nothing),
        );
        let factory = kind.factory(&disk);
        let open = || factory.open(&OpenOptions::new("/d"), Arc::new(KeepAll));
        let (engine, reserve) = (open().unwrap(), node.create(Path::new("/reserve")).unwrap());
        reserve.set_len(1 << 20).unwrap();
        shared.set_capacity(Some(shared.used_bytes()));
        assert!(put(&*engine, 1).unwrap_err().is_no_space(), "{kind}");
        reserve.set_len(0).unwrap();
        put(&*engine, 2).unwrap();
        assert_eq!(reserve.set_len(1 << 20), Err(DiskError::Full), "{kind}");

        disk.inject(Operation::Put, 0, Fault::Crash { seed: 1 });
        assert!(matches!(put(&*engine, 3), Err(Error::Closed)), "{kind}");
        let later = Mount::new(&shared, Guarantees::Nothing);
        assert_eq!(later.check(), Err(DiskError::Down), "{kind}");
        shared.crash(Crash::Process);
        assert_eq!(open().unwrap().get(&[1]).unwrap().unwrap(), [2][..]);
    }
}

#[test]
fn a_planned_fault_fails_its_operation_and_loses_nothing() {
    for operation in [Operation::Put, Operation::Install, Operation::Compact] {
        let disk = MemoryDisk::new();
        let factory = EngineKind::Sstable.factory(&disk);
        let open = || factory.open(&OpenOptions::new("/d"), Arc::new(KeepAll));
        for round in 0..60_u8 {
            let (engine, seed) = (open().unwrap(), u64::from(round));
            let fault = [Fault::Io, Fault::NoSpace, Fault::Crash { seed }][usize::from(round % 3)];
            put(&*engine, round).unwrap();
            disk.inject(operation, 0, fault);
            let failed = match operation {
                Operation::Compact => engine.compact(CompactionGoal::Everything).map(drop),
                Operation::Put | Operation::Install | Operation::Read => put(&*engine, 255),
            };
            let what = format!("{fault:?} at {operation:?} in round {round}");
            let error = failed.expect_err(&what);
            assert_eq!(
                error.is_no_space(),
                fault == Fault::NoSpace,
                "{what}: {error}"
            );
            let is_repeated = round % 2 == 0 && put(&*engine, 100).is_ok();
            disk.crash(seed);
            let engine = open().expect(&what);
            let values =
                BTreeSet::from_iter((1..=20).map(|key| engine.get(&[key]).unwrap().unwrap()[0]));
            let allowed: &[u8] = if is_repeated { &[100] } else { &[round, 255] };
            let is_whole = allowed.iter().any(|value| values.iter().eq([value]));
            assert!(is_whole, "{what}: {values:?}");
        }
    }
}
