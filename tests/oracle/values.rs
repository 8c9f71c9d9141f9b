//! Types, and their values as constants and as JSON. Each type has few, so that keys and elements meet again.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::{Bound, CqlType, UdtType, normalize, parse_type};
use messina_tests::literal::Literals;
use node_env::{Rng as _, SeededRng};

/// Each scalar with its values, `|` between them.
const SCALARS: [(&str, &str); 19] = [
    ("int", "0|1|2|-1|7|2147483647|-2147483648"),
    (
        "bigint",
        "0|1|-3|4294967296|9223372036854775807|-9223372036854775808",
    ),
    ("smallint", "0|1|-2|300|32767|-32768"),
    ("tinyint", "0|1|-2|5|127|-128"),
    ("varint", "0|1|-1|128|-129|123456789012345678901234567890"),
    ("decimal", "0|1.5|-2.25|100|0.001|12345.678"),
    ("float", "0.0|1.5|-0.0|-2.25|0.1|3.0E38|NaN|Infinity"),
    ("double", "0.0|1.5|-0.0|-2.25|0.1|1.0E300|NaN|-Infinity"),
    ("text", r#"'a'|'b'|'ab'|''|'Zé€😀'|'say "\n"'"#),
    ("ascii", "'a'|'b'|'B c'|''|'12'"),
    ("blob", "0x00|0xff|0x0001|0x|0x00000007"),
    ("boolean", "true|false"),
    (
        "date",
        "'2020-02-29'|'2020-03-01'|'1970-01-01'|'1969-12-31'|'2999-12-31'",
    ),
    (
        "time",
        "'08:12:54'|'08:12:54.123456789'|'00:00:00'|'23:59:59.999'",
    ),
    (
        "timestamp",
        "'2020-02-29 12:00:00Z'|'2020-02-29T14:30:01.250+0200'|1600000000123|'1970-01-01 00:00Z'|-86400000001",
    ),
    (
        "inet",
        "'10.0.0.1'|'192.168.1.200'|'::1'|'2001:db8::8:800:200c:417a'",
    ),
    (
        "uuid",
        "123e4567-e89b-42d3-a456-426614174000|f23e4567-e89b-42d3-0456-426614174000|50554d6e-29bb-11e5-b345-feff819cdc9f",
    ),
    (
        "timeuuid",
        "50554d6e-29bb-11e5-b345-feff819cdc9f|50554d6e-29bb-11e5-8045-0eff819cdc9f|00000000-29bc-11e5-b345-feff819cdc9f",
    ),
    ("duration", "1h|2d|1mo|-30m|1y2mo3d4h5ms"),
];
const NUMBERS: usize = 8;

/// Generates random types and values.
#[derive(Clone)]
pub(crate) struct Generator {
    rng: SeededRng,
    /// The user types so far, each behind those that it uses.
    pub(crate) user_types: Vec<Arc<UdtType>>,
}

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: SeededRng::new(seed),
            user_types: Vec::new(),
        }
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.rng.index(end)
    }

    pub(crate) fn one_in(&mut self, odds: usize) -> bool {
        self.below(odds) == 0
    }

    pub(crate) fn pick<'i, T>(&mut self, items: &'i [T]) -> &'i T {
        &items[self.below(items.len())]
    }

    /// One of several, which have `|` between them.
    pub(crate) fn word<'w>(&mut self, words: &'w str) -> &'w str {
        self.pick::<&str>(&Vec::from_iter(words.split('|')))
    }

    /// From `least` to `most` of something, with commas.
    pub(crate) fn list(
        &mut self,
        least: usize,
        most: usize,
        mut item: impl FnMut(&mut Self) -> String,
    ) -> String {
        commas((0..least + self.below(most - least + 1)).map(|_| item(self)))
    }

    pub(crate) fn scalar(&mut self) -> CqlType {
        parse_type(self.pick(&SCALARS).0, &|_| None).unwrap()
    }

    pub(crate) fn number(&mut self) -> CqlType {
        parse_type(self.pick(&SCALARS[..NUMBERS]).0, &|_| None).unwrap()
    }

    /// One that has an order, as keys need it.
    pub(crate) fn key_type(&mut self, depth: u8) -> CqlType {
        loop {
            let ty = self.ty(depth);
            if !ty.any(&|part| *part == CqlType::Duration) {
                return ty.freeze();
            }
        }
    }

    pub(crate) fn ty(&mut self, depth: u8) -> CqlType {
        if depth == 0 || self.below(5) < 3 {
            return self.scalar();
        }
        let (frozen, key, element) = (
            self.one_in(3),
            Arc::new(self.key_type(depth - 1)),
            Arc::new(self.ty(depth - 1).freeze()),
        );
        match self.below(9) {
            0 | 1 => CqlType::List { element, frozen },
            2 | 3 => CqlType::Set {
                element: key,
                frozen,
            },
            4 | 5 => CqlType::Map {
                key,
                value: element,
                frozen,
            },
            6 => CqlType::Tuple([key.freeze(), element.freeze()].into()),
            7 => CqlType::Vector {
                element: if frozen {
                    Arc::new(CqlType::Float)
                } else {
                    element
                },
                dimensions: 2,
            },
            _ => {
                let def = Arc::new(UdtType {
                    keyspace: "".into(),
                    name: format!("u{}", self.user_types.len()).into(),
                    fields: vec![("x".into(), key.freeze()), ("y".into(), element.freeze())],
                    added: 0,
                });
                self.user_types.push(Arc::clone(&def));
                CqlType::Udt { def, frozen }
            }
        }
    }

    pub(crate) fn constant(&mut self, ty: &CqlType) -> String {
        self.value(ty, false)
    }

    pub(crate) fn json(&mut self, ty: &CqlType) -> String {
        self.value(ty, true)
    }

    fn value(&mut self, ty: &CqlType, is_json: bool) -> String {
        let field = |generator: &mut Self, ty| {
            if generator.one_in(6) {
                "null".to_owned()
            } else {
                generator.value(ty, is_json)
            }
        };
        let name = |name: &str| {
            if is_json && !name.starts_with('"') {
                format!("{name:?}")
            } else {
                name.to_owned()
            }
        };
        let (brackets, parts) = match ty {
            CqlType::List { element, .. } => (
                "[]",
                self.list(0, 3, |generator| generator.value(element, is_json)),
            ),
            CqlType::Vector { element, .. } => (
                "[]",
                self.list(2, 2, |generator| generator.value(element, is_json)),
            ),
            CqlType::Set { element, .. } => (
                if is_json { "[]" } else { "{}" },
                self.list(0, 3, |generator| generator.value(element, is_json)),
            ),
            CqlType::Tuple(types) => (
                if is_json { "[]" } else { "()" },
                commas(types.iter().map(|ty| field(self, ty))),
            ),
            CqlType::Map { key, value, .. } => {
                let mut keys = BTreeSet::new();
                // Of two entries with one key, Cassandra keeps either, by chance; and it breaks down at a nested empty map.
                let entries = (0..=self.below(3)).filter_map(|_| {
                    let is_new = keys.insert(serialized(key, &self.clone().constant(key)));
                    let entry = format!(
                        "{}: {}",
                        name(&self.value(key, is_json)),
                        self.value(value, is_json)
                    );
                    is_new.then_some(entry)
                });
                ("{}", commas(entries))
            }
            CqlType::Udt { def, .. } => (
                "{}",
                commas(
                    def.fields
                        .iter()
                        .map(|(key, ty)| format!("{}: {}", name(key), field(self, ty))),
                ),
            ),
            _ => {
                let text = self.word(
                    SCALARS
                        .iter()
                        .find(|(name, _)| *name == scalar_name(ty))
                        .unwrap()
                        .1,
                );
                let is_bare = text.parse().is_ok_and(f64::is_finite) || *ty == CqlType::Boolean;
                return if is_json && !is_bare {
                    format!("{:?}", text.trim_matches('\''))
                } else {
                    text.to_owned()
                };
            }
        };
        let (open, close) = brackets.split_at(1);
        format!("{open}{parts}{close}")
    }
}

pub(crate) fn is_number(ty: &CqlType) -> bool {
    SCALARS[..NUMBERS]
        .iter()
        .any(|(name, _)| *name == scalar_name(ty))
}

/// A counter has the values of a bigint.
fn scalar_name(ty: &CqlType) -> &str {
    if *ty == CqlType::Counter {
        "bigint"
    } else {
        ty.kind_name()
    }
}

pub(crate) fn commas(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}

/// With its sets in order: Cassandra keeps one inside a bound tuple as it came, and then misses it as a key.
pub(crate) fn serialized(ty: &CqlType, constant: &str) -> Option<Vec<u8>> {
    let Ok(Bound::Value(bytes)) = Literals::new(constant).bound(ty) else {
        return None;
    };
    Some(normalize(ty, &bytes).unwrap().into_owned())
}
