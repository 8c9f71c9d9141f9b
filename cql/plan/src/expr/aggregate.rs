//! Aggregates: `count`, `min`, `max`, `sum` and `avg` over all rows of all pages, or over the elements of a collection.

use std::cmp::Ordering;

use bytes::Buf as _;
use cql_types::{CqlType, Decimal, compare, length_u32, length_usize};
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

    /// Whether the states of two runs of values can be merged into exactly the state of all.
    ///
    /// Floats and the average of decimals round at each step, and a sum of decimals can have too many digits on its way.
    pub(crate) fn can_merge(self, ty: &CqlType) -> bool {
        let depends_on_order = matches!(ty, CqlType::Float | CqlType::Double | CqlType::Decimal);
        match self {
            Self::First | Self::Count | Self::Min | Self::Max => true,
            Self::Sum | Self::Average => is_number(ty) && !depends_on_order,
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
    /// Whether all numbers count [`FloatSum::SCALE`] times, because the sum for an average has overflowed.
    is_scaled: bool,
}

impl FloatSum {
    /// It is 2⁻¹⁰⁴. A power of two changes no digit, and with this one no number of rows can overflow the sum.
    const SCALE: f64 = f64::EPSILON * f64::EPSILON;

    fn add(&mut self, number: f64) {
        self.plain += number;
        let corrected = number - self.excess;
        let sum = self.sum + corrected;
        self.excess = (sum - self.sum) - corrected;
        self.sum = sum;
    }

    /// As [`FloatSum::add`], but it does not overflow, because the average of finite numbers is finite.
    fn add_to_average(&mut self, number: f64) {
        if self.is_scaled {
            self.add(number * Self::SCALE);
            return;
        }
        let before = *self;
        self.add(number);
        if !self.excess.is_finite() && before.excess.is_finite() && number.is_finite() {
            *self = Self {
                sum: before.sum * Self::SCALE,
                excess: before.excess * Self::SCALE,
                plain: before.plain * Self::SCALE,
                is_scaled: true,
            };
            self.add(number * Self::SCALE);
        }
    }

    fn divided(self, parts: f64) -> f64 {
        let quotient = self.total() / parts;
        if self.is_scaled && quotient.is_finite() {
            // Rounding may have passed the largest number.
            (quotient / Self::SCALE).clamp(f64::MIN, f64::MAX)
        } else {
            quotient
        }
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

    /// Bytes of the parts of variable length that [`Accumulator::encode`] writes.
    pub(crate) fn partial_bytes(&self) -> usize {
        self.retained_bytes() + length_usize(self.varint.bits().div_ceil(8))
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
            Number::Double(double) if aggregate == Aggregate::Average => {
                self.float.add_to_average(double);
            }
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

    /// Takes in the state of other values, of an aggregate that [can be merged](Aggregate::can_merge). Of equal values the
    /// earlier one stays, because they can differ in their bytes. Returns whether it has taken the other one's value.
    pub(crate) fn merge(
        &mut self,
        aggregate: Aggregate,
        ty: &CqlType,
        other: Self,
        is_earlier: bool,
    ) -> bool {
        let wins_by = |wanted: Ordering| match (&other.value, &self.value) {
            (Some(new), Some(old)) => match compare(ty, new, old) {
                Ordering::Equal => is_earlier,
                order @ (Ordering::Less | Ordering::Greater) => order == wanted,
            },
            (new, _) => new.is_some(),
        };
        let wins = match aggregate {
            Aggregate::First => other.count > 0 && (is_earlier || self.count == 0),
            Aggregate::Min => wins_by(Ordering::Less),
            Aggregate::Max => wins_by(Ordering::Greater),
            Aggregate::Count | Aggregate::Sum | Aggregate::Average => false,
        };
        if wins {
            self.value = other.value;
        }
        self.count = self.count.saturating_add(other.count);
        self.whole = self.whole.wrapping_add(other.whole);
        self.varint += other.varint;
        wins
    }

    /// Appends what [`Accumulator::merge`] needs, for another shard or node.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.count.to_le_bytes());
        out.extend(self.whole.to_le_bytes());
        out.push(u8::from(self.value.is_some()));
        let varint = self.varint.to_signed_bytes_le();
        for bytes in [varint.as_slice(), self.value.as_deref().unwrap_or_default()] {
            out.extend(length_u32(bytes.len()).to_le_bytes());
            out.extend_from_slice(bytes);
        }
    }

    /// Takes one state from the front of `input`.
    pub(crate) fn decode(input: &mut &[u8]) -> Option<Self> {
        let count = input.try_get_i64_le().ok().filter(|count| *count >= 0)?;
        let whole = input.try_get_i128_le().ok()?;
        let has_value = input.try_get_u8().ok()? != 0;
        let varint = BigInt::from_signed_bytes_le(take_sized(input)?);
        let value = take_sized(input)?;
        Some(Self {
            count,
            value: has_value.then(|| value.to_vec()),
            whole,
            varint,
            ..Self::default()
        })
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
            CqlType::Float | CqlType::Double => Number::Double(self.float.divided(parts as f64)),
            CqlType::Varint => Number::Varint(&self.varint / parts),
            CqlType::Decimal => Number::Decimal(self.decimal.clone().unwrap_or_else(zero)),
            _ => Number::Whole((self.whole / i128::from(parts)) as i64),
        };
        number.encode(ty).map(Some)
    }
}

fn take_sized<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = length_usize(input.try_get_u32_le().ok()?.into());
    let all: &'a [u8] = input;
    let (bytes, rest) = all.split_at_checked(length)?;
    *input = rest;
    Some(bytes)
}

fn zero() -> Decimal {
    Decimal {
        scale: 0,
        unscaled: BigInt::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ALL: [Aggregate; 6] = [
        Aggregate::First,
        Aggregate::Count,
        Aggregate::Min,
        Aggregate::Max,
        Aggregate::Sum,
        Aggregate::Average,
    ];

    fn state_of(aggregate: Aggregate, ty: &CqlType, values: &[Option<Vec<u8>>]) -> Accumulator {
        let mut state = Accumulator::default();
        for value in values {
            if state.is_open(aggregate) {
                state.add(aggregate, ty, value.as_deref()).unwrap();
            }
        }
        state
    }

    /// Sums of the `int` overflow, and equal `varint` differ in their padding.
    fn value_of(ty: &CqlType, number: i8, is_padded: bool) -> Vec<u8> {
        match ty {
            CqlType::Int => (i32::from(number) * (i32::MAX / 3)).to_be_bytes().to_vec(),
            _ if is_padded => i16::from(number).to_be_bytes().to_vec(),
            _ => number.to_be_bytes().to_vec(),
        }
    }

    #[test]
    fn only_a_sum_of_doubles_overflows() {
        let check = |aggregate: Aggregate, numbers: &[f64], expected: f64| {
            let values = Vec::from_iter(numbers.iter().map(|one| Some(one.to_be_bytes().to_vec())));
            let state = state_of(aggregate, &CqlType::Double, &values);
            let found = state.finish(aggregate, &CqlType::Double).unwrap().unwrap();
            assert_eq!(found, expected.to_be_bytes(), "{numbers:?}");
        };
        check(Aggregate::Average, &[1e308, 1e308], 1e308);
        check(Aggregate::Average, &[f64::MIN; 2], f64::MIN);
        check(
            Aggregate::Average,
            &[1e308, 1e308, -1e308, -1e308, 1.0],
            0.2,
        );
        check(
            Aggregate::Average,
            &[1e308, 1e308, f64::NEG_INFINITY],
            f64::NEG_INFINITY,
        );
        check(Aggregate::Average, &[f64::INFINITY, 1.0], f64::INFINITY);
        check(Aggregate::Average, &[5e-324, 5e-324], 5e-324);
        check(Aggregate::Sum, &[1e308, 1e308], f64::INFINITY);
        // The manual lists this as a difference from Cassandra.
        check(Aggregate::Sum, &[0.1, 1.1, 9.99], 11.190_000_000_000_001);
    }

    proptest! {
        #[test]
        fn merged_states_give_the_result_of_all_values(
            numbers in prop::collection::vec(prop::option::of((-2..3_i8, any::<bool>())), 0..12),
            cut in 0..12_usize,
        ) {
            for ty in [CqlType::Int, CqlType::Varint] {
                let values = numbers.iter().map(|one| one.map(|(n, pad)| value_of(&ty, n, pad)));
                let values = Vec::from_iter(values);
                let (early, late) = values.split_at(cut.min(values.len()));
                for aggregate in ALL {
                    let expected = state_of(aggregate, &ty, &values).finish(aggregate, &ty).unwrap();
                    for (own, other, is_earlier) in [(early, late, false), (late, early, true)] {
                        let mut bytes = Vec::new();
                        state_of(aggregate, &ty, other).encode(&mut bytes);
                        assert_eq!(Accumulator::decode(&mut &bytes[..bytes.len() - 1]), None);
                        let other = Accumulator::decode(&mut bytes.as_slice()).unwrap();
                        let mut merged = state_of(aggregate, &ty, own);
                        merged.merge(aggregate, &ty, other, is_earlier);
                        assert_eq!(merged.finish(aggregate, &ty).unwrap(), expected);
                    }
                }
            }
        }
    }
}
