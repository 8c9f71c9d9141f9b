//! Which elements of a collection a statement reads.

#![expect(clippy::unwrap_used, reason = "tests")]

use cql_plan::{BindContext, KeyLimits, Paging, PreparedKind, RowSink, Writes};
use cql_types::{Bound, Seconds, WriteTime};

use crate::rows::{Store, read, run, write};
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
    Vec::from_iter(
        command
            .columns
            .ranges(number)
            .map(|(first, _)| first.to_vec()),
    )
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

#[test]
fn a_bound_key_of_a_filter_or_a_slice_names_the_elements_to_read() {
    for text in [
        "SELECT k FROM t WHERE m CONTAINS KEY ? ALLOW FILTERING",
        "SELECT k FROM t WHERE m[?] = 1 ALLOW FILTERING",
        "SELECT m[?..] FROM t",
        "SELECT ttl(m[?]) FROM t",
    ] {
        assert_eq!(
            paths(text, Bound::Value(&b"b"[..])),
            [b"b".to_vec()],
            "{text}"
        );
    }
    assert!(paths("SELECT m[?..] FROM t", Bound::Unset).is_empty());
}

/// More than a few elements take in all rows, and less than one of the long collections does.
const FEW_BYTES: usize = 2_000;

/// The static row and row 1 are long. Rows 2 to 4 have no marker, and exist only by elements that no test names.
fn long_collections() -> (Session, Store) {
    let (mut session, mut store) = (Session::new(), Store::new());
    let entries = Vec::from_iter((-500..500).map(|key| format!("{key}: {key}"))).join(", ");
    let texts = Vec::from_iter((0..1_000).map(|key| format!("'e{key:03}'"))).join(", ");
    session.run(
        "CREATE TABLE t (k int, c int, v int, m map<int, int>, s set<text>, z map<int, int> STATIC, \
         PRIMARY KEY (k, c)) WITH transactional_mode = 'full'",
    );
    let statements: [&str; 7] = [
        &format!(
            "UPDATE t SET m = {{{entries}}}, s = {{{texts}}}, z = {{{entries}}} WHERE k = 1 AND c = 1"
        ),
        "UPDATE t USING TTL 50 SET m[8] = 80, z[8] = 80 WHERE k = 1 AND c = 1",
        "DELETE m[11], z[11] FROM t WHERE k = 1 AND c = 1",
        "UPDATE t SET m[100] = 1 WHERE k = 1 AND c = 2",
        "UPDATE t SET m[7] = 7, s = {'e007'} WHERE k = 1 AND c = 3",
        "UPDATE t SET m = {200: 1}, s = null WHERE k = 1 AND c = 3",
        "UPDATE t SET s = s + {'other'} WHERE k = 1 AND c = 4",
    ];
    for (time, text) in (10..).zip(statements) {
        let PreparedKind::Write(plan) = session.prepare(text).kind else {
            panic!("{text} is no write")
        };
        let mut writes = Writes::default();
        plan.bind(&Values(&[]), &CONTEXT, &mut writes).unwrap();
        for mutation in &mut writes.mutations {
            mutation.update = mutation.update.at_time(plan.table(), WriteTime(time));
        }
        write(&mut store, writes.mutations);
    }
    (session, store)
}

#[test]
fn a_select_reads_the_elements_that_it_touches_and_shows_what_a_whole_read_does() {
    let (mut session, mut store) = long_collections();
    for (shown, filter, is_narrow) in [
        ("m[10..12]", "", true),
        ("m[-2..2]", "", true),
        ("m[-12..-10]", "", true),
        ("m[..-498]", "", true),
        ("m[497..]", "", true),
        ("m[12..10]", "", true),
        ("m[2..-2]", "", true),
        ("m[5..9][7]", "", true),
        ("s['e010'..'e012']", "", true),
        ("s[..'e002']", "", true),
        ("s['e998'..]", "", true),
        ("z[10..12]", "", true),
        ("writetime(m[7])", "", true),
        ("ttl(m[8])", "", true),
        ("ttl(z[7..11])", "", true),
        ("maxwritetime(m[7..12])", "", true),
        ("CAST(m[7] AS text)", "", true),
        ("c", "AND m[7] = 7", true),
        ("c", "AND m[8] > 8", true),
        ("c", "AND m[8] = 80 AND m CONTAINS KEY 7", true),
        ("c", "AND m[7] IS NULL", true),
        ("c", "AND m CONTAINS KEY 11", true),
        ("m[9]", "AND s CONTAINS 'e007' AND z[8] = 80", true),
        ("m[-2..]", "", false),
        ("m[..2]", "", false),
        ("writetime(m)", "", false),
        ("c", "AND m CONTAINS 7", false),
        ("c", "AND m NOT CONTAINS KEY 11", false),
    ] {
        let [select, whole] = ["", ", m, s, z"].map(|more| {
            format!("SELECT {shown}{more} FROM t WHERE k = 1 {filter} ALLOW FILTERING")
        });
        let found = run(&mut session, &mut store, &select, &CONTEXT);
        let expected = run(&mut session, &mut store, &whole, &CONTEXT);
        let expected = expected.lines().filter_map(|row| row.split(" | ").next());
        assert_eq!(
            Vec::from_iter(found.lines()),
            Vec::from_iter(expected),
            "{select}"
        );

        let PreparedKind::Read(plan) = session.prepare(&select).kind else {
            panic!("{select} is no read")
        };
        let command = plan.bind(&Values(&[]), &CONTEXT, &PAGING).unwrap();
        let bytes = read(&store, plan.table(), &command).byte_count();
        assert_eq!(bytes < FEW_BYTES, is_narrow, "{select} reads {bytes} bytes");
    }
}

#[derive(Default)]
struct Numbers(Vec<Option<i32>>);

impl RowSink for Numbers {
    fn begin_row(&mut self) {}

    fn cell(&mut self, cell: Option<&[u8]>) {
        self.0
            .push(cell.map(|bytes| i32::from_be_bytes(bytes.try_into().unwrap())));
    }
}

#[test]
fn a_transaction_reads_the_elements_that_its_references_name() {
    const WRITE: &str = "UPDATE t SET v = b.m[9] WHERE k = 1 AND c = 1;";
    let (mut session, store) = long_collections();
    for (test, writes, is_narrow) in [
        ("a.m[8] = 80", 1, true),
        ("b.m[8] = 8", 0, true),
        ("a.s['e007'] IS NOT NULL", 1, true),
        ("b.m IS NOT NULL", 1, false),
    ] {
        let prepared = session.prepare(&format!(
            "BEGIN TRANSACTION LET a = (SELECT * FROM t WHERE k = 1 AND c = 1); \
             LET b = (SELECT m FROM t WHERE k = 1 AND c = 1); SELECT a.m[7], b.m[11], a.z[8]; \
             IF {test} THEN {WRITE} END IF COMMIT TRANSACTION"
        ));
        let PreparedKind::Transaction(plan) = prepared.kind else {
            panic!("{test} is in no transaction")
        };
        let (bound, keys) = plan.bind(&Values(&[]), &CONTEXT, &|_| false).unwrap();
        let reads = keys.reads.iter();
        let found = Vec::from_iter(reads.map(|(table, command)| read(&store, table, command)));
        let mut result = Numbers::default();
        assert_eq!(
            bound.evaluate(&found, &mut result).unwrap().len(),
            writes,
            "{test}"
        );
        assert_eq!(result.0, [Some(7), None, Some(80)], "{test}");
        let is_short = found.iter().all(|rows| rows.byte_count() < FEW_BYTES);
        assert_eq!(is_short, is_narrow, "{test}");
    }
}

#[test]
fn the_element_test_of_a_conditional_update_decides_as_its_whole_read_does() {
    let (mut session, store) = long_collections();
    for (change, condition, is_narrow) in [
        ("v = 1", "m[7] = 7", true),
        ("m[7] = 1", "m[7] = null", true),
        ("m[9] = 1", "m[8] > 8 AND v = null", true),
        ("v = 1", "m[100] IN (1, null)", true),
        ("v = 1", "m CONTAINS KEY 11", true),
        ("v = 1", "s CONTAINS 'e007' AND z[8] = 80", true),
        ("v = 1", "m CONTAINS 7", false),
        ("v = 1", "m[7] = 7 AND m != null", false),
        ("m = {1: 1}", "m[7] = 7", false),
    ] {
        for row in 1..=5 {
            let text = format!("UPDATE t SET {change} WHERE k = 1 AND c = {row} IF {condition}");
            let PreparedKind::Write(plan) = session.prepare(&text).kind else {
                panic!("{text} is no write")
            };
            let bound = plan.bind_conditional(&Values(&[]), &CONTEXT).unwrap();
            let (table, update) = (&*bound.table, &bound.update);
            let test = update.element_test(table);
            assert_eq!(test.is_some(), is_narrow, "{text}");
            let mut returning = update.clone();
            returning.returns_rows = true;
            assert!(returning.element_test(table).is_none(), "{text}");
            let Some(test) = test else { continue };
            let (few, all) = (
                read(&store, table, &test.read),
                read(&store, table, &update.read),
            );
            assert!(few.byte_count() < FEW_BYTES, "{text}");
            let expected = update.evaluate(table, all, WriteTime(100)).unwrap();
            assert_eq!(test.holds(table, &few), expected.1.is_some(), "{text}");
            if expected.1.is_some() {
                assert_eq!(
                    update.evaluate(table, few, WriteTime(100)),
                    Ok(expected),
                    "{text}"
                );
            }
        }
    }
}
