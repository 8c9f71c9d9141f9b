//! The random workload of a client: reads, writes, schema changes and tablet moves between shards.

use std::rc::Rc;
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::{PartitionKey, ShardId};
use messina_tests::client::one;
use node_api::{AdminError, TabletMove};
use node_env::Rng;

use crate::actor::{Actor, Result, Stop};
use crate::model::{GRACE_S, LONG_GRACE_S, Shape, Table};
use crate::partition_model::Column;
use crate::world::{
    COMMENTED, KEYSPACE, PARTITIONS, TABLES, TRANSIENT_KEYSPACE, TYPES, TableChange, Versioned,
    Workload, World,
};

/// Names of columns that come and go.
const COLUMNS: [&str; 6] = ["a", "b", "c", "d", "e", STATIC];
/// The one of them that is static: a column that comes back must be what it was.
const STATIC: &str = "t";

/// A column as CREATE TABLE and ALTER TABLE want it.
fn declared(column: &Column) -> String {
    let suffix = if column.is_static { " STATIC" } else { "" };
    format!("{} {}{suffix}", column.name, column.kind.name())
}

impl Actor {
    /// Acts until the run ends.
    pub(crate) async fn run(mut self) {
        loop {
            {
                let mut world = self.world.borrow_mut();
                world.acts += 1;
                if world.acts >= world.acts_max {
                    world.run_ends.notify_one();
                    return;
                }
            }
            let quiet_until = self.world.borrow().quiet_until;
            if let Some(moment) = quiet_until {
                tokio::time::sleep_until(moment).await;
            }
            match self.act().await {
                Ok(()) => {}
                Err(Stop::Unknown(_)) => self.world.borrow_mut().coverage.errors += 1,
                Err(Stop::Down) => return,
                Err(Stop::Failed(text)) => return self.world.borrow_mut().fail(text),
            }
        }
    }

    async fn act(&mut self) -> Result<()> {
        let workload = self.world.borrow().workload;
        let table = match workload {
            Workload::Mixed | Workload::LateWrites => self.rng.index(TABLES.len()),
            Workload::FlushesDuringGc => 0,
        };
        if self.rng.one_in(300) {
            return self.delete_ranges(table).await;
        }
        if self.rng.one_in(12) {
            return self.move_tablet(table).await;
        }
        match self.rng.below(100) {
            0..44 if workload != Workload::Mixed => self.write_late(table).await,
            0..48 => self.write(table).await,
            48..58 => self.write_late(table).await,
            58..65 => self.read_partition(table).await,
            65..68 => self.read_partitions(table).await,
            68..76 => self.scan(table, None).await.map(drop),
            76..82 => {
                let rows = i32::try_from(self.rng.between(1, 7)).unwrap();
                self.scan(table, Some(rows)).await.map(drop)
            }
            82..92 => self.change_table(table).await,
            92..94 => self.change_type().await,
            94 => self.step_comment().await,
            95..97 => self.step_keyspace().await,
            _ => {
                // Now and then long enough for tombstones to be purged.
                let millis = if self.rng.one_in(2) {
                    self.rng.below(10_000)
                } else {
                    self.rng.below(4) * self.rng.below(400)
                };
                tokio::time::sleep(Duration::from_millis(millis)).await;
                Ok(())
            }
        }
    }

    async fn change_table(&mut self, slot_index: usize) -> Result<()> {
        let changing = Rc::clone(&self.world.borrow().tables[slot_index].changing);
        let _changing = changing.lock().await;
        if self.world.borrow().tables[slot_index].is_stuck {
            return Ok(());
        }
        let table = self.reading(slot_index);
        match self.random_change(TABLES[slot_index], table.as_ref()) {
            Some((change, text)) => self.make(slot_index, change, &text).await,
            None => Ok(()),
        }
    }

    /// Makes a change of a table; nobody else may change it meanwhile.
    pub(crate) async fn make(
        &mut self,
        slot_index: usize,
        change: TableChange,
        text: &str,
    ) -> Result<()> {
        let users = Rc::clone(&self.world.borrow().tables[slot_index].users);
        // A new column disturbs nobody.
        let (_shared, _alone) = match change {
            TableChange::Add(_) => (Some(users.read().await), None),
            _ => (None, Some(users.write().await)),
        };
        if let (TableChange::Truncate, Some(table)) = (&change, self.reading(slot_index)) {
            self.write_sentinel(slot_index, &table).await?;
        }
        let text = match &change {
            // What is written with an older time stays away when the column comes back.
            TableChange::Remove(_) => {
                let time = self.world.borrow_mut().time_between();
                &format!("{text} USING TIMESTAMP {time}")
            }
            _ => text,
        };
        self.world.borrow_mut().tables[slot_index].pending = Some(change);
        let response = self.request_ok(text, &one()).await;
        let slot = &mut self.world.borrow_mut().tables[slot_index];
        if let Err(stop) = response {
            match stop {
                // What was refused is not made, and never will be.
                Stop::Unknown(_) => slot.pending = None,
                Stop::Down | Stop::Failed(_) => slot.is_stuck = true,
            }
            return Err(stop);
        }
        let change = slot.pending.take().unwrap();
        slot.table = change.applied(slot.table.as_ref());
        Ok(())
    }

    fn random_change(
        &mut self,
        name: &str,
        table: Option<&Table>,
    ) -> Option<(TableChange, String)> {
        let name = format!("{KEYSPACE}.{name}");
        let Some(table) = table else {
            let mut shape = Shape {
                has_rows: !self.rng.one_in(4),
                is_descending: self.rng.one_in(2),
                grace_s: [0, GRACE_S, GRACE_S, LONG_GRACE_S][self.rng.index(4)],
            };
            if self.world.borrow().workload == Workload::FlushesDuringGc {
                (shape.has_rows, shape.grace_s) = (true, GRACE_S);
            }
            return Some(self.create(&name, shape));
        };
        let regulars = table.columns.iter().filter(|column| !column.is_static);
        match self.rng.below(10) {
            0..4 => {
                let free = COLUMNS
                    .into_iter()
                    .filter(|name| table.shape.has_rows || *name != STATIC)
                    .find(|name| table.columns.iter().all(|column| column.name != *name))?;
                let number = self.world.borrow_mut().number();
                let column = Column::new(free, number, free == STATIC);
                let text = format!("ALTER TABLE {name} ADD {}", declared(&column));
                Some((TableChange::Add(column), text))
            }
            4..7 => {
                let column = &table.columns[self.rng.index(table.columns.len())];
                (column.is_static || regulars.count() > 1).then(|| {
                    let text = format!("ALTER TABLE {name} DROP {}", column.name);
                    (TableChange::Remove(column.name), text)
                })
            }
            7..9 => Some((TableChange::Truncate, format!("TRUNCATE {name}"))),
            _ => Some((TableChange::Drop, format!("DROP TABLE {name}"))),
        }
    }

    pub(crate) fn create(&mut self, name: &str, mut shape: Shape) -> (TableChange, String) {
        shape.is_descending &= shape.has_rows;
        let mut names = vec![("a", false), ("b", false)];
        names.extend(["c", "d", "e"].map(|name| (name, false)));
        names.retain(|(name, _)| ["a", "b"].contains(name) || self.rng.one_in(2));
        if shape.has_rows {
            names.push(("s", true));
            names.extend(self.rng.one_in(2).then_some((STATIC, true)));
        }
        let columns = names.into_iter().map(|(name, is_static)| {
            Column::new(name, self.world.borrow_mut().number(), is_static)
        });
        let table = Table::new(shape, columns.collect());
        let columns: Vec<String> = table.columns.iter().map(declared).collect();
        let (columns, grace) = (columns.join(", "), shape.grace_s);
        let text = match (shape.has_rows, shape.is_descending) {
            (true, descending) => format!(
                "CREATE TABLE {name} (pk int, ck int, {columns}, PRIMARY KEY (pk, ck)) \
                 WITH CLUSTERING ORDER BY (ck {}) AND gc_grace_seconds = {grace}",
                if descending { "DESC" } else { "ASC" }
            ),
            (false, _) => format!(
                "CREATE TABLE {name} (pk int PRIMARY KEY, {columns}) WITH gc_grace_seconds = {grace}"
            ),
        };
        (TableChange::Create(table), text)
    }

    async fn change_type(&mut self) -> Result<()> {
        let slot_index = self.rng.index(TYPES.len());
        self.step_type(slot_index).await
    }

    /// The next step of a type: made, changed, dropped.
    pub(crate) async fn step_type(&mut self, slot_index: usize) -> Result<()> {
        let name = format!("{KEYSPACE}.{}", TYPES[slot_index]);
        let drops = self.rng.one_in(3);
        self.change_versioned(
            move |world| &mut world.types[slot_index],
            move |version| match version {
                0 => (1, format!("CREATE TYPE {name} (f0 int)")),
                _ if drops => (0, format!("DROP TYPE {name}")),
                fields => (fields + 1, format!("ALTER TYPE {name} ADD f{fields} int")),
            },
        )
        .await
    }

    /// Gives a table a comment that is about as long as a change may be.
    pub(crate) async fn step_comment(&mut self) -> Result<()> {
        let bytes = if self.rng.one_in(4) {
            self.rng.below(100)
        } else {
            self.rng.between(13_000, 17_000)
        };
        let bytes = u32::try_from(bytes).unwrap();
        let comment = "x".repeat(bytes as usize);
        self.change_versioned(
            |world| &mut world.comment,
            |version| match version {
                0 => (
                    1,
                    format!("CREATE TABLE {KEYSPACE}.{COMMENTED} (pk int PRIMARY KEY)"),
                ),
                _ => (
                    1 + bytes,
                    format!("ALTER TABLE {KEYSPACE}.{COMMENTED} WITH comment = '{comment}'"),
                ),
            },
        )
        .await
    }

    /// The next step of the keyspace that comes and goes.
    pub(crate) async fn step_keyspace(&mut self) -> Result<()> {
        self.change_versioned(|world| &mut world.transient_keyspace, |version| match version {
            0 => (1, format!("CREATE KEYSPACE {TRANSIENT_KEYSPACE} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}")),
            1 => (2, format!("CREATE TABLE {TRANSIENT_KEYSPACE}.g (pk int PRIMARY KEY)")),
            _ => (0, format!("DROP KEYSPACE {TRANSIENT_KEYSPACE}")),
        })
        .await
    }

    /// Takes a step of something that has versions.
    async fn change_versioned(
        &mut self,
        of: impl Fn(&mut World) -> &mut Versioned,
        random_change: impl Fn(u32) -> (u32, String),
    ) -> Result<()> {
        let changing = Rc::clone(&of(&mut self.world.borrow_mut()).changing);
        let _changing = changing.lock().await;
        if of(&mut self.world.borrow_mut()).pending.is_some() {
            return Ok(());
        }
        let version = of(&mut self.world.borrow_mut()).version;
        let (next, text) = random_change(version);
        of(&mut self.world.borrow_mut()).pending = Some(next);
        let response = self.request(&text, &one()).await;
        let mut world = self.world.borrow_mut();
        let versioned = of(&mut world);
        match response {
            Ok(Ok(_)) => versioned.version = next,
            Ok(Err((_, why))) if why.contains("in the Raft log") => world.coverage.too_large += 1,
            Ok(Err((code, why))) => {
                return Err(Stop::Failed(format!("{text}\n  {code:?}: {why}")));
            }
            Err(stop @ Stop::Unknown(_)) => {
                versioned.pending = None;
                return Err(stop);
            }
            Err(stop) => return Err(stop),
        }
        of(&mut world).pending = None;
        Ok(())
    }

    /// Moves the tablet of some partition, if its table is there; nobody else need know.
    async fn move_tablet(&mut self, table: usize) -> Result<()> {
        let Some(wanted) = self.wanted_move(TABLES[table]) else {
            return Ok(());
        };
        let text = wanted.to_string();
        let moving = messina::move_tablet(&self.node, &wanted);
        let moved = tokio::time::timeout(Duration::from_secs(60), moving).await;
        self.note(&text, &format!("{moved:?}"));
        match moved {
            Ok(Ok(())) => self.world.borrow_mut().coverage.moves += 1,
            // Another client was quicker.
            Ok(Err(AdminError::Rejected { .. } | AdminError::UnknownTable { .. })) => {}
            Ok(Err(error)) => {
                let code = Some(ErrorCode::ServerError);
                return Err(self.no_response(&text, &error.to_string(), code));
            }
            Err(_) => return Err(self.no_response(&text, "no answer within a minute", None)),
        }
        Ok(())
    }

    fn wanted_move(&mut self, table: &str) -> Option<TabletMove> {
        let state = self.node.published.load();
        let local = &state.local;
        let pk = i32::try_from(self.rng.below(PARTITIONS as u64)).unwrap();
        let to = u32::try_from(self.rng.below(u64::from(local.shards))).unwrap();
        let key = PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap();
        let definition = state.schema.table(KEYSPACE, table)?;
        let token = definition.token(&key);
        let from = state.owner(definition.id, token)?;
        (from != ShardId(to)).then(|| TabletMove {
            keyspace: KEYSPACE.to_owned(),
            table: table.to_owned(),
            token,
            from: (local.host_id, from),
            to: (local.host_id, ShardId(to)),
        })
    }
}
