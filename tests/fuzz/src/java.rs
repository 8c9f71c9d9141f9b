//! The body of a function, which is compiled, called, and run as an aggregate.

use cql_java::{Budget, STEPS_MAX, Signature, State, compile};
use cql_types::{CqlType, parse_type, validate};

const RETURNS: [&str; 5] = [
    "text",
    "int",
    "double",
    "list<int>",
    "map<text, frozen<set<decimal>>>",
];
const INTS: &[u8] = b"\0\0\0\x02\0\0\0\x04\0\0\0\x01\0\0\0\x04\0\0\0\x02";
const PARAMETERS: &[(&str, &str, &[u8])] = &[
    ("z1", "boolean", &[1]),
    ("b1", "tinyint", &[0x80]),
    ("i1", "int", &[0, 0, 0, 1]),
    ("l1", "bigint", &[0x80; 8]),
    ("f1", "float", &[0x40; 4]),
    ("d1", "double", &[0x7f; 8]),
    ("s1", "text", "a,é😀".as_bytes()),
    ("x1", "blob", INTS),
    ("n1", "varint", INTS),
    ("c1", "decimal", INTS),
    ("li1", "list<int>", INTS),
    ("se1", "set<int>", INTS),
    (
        "m1",
        "map<text, int>",
        b"\0\0\0\x01\0\0\0\x01a\0\0\0\x04\0\0\0\x01",
    ),
    (
        "t1",
        "tuple<int, bigint, set<text>>",
        b"\0\0\0\x04\0\0\0\x01",
    ),
];

fn ty(text: &str) -> CqlType {
    parse_type(text, &|_| None).expect("the types are valid")
}

/// The first byte chooses the null mode and the return type, which is also that of the parameter `state`.
pub(crate) fn body(bytes: &[u8]) {
    let Some((&choice, body)) = bytes.split_first() else {
        return;
    };
    let returns = ty(RETURNS.get(usize::from(choice / 2)).unwrap_or(&"text"));
    let zero = vec![0; returns.fixed_len().unwrap_or(4)];
    let mut parameters = vec![("state", returns.clone())];
    parameters.extend(PARAMETERS.iter().map(|(name, text, _)| (*name, ty(text))));
    let signature = Signature {
        parameters: &parameters,
        returns: &returns,
        called_on_null_input: choice % 2 == 1,
        user_types: &|_| None,
    };
    let Ok(program) = compile(&signature, &String::from_utf8_lossy(body)) else {
        return;
    };
    let row = Vec::from_iter(PARAMETERS.iter().map(|(_, _, value)| Some(*value)));
    for arguments in [
        [&[Some(&*zero)], &*row].concat(),
        vec![None; parameters.len()],
    ] {
        let (mut out, mut budget) = (Vec::new(), Budget::default());
        if program.call(&arguments, 0, &mut out, &mut budget) == Ok(true) {
            assert_eq!(validate(&returns, &out), Ok(()));
        }
        assert!(budget.steps <= STEPS_MAX);
    }
    let (mut state, mut out) = (
        State::new(&returns, Some(&zero)).expect("zeros are a value"),
        Vec::new(),
    );
    // So many rows allocate enough for a garbage collection.
    if (0..12).all(|_| {
        program
            .accumulate(&mut state, &row, 0, &mut Budget::default())
            .is_ok()
    }) && state.serialize(&mut out, &mut 0) == Ok(true)
    {
        assert_eq!(validate(&returns, &out), Ok(()));
    }
}
