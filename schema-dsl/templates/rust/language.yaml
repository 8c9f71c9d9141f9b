# Rust, with the crates scylla and uuid.
naming: {type: pascal, field: snake, parameter: snake, function: snake, constant: upper_snake, value: pascal}

reserved:
  all: [abstract, as, async, await, become, box, break, const, continue, crate, do, dyn, else, enum, extern, "false", final,
    fn, for, gen, if, impl, in, let, loop, macro, match, mod, move, mut, override, priv, pub, ref, return, self, Self,
    static, struct, super, trait, "true", try, type, typeof, unsafe, unsized, use, virtual, where, yield]
  type: [Changes, Entries, Err, Error, None, Ok, Option, Outcome, Queries, Result, Some, String, Vec]
  function: [new]

escape: '\u{{}}'
# Rustdoc would run a block of code as a test.
comment: [["```", "\\`\\`\\`"], ["~~~", "\\~\\~\\~"], ["\t", " "], ["   ", " &nbsp; "]]

# `borrowed` is how a function takes a value, and `ordered` says whether the type has `Ord`.
types:
  default:
    borrowed: "{{ code }}"
    ordered: "{{ arguments | rejectattr('ordered') | list | length == 0 }}"
  ascii: &text {code: String, borrowed: "&'a str"}
  text: *text
  bigint: {code: i64}
  int: {code: i32}
  smallint: {code: i16}
  tinyint: {code: i8}
  counter: {code: "value::Counter"}
  varint: {code: "value::CqlVarint", borrowed: &reference "&'a {{ code }}", ordered: "false"}
  decimal: {code: "value::CqlDecimal", borrowed: *reference, ordered: "false"}
  double: {code: f64, ordered: "false"}
  float: {code: f32, ordered: "false"}
  blob: {code: Vec<u8>, borrowed: "&'a [u8]"}
  boolean: {code: bool}
  uuid: {code: "::uuid::Uuid"}
  timeuuid: {code: "value::CqlTimeuuid"}
  inet: {code: "::std::net::IpAddr"}
  date: {code: "value::CqlDate", ordered: "false"}
  time: {code: "value::CqlTime", ordered: "false"}
  timestamp: {code: "value::CqlTimestamp"}
  duration: {code: "value::CqlDuration", ordered: "false"}
  list: &list {code: "Vec<{{ arguments[0].code }}>", borrowed: "&'a [{{ arguments[0].code }}]"}
  vector: *list
  set:
    code: "{{ '::std::collections::BTreeSet' if arguments[0].ordered else 'Vec' }}<{{ arguments[0].code }}>"
    borrowed: "&'a {{ code if arguments[0].ordered else '[' ~ arguments[0].code ~ ']' }}"
  map:
    code: "{{ '::std::collections::BTreeMap' if arguments[0].ordered else 'Entries' }}<{{ arguments[0].code }}, {{ arguments[1].code }}>"
    borrowed: *reference
  tuple:
    code: "({{ arguments | map(attribute='code') | join(', ') }}{{ ',' if arguments | length == 1 else '' }})"
    borrowed: *reference
    unsupported: "{{ 'Rust compares and prints tuples of at most 12 elements' if arguments | length > 12 else '' }}"
  named_tuple:
    code: "{{ name }}"
    borrowed: *reference
    unsupported: "{{ 'the driver has tuples of at most 16 elements' if arguments | length > 16 else '' }}"
  enum: {code: "{{ name }}"}
  user_type: &record {code: "{{ name }}", borrowed: *reference}
  row: *record
