//! `decimal`: i32 scale and an unscaled integer, worth unscaled × 10^-scale.
//!
//! For order and keys a decimal is taken apart into a sign, base-100 digits without leading or trailing zeros,
//! and an exponent: value = ± 0.d0d1d2… × 100^exponent. Equal values, as 1.0 and 1.00, have equal parts.
//! Unscaled integers of up to 15 bytes are taken apart without allocating.

use std::cmp::Ordering;
use std::fmt;
use std::mem;
use std::str::FromStr;

use num_bigint::{BigInt, BigUint, Sign};

use crate::error::ValueError;
use crate::varint;

/// The most digits that numbers to calculate with may have, and their results. The time of a division grows with the
/// square of the digits, and a short constant can ask for gigabytes of zeros.
pub const DIGITS_MAX: u32 = 20_000;
/// The bits needed for the maximum number of digits: 3.32193 bits each.
const BITS_MAX: u64 = DIGITS_MAX as u64 * 332_193 / 100_000;

/// Whether an integer of so many bytes has no more than [`DIGITS_MAX`] digits, give or take one.
#[must_use]
pub const fn can_calculate(serialized_len: usize) -> bool {
    serialized_len as u64 <= BITS_MAX / 8 + 1
}

/// The product; `None` above [`DIGITS_MAX`] digits.
#[must_use]
pub fn product(a: &BigInt, b: &BigInt) -> Option<BigInt> {
    (a.bits() + b.bits() <= BITS_MAX + 1).then(|| a * b)
}

/// A `decimal` to calculate with.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decimal {
    /// Digits after the point, if positive.
    pub scale: i32,
    /// The digits as an integer, before the scale is applied.
    pub unscaled: BigInt,
}

impl Decimal {
    /// Reads the serialized form; `None` if it has no digits.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (scale, unscaled) = split(bytes)?;
        let unscaled = BigInt::from_signed_bytes_be(unscaled);
        Some(Self { scale, unscaled })
    }

    /// The serialized form.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        write(self.scale, &self.unscaled, &mut out);
        out
    }

    /// The sum, with the larger scale; `None` above [`DIGITS_MAX`] digits.
    #[must_use]
    pub fn plus(&self, other: &Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        let unscaled = self.digits_at(scale)? + other.digits_at(scale)?;
        Some(Self { scale, unscaled })
    }

    /// The difference, as [`Decimal::plus`].
    #[must_use]
    pub fn minus(&self, other: &Self) -> Option<Self> {
        let negative = Self {
            scale: other.scale,
            unscaled: -&other.unscaled,
        };
        self.plus(&negative)
    }

    /// The product; `None` above [`DIGITS_MAX`] digits, or if its exponent is out of range.
    #[must_use]
    pub fn times(&self, other: &Self) -> Option<Self> {
        Some(Self {
            scale: self.scale.checked_add(other.scale)?,
            unscaled: product(&self.unscaled, &other.unscaled)?,
        })
    }

    /// How many digits there are; one of zero.
    #[must_use]
    pub fn digits(&self) -> u32 {
        let bits = self.unscaled.bits().max(1);
        // 2^(bits - 1) has so many digits, and the number at most one more.
        let Ok(least) = u32::try_from((bits - 1) * 301_029_995 / 1_000_000_000 + 1) else {
            unreachable!("no value is long enough for {bits} bits");
        };
        least + u32::from(*self.unscaled.magnitude() >= BigUint::from(10_u8).pow(least))
    }

    /// The quotient with 32 digits or more, but no more than 1,000 behind the point, without zeros at its end;
    /// `None` if the division takes more than [`DIGITS_MAX`] digits.
    ///
    /// # Panics
    /// `other` is zero.
    #[must_use]
    pub fn over(&self, other: &Self) -> Option<Self> {
        const DIGITS_MIN: i64 = 32;
        const SCALE_MAX: i64 = 1_000;
        let size = |number: &Self| i64::from(number.digits()) - i64::from(number.scale);
        let zeros_before = (size(other) - size(self)).max(0);
        let scale = (DIGITS_MIN + zeros_before)
            .max(self.scale.into())
            .max(other.scale.into())
            .min(SCALE_MAX);
        // self / other = (self * 10^more) / other * 10^-scale
        let more = scale + i64::from(other.scale) - i64::from(self.scale);
        let zeros = u32::try_from(more.unsigned_abs()).ok()?;
        let unscaled = match more {
            0.. => quotient(
                &with_zeros(&self.unscaled, zeros)?,
                &other.unscaled,
                Rounding::Up,
            ),
            _ => quotient(
                &self.unscaled,
                &with_zeros(&other.unscaled, zeros)?,
                Rounding::Up,
            ),
        };
        let scale = i32::try_from(scale).ok()?;
        Some(Self { scale, unscaled }.stripped())
    }

    /// The remainder of an integer division; `None` as [`Decimal::plus`].
    ///
    /// # Panics
    /// `other` is zero.
    #[must_use]
    pub fn modulo(&self, other: &Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        let (dividend, divisor) = (self.digits_at(scale)?, other.digits_at(scale)?);
        // As in Java, each zero at the end of the whole quotient takes one of the places that the divisor has brought.
        let (whole, brought) = (
            (&dividend / &divisor).to_string(),
            scale.abs_diff(self.scale),
        );
        let zeros = match whole.trim_end_matches('0') {
            "" => brought,
            digits => brought.min(crate::length::length_u32(whole.len() - digits.len())),
        };
        let rest = dividend % divisor;
        // Zero may have any number of places.
        let unscaled = if rest == BigInt::ZERO {
            rest
        } else {
            rest / BigInt::from(10).pow(zeros)
        };
        Some(Self {
            scale: scale.checked_sub_unsigned(zeros)?,
            unscaled,
        })
    }

    /// With at most so many digits; what lies halfway goes to the even neighbour.
    #[must_use]
    pub fn shortened(&self, digits: u32) -> Self {
        match self.digits().saturating_sub(digits) {
            0 => self.clone(),
            dropped => Self {
                scale: self.scale - dropped.cast_signed(),
                unscaled: quotient(
                    &self.unscaled,
                    &BigInt::from(10).pow(dropped),
                    Rounding::Even,
                ),
            },
        }
    }

    /// Without zeros at its end.
    fn stripped(mut self) -> Self {
        // What ends in so many zeros ends in as many binary ones.
        let Some(zeros_max) = self.unscaled.trailing_zeros() else {
            self.scale = 0;
            return self;
        };
        // Ten to the 1st, 2nd, 4th, 8th: each divides once at most, the largest first.
        let mut powers = Vec::new();
        let mut next = (1_u32, BigInt::from(10));
        while u64::from(next.0) <= zeros_max {
            let square = (next.0 * 2, &next.1 * &next.1);
            powers.push(mem::replace(&mut next, square));
        }
        for (zeros, power) in powers.iter().rev() {
            if &self.unscaled % power == BigInt::ZERO {
                self.unscaled /= power;
                self.scale -= zeros.cast_signed();
            }
        }
        self
    }

    /// A part of it with the same scale; what lies halfway goes to the even neighbour.
    ///
    /// # Panics
    /// `parts` is zero.
    #[must_use]
    pub fn divided(&self, parts: i64) -> Self {
        Self {
            scale: self.scale,
            unscaled: quotient(&self.unscaled, &BigInt::from(parts), Rounding::Even),
        }
    }

    /// Without digits after the point; what lies halfway goes away from zero.
    #[must_use]
    pub fn rounded(&self) -> Self {
        let Ok(scale @ 1..) = u32::try_from(self.scale) else {
            return self.clone();
        };
        // Anything with fewer digits than its scale is below a half.
        let unscaled = if scale > self.digits() {
            BigInt::ZERO
        } else {
            let one = BigInt::from(10).pow(scale);
            let half = &one / 2;
            match self.unscaled.sign() {
                Sign::Minus => (&self.unscaled - half) / one,
                Sign::NoSign | Sign::Plus => (&self.unscaled + half) / one,
            }
        };
        Self { scale: 0, unscaled }
    }

    /// The whole part; `None` above [`DIGITS_MAX`] digits.
    #[must_use]
    pub fn truncated(&self) -> Option<BigInt> {
        match u32::try_from(self.scale) {
            Ok(scale) if scale >= self.digits() => Some(BigInt::ZERO),
            Ok(scale) => Some(&self.unscaled / BigInt::from(10).pow(scale)),
            Err(_) => self.digits_at(0),
        }
    }

    /// The digits for a scale that is not smaller.
    fn digits_at(&self, scale: i32) -> Option<BigInt> {
        with_zeros(&self.unscaled, scale.abs_diff(self.scale))
    }
}

/// The number with zeros behind it; `None` above [`DIGITS_MAX`] digits.
fn with_zeros(number: &BigInt, zeros: u32) -> Option<BigInt> {
    match zeros {
        0 => Some(number.clone()),
        _ if *number == BigInt::ZERO => Some(BigInt::ZERO),
        1..=DIGITS_MAX => product(number, &BigInt::from(10).pow(zeros)),
        _ => None,
    }
}

/// Where a quotient goes that lies halfway between two integers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rounding {
    /// To the even one.
    Even,
    /// Away from zero.
    Up,
}

/// The nearest integer.
fn quotient(number: &BigInt, parts: &BigInt, half: Rounding) -> BigInt {
    let quotient = number / parts;
    let twice = (number % parts).magnitude() * 2_u8;
    let up = match twice.cmp(parts.magnitude()) {
        Ordering::Less => false,
        Ordering::Equal => half == Rounding::Up || quotient.bit(0),
        Ordering::Greater => true,
    };
    let same_signs = (number.sign() == Sign::Minus) == (parts.sign() == Sign::Minus);
    match (up, same_signs) {
        (false, _) => quotient,
        (true, true) => quotient + 1,
        (true, false) => quotient - 1,
    }
}

impl FromStr for Decimal {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        parse(text).map(|(scale, unscaled)| Self { scale, unscaled })
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&to_text(self.scale, &self.unscaled))
    }
}

/// Scale and unscaled bytes of a serialized decimal; `None` if there are no digits at all.
pub(crate) fn split(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (scale, unscaled) = bytes.split_first_chunk::<4>()?;
    match unscaled {
        [] => None,
        _ => Some((i32::from_be_bytes(*scale), unscaled)),
    }
}

/// The base-100 digits of a decimal that is not zero.
pub(crate) struct DecimalDigits {
    pub(crate) negative: bool,
    /// value = ± 0.d0d1d2… × 100^exponent
    pub(crate) exponent: i64,
    digits: Digits,
}

enum Digits {
    Few { digits: [u8; 20], len: usize },
    Many(Vec<u8>),
}

impl DecimalDigits {
    /// Takes a serialized decimal apart; `None` if it is zero (or malformed, which counts as zero).
    pub(crate) fn of(bytes: &[u8]) -> Option<Self> {
        let (scale, unscaled) = split(bytes)?;
        let odd = scale.rem_euclid(2) != 0;
        let half_scale = (i64::from(scale) + i64::from(odd)) / 2;
        let (negative, mut digits) = match varint::to_i128(unscaled) {
            Some(0) => return None,
            Some(small) => (
                small < 0,
                Digits::few(small.unsigned_abs() * if odd { 10 } else { 1 }),
            ),
            None => {
                let (sign, magnitude) = BigInt::from_signed_bytes_be(unscaled).into_parts();
                let magnitude = if odd { magnitude * 10_u8 } else { magnitude };
                (
                    sign == Sign::Minus,
                    Digits::Many(magnitude.to_radix_be(100)),
                )
            }
        };
        let exponent = digits.as_slice().len() as i64 - half_scale;
        digits.strip_trailing_zeros();
        Some(Self {
            negative,
            exponent,
            digits,
        })
    }

    /// The digits 0 to 99, largest first; neither the first nor the last is 0.
    pub(crate) fn digits(&self) -> &[u8] {
        self.digits.as_slice()
    }
}

impl Digits {
    fn few(mut magnitude: u128) -> Self {
        let mut digits = [0; 20];
        let mut len = 0;
        for digit in digits.iter_mut().rev() {
            if magnitude == 0 {
                break;
            }
            let low = (magnitude % 100) as u8;
            *digit = low;
            magnitude /= 100;
            len += 1;
        }
        digits.rotate_left(20 - len);
        Self::Few { digits, len }
    }

    fn as_slice(&self) -> &[u8] {
        match self {
            Self::Few { digits, len } => digits.get(..*len).unwrap_or(digits),
            Self::Many(digits) => digits,
        }
    }

    fn strip_trailing_zeros(&mut self) {
        let zeros = self
            .as_slice()
            .iter()
            .rev()
            .take_while(|digit| **digit == 0)
            .count();
        match self {
            Self::Few { len, .. } => *len -= zeros,
            Self::Many(digits) => digits.truncate(digits.len() - zeros),
        }
    }
}

/// The order of two serialized decimals that are not empty.
pub(crate) fn compare(a: &[u8], b: &[u8]) -> Ordering {
    let (Some((scale_a, unscaled_a)), Some((scale_b, unscaled_b))) = (split(a), split(b)) else {
        return a.len().cmp(&b.len()); // not valid; any order does
    };
    if scale_a == scale_b {
        return varint::compare(unscaled_a, unscaled_b);
    }
    if let Some(order) = by_sign_or_size(scale_a, unscaled_a, scale_b, unscaled_b) {
        return order;
    }
    if varint::to_i128(unscaled_a).is_none() || varint::to_i128(unscaled_b).is_none() {
        return compare_multiplied(scale_a, unscaled_a, scale_b, unscaled_b);
    }
    match (DecimalDigits::of(a), DecimalDigits::of(b)) {
        (None, None) => Ordering::Equal,
        (Some(a), None) => negative_first(a.negative),
        (None, Some(b)) => negative_first(b.negative).reverse(),
        (Some(a), Some(b)) => {
            let sizes = a
                .exponent
                .cmp(&b.exponent)
                .then_with(|| a.digits().cmp(b.digits()));
            if a.negative { sizes.reverse() } else { sizes }
        }
    }
}

/// The order of decimals of about the same size, of which one is large: brings both to the larger scale.
/// Costs a multiplication of that size; taking them apart would cost its square.
fn compare_multiplied(scale_a: i32, a: &[u8], scale_b: i32, b: &[u8]) -> Ordering {
    let (a, b) = (
        BigInt::from_signed_bytes_be(a),
        BigInt::from_signed_bytes_be(b),
    );
    let power = |zeros: u32| BigInt::from(10).pow(zeros);
    if scale_a < scale_b {
        (a * power(scale_b.abs_diff(scale_a))).cmp(&b)
    } else {
        a.cmp(&(b * power(scale_a.abs_diff(scale_b))))
    }
}

const fn negative_first(negative: bool) -> Ordering {
    if negative {
        Ordering::Less
    } else {
        Ordering::Greater
    }
}

/// The order, if signs or rough sizes decide; else the scales differ by no more than there are digits.
fn by_sign_or_size(scale_a: i32, a: &[u8], scale_b: i32, b: &[u8]) -> Option<Ordering> {
    let (a, b) = (varint::digits(a), varint::digits(b));
    if a.negative != b.negative {
        return Some(negative_first(a.negative));
    }
    // Without its sign, -256 has the same byte as zero.
    match (!a.negative && a.bytes == [0], !b.negative && b.bytes == [0]) {
        (false, false) => {}
        // None is negative, else the signs would differ.
        (a_is_zero, b_is_zero) => return Some(b_is_zero.cmp(&a_is_zero)),
    }
    // 256^(n-1) <= |x| + 1 <= 256^n, and 2.40 < log10(256) < 2.41: bounds of the decimal exponent, in hundredths.
    let bounds = |len: usize, scale: i32| {
        let (len, scale) = (len as i128, i128::from(scale) * 100);
        ((len - 1) * 240 - 100 - scale, len * 241 + 100 - scale)
    };
    let (low_a, high_a) = bounds(a.bytes.len(), scale_a);
    let (low_b, high_b) = bounds(b.bytes.len(), scale_b);
    let sizes = if high_a < low_b {
        Ordering::Less
    } else if high_b < low_a {
        Ordering::Greater
    } else {
        return None;
    };
    Some(if a.negative { sizes.reverse() } else { sizes })
}

/// Serialized form from scale and unscaled value.
pub(crate) fn write(scale: i32, unscaled: &BigInt, out: &mut Vec<u8>) {
    out.extend_from_slice(&scale.to_be_bytes());
    out.extend_from_slice(&unscaled.to_signed_bytes_be());
}

/// The decimal of given parts, with the fewest digits that its scale allows; `None` if no decimal is worth this.
pub(crate) fn from_parts(negative: bool, exponent: i64, digits: &[u8]) -> Option<(i32, BigInt)> {
    let mut magnitude = BigUint::from_radix_be(digits, 100)?;
    let mut scale = (digits.len() as i64)
        .checked_sub(exponent)?
        .checked_mul(2)?;
    if digits.last().is_some_and(|last| last % 10 == 0) {
        magnitude /= 10_u8;
        scale -= 1;
    }
    let zeros = i64::from(i32::MIN) - scale;
    if zeros > 0 {
        // Only a key of nearly this many bytes can ask for so many zeros.
        let zeros = u32::try_from(zeros).ok().filter(|zeros| *zeros < 1 << 18)?;
        magnitude *= BigUint::from(10_u8).pow(zeros);
        scale = i64::from(i32::MIN);
    }
    let sign = if negative { Sign::Minus } else { Sign::Plus };
    Some((
        i32::try_from(scale).ok()?,
        BigInt::from_biguint(sign, magnitude),
    ))
}

/// Reads `12`, `-1.50`, `.5`, `1E-40`.
pub(crate) fn parse(text: &str) -> Result<(i32, BigInt), ValueError> {
    let error = |what: &'static str| ValueError::text("decimal", text, what);
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (text, None),
    };
    let exponent: i64 = match exponent {
        None => 0,
        Some(digits) => digits
            .parse()
            .map_err(|_| error("expected an exponent after E"))?,
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(error("expected digits after the point"));
    }
    let unscaled = parse_integer(&digits, "expected a decimal number").map_err(error)?;
    let scale = (fraction.len() as i64).checked_sub(exponent);
    let scale = scale.and_then(|scale| i32::try_from(scale).ok());
    Ok((
        scale.ok_or_else(|| error("the exponent is out of range"))?,
        unscaled,
    ))
}

/// Reads an integer with an optional sign; `expected` is the error for other text.
pub(crate) fn parse_integer(text: &str, expected: &'static str) -> Result<BigInt, &'static str> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.len() > DIGITS_MAX as usize {
        return Err(
            "a literal may have at most 20,000 digits; use a bind marker for a longer value",
        );
    }
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let number = is_number.then(|| text.strip_prefix('+').unwrap_or(text));
    number
        .and_then(|number| BigInt::parse_bytes(number.as_bytes(), 10))
        .ok_or(expected)
}

/// `-1.50`, or `-1.50E+42` where the scale asks for zeros behind the digits or for many before them.
/// Parses back to the same scale and digits.
pub(crate) fn to_text(scale: i32, unscaled: &BigInt) -> String {
    const SMALLEST_PLAIN: i64 = -6;
    let digits = unscaled.magnitude().to_string();
    let sign = if unscaled.sign() == Sign::Minus {
        "-"
    } else {
        ""
    };
    let exponent = digits.len() as i64 - 1 - i64::from(scale);
    match usize::try_from(scale) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(scale) if scale < digits.len() => {
            let (whole, fraction) = digits.split_at(digits.len() - scale);
            format!("{sign}{whole}.{fraction}")
        }
        Ok(scale) if exponent >= SMALLEST_PLAIN => format!("{sign}0.{digits:0>scale$}"),
        _ => {
            let (first, others) = digits.split_at(1);
            let point = if others.is_empty() { "" } else { "." };
            format!("{sign}{first}{point}{others}E{exponent:+}")
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    fn serialized(text: &str) -> Vec<u8> {
        let (scale, unscaled) = parse(text).unwrap();
        let mut out = Vec::new();
        write(scale, &unscaled, &mut out);
        out
    }

    #[rstest]
    #[case("0", 0, 0)]
    #[case("-1E-40", 40, -1)]
    #[case("1.50", 2, 150)]
    #[case("+1.5e1", 0, 15)]
    #[case(".5", 1, 5)]
    #[case("5.", 0, 5)]
    #[case("1E2147483648", i32::MIN, 1)]
    fn text_to_parts(#[case] text: &str, #[case] scale: i32, #[case] unscaled: i64) {
        assert_eq!(parse(text), Ok((scale, BigInt::from(unscaled))));
        let written = to_text(scale, &BigInt::from(unscaled));
        assert_eq!(parse(&written), Ok((scale, BigInt::from(unscaled))));
    }

    #[rstest]
    #[case("")]
    #[case(".")]
    #[case("1E")]
    #[case("1.-5")]
    #[case("--1")]
    #[case("1_0")]
    #[case("NaN")]
    #[case("1E2147483649")]
    #[case("1E99999999999999999999")]
    fn other_text_is_refused(#[case] text: &str) {
        assert!(parse(text).is_err());
    }

    #[test]
    fn sizes_decide_without_writing_out_zeros() {
        let order = [
            "-1E2000000000",
            "-2",
            "-1E-2000000000",
            "0",
            "1E-2000000000",
            "1E-1",
            "0.11",
            "99",
            "100",
            "1E2000000000",
        ];
        for (at, a) in order.iter().enumerate() {
            for (bt, b) in order.iter().enumerate() {
                assert_eq!(
                    compare(&serialized(a), &serialized(b)),
                    at.cmp(&bt),
                    "{a} {b}"
                );
            }
        }
        assert_eq!(
            compare(&serialized("1.0"), &serialized("1.00")),
            Ordering::Equal
        );
        assert_eq!(
            compare(&serialized("0.0"), &serialized("0")),
            Ordering::Equal
        );
    }

    fn decimal(text: &str) -> Decimal {
        text.parse().unwrap()
    }

    #[rstest]
    #[case("1E+19000", "1", Some("1E+19000"))]
    #[case("1E+9000", "1E-9000", Some("1E+18000"))]
    #[case("1", "3E+900", Some("3.3333333333333333333333333333333E-901"))]
    #[case("1", "3E+2000", Some("0"))]
    #[case("1E+50000", "1", None)]
    #[case("1", "1E-90000", None)]
    #[case("1E+2147483647", "1E-2147483647", None)]
    #[case("1E-2147483647", "1E+2147483647", None)]
    fn quotients_are_bounded(#[case] a: &str, #[case] b: &str, #[case] quotient: Option<&str>) {
        let result = decimal(a).over(&decimal(b));
        assert_eq!(result.map(|result| result.to_string()).as_deref(), quotient);
    }

    #[test]
    fn results_have_a_limited_number_of_digits() {
        let [one, far, near] = ["1", "1E+20001", "1E+19999"].map(decimal);
        for calculate in [Decimal::plus, Decimal::minus, Decimal::modulo] {
            assert_eq!(calculate(&one, &far), None);
            assert_eq!(calculate(&far, &one), None);
            assert!(calculate(&near, &one).is_some());
        }
        assert_eq!(far.truncated(), None);
        let half = Decimal {
            scale: 0,
            unscaled: BigInt::from(10).pow(DIGITS_MAX / 2 - 1),
        };
        let whole = half.times(&half).unwrap();
        assert_eq!(whole.digits(), DIGITS_MAX - 1);
        assert_eq!(whole.times(&half), None);
        assert!(parse(&"9".repeat(DIGITS_MAX as usize)).is_ok());
        let error = parse(&"9".repeat(DIGITS_MAX as usize + 1)).unwrap_err();
        assert!(
            error.to_string().contains("at most 20,000 digits"),
            "{error}"
        );
    }

    #[test]
    fn short_numbers_of_different_scales_are_ordered_by_their_values() {
        let bytes = |scale: i32, unscaled: i32| {
            let unscaled = BigInt::from(unscaled);
            Decimal { scale, unscaled }.to_bytes()
        };
        for a in -300..300 {
            for b in [
                -65_536, -2_561, -2_560, -2_559, -257, -256, -1, 0, 256, 2_560,
            ] {
                let expected = (a * 10_i32).cmp(&b);
                assert_eq!(compare(&bytes(1, a), &bytes(2, b)), expected, "{a} {b}");
                assert_eq!(compare(&bytes(2, b), &bytes(1, a)), expected.reverse());
            }
        }
    }

    proptest! {
        #[test]
        fn digits_are_counted_and_zeros_stripped(
            unscaled in prop::collection::vec(any::<u8>(), 1..24), zeros in 0..300_u32,
        ) {
            let unscaled = BigInt::from_signed_bytes_be(&unscaled) * BigInt::from(10).pow(zeros);
            let number = Decimal { scale: 7, unscaled };
            let text = number.unscaled.magnitude().to_string();
            prop_assert_eq!(number.digits() as usize, text.len());
            let stripped = number.clone().stripped();
            let digits = stripped.unscaled.magnitude().to_string();
            prop_assert_eq!(&digits, if text == "0" { "0" } else { text.trim_end_matches('0') });
            prop_assert_eq!(compare(&number.to_bytes(), &stripped.to_bytes()), Ordering::Equal);
        }

        #[test]
        fn compare_agrees_with_arithmetic(
            a in prop::collection::vec(any::<u8>(), 1..24), scale_a in -30..30_i32,
            b in prop::collection::vec(any::<u8>(), 1..24), scale_b in -30..30_i32,
        ) {
            let bytes = |scale: i32, unscaled: &[u8]| [&scale.to_be_bytes()[..], unscaled].concat();
            let whole = |scale: i32, unscaled: &[u8]| {
                BigInt::from_signed_bytes_be(unscaled) * BigInt::from(10).pow((30 - scale).unsigned_abs())
            };
            let (left, right) = (bytes(scale_a, &a), bytes(scale_b, &b));
            let expected = whole(scale_a, &a).cmp(&whole(scale_b, &b));
            prop_assert_eq!(compare(&left, &right), expected);
        }

        #[test]
        fn parts_and_back(unscaled in prop::collection::vec(any::<u8>(), 1..24), scale: i32) {
            let bytes = [&scale.to_be_bytes()[..], &unscaled].concat();
            if let Some(parts) = DecimalDigits::of(&bytes) {
                let (scale, unscaled) = from_parts(parts.negative, parts.exponent, parts.digits()).unwrap();
                let mut again = Vec::new();
                write(scale, &unscaled, &mut again);
                prop_assert_eq!(compare(&bytes, &again), Ordering::Equal);
            }
        }
    }
}
