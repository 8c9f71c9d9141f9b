//! Two tables of the workload `renames`, which also swap their names in schema batches. The second one is converted meanwhile.

use std::time::Duration;

use cql_schema::Schema;
use cql_types::Consistency::{One, Quorum};
use cql_types::Uuid;
use messina_tests::client::{ClientError, SUPERUSER, one};
use node_cluster::{ClusterState, Tablet};
use node_env::{Rng as _, SeededRng};
use tokio::time::timeout;

use crate::renames::{Names, Renames};
use crate::scenario::Workload as _;
use crate::world::{Host, World, ints, random_duration};

/// A table has this name only within a schema batch, so no client may see it.
const SPARE_NAME: &str = "r_spare";

/// A change of the schema waits for nodes that lag, and its client does not.
pub(super) const SCHEMA_WAIT: Duration = Duration::from_millis(600);

pub(crate) struct RenamedTables<'a> {
    world: &'a World,
    tables: [Renames; 2],
}

pub(super) fn is_renamed_table(name: &str) -> bool {
    name.starts_with('r')
}

fn schema_of(host: &Host) -> Option<Schema> {
    Some(host.shared()?.published.load().schema.clone())
}

/// Gives the ID of the statement.
async fn prepare_read(host: &Host, table: &str) -> Result<Vec<u8>, ClientError> {
    let mut client = host.log_in(0, SUPERUSER).await?;
    let select = format!("SELECT c FROM k.{table} WHERE p = 0");
    Ok(client.prepare(&select).await?.id)
}

fn batch(version: Option<Uuid>, statements: &[String]) -> String {
    let condition = version.map_or_else(String::new, |version| format!(" IF VERSION = {version}"));
    format!(
        "BEGIN SCHEMA BATCH{condition} {}; APPLY BATCH",
        statements.join("; ")
    )
}

fn rename_table(from: &str, to: &str) -> String {
    format!("ALTER TABLE k.{from} RENAME TO {to}")
}

/// A batch that would leave the spare name, but has a version that no schema has, or a last statement that fails.
fn refused_batch([table, column, _]: &Names, rng: &mut SeededRng) -> String {
    let first = rename_table(table, SPARE_NAME);
    if rng.one_in(2) {
        return batch(Some(Uuid::from_u128(1)), &[first]);
    }
    let last = format!("ALTER TABLE k.{SPARE_NAME} RENAME {column} TO p");
    batch(None, &[first, last])
}

impl<'a> RenamedTables<'a> {
    pub(super) fn new(world: &'a World) -> Self {
        let tables = [0, 1].map(Renames::new);
        Self { world, tables }
    }

    pub(super) fn creations(&self) -> [String; 2] {
        let create = |table: &Renames| format!("CREATE TABLE IF NOT EXISTS {}", table.definition());
        self.tables.each_ref().map(create)
    }

    /// One act of a client, through this node.
    pub(super) async fn act(&self, node: usize, rng: &mut SeededRng) {
        let (world, choice) = (self.world, rng.below(10));
        let at = if choice == 0 { 1 } else { rng.index(2) };
        let table = &self.tables[at];
        let Some(names) = self.names(table, node).await else {
            return;
        };
        let n = table.next_number();
        let change = match choice {
            0 => {
                let wait = random_duration(rng, 100);
                let _maybe_begun = timeout(wait, self.convert(node, &names)).await;
                table.rename(&names, n, rng)
            }
            1 => table.rename(&names, n, rng),
            2 => {
                let Some([other, ..]) = self.names(&self.tables[1 - at], node).await else {
                    return;
                };
                let [own, a, b] = names.clone();
                // Group 0 refuses the second statement if another rename has come first.
                let statements = [
                    rename_table(&own, SPARE_NAME),
                    format!("ALTER TABLE k.{SPARE_NAME} RENAME {a} TO {a}_ AND {b} TO {b}_"),
                    rename_table(&other, &own),
                    rename_table(SPARE_NAME, &other),
                ];
                let schema = schema_of(&world.host(node)).filter(|_| rng.one_in(2));
                batch(schema.map(|schema| schema.version()), &statements)
            }
            3 => refused_batch(&names, rng),
            4 | 5 => {
                table.read(world, node, Quorum).await;
                return;
            }
            _ => return table.insert(world, node, &names, n).await,
        };
        let (host, name) = (world.host(node), &names[0]);
        let prepared = timeout(SCHEMA_WAIT, prepare_read(&host, name)).await;
        if let Ok(Ok(_)) = timeout(SCHEMA_WAIT, world.request(node, One, &change)).await {
            self.count_rename(table, choice == 2);
        }
        if let Ok(Ok(id)) = prepared {
            let _maybe_slow = timeout(SCHEMA_WAIT, self.check_read(&host, name, &id)).await;
        }
    }

    async fn names(&self, table: &Renames, node: usize) -> Option<Names> {
        let names = table.names(self.world, node).await?;
        assert_ne!(
            names[0], SPARE_NAME,
            "a refused schema batch has had an effect"
        );
        Some(names)
    }

    async fn convert(&self, node: usize, [table, ..]: &Names) {
        let alter = format!("ALTER TABLE k.{table} WITH transactional_mode = 'full'");
        let _maybe_renamed = self.world.request(node, One, &alter).await;
    }

    /// A prepared read must mean the table that its node knows by this name, and fail if there is none.
    async fn check_read(&self, host: &Host, name: &str, id: &[u8]) {
        let before = schema_of(host).map(|schema| schema.version());
        let Ok(mut client) = host.log_in(0, SUPERUSER).await else {
            return;
        };
        let response = client.execute(id, &one()).await;
        let schema = schema_of(host).filter(|schema| Some(schema.version()) == before);
        let (Ok(response), Some(schema)) = (response, schema) else {
            return;
        };
        let cells = Vec::from_iter(response.cells().into_iter().flatten().flatten());
        let named = schema.table("k", name);
        let named = named.unwrap_or_else(|| panic!("the former name {name} still means a table"));
        let owner = self.tables.iter().find(|table| table.is(named)).unwrap();
        for n in ints::<Vec<_>>(cells) {
            owner.assert_own_row(n);
        }
    }

    fn count_rename(&self, renamed: &Renames, is_swap: bool) {
        let state = self.world.state();
        let table = state
            .schema
            .tables()
            .find(|table| renamed.is(table))
            .unwrap();
        self.world.count(if is_swap {
            "swaps of tables"
        } else if table.is_converting() {
            "renames during conversions"
        } else if table.is_strongly_consistent {
            "renames after conversions"
        } else {
            "renames without conversions"
        });
    }

    /// A table may lose any write if one of its tablets may. The clients must be paused.
    pub(super) fn allow_losses(&self, state: &ClusterState, may_lose: impl Fn(&Tablet) -> bool) {
        for renamed in &self.tables {
            let table = state
                .schema
                .tables()
                .find(|table| renamed.is(table))
                .unwrap();
            let tablets = state.tablets.get(table.id).unwrap().tablets();
            if tablets.iter().any(&may_lose) {
                renamed.allow_losses();
            }
        }
    }

    /// Once all is healed, the conversion must end, and each node must read all rows.
    pub(super) async fn finish(&self) {
        let (world, second) = (self.world, &self.tables[1]);
        let is_converted = async || {
            if let Some(names) = self.names(second, 0).await {
                self.convert(0, &names).await;
            }
            // After a swap, a request may have meant the first table.
            let state = world.state();
            state.schema.tables().all(|table| {
                !table.is_converting() && (table.is_strongly_consistent || !second.is(table))
            })
        };
        let every = Duration::from_secs(1);
        world
            .until("a renamed table is converted", every, is_converted)
            .await;
        for table in &self.tables {
            self.names(table, 0).await;
            table.check(world).await;
        }
    }
}
