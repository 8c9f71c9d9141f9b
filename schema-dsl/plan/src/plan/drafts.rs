//! The statements for the differences of two schemas, before they have an order.

use schema_compiler::clause;
use schema_compiler::diff::{
    self, Change, Context, Difference, KeyspaceSetting, Obstacle, Owner, Risk,
};

use super::server::{Live, Product, Server};
use super::steps::{Step, Task};
use crate::cql;
use crate::definition::{Column, Function, Schema, Table, UserType, signature};
use crate::model::{Constraint, Index, Keyspace, View};
use crate::names::{self, cql_text, qualified};
use crate::options::{OptionSpec, OptionValue};
use crate::source::Span;

/// Makes a CREATE safe to repeat.
const IF_NOT_EXISTS: &str = "IF NOT EXISTS ";

/// Which of the statements that a cluster would take comes first.
///
/// What adds comes before what removes, so that a run that goes step by step and fails has destroyed little.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Add,
    Alter,
    Drop,
    Last,
}

/// A statement, with what is needed to place it.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) step: Step,
    pub(super) stage: Stage,
    /// Its declaration in the files, or that of its keyspace.
    pub(super) place: Span,
    /// The keyspace and final name of the table that it changes, or whose index or view it is.
    pub(super) table: Option<(String, String)>,
    /// The name that it brings into being.
    pub(super) creates: Option<String>,
    /// What it begins.
    pub(super) task: Option<Task>,
    /// The same statement for a table that has not been renamed yet.
    pub(super) before_rename: Option<String>,
}

impl Draft {
    fn new(stage: Stage, statement: String, place: Span) -> Self {
        Self {
            step: Step {
                statement,
                risk: Risk::Safe,
                notes: Vec::new(),
                awaits: Vec::new(),
            },
            stage,
            place,
            table: None,
            creates: None,
            task: None,
            before_rename: None,
        }
    }

    fn on(mut self, keyspace: &str, table: &str) -> Self {
        self.table = Some((keyspace.to_owned(), table.to_owned()));
        self
    }

    fn creates(mut self, name: &str) -> Self {
        self.creates = Some(name.to_owned());
        self
    }

    fn begins(mut self, task: Task) -> Self {
        self.task = Some(task);
        self
    }

    fn notes(mut self, notes: impl IntoIterator<Item = String>) -> Self {
        self.step.notes.extend(notes);
        self
    }

    pub(super) fn last(mut self) -> Self {
        self.stage = Stage::Last;
        self
    }

    /// Does it create an index or a view?
    pub(super) fn builds(&self) -> bool {
        self.task.as_ref().is_some_and(Task::is_build)
    }

    /// Does it give something a new name? Nothing else creates one by altering.
    pub(super) fn renames(&self) -> bool {
        self.creates.is_some() && self.stage == Stage::Alter
    }

    /// Does it begin a conversion or a move?
    pub(super) fn takes_time(&self) -> bool {
        self.task.is_some() && !self.builds()
    }

    fn alter_table(stage: Stage, table: &Table, action: &str, place: Span) -> Self {
        let statement = format!("ALTER TABLE {} {action}", table.qualified());
        Self::new(stage, statement, place).on(&table.keyspace, &table.name)
    }

    pub(super) fn create_index(table: &Table, index: &Index) -> Self {
        let statement = cql::index(table, index, IF_NOT_EXISTS);
        let draft = Self::new(Stage::Add, statement, index.span);
        draft
            .on(&table.keyspace, &table.name)
            .begins(Task::index(table, index))
    }

    pub(super) fn drop_index(table: &Table, index: &Index, place: Span) -> Self {
        let name = qualified(&table.keyspace, &index.name);
        Self::new(Stage::Alter, format!("DROP INDEX IF EXISTS {name}"), place)
            .on(&table.keyspace, &table.name)
    }

    pub(super) fn create_view(view: &View) -> Self {
        let draft = Self::new(Stage::Add, cql::view(view, IF_NOT_EXISTS), view.span);
        draft.on(&view.keyspace, &view.base).begins(Task::View {
            keyspace: view.keyspace.clone(),
            name: view.name.clone(),
        })
    }

    pub(super) fn drop_view(view: &View, place: Span) -> Self {
        let name = qualified(&view.keyspace, &view.name);
        let statement = format!("DROP MATERIALIZED VIEW IF EXISTS {name}");
        Self::new(Stage::Alter, statement, place).on(&view.keyspace, &view.base)
    }
}

/// All that takes one schema to another.
pub(super) struct Drafts {
    pub(super) drafts: Vec<Draft>,
    pub(super) obstacles: Vec<Obstacle>,
}

impl Drafts {
    pub(super) fn between(live: &Live, wanted: &Schema, server: &Server) -> Self {
        let context = Context {
            data_centers: &server.data_centers,
            indexes_follow_renames: server.product == Product::Messina,
        };
        let mut writer = Writer {
            wanted,
            product: server.product,
            renamed: Vec::new(),
            all: Self {
                drafts: Vec::new(),
                obstacles: Vec::new(),
            },
        };
        let managed = managed(&live.schema, wanted);
        diff::compare(&managed, wanted, context, &mut |difference| {
            writer.add(difference)
        });
        let cancellations = wanted
            .tables
            .iter()
            .filter_map(|table| cancellation(live, table));
        writer.all.drafts.extend(cancellations);
        for now in wanted
            .keyspaces
            .iter()
            .filter(|now| live.moving.contains(&now.name))
        {
            let is_own = |draft: &Draft| matches!(&draft.task, Some(Task::Move { keyspace, .. }) if *keyspace == now.name);
            if let Some(before) = live.schema.keyspace(&now.name)
                && !writer.all.drafts.iter().any(is_own)
            {
                writer.all.drafts.push(move_back(before, now.span));
            }
        }
        if server.product != Product::Messina {
            // Such a cluster renames no column that an index has, so the index must go first.
            writer.all.drafts.sort_by_key(Draft::renames);
        }
        // What takes long begins as early as it can.
        writer
            .all
            .drafts
            .sort_by_key(|draft| (draft.stage, !draft.takes_time()));
        writer.all
    }
}

/// What of a cluster the files speak of.
fn managed(live: &Schema, wanted: &Schema) -> Schema {
    let mut live = live.clone();
    let is_named = |name: &str| wanted.keyspace(name).is_some();
    live.types.retain(|ty| is_named(&ty.keyspace));
    live.tables.retain(|table| is_named(&table.keyspace));
    live.views.retain(|view| is_named(&view.keyspace));
    // Files of released versions could not declare functions, and must keep leaving them alone.
    let has_functions = |name: &str| wanted.functions.iter().any(|one| one.keyspace == name);
    live.functions.retain(|one| has_functions(&one.keyspace));
    live
}

/// Otherwise the table would match the files now, and differ from them for good when its conversion ends.
fn cancellation(live: &Live, table: &Table) -> Option<Draft> {
    let is_own = |(keyspace, name): &(String, String)| {
        *keyspace == table.keyspace && (*name == table.name || table.former_names.contains(name))
    };
    (table.options.transactional_mode().is_none() && live.converting.iter().any(is_own)).then(
        || {
            let mut draft = Draft::alter_table(
                Stage::Add,
                table,
                "WITH transactional_mode = 'off'",
                table.span,
            );
            let what = format!(
                "the conversion of {} is cancelled, since the files lack its mode",
                table.qualified()
            );
            draft.step.risk = Risk::Breaks(what);
            draft
        },
    )
}

/// The schema shows the replication of the files, but the cluster is on its way to another.
fn move_back(before: &Keyspace, place: Span) -> Draft {
    let name = names::cql(&before.name);
    let statement = format!(
        "ALTER KEYSPACE {name} WITH replication = {}",
        cql::map(&before.replication)
    );
    let mut draft = Draft::new(Stage::Add, statement, place);
    draft.step.risk = Risk::Breaks(format!(
        "the running change of replication of {name} is taken back, since the files lack it"
    ));
    draft.begins(Task::Move {
        keyspace: before.name.clone(),
        replication: before.replication.clone(),
    })
}

struct Writer<'a> {
    wanted: &'a Schema,
    product: Product,
    /// The qualified names of renamed tables, each before its former one.
    renamed: Vec<(String, String)>,
    all: Drafts,
}

impl Writer<'_> {
    fn add(&mut self, difference: Difference<'_>) {
        let cost = self
            .unsupported(&difference.change)
            .map_or(difference.cost, Err);
        let risk = match cost {
            Ok(risk) => risk,
            Err(obstacle) => return self.all.obstacles.push(obstacle),
        };
        let Some(place) = difference
            .now
            .or_else(|| self.place_of_removed(&difference.change))
        else {
            return;
        };
        let (property, owner, note) = match &difference.change {
            Change::Comment(owner, text) => (format!("comment = {}", cql_text(text)), *owner, None),
            Change::Option(owner, spec, was, is) if !is_mode(*owner, spec) => {
                let note = format!("{} was {}", spec.cql, cql::value(was));
                (
                    format!("{} = {}", spec.cql, cql::value(is)),
                    *owner,
                    Some(note),
                )
            }
            change => {
                let mut drafts = self.statements(change, place);
                if let Some(first) = drafts.first_mut() {
                    first.step.risk = risk;
                }
                return self.all.drafts.extend(drafts);
            }
        };
        self.set(owner, &property, risk, note, place);
    }

    /// The options of an object change in one statement, since some are checked against each other.
    fn set(
        &mut self,
        owner: Owner<'_>,
        property: &str,
        risk: Risk,
        note: Option<String>,
        place: Span,
    ) {
        let (kind, keyspace, name, table) = match owner {
            Owner::Table(table) => ("TABLE", &table.keyspace, &table.name, &table.name),
            Owner::View(view) => ("MATERIALIZED VIEW", &view.keyspace, &view.name, &view.base),
        };
        let head = format!("ALTER {kind} {} WITH ", qualified(keyspace, name));
        let mut earlier = self
            .all
            .drafts
            .iter_mut()
            .rev()
            .take_while(|draft| draft.place == place);
        match earlier.find(|draft| draft.task.is_none() && draft.step.statement.starts_with(&head))
        {
            Some(Draft { step, .. }) => {
                step.statement += &format!("\n    AND {property}");
                step.risk = step.risk.clone().and(risk);
                step.notes.extend(note);
            }
            None => {
                let mut draft = Draft::new(Stage::Alter, head + property, place);
                draft.step.risk = risk;
                self.all.drafts.push(draft.on(keyspace, table).notes(note));
            }
        }
    }

    /// What only the current Messina can do.
    fn unsupported(&self, change: &Change<'_>) -> Option<Obstacle> {
        let remedy = match self.product {
            Product::Messina => return None,
            Product::OlderMessina => {
                "This needs Messina 0.6. Upgrade all nodes, and run `messina nodetool upgrade finalize`."
            }
            Product::Scylla | Product::Cassandra => {
                "Only Messina can do that in place. Declare a new one, copy the data, and then remove the old one."
            }
        };
        let difference = if let Change::TableRenamed(table, former) = change {
            format!(
                "{} is renamed to {}",
                qualified(&table.keyspace, former),
                names::cql(&table.name)
            )
        } else if let Change::ColumnRenamed(table, column, former) = change
            && !column.role.is_key()
        {
            let (from, to) = (names::cql(former), names::cql(&column.name));
            format!(
                "the column {from} of {} is renamed to {to}",
                table.qualified()
            )
        } else if let Change::Option(owner @ Owner::Table(table), spec, ..) = change
            && is_mode(*owner, spec)
        {
            format!("the transactional mode of {} changes", table.qualified())
        } else if let Change::IndexAdded(_, index) | Change::IndexChanged(_, (_, index)) = change
            && index.is_unique
            && !index.options.is_empty()
        {
            format!("the unique index {} has options", names::cql(&index.name))
        } else {
            return None;
        };
        Some(Obstacle { difference, remedy })
    }

    fn place_of_removed(&self, change: &Change<'_>) -> Option<Span> {
        let (Change::TypeRemoved(UserType { keyspace, .. })
        | Change::FunctionRemoved(Function { keyspace, .. })
        | Change::TableRemoved(Table { keyspace, .. })
        | Change::IndexRemoved(Table { keyspace, .. }, _)
        | Change::ViewRemoved(View { keyspace, .. })) = change
        else {
            unreachable!("only what is removed has no place in the files")
        };
        Some(self.wanted.keyspace(keyspace)?.span)
    }

    /// The first of them has the risk of the change.
    fn statements(&mut self, change: &Change<'_>, place: Span) -> Vec<Draft> {
        let plain = |stage, statement| Draft::new(stage, statement, place);
        let alter = |stage, table, action: String| Draft::alter_table(stage, table, &action, place);
        let alter_type = |stage, ty: &UserType, action: String| {
            plain(
                stage,
                format!("ALTER TYPE {} {action}", qualified(&ty.keyspace, &ty.name)),
            )
        };
        let name = |text: &str| names::cql(text);
        vec![match *change {
            Change::KeyspaceAdded(now) => {
                plain(Stage::Add, cql::keyspace(now, IF_NOT_EXISTS)).creates(&now.name)
            }
            Change::KeyspaceSetting(now, ref setting) => keyspace(now, setting, self.product),
            Change::TypeAdded(ty) => {
                plain(Stage::Add, cql::user_type(ty, IF_NOT_EXISTS)).creates(&ty.name)
            }
            Change::TypeRemoved(ty) => plain(
                Stage::Last,
                format!("DROP TYPE IF EXISTS {}", qualified(&ty.keyspace, &ty.name)),
            ),
            Change::FieldAdded(ty, is) => {
                alter_type(Stage::Add, ty, format!("ADD {} {}", name(&is.name), is.ty))
                    .creates(&is.name)
            }
            Change::FieldRenamed(ty, was, is) => {
                alter_type(Stage::Alter, ty, renaming(&was.name, &is.name)).creates(&is.name)
            }
            Change::FunctionAdded(now) => {
                plain(Stage::Add, cql::function(now, "", IF_NOT_EXISTS)).creates(&now.name)
            }
            Change::FunctionReplaced(now) => {
                plain(Stage::Add, cql::function(now, "OR REPLACE ", ""))
            }
            Change::FunctionRemoved(was) => plain(Stage::Last, drop_function(was)),
            Change::TableAdded(now) => {
                let draft = plain(Stage::Add, cql::table(now, IF_NOT_EXISTS));
                draft.on(&now.keyspace, &now.name).creates(&now.name)
            }
            Change::TableRenamed(now, former) => self.rename(now, former),
            Change::TableRemoved(was) => {
                let statement = format!("DROP TABLE IF EXISTS {}", was.qualified());
                plain(Stage::Drop, statement).on(&was.keyspace, &was.name)
            }
            Change::ColumnAdded(table, is) => add_column(table, is),
            Change::ColumnRenamed(table, is, former) => {
                alter(Stage::Alter, table, renaming(former, &is.name)).creates(&is.name)
            }
            Change::ColumnRemoved(table, was, heir) => {
                let hint = heir.map(|is| self.hint(was, is));
                alter(Stage::Drop, table, format!("DROP {}", name(&was.name))).notes(hint)
            }
            Change::Mask(table, was, is) => mask(table, was, is),
            Change::Constraints(table, was, is, _) => constraints(table, was, is),
            Change::TtlColumnAdded(table, is) => {
                alter(Stage::Alter, table, format!("TTL {}", name(&is.name)))
            }
            Change::TtlColumnRemoved(table) => alter(Stage::Alter, table, "TTL NULL".to_owned()),
            Change::Option(Owner::Table(table), spec, _, ref mode) => {
                self.conversion(table, spec, mode)
            }
            Change::IndexAdded(table, is) => {
                // It is only a note, because scripts add unique indexes without `--allow-destructive`.
                let note = format!(
                    "writes that give {} a duplicate or a TTL will fail",
                    is.target()
                );
                Draft::create_index(table, is).notes(is.is_unique.then_some(note))
            }
            Change::IndexChanged((owner, was), (table, is)) => {
                let drop = self.drop_index(owner, was, place);
                return vec![drop, Draft::create_index(table, is).last()];
            }
            Change::IndexRemoved(table, was) => self.drop_index(table, was, place),
            Change::ViewAdded(is) => Draft::create_view(is),
            Change::ViewChanged(was, is) => {
                let note = format!("it had WHERE {}", clause::joined(&was.conditions));
                let drop =
                    Draft::drop_view(was, place).notes((!was.has_same_rows(is)).then_some(note));
                return vec![drop, Draft::create_view(is).last()];
            }
            Change::ViewRemoved(was) => Draft::drop_view(was, place),
            Change::Annotation(subject, was, is) => {
                let note = is.and(was).map(|was| format!("it was {}", cql_text(was)));
                plain(Stage::Last, cql::annotation(subject, is)).notes(note)
            }
            Change::Comment(..)
            | Change::Option(Owner::View(_), ..)
            | Change::KeyspaceStorage(_)
            | Change::FieldChanged
            | Change::FunctionChanged
            | Change::AmbiguousName
            | Change::TableId(..)
            | Change::PrimaryKey(..)
            | Change::ModeSwitchedOff
            | Change::ColumnChanged(..) => unreachable!("it is an obstacle, or part of a WITH"),
        }]
    }

    fn rename(&mut self, now: &Table, former: &str) -> Draft {
        let former = qualified(&now.keyspace, former);
        let statement = format!("ALTER TABLE {former} RENAME TO {}", names::cql(&now.name));
        self.renamed.push((now.qualified(), former));
        let draft = Draft::new(Stage::Alter, statement, now.span);
        draft.on(&now.keyspace, &now.name).creates(&now.name)
    }

    /// Applications can keep the former name of the table for as long as its conversion takes.
    fn conversion(&self, table: &Table, spec: &OptionSpec, mode: &OptionValue) -> Draft {
        let action = format!("WITH {} = {}", spec.cql, cql::value(mode));
        let renamed = self
            .renamed
            .iter()
            .find(|(name, _)| *name == table.qualified());
        let draft = Draft {
            before_rename: renamed.map(|(_, former)| format!("ALTER TABLE {former} {action}")),
            ..Draft::alter_table(Stage::Add, table, &action, table.span)
        };
        draft.begins(Task::Conversion {
            keyspace: table.keyspace.clone(),
            table: table.name.clone(),
        })
    }

    /// A unique index stays until the other unique indexes of its columns are built.
    fn drop_index(&self, table: &Table, was: &Index, place: Span) -> Draft {
        let definition = cql::index(table, was, "").replace("\n   ", "");
        let mut draft =
            Draft::drop_index(table, was, place).notes([format!("it was {definition}")]);
        let is_successor = |is: &&Index| {
            let is_shared = |name| was.columns().any(|own| own == name);
            was.is_unique && is.is_unique && is.columns().any(is_shared)
        };
        let now = self.wanted.table(&table.keyspace, &table.name);
        let indexes = now.into_iter().flat_map(|now| &now.indexes);
        for is in indexes.filter(is_successor) {
            if is.name == was.name {
                let remedy =
                    "To keep it until the changed index is built, give that one a new name.";
                draft.step.notes.push(remedy.to_owned());
            } else {
                draft.step.awaits.push(Task::index(table, is));
            }
        }
        draft
    }

    fn hint(&self, was: &Column, heir: &Column) -> String {
        let (former, heir) = (names::dsl(&was.name), names::cql(&heir.name));
        match self.product {
            Product::Messina => format!(
                "If {heir} is its new name, mark that column @renamed_from({former}) to keep the values."
            ),
            Product::OlderMessina | Product::Scylla | Product::Cassandra => {
                format!(
                    "This cluster renames only key columns. To keep the values in {heir}, add it first and copy them."
                )
            }
        }
    }
}

fn is_mode(owner: Owner<'_>, spec: &OptionSpec) -> bool {
    matches!(owner, Owner::Table(_)) && spec.name == "transactional_mode"
}

fn renaming(from: &str, to: &str) -> String {
    format!("RENAME {} TO {}", names::cql(from), names::cql(to))
}

fn keyspace(now: &Keyspace, setting: &KeyspaceSetting, product: Product) -> Draft {
    let alter = |stage, property: String| {
        let statement = format!("ALTER KEYSPACE {} WITH {property}", names::cql(&now.name));
        Draft::new(stage, statement, now.span)
    };
    match setting {
        KeyspaceSetting::InitialTablets(count) => {
            alter(Stage::Add, format!("tablets = {{'initial': {count}}}"))
        }
        KeyspaceSetting::DurableWrites => alter(
            Stage::Add,
            format!("durable_writes = {}", now.durable_writes),
        ),
        KeyspaceSetting::LeaderDataCenter => {
            let preferred = now.leader_data_center.as_deref().unwrap_or_default();
            alter(
                Stage::Alter,
                format!("leader_data_center = {}", cql_text(preferred)),
            )
        }
        KeyspaceSetting::Replication { was, is, has_fewer } => {
            let stage = if *has_fewer { Stage::Drop } else { Stage::Add };
            let repair = "Cassandra does not fill new replicas: run a full repair afterwards.";
            alter(stage, format!("replication = {}", cql::map(is)))
                .notes([format!("replication was {}", cql::map(was))])
                .notes((product == Product::Cassandra).then(|| repair.to_owned()))
                .begins(Task::Move {
                    keyspace: now.name.clone(),
                    replication: is.clone(),
                })
        }
    }
}

fn drop_function(was: &Function) -> String {
    let kind = if was.is_aggregate() {
        "AGGREGATE"
    } else {
        "FUNCTION"
    };
    format!("DROP {kind} IF EXISTS {}", signature(was))
}

fn add_column(table: &Table, is: &Column) -> Draft {
    // A step of its own makes it the TTL column, once no other column is.
    let definition = cql::column(&Column {
        is_ttl: false,
        ..is.clone()
    });
    Draft::alter_table(Stage::Add, table, &format!("ADD {definition}"), is.span).creates(&is.name)
}

fn alter_column(table: &Table, column: &Column, action: &str) -> Draft {
    let action = format!("ALTER {} {action}", names::cql(&column.name));
    Draft::alter_table(Stage::Add, table, &action, column.span)
}

fn mask(table: &Table, was: &Column, is: &Column) -> Draft {
    match &is.mask {
        Some(mask) => alter_column(table, is, &format!("MASKED WITH {mask}"))
            .notes(was.mask.as_ref().map(|was| format!("the mask was {was}"))),
        None => alter_column(table, is, "DROP MASKED"),
    }
}

fn constraints(table: &Table, was: &Column, is: &Column) -> Draft {
    let [old, new] = [was, is].map(|one| Constraint::joined(&one.constraints, &is.name));
    let action = if new.is_empty() {
        "DROP CHECK".to_owned()
    } else {
        format!("CHECK {new}")
    };
    alter_column(table, is, &action)
        .notes((!old.is_empty()).then(|| format!("the check was {old}")))
}
