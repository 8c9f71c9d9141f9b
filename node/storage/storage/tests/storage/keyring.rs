//! The keyring of a data directory: refused starts, lost files, rotation, and crashes at each step.

use std::path::Path;
use std::sync::Arc;

use backend::Factory;
use backend_memory::MemoryFactory;
use encryption::MasterKeys;
use node_env::files::{Access, Crash, read_all};
use node_env::simulation::run;
use node_env::spawn::SimSpawnOptions;
use node_env::{Files, SimMachine};
use node_storage::{ConversionError, KeyringError, KeyringFile, StorageOptions, convert};

const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const NEW: &str = "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20";

fn masters(keys: &[&str]) -> MasterKeys {
    MasterKeys::parse(keys.join("\n").as_bytes()).unwrap()
}

fn machine(seed: u64) -> SimMachine {
    SimMachine::new(seed, SimSpawnOptions::default())
}

/// No engine is opened, so the factory touches no real file.
fn open(machine: &mut SimMachine, keys: &[&str]) -> Result<KeyringFile, KeyringError> {
    let engines = backend_engines::engines();
    let sstable = engines.iter().find(|one| one.name() == "sstable").unwrap();
    open_with(machine, &**sstable, keys)
}

fn open_with(
    machine: &mut SimMachine,
    factory: &dyn Factory,
    keys: &[&str],
) -> Result<KeyringFile, KeyringError> {
    let options = StorageOptions::new("/node", 1);
    KeyringFile::open(&machine.boot(), &options, factory, &masters(keys))
}

fn refusal(machine: &mut SimMachine, keys: &[&str]) -> String {
    let changes = machine.files.changes();
    let error = open(machine, keys).err().expect("a refusal");
    assert_eq!(machine.files.changes(), changes, "{error}");
    error.to_string()
}

#[test]
fn a_start_without_the_key_is_refused_and_changes_nothing() {
    run(async {
        let (mut machine, directory) = (machine(1), Path::new("/node"));
        let error = open_with(&mut machine, &MemoryFactory::default(), &[OLD]).err();
        assert!(matches!(error, Some(KeyringError::Unsupported(_))));
        KeyringFile::check_absent(&machine.boot(), directory).unwrap();
        assert_eq!(machine.files.changes(), 0);

        open(&mut machine, &[OLD]).unwrap();
        let needed = masters(&[OLD]).current_id().to_string();
        assert!(refusal(&mut machine, &[NEW]).contains(&needed));
        let error = KeyringFile::check_absent(&machine.boot(), directory).err();
        assert!(matches!(error, Some(KeyringError::NoMasterKey(_))));
    });
}

#[test]
fn an_encrypted_directory_is_not_converted() {
    run(async {
        let mut machine = machine(4);
        let id = open(&mut machine, &[OLD]).unwrap().keyring().id();
        let (env, options) = (machine.boot(), StorageOptions::new("/node", 1));
        let names = || {
            let entries = env.files.list(Path::new("/node")).unwrap();
            Vec::from_iter(entries.into_iter().map(|entry| entry.name))
        };
        let (before, engines) = (names(), backend_engines::engines());
        let error = convert(&env, &options, &engines, "lsm", &mut |_| {}).err();
        assert!(
            matches!(error, Some(ConversionError::Encrypted(_))),
            "{error:?}"
        );
        assert_eq!(names(), before);
        assert_eq!(open(&mut machine, &[OLD]).unwrap().keyring().id(), id);
    });
}

#[test]
fn a_flipped_bit_in_the_id_that_the_format_file_names_is_undone() {
    run(async {
        let mut machine = machine(2);
        let id = open(&mut machine, &[OLD]).unwrap().keyring().id();
        let (path, files) = (Path::new("/node/FORMAT"), machine.files.clone());
        let read = || read_all(&*files.open(path, Access::Read).unwrap(), 1_000).unwrap();
        let intact = read();
        let offset = String::from_utf8_lossy(&intact).find(&id.to_string());
        assert!(machine.files.flip(path, offset.unwrap() as u64, 1));
        assert_eq!(open(&mut machine, &[OLD]).unwrap().keyring().id(), id);
        assert_eq!(read(), intact);
    });
}

#[test]
fn either_file_is_enough_and_a_lost_keyring_is_not_replaced() {
    run(async {
        let mut machine = machine(2);
        let (first, copy) = (Path::new("/node/KEYRING"), Path::new("/node/KEYRING.copy"));
        let id = open(&mut machine, &[OLD]).unwrap().keyring().id();
        assert!(machine.files.flip(first, 10, 1));
        assert_eq!(open(&mut machine, &[OLD]).unwrap().keyring().id(), id);
        machine.files.remove(copy).unwrap();
        let running = open(&mut machine, &[OLD]).unwrap();

        machine.files.remove(first).unwrap();
        assert!(machine.files.flip(copy, 60, 1));
        assert!(refusal(&mut machine, &[OLD]).contains("missing or damaged"));
        running.rotate(&masters(&[OLD])).unwrap();
        assert_eq!(open(&mut machine, &[OLD]).unwrap().keyring().id(), id);
    });
}

#[test]
fn a_rotation_happens_once() {
    run(async {
        let mut machine = machine(3);
        let file = open(&mut machine, &[OLD]).unwrap();
        let keyring = Arc::clone(file.keyring());
        for _ in 0..2 {
            file.rotate(&masters(&[NEW, OLD])).unwrap();
            assert_eq!(keyring.key_count(), 2);
        }
        assert_eq!(file.master_key(), masters(&[NEW]).current_id());
        refusal(&mut machine, &[OLD]);
        assert_eq!(open(&mut machine, &[NEW]).unwrap().keyring().key_count(), 2);
        // A start rotates too.
        assert_eq!(
            open(&mut machine, &[OLD, NEW])
                .unwrap()
                .keyring()
                .key_count(),
            3
        );
        open(&mut machine, &[OLD]).unwrap();
    });
}

#[test]
fn no_power_cut_loses_a_key_that_was_in_use() {
    run(async {
        for seed in 0..400 {
            let (mut machine, mut documents) = (machine(seed), Vec::new());
            machine.files.go_down_after(seed % 100);
            if let Ok(file) = open(&mut machine, &[OLD]) {
                documents.push(file.keyring().encrypt("test", b"", b"data"));
                let _may_fail = file.rotate(&masters(&[NEW, OLD]));
                documents.push(file.keyring().encrypt("test", b"", b"data"));
            }
            machine.crash(Crash::Power { seed });
            let file = open(&mut machine, &[NEW, OLD]).unwrap();
            for document in documents {
                let content = file.keyring().decrypt("test", b"", &document);
                assert_eq!(content, Ok(b"data".to_vec()), "seed {seed}");
            }
        }
    });
}

#[test]
fn a_lost_master_key_is_replaced_from_memory_whenever_the_power_fails() {
    run(async {
        let mut rotations = 0;
        for seed in 0..200 {
            let mut machine = machine(seed);
            let (file, new) = (open(&mut machine, &[OLD]).unwrap(), masters(&[NEW]));
            file.check(&masters(&[OLD])).unwrap();
            file.check(&new).unwrap_err();
            let document = file.keyring().encrypt("test", b"", b"data");
            machine.files.go_down_after(seed % 50);
            let is_rotated = file.rotate(&new).is_ok();
            rotations += u32::from(is_rotated);
            machine.crash(Crash::Power { seed });
            // Each state of the files needs only one of the two keys.
            let opened = open(&mut machine, &[NEW]);
            assert!(opened.is_ok() || !is_rotated, "seed {seed}");
            let file = opened.or_else(|_| open(&mut machine, &[OLD])).unwrap();
            let content = file.keyring().decrypt("test", b"", &document);
            assert_eq!(content, Ok(b"data".to_vec()), "seed {seed}");
        }
        assert!((1..200).contains(&rotations), "{rotations}");
    });
}
