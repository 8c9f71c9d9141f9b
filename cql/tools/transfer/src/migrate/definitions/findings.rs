//! How the definitions of the target differ from those of the source, and how much that matters.

use schema_plan::cql;
use schema_plan::definition::{Column, Table, signature};
use schema_plan::diff::{self, Change, Context, Difference, Owner};
use schema_plan::model::{AnnotationKind, Constraint, Index};
use schema_plan::names::{self, qualified};
use schema_plan::options::{OptionSpec, OptionValue};
use schema_plan::plan::{self, Live, Product, Server};

use super::options;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Weight {
    /// The target serves the application as the source does.
    Note,
    /// The target differs, but cannot do better.
    Unavoidable,
    /// The target lacks something.
    Lacking,
    /// It has another definition.
    Different,
}

#[derive(Debug)]
pub(super) struct Finding {
    pub(super) weight: Weight,
    pub(super) text: String,
    /// The statement that would add what is lacking, unless a refusal would be no excuse.
    statement: Option<String>,
}

impl Finding {
    pub(super) fn new(weight: Weight, text: String) -> Self {
        Self {
            weight,
            text,
            statement: None,
        }
    }

    fn lacking(what: &str, statement: impl Into<Option<String>>) -> Self {
        Self {
            statement: statement.into(),
            ..Self::new(Weight::Lacking, format!("the target lacks {what}"))
        }
    }

    fn only_there(weight: Weight, what: &str) -> Self {
        Self::new(weight, format!("only the target has {what}"))
    }

    fn other(weight: Weight, what: &str, theirs: &str, ours: &str) -> Self {
        let text = format!("{what} is {theirs} on the target, and {ours} on the source");
        Self::new(weight, text.replace("\n   ", ""))
    }

    fn unavoidable_if(mut self, is_unknown: bool) -> Self {
        if is_unknown {
            self.weight = Weight::Unavoidable;
            self.text += ", which Cassandra does not support";
        }
        self
    }
}

/// The target of a comparison.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) live: &'a Live,
    pub(super) server: &'a Server,
    /// Cassandra has them from version 6.
    pub(super) knows_constraints: bool,
}

pub(super) fn between(source: &Live, target: Target<'_>) -> Vec<Finding> {
    let context = Context {
        data_centers: &target.server.data_centers,
        indexes_follow_renames: true,
    };
    let (judge, mut findings) = (Judge { source, target }, Vec::new());
    diff::compare(&target.live.schema, &source.schema, context, &mut |one| {
        findings.extend(judge.weigh(one));
    });
    // An earlier run has reported these as refused. Only Messina's rules are known here.
    let statements = Vec::from_iter(findings.iter().filter_map(|one| one.statement.clone()));
    let refusals = plan::refusals(target.live, &statements, target.server);
    let probed = findings.iter_mut().filter(|one| one.statement.is_some());
    for (finding, refusal) in probed.zip(refusals) {
        if let Some(why) = refusal {
            finding.weight = Weight::Unavoidable;
            finding.text += &format!(", and refuses it: {why}");
        }
    }
    findings
}

struct Judge<'a> {
    source: &'a Live,
    target: Target<'a>,
}

fn column_of(table: &Table, column: &Column) -> String {
    let name = names::cql(&column.name);
    format!("the column {name} of {}", table.qualified())
}

fn index_of(table: &Table, index: &Index) -> String {
    let kind = if index.is_unique { "unique " } else { "" };
    format!(
        "the {kind}index {}",
        qualified(&table.keyspace, &index.name)
    )
}

fn owner_name(owner: Owner<'_>) -> String {
    match owner {
        Owner::Table(table) => table.qualified(),
        Owner::View(view) => qualified(&view.keyspace, &view.name),
    }
}

impl Judge<'_> {
    fn is_cassandra(&self) -> bool {
        self.target.server.product == Product::Cassandra
    }

    fn weigh(&self, Difference { change, cost, .. }: Difference<'_>) -> Option<Finding> {
        use Weight::{Different, Note};
        if let Err(obstacle) = cost {
            // The user has created the target so.
            let is_choice = matches!(change, Change::KeyspaceStorage(_) | Change::ModeSwitchedOff);
            let text = format!("from the target to the source, {}", obstacle.difference);
            return Some(Finding::new(if is_choice { Note } else { Different }, text));
        }
        Some(match change {
            Change::KeyspaceAdded(_) => Finding::lacking("the keyspace", None),
            Change::TypeAdded(ty) => {
                let what = format!("the type {}", qualified(&ty.keyspace, &ty.name));
                Finding::lacking(&what, cql::user_type(ty, ""))
            }
            Change::FieldAdded(ty, field) => {
                let (name, ty) = (names::cql(&field.name), qualified(&ty.keyspace, &ty.name));
                Finding::lacking(&format!("the field {name} of {ty}"), None)
            }
            Change::FieldRenamed(ty, theirs, ours) => {
                let what = format!("a field of {}", qualified(&ty.keyspace, &ty.name));
                Finding::other(Different, &what, &theirs.name, &ours.name)
            }
            Change::FunctionAdded(ours) => {
                let what = format!("the function {}", signature(ours));
                Finding::lacking(&what, cql::function(ours, "", ""))
            }
            Change::FunctionReplaced(ours) => {
                let text = format!("the function {} has another definition", signature(ours));
                Finding::new(Different, text)
            }
            Change::TableAdded(table) => {
                Finding::lacking(&format!("the table {}", table.qualified()), None)
            }
            Change::Comment(owner, _) => {
                Finding::new(Note, format!("{} has another comment", owner_name(owner)))
            }
            Change::Option(owner, spec, theirs, ours) => self.option(owner, spec, &theirs, &ours),
            Change::ViewAdded(view) => {
                let what = format!("the view {}", owner_name(Owner::View(view)));
                Finding::lacking(&what, cql::view(view, ""))
            }
            Change::ViewChanged(_, view) => {
                let name = owner_name(Owner::View(view));
                let text = format!("the view {name} has other columns, keys or conditions");
                Finding::new(Different, text)
            }
            Change::ViewRemoved(view) => {
                // Otherwise it belongs to a table that only the target has.
                self.source.schema.table(&view.keyspace, &view.base)?;
                Finding::only_there(Note, &format!("the view {}", owner_name(Owner::View(view))))
            }
            Change::Annotation(subject @ (_, AnnotationKind::SecurityLabel), None, text) => {
                let what = format!("the security label of the {}", cql::annotated(&subject.0));
                Finding::lacking(&what, cql::annotation(subject, text))
                    .unavoidable_if(!self.target.knows_constraints)
            }
            Change::Annotation((subject, _), _, Some(_)) => {
                let text = format!(
                    "the {} has another comment or label",
                    cql::annotated(subject)
                );
                Finding::new(Note, text)
            }
            change => return self.column(&change).or_else(|| self.index(&change)),
        })
    }

    fn option(
        &self,
        owner: Owner<'_>,
        spec: &'static OptionSpec,
        theirs: &OptionValue,
        ours: &OptionValue,
    ) -> Finding {
        let (name, [their_text, our_text]) = (owner_name(owner), [theirs, ours].map(cql::value));
        let what = format!("the option {} of {name}", spec.cql);
        let note = Finding::other(Weight::Note, &what, &their_text, &our_text);
        if !options::is_lacking(spec, ours, theirs, self.target.server.product) {
            return note;
        }
        let lacking = Finding {
            weight: Weight::Lacking,
            statement: Some(format!("ALTER TABLE {name} WITH {} = {our_text}", spec.cql)),
            ..note
        };
        lacking.unavoidable_if(self.is_cassandra() && spec.name != "default_ttl")
    }

    fn column(&self, change: &Change<'_>) -> Option<Finding> {
        use Weight::{Different, Note};
        Some(match *change {
            Change::ColumnAdded(table, ours) => Finding::lacking(&column_of(table, ours), None),
            Change::ColumnRenamed(table, ours, theirs) => {
                let what = format!("a key column of {}", table.qualified());
                Finding::other(Different, &what, theirs, &ours.name)
            }
            Change::ColumnRemoved(table, theirs, _) => {
                let what = column_of(table, theirs);
                if theirs.constraints.contains(&Constraint::NOT_NULL) {
                    Finding::only_there(Different, &format!("{what}, which is NOT NULL"))
                } else {
                    Finding::only_there(Note, &what)
                }
            }
            Change::Mask(table, theirs, ours) => {
                let what = format!("the mask of {}", column_of(table, ours));
                match (&theirs.mask, &ours.mask) {
                    (Some(theirs), Some(ours)) => {
                        Finding::other(Different, &what, &theirs.to_string(), &ours.to_string())
                    }
                    (Some(_), None) => Finding::only_there(Note, &what),
                    (None, _) => Finding::lacking(&what, None),
                }
            }
            Change::Constraints(table, theirs, ours, _) => self.constraints(table, theirs, ours),
            Change::TtlColumnAdded(table, ours) => {
                let what = format!("the expiry of rows by {}", column_of(table, ours));
                Finding::lacking(&what, None).unavoidable_if(self.is_cassandra())
            }
            Change::TtlColumnRemoved(table) => {
                Finding::only_there(Note, &format!("its TTL column in {}", table.qualified()))
            }
            _ => return None,
        })
    }

    fn constraints(&self, table: &Table, theirs: &Column, ours: &Column) -> Finding {
        let [their_text, our_text] =
            [theirs, ours].map(|one| Constraint::joined(&one.constraints, &ours.name));
        let what = format!("the constraint on {}", column_of(table, ours));
        if ours.constraints.is_empty() {
            return Finding::only_there(Weight::Different, &what);
        }
        if !theirs.constraints.is_empty() {
            return Finding::other(Weight::Different, &what, &their_text, &our_text);
        }
        let (table, column) = (table.qualified(), names::cql(&ours.name));
        let statement = format!("ALTER TABLE {table} ALTER {column} CHECK {our_text}");
        Finding::lacking(&what, statement).unavoidable_if(!self.target.knows_constraints)
    }

    fn index(&self, change: &Change<'_>) -> Option<Finding> {
        let has_like = |live: &Live, table: &Table, index: &Index| {
            let table = live.schema.table(&table.keyspace, &table.name);
            table.is_some_and(|table| table.indexes.iter().any(|other| other.is_like(index)))
        };
        Some(match *change {
            Change::IndexAdded(table, ours) if has_like(self.target.live, table, ours) => {
                let text = format!("{} has another name on the target", index_of(table, ours));
                Finding::new(Weight::Note, text)
            }
            // Messina refuses one only if the table is not yet as it must be.
            Change::IndexAdded(table, ours) if ours.is_unique => {
                Finding::lacking(&index_of(table, ours), None).unavoidable_if(self.is_cassandra())
            }
            Change::IndexAdded(table, ours) => {
                Finding::lacking(&index_of(table, ours), cql::index(table, ours, ""))
            }
            Change::IndexChanged((owner, theirs), (table, ours)) => {
                let is_default = owner.name == table.name && options::is_default_form(theirs, ours);
                let weight = if is_default {
                    Weight::Unavoidable
                } else {
                    Weight::Different
                };
                let [theirs, ours_text] = [(owner, theirs), (table, ours)]
                    .map(|(table, index)| format!("`{}`", cql::index(table, index, "")));
                Finding::other(weight, &index_of(table, ours), &theirs, &ours_text)
            }
            Change::IndexRemoved(table, theirs) if !has_like(self.source, table, theirs) => {
                let weight = if theirs.is_unique {
                    Weight::Different
                } else {
                    Weight::Note
                };
                Finding::only_there(weight, &index_of(table, theirs))
            }
            _ => return None,
        })
    }
}

/// The target has refused so many parts in this run, and said so. If it lacks no more than that, they are the cause.
pub(super) fn excuse_refused(findings: &mut [Finding], refused: u64) {
    let is_lacking = |one: &&mut Finding| one.weight == Weight::Lacking;
    let lacking = Vec::from_iter(findings.iter_mut().filter(is_lacking));
    if lacking.len() as u64 <= refused {
        for finding in lacking {
            finding.weight = Weight::Unavoidable;
        }
    }
}
