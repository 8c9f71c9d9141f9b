//! Messages, and the results in which Cassandra is no oracle.

use std::collections::BTreeSet;
use std::io::Write;

use cql_java::Budget;

use crate::support::{call, evaluate, function};

/// Each entry of the file is a return type and a body, and then an indented result.
#[test]
fn results_and_messages() {
    let mut mint = goldenfile::Mint::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it"));
    let mut file = mint.new_goldenfile("bodies.txt").unwrap();
    for line in include_str!("bodies.txt")
        .lines()
        .filter(|line| !line.starts_with(' '))
    {
        let (returns, body) = line.split_once(' ').unwrap();
        writeln!(
            file,
            "{line}\n    {}",
            evaluate(returns, &body.replace('¶', "\r\n"))
        )
        .unwrap();
    }
}

#[test]
fn parameters_need_distinct_java_names() {
    let long = "b".repeat(1_001);
    let message = |a, b| {
        function(&[(a, "int"), (b, "int")], "int", true, "return 1;")
            .unwrap_err()
            .message
    };
    assert_eq!(message("a", "a"), "the variable a is already defined");
    assert!(message("a", &long).contains("longer than 1000 bytes"));
    for name in ["new", "null", "a b", "b ", "", "1"] {
        assert!(
            message("a", name).contains("is not a Java identifier"),
            "{name}"
        );
    }
}

#[test]
fn an_empty_number_is_null() {
    let strict = function(&[("a", "int")], "int", false, "return 1;").unwrap();
    assert_eq!(call(&strict, &[Some(&[])]), Ok(None));
    let boxed = function(
        &[("a", "int"), ("b", "text")],
        "text",
        true,
        "return a + b;",
    )
    .unwrap();
    assert_eq!(
        call(&boxed, &[Some(&[]), Some(&[])]),
        Ok(Some(b"null".to_vec()))
    );
}

#[test]
fn a_body_knows_whether_release_0_5_refuses_it() {
    let is_new = |body| {
        function(&[("a", "text")], "int", true, body)
            .unwrap()
            .is_new()
    };
    for body in [
        r#"return a.split("\\.").length + new Date(1).hashCode();"#,
        "throw new java.lang.IllegalStateException(a);",
        r#"return udfContext.newTupleValue("tuple<int>").setInt(0, 1).get(0, Integer.class);"#,
    ] {
        assert!(!is_new(body), "{body}");
    }
    for body in [
        r#"return a.split(".").length;"#,
        "a.split(a)[0] = a; return 1;",
        "return a.replaceAll(a, a).length();",
        "return Calendar.MONTH;",
        "Random b = null; return 1;",
        "try { return 1; } finally {}",
        "throw new RuntimeException(new RuntimeException());",
        "new RuntimeException(); return 1;",
    ] {
        assert!(is_new(body), "{body}");
    }
}

#[test]
fn a_caught_failure_changes_nothing() {
    for body in [
        "ByteBuffer b = ByteBuffer.allocate(2); \
         try { ByteBuffer.allocate(1).put(b); } catch (RuntimeException e) {} return b.remaining();",
        "List<Integer> l = new ArrayList<Integer>(Arrays.asList(1, 1)); int n = 0; \
         for (int i : l) { try { l.remove(9); } catch (RuntimeException e) { n += i; } } return n;",
        "List<Integer> l = new ArrayList<Integer>(Arrays.asList(1, 1)); int n = 0; \
         for (int i : l) { try { l.add(9, 1); } catch (RuntimeException e) { n += i; } } return n;",
    ] {
        assert_eq!(evaluate("int", body), "2", "{body}");
    }
}

#[test]
fn random_numbers_differ_between_calls_and_follow_the_seed() {
    let body = r#"return new Random().nextLong() + " " + Math.random() + " " + Math.random();"#;
    let program = function(&[], "text", true, body).unwrap();
    let numbers = |seed| {
        let (mut budget, mut out) = (Budget::default(), Vec::new());
        budget.seed = seed;
        for _ in 0..2 {
            program.call(&[], 0, &mut out, &mut budget).unwrap();
            out.push(b' ');
        }
        String::from_utf8(out).unwrap()
    };
    assert_eq!(numbers(1), numbers(1));
    let all = numbers(1) + &numbers(2);
    assert_eq!(BTreeSet::from_iter(all.split_whitespace()).len(), 12);
}
