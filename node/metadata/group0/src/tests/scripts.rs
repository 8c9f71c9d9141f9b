//! Runs `testscripts/`: events in, effects out.
//!
//! The disk is a value: what was kept is there at the next `start`, what was not is gone. After every published state
//! the whole cache is loaded again and compared, because states are made from what has changed only.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::{
    AlterTable, AlterTableAction, AlterType, AlterTypeAction, Change, ColumnDefinition,
    CreateKeyspace, CreateTable, CreateType, DropKeyspace, DropTable, PropertyValue,
};
use cql_types::{HostId, ShardId, Space, TableId, Token, Uuid, WriteTime, timeuuid_from};
use goldenscript::{Context, Runner};
use node_cluster::{ClusterState, LocalNode, SystemTableCache, TabletReplica, load};
use node_env::SeededRng;
use node_local::{LocalFrame, SpaceRange};
use rstest::rstest;
use system_tables::{Group0Rows, catalog, system};

use crate::TabletMove;
use crate::command::{Command as AgreedCommand, Format, SpaceChange};
use crate::error::Rejection;
use crate::event::{Effect, Event};
use crate::group::Group0;
use crate::options::LogRetention;
use crate::request::{ChangeKind, ChangeRequest, Requester};
use crate::rows::markers::stored_group;
use crate::rows::raft::StoredGroup;
use crate::start::{Origin, ResumedGroup, Start};
use crate::state_machine::spaces::DeadSpace;
use crate::versions::Versions;

#[rstest]
#[case::changes("changes")]
#[case::refusals("refusals")]
#[case::crashes("crashes")]
#[case::sizes("sizes")]
#[case::starts("starts")]
#[case::leftovers("leftovers")]
#[case::length("length")]
#[case::moves("moves")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    goldenscript::run(&mut Machine::default(), format!("{folder}/{name}")).unwrap();
}

#[derive(goldenscript::Command)]
pub(super) enum Command {
    /// The node starts on what was kept.
    Start {
        #[arg(key, optional)]
        shards: Option<u32>,
        /// Bytes of the largest frame.
        #[arg(key, optional)]
        frame: Option<usize>,
        /// Entries that make a snapshot.
        #[arg(key, optional)]
        entries: Option<u64>,
    },
    /// The node is gone, with all that was not kept.
    Crash,
    /// A former version of the program has kept an entry and not applied it; `format=1` says that it was this one.
    Leftover {
        table: String,
        #[arg(key, optional)]
        format: u32,
    },
    CreateKeyspace(String),
    DropKeyspace(String),
    CreateType(String),
    /// Adds a field.
    AlterType(String, String),
    /// Of a column `v`, with that type if one is given.
    CreateTable(String, Option<String>),
    DropTable(String),
    /// Gives the table a comment of so many bytes.
    Comment(String, usize),
    Truncate(String),
    /// Deals the tablets to the shards of this start.
    SpreadTablets,
    /// Gives the tablet with a token to another shard, of this host unless it says otherwise.
    MoveTablet {
        table: String,
        token: i64,
        from: u32,
        to: u32,
        #[arg(key, optional)]
        from_host: Option<u64>,
        #[arg(key, optional)]
        to_host: Option<u64>,
    },
    /// The shard of each tablet of a table, as it is written down.
    Tablets(String),
    /// The storage gives the next number of a space.
    Space,
    Room,
    /// The storage gives no space number.
    RejectSpace,
    /// The commit log stays full.
    RejectCapacity,
    Kept,
    Discarded(String, u32),
    /// Tables and their places.
    State,
}

#[derive(Default)]
pub(super) struct Machine {
    /// Those of its program, if not [`VERSIONS`].
    versions: Option<Versions>,
    /// What a boot reads: the cache of everything that was kept.
    system_cache: SystemTableCache,
    /// The same with the columns that no cache has.
    stored: SystemTableCache,
    seconds: i64,
    spaces: u32,
    group0: Option<Group0>,
    keeping: Option<LocalFrame>,
    published: Option<Arc<ClusterState>>,
}

const HOST: HostId = host(7);

pub(crate) const VERSIONS: Versions = Versions {
    release: "5.0.0",
    cql: "3.4.7",
    protocol: 4,
    features: &["added_fields", "one"],
};

const fn host(number: u64) -> HostId {
    HostId(Uuid::from_u64_pair(number, 0))
}

fn split(name: &str) -> (String, String) {
    let (keyspace, name) = name.split_once('.').unwrap();
    (keyspace.to_owned(), name.to_owned())
}

impl Machine {
    pub(super) fn with_versions(versions: Versions) -> Self {
        Self {
            versions: Some(versions),
            ..Self::default()
        }
    }

    /// Carries out an effect without any check or output, and returns the effects that follow.
    pub(super) fn carry_out(&mut self, effect: Effect) -> Vec<Effect> {
        assert!(
            !matches!(effect, Effect::Respond(Err(_)) | Effect::Fatal(_)),
            "{effect:?}"
        );
        let event = if let Effect::Persist(frame) = effect {
            self.keeping = Some(frame);
            self.kept()
        } else if matches!(effect, Effect::AllocateSpace) {
            self.space()
        } else if matches!(effect, Effect::WaitForCapacity { .. }) {
            Event::CapacityAvailable
        } else {
            return Vec::new();
        };
        self.step(event)
    }

    fn now(&mut self) -> WriteTime {
        self.seconds += 1;
        WriteTime((1_750_000_000 + self.seconds) * 1_000_000)
    }

    pub(super) fn start(&mut self, shards: u32, frame_max: usize, entries: u64) -> Vec<Effect> {
        let now = self.now();
        let origin = match stored_group(&self.system_cache).unwrap() {
            None => Origin::Create,
            Some(id) => {
                let kept = StoredGroup::find(&self.system_cache, id).unwrap().unwrap();
                let hosts = kept.hosts.clone();
                let state = kept.state(&self.stored).unwrap();
                Origin::Resume(Box::new(ResumedGroup { id, state, hosts }))
            }
        };
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let start = Start {
            system_cache: &self.system_cache,
            local: Arc::new(LocalNode {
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
                shards,
                ignore_msb: 12,
            }),
            rng: SeededRng::new(now.0.unsigned_abs()),
            log_retention: LogRetention {
                snapshot_entries: entries,
                trailing_entries: 1,
                ..LogRetention::default()
            },
            frame_max,
            schema_max: 6 << 20,
            bugs: node_env::InjectedBugs::NONE,
        };
        let versions = self.versions.unwrap_or(VERSIONS);
        let (group0, effects) = start.begin(origin, &versions, now).unwrap();
        self.group0 = Some(group0);
        effects
    }

    pub(super) fn step(&mut self, event: Event) -> Vec<Effect> {
        let now = self.now();
        self.group0.as_mut().unwrap().step(event, now)
    }

    pub(super) fn ask(&mut self, kind: ChangeKind, description: &str) -> Event {
        Event::Request(ChangeRequest {
            kind,
            description: description.to_owned(),
            at: self.now(),
            requester: Requester::Owner,
            timeout_ticks: u64::MAX,
        })
    }

    fn space(&mut self) -> Event {
        self.spaces += 1;
        Event::SpaceAllocated(Space(1_023 + self.spaces))
    }

    fn kept(&mut self) -> Event {
        let frame = self.keeping.take().unwrap();
        for mutation in frame.mutations() {
            self.stored.apply(mutation);
        }
        self.system_cache = frame.system_cache().clone();
        Event::Persisted
    }

    /// Says what the effects are; with the tag `through` carries them out until there are none.
    fn tell(&mut self, effects: Vec<Effect>, through: bool) -> String {
        let mut out = String::new();
        let mut effects = std::collections::VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            let event = match effect {
                Effect::AllocateSpace => {
                    writeln!(out, "need the number of a space").unwrap();
                    through.then(|| self.space())
                }
                Effect::WaitForCapacity { bytes } => {
                    assert!(bytes > 0);
                    writeln!(out, "make room").unwrap();
                    through.then_some(Event::CapacityAvailable)
                }
                Effect::Persist(frame) => {
                    writeln!(out, "keep {}", content(&frame)).unwrap();
                    self.keeping = Some(frame);
                    through.then(|| self.kept())
                }
                Effect::Publish { state, tables } => {
                    check(&state);
                    if let Some(before) = &self.published {
                        check_shared(before, &state, &tables);
                    }
                    writeln!(out, "publish{}", places(&state, tables)).unwrap();
                    self.published = Some(state);
                    None
                }
                Effect::NotifyClients(changes) => {
                    for change in changes {
                        let (kind, target) = (change.change.as_str(), change.target.as_str());
                        let name = change.name.as_deref().unwrap_or("");
                        writeln!(out, "tell {kind} {target} {} {name}", change.keyspace).unwrap();
                    }
                    None
                }
                Effect::Respond(Ok(_)) => {
                    writeln!(out, "answer: done").unwrap();
                    None
                }
                Effect::Respond(Err(error)) => {
                    writeln!(out, "answer: {error}").unwrap();
                    None
                }
                Effect::Discard(DeadSpace {
                    range: SpaceRange { space, .. },
                    ..
                }) => {
                    writeln!(out, "discard {space}").unwrap();
                    None
                }
                Effect::Send { to, .. } => panic!("a node alone speaks to {to}"),
                Effect::Fatal(error) => {
                    writeln!(out, "END THE NODE: {error}").unwrap();
                    None
                }
                Effect::StaleDataDirectory(error) => panic!("a single node has a peer: {error}"),
                Effect::PublishLoad(..) | Effect::PublishObstacles(_) | Effect::Left => {
                    panic!("tablets move on a single node")
                }
            };
            if let Some(event) = event {
                effects.extend(self.step(event));
            }
        }
        out
    }

    fn table(&self, name: &str) -> TableId {
        let (keyspace, name) = split(name);
        let schema = &self.published.as_ref().unwrap().schema;
        schema.table(&keyspace, &name).unwrap().id
    }

    /// Puts an entry behind those that were applied, as a crash between two frames would leave it.
    fn leave(&mut self, table: &str, format: u32) {
        let state = Arc::clone(self.published.as_ref().unwrap());
        let table = self.table(table);
        let id = stored_group(&self.system_cache).unwrap().unwrap();
        let key = system::raft::Key {
            group_id: Uuid::from_u128(id.0),
        };
        let (statics, _) = system::raft::read(&self.stored, &key).unwrap().unwrap();
        let command = AgreedCommand {
            format: Format::One,
            prev_state_id: crate::rows::history::newest(&self.system_cache).unwrap(),
            new_state_id: timeuuid_from(self.now().0, [1; 6], 0),
            creator: HOST,
            description: "TRUNCATE".to_owned(),
            rows: Group0Rows::default(),
            spaces: vec![SpaceChange {
                table,
                live: Some(Space(9_999)),
                dead: state
                    .space_assignments(table)
                    .unwrap()
                    .iter()
                    .map(|place| place.space)
                    .collect(),
            }],
        };
        let mut bytes = command.encode();
        let at = bytes
            .windows(7)
            .position(|name| name == b"fformat")
            .unwrap()
            + 7;
        bytes[at] = u8::try_from(format).unwrap();
        let row = system::raft::Row {
            index: statics.commit_idx.unwrap() + 1,
            data: [vec![1], bytes].concat(),
            term: statics.vote_term.unwrap(),
        };
        let at = self.now();
        let mutations = system::raft::upsert(&key, &row, at)
            .into_mutations()
            .unwrap();
        mutations
            .iter()
            .for_each(|mutation| self.stored.apply(mutation));
    }
}

/// What a frame holds: the tables, and the last entry that is applied with it.
fn content(frame: &LocalFrame) -> String {
    let name = |mutation: &Mutation| {
        let table = catalog::find(mutation.table).unwrap().declaration();
        format!("{}.{}", table.keyspace, table.name)
    };
    let mut names: Vec<String> = frame.mutations().iter().map(name).collect();
    names.sort();
    names.dedup();
    let id = stored_group(frame.system_cache()).unwrap().unwrap();
    let key = system::raft::Key {
        group_id: Uuid::from_u128(id.0),
    };
    let statics = system::raft::read_static(frame.system_cache(), &key)
        .unwrap()
        .unwrap();
    format!(
        "everything up to entry {}: {}",
        statics.commit_idx.unwrap(),
        names.join(", ")
    )
}

/// Where the tables of users are.
fn places(state: &ClusterState, tables: impl IntoIterator<Item = TableId>) -> String {
    let mut lines: Vec<String> = tables
        .into_iter()
        .filter(|id| catalog::find(*id).is_none())
        .map(
            |id| match (state.schema.table_by_id(id), state.space_assignments(id)) {
                (Some(table), Some(places)) => {
                    let spaces: Vec<u32> = places.iter().map(|place| place.space.0).collect();
                    let tablets = state.tablets.get(id).unwrap().tablets().len();
                    let (keyspace, name) = (&table.keyspace, &table.name);
                    format!("\n  {keyspace}.{name}: {tablets} tablets in {spaces:?}")
                }
                (None, None) => "\n  a table is gone".to_owned(),
                (table, places) => panic!("{table:?} is in {places:?}"),
            },
        )
        .collect();
    lines.sort();
    lines.concat()
}

/// A state that was made from changes is that of its whole cache.
pub(crate) fn check(state: &ClusterState) {
    let whole = load(Arc::clone(&state.system_cache), Arc::clone(&state.local)).unwrap();
    assert_eq!(whole.schema.version(), state.schema.version());
    assert!(whole.schema.keyspaces().eq(state.schema.keyspaces()));
    assert!(whole.schema.tables().eq(state.schema.tables()));
    assert_eq!(whole.topology, state.topology);
    assert_eq!(whole.tablets, state.tablets);
    assert_eq!(whole.spaces, state.spaces);
}

/// Tables that nobody changed are those of the state before, not copies.
fn check_shared(before: &ClusterState, state: &ClusterState, changed: &BTreeSet<TableId>) {
    let same = state
        .schema
        .tables()
        .filter(|table| !changed.contains(&table.id));
    for table in same {
        let old = before.schema.table_by_id(table.id).unwrap();
        assert!(Arc::ptr_eq(old, table), "{} was read again", table.name);
    }
}

impl Runner for Machine {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let through = context.tags.contains("through");
        let event = match command {
            Command::Start {
                shards,
                frame,
                entries,
            } => {
                let effects = self.start(
                    shards.unwrap_or(1),
                    frame.unwrap_or(10 << 20),
                    entries.unwrap_or(1_000),
                );
                let mut out = self.tell(effects, through);
                if through {
                    let kind = ChangeKind::UpdateNode(VERSIONS);
                    let asked = self.ask(kind, "describe this node");
                    let effects = self.step(asked);
                    out += &self.tell(effects, true);
                }
                return Ok(out);
            }
            Command::Crash => {
                self.group0 = None;
                self.keeping = None;
                return Ok(String::new());
            }
            Command::Leftover { table, format } => {
                self.leave(table, *format);
                return Ok(String::new());
            }
            Command::State => {
                let state = self.published.as_ref().unwrap();
                let lines = places(state, state.spaces.keys().copied());
                return Ok(lines.trim().replace("\n  ", "\n"));
            }
            Command::Tablets(table) => {
                let state = self.published.as_ref().unwrap();
                let map = state.tablets.get(self.table(table)).unwrap();
                let replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
                let shards: Vec<String> = replicas.map(|one| one.shard.to_string()).collect();
                return Ok(shards.join(" "));
            }
            Command::Space => self.space(),
            Command::Room => Event::CapacityAvailable,
            Command::RejectSpace => Event::Rejected(Rejection::SpaceTimeout),
            Command::RejectCapacity => Event::Rejected(Rejection::CommitLogTimeout),
            Command::Kept => self.kept(),
            Command::Discarded(table, space) => Event::Discarded(DeadSpace {
                table: self.table(table),
                range: SpaceRange::whole(Space(*space)),
            }),
            Command::SpreadTablets => self.ask(ChangeKind::BalanceShards, "spread"),
            Command::MoveTablet {
                table,
                token,
                from,
                to,
                from_host,
                to_host,
            } => {
                let place = |number: &Option<u64>, shard: &u32| TabletReplica {
                    host: number.map_or(HOST, host),
                    shard: ShardId(*shard),
                };
                let kind = TabletMove {
                    table: self.table(table),
                    token: Token(*token),
                    from: place(from_host, from),
                    to: place(to_host, to),
                    force: false,
                };
                self.ask(ChangeKind::MoveTablet(kind), "move a tablet")
            }
            Command::Truncate(table) => {
                let kind = ChangeKind::Truncate(self.table(table), None);
                self.ask(kind, "TRUNCATE")
            }
            schema => self.ask(
                ChangeKind::Schema(Box::new(change(schema)), crate::Author::default()),
                "a change",
            ),
        };
        let effects = self.step(event);
        Ok(self.tell(effects, through))
    }
}

pub(crate) fn create_keyspace(name: &str) -> Change {
    let replication = vec![
        ("class".to_owned(), "SimpleStrategy".to_owned()),
        ("replication_factor".to_owned(), "1".to_owned()),
    ];
    Change::CreateKeyspace(CreateKeyspace {
        name: name.to_owned(),
        properties: vec![("replication".to_owned(), PropertyValue::Map(replication))],
        if_not_exists: false,
    })
}

/// A table of a key and a column `v` of this type.
pub(crate) fn create_table(name: &str, ty: &str) -> Change {
    let column = |name: &str, ty: &str| ColumnDefinition {
        name: name.to_owned(),
        ty: ty.to_owned(),
        ..ColumnDefinition::default()
    };
    let (keyspace, name) = split(name);
    Change::CreateTable(CreateTable {
        keyspace,
        name,
        columns: vec![column("p", "int"), column("v", ty)],
        partition_key: vec!["p".to_owned()],
        ..CreateTable::default()
    })
}

pub(crate) fn create_type(name: &str) -> Change {
    let (keyspace, name) = split(name);
    Change::CreateType(CreateType {
        keyspace,
        name,
        fields: vec![("f".to_owned(), "int".to_owned())],
        if_not_exists: false,
    })
}

pub(crate) fn add_field(name: &str, field: &str) -> Change {
    let (keyspace, name) = split(name);
    Change::AlterType(AlterType {
        keyspace,
        name,
        if_exists: false,
        action: AlterTypeAction::Add {
            field: field.to_owned(),
            ty: "int".to_owned(),
            if_not_exists: false,
        },
    })
}

pub(crate) fn drop_table(name: &str) -> Change {
    let (keyspace, name) = split(name);
    Change::DropTable(DropTable {
        keyspace,
        name,
        if_exists: false,
    })
}

/// The change of the schema that a command asks for.
fn change(command: &Command) -> Change {
    match command {
        Command::CreateKeyspace(name) => create_keyspace(name),
        Command::DropKeyspace(name) => Change::DropKeyspace(DropKeyspace {
            name: name.clone(),
            if_exists: false,
        }),
        Command::CreateType(name) => create_type(name),
        Command::AlterType(name, field) => add_field(name, field),
        Command::CreateTable(name, ty) => create_table(name, ty.as_deref().unwrap_or("int")),
        Command::DropTable(name) => drop_table(name),
        Command::Comment(name, bytes) => {
            let (keyspace, name) = split(name);
            let comment = PropertyValue::Literal("x".repeat(*bytes));
            Change::AlterTable(AlterTable {
                keyspace,
                name,
                if_exists: false,
                action: AlterTableAction::With {
                    properties: vec![("comment".to_owned(), comment)],
                },
            })
        }
        _ => panic!("this changes no schema"),
    }
}
