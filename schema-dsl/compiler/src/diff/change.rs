//! What a comparison finds.

use std::collections::BTreeMap;

use crate::definition::{Column, Field, Function, Table, UserType};
use crate::model::{Annotated, AnnotationKind, Index, Keyspace, View};
use crate::options::{OptionSpec, OptionValue};
use crate::source::Span;

pub(super) type Report<'r> = dyn FnMut(Difference<'_>) + 'r;

/// What a change costs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Risk {
    /// Nothing that exists is lost.
    Safe,
    /// No data is lost, but something that applications can depend on is gone.
    Breaks(String),
    /// Data is lost.
    LosesData(String),
}

impl Risk {
    /// The cost of both changes.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Safe, only) | (only, Self::Safe) => only,
            (Self::Breaks(a), Self::Breaks(b)) => Self::Breaks(format!("{a}; {b}")),
            (Self::LosesData(a), Self::Breaks(b) | Self::LosesData(b))
            | (Self::Breaks(b), Self::LosesData(a)) => Self::LosesData(format!("{a}; {b}")),
        }
    }
}

/// A difference that no statement can remove in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// What differs.
    pub difference: String,
    /// What to do instead.
    pub remedy: &'static str,
}

/// One difference.
#[derive(Clone, Debug)]
pub struct Difference<'a> {
    pub change: Change<'a>,
    pub cost: Result<Risk, Obstacle>,
    /// Its place in the older schema.
    pub before: Option<Span>,
    /// Its place in the newer schema.
    pub now: Option<Span>,
}

/// What has options.
#[derive(Clone, Copy, Debug)]
pub enum Owner<'a> {
    Table(&'a Table),
    View(&'a View),
}

/// A setting of a keyspace that can be altered.
#[derive(Clone, Debug)]
pub enum KeyspaceSetting {
    InitialTablets(u32),
    DurableWrites,
    LeaderDataCenter,
    /// Both name each data center, and the new one also those that it leaves.
    Replication {
        was: BTreeMap<String, String>,
        is: BTreeMap<String, String>,
        has_fewer: bool,
    },
}

/// The kinds of differences. An object is the newer one unless it is removed, and of a pair the older comes first.
#[derive(Clone, Debug)]
pub enum Change<'a> {
    KeyspaceAdded(&'a Keyspace),
    /// Its consistency, or its use of tablets.
    KeyspaceStorage(&'a Keyspace),
    KeyspaceSetting(&'a Keyspace, KeyspaceSetting),
    TypeAdded(&'a UserType),
    TypeRemoved(&'a UserType),
    FieldAdded(&'a UserType, &'a Field),
    FieldRenamed(&'a UserType, &'a Field, &'a Field),
    /// It has another type or place, or is gone.
    FieldChanged,
    FunctionAdded(&'a Function),
    FunctionReplaced(&'a Function),
    /// Its kind, its result type or its treatment of nulls.
    FunctionChanged,
    FunctionRemoved(&'a Function),
    TableAdded(&'a Table),
    /// With its former name.
    TableRenamed(&'a Table, &'a str),
    TableRemoved(&'a Table),
    /// The older schema has a table or column under several of its names.
    AmbiguousName,
    TableId(&'a Table, &'a Table),
    PrimaryKey(&'a Table, &'a Table),
    /// A strongly consistent table is to become eventually consistent.
    ModeSwitchedOff,
    ColumnAdded(&'a Table, &'a Column),
    /// With its former name.
    ColumnRenamed(&'a Table, &'a Column, &'a str),
    /// Its type, role or order.
    ColumnChanged(&'a Table, &'a Column, &'a Column),
    /// With a new column that may be meant as its successor.
    ColumnRemoved(&'a Table, &'a Column, Option<&'a Column>),
    Mask(&'a Table, &'a Column, &'a Column),
    /// With whether any of the constraints is new.
    Constraints(&'a Table, &'a Column, &'a Column, bool),
    TtlColumnAdded(&'a Table, &'a Column),
    TtlColumnRemoved(&'a Table),
    Comment(Owner<'a>, &'a str),
    Option(Owner<'a>, &'static OptionSpec, OptionValue, OptionValue),
    IndexAdded(&'a Table, &'a Index),
    IndexChanged((&'a Table, &'a Index), (&'a Table, &'a Index)),
    IndexRemoved(&'a Table, &'a Index),
    ViewAdded(&'a View),
    /// More than its options.
    ViewChanged(&'a View, &'a View),
    ViewRemoved(&'a View),
    Annotation(
        &'a (Annotated, AnnotationKind),
        Option<&'a str>,
        Option<&'a str>,
    ),
}

impl<'a> Change<'a> {
    /// A safe difference between these places.
    pub(super) fn at(
        self,
        before: impl Into<Option<Span>>,
        now: impl Into<Option<Span>>,
    ) -> Difference<'a> {
        Difference {
            change: self,
            cost: Ok(Risk::Safe),
            before: before.into(),
            now: now.into(),
        }
    }
}

impl Difference<'_> {
    pub(super) fn risks(self, risk: Risk) -> Self {
        Self {
            cost: Ok(risk),
            ..self
        }
    }

    pub(super) fn breaks(self, what: String) -> Self {
        self.risks(Risk::Breaks(what))
    }

    pub(super) fn loses(self, what: String) -> Self {
        self.risks(Risk::LosesData(what))
    }

    pub(super) fn impossible(self, difference: String, remedy: &'static str) -> Self {
        Self {
            cost: Err(Obstacle { difference, remedy }),
            ..self
        }
    }
}
