//! Which elements of a collection a SELECT reads.

#![expect(clippy::unwrap_used, reason = "tests")]

use cql_plan::{BindContext, KeyLimits, Paging, PreparedKind};
use cql_types::{Bound, Seconds, WriteTime};

use crate::support::{Session, Values};

const CONTEXT: BindContext = BindContext {
    timestamp: WriteTime(1),
    node_time: 1,
    now: Seconds(1),
    unique: 1,
    statement: 0,
    key_limits: KeyLimits::DEFAULT,
};

const PAGING: Paging<'static> = Paging {
    rows: None,
    state: None,
    bytes: u64::MAX,
    tombstones: u64::MAX,
};

/// The paths that a statement reads of the map; none if it reads all.
fn paths(text: &str, key: Bound<&[u8]>) -> Vec<Vec<u8>> {
    let mut session = Session::new();
    session.run("CREATE TABLE t (k int PRIMARY KEY, m map<text, int>)");
    let PreparedKind::Read(plan) = session.prepare(text).kind else {
        panic!("{text} is no read")
    };
    let command = plan.bind(&Values(&[key]), &CONTEXT, &PAGING).unwrap();
    let number = command.columns.iter().next().unwrap();
    Vec::from_iter(command.columns.elements(number).map(<[u8]>::to_vec))
}

#[test]
fn a_bound_key_names_the_element_to_read() {
    let key = || Bound::Value(&b"b"[..]);
    let named = paths("SELECT m[?], m['a'] FROM t", key());
    assert_eq!(named, [b"a".to_vec(), b"b".to_vec()]);
    assert!(paths("SELECT m[?], m['a'] FROM t", Bound::Null).is_empty());
    assert!(paths("SELECT m[?], m FROM t", key()).is_empty());
    let filtered = "SELECT m[?] FROM t WHERE m CONTAINS 1 ALLOW FILTERING";
    assert!(paths(filtered, key()).is_empty());
}
