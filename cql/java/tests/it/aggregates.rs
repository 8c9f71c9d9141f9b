//! States that stay decoded between rows.

use cql_java::{Budget, Program, State};
use cql_types::{MapIter, to_literal};

use crate::support::{function, ty};

const EMPTY: Option<&[u8]> = Some(&[0; 4]);

/// The state after the rows, and the steps that they took.
fn fold(
    state_type: &str,
    initcond: Option<&[u8]>,
    body: &str,
    rows: impl IntoIterator<Item = Option<i32>>,
) -> (State, u64) {
    let program = function(&[("s", state_type), ("v", "int")], state_type, false, body).unwrap();
    let (mut state, mut budget) = (
        State::new(&ty(state_type), initcond).unwrap(),
        Budget::default(),
    );
    for row in rows {
        let bytes = row.map(i32::to_be_bytes);
        program
            .accumulate(
                &mut state,
                &[bytes.as_ref().map(|it| &it[..])],
                0,
                &mut budget,
            )
            .unwrap();
    }
    (state, budget.steps)
}

fn serialized(state: State) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    state.serialize(&mut out, &mut 0).unwrap().then_some(out)
}

const _: fn() = || {
    fn is_shared<T: Send + Sync>() {}
    is_shared::<(Program, State)>();
};

#[test]
fn null_rows_are_skipped_and_a_null_state_stays() {
    assert_eq!(
        serialized(fold("int", EMPTY, "return s + v;", [Some(1), None, Some(2)]).0),
        Some(vec![0, 0, 0, 3])
    );
    assert_eq!(
        serialized(
            fold(
                "text",
                EMPTY,
                r#"return v == 1 ? null : "a";"#,
                [Some(1), Some(2)]
            )
            .0
        ),
        None
    );
}

#[test]
fn an_average_allocates_nothing_for_a_row() {
    let (pair, body) = (
        "tuple<int, bigint>",
        "return s.setInt(0, s.getInt(0) + 1).setLong(1, s.getLong(1) + v);",
    );
    let after = |rows| fold(pair, Some(&[]), body, (0..rows).map(Some)).0;
    assert_eq!(after(100).retained_bytes(), after(0).retained_bytes());
    let last = function(
        &[("s", pair)],
        "double",
        true,
        "return 1.0 * s.getLong(1) / s.getInt(0);",
    )
    .unwrap();
    let mut out = Vec::new();
    assert_eq!(
        last.finish(after(100), 0, &mut out, &mut Budget::default()),
        Ok(true)
    );
    assert_eq!(out, 49.5_f64.to_be_bytes());
}

#[test]
fn a_map_grows_in_linear_time_beyond_the_limits_of_a_call() {
    let after = |rows| {
        fold(
            "map<int, int>",
            EMPTY,
            "s.put(v, v); return s;",
            (0..rows).map(Some),
        )
    };
    let (state, steps) = after(30_000);
    assert!(steps < 12 * after(3_000).1);
    assert!((30_000 * 32..30_000 * 200).contains(&state.retained_bytes()));
    assert_eq!(
        MapIter::trusted(&serialized(state).unwrap()).count(),
        30_000
    );
}

#[test]
fn garbage_is_collected_and_sharing_survives() {
    let state_type = "map<text, frozen<list<text>>>";
    let body = r#"
        List cycle = new ArrayList(); cycle.add(cycle);
        if (v == 0) { s.put("a", Arrays.asList("")); s.put("b", s.get("a")); }
        s.remove("k" + (v - 1)); s.put("k" + v, List.of());
        s.entrySet().iterator().next().getValue().set(0, "v" + v);
        return s;"#;
    let (state, _) = fold(state_type, EMPTY, body, (0..1_000).map(Some));
    assert!(state.retained_bytes() < 12_000);
    assert_eq!(
        to_literal(&ty(state_type), &serialized(state).unwrap()),
        "{'a': ['v999'], 'b': ['v999'], 'k999': []}"
    );
}

#[test]
fn a_blob_in_a_state_is_changed_in_place_across_garbage_collections() {
    let body = "ByteBuffer b = s.getBytes(0); b.put(0, (byte) (b.get(0) + v)); return s;";
    let (state, _) = fold("tuple<blob>", Some(&[0, 0, 0, 1, 0]), body, [Some(1); 999]);
    assert_eq!(serialized(state), Some(vec![0, 0, 0, 1, 231]));
}

#[test]
fn final_functions_pause_until_they_have_worked_through_a_large_state() {
    let list = "list<int>";
    let rows = (0..100_000).map(|row| Some(row * 7_919 % 100_000));
    let (state, _) = fold(list, EMPTY, "s.add(v); return s;", rows);
    for (body, expected) in [
        (
            "Collections.sort(s); return s.get(s.size() / 2);",
            50_000_i32,
        ),
        (
            "int odd = 0; for (int v : s) odd += v % 2; return odd;",
            50_000,
        ),
    ] {
        let last = function(&[("s", list)], "int", true, body).unwrap();
        let (mut out, mut budget) = (Vec::new(), Budget::with_pauses());
        let mut result = last.finish(state.clone(), 0, &mut out, &mut budget);
        assert!(budget.is_paused_call_large());
        while budget.is_paused() {
            result = last.resume(&mut out, &mut budget);
        }
        assert_eq!(result, Ok(true));
        assert_eq!(out, expected.to_be_bytes());
    }
}

#[test]
fn a_state_function_that_pauses_changes_its_state_once() {
    let list = "list<int>";
    let body = "s.add(v); int n = 0; for (int i = 0; i < 100000; i++) n++; s.add(n); return s;";
    let program = function(&[("s", list), ("v", "int")], list, false, body).unwrap();
    let (mut state, mut budget) = (State::new(&ty(list), EMPTY).unwrap(), Budget::with_pauses());
    program
        .accumulate(&mut state, &[EMPTY], 0, &mut budget)
        .unwrap();
    let mut was_long = false;
    while budget.is_paused() {
        was_long = budget.is_paused_call_long();
        program
            .resume_accumulating(&mut state, &mut budget)
            .unwrap();
    }
    assert!(was_long);
    assert_eq!(
        to_literal(&ty(list), &serialized(state).unwrap()),
        "[0, 100000]"
    );
}
