//! An export is imported as the same rows, whatever the values and the options are.

use std::io::Read;

use cql_types::{CqlType, normalize};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::dry_run;
use crate::fuzz::table;
use crate::options::Options;
use crate::request::push_value;
use crate::statement::Statement;
use crate::value::encode::Encoder;
use crate::value::tests::value;
use crate::{InlineRows, Lines};

/// Text that a reader could take for a part of the file or of a script.
const TEXT: &str = "k|v|w|K|V |NULL|None|N/A|0|sep=;|# rejected: a, line 1|\\\\N|\\\\\\.|\\{\"k\": 1\\}\
    |([,;|\t\r\n\"'\\\\ #=^§°\u{feff}knx]|\n\\\\\\.\n|\r\n){1,5}";

const CHOICES: [&[&str]; 10] = [
    &["HEADER = true", "HEADER = false"],
    &[
        "DELIMITER = ';'",
        "DELIMITER = '\\t'",
        "DELIMITER = ' '",
        "DELIMITER = '§'",
        "DELIMITER = ':'",
    ],
    &["QUOTE = ''''", "QUOTE = '|'"],
    &["ESCAPE = '\\'", "ESCAPE = '^'", "ESCAPE = '\"'"],
    &[
        "NULL = 'NULL'",
        "NULL = '\\N'",
        "NULL = '0'",
        "NULL = 'N/A'",
        "NULL = 'k'",
    ],
    &[
        "DECIMALSEP = ','",
        "THOUSANDSSEP = ','",
        "DECIMALSEP = ',' AND THOUSANDSSEP = '.'",
        "DECIMALSEP = ',' AND THOUSANDSSEP = ' '",
        "THOUSANDSSEP = '_'",
    ],
    &[
        "BOOLSTYLE = '1,0'",
        "BOOLSTYLE = 'false,true'",
        "BOOLSTYLE = '(+),N/A'",
    ],
    &[
        "DATETIMEFORMAT = '%d/%m/%Y %H:%M:%S.%f'",
        "DATETIMEFORMAT = '%b %d, %Y %I:%M:%S %p %f %Z'",
    ],
    &["ESCAPEFORMULAS = true"],
    &["FORMAT = 'csv'", "FORMAT = 'jsonl'"],
];

fn options() -> impl Strategy<Value = String> {
    CHOICES
        .map(|choices| prop::option::weighted(0.3, select(choices)))
        .prop_map(|chosen| {
            let chosen: Vec<_> = chosen.into_iter().flatten().collect();
            let with = if chosen.is_empty() { "" } else { "WITH " };
            format!("{with}{}", chosen.join(" AND "))
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_export_is_imported_as_the_same_rows(
        texts in prop::collection::vec((TEXT, prop::option::of(prop_oneof![TEXT, ""]), any::<bool>()), 1..4),
        (ty, bytes) in value(),
        width in 1..=3_usize,
        with in options(),
    ) {
        let mut table = table("k text, v text, w text");
        table.columns[2].ty = ty.clone();
        table.columns.truncate(width);
        let options = Options::parse(&Statement::parse(&format!("COPY t TO STDOUT {with}")).unwrap());
        prop_assume!(options.is_ok());
        let encoder = Encoder::new(table.columns.clone(), &options.unwrap());
        let bytes = normalize(&ty, &bytes).unwrap();
        let (mut file, mut expected) = (encoder.header(), Vec::new());
        for (key, text, has_value) in &texts {
            let row = [Some(key.as_bytes()), text.as_deref().map(str::as_bytes), has_value.then_some(&*bytes)];
            encoder.row(&row[..width], &mut file);
            let mut bound = Vec::new();
            row[..width].iter().for_each(|value| push_value(*value, &mut bound));
            expected.push(Ok(bound));
        }
        let statement = format!("COPY t FROM STDIN {with}");
        let script = format!("{file}\\.\nEXIT\n");
        let mut lines = Lines::new(script.as_bytes(), false);
        let (mut inline, mut rows) = (InlineRows::read(&statement, &mut lines).unwrap(), String::new());
        inline.rows.read_to_string(&mut rows).unwrap();
        prop_assert_eq!((&rows, inline.is_unclosed), (&file, false));
        let read = dry_run(&table, &statement, file.as_bytes()).map(|(rows, _)| rows);
        prop_assert_eq!(read, Ok(expected), "{:?} of {}", file, if width == 3 { &ty } else { &CqlType::Text });
    }
}
