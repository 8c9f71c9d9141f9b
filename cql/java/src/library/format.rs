//! `String.format`, with the point and the commas of English.

use cql_types::Decimal;
use num_bigint::{BigInt, Sign};

use crate::error::{Failure, Outcome};
use crate::library::row::{Constant, sections};
use crate::library::strings::{units, with_case};
use crate::runtime::big;
use crate::runtime::float_text::float_text;
use crate::runtime::heap::Heap;
use crate::runtime::iteration::elements;
use crate::runtime::object::Object;
use crate::runtime::text::{push, text_of, to_utf8, utf16};
use crate::value::{Rounding, Value};

/// `%[index$][flags][width][.precision]conversion`.
struct Specifier {
    index: Option<usize>,
    flags: String,
    width: usize,
    precision: Option<usize>,
    conversion: char,
}

/// A number has at most six digits, and no zero before them.
fn number(rest: &mut &[u16]) -> Option<usize> {
    let len = match rest {
        [0x30, ..] => 1,
        _ => rest
            .iter()
            .take(6)
            .take_while(|it| matches!(it, 0x30..0x3a))
            .count(),
    };
    to_utf8(rest.split_off(..len)?).parse().ok()
}

fn eat(rest: &mut &[u16], symbols: &str) -> Option<char> {
    let first = char::from_u32((*rest.first()?).into()).filter(|it| symbols.contains(*it))?;
    rest.split_off_first().map(|_| first)
}

impl Specifier {
    /// Reads what follows a percent sign. `None` means that it is invalid or unsupported.
    fn read(rest: &mut &[u16]) -> Option<Self> {
        let mut ahead = *rest;
        let index = number(&mut ahead).filter(|it| *it > 0 && eat(&mut ahead, "$").is_some());
        if index.is_some() {
            *rest = ahead;
        }
        let flags = String::from_iter(std::iter::from_fn(|| eat(rest, "-+ 0,(")).take(6));
        let width = number(rest).unwrap_or(0);
        let precision = match eat(rest, ".") {
            Some(_) => Some(number(rest)?),
            None => None,
        };
        let conversion = eat(rest, "sSbBcdxXofeE%n")?;
        let (allowed, takes_precision) = match conversion {
            's' | 'S' | 'b' | 'B' => ("-", true),
            'c' => ("-", false),
            'd' => ("-+ 0,(", false),
            'x' | 'X' | 'o' => ("-0", false),
            'f' => ("-+ 0,(", true),
            'e' | 'E' => ("-+ 0(", true),
            _ if width > 0 || index.is_some() => return None,
            _ => ("", false),
        };
        let count = |symbols: &str| flags.chars().filter(|it| symbols.contains(*it)).count();
        let is_valid = count(allowed) == flags.len()
            && ["+ ", ",", "("].into_iter().all(|it| count(it) <= 1)
            && count("-0") <= usize::from(width > 0)
            && (takes_precision || precision.is_none());
        is_valid.then_some(Self {
            index,
            flags,
            width,
            precision,
            conversion,
        })
    }

    /// Adds the sign, the commas and the zeros to digits.
    fn signed(&self, is_negative: bool, digits: &str) -> String {
        let has = |flag| self.flags.contains(flag);
        let (before, after) = if is_negative {
            if has('(') { ("(", ")") } else { ("-", "") }
        } else if has('+') {
            ("+", "")
        } else if has(' ') {
            (" ", "")
        } else {
            ("", "")
        };
        let is_finite = digits != "Infinity";
        let (whole, mut text) = (digits.find('.').unwrap_or(digits.len()), String::new());
        for (index, digit) in digits.chars().enumerate() {
            if has(',')
                && is_finite
                && (1..whole).contains(&index)
                && (whole - index).is_multiple_of(3)
            {
                text.push(',');
            }
            text.push(digit);
        }
        let zeros = if has('0') && is_finite {
            self.width
                .saturating_sub(before.len() + text.len() + after.len())
        } else {
            0
        };
        format!("{before}{}{text}{after}", "0".repeat(zeros))
    }

    fn integer(&self, heap: &Heap, value: Value) -> Outcome<Option<String>> {
        let bits = match (value, heap.get(value)) {
            (Value::Byte(_), _) => 8,
            (Value::Short(_), _) => 16,
            (Value::Int(_), _) => 32,
            (Value::Long(_), _) => 64,
            (_, Some(Object::BigInteger(it))) => {
                big::charge_digits(heap, it)?;
                let radix = match self.conversion {
                    'd' => 10,
                    'o' => 8,
                    _ => 16,
                };
                return Ok(Some(self.signed(
                    it.sign() == Sign::Minus,
                    &it.magnitude().to_str_radix(radix),
                )));
            }
            _ => return Ok(None),
        };
        let number = value.integer()?;
        let unsigned = number as u64 & (u64::MAX >> (64 - bits));
        Ok(Some(match self.conversion {
            'd' => self.signed(number < 0, &number.unsigned_abs().to_string()),
            'o' => self.signed(false, &format!("{unsigned:o}")),
            _ => self.signed(false, &format!("{unsigned:x}")),
        }))
    }

    /// Java rounds the digits of `toString` half up, and not the binary value.
    fn real(&self, heap: &Heap, value: Value) -> Outcome<Option<String>> {
        let (is_negative, number) = match (value, heap.get(value)) {
            (Value::Double(it), _) => return self.double(heap, it),
            (Value::Float(it), _) => return self.double(heap, it.into()),
            (_, Some(Object::BigDecimal(it))) if self.conversion == 'f' => {
                (it.unscaled.sign() == Sign::Minus, it)
            }
            _ => return Ok(None),
        };
        Ok(Some(self.signed(is_negative, &self.fixed(heap, number)?)))
    }

    fn double(&self, heap: &Heap, number: f64) -> Outcome<Option<String>> {
        if !number.is_finite() {
            return Ok(Some(if number.is_nan() {
                "NaN".to_owned()
            } else {
                self.signed(number < 0.0, "Infinity")
            }));
        }
        heap.charge(
            80 + if number == 0.0 {
                0
            } else {
                (number.abs().to_bits() >> 52).abs_diff(1_023) as usize / 2
            },
        )?;
        let text = float_text(number.abs(), false);
        let (digits, exponent) = text.split_once('E').unwrap_or((&text, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let unscaled: BigInt = format!("{whole}{fraction}").parse().unwrap_or_default();
        let mut decimal = Decimal {
            unscaled,
            scale: fraction.len() as i32 - exponent.parse().unwrap_or(0),
        };
        let mut suffix = String::new();
        if self.conversion != 'f' {
            let mut exponent = if number == 0.0 {
                0
            } else {
                big::precision(heap, &decimal)? as i32 - 1 - decimal.scale
            };
            decimal.scale += exponent;
            if self.fixed(heap, &decimal)?.starts_with("10") {
                (exponent, decimal.scale) = (exponent + 1, decimal.scale + 1);
            }
            suffix = format!("e{exponent:+03}");
        }
        Ok(Some(self.signed(
            number.is_sign_negative(),
            &(self.fixed(heap, &decimal)? + &suffix),
        )))
    }

    /// The digits without a sign.
    fn fixed(&self, heap: &Heap, number: &Decimal) -> Outcome<String> {
        let places = self.precision.unwrap_or(6);
        let rounded = big::rescale(heap, number, places as i64, Rounding::HalfUp)?.unscaled;
        big::charge_digits(heap, &rounded)?;
        let mut digits = rounded.magnitude().to_string();
        digits.insert_str(0, &"0".repeat((places + 1).saturating_sub(digits.len())));
        if places > 0 {
            digits.insert(digits.len() - places, '.');
        }
        Ok(digits)
    }

    /// The text before it is padded with spaces.
    fn convert(&self, heap: &mut Heap, value: Value) -> Outcome<Vec<u16>> {
        let cut = |mut text: Vec<u16>| {
            text.truncate(self.precision.unwrap_or(usize::MAX));
            text
        };
        let text = match (self.conversion, value) {
            ('b' | 'B', Value::Null | Value::Boolean(false)) => Some(cut(utf16("false"))),
            ('b' | 'B', _) => Some(cut(utf16("true"))),
            ('s' | 'S', _) | (_, Value::Null) => Some(cut(text_of(heap, value)?)),
            ('c', Value::Char(_) | Value::Byte(_) | Value::Short(_) | Value::Int(_)) => {
                units(value.integer()? as u32)
            }
            ('c', _) => None,
            ('f' | 'e' | 'E', _) => self.real(heap, value)?.as_deref().map(utf16),
            _ => self.integer(heap, value)?.as_deref().map(utf16),
        };
        let text = text.ok_or_else(|| {
            let class = heap.class(value).map_or("null", |it| it.name());
            Failure::refusal(format!(
                "String.format cannot convert this {class} with %{}",
                self.conversion
            ))
        })?;
        if !self.conversion.is_ascii_uppercase() {
            return Ok(text);
        }
        heap.charge(text.len() / 4)?;
        with_case(heap, &text, str::to_uppercase)
    }
}

/// Takes the text up to the next specifier, and that specifier.
fn next_piece<'t>(rest: &mut &'t [u16]) -> Outcome<(&'t [u16], Option<Specifier>)> {
    let (text, start) = rest.split_at(rest.iter().position(|it| *it == 0x25).unwrap_or(rest.len()));
    *rest = start;
    if rest.split_off_first().is_none() {
        return Ok((text, None));
    }
    let specifier = Specifier::read(rest).ok_or_else(|| {
        Failure::unsupported(format!(
            "the format specifier at {:?}",
            to_utf8(start.get(..12).unwrap_or(start))
        ))
    })?;
    Ok((text, Some(specifier)))
}

pub(super) fn check(mut template: &[u16]) -> Outcome<()> {
    while next_piece(&mut template)?.1.is_some() {}
    Ok(())
}

fn format(heap: &mut Heap, template: Value, arguments: Value) -> Outcome<Vec<u16>> {
    let template = heap.text(template)?.to_vec();
    heap.charge(template.len() / 4)?;
    let arguments = elements(heap, arguments).map_err(Failure::uncatchable)?;
    let (mut rest, mut out, mut ordinary) = (&*template, Vec::new(), arguments.iter());
    loop {
        let (text, specifier) = next_piece(&mut rest)?;
        push(heap, text, &mut out)?;
        let Some(specifier) = specifier else {
            return Ok(out);
        };
        heap.charge(30 + specifier.width / 8)?;
        let text = match (specifier.conversion, specifier.index) {
            ('%', _) => utf16("%"),
            ('n', _) => utf16("\n"),
            (_, index) => {
                let argument = index.map_or_else(|| ordinary.next(), |it| arguments.get(it - 1));
                let argument = argument.ok_or_else(|| {
                    Failure::refusal("String.format has more specifiers than arguments")
                })?;
                specifier.convert(heap, *argument)?
            }
        };
        let padding = vec![0x20; specifier.width.saturating_sub(text.len())];
        let pieces = if specifier.flags.contains('-') {
            [text, padding]
        } else {
            [padding, text]
        };
        pieces.iter().try_for_each(|it| push(heap, it, &mut out))?;
    }
}

sections! {
    String {
        "static String format(String, Object...)" => |h, template: Value, arguments: Value| format(h, template, arguments);
        "static String format(Locale, String, Object...)" => |h, _: Constant, template: Value, arguments: Value| format(h, template, arguments);
    }
}
