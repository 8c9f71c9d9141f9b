//! Spellings of values, and round trips.

use cql_types::{CqlType, UdtType, normalize};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rstest::rstest;

use super::style::Style;
use super::{read, write};
use crate::options::Options;
use crate::statement::Statement;

fn ty(name: &str) -> CqlType {
    crate::fuzz::ty(name)
}

/// The text as an export writes it.
fn respelled(name: &str, text: &str, with: &str) -> Result<String, String> {
    let statement = Statement::parse(&format!("COPY t FROM STDIN WITH ttl = 1 {with}")).unwrap();
    let (mut bytes, mut out) = (Vec::new(), String::new());
    read::text(
        &ty(name),
        text,
        &Options::parse(&statement).unwrap().style,
        &mut bytes,
    )?;
    write::text(&ty(name), &bytes, &Style::default(), &mut out);
    Ok(out)
}

const MOMENT: &str = "2026-03-04 22:15:00.000+0000";

#[test]
fn spellings_with_one_meaning_are_read() {
    let dates = [
        "2026-03-04",
        "2026/3/4",
        "20260304",
        "4 Mar 2026",
        "04-MAR-2026",
        "March 4th, 2026",
        "Wednesday, 4. March 2026",
        "2026年3月4日",
        "2026-03-04T00:00:00",
        " 2026.03.04\u{a0}",
    ];
    let moments = [
        MOMENT,
        "2026-03-04T22:15Z",
        "2026-03-04 23:15:00,000 +01:00",
        "20260304T221500Z",
        "Mar 4, 2026 10:15 PM",
        "Wed, 04 Mar 2026 22:15:00 GMT",
        "Wed Mar  4 22:15:00 UTC 2026",
        "04/Mar/2026:23:15:00 +0100",
        "1772662500000",
        "2026-03-04 22:15:00.000000+0000",
    ];
    let cases: [(&str, &str, &[&str]); 10] = [
        ("date", "2026-03-04", &dates),
        (
            "date",
            "2026-03-25",
            &["25/03/2026", "3/25/2026", "25.3.2026"],
        ),
        ("timestamp", MOMENT, &moments),
        (
            "time",
            "00:05:00.000000000",
            &["0:05", "12:05:00 am", "300000000000"],
        ),
        (
            "int",
            "-1234567",
            &[
                "-1,234,567",
                "\u{2212}1 234 567",
                "-1'234'567.00",
                "-12,34,567",
                "-1.234567E+06",
            ],
        ),
        (
            "decimal",
            "1234.50",
            &["+1234.50", "1,234.50", "=\"1234.50\""],
        ),
        ("boolean", "True", &["TRUE", "yes", "1", "t"]),
        (
            "uuid",
            "00112233-4455-6677-8899-aabbccddeeff",
            &[
                "{00112233-4455-6677-8899-AABBCCDDEEFF}",
                "00112233445566778899aabbccddeeff",
            ],
        ),
        (
            "map<int, frozen<list<text>>>",
            "{1: ['it''s'], 2: []}",
            &[r#"{"2": [], "1": ["it's"]}"#, "{2:[],1:['it''s']}"],
        ),
        (
            "place",
            "{name: null, \"Zip Code\": 7}",
            &["{name: , Zip Code: 7}", r#"{"\"Zip Code\"": 7}"#],
        ),
    ];
    for (name, expected, texts) in cases {
        for text in texts {
            assert_eq!(respelled(name, text, "").as_deref(), Ok(expected), "{text}");
        }
    }
}

#[rstest]
#[case("date", "03/04/2026", "DATEORDER = 'DMY'", "2026-04-03")]
#[case("date", "03/04/2026", "DATEORDER = 'MDY'", "2026-03-04")]
#[case("date", "3-Apr-26", "DATEORDER = 'DMY'", "2026-04-03")]
#[case("date", "46085", "EPOCHUNIT = 'spreadsheet'", "2026-03-04")]
#[case("date", "2026+063", "DATETIMEFORMAT = '%Y+%j'", "2026-03-04")]
#[case("timestamp", "1772662500", "EPOCHUNIT = 's'", MOMENT)]
#[case("timestamp", "1772662500000000", "EPOCHUNIT = 'us'", MOMENT)]
#[case("double", "1,234", "DECIMALSEP = ','", "1.234")]
#[case("double", "1,234", "DECIMALSEP = '.'", "1234.0")]
#[case("int", "1.000", "DECIMALSEP = ','", "1000")]
#[case("boolean", "nein", "BOOLSTYLE = 'ja,nein'", "False")]
fn the_error_names_the_option_that_settles_a_value(
    #[case] name: &str,
    #[case] text: &str,
    #[case] option: &str,
    #[case] expected: &str,
) {
    let error = respelled(name, text, "").unwrap_err();
    assert!(error.contains(option.split(' ').next().unwrap()), "{error}");
    assert_eq!(
        respelled(name, text, &format!("AND {option}")).as_deref(),
        Ok(expected)
    );
}

#[test]
fn a_zone_in_the_text_beats_the_option() {
    for text in ["2026-03-04 23:15", "2026-03-04 22:15Z"] {
        let moment = respelled("timestamp", text, "AND TIMEZONE = 'Europe/Rome'");
        assert_eq!(moment.as_deref(), Ok(MOMENT));
    }
}

#[rstest]
#[case("timestamp", "2026-02-30 10:00", "has no day 30")]
#[case("date", "2026-03-04 10:00", "time of day")]
#[case("bigint", "1.23457E+15", "lost its last digits")]
#[case("int", "1.5", "not an integer")]
#[case("tinyint", "128", "out of range")]
#[case("float", "1e50", "out of range")]
#[case("double", "12%", "not a number")]
#[case("map<int, int>", "{1: 1, 1: 2}", "two values")]
#[case("vector<float, 2>", "[1]", "expected 2 elements")]
#[case("list<int>", "[1] 2", "expected nothing")]
fn what_would_change_is_refused(#[case] name: &str, #[case] text: &str, #[case] part: &str) {
    let error = respelled(name, text, "").unwrap_err();
    assert!(error.contains(part), "{error}");
}

/// A type and a valid value of it.
fn value() -> impl Strategy<Value = (CqlType, Vec<u8>)> {
    let sized = |name: &'static str, len| {
        prop::collection::vec(any::<u8>(), len).prop_map(move |b| (ty(name), b))
    };
    let scalar = prop_oneof![
        "(?s)[\\[\\]{}(),:'\" a\\\\\né]{0,6}|null"
            .prop_map(|text| (CqlType::Text, text.into_bytes())),
        sized("blob", 0..3),
        sized("bigint", 8..9),
        sized("uuid", 16..17),
        sized("date", 4..5),
        sized("inet", 4..5),
        Just((CqlType::Int, Vec::new())),
        (-70_000_000_000_000..300_000_000_000_000_i64)
            .prop_map(|t| (CqlType::Timestamp, t.to_be_bytes().into())),
        prop_oneof![any::<f64>(), Just(f64::NAN), Just(f64::NEG_INFINITY)]
            .prop_map(|f| (CqlType::Double, f.to_be_bytes().into())),
    ];
    let element =
        |bytes: &[u8]| [&i32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
    scalar.prop_recursive(3, 8, 2, move |part| {
        (part.clone(), part, 0..4).prop_map(move |((a, x), (b, y), kind)| {
            let (one, x, y, frozen) = (vec![0, 0, 0, 1], element(&x), element(&y), true);
            match kind {
                0 => (
                    CqlType::List {
                        element: a.into(),
                        frozen,
                    },
                    [vec![0, 0, 0, 2], x.clone(), x].concat(),
                ),
                1 => (
                    CqlType::Map {
                        key: a.into(),
                        value: b.into(),
                        frozen,
                    },
                    [one, x, y].concat(),
                ),
                2 => (
                    CqlType::Tuple([a, CqlType::Text, b].into()),
                    [x, vec![0xff; 4], y].concat(),
                ),
                _ => {
                    let fields = vec![("a".into(), a), ("B: b".into(), b)];
                    let def = UdtType {
                        keyspace: "k".into(),
                        name: "u".into(),
                        fields,
                        added: 0,
                    };
                    (
                        CqlType::Udt {
                            def: def.into(),
                            frozen,
                        },
                        [x, y].concat(),
                    )
                }
            }
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn values_survive_text_and_json((ty, bytes) in value()) {
        let bytes = normalize(&ty, &bytes).unwrap().into_owned();
        let (style, mut text, mut json, mut back) = (Style::default(), String::new(), String::new(), Vec::new());
        write::text(&ty, &bytes, &style, &mut text);
        prop_assert_eq!(read::text(&ty, &text, &style, &mut back), Ok(()));
        prop_assert_eq!(&back, &bytes, "{}", text);
        write::json(&ty, Some(&bytes), &mut json);
        prop_assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok(), "{}", json);
        prop_assert_eq!(read::json(&ty, &json, &style), Ok(Some(bytes)), "{}", json);
    }
}
