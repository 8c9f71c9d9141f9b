//! Compiles and calls functions that are given as text.

use std::sync::Arc;

use cql_java::{Budget, CompileError, Failure, Program, Signature, compile};
use cql_types::{CqlType, UdtType, parse_type, to_literal};

pub(crate) const NOW_MILLIS: i64 = 1_700_000_000_123;

/// The type that `tests/oracle/java/arguments.py` creates.
fn user_type(name: &str) -> Option<Arc<UdtType>> {
    let types = "int bigint double text boolean tinyint smallint float blob varint decimal uuid timestamp date inet \
        list<int> set<int> map<text,int> vector<int,2> tuple<int,text> point";
    let types = match name {
        "wide" => types,
        "point" => "int text",
        _ => return None,
    };
    let fields = types
        .split(' ')
        .enumerate()
        .map(|(index, text)| (format!("f{index}").into(), ty(text).freeze()));
    Some(Arc::new(UdtType {
        keyspace: "k".into(),
        name: name.into(),
        fields: fields.collect(),
        added: 0,
    }))
}

pub(crate) fn ty(text: &str) -> CqlType {
    parse_type(text, &user_type).unwrap()
}

pub(crate) fn function(
    parameters: &[(&str, &str)],
    returns: &str,
    called_on_null_input: bool,
    body: &str,
) -> Result<Program, CompileError> {
    let parameters = &Vec::from_iter(parameters.iter().map(|(name, text)| (*name, ty(text))));
    compile(
        &Signature {
            parameters,
            returns: &ty(returns),
            called_on_null_input,
            user_types: &user_type,
        },
        body,
    )
}

pub(crate) fn call(
    program: &Program,
    arguments: &[Option<&[u8]>],
) -> Result<Option<Vec<u8>>, Failure> {
    let (mut out, mut budget) = (vec![7], Budget::default());
    let result = program.call(arguments, NOW_MILLIS, &mut out, &mut budget);
    assert!(budget.steps <= cql_java::STEPS_MAX);
    assert_eq!(out.remove(0), 7);
    assert!(result == Ok(true) || out.is_empty());
    Ok(result?.then_some(out))
}

/// The result of a body without parameters as a literal, or its error.
pub(crate) fn evaluate(returns: &str, body: &str) -> String {
    match function(&[], returns, true, body).map(|program| call(&program, &[])) {
        Ok(Ok(Some(bytes))) => to_literal(&ty(returns), &bytes),
        Ok(Ok(None)) => "null".to_owned(),
        Ok(Err(failure)) => failure.to_string(),
        Err(error) => error.to_string(),
    }
}
