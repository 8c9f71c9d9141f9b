//! Foreign directories, those of another version or engine, and of only half of a node; and the version that finalization raises.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use backend::{Engine, Factory, Feature, GcHooks, OpenOptions};
use backend_memory::{EngineKind, MemoryDisk, MemoryFactory};
use encryption::MasterKeys;
use node_env::files::{Access, Crash, Fault, SyncFault, read_all};
use node_env::simulation::run;
use node_env::{FileErrorKind, Files, SimFiles, SyncPoint};
use node_storage::{
    KeyringFile, ReplayError, SYNC_FORMAT_NAME, Storage, StorageError, StorageOptions,
};

use crate::model::{Batch, Write};
use crate::world::{Instance, World, write_batch};

const TEST: SyncPoint = SyncPoint("test");

/// The error of a start that must not work.
async fn refused(world: &mut World, options: StorageOptions) -> StorageError {
    match world.boot_with(options).await {
        Ok(_) => panic!("the node started"),
        Err(error) => error,
    }
}

pub(crate) async fn insert(instance: &Instance, ck: i32) {
    let write = Write::Insert {
        ck,
        cells: Vec::new(),
    };
    let batch = Batch {
        time: i64::from(ck),
        writes: vec![(1, write)],
    };
    let position = instance.shards[0].apply(write_batch(&instance.table, &batch, 0));
    instance.shards[0].durable(position.unwrap()).await.unwrap();
}

pub(crate) async fn keys(instance: &Instance) -> Vec<i32> {
    let (seen, _) = instance.partition(1).await.unwrap();
    seen.rows.into_keys().collect()
}

/// Everything below a folder, with the content of files.
fn content(files: &SimFiles, folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = Vec::new();
    for entry in files.list(folder).unwrap() {
        let path = folder.join(&entry.name);
        match files.open(&path, Access::Read) {
            Ok(file) => all.push((path, read_all(&*file, 1 << 30).unwrap())),
            Err(_) => all.extend(content(files, &path)),
        }
    }
    all
}

fn write_file(files: &SimFiles, path: &Path, text: &str) {
    if files.entry(path).unwrap().is_some() {
        files.remove(path).unwrap();
    }
    let file = files.create(path, 0, TEST).unwrap();
    file.write_at(0, text.as_bytes()).unwrap();
    file.sync_data(TEST).unwrap();
    files.sync_dir(path.parent().unwrap(), TEST).unwrap();
}

#[test]
fn a_directory_of_somebody_else_is_refused_and_stays_as_it_is() {
    for (folder, file) in [
        ("/node", "system_schema"),
        ("/node/log", "CommitLog-7-1.log"),
    ] {
        run(async {
            let mut world = World::new(9);
            let files = world.machine.files.clone();
            let folder = Path::new(folder);
            files.create_dir_all(folder, TEST).unwrap();
            files.create(&folder.join(".hidden"), 0, TEST).unwrap();
            files.create(&folder.join(file), 0, TEST).unwrap();
            let before = content(&files, Path::new("/node"));
            let options = world.options(1);
            let error = refused(&mut world, options).await;
            assert!(matches!(error, StorageError::Foreign { .. }), "{error}");
            assert!(error.to_string().contains(file), "{error}");
            assert_eq!(content(&files, Path::new("/node")), before);
            files.remove(&folder.join(file)).unwrap();
            world.boot(1).await.unwrap();
        });
    }
}

#[test]
fn a_directory_inside_of_another_nodes_data_is_refused() {
    run(async {
        let mut world = World::new(9);
        let instance = world.boot(1).await.unwrap();
        world.cut_power(Some(instance));
        let files = world.machine.files.clone();
        let before = content(&files, Path::new("/node"));
        let options = StorageOptions {
            directory: "/node/engine/data".into(),
            log_directory: "/node/engine/commitlog".into(),
            ..world.options(1)
        };
        let error = refused(&mut world, options).await;
        assert!(matches!(error, StorageError::Inside { .. }), "{error}");
        assert!(error.to_string().contains("/node/FORMAT"), "{error}");
        assert_eq!(content(&files, Path::new("/node")), before);
    });
}

#[test]
fn a_foreign_format_is_refused() {
    run(async {
        let mut world = World::new(9);
        let instance = world.boot(1).await.unwrap();
        world.cut_power(Some(instance));
        let files = world.machine.files.clone();
        let path = Path::new("/node/FORMAT");
        let file = files.open(path, Access::ReadWrite).unwrap();
        file.write_at(13, b"7").unwrap();
        let options = world.options(1);
        let error = refused(&mut world, options.clone()).await;
        assert!(error.to_string().contains("messina data 7"), "{error}");
        files.remove(path).unwrap();
        let error = refused(&mut world, options).await;
        assert!(matches!(error, StorageError::OtherLog { .. }), "{error}");
        assert_eq!(
            files.open(path, Access::Read).unwrap_err().kind,
            FileErrorKind::NotFound
        );
    });
}

#[test]
fn data_does_not_start_without_its_logs() {
    run(async {
        let mut world = World::new(9);
        let instance = world.boot(1).await.unwrap();
        world.cut_power(Some(instance));
        let format = Path::new("/node/log/FORMAT");
        world.machine.files.remove(format).unwrap();
        let options = world.options(1);
        let error = refused(&mut world, options).await;
        assert!(matches!(error, StorageError::LogsMissing { .. }), "{error}");
        assert!(error.to_string().contains("/node/log"), "{error}");
    });
}

/// Options of a node beside the usual one.
fn other_node(world: &World) -> StorageOptions {
    StorageOptions {
        directory: "/other".into(),
        log_directory: "/other/log".into(),
        ..world.options(1)
    }
}

#[test]
fn the_log_of_another_node_is_refused_and_stays_as_it_is() {
    run(async {
        let mut world = World::new(3);
        let (mine, other) = (world.options(1), other_node(&world));
        for options in [&mine, &other] {
            let instance = world.boot_with(options.clone()).await.unwrap();
            insert(&instance, 1).await;
            world.cut_power(Some(instance));
        }
        let files = world.machine.files.clone();
        let before = content(&files, Path::new("/"));
        let mixed = StorageOptions {
            log_directory: other.log_directory.clone(),
            ..mine.clone()
        };
        let error = refused(&mut world, mixed.clone()).await;
        assert!(matches!(error, StorageError::OtherLog { .. }), "{error}");
        assert_eq!(content(&files, Path::new("/")), before);
        // A new data directory does not get an old log either.
        let new = StorageOptions {
            directory: "/new".into(),
            ..mixed
        };
        let error = refused(&mut world, new).await;
        assert!(matches!(error, StorageError::OtherLog { .. }), "{error}");
        // Nor does a segment that was copied to the right place.
        let segment = "0000000001-0000-0000000001.log";
        let foreign = files.open(&other.log_directory.join(segment), Access::Read);
        let foreign = read_all(&*foreign.unwrap(), 1 << 20).unwrap();
        let here = files.open(&mine.log_directory.join(segment), Access::ReadWrite);
        let here = here.unwrap();
        let own = read_all(&*here, 1 << 20).unwrap();
        here.write_at(0, &foreign).unwrap();
        let error = refused(&mut world, mine.clone()).await;
        assert!(
            matches!(
                &error,
                StorageError::Replay(ReplayError::NotASegment { what, .. }) if what.contains("another data directory")
            ),
            "{error}"
        );
        world.machine.crash(Crash::Process);
        let here = files.open(&mine.log_directory.join(segment), Access::ReadWrite);
        here.unwrap().write_at(0, &own).unwrap();
        let instance = world.boot_with(mine).await.unwrap();
        assert_eq!(keys(&instance).await, [1]);
    });
}

#[test]
fn two_processes_never_share_a_directory() {
    run(async {
        let mut world = World::new(4);
        let instance = world.boot(1).await.unwrap();
        let env = world.machine.boot();
        let factory = MemoryFactory::new(MemoryDisk::new());
        let Err(error) = Storage::open(&env, world.options(1), &factory) else {
            panic!("a second process got in")
        };
        assert!(
            matches!(&error, StorageError::File(error) if error.kind == FileErrorKind::Locked),
            "{error}"
        );
        // The log has a lock of its own, for a process that has other data.
        let lock = world.machine.files.lock(Path::new("/node/log/LOCK"));
        assert_eq!(lock.unwrap_err().kind, FileErrorKind::Locked);
        drop(instance);
    });
}

/// An engine under another name.
struct Renamed(&'static str, MemoryFactory);

impl Factory for Renamed {
    fn name(&self) -> &'static str {
        self.0
    }

    fn features(&self) -> Vec<Feature> {
        self.1.features()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, backend::Error> {
        self.1.open(options, hooks)
    }
}

#[test]
fn data_of_another_engine_is_refused_and_stays_as_it_is() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        insert(&instance, 1).await;
        world.cut_power(Some(instance));
        let before = content(&world.machine.files, Path::new("/node"));
        let env = world.machine.boot();
        let factory = Renamed("another", MemoryFactory::default());
        let Err(error) = Storage::open(&env, world.options(1), &factory) else {
            panic!("another engine got the data")
        };
        assert!(matches!(error, StorageError::OtherEngine { .. }), "{error}");
        assert!(error.to_string().contains("memory"), "{error}");
        assert_eq!(content(&world.machine.files, Path::new("/node")), before);
        world.machine.crash(Crash::Process);
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, [1]);
    });
}

#[test]
fn what_was_called_fjall_once_is_not_opened_by_the_engine_of_that_name() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        world.cut_power(Some(instance));
        let files = &world.machine.files;
        for folder in ["/node", "/node/log"] {
            let path = Path::new(folder).join("FORMAT");
            let text = read_all(&*files.open(&path, Access::Read).unwrap(), 1_000).unwrap();
            let text = String::from_utf8(text).unwrap();
            let former = text.replace("data 3", "data 2").replace("memory", "fjall");
            write_file(files, &path, &former);
        }
        let before = content(files, Path::new("/node"));
        let env = world.machine.boot();
        let factory = Renamed("fjall", MemoryFactory::default());
        let Err(error) = Storage::open(&env, world.options(1), &factory) else {
            panic!("another engine got the data")
        };
        assert!(
            error.to_string().contains("set the option backend to lsm"),
            "{error}"
        );
        let remedy = "`messina convert --to fjall -- OPTIONS`";
        assert!(error.to_string().contains(remedy), "{error}");
        assert_eq!(content(&world.machine.files, Path::new("/node")), before);
    });
}

#[test]
fn a_directory_that_names_no_engine_belongs_to_the_first_one() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        world.cut_power(Some(instance));
        make_old(&world.machine.files);
        // That engine had files of its own, and this one keeps none.
        let files = &world.machine.files;
        files
            .create_dir_all(Path::new("/node/engine"), TEST)
            .unwrap();
        let options = world.options(1);
        let error = refused(&mut world, options).await;
        assert!(
            matches!(&error, StorageError::OtherEngine { found, .. } if found == "lsm"),
            "{error}"
        );
    });
}

#[test]
fn an_engine_that_has_lost_its_files_is_refused() {
    run(async {
        let mut world = World::new(6);
        for ck in 0..2 {
            let instance = world.boot(1).await.unwrap();
            insert(&instance, ck).await;
            instance.shards[0].flush().await.unwrap();
            world.cut_power(Some(instance));
        }
        // The logs of the first run went when the engine had their rows.
        let kept = world.disk.copy();
        world.disk.remove_directory(Path::new("/node/engine"));
        let options = world.options(1);
        let error = refused(&mut world, options).await;
        assert!(
            matches!(error, StorageError::EngineMissing { .. }),
            "{error}"
        );
        world.machine.crash(Crash::Process);
        (world.machine.files, world.disk) = (SimFiles::on(kept.sim_disk()), kept);
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, [0, 1]);
    });
}

/// Makes the directories what they were before they had an identity.
fn make_old(files: &SimFiles) {
    for folder in ["/node", "/node/log"] {
        write_file(files, &Path::new(folder).join("FORMAT"), "messina data 1\n");
    }
    let logs = Path::new("/node/log");
    for entry in files.list(logs).unwrap() {
        if !entry.name.ends_with(".log") {
            continue;
        }
        let file = files.open(&logs.join(&entry.name), Access::ReadWrite);
        let file = file.unwrap();
        let mut header = [0; 64];
        file.read_at(0, &mut header).unwrap();
        header[..8].copy_from_slice(b"MSNALOG1");
        let crc = crc32fast::hash(&header[..40]);
        header[40..44].copy_from_slice(&crc.to_le_bytes());
        header[44..].fill(0);
        file.write_at(0, &header).unwrap();
        file.sync_data(TEST).unwrap();
    }
}

#[test]
fn a_directory_from_before_identities_opens_and_gets_one_however_often_it_is_cut_short() {
    for step in 0..16 {
        run(async {
            let mut world = World::new(step);
            let instance = world.boot(1).await.unwrap();
            insert(&instance, 1).await;
            instance.shards[0].flush().await.unwrap();
            insert(&instance, 2).await;
            world.cut_power(Some(instance));
            make_old(&world.machine.files);
            world.machine.files.go_down_after(step);
            let instance = world.boot(1).await.ok();
            world.cut_power(instance);
            let instance = world.boot(1).await.unwrap();
            assert_eq!(keys(&instance).await, [1, 2], "step {step}");
            let texts = ["/node/FORMAT", "/node/log/FORMAT"].map(|path| {
                let file = world.machine.files.open(Path::new(path), Access::Read);
                read_all(&*file.unwrap(), 100).unwrap()
            });
            assert!(texts[0].starts_with(b"messina data 3\n"));
            assert_eq!(texts[0], texts[1]);
        });
    }
}

#[test]
fn a_mutation_of_another_table_ends_the_replay() {
    run(async {
        let mut world = World::new(7);
        let instance = world.boot(1).await.unwrap();
        insert(&instance, 1).await;
        world.cut_power(Some(instance));
        let other = cql_schema::Table::builder("ks", "other")
            .partition_key("pk", cql_types::CqlType::Int)
            .build()
            .unwrap();
        let table = std::mem::replace(&mut world.table, Arc::new(other));
        let options = world.options(1);
        let error = refused(&mut world, options).await;
        assert!(
            matches!(error, StorageError::Replay(ReplayError::Frame { .. })),
            "{error}"
        );
        assert!(error.to_string().contains("another node"), "{error}");
        world.machine.crash(Crash::Process);
        world.table = table;
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, [1]);
    });
}

/// The version that both format files name. They must not differ in anything.
pub(crate) fn format_version(world: &World) -> String {
    let [data, logs] = ["/node/FORMAT", "/node/log/FORMAT"].map(|path| {
        let file = world.machine.files.open(Path::new(path), Access::Read);
        String::from_utf8(read_all(&*file.unwrap(), 1_000).unwrap()).unwrap()
    });
    assert_eq!(data, logs);
    data.lines().next().unwrap().to_owned()
}

#[test]
fn finalization_counts_once_it_is_durable_and_may_be_repeated() {
    run(async {
        let mut world = World::new(1);
        let instance = world.boot(1).await.unwrap();
        assert!(!instance.storage.is_finalized());
        // This is the last sync, so both files have the new version already.
        let fault = Fault::Sync(Some(SYNC_FORMAT_NAME), SyncFault::Fail);
        world.machine.files.inject(fault, 1);
        instance.storage.finalize().await.unwrap_err();
        assert!(!instance.storage.is_finalized());
        for _ in 0..2 {
            instance.storage.finalize().await.unwrap();
            assert!(instance.storage.is_finalized());
        }
        world.cut_power(Some(instance));
        assert!(world.boot(1).await.unwrap().storage.is_finalized());
        assert_eq!(format_version(&world), "messina data 6");
    });
}

/// The machine goes down at some step of a finalization, which the next start repeats. Returns whether the first one was done.
async fn finalization_cut_at(step: u64, crash: Crash) -> bool {
    let mut world = World::new(step);
    let instance = world.boot(1).await.unwrap();
    insert(&instance, 1).await;
    // The commit log makes its spare segments meanwhile, and then takes none of the steps.
    tokio::time::sleep(Duration::from_secs(1)).await;
    world.machine.files.go_down_after(step);
    let is_done = instance.storage.finalize().await.is_ok();
    assert_eq!(instance.storage.is_finalized(), is_done, "step {step}");
    drop(instance);
    world.machine.crash(crash);

    let instance = world.boot(1).await.unwrap();
    assert!(instance.storage.is_finalized() || !is_done, "step {step}");
    // The previous release refuses the node if either file is finalized.
    let is_refused = format_version(&world) == "messina data 6";
    assert_eq!(instance.storage.is_finalized(), is_refused, "step {step}");
    instance.storage.finalize().await.unwrap();
    assert_eq!(keys(&instance).await, [1], "step {step}");
    world.cut_power(Some(instance));
    assert_eq!(format_version(&world), "messina data 6", "step {step}");
    is_done
}

#[test]
fn a_finalization_may_be_cut_at_any_step() {
    let power_cuts = (0..4).map(|seed| Crash::Power { seed });
    for crash in power_cuts.chain([Crash::Process]) {
        let steps = (0..32).position(|step| run(finalization_cut_at(step, crash)));
        assert!(steps >= Some(12), "{steps:?} steps with {crash:?}");
    }
}

/// Opens the keyring as a start does, and creates it the first time.
fn open_keyring(world: &mut World) {
    let key = b"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    let masters = MasterKeys::parse(key).unwrap();
    let env = world.machine.boot();
    let file = KeyringFile::open(&env, &world.options(1), &*world.factory(), &masters);
    world.keyring = Some(Arc::clone(file.unwrap().keyring()));
}

#[test]
fn finalization_and_encryption_keep_each_other_in_either_order() {
    for is_encrypted_first in [true, false] {
        run(async {
            let mut world = World::on(EngineKind::Sstable, 1);
            if is_encrypted_first {
                open_keyring(&mut world);
                assert_eq!(format_version(&world), "messina data 5");
            }
            let instance = world.boot(1).await.unwrap();
            assert!(!instance.storage.is_finalized());
            insert(&instance, 1).await;
            instance.storage.finalize().await.unwrap();
            world.cut_power(Some(instance));
            let needs_key = |world: &mut World| {
                KeyringFile::check_absent(&world.machine.boot(), Path::new("/node")).is_err()
            };
            assert_eq!(needs_key(&mut world), is_encrypted_first);

            open_keyring(&mut world);
            assert!(needs_key(&mut world));
            let instance = world.boot(1).await.unwrap();
            assert!(instance.storage.is_finalized());
            assert_eq!(format_version(&world), "messina data 6");
            assert_eq!(keys(&instance).await, [1]);
        });
    }
}
