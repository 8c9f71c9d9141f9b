//! A simulated node whose engine has real files of the usual sizes, so that `lsm` and `fjall` can take part.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backend::{Engine, Factory, Feature, GcHooks, OpenOptions};
use cql_mutation::{
    CellRef, ClusteringKey, Deletion, Mutation, PartitionUpdateBuilder, RowBuilder,
};
use cql_schema::Table;
use node_env::files::{Access, read_all};
use node_env::{Deadline, Rng as _};
use node_storage::WriteBatch;
use tempfile::TempDir;

use crate::model::Col;
use crate::world::{Instance, SPACE, World, clustering, key, number};

struct OnRealFiles(Box<dyn Factory>, TempDir);

impl Factory for OnRealFiles {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn features(&self) -> Vec<Feature> {
        self.0.features()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, backend::Error> {
        let options = OpenOptions {
            directory: self.1.path().join("engine"),
            cache_bytes: options.cache_bytes,
        };
        self.0.open(&options, hooks)
    }
}

pub(crate) struct Node {
    pub(crate) instance: Instance,
    world: World,
    factory: OnRealFiles,
}

impl Node {
    pub(crate) async fn start(
        engine: &str,
        gc_grace_s: u32,
        alter: impl FnOnce(&mut Table),
    ) -> Self {
        let mut world = World::new(1);
        let mut table = Table::clone(&world.table);
        table.options.gc_grace_seconds = gc_grace_s;
        alter(&mut table);
        (world.table, world.gc_grace_s) = (table.into(), gc_grace_s);
        (world.memtable_bytes, world.segment_bytes) = (64 << 20, 1 << 20);
        let factory = (backend_engines::engines().into_iter()).find(|it| it.name() == engine);
        let folder = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new());
        let factory = OnRealFiles(factory.unwrap(), folder.unwrap());
        let instance = world.boot_on(world.options(1), &factory).await.unwrap();
        Self {
            instance,
            world,
            factory,
        }
    }

    pub(crate) async fn restart(self) -> Self {
        let Self {
            instance,
            mut world,
            factory,
        } = self;
        let deadline = Deadline::after(Duration::from_secs(60));
        instance.shards[0].close(deadline).await.unwrap();
        instance.local.close(deadline).await.unwrap();
        instance.storage.close(deadline).await.unwrap();
        world.cut_power(Some(instance));
        let instance = world.boot_on(world.options(1), &factory).await.unwrap();
        Self {
            instance,
            world,
            factory,
        }
    }

    pub(crate) fn deletion(&self) -> Deletion {
        let clock = &self.instance.env.clock;
        Deletion {
            timestamp: clock.write_time(),
            deleted_at: clock.expiry_seconds(),
        }
    }

    /// Writes to a partition through the commit log.
    pub(crate) async fn write(&self, pk: i32, build: impl FnOnce(&mut PartitionUpdateBuilder)) {
        let mut update = PartitionUpdateBuilder::new();
        build(&mut update);
        let mutation = Mutation::new(&self.instance.table, key(pk), update.finish());
        let (batch, shard) = (WriteBatch::of(SPACE, mutation), &self.instance.shards[0]);
        shard.admit(batch.encoded_len()).await.unwrap();
        shard.durable(shard.apply(batch).unwrap()).await.unwrap();
    }

    pub(crate) async fn write_rows(
        &self,
        pk: i32,
        rows: Range<i32>,
        mut build: impl FnMut(&mut RowBuilder),
    ) {
        for chunk in Vec::from_iter(rows).chunks(200) {
            let add = |update: &mut PartitionUpdateBuilder| {
                for ck in chunk {
                    let mut row = RowBuilder::new();
                    build(&mut row);
                    update.row(ClusteringKey::new(&clustering(*ck)), row.take());
                }
            };
            self.write(pk, add).await;
        }
    }

    /// Writes values that do not compress.
    pub(crate) async fn fill(&self, pk: i32, rows: Range<i32>, value_bytes: usize) {
        let (timestamp, mut rng) = (self.deletion().timestamp, self.instance.env.rng("values"));
        let set = |row: &mut RowBuilder| {
            let value = Vec::from_iter((0..value_bytes).map(|_| b'0' + rng.below(64) as u8));
            row.cell(number(Col::V), CellRef::live(timestamp, &value));
        };
        self.write_rows(pk, rows, set).await;
    }

    pub(crate) async fn flush(&self) {
        self.instance.shards[0].flush().await.unwrap();
    }

    pub(crate) async fn flush_and_compact(&self) {
        self.flush().await;
        self.instance.storage.compact().await.unwrap();
    }

    pub(crate) fn stats(&self) -> backend::Stats {
        self.instance.storage.engine().stats()
    }

    /// The names of the files of the engine and of the commit log that have these bytes.
    pub(crate) fn files_with(&self, bytes: &[u8]) -> Vec<String> {
        let (files, logs) = (
            &self.instance.env.files,
            self.world.options(1).log_directory,
        );
        let mut all = Vec::new();
        for entry in files.list(&logs).unwrap() {
            let file = files.open(&logs.join(&entry.name), Access::Read).unwrap();
            all.push((
                format!("{:?}", entry.name),
                read_all(&*file, u64::MAX).unwrap(),
            ));
        }
        add_files(self.factory.1.path(), &mut all);
        all.retain(|(_, content)| content.windows(bytes.len()).any(|window| window == bytes));
        all.into_iter().map(|(name, _)| name).collect()
    }
}

fn add_files(directory: &Path, all: &mut Vec<(String, Vec<u8>)>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            add_files(&path, all);
        } else if path.extension().is_none_or(|extension| extension != "jnl") {
            // The journal of `fjall` is long and unused, and its worker may have removed a table meanwhile.
            all.push((
                path.display().to_string(),
                std::fs::read(&path).unwrap_or_default(),
            ));
        }
    }
}

pub(crate) fn set_compaction(table: &mut Table, options: &[(&str, &str)]) {
    for (key, value) in options {
        let compaction = &mut table.options.compaction;
        compaction.insert((*key).to_owned(), (*value).to_owned());
    }
}

/// The sub-options for time windows of a minute.
pub(crate) const WINDOWS: [(&str, &str); 2] = [
    (
        "class",
        "org.apache.cassandra.db.compaction.TimeWindowCompactionStrategy",
    ),
    ("compaction_window_unit", "MINUTES"),
];
