//! Files as people save them, read without a cluster.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rstest::rstest;

use super::dry_run;
use super::input::Input;
use super::reader::{Limits, Reader};
use super::rejects::Rejects;
use super::target::Target;
use crate::compress::Compressor;
use crate::extension::Compression;
use crate::fuzz::table;
use crate::options::Options;
use crate::request::values;
use crate::statement::Statement;
use crate::value::encode::Encoder;
use crate::value::write;

const COLUMNS: &str = "id int, first_day date, name text, price double";
const ROWS: [&str; 3] = [
    r#"1 "2026-03-04" "Zoë, \"Z\"" 1234.5"#,
    r#"2 "2026-03-25" "two\nlines" 1.234"#,
    "3 null null null",
];
const CLEAN: &str = "id,first_day,name,price\n1,2026-03-04,\"Zoë, \"\"Z\"\"\",1234.5\n2,2026-03-25,\"two\nlines\",1.234\n3,,,\n";

/// Each row as JSON values, or why it is rejected; or else why the file is.
pub(super) fn read(columns: &str, rest: &str, file: impl AsRef<[u8]>) -> Vec<String> {
    let table = table(columns);
    let show = |row: Vec<u8>| {
        let cells = table
            .columns
            .iter()
            .zip(values(&row))
            .map(|(column, value)| {
                let mut out = String::new();
                write::json(&column.ty, value, &mut out);
                out
            });
        cells.collect::<Vec<_>>().join(" ")
    };
    match dry_run(&table, &format!("COPY t FROM STDIN {rest}"), file.as_ref()) {
        Ok((rows, _)) => rows
            .into_iter()
            .map(|row| row.map_or_else(|why| why, show))
            .collect(),
        Err(error) => vec![error.to_string()],
    }
}

#[test]
fn rejected_rows_are_read_as_they_were_in_their_file() {
    let with = "WITH ENCODING = 'windows-1252'";
    let file = b"1;25/03/2026;a;1,5\n2;NULL;b;NULL\n3;03/04/2026;Zo\xeb;1.234\n4;;NULL;\n";
    let statement = Statement::parse(&format!("COPY t FROM STDIN {with}")).unwrap();
    let target = Target::new(&table(COLUMNS), &[], Options::parse(&statement).unwrap()).unwrap();
    let mut reader = Reader::new(
        "file",
        Box::new(&file[..]),
        &target,
        Limits::new(&target.options),
    )
    .unwrap();
    let chunk = reader.chunk().unwrap().unwrap();
    let path = std::env::temp_dir().join(format!("messina-rejects-{}.err", std::process::id()));
    let mut rejects = Rejects::new(path.clone());
    for record in &chunk.records.records[2..] {
        rejects.add(&chunk, record, ": timeout");
    }
    let rejected = std::fs::read_to_string(&path).unwrap();
    #[expect(
        clippy::disallowed_methods,
        reason = "the user's files are no part of a node"
    )]
    std::fs::remove_file(path).unwrap();
    let rows = [r#"3 "2026-04-03" "Zoë" 1234.0"#, "4 null null null"];
    assert_eq!(read(COLUMNS, with, file)[2..], rows);
    assert_eq!(read(COLUMNS, with, &rejected), rows);
    assert_eq!(read(COLUMNS, "", &rejected), rows);
    assert!(read(COLUMNS, "WITH DATEORDER = 'MDY'", &rejected)[0].contains("2026-03-04"));
    let other = rejected.replace("Dmy", "Mdy").replace('\u{feff}', "");
    assert!(read(COLUMNS, "", format!("{rejected}{other}"))[0].contains("split it"));
    assert!(read(COLUMNS, "", rejected.replace("Dmy", "?"))[0].contains("damaged"));
}

#[test]
fn saved_files_give_the_rows_of_the_clean_one() {
    let body = CLEAN.split_once('\n').unwrap().1;
    let texts = [
        CLEAN.to_owned(),
        body.to_owned(),
        CLEAN.trim_end().to_owned(),
        format!("\u{feff}{}\u{1a}", CLEAN.replace('\n', "\r\n")),
        CLEAN.replace('\n', "\r"),
        format!("Sales, first quarter\n,,,\nExported:,today,,\n\n{CLEAN},,,\n \n\u{feff}id,first_day,name,price\n"),
        CLEAN.replace("id,first_day,name", " ID ,First Day,\"NAME\"").replace(",,,", ",NULL,NULL,NULL"),
        "sep=;\nPrice;Name;Id;FirstDay;\n1.234,5;\"Zoë, \"\"Z\"\"\";1;04.03.2026;\n1,234;\"two\nlines\";2;25.03.2026;\n;;3;;\n".to_owned(),
        "1\t3/4/2026\tZoë, \"Z\"\t1,234.50\n2\t3/25/2026\t\"two\nlines\"\t1.234\n3\t\t\t\n".to_owned(),
        "1, 2026-03-04, \"Zoë, \"\"Z\"\"\", 1234.5\n2, 2026-03-25, \"two\nlines\", 1.234\n3, , , \n".to_owned(),
        "\"1\",\"2026-03-04\",\"Zoë, \"\"Z\"\"\",\"1234.5\"\n\"2\",\"2026-03-25\",\"two\nlines\",\"1.234\"\n\"3\",\"\",\"\",\"\"\n\"\",\"\",\"\",\"\"\n".to_owned(),
        "1,2026-03-04,\"Zoë, \\\"Z\\\"\",1234.5\r\n2,2026-03-25,two\\\\nlines,1.234\r\n3,,,\r\n".to_owned(),
        "{\"ID\": 1, \"first_day\": \"3/4/2026\", \"name\": \"Zo\\u00eb, \\\"Z\\\"\", \"price\": \"1,234.5\"}\r\n\r\n{\"price\": 1.234, \"name\": \"two\\nlines\", \"id\": 2, \"first_day\": \"3/25/2026\"}\n{\"id\": 3, \"name\": null}".to_owned(),
    ];
    for text in texts {
        assert_eq!(read(COLUMNS, "", &text), ROWS, "{text}");
    }
    let utf16: Vec<u8> = format!("\u{feff}{CLEAN}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    assert_eq!(read(COLUMNS, "", utf16), ROWS);
    let latin = encoding_rs::WINDOWS_1252.encode(CLEAN).0;
    assert_eq!(read(COLUMNS, "WITH ENCODING = 'latin-1'", &latin), ROWS);
    assert!(
        read(COLUMNS, "", &latin)[0].starts_with("line 2, column 3 (name): the text is not valid")
    );
}

#[rstest]
#[case("1,03/04/2026,a,1\n", &["line 1, column 2 (first_day): '03/04/2026' is ambiguous: set DATEORDER"])]
#[case("1,13/04/2026,,\n2,04/13/2026,,\n3,03/04/2026,,\n", &["1 ", "2 ", "line 3, column 2"])]
#[case("1;;\"a\nb\";1\n2;;a;1.234\n", &["1 ", "line 3, column 4 (price): '1.234' is ambiguous: set DECIMALSEP"])]
#[case("1,,\"open,1\n2,,b,2\n3,,\"c\",3\n", &["line 1: a quote is not closed", "2 ", "3 "])]
#[case("1,,a,1\n2,,Smith, John,\n3,,c\n", &["1 ", "line 2: expected 4 fields, but found 5", "line 3: expected 4"])]
#[case(",,a,1\n", &["line 1, column 1 (id): a column of the primary key has no value"])]
#[case("1,,a,1\nid,first_day,name,price\n2,,b,2\n", &["line 1: a row above the header", "2 "])]
#[case("id,nmae\n1,a\n", &["line 1: k.t has no column 'nmae' (did you mean name?)"])]
#[case("id,name,Name\n1,a,b\n", &["line 1: the header has 'Name' twice"])]
#[case(",id,name\n0,1,a\n", &["line 2, column 1: a value without a column; SKIPCOLS = '1'"])]
#[case("{\"id\": 1, \"id\": 2}\n{\"id\": 1} {\"id\": 2}\n{\"id\": 1, \"x\": 2}", &["line 1: 'id' is given twice", "line 2, column 11: not a JSON", "line 3: there is no column 'x'"])]
#[case("[\n{\"id\": 1}\n]", &["JSON Lines has one object on each line"])]
#[case("PK\u{3}\u{4}", &["it is a workbook"])]
fn what_is_not_certain_is_rejected_with_its_place(#[case] file: &str, #[case] starts: &[&str]) {
    let rows = read(COLUMNS, "", file);
    assert_eq!(rows.len(), starts.len(), "{rows:?}");
    assert!(
        rows.iter()
            .zip(starts)
            .all(|(row, start)| row.starts_with(start)),
        "{rows:?}"
    );
}

#[rstest]
#[case("", "a,C:\\new\\dir\r\nb,\"x\\\"\r\n", &[r#""a" "C:\\new\\dir""#, r#""b" "x\\""#])]
#[case("", "a,5\\\" C:\\\\\\\\new\\\\x01\r\n", &[r#""a" "5\" C:\\new\u0001""#])]
#[case("", "a,\"5\\\" C:\\\\dir\"\n", &[r#""a" "5\" C:\\dir""#])]
#[case("WITH ESCAPE = '\"'", "a,\\\\nas\r\n", &[r#""a" "\\\\nas""#])]
#[case("WITH TRIM = true", "a ,\" b\"\n", &[r#""a" " b""#])]
#[case("WITH SHORTROWS = true", "a,b\nc\n", &[r#""a" "b""#, r#""c" null"#])]
#[case("WITH KEEPCR = true", "a,\"b\r\nc\"\r\n", &[r#""a" "b\r\nc""#])]
#[case("WITH NULL = '-'", "a,-\nb,\"-\"\nc,\n", &[r#""a" null"#, r#""b" "-""#, r#""c" """#])]
#[case("WITH HEADER = true", "Key,Text\na,b\n", &[r#""a" "b""#])]
#[case("WITH HEADER = false", "k,v\n", &[r#""k" "v""#])]
#[case("WITH SKIPCOLS = '2' AND SKIPROWS = 1 AND MAXROWS = 2", "a,x,b\nc,x,d\ne,x,f\n", &[r#""c" "d""#])]
#[case("", "a;b,c\n", &["the delimiter could be ',' or ';': set DELIMITER"])]
#[case("WITH SKIPROWS = 1", "k,v\na,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPROWS = 3", "Stock\n\nk,v\na,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPROWS = 1", "k,remark\na,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPROWS = 1 AND HEADER = true", "Stock\nk,v\na,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPROWS = 1 AND HEADER = true", "v,k\nb,a\nd,c\n", &[r#""c" "d""#])]
#[case("WITH MAXROWS = 1", "k,v\na,b\nc,d\n", &[r#""a" "b""#])]
#[case("WITH HEADER = true", "Stock\na,b\n", &[r#""a" "b""#])]
#[case("WITH HEADER = true", "\na,b\n", &[r#""a" "b""#])]
#[case("WITH HEADER = true", "k,v\nk,v\n", &[r#""k" "v""#])]
#[case("WITH HEADER = true", "Key,Text\nk,v\n", &[r#""k" "v""#])]
#[case("", "a,b\r\nk,v\r\n", &[r#""a" "b""#, r#""k" "v""#])]
#[case("", "\"k\",\"v\"\n\"a\",\"b\"\n", &[r#""a" "b""#])]
#[case("", "# rejected: a,b\n", &[r##""# rejected: a" "b""##])]
#[case("WITH SKIPCOLS = '__v'", "k,__v,v\na,0,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPCOLS = '__v'", "k,v\na,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPCOLS = 'V'", "k,V,v\na,0,b\n", &[r#""a" "b""#])]
#[case("WITH SKIPCOLS = 'V'", "k,v\na,b\n", &[r#""a" null"#])]
#[case("WITH SKIPCOLS = '__v, _k'", "{\"_k\": 0, \"k\": \"a\", \"__v\": 0}", &[r#""a" null"#])]
#[case("WITH TRIM = false", "a, b\n", &[r#""a" " b""#])]
#[case("WITH DELIMITER = '§'", "°§\"§\"\n", &[r#""°" "§""#])]
#[case("WITH NULL = 'NA'", "\"a\",\"NA\"\nb,c\n", &[r#""a" null"#, r#""b" "c""#])]
#[case("WITH NULL = 'x,y'", "a,\"x,y\"\n", &[r#""a" null"#])]
#[case("WITH NULL = '\\N' AND ESCAPE = '\\'", "a,\\N\n", &[r#""a" null"#])]
#[case("WITH FORMAT = 'cqlsh' AND ESCAPE = '^'", "a,^\"\\n\r\n", &[r#""a" "\"\n""#])]
fn text_is_read_as_the_file_and_the_options_say(
    #[case] with: &str,
    #[case] file: &str,
    #[case] rows: &[&str],
) {
    assert_eq!(read("k text, v text", with, file), rows);
}

#[test]
fn records_and_escapes_beyond_the_sample_are_read() {
    let rows = (0..3_000).map(|id| format!("{id},\"{}\n\"\r\n", "x".repeat(400 + id % 7)));
    let rows = read(
        "k int, v text",
        "",
        rows.collect::<String>() + "7,a\\\\tb\r\n?,\r\n",
    );
    assert_eq!(rows.len(), 3_002);
    assert!(rows[..3_000].iter().all(|row| row.ends_with("x\\n\"")));
    assert_eq!(rows[3_000], r#"7 "a\tb""#);
    assert!(rows[3_001].starts_with("line 6002, column 1"));
}

#[test]
fn what_was_skipped_or_chosen_is_noted() {
    let file = "Sales\nid;first day;name;price\n;;;\n1;25.03.2026;a ;1,5\n";
    let (_, notes) = dry_run(&table(COLUMNS), "COPY t FROM STDIN", file.as_bytes()).unwrap();
    let expected = [
        "line 2 is the header",
        "read first_day with the day first, as some of its dates must be",
        "read price with a decimal comma",
        "kept the blanks around text, first in line 4; TRIM = true removes them",
        "skipped line 1 above the header: 'Sales'",
        "skipped 1 empty row, at line 3",
    ];
    assert_eq!(notes, expected);
}

#[test]
fn a_header_that_contradicts_the_listed_columns_is_refused_if_both_readings_work() {
    let run = |columns, file: &str| {
        dry_run(
            &table(columns),
            "COPY t (k, v) FROM STDIN WITH HEADER = true",
            file.as_bytes(),
        )
    };
    let error = run("k text, v text", "v,k\na,b\n").unwrap_err().to_string();
    assert!(error.contains("HEADER = false AND SKIPROWS = 1"), "{error}");
    let rows = ["v,k\n1,a\n", "v,k\na,1\n", "k,v\n1,a\n"]
        .map(|file| run("k int, v text", file).unwrap().0);
    assert!(
        rows[2][0].is_ok() && rows.iter().all(|read| *read == rows[2]),
        "{rows:?}"
    );
}

#[test]
fn every_line_is_a_row_or_in_a_note() {
    let file = "Stock\nid,name\n1,a\n\n,\nid,name\n2,b\n3,c\n";
    let statement = "COPY t FROM STDIN WITH SKIPROWS = 3 AND MAXROWS = 7";
    let (rows, notes) = dry_run(&table("id int, name text"), statement, file.as_bytes()).unwrap();
    let expected = [
        "line 2 is the header",
        "skipped 2 lines as the options say, first at line 1",
        "skipped 2 empty rows, first at line 4",
        "skipped 1 repeated header, at line 6",
        "did not read line 8 and those behind it, as MAXROWS says",
    ];
    assert_eq!(
        (rows.len(), notes),
        (1, expected.map(String::from).to_vec())
    );
}

#[rstest]
#[case("", "\"{'1,5': 1.234}\"\n", r#"{"1,5": 1.234}"#)]
#[case("", "\"{'a': '1.234'}\"\n", r#"{"a": 1234}"#)]
#[case("", "{'a': 1.234}\r\n", r#"{"a": 1234}"#)]
#[case("", "\"{'a': 1.234, 'b': 1,5}\"\n", r#"{"a": 1234, "b": 1.5}"#)]
#[case("AND FORMAT = 'cqlsh'", "{'a': 1.234}\n", r#"{"a": 1234}"#)]
fn only_cqlsh_groups_the_digits_of_elements(
    #[case] and: &str,
    #[case] line: &str,
    #[case] map: &str,
) {
    let mut table = table("k int, m int");
    table.columns[1].ty = crate::fuzz::ty("map<text, decimal>");
    let statement = format!("COPY t FROM STDIN WITH THOUSANDSSEP = '.' {and}");
    let (rows, _) = dry_run(&table, &statement, format!("1,{line}").as_bytes()).unwrap();
    let (value, mut json) = (
        values(rows[0].as_ref().unwrap()).nth(1).unwrap(),
        String::new(),
    );
    write::json(&table.columns[1].ty, value, &mut json);
    assert_eq!(json, map);
}

#[test]
fn a_large_window_is_no_damage() {
    let rows = read("k text", "", b"\x28\xb5\x2f\xfd\x00\xa0\x11\x00\x00a\n");
    assert!(rows[0].contains("--long=31"), "{rows:?}");
}

#[test]
fn a_line_of_commas_is_not_split() {
    let rows = read(
        "k int, v text",
        "",
        format!("{}\n1,a\n", ",".repeat(70_000)),
    );
    assert_eq!(
        rows,
        ["line 1: the row has more than 65,535 fields", r#"1 "a""#]
    );
}

#[rstest]
#[case("cp932", b"\x87\x40", "①")]
#[case("CP949", b"\x81\x41", "갂")]
#[case("iso8859_15", b"\xa4", "€")]
fn encodings_have_their_python_names(#[case] name: &str, #[case] file: &[u8], #[case] text: &str) {
    assert_eq!(
        read("k text", &format!("WITH ENCODING = '{name}'"), file),
        [format!("\"{text}\"")]
    );
}

#[rstest]
fn compressed_files_are_read_unless_they_are_cut_off(
    #[values(Compression::Gzip, Compression::Zstd)] compression: Compression,
) {
    let pack = |text: &str| {
        let mut compressor = Compressor::new(Vec::new(), Some(compression)).unwrap();
        compressor.write(text.as_bytes()).unwrap();
        compressor.finish().unwrap()
    };
    let first = pack(&CLEAN[..40]);
    let file = [first.clone(), pack(&CLEAN[40..])].concat();
    assert_eq!(read(COLUMNS, "", &file), ROWS);
    for len in (4..file.len()).filter(|len| *len != first.len()) {
        let rows = read(COLUMNS, "", &file[..len]);
        assert!(rows[0].contains("damaged or cut off"), "{len}: {rows:?}");
    }
}

fn content(name: &str, file: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut input = Input::new(name, Box::new(std::io::Cursor::new(file.to_vec())), None)?;
    input.fill(1 << 20)?;
    Ok(input.window().0.to_vec())
}

#[rstest]
#[case("a.csv.gz", Compression::Gzip, b"")]
#[case("a.csv.GZ.1", Compression::Gzip, b"")]
#[case("a.jsonl.zst", Compression::Zstd, b"")]
#[case::pzstd("a.zst", Compression::Zstd, b"\x50\x2a\x4d\x18\x04\0\0\0\x10\0\0\0")]
fn no_beginning_of_a_compressed_file_passes_for_all_of_it(
    #[case] name: &str,
    #[case] compression: Compression,
    #[case] front: &[u8],
) {
    for text in ["", CLEAN] {
        let mut compressor = Compressor::new(front.to_vec(), Some(compression)).unwrap();
        compressor.write(text.as_bytes()).unwrap();
        let file = compressor.finish().unwrap();
        assert_eq!(content(name, &file).unwrap(), text.as_bytes());
        let zeros = vec![0; file.len()];
        for rest in (0..file.len()).map(|len| &file[..len]).chain([&zeros[..]]) {
            let error = content(name, rest).unwrap_err().to_string();
            assert!(error.contains("damaged or cut off"), "{rest:?}: {error}");
        }
    }
}

#[test]
fn a_plain_file_may_be_empty_or_have_the_name_of_a_compressed_one() {
    assert_eq!(content("a.csv", b"").unwrap(), b"");
    assert_eq!(content("a.csv.gz", b"1\n").unwrap(), b"1\n");
}

const TRICKY: &str = "([,;|\t\r\n\"'\\\\ #={\u{feff}anxé]|NULL|\\\\\\\\n){0,5}";

fn shown(rows: &[(Option<String>, Option<String>)]) -> Vec<String> {
    let json = |text: &Option<String>| serde_json::to_string(text).unwrap();
    rows.iter()
        .enumerate()
        .map(|(id, (a, b))| format!("{id} {} {}", json(a), json(b)))
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn an_export_is_imported_exactly(
        rows in prop::collection::vec((prop::option::of(TRICKY), prop::option::of(TRICKY)), 1..4),
        with in prop::sample::select(vec![
            "", "WITH HEADER = true", "WITH ESCAPEFORMULAS = true", "WITH ESCAPE = '\\'", "WITH NULL = 'a'",
            "WITH DELIMITER = ' ' AND QUOTE = ''''", "WITH FORMAT = 'jsonl'",
        ]),
    ) {
        let columns = "id int, one text, two text";
        let options = Options::parse(&Statement::parse(&format!("COPY t TO STDOUT {with}")).unwrap()).unwrap();
        let encoder = Encoder::new(table(columns).columns, &options);
        let mut file = encoder.header();
        for (id, (a, b)) in (0_i32..).zip(&rows) {
            let [a, b] = [a, b].map(|text| text.as_deref().map(str::as_bytes));
            encoder.row(&[Some(&id.to_be_bytes()), a, b], &mut file);
        }
        prop_assert_eq!(read(columns, with, &file), shown(&rows), "{:?}", file);
        if with.is_empty() {
            let mut other = csv::ReaderBuilder::new().has_headers(false).from_reader(file.as_bytes());
            let firsts: Vec<String> = other.records().map(|record| record.unwrap()[1].to_owned()).collect();
            prop_assert!(firsts.into_iter().eq(rows.into_iter().map(|row| row.0.unwrap_or_default())));
        }
    }

    #[test]
    fn what_another_writer_wrote_is_read(rows in prop::collection::vec((TRICKY, TRICKY), 1..4)) {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(["id", "one", "two"]).unwrap();
        for (id, (a, b)) in rows.iter().enumerate() {
            writer.write_record([&id.to_string(), a, b]).unwrap();
        }
        let rows: Vec<_> = rows.into_iter().map(|(a, b)| (Some(a), Some(b))).collect();
        let read = read("id int, one text, two text", "WITH ESCAPE = '\"' AND NULL = '?'", writer.into_inner().unwrap());
        prop_assert_eq!(read, shown(&rows));
    }

    #[test]
    fn no_input_panics(
        text in "(COPY t FROM STDIN WITH |id|name|day|sep=|Mar|pm|2026|20260304T|é|\u{feff}|[0-9]{1,3}|[-+/.,:;eTZ \r\n\"'\\\\\\[\\]{}()=]){0,14}",
        bytes in prop::collection::vec(any::<u8>(), 0..20),
    ) {
        crate::fuzz::copy(text.as_bytes());
        crate::fuzz::copy(&bytes);
    }
}
