//! The boxed numbers and `Boolean`, and the parsing of numbers.

use std::str::FromStr;

use cql_types::Decimal;
use num_bigint::{BigInt, Sign};

use crate::error::{Failure, NUMBER_FORMAT, Outcome, require};
use crate::library::characters::digit;
use crate::library::row::{WholeText, sections};
use crate::library::strings::equals_ignoring_case;
use crate::runtime::big;
use crate::runtime::equality::{compare, hash};
use crate::runtime::heap::Heap;
use crate::runtime::object::Object;
use crate::runtime::text::{text_of, to_utf8, utf16};
use crate::types::{Class, Primitive};
use crate::value::{Rounding, Value};

pub(super) fn malformed(text: &[u16]) -> Failure {
    Failure::new(
        NUMBER_FORMAT,
        format!("For input string: \"{}\"", to_utf8(text)),
    )
}

pub(super) fn parse_big(heap: &Heap, text: &[u16], radix: i32) -> Outcome<BigInt> {
    big::charge_product(heap, text.len() / 12 + 1, text.len() / 12 + 16)?;
    let (sign, digits) = match text {
        [0x2d, digits @ ..] => (Sign::Minus, digits),
        [0x2b, digits @ ..] | digits => (Sign::Plus, digits),
    };
    let digits: Option<Vec<u8>> = digits.iter().map(|unit| digit(*unit, radix)).collect();
    digits
        .filter(|it| !it.is_empty())
        .and_then(|it| BigInt::from_radix_be(sign, &it, radix as u32))
        .ok_or_else(|| malformed(text))
}

fn parse_integer<T: TryFrom<BigInt>>(heap: &Heap, text: Value, radix: Option<i32>) -> Outcome<T> {
    require(!text.is_null(), NUMBER_FORMAT, "Cannot parse null string")?;
    let text = heap.text(text)?;
    let number = parse_big(heap, text, radix.unwrap_or(10))
        .and_then(|it| it.try_into().map_err(|_| malformed(text)));
    // Java has other words for a small type, another radix and an empty text.
    let is_exact = size_of::<T>() >= 4 && radix.is_none() && !text.is_empty();
    number.map_err(|it| {
        if is_exact {
            it.with_exact_message()
        } else {
            it
        }
    })
}

fn parse_float<T: FromStr + Copy + Into<f64>>(heap: &Heap, source: &[u16]) -> Outcome<T> {
    let text = to_utf8(source);
    let text = text.trim_matches(|char| char <= ' ');
    let number = match text.trim_start_matches(['+', '-']).as_bytes() {
        b"NaN" | b"Infinity" => text,
        [b'0', b'x' | b'X', ..] if text.contains(['p', 'P']) => {
            return Err(Failure::unsupported("hexadecimal floating-point text"));
        }
        [b'0'..=b'9' | b'.', ..] => text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text),
        _ => "",
    };
    let parsed: T = number.parse().map_err(|_| malformed(source))?;
    // More digits than a word holds can take a path whose time is quadratic in the exponent.
    if number.len() > 19 {
        let exponent = (parsed.into().abs().to_bits() >> 52).abs_diff(1_023) as usize;
        heap.charge(16 + exponent * exponent / 512)?;
    }
    Ok(parsed)
}

fn parse_boolean(heap: &Heap, text: Value) -> Outcome<bool> {
    Ok(!text.is_null() && equals_ignoring_case(heap, heap.text(text)?, &utf16("true"))?)
}

pub(super) fn in_radix(heap: &Heap, number: &BigInt, radix: i32) -> Outcome<String> {
    big::charge_digits(heap, number)?;
    Ok(number.to_str_radix(if (2..=36).contains(&radix) {
        radix as u32
    } else {
        10
    }))
}

/// `intValue()` and its kin.
fn number_value(heap: &Heap, number: Value, to: Primitive) -> Outcome<Value> {
    let low_bits = |number: &BigInt| {
        let bits = number.iter_u64_digits().next().unwrap_or(0) as i64;
        Value::from_integer(bits.wrapping_mul(big::signum(number).into()), to)
    };
    let (digits, scale) = match heap.get(number) {
        Some(Object::BigInteger(it)) if to.is_integral() => return Ok(low_bits(it)),
        Some(Object::BigDecimal(it)) if to.is_integral() => {
            return Ok(low_bits(
                &big::rescale(heap, it, 0, Rounding::Down)?.unscaled,
            ));
        }
        Some(Object::BigInteger(digits)) => (digits, 0),
        Some(Object::BigDecimal(Decimal { unscaled, scale })) => (unscaled, i64::from(*scale)),
        _ => return number.convert(to),
    };
    big::charge_digits(heap, digits)?;
    let text = utf16(&format!("{digits}e{}", -scale));
    if to == Primitive::Float {
        parse_float(heap, &text).map(Value::Float)
    } else {
        parse_float(heap, &text).map(Value::Double)
    }
}

/// The bits of an int or a long, without the extension of the sign.
fn unsigned(number: Value) -> Outcome<u64> {
    Ok(if let Value::Int(it) = number {
        (it as u32).into()
    } else {
        number.integer()? as u64
    })
}

fn holds(number: Value, test: fn(f64) -> bool) -> Outcome<bool> {
    Ok(matches!(number.convert(Primitive::Double)?, Value::Double(it) if test(it)))
}

sections! {
    Boolean "boolean", Character "char", Byte "byte", Short "short", Integer "int", Long "long", Float "float", Double "double" {
        "new This($)" => |h, _: Class, it: Value| it;
        "static This valueOf($)" => |h, it: Value| it;
        "static String toString($)" => |h, it: Value| text_of(h, it);
        "static int compare($, $)" => |h, a: Value, b: Value| compare(h, a, b);
        "static int hashCode($)" => |h, it: Value| hash(h, it);
    }
    Number {
        "byte byteValue()" => |h, it: Value| number_value(h, it, Primitive::Byte);
        "short shortValue()" => |h, it: Value| number_value(h, it, Primitive::Short);
        "int intValue()" => |h, it: Value| number_value(h, it, Primitive::Int);
        "long longValue()" => |h, it: Value| number_value(h, it, Primitive::Long);
        "float floatValue()" => |h, it: Value| number_value(h, it, Primitive::Float);
        "double doubleValue()" => |h, it: Value| number_value(h, it, Primitive::Double);
    }
    Boolean {
        "static This TRUE" => |h| true;
        "static This FALSE" => |h| false;
        "boolean booleanValue()" => |h, it: bool| it;
        "static boolean parseBoolean(String)" | "static This valueOf(String)" => |h, it: Value| parse_boolean(h, it);
    }
    Byte {
        "static byte MIN_VALUE" => |h| i8::MIN;
        "static byte MAX_VALUE" => |h| i8::MAX;
        "static byte parseByte(String)" | "static This valueOf(String)" => |h, it: Value| parse_integer::<i8>(h, it, None);
        "static int toUnsignedInt(byte)" => |h, it: Value| i32::from(it.integer()? as u8);
    }
    Short {
        "static short MIN_VALUE" => |h| i16::MIN;
        "static short MAX_VALUE" => |h| i16::MAX;
        "static short parseShort(String)" | "static This valueOf(String)" => |h, it: Value| parse_integer::<i16>(h, it, None);
        "static int toUnsignedInt(short)" => |h, it: Value| i32::from(it.integer()? as u16);
    }
    Integer "int", Long "long" {
        "static String toString($, int)" => |h, it: Value, radix: i32| in_radix(h, &it.integer()?.into(), radix);
        "static String toBinaryString($)" => |h, it: Value| format!("{:b}", unsigned(it)?);
        "static String toOctalString($)" => |h, it: Value| format!("{:o}", unsigned(it)?);
        "static String toHexString($)" => |h, it: Value| format!("{:x}", unsigned(it)?);
        "static String toUnsignedString($)" => |h, it: Value| unsigned(it)?.to_string();
        "static int compareUnsigned($, $)" => |h, a: Value, b: Value| unsigned(a)?.cmp(&unsigned(b)?) as i32;
        "static int bitCount($)" => |h, it: Value| unsigned(it)?.count_ones();
        "static int signum($)" => |h, it: Value| it.integer()?.signum() as i32;
    }
    Integer {
        "static int MIN_VALUE" => |h| i32::MIN;
        "static int MAX_VALUE" => |h| i32::MAX;
        "static int BYTES" => |h| size_of::<i32>();
        "new This(String)" => |h, _: Class, it: Value| parse_integer::<i32>(h, it, None);
        "static int parseInt(String)" | "static int parseInt(String, int)" | "static This valueOf(String)" | "static This valueOf(String, int)"
            => |h, it: Value, radix: Option<i32>| parse_integer::<i32>(h, it, radix);
        "static long toUnsignedLong(int)" => |h, it: Value| unsigned(it)? as i64;
        "static int numberOfLeadingZeros(int)" => |h, it: i32| it.leading_zeros();
        "static int numberOfTrailingZeros(int)" => |h, it: i32| it.trailing_zeros();
        "static int reverseBytes(int)" => |h, it: i32| it.swap_bytes();
        "static int rotateLeft(int, int)" => |h, it: i32, by: i32| it.rotate_left(by as u32);
        "static int rotateRight(int, int)" => |h, it: i32, by: i32| it.rotate_right(by as u32);
    }
    Long {
        "static long MIN_VALUE" => |h| i64::MIN;
        "static long MAX_VALUE" => |h| i64::MAX;
        "static int BYTES" => |h| size_of::<i64>();
        "new This(String)" => |h, _: Class, it: Value| parse_integer::<i64>(h, it, None);
        "static long parseLong(String)" | "static long parseLong(String, int)" | "static This valueOf(String)" | "static This valueOf(String, int)"
            => |h, it: Value, radix: Option<i32>| parse_integer::<i64>(h, it, radix);
        "static int numberOfLeadingZeros(long)" => |h, it: i64| it.leading_zeros();
        "static int numberOfTrailingZeros(long)" => |h, it: i64| it.trailing_zeros();
        "static long reverseBytes(long)" => |h, it: i64| it.swap_bytes();
        "static long rotateLeft(long, int)" => |h, it: i64, by: i32| it.rotate_left(by as u32);
        "static long rotateRight(long, int)" => |h, it: i64, by: i32| it.rotate_right(by as u32);
    }
    Float "float", Double "double" {
        "static boolean isNaN($)" | "boolean isNaN()" => |h, it: Value| holds(it, f64::is_nan);
        "static boolean isInfinite($)" | "boolean isInfinite()" => |h, it: Value| holds(it, f64::is_infinite);
        "static boolean isFinite($)" => |h, it: Value| holds(it, f64::is_finite);
    }
    Float {
        "static float MIN_VALUE" => |h| f32::from_bits(1);
        "static float MAX_VALUE" => |h| f32::MAX;
        "static float NaN" => |h| f32::NAN;
        "static float NEGATIVE_INFINITY" => |h| f32::NEG_INFINITY;
        "static float POSITIVE_INFINITY" => |h| f32::INFINITY;
        "new This(double)" => |h, _: Class, it: f64| it as f32;
        "new This(String)" => |h, _: Class, it: WholeText| parse_float::<f32>(h, it);
        "static float parseFloat(String)" | "static This valueOf(String)" => |h, it: WholeText| parse_float::<f32>(h, it);
        "static int floatToIntBits(float)" => |h, it: Value| it.bits()? as i32;
        "static float intBitsToFloat(int)" => |h, it: i32| f32::from_bits(it as u32);
    }
    Double {
        "static double MIN_VALUE" => |h| f64::from_bits(1);
        "static double MAX_VALUE" => |h| f64::MAX;
        "static double NaN" => |h| f64::NAN;
        "static double NEGATIVE_INFINITY" => |h| f64::NEG_INFINITY;
        "static double POSITIVE_INFINITY" => |h| f64::INFINITY;
        "new This(String)" => |h, _: Class, it: WholeText| parse_float::<f64>(h, it);
        "static double parseDouble(String)" | "static This valueOf(String)" => |h, it: WholeText| parse_float::<f64>(h, it);
        "static long doubleToLongBits(double)" => |h, it: Value| it.bits();
        "static double longBitsToDouble(long)" => |h, it: i64| f64::from_bits(it as u64);
    }
}
