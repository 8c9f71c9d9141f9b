//! Seeded property tests of format strings, date patterns and regular expressions.

use cql_java::Failure;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use crate::support::{call, function};

/// Runs a body with the texts `a` and `b` and the number `n`.
fn run(body: &str, a: &str, b: &str, n: i64) -> Result<String, Failure> {
    let program = function(
        &[("a", "text"), ("b", "text"), ("n", "bigint")],
        "text",
        false,
        body,
    )
    .unwrap();
    let result = call(
        &program,
        &[
            Some(a.as_bytes()),
            Some(b.as_bytes()),
            Some(&n.to_be_bytes()),
        ],
    )?;
    Ok(String::from_utf8(result.unwrap()).unwrap())
}

const USES: &[&str] = &[
    "return String.format(a, n, b, n / 7.0);",
    "return b.replaceAll(a, b) + b.split(a).length + b.matches(a);",
    "return new java.text.SimpleDateFormat(a).format(new Date(n));",
    "try { return \"\" + new java.text.SimpleDateFormat(a).parse(b).getTime(); } catch (Exception e) { return \"\"; }",
    "return java.time.format.DateTimeFormatter.ofPattern(a).format(java.time.Instant.ofEpochMilli(n).atZone(java.time.ZoneOffset.UTC));",
    "return \"\" + java.time.ZonedDateTime.parse(b, java.time.format.DateTimeFormatter.ofPattern(a));",
    "return \"\" + java.time.Instant.parse(b) + java.time.ZoneId.of(b);",
];

#[test]
fn the_first_alternative_wins_also_behind_a_common_reluctant_prefix() {
    let body = r#"return b.replaceAll(a, "<$0>");"#;
    assert_eq!(run(body, "a*?b|a*?a", "aab", 0), Ok("<aab>".to_owned()));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_pattern_gives_a_result_or_a_failure(
        a in prop_oneof![r"(%[-+ 0,(]{0,2}[0-9$.]{0,3}[sdxfec%]|é){0,3}", r"([yuMdHhmsSaEXZ]|yyyy|MM|dd|HH|[-: 'é]){0,7}", r"([ab.|()*+?^$é]|\\b|\[\^a\]|\{2\}){0,8}"],
        b in r"([0-9]{1,4}|[-+: TZ$abé😀]|Jan|PM){0,9}",
        n: i64,
    ) {
        for body in USES {
            prop_assert_eq!(run(body, &a, &b, n), run(body, &a, &b, n));
        }
    }

    #[test]
    fn a_printed_time_parses_back(
        pattern in select(&["yyyyMMddHHmmssSSSZ", "EEE, d MMMM yyyy h:mm:ss.SSS a XX"][..]),
        zone in select(&["UTC", "Europe/Paris", "America/St_Johns"][..]),
        n in 0..4_000_000_000_000_i64,
    ) {
        let legacy = "java.text.DateFormat f = new java.text.SimpleDateFormat(a); f.setTimeZone(TimeZone.getTimeZone(b)); \
            try { return \"\" + f.parse(f.format(new Date(n))).getTime(); } catch (Exception e) { return \"\"; }";
        let modern = "java.time.format.DateTimeFormatter f = java.time.format.DateTimeFormatter.ofPattern(a); \
            String text = java.time.Instant.ofEpochMilli(n).atZone(java.time.ZoneId.of(b)).format(f); \
            return \"\" + java.time.OffsetDateTime.parse(text, f).toInstant().toEpochMilli();";
        for body in [legacy, modern] {
            prop_assert_eq!(run(body, pattern, zone, n), Ok(n.to_string()));
        }
    }

    #[test]
    fn integers_are_formatted_as_in_rust(n: i64) {
        let text = run("return String.format(a, n, n, n);", "%+025d|%-22x|%o", "", n);
        prop_assert_eq!(text, Ok(format!("{n:+025}|{n:<22x}|{n:o}")));
    }

    #[test]
    fn a_quoted_pattern_is_replaced_as_a_text(a in "[ab.*é]{1,3}", b in "[ab.*é😀]{0,12}") {
        let text = run("return b.replaceAll(a, \"-\");", &format!(r"\Q{a}\E"), &b, 0);
        prop_assert_eq!(text, Ok(b.replace(&a, "-")));
    }
}
