//! The aggregates of a statement in a form that another shard or node can compute for a token range.
//!
//! ```text
//! aggregates   for each:  function u8, input (low 4 bits) and cast (high 4 bits) u8, column u16
//! states       for each:  count i64, sum i128, has a value u8, sum of varints and value, each after its length u32
//! ```
//!
//! Numbers are little-endian. An input lies in a row, and is at most cast, so no term and no bound value is sent.

use std::sync::Arc;

use cql_mutation::ReadResult;
use cql_schema::{ColumnId, ColumnNumber, Table};
use cql_syntax::Span;
use cql_types::{CqlType, Seconds};

use crate::bind::project::context::RowContext;
use crate::bind::project::row::{RowCells, View};
use crate::expr::{Accumulator, Aggregate, CAST, Term, Typed, call, is_number};
use crate::plan::{Aggregated, Projection, ReadPlan, Source};

/// With so few, a part of a page does not keep its shard for long.
const AGGREGATES_MAX: usize = 32;

/// The most bytes of the values and sums that the states of one range keep. Many responses are in flight, and no budget counts them.
const STATE_BYTES_MAX: usize = 8 << 10;

/// The position of a function is its number in a request.
const FUNCTIONS: [Aggregate; 6] = [
    Aggregate::First,
    Aggregate::Count,
    Aggregate::Min,
    Aggregate::Max,
    Aggregate::Sum,
    Aggregate::Average,
];

const INPUT_ROW: u8 = 0;
const INPUT_PARTITION_KEY: u8 = 1;
const INPUT_CLUSTERING: u8 = 2;
const INPUT_CELL: u8 = 3;
const INPUT_WRITE_TIME: u8 = 4;
const INPUT_TTL: u8 = 5;
const INPUT_TOKEN: u8 = 6;

/// The bits of an input below its cast.
const INPUT_BITS: u32 = 4;

/// The types to which an input can be cast. Their numbers in a request begin with 1, and 0 is no cast.
const CASTS: [CqlType; 8] = [
    CqlType::TinyInt,
    CqlType::SmallInt,
    CqlType::Int,
    CqlType::BigInt,
    CqlType::Varint,
    CqlType::Float,
    CqlType::Double,
    CqlType::Decimal,
];

/// Aggregates whose states over token ranges can be merged into the state over all of them.
#[derive(Debug)]
pub struct RangeAggregates {
    table: Arc<Table>,
    projection: Projection,
    encoded: Vec<u8>,
}

/// The state of each of some [`RangeAggregates`].
#[derive(Debug)]
pub struct PartialStates {
    pub(super) states: Vec<Accumulator>,
    /// The range that has given each state its value.
    ranks: Vec<usize>,
}

impl RangeAggregates {
    /// The aggregates of a plan; `None` if its result could differ from a single pass over all rows, or needs more than the rows.
    #[must_use]
    pub fn of(plan: &ReadPlan) -> Option<Self> {
        let projection = &plan.projection;
        if projection.grouping.is_some() || projection.has_calls() || plan.fragments_of.is_some() {
            return None;
        }
        let mut encoded = Vec::new();
        for Aggregated { aggregate, of, .. } in &projection.aggregates {
            let function = FUNCTIONS.iter().position(|one| one == aggregate)?;
            let (input, column) = match of {
                Term::Constant(_) if *aggregate == Aggregate::Count => (INPUT_ROW, 0),
                Term::Column(source) => encode_source(projection, *source)?,
                Term::Call(cast) if std::ptr::eq(cast.function, &CAST) => {
                    let [Term::Column(source)] = cast.arguments.as_slice() else {
                        return None;
                    };
                    let (input, column) = encode_source(projection, *source)?;
                    let to = CASTS.iter().position(|ty| *ty == cast.returns)?;
                    (input | (u8::try_from(to + 1).ok()? << INPUT_BITS), column)
                }
                // A mask is one of these, so a role without UNMASK sends nothing that shows what it hides.
                Term::Null
                | Term::Constant(_)
                | Term::Marker { .. }
                | Term::Parts { .. }
                | Term::Call(_) => return None,
            };
            encoded.extend([u8::try_from(function).ok()?, input]);
            encoded.extend(column.to_le_bytes());
        }
        let decoded = Self::decode(&plan.table, &encoded)?;
        let is_same = |(own, sent): (&Aggregated, &Aggregated)| {
            own.ty == sent.ty || matches!(own.aggregate, Aggregate::First | Aggregate::Count)
        };
        let are_same = (projection.aggregates.iter())
            .zip(&decoded.projection.aggregates)
            .all(is_same);
        are_same.then_some(decoded)
    }

    /// Reads [`RangeAggregates::as_bytes`], for the same version of the table; `None` if they do not fit it.
    #[must_use]
    pub fn decode(table: &Arc<Table>, bytes: &[u8]) -> Option<Self> {
        let (items, rest) = bytes.as_chunks::<4>();
        if items.is_empty() || items.len() > AGGREGATES_MAX || !rest.is_empty() {
            return None;
        }
        let mut projection = Projection::empty();
        for &[function, input, low, high] in items {
            let aggregate = *FUNCTIONS.get(usize::from(function))?;
            let column = u16::from_le_bytes([low, high]);
            let (cast, input) = (input >> INPUT_BITS, input & ((1 << INPUT_BITS) - 1));
            let (term, ty) = decode_input(&mut projection, table, input, column)?;
            let Typed { term: of, ty } = decode_cast(Typed { term, ty }, cast)?;
            if !aggregate.can_merge(&ty) {
                return None;
            }
            projection.aggregates.push(Aggregated { aggregate, of, ty });
        }
        Some(Self {
            table: Arc::clone(table),
            projection,
            encoded: bytes.to_vec(),
        })
    }

    /// The bytes that go to another shard or node.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.encoded
    }

    /// The table whose rows they take.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The states of no rows.
    #[must_use]
    pub fn empty_states(&self) -> PartialStates {
        let count = self.projection.aggregates.len();
        PartialStates {
            states: vec![Accumulator::default(); count],
            ranks: vec![0; count],
        }
    }

    /// Adds the next rows of a range. Returns `false` if one cannot be added, or the states grow too large to be sent.
    #[must_use]
    pub fn add_rows(&self, into: &mut PartialStates, rows: &ReadResult, now: Seconds) -> bool {
        let (projection, ctx) = (&self.projection, RowContext::at(now));
        let mut cells = RowCells::new(projection);
        let mut view = View::new(projection, &self.table, &ctx, &mut cells);
        for row in rows.iter() {
            view.enter(&row);
            let mut kept = 0;
            for (Aggregated { aggregate, of, ty }, state) in
                projection.aggregates.iter().zip(&mut into.states)
            {
                if state.is_open(*aggregate) {
                    let added = view.emit(of, |value| state.add(*aggregate, ty, value));
                    if added.is_err() {
                        return false;
                    }
                }
                // The permit of a page covers one copy of a value, but not one for each aggregate.
                kept += state.partial_bytes();
                if kept > STATE_BYTES_MAX {
                    return false;
                }
            }
        }
        true
    }

    /// Reads [`PartialStates::encode`]; `None` if the bytes are not one state for each aggregate.
    #[must_use]
    pub fn decode_states(&self, mut bytes: &[u8]) -> Option<PartialStates> {
        let mut decoded = self.empty_states();
        for state in &mut decoded.states {
            *state = Accumulator::decode(&mut bytes)?;
        }
        bytes.is_empty().then_some(decoded)
    }

    /// Takes in the states of the range that has this `rank` in token order. Ranges may come in any order, but the parts
    /// of one must come in theirs.
    pub fn merge_states(&self, into: &mut PartialStates, other: PartialStates, rank: usize) {
        let own = into.states.iter_mut().zip(&mut into.ranks);
        let others = self.projection.aggregates.iter().zip(other.states);
        for ((state, own_rank), (of, other)) in own.zip(others) {
            if state.merge(of.aggregate, &of.ty, other, rank < *own_rank) {
                *own_rank = rank;
            }
        }
    }
}

impl PartialStates {
    /// The bytes that go to another shard or node.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for state in &self.states {
            state.encode(&mut out);
        }
        out
    }
}

fn encode_source(projection: &Projection, source: Source) -> Option<(u8, u16)> {
    let number = |slot: usize| projection.slots.get(slot).map(|slot| slot.number.0);
    Some(match source {
        Source::Partition(position) => (INPUT_PARTITION_KEY, u16::try_from(position).ok()?),
        Source::Clustering(position) => (INPUT_CLUSTERING, u16::try_from(position).ok()?),
        Source::Cell(slot) => (INPUT_CELL, number(slot)?),
        Source::WriteTime(slot) => (INPUT_WRITE_TIME, number(slot)?),
        Source::Ttl(slot) => (INPUT_TTL, number(slot)?),
        Source::Token => (INPUT_TOKEN, 0),
        Source::ListKeys(_)
        | Source::MarkerWriteTime
        | Source::MarkerTtl
        | Source::Accumulator(_)
        | Source::Call(_) => return None,
    })
}

fn decode_cast(from: Typed<Source>, cast: u8) -> Option<Typed<Source>> {
    let Some(index) = cast.checked_sub(1) else {
        return Some(from);
    };
    let to = CASTS.into_iter().nth(usize::from(index))?;
    // A number of variable length may take too long to convert on a shard.
    let is_short = is_number(&from.ty) && !matches!(from.ty, CqlType::Varint | CqlType::Decimal);
    is_short.then(|| call(&CAST, vec![from], to, Span::default()))
}

fn decode_input(
    projection: &mut Projection,
    table: &Table,
    input: u8,
    column: u16,
) -> Option<(Term<Source>, CqlType)> {
    let id = match input {
        INPUT_ROW => return Some((Term::Constant(Arc::from([])), CqlType::Blob)),
        INPUT_TOKEN => return Some((Term::Column(Source::Token), CqlType::BigInt)),
        INPUT_PARTITION_KEY => ColumnId::PartitionKey(column),
        INPUT_CLUSTERING => ColumnId::Clustering(column),
        INPUT_CELL | INPUT_WRITE_TIME | INPUT_TTL => ColumnId::Cell(ColumnNumber(column)),
        _ => return None,
    };
    // To assemble a large collection takes an offload thread.
    let column = (table.column_by_id(id)).filter(|column| !column.ty.is_multi_cell())?;
    let (source, ty) = match input {
        INPUT_WRITE_TIME => (Source::WriteTime(projection.slot(column)), CqlType::BigInt),
        INPUT_TTL => (Source::Ttl(projection.slot(column)), CqlType::Int),
        _ => (projection.read(column), column.ty.clone()),
    };
    Some((Term::Column(source), ty))
}
