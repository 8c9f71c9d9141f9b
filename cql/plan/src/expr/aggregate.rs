//! Aggregates: `count`, `min`, `max`, `sum` and `avg` over all rows of all pages, or over the elements of a collection.

use cql_types::{CqlType, Decimal, compare};
use num_bigint::BigInt;

use crate::error::PlanError;
use crate::expr::number::{Number, is_number, too_many_digits};

/// An aggregate of one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aggregate {
    /// The value in the first row, null or not: what stands beside aggregates.
    First,
    Count,
    Min,
    Max,
    Sum,
    Average,
}

impl Aggregate {
    /// The aggregates that a statement can name.
    pub(crate) const NAMED: [(&'static str, Self); 5] = [
        ("count", Self::Count),
        ("min", Self::Min),
        ("max", Self::Max),
        ("sum", Self::Sum),
        ("avg", Self::Average),
    ];

    /// Finds an aggregate by its name.
    pub(crate) fn find(name: &str) -> Option<Self> {
        Self::NAMED
            .into_iter()
            .find_map(|(known, aggregate)| (known == name).then_some(aggregate))
    }

    /// Whether it takes values of the type.
    pub(crate) fn takes(self, ty: &CqlType) -> bool {
        match self {
            Self::First | Self::Count | Self::Min | Self::Max => true,
            Self::Sum | Self::Average => is_number(ty),
        }
    }
}

/// An aggregate over the values so far.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Accumulator {
    count: i64,
    /// The first, the least or the greatest value.
    value: Option<Vec<u8>>,
    /// Of the types of fixed length; their number bounds it far below its limits.
    whole: i128,
    varint: BigInt,
    float: FloatSum,
    /// The sum or the average of decimals.
    decimal: Option<Decimal>,
}

/// A sum that remembers what each addition has rounded away.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct FloatSum {
    sum: f64,
    excess: f64,
    plain: f64,
}

impl FloatSum {
    fn add(&mut self, number: f64) {
        self.plain += number;
        let corrected = number - self.excess;
        let sum = self.sum + corrected;
        self.excess = (sum - self.sum) - corrected;
        self.sum = sum;
    }

    fn total(self) -> f64 {
        // The correction turns infinity into NaN.
        if self.sum.is_nan() && self.plain.is_infinite() {
            self.plain
        } else {
            self.sum
        }
    }
}

impl Accumulator {
    /// Bytes of the value that it keeps.
    pub(crate) fn retained_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Vec::len)
    }

    /// Whether another value can change the result.
    pub(crate) fn is_open(&self, aggregate: Aggregate) -> bool {
        aggregate != Aggregate::First || self.count == 0
    }

    /// Takes the next value; only [`Aggregate::First`] looks at nulls.
    ///
    /// # Errors
    /// The numbers or their sum have too many digits.
    pub(crate) fn add(
        &mut self,
        aggregate: Aggregate,
        ty: &CqlType,
        value: Option<&[u8]>,
    ) -> Result<(), PlanError> {
        if aggregate == Aggregate::First {
            self.value = value.map(<[u8]>::to_vec);
            self.count += 1;
            return Ok(());
        }
        let Some(bytes) = value else { return Ok(()) };
        let replaces = |old: &[u8]| match aggregate {
            Aggregate::Min => compare(ty, bytes, old).is_lt(),
            Aggregate::Max => compare(ty, bytes, old).is_gt(),
            _ => false,
        };
        match aggregate {
            Aggregate::First | Aggregate::Count => {}
            Aggregate::Min | Aggregate::Max => {
                if self.value.as_deref().is_none_or(replaces) {
                    self.value = Some(bytes.to_vec());
                }
            }
            Aggregate::Sum | Aggregate::Average => {
                let Some(number) = Number::decode(ty, bytes)? else {
                    return Ok(());
                };
                self.add_number(aggregate, number)?;
            }
        }
        self.count += 1;
        Ok(())
    }

    fn add_number(&mut self, aggregate: Aggregate, number: Number) -> Result<(), PlanError> {
        match number {
            Number::Whole(whole) => self.whole += i128::from(whole),
            Number::Float(float) => self.float.add(float.into()),
            Number::Double(double) => self.float.add(double),
            Number::Varint(varint) => self.varint += varint,
            Number::Decimal(next) => {
                let so_far = self.decimal.take().unwrap_or_else(zero);
                let sum = match aggregate {
                    // The average moves towards each value, rounded every time.
                    Aggregate::Average => next
                        .minus(&so_far)
                        .map(|step| step.divided(self.count + 1))
                        .and_then(|step| so_far.plus(&step)),
                    _ => so_far.plus(&next),
                };
                self.decimal = Some(sum.ok_or_else(too_many_digits)?);
            }
        }
        Ok(())
    }

    /// The result: the sum or average of no values is 0.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        reason = "a sum beyond its type wraps around, as the type's own addition does"
    )]
    pub(crate) fn finish(
        &self,
        aggregate: Aggregate,
        ty: &CqlType,
    ) -> Result<Option<Vec<u8>>, PlanError> {
        let parts = match aggregate {
            Aggregate::First | Aggregate::Min | Aggregate::Max => return Ok(self.value.clone()),
            Aggregate::Count => return Ok(Some(self.count.to_be_bytes().to_vec())),
            Aggregate::Sum => 1,
            Aggregate::Average => self.count.max(1),
        };
        let number = match ty {
            CqlType::Float | CqlType::Double => Number::Double(self.float.total() / parts as f64),
            CqlType::Varint => Number::Varint(&self.varint / parts),
            CqlType::Decimal => Number::Decimal(self.decimal.clone().unwrap_or_else(zero)),
            _ => Number::Whole((self.whole / i128::from(parts)) as i64),
        };
        number.encode(ty).map(Some)
    }
}

fn zero() -> Decimal {
    Decimal {
        scale: 0,
        unscaled: BigInt::ZERO,
    }
}
