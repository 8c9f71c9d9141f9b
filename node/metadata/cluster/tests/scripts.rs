//! Runs `testscripts/`: rows in, states out.
//!
//! Commands gather rows; `load` makes the next state of them. That is made of the state before and of what has changed, so
//! each is compared with the state of the whole cache.

#![expect(
    clippy::unwrap_used,
    reason = "a failed assertion is the point of a test"
)]

use std::error::Error;
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::{Delta, Diff, Keyspace, KeyspaceKind, Replication, Schema, Table};
use cql_types::{CqlType, HostId, TableId, Uuid, WriteTime, timeuuid_from};
use goldenscript::{Context, Runner};
use node_cluster::{
    ClusterState, LocalNode, Reloaded, SystemTableCache, TabletMap, load, reload, rows_of_delta,
};
use rstest::rstest;
use system_tables::types::{SpaceState, TabletReplica};
use system_tables::{Change, Group0, Home, TableError, catalog, system, system_schema};

#[rstest]
#[case::cache("cache")]
#[case::states("states")]
#[case::damage("damage")]
#[case::differences("differences")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    goldenscript::run(&mut Node::default(), format!("{folder}/{name}")).unwrap();
}

#[derive(goldenscript::Command)]
enum Command {
    /// A row of the history, at a second.
    Write(i64, String),
    /// Deletes those up to a second, as of another.
    Forget(i64, i64),
    /// The rows of the history, the last one first, and their bytes.
    History,
    /// Keeps the cache as it is; `history [kept]` shows it.
    Keep,

    Keyspace(String),
    DropKeyspace(String),
    /// A table of a key `p` and a column `v` of some type, new or changed.
    Table(String, String),
    DropTable(String),
    /// Divides a table into so many tablets.
    Tablets(String, u32),
    /// A space of a table; `dead` says that it is not used any more.
    Space {
        table: String,
        space: i64,
        #[arg(key, optional)]
        dead: bool,
    },
    /// Writes a number that no version writes: the grace of a table, the shard of its tablets, the place of `p` in its key, or
    /// its next column.
    Damage(String, String, i32),
    /// Makes the next state.
    Load,
    /// Makes the newest cache of the kept one, by what is different.
    CatchUp,
}

#[derive(Default)]
struct Node {
    system_cache: SystemTableCache,
    kept: SystemTableCache,
    seconds: i64,
    gathered: Vec<Mutation>,
    state: Option<ClusterState>,
}

const HOST: HostId = HostId(Uuid::from_u128(7));

fn local() -> Arc<LocalNode> {
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    Arc::new(LocalNode {
        bugs: Default::default(),
        join: Default::default(),
        host_id: HOST,
        cluster_name: "test".to_owned(),
        deployment_name: None,
        data_center: "dc1".to_owned(),
        rack: "rack1".to_owned(),
        listen_address: address,
        storage_port: 7000,
        rpc_address: address,
        native_port: 9042,
        shards: 1,
        ignore_msb: 12,
    })
}

fn history() -> system::group0_history::Key {
    system::group0_history::Key {
        key: "history".to_owned(),
    }
}

fn second(second: i64) -> system::group0_history::Clustering {
    system::group0_history::Clustering {
        state_id: timeuuid_from(second * 1_000_000, [1; 6], 0),
    }
}

fn keyspace(name: &str) -> Arc<Keyspace> {
    let replication = [("class", "SimpleStrategy"), ("replication_factor", "1")];
    let replication = Replication::from_map(replication).unwrap();
    Arc::new(Keyspace::new(name, KeyspaceKind::User, replication))
}

fn table(name: &str, ty: &str) -> Arc<Table> {
    let (keyspace, name) = name.split_once('.').unwrap();
    let ty = match ty {
        "int" => CqlType::Int,
        "text" => CqlType::Text,
        _ => panic!("no type for this: {ty}"),
    };
    let table = Table::builder(keyspace, name).partition_key("p", CqlType::Int);
    Arc::new(table.regular("v", ty).build().unwrap())
}

impl Node {
    fn now(&mut self) -> WriteTime {
        self.seconds += 1;
        WriteTime(self.seconds * 1_000_000)
    }

    fn gather<H: Home>(&mut self, change: Change<H>) -> Result<(), TableError> {
        self.gathered.extend(change.into_mutations()?);
        Ok(())
    }

    /// Gathers what a change of the schema writes.
    fn change(
        &mut self,
        keyspace: Option<Diff<Keyspace>>,
        table: Option<Diff<Table>>,
    ) -> Result<(), TableError> {
        let delta = Delta {
            keyspaces: Vec::from_iter(keyspace),
            tables: Vec::from_iter(table),
            ..Delta::nothing(&Schema::empty(Uuid::nil()))
        };
        let at = self.now();
        self.gather(rows_of_delta(&delta, at))
    }

    fn current(&self, name: &str) -> Option<Arc<Table>> {
        let (keyspace, name) = name.split_once('.').unwrap();
        self.state.as_ref()?.schema.table(keyspace, name).cloned()
    }

    fn tablets(&mut self, table: &Table, map: &TabletMap, shard: i32) -> Result<(), TableError> {
        let at = self.now();
        let key = system::tablets::Key {
            table_id: table.id.0,
        };
        let count = i32::try_from(map.tablets().len()).unwrap();
        let (keyspace, name) = (table.keyspace.to_string(), table.name.to_string());
        let statics = system::tablets::Static::new(keyspace, name, count);
        let mut rows: Change<Group0> = system::tablets::upsert_static(&key, &statics, at);
        for tablet in map.tablets() {
            let place = system::tablets::Clustering {
                last_token: tablet.last_token.0,
            };
            let replica = TabletReplica {
                host_id: HOST.0,
                shard,
            };
            let replicas = vec![replica];
            rows.add(system::tablets::set_replicas(&key, &place, &replicas, at));
        }
        self.gather(rows)
    }

    fn damage(&mut self, what: &str, name: &str, value: i32) -> Result<(), TableError> {
        let at = self.now();
        let table = table(name, "int");
        let keyspace_name = table.keyspace.to_string();
        let table_name = table.name.to_string();
        let change = match what {
            "grace" => {
                let key = system_schema::tables::Key { keyspace_name };
                let place = system_schema::tables::Clustering { table_name };
                system_schema::tables::set_gc_grace_seconds(&key, &place, value, at)
            }
            "position" => {
                let key = system_schema::columns::Key { keyspace_name };
                let place = system_schema::columns::Clustering {
                    table_name,
                    column_name: "p".to_owned(),
                };
                system_schema::columns::set_position(&key, &place, value, at)
            }
            "next-column" => {
                let key = system::messina_columns::Key {
                    keyspace_name,
                    table_name,
                };
                system::messina_columns::set_next_number(&key, value, at)
            }
            "shard" => {
                let map = TabletMap::even(HOST, 1, 1);
                return self.tablets(&table, &map, value);
            }
            _ => panic!("no number is called {what}"),
        };
        self.gather(change)
    }

    /// Makes the next state of what was gathered; what makes none is forgotten.
    fn load(&mut self) -> String {
        let changed = std::mem::take(&mut self.gathered);
        let system_cache = Arc::new(self.system_cache.with(&changed));
        let whole = load(Arc::clone(&system_cache), local());
        let next = match &self.state {
            Some(before) => reload(before, Arc::clone(&system_cache), &changed),
            None => load(Arc::clone(&system_cache), local()).map(|state| Reloaded {
                tables: state.spaces.keys().copied().collect(),
                state,
            }),
        };
        let (state, tables, whole) = match (next, whole) {
            (Ok(Reloaded { state, tables }), Ok(whole)) => (state, tables, whole),
            (Err(error), Err(_)) => return format!("error: {error}"),
            (next, whole) => panic!("made of the changes: {next:?}\nmade of everything: {whole:?}"),
        };
        assert!(whole.schema.keyspaces().eq(state.schema.keyspaces()));
        assert!(whole.schema.tables().eq(state.schema.tables()));
        assert_eq!(
            (&whole.tablets, &whole.spaces),
            (&state.tablets, &state.spaces)
        );
        let mut out = format!("state {}", state.version);
        let of_users = tables.iter().filter(|id| catalog::find(**id).is_none());
        for id in of_users {
            out += &describe(&state, *id);
        }
        self.system_cache = SystemTableCache::clone(&system_cache);
        self.state = Some(state);
        out
    }

    fn history(&self, system_cache: &SystemTableCache) -> Result<String, TableError> {
        let rows = system::group0_history::read(system_cache, &history())?;
        let table = &system::group0_history::TABLE;
        let bytes = system_cache.partition_bytes(table.schema(), &table.key(&history())?);
        let mut out = format!("{bytes} bytes");
        for row in rows {
            let micros = cql_types::timeuuid_micros(&row.state_id).unwrap();
            let text = row.description.unwrap_or_default();
            write!(out, "\n{}: {text}", micros / 1_000_000).unwrap();
        }
        Ok(out)
    }
}

fn describe(state: &ClusterState, id: TableId) -> String {
    let Some(table) = state.schema.table_by_id(id) else {
        return "\n  a table is gone".to_owned();
    };
    let spaces = state
        .space_assignments(id)
        .unwrap()
        .iter()
        .map(|place| place.space.0);
    format!(
        "\n  {}.{}: v is {}, {} tablets, spaces {:?}",
        table.keyspace,
        table.name,
        table.column("v").unwrap().ty,
        state.tablets.get(id).unwrap().tablets().len(),
        spaces.collect::<Vec<_>>()
    )
}

impl Runner for Node {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Write(at, text) => {
                let row = system::group0_history::Row {
                    state_id: second(*at).state_id,
                    description: Some(text.clone()),
                };
                let time = WriteTime(at * 1_000_000);
                self.gather(system::group0_history::upsert(&history(), &row, time))?;
            }
            Command::Forget(up_to, at) => {
                // The newest comes first.
                let range = second(*up_to)..;
                let time = WriteTime(at * 1_000_000);
                self.gather(system::group0_history::delete_range(
                    &history(),
                    range,
                    time,
                ))?;
            }
            Command::History => {
                let system_cache = self.system_cache.with(&std::mem::take(&mut self.gathered));
                self.system_cache = system_cache;
                let shown = if context.tags.contains("kept") {
                    &self.kept
                } else {
                    &self.system_cache
                };
                return Ok(self.history(shown)?);
            }
            Command::Keep => self.kept = self.system_cache.clone(),
            Command::Keyspace(name) => self.change(Some(Diff::Created(keyspace(name))), None)?,
            Command::DropKeyspace(name) => {
                self.change(Some(Diff::Dropped(keyspace(name))), None)?;
            }
            Command::Table(name, ty) => {
                let after = table(name, ty);
                let diff = match self.current(name) {
                    Some(before) => Diff::Updated { before, after },
                    None => Diff::Created(after),
                };
                self.change(None, Some(diff))?;
            }
            Command::DropTable(name) => {
                let table = self.current(name).unwrap();
                self.change(None, Some(Diff::Dropped(table)))?;
            }
            Command::Tablets(name, count) => {
                let map = TabletMap::even(HOST, 1, *count);
                self.tablets(&table(name, "int"), &map, 0)?;
            }
            Command::Space {
                table: name,
                space,
                dead,
            } => {
                let at = self.now();
                let key = system::messina_spaces::Key {
                    table_id: table(name, "int").id.0,
                };
                let row = system::messina_spaces::Row {
                    first_token: i64::MIN,
                    space: *space,
                    last_token: i64::MAX,
                    state: if *dead {
                        SpaceState::Dead
                    } else {
                        SpaceState::Live
                    },
                };
                self.gather(system::messina_spaces::upsert(&key, &row, at))?;
            }
            Command::Damage(what, name, value) => self.damage(what, name, *value)?,
            Command::Load => return Ok(self.load()),
            Command::CatchUp => {
                let at = self.now();
                let (old, new) = (self.kept.group0_part(), self.system_cache.group0_part());
                let chunks = old.difference(&new, at);
                let caught_up = old.with(&chunks);
                assert_eq!(caught_up.digest(), new.digest());
                assert_eq!(caught_up.difference(&new, at), []);
                return Ok(format!("{} mutations", chunks.len()));
            }
        }
        Ok(String::new())
    }
}
