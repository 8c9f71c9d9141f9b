//! Generated code for lists, user-defined types, counters and extensions, compiled and run.

#![expect(clippy::unwrap_used, reason = "tests")]

#[expect(dead_code, unreachable_pub, reason = "generated, and used in part")]
mod generated {
    include!("../../testdata/kinds.rs.txt");
}

use std::io::Write as _;
use std::path::Path;

use cql_mutation::{CounterWriter, ReadResult};
use cql_types::{Seconds, WriteTime};
use goldenfile::Mint;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use system_tables::Stamp;
use system_tables::memory::MemoryTables;

use self::generated::test::{hosts, logs, people, probes, visits, votes};
use self::generated::types::{Address, Point};

const ANN: people::Clustering = people::Clustering { id: 1 };

fn team() -> people::Key {
    people::Key {
        team: "a".to_owned(),
    }
}

fn address(street: &str) -> Address {
    Address {
        street: street.to_owned(),
        place: Some(Point { x: 1, y: -2 }),
        tags: Some(["old".to_owned()].into()),
    }
}

fn ann(store: &MemoryTables) -> people::Row {
    people::read_row(store, &team(), &ANN).unwrap().unwrap()
}

fn notes(store: &MemoryTables) -> Vec<String> {
    people::read_static(store, &team())
        .unwrap()
        .unwrap_or_default()
        .notes
}

#[test]
fn the_included_code_is_current() {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let output = schema_dsl::build::compile_folder(&data, "testdata");
    assert_eq!(output.report, "");
    let mut folder = Mint::new(data);
    let mut file = folder.new_goldenfile("kinds.rs.txt").unwrap();
    file.write_all(output.code.unwrap().as_bytes()).unwrap();
}

#[test]
fn rows_with_nested_types_are_read_as_they_were_written() {
    let mut store = MemoryTables::new();
    let full = people::Row {
        id: 1,
        home: Some(address("x")),
        earlier: ["c", "a", "c"].map(address).into(),
    };
    store
        .apply(people::insert(&team(), &full, WriteTime(1)))
        .unwrap();
    assert_eq!(ann(&store), full);
    let empty = people::Row::new(1);
    store
        .apply(people::insert(&team(), &empty, WriteTime(2)))
        .unwrap();
    assert_eq!(ann(&store), full);
    store
        .apply(people::upsert(&team(), &empty, WriteTime(3)))
        .unwrap();
    assert_eq!(ann(&store), empty);
}

#[test]
fn fields_of_a_type_that_is_not_frozen_change_one_by_one() {
    let (mut store, key) = (MemoryTables::new(), team());
    store
        .apply(people::insert(&key, &people::Row::new(1), WriteTime(1)))
        .unwrap();
    store
        .apply(people::set_home(&key, &ANN, &address("x"), WriteTime(2)))
        .unwrap();
    store
        .apply(people::set_street_of_home(&key, &ANN, "y", WriteTime(3)))
        .unwrap();
    store
        .apply(people::clear_tags_of_home(&key, &ANN, WriteTime(3)))
        .unwrap();
    assert_eq!(
        ann(&store).home,
        Some(Address {
            tags: None,
            ..address("y")
        })
    );

    let unplaced = Address {
        place: None,
        ..address("z")
    };
    store
        .apply(people::set_home(&key, &ANN, &unplaced, WriteTime(4)))
        .unwrap();
    assert_eq!(ann(&store).home, Some(unplaced));
    store
        .apply(people::clear_home(&key, &ANN, WriteTime(4)))
        .unwrap();
    assert_eq!(ann(&store).home, None);

    store
        .apply(people::set_place_of_home(
            &key,
            &ANN,
            Point { x: 0, y: 0 },
            WriteTime(5),
        ))
        .unwrap();
    let error = people::read_row(&store, &key, &ANN)
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("home") && error.contains("street"),
        "{error}"
    );
}

#[test]
fn list_writes_of_one_time_are_all_kept_but_a_repeated_one_adds_nothing() {
    let (mut store, at) = (MemoryTables::new(), WriteTime(1));
    let [a, b, c, d, e] = ["a", "b", "c", "d", "e"].map(str::to_owned);
    let last = [c, d];
    let change = people::append_notes(&team(), &last, at)
        .and(people::append_notes(&team(), &[e], at))
        .and(people::set_notes(&team(), &[b], at))
        .and(people::prepend_notes(&team(), &[a], at));
    store.apply(change).unwrap();
    store
        .apply(people::append_notes(&team(), &last, at))
        .unwrap();
    let found = notes(&store).concat();
    assert!(found == "abcde" || found == "abecd", "{found}");
}

#[test]
fn list_elements_expire_on_their_own() {
    let mut store = MemoryTables::new();
    store
        .apply(people::append_notes(
            &team(),
            &["soon".to_owned()],
            Stamp::expiring(WriteTime(1), 5),
        ))
        .unwrap();
    store
        .apply(people::append_notes(
            &team(),
            &["never".to_owned()],
            WriteTime(2),
        ))
        .unwrap();
    store.set_now(Seconds(6));
    assert_eq!(notes(&store), ["never"]);
}

#[test]
fn counters_add_up_even_if_the_clock_stands_still() {
    let (mut store, at) = (MemoryTables::new(), WriteTime(5));
    let (key, page) = (
        visits::Key {
            site: "a".to_owned(),
        },
        visits::Clustering { page: 1 },
    );
    let other = visits::Clustering { page: 0 };
    for by in [7, -3, 1] {
        for increment in [
            visits::increment_views(&key, &page, by, at),
            visits::increment_errors(&key, &other, -by, at),
            visits::increment_total(&key, 2 * by, at),
        ] {
            store.apply(increment.resolve(&store).unwrap()).unwrap();
        }
    }
    let rows = vec![
        visits::Row {
            page: 0,
            views: 0,
            errors: Some(-5),
        },
        visits::Row {
            page: 1,
            views: 5,
            errors: None,
        },
    ];
    assert_eq!(
        visits::read(&store, &key).unwrap(),
        Some((visits::Static { total: 10 }, rows))
    );

    store
        .apply(visits::delete_row(&key, &page, WriteTime(10)))
        .unwrap();
    let increment = visits::increment_views(&key, &page, 1, WriteTime(11));
    store.apply(increment.resolve(&store).unwrap()).unwrap();
    assert_eq!(
        visits::read_row(&store, &key, &page)
            .unwrap()
            .unwrap()
            .views,
        1
    );
}

#[test]
fn increments_of_a_distributed_counter_are_updates_that_replicas_total() {
    let (mut store, key) = (
        MemoryTables::new(),
        votes::Key {
            choice: "yes".to_owned(),
        },
    );
    for (replica, by) in [(1, 3), (2, 4)] {
        let update = votes::increment_votes(&key, by, WriteTime(1))
            .into_update()
            .unwrap();
        let writer = CounterWriter {
            id: [replica; 12],
            is_only_replica: false,
        };
        let totals = update.totals(&ReadResult::default(), writer, Seconds(0));
        store.merge(cql_mutation::Mutation::new(
            votes::TABLE.schema(),
            update.0.key,
            totals,
        ));
    }
    assert_eq!(
        votes::read(&store, &key).unwrap(),
        Some(votes::Row { votes: 7 })
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(128) })]

    #[test]
    fn a_list_is_a_vector_in_whatever_order_its_changes_arrive(
        steps in prop::collection::vec((0..3, prop::collection::vec("[ab]?", 0..4), any::<u8>()), 0..8),
    ) {
        let (mut expected, mut changes) = (Vec::new(), Vec::new());
        for (at, (operation, elements, arrival)) in (1..).map(WriteTime).zip(steps) {
            let (change, list) = match operation {
                0 => (people::set_notes(&team(), &elements, at), elements),
                1 => (people::append_notes(&team(), &elements, at), [expected, elements].concat()),
                _ => (people::prepend_notes(&team(), &elements, at), [elements, expected].concat()),
            };
            expected = list;
            changes.push((arrival, change));
        }
        changes.sort_by_key(|(arrival, _)| *arrival);
        let mut store = MemoryTables::new();
        for (_, change) in changes {
            store.apply(change).unwrap();
        }
        prop_assert_eq!(notes(&store), expected);
    }
}

fn extended_ann(store: &MemoryTables) -> people::extended::Row {
    people::extended::read_row(store, &team(), &ANN)
        .unwrap()
        .unwrap()
}

#[test]
fn a_plain_row_leaves_extension_columns_unchanged() {
    let mut store = MemoryTables::new();
    let plain = |street| people::Row {
        id: 1,
        home: Some(address(street)),
        earlier: Vec::new(),
    };
    let mut row = people::extended::Row::from(plain("old"));
    row.height = Some(1.7);
    row.phones.insert("112".to_owned());
    row.work = Some(address("office"));
    store
        .apply(people::extended::insert(&team(), &row, WriteTime(1)))
        .unwrap();
    assert_eq!(extended_ann(&store), row);
    assert_eq!(ann(&store), people::Row::from(row.clone()));

    store
        .apply(people::upsert(&team(), &plain("new"), WriteTime(2)))
        .unwrap();
    row.home = Some(address("new"));
    assert_eq!(extended_ann(&store), row);

    let bare = people::extended::Row::from(plain("new"));
    store
        .apply(people::extended::upsert(&team(), &bare, WriteTime(3)))
        .unwrap();
    assert_eq!(extended_ann(&store), bare);
}

#[test]
fn plain_statics_leave_extension_columns_unchanged() {
    let mut store = MemoryTables::new();
    store
        .apply(people::set_motto(&team(), "onward", WriteTime(1)))
        .unwrap();
    let plain = people::Static {
        notes: vec!["a".to_owned()],
    };
    store
        .apply(people::upsert_static(&team(), &plain, WriteTime(2)))
        .unwrap();
    let mut expected = people::extended::Static::from(plain);
    expected.motto = Some("onward".to_owned());
    assert_eq!(
        people::extended::read(&store, &team()).unwrap(),
        Some((expected, Vec::new()))
    );
}

#[test]
fn a_first_static_extension_changes_no_reader() {
    let mut store = MemoryTables::new();
    let key = logs::Key {
        name: "a".to_owned(),
    };
    let mut statics = logs::extended::Static::default();
    assert_eq!(statics.owner.replace("ann".to_owned()), None);
    let plain = logs::Row::new(1, 3);
    let change = logs::extended::upsert_static(&key, &statics, WriteTime(1))
        .and(logs::insert(&key, &plain, WriteTime(1)))
        .and(logs::set_body(
            &key,
            &plain.clustering(),
            "up",
            WriteTime(1),
        ));
    store.apply(change).unwrap();

    // An extension of type `text` must not cost the plain row its `Copy`.
    let mut row = logs::extended::Row::from(plain);
    row.body = Some("up".to_owned());
    assert_eq!(logs::read(&store, &key).unwrap(), [plain]);
    assert_eq!(logs::extended::read(&store, &key).unwrap(), [row]);
    assert_eq!(
        logs::extended::read_static(&store, &key).unwrap(),
        Some(statics)
    );
}

#[test]
fn a_row_without_fields_can_be_extended() {
    let mut store = MemoryTables::new();
    let key = hosts::Key {
        name: "a".to_owned(),
    };
    store
        .apply(hosts::put_ports(&key, "cql", 9042, WriteTime(1)))
        .unwrap();
    store
        .apply(hosts::upsert(&key, &hosts::Row {}, WriteTime(2)))
        .unwrap();
    let mut row = hosts::extended::Row::default();
    row.ports.insert("cql".to_owned(), 9042);
    assert_eq!(hosts::extended::scan(&store).unwrap(), [(key, row)]);
}

#[test]
fn a_virtual_row_is_written_with_its_extensions() {
    let mut store = MemoryTables::new();
    let key = probes::Key {
        name: "a".to_owned(),
    };
    let mut row = probes::extended::Row::from(probes::Row {});
    row.place = Some(Point { x: 1, y: 2 });
    store
        .apply(probes::extended::insert(&key, &row, WriteTime(1)))
        .unwrap();
    assert_eq!(probes::TABLE.scan_rows(&store).unwrap(), [(key, row)]);
}

#[test]
fn an_extension_counter_starts_at_zero() {
    let mut store = MemoryTables::new();
    let (key, page) = (
        visits::Key {
            site: "a".to_owned(),
        },
        visits::Clustering { page: 1 },
    );
    let row = |store: &MemoryTables| {
        visits::extended::read_row(store, &key, &page)
            .unwrap()
            .unwrap()
    };
    let increment = visits::increment_views(&key, &page, 1, WriteTime(1));
    store.apply(increment.resolve(&store).unwrap()).unwrap();
    assert_eq!(
        row(&store),
        visits::extended::Row::from(visits::Row::new(1, 1))
    );
    let increment = visits::increment_clicks(&key, &page, 5, WriteTime(2));
    store.apply(increment.resolve(&store).unwrap()).unwrap();
    assert_eq!(row(&store).clicks, 5);
}
