//! Exponents and logarithms of numbers of any size, to as many digits as they have and at least 32.
//!
//! Everything is counted in units of 10^-`digits`; some digits more than are wanted, so that the errors of all steps
//! lie behind the last one that is kept.

use cql_types::Decimal;
use num_bigint::{BigInt, Sign};

/// The fewest digits of a result.
const DIGITS_MIN: u32 = 32;

/// The most: each costs a term of a series.
const DIGITS_MAX: u32 = 200;

/// Calculated besides those that are kept.
const GUARD: u32 = 25;

/// The largest exponent of ten that a result may have.
const EXPONENT_MAX: i64 = 1_000_000_000;

/// e to the power of a number; `None` if the result is out of range.
pub(super) fn exp(number: &Decimal) -> Option<Decimal> {
    if number.unscaled == BigInt::ZERO {
        return Some(one());
    }
    let kept = kept(number);
    let fixed = Fixed::new(kept);
    let size = exponent(number);
    // e^(10^10) has more than a thousand million digits.
    let argument = match size {
        10.. => return None,
        _ => fixed.read(number)?,
    };
    let ln_10 = fixed.ln_10();
    let mut tens = &argument / &ln_10;
    if argument.sign() == Sign::Minus {
        tens -= 1;
    }
    let rest = argument - &tens * ln_10;
    let tens = i64::try_from(tens)
        .ok()
        .filter(|tens| tens.abs() < EXPONENT_MAX)?;
    fixed.write(fixed.exp(&rest), tens, kept)
}

/// The natural logarithm; `None` of zero and below.
pub(super) fn ln(number: &Decimal) -> Option<Decimal> {
    let kept = kept(number);
    let fixed = Fixed::new(kept);
    fixed.write(fixed.ln(number)?, 0, kept)
}

/// The logarithm to the base of ten; `None` of zero and below.
pub(super) fn log10(number: &Decimal) -> Option<Decimal> {
    let kept = kept(number);
    let fixed = Fixed::new(kept);
    let quotient = fixed.ln(number)? * &fixed.one / fixed.ln_10();
    fixed.write(quotient, 0, kept)
}

fn one() -> Decimal {
    Decimal {
        scale: 0,
        unscaled: 1.into(),
    }
}

fn kept(number: &Decimal) -> u32 {
    number.digits().clamp(DIGITS_MIN, DIGITS_MAX)
}

/// Of the first digit.
fn exponent(number: &Decimal) -> i64 {
    i64::from(number.digits()) - 1 - i64::from(number.scale)
}

/// Numbers as so many units of a small fraction.
struct Fixed {
    digits: i32,
    one: BigInt,
}

impl Fixed {
    fn new(kept: u32) -> Self {
        // The result of a logarithm close to 1 begins late: twice the digits are enough.
        let digits = 2 * kept + GUARD;
        Self {
            digits: digits.cast_signed(),
            one: BigInt::from(10).pow(digits),
        }
    }

    /// A number that is not too large; what is below the smallest unit counts as zero.
    fn read(&self, number: &Decimal) -> Option<BigInt> {
        let moved = Decimal {
            scale: number.scale.checked_sub(self.digits)?,
            unscaled: number.unscaled.clone(),
        };
        moved.truncated()
    }

    fn write(&self, value: BigInt, tens: i64, kept: u32) -> Option<Decimal> {
        let scale = if value == BigInt::ZERO {
            0
        } else {
            i32::try_from(i64::from(self.digits) - tens).ok()?
        };
        let exact = Decimal {
            scale,
            unscaled: value,
        };
        Some(exact.shortened(kept))
    }

    /// e to the power of a number from 0 to 3.
    fn exp(&self, power: &BigInt) -> BigInt {
        const HALVINGS: u32 = 8;
        let small = power >> HALVINGS;
        let (mut term, mut sum) = (self.one.clone(), self.one.clone());
        for count in 1_u32.. {
            term = term * &small / &self.one / count;
            if term == BigInt::ZERO {
                break;
            }
            sum += &term;
        }
        for _ in 0..HALVINGS {
            sum = &sum * &sum / &self.one;
        }
        sum
    }

    /// The logarithm of (1 + x) / (1 - x).
    fn ln_ratio(&self, x: &BigInt) -> BigInt {
        let square = x * x / &self.one;
        let (mut power, mut sum) = (x.clone(), BigInt::ZERO);
        for odd in (1_u32..).step_by(2) {
            if power == BigInt::ZERO {
                break;
            }
            sum += &power / odd;
            power = power * &square / &self.one;
        }
        sum * 2
    }

    /// Three times the logarithm of 2, and that of 5/4.
    fn ln_10(&self) -> BigInt {
        self.ln_ratio(&(&self.one / 3)) * 3 + self.ln_ratio(&(&self.one / 9))
    }

    fn ln(&self, number: &Decimal) -> Option<BigInt> {
        if number.unscaled.sign() != Sign::Plus {
            return None;
        }
        let tens = exponent(number);
        let mut first = &number.unscaled * &self.one / BigInt::from(10).pow(number.digits() - 1);
        // From 1 to 10 down to at most 5/4 by halves, for the series.
        let mut halvings = 0;
        while &first * 4 > &self.one * 5 {
            first /= 2;
            halvings += 1;
        }
        let ratio = (&first - &self.one) * &self.one / (&first + &self.one);
        let ln_2 = self.ln_ratio(&(&self.one / 3));
        Some(self.ln_10() * tens + ln_2 * halvings + self.ln_ratio(&ratio))
    }
}
