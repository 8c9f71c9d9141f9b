//! `StringJoiner`, `Base64` and `Random`.

use base64::Engine;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use crate::error::{Failure, ILLEGAL_ARGUMENT, Outcome, require};
use crate::library::row::{Constant, Text, WholeText, sections};
use crate::runtime::boxed::{Boxed, Joiner};
use crate::runtime::heap::Heap;
use crate::runtime::text::text_of;
use crate::types::Class;
use crate::value::Value;

// The bits of an encoder or decoder.
const URL: u8 = 1;
const MIME: u8 = 2;
const UNPADDED: u8 = 4;

const MULTIPLIER: i64 = 0x5_deec_e66d;
const STATE_MASK: i64 = (1 << 48) - 1;

fn joiner(delimiter: &[u16], prefix: &[u16], suffix: &[u16]) -> Boxed {
    Boxed::Joiner(Joiner {
        delimiter: delimiter.to_vec(),
        suffix: suffix.to_vec(),
        text: prefix.to_vec(),
        has_elements: false,
        if_empty: None,
    })
}

fn engine(kind: u8) -> &'static GeneralPurpose {
    const PADDING: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent);
    static PLAIN: GeneralPurpose = GeneralPurpose::new(&STANDARD, PADDING);
    static FOR_URLS: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, PADDING);
    if kind & URL == 0 { &PLAIN } else { &FOR_URLS }
}

fn encode(heap: &Heap, kind: u8, bytes: &[u8]) -> Outcome<String> {
    heap.check_room(bytes.len())?;
    heap.charge(4 + bytes.len() / 8)?;
    let line = if kind & MIME == 0 { usize::MAX } else { 57 };
    let mut text =
        Vec::from_iter(bytes.chunks(line).map(|it| engine(kind).encode(it))).join("\r\n");
    while kind & UNPADDED != 0 && text.ends_with('=') {
        text.pop();
    }
    Ok(text)
}

fn decode(heap: &Heap, kind: u8, mut text: Vec<u8>) -> Outcome<Vec<u8>> {
    heap.charge(4 + text.len() / 4)?;
    let len = text.len();
    if kind & MIME != 0 {
        text.retain(|it| it.is_ascii_alphanumeric() || b"+/=".contains(it));
    }
    // Padding may be missing, but not in part.
    let is_whole = text.len().is_multiple_of(4) || !text.ends_with(b"=");
    match engine(kind).decode(&text).ok().filter(|_| is_whole) {
        // Java's MIME decoder minds where the ignored characters of a short or malformed text are.
        None if kind & MIME != 0 => Err(Failure::unsupported(
            "decoding malformed Base64 with the MIME decoder",
        )),
        Some(_) if kind & MIME != 0 && text.is_empty() && len > 0 => {
            Err(Failure::unsupported("decoding a text without Base64 in it"))
        }
        Some(bytes) => Ok(bytes),
        None => Err(Failure::new(
            ILLEGAL_ARGUMENT,
            "the text is not valid Base64",
        )),
    }
}

/// The finalizer of SplitMix64.
fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

fn fresh_bits(heap: &mut Heap) -> u64 {
    let [seed, count] = &mut heap.seed;
    *count = count.wrapping_add(1);
    mix(mix(*seed).wrapping_add(*count))
}

/// The linear congruential generator that the documentation of `Random` specifies.
fn next(heap: &mut Heap, random: Value, bits: u32) -> Outcome<i32> {
    heap.charge(1)?;
    let state = heap.random_mut(random)?;
    *state = state.wrapping_mul(MULTIPLIER).wrapping_add(0xb) & STATE_MASK;
    Ok((*state >> (48 - bits)) as i32)
}

fn next_below(heap: &mut Heap, random: Value, bound: i32) -> Outcome<i32> {
    heap.random(random)?;
    require(bound > 0, ILLEGAL_ARGUMENT, "bound must be positive")?;
    loop {
        let bits = next(heap, random, 31)?;
        if bound.count_ones() == 1 {
            return Ok(((i64::from(bits) * i64::from(bound)) >> 31) as i32);
        }
        // The last, incomplete run of remainders is drawn again.
        if (bits - bits % bound).checked_add(bound - 1).is_some() {
            return Ok(bits % bound);
        }
    }
}

sections! {
    StringJoiner {
        "new This(CharSequence)" => |h, _: Class, delimiter: Text| joiner(delimiter, &[], &[]);
        "new This(CharSequence, CharSequence, CharSequence)"
            => |h, _: Class, delimiter: Text, prefix: Text, suffix: Text| joiner(delimiter, prefix, suffix);
        "This add(CharSequence)" => |h, it: Value, element: Value| {
            let element = text_of(h, element)?;
            h.allocate(2 * (h.joiner(it)?.delimiter.len() + element.len()))?;
            let joiner = h.joiner_mut(it)?;
            if std::mem::replace(&mut joiner.has_elements, true) {
                joiner.text.extend_from_slice(&joiner.delimiter);
            }
            joiner.text.extend(element);
            it
        };
        "This setEmptyValue(CharSequence)" => |h, it: Value, text: Text| {
            h.allocate(2 * text.len())?;
            let text = text.to_vec();
            h.joiner_mut(it)?.if_empty = Some(text);
            it
        };
        "int length()" => |h, it: Value| h.joiner(it)?.pieces().iter().map(|it| it.len()).sum::<usize>();
    }
    Base64 {
        "static Encoder getEncoder()" => |h| Value::Constant(Class::Encoder, 0);
        "static Encoder getUrlEncoder()" => |h| Value::Constant(Class::Encoder, URL);
        "static Encoder getMimeEncoder()" => |h| Value::Constant(Class::Encoder, MIME);
        "static Decoder getDecoder()" => |h| Value::Constant(Class::Decoder, 0);
        "static Decoder getUrlDecoder()" => |h| Value::Constant(Class::Decoder, URL);
        "static Decoder getMimeDecoder()" => |h| Value::Constant(Class::Decoder, MIME);
    }
    Encoder {
        "This withoutPadding()" => |h, (_, kind): Constant| Value::Constant(Class::Encoder, kind | UNPADDED);
        "String encodeToString(byte[])" => |h, (_, kind): Constant, bytes: Value| encode(h, kind, h.bytes(bytes)?);
        "byte[] encode(byte[])" => |h, (_, kind): Constant, bytes: Value| encode(h, kind, h.bytes(bytes)?)?.into_bytes();
    }
    Decoder {
        "byte[] decode(String)" => |h, (_, kind): Constant, text: WholeText| {
            decode(h, kind, text.iter().map(|it| u8::try_from(*it).unwrap_or(b'?')).collect())
        };
        "byte[] decode(byte[])" => |h, (_, kind): Constant, bytes: Value| decode(h, kind, h.bytes(bytes)?.to_vec());
    }
    Math {
        "static double random()" => |h| (fresh_bits(h) >> 11) as f64 / (1_u64 << 53) as f64;
    }
    Random {
        "new This()" => |h| Boxed::Random(fresh_bits(h) as i64 & STATE_MASK);
        "new This(long)" => |h, _: Class, seed: i64| Boxed::Random((seed ^ MULTIPLIER) & STATE_MASK);
        "void setSeed(long)" => |h, it: Value, seed: i64| *h.random_mut(it)? = (seed ^ MULTIPLIER) & STATE_MASK;
        "int nextInt()" => |h, it: Value| next(h, it, 32);
        "int nextInt(int)" => |h, it: Value, bound: i32| next_below(h, it, bound);
        "long nextLong()" => |h, it: Value| (i64::from(next(h, it, 32)?) << 32).wrapping_add(next(h, it, 32)?.into());
        "boolean nextBoolean()" => |h, it: Value| next(h, it, 1)? != 0;
        "float nextFloat()" => |h, it: Value| next(h, it, 24)? as f32 / (1 << 24) as f32;
        "double nextDouble()" => |h, it: Value| {
            ((i64::from(next(h, it, 26)?) << 27) + i64::from(next(h, it, 27)?)) as f64 / (1_i64 << 53) as f64
        };
        "void nextBytes(byte[])" => |h, it: Value, array: Value| {
            h.random(it)?;
            let (len, mut bytes) = (h.bytes(array)?.len(), Vec::new());
            while bytes.len() < len {
                bytes.extend(next(h, it, 32)?.to_le_bytes());
            }
            h.bytes_mut(array)?.copy_from_slice(bytes.split_at(len).0);
        };
    }
}
