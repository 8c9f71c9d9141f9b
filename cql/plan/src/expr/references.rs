//! The references of a transaction, such as `x.balance`.
//!
//! A reference compiles to a marker that no statement can have, and the rows that a transaction has read join its bound values.
//! So terms, functions and writes need to know nothing of them.

use std::convert::Infallible;
use std::sync::Arc;

use cql_schema::{Column, Table};
use cql_syntax::Name;

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::term::Term;
use crate::expr::typed::Typed;
use crate::expr::user_call::UserCall;

/// The marker of the first reference. It lies above those of INSERT JSON.
const FIRST_MARKER: usize = 1 << 24;

/// The markers of one row: more than a table has columns.
const ROW_MARKERS: usize = 1 << 20;

/// The row of a `LET`, while its transaction is compiled.
#[derive(Debug, Clone)]
pub(crate) struct NamedRow {
    pub(crate) name: Box<str>,
    pub(crate) table: Arc<Table>,
    /// For each column of the table, whether the `LET` selects it.
    pub(crate) selected: Vec<bool>,
    pub(crate) references: Vec<Reference>,
}

/// A column of a row that references name.
#[derive(Debug, Clone)]
pub(crate) struct Reference {
    pub(crate) column: Column,
    /// The term for its value.
    pub(crate) marker: Term,
    /// The call of its mask, if that is a user-defined function.
    pub(crate) user_mask: Option<UserCall>,
    /// How often the transaction names it.
    pub(crate) uses: usize,
    /// The key of each use that takes one element of it, as in `x.m[7]`.
    pub(crate) keys: Vec<Term>,
    pub(crate) is_tested: bool,
    pub(crate) is_written: bool,
}

/// The part of a transaction that is being compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Clause {
    #[default]
    Select,
    /// The conditions of the branch with this index.
    Condition(usize),
    /// Its writes.
    Write(usize),
}

/// What the references of a transaction can name, and have named so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct References {
    pub(crate) rows: Vec<NamedRow>,
    pub(crate) clause: Clause,
    /// The calls of user-defined functions that have a reference among their arguments.
    pub(crate) calls: Vec<(Clause, UserCall)>,
}

impl References {
    /// The marker of the result of the first call. It lies above those of all rows that a transaction may have.
    pub(crate) const FIRST_CALL: usize = FIRST_MARKER + 2_048 * ROW_MARKERS;

    /// The row and the position among its references that a marker stands for; `None` for any other marker.
    pub(crate) fn locate(marker: usize) -> Option<(usize, usize)> {
        let offset = marker.checked_sub(FIRST_MARKER)?;
        Some((offset / ROW_MARKERS, offset % ROW_MARKERS))
    }

    /// The row of a name, with its index.
    pub(crate) fn row(&mut self, name: &Name) -> Result<(usize, &mut NamedRow), PlanError> {
        let mut rows = self.rows.iter_mut().enumerate();
        rows.find(|(_, row)| row.name == name.text).ok_or_else(|| {
            PlanError::invalid(format!("Cannot resolve reference to tuple '{}'", name.text))
                .with_code(DiagnosticCode::Transaction)
                .at(name.span)
                .help("name a row with LET row = (SELECT ...), and refer to its columns as row.column")
        })
    }

    /// Notes that only the element with this key is taken of a value, if that is just a reference.
    pub(crate) fn note_element(&mut self, whole: &Typed<Infallible>, key: &Term) {
        if let Term::Marker { index, .. } = &whole.term
            && let Some((row, position)) = Self::locate(*index)
            && let Some(row) = self.rows.get_mut(row)
            && let Some(reference) = row.references.get_mut(position)
            && reference.column.ty == whole.ty
        {
            reference.keys.push(key.clone());
        }
    }

    /// The term of `row.column`.
    pub(crate) fn column(
        &mut self,
        row: &Name,
        name: &Name,
    ) -> Result<Typed<Infallible>, PlanError> {
        let clause = self.clause;
        let (
            index,
            NamedRow {
                table,
                selected,
                references,
                ..
            },
        ) = self.row(row)?;
        let all = table.columns().iter().zip(&*selected);
        let selected = all.filter_map(|(column, is_selected)| is_selected.then_some(column));
        let Some(column) = selected.clone().find(|column| *column.name == *name.text) else {
            return Err(
                PlanError::invalid(format!("LET {row} does not select a column {name}"))
                    .with_code(DiagnosticCode::Column)
                    .at(name.span)
                    .did_you_mean(name.as_str(), selected.map(|column| &*column.name)),
            );
        };
        let is_it = |reference: &Reference| reference.column.name == column.name;
        if !references.iter().any(is_it) {
            let marker = Term::Marker {
                index: FIRST_MARKER + index * ROW_MARKERS + references.len(),
                ty: column.ty.clone(),
                name: Arc::clone(&column.name),
            };
            references.push(Reference {
                column: column.clone(),
                marker,
                user_mask: None,
                uses: 0,
                keys: Vec::new(),
                is_tested: false,
                is_written: false,
            });
        }
        let Some(reference) = references.iter_mut().find(|reference| is_it(reference)) else {
            unreachable!("the reference was just added")
        };
        reference.uses += 1;
        reference.is_tested |= matches!(clause, Clause::Condition(_));
        reference.is_written |= matches!(clause, Clause::Write(_));
        Ok(Typed {
            term: reference.marker.clone(),
            ty: column.ty.clone(),
        })
    }
}
