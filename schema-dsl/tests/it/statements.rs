//! What may be null in a declared statement, and what it must admit to.

#![expect(clippy::unwrap_used, reason = "tests")]

use rstest::rstest;
use schema_dsl::breaking::Category;
use schema_dsl::diagnostic::{Diagnostic, has_errors, render};
use schema_dsl::model::{Model, Type};
use schema_dsl::statements::{Planner, broken, compare};
use schema_dsl::{Severity, Sources, compile};

const TABLES: &str = r#"
keyspace k { replication = 1 }

tuple Place { shelf text, floor int? }

type k.address { street text, zip int? }

table k.t {
    partition id    int
    column    age   int? @check("age > 0")
    column    pin   int @mask_null
    column    home  address
    column    place Place?
    column    city  text?
    column    name  text?

    index t_by_city on city
    index t_by_name on name using sai
}

table k.carts {
    partition  id     int
    clustering item   text
    static     owner  text
    column     amount int
}
"#;

/// The model, and the report of its errors if it has any.
fn checked(text: String) -> (Model, Option<String>) {
    let mut sources = Sources::new();
    sources.add("a.tables", text);
    let (model, found) = compile(&sources);
    (model, has_errors(&found).then(|| render(&sources, &found)))
}

/// The columns of a read, with a `?` behind those that can be null.
fn columns(cql: &str) -> String {
    let (model, _) = checked(TABLES.to_owned());
    let typed = Planner::new(&model).type_cql("k", cql).unwrap();
    let all = typed.columns.iter();
    let all = all.map(|one| format!("{}{}", one.name, if one.is_nullable { "?" } else { "" }));
    Vec::from_iter(all).join(" ")
}

#[rstest]
#[case("SET age = :v WHERE id = 1", false)]
#[case("SET home.street = :v WHERE id = 1", false)]
#[case("SET home.zip = :v WHERE id = 1", true)]
#[case("SET home = {street: :v} WHERE id = 1", false)]
#[case("SET place = (:v, 1) WHERE id = 1", false)]
#[case("SET place = ('a', :v) WHERE id = 1", true)]
#[case("SET name = 'a' WHERE id = 1 IF age >= :v", false)]
#[case("SET name = 'a' WHERE id = 1 IF age != :v", true)]
fn null_is_refused_where_it_could_only_fail(#[case] rest: &str, #[case] is_taken: bool) {
    let (_, report) = checked(format!("{TABLES}statement k.s(v?) $$ UPDATE t {rest} $$"));
    let is_about_null = report
        .as_ref()
        .map(|one| one.contains("`v` cannot be null here"));
    assert_eq!(is_about_null, (!is_taken).then_some(true), "{report:?}");
}

#[rstest]
#[case("SELECT id, pin FROM t WHERE id = 1", "id pin?")]
#[case(
    "SELECT item, amount FROM carts WHERE amount > 0 ALLOW FILTERING",
    "item amount"
)]
#[case(
    "SELECT item, amount FROM carts WHERE amount IS NULL ALLOW FILTERING",
    "item? amount?"
)]
#[case(
    "SELECT item, amount FROM carts WHERE id = 1 AND item = 'a' AND amount IS NULL ALLOW FILTERING",
    "item amount?"
)]
#[case(
    "SELECT item, owner FROM carts WHERE id = 1 AND item = 'a'",
    "item owner?"
)]
fn masks_statics_and_tests_for_null_make_columns_nullable(
    #[case] cql: &str,
    #[case] expected: &str,
) {
    assert_eq!(columns(cql), expected);
}

#[rstest]
#[case("city = :v", false)]
#[case("id IN (1, 2) AND city = :v", true)]
#[case("name LIKE :v", false)]
#[case("name LIKE :v ALLOW FILTERING", true)]
fn an_index_that_is_not_used_hides_no_filter(#[case] relations: &str, #[case] filters: bool) {
    let (model, _) = checked(TABLES.to_owned());
    let typed = Planner::new(&model).type_cql("k", &format!("SELECT id FROM t WHERE {relations}"));
    assert_eq!(typed.unwrap().filters, filters);
}

#[test]
fn only_more_rows_break_an_application() {
    let [plain, unique] = ["using sai", "unique"].map(|kind| {
        let (model, report) = checked(format!(
            "keyspace k {{ replication = 1 }}\n\
             table k.t {{\noptions {{ transactional_mode = full }}\n\
             partition id int\ncolumn email text?\nindex by_email on email {kind}\n}}\n\
             statement k.s(email) $$ SELECT id FROM t WHERE email = :email $$"
        ));
        assert_eq!(report, None);
        model
    });
    assert!(broken(&plain, &unique, Severity::Error).is_empty());
    let found = broken(&unique, &plain, Severity::Error);
    assert!(
        matches!(found.as_slice(), [only] if only.message.contains("can return several rows")),
        "{found:?}"
    );
}

/// A strongly consistent table with enums, of which `stage` has that mask.
fn orders(mask: &str) -> String {
    format!(
        "keyspace k {{ replication = 1 }}\n\
         /// Doc.\nenum Stage : text {{ open, paid, retired lost }}\n\
         /// Doc.\nenum Level : int {{ low = 1, high = 5 }}\n\
         table k.t {{\noptions {{ transactional_mode = full }}\npartition id int\n\
         column stage Stage {mask}\ncolumn level Level\ncolumn history list<Stage>\n}}\n"
    )
}

/// Checks that a statement on `orders` has one diagnostic with that text, or none.
#[track_caller]
fn expect_report(cql: &str, expected: Option<&str>) {
    let mut sources = Sources::new();
    sources.add(
        "a.tables",
        format!("{}statement k.s() $$ {cql} $$", orders("")),
    );
    let (_, found) = compile(&sources);
    let report = render(&sources, &found);
    assert_eq!(found.len(), usize::from(expected.is_some()), "{report}");
    assert!(report.contains(expected.unwrap_or_default()), "{report}");
}

#[rstest]
#[case(
    "UPDATE t SET stage = 'opne' WHERE id = 1",
    Some("'opne' is no value of the enum `Stage`")
)]
#[case("INSERT INTO t (id, level) VALUES (1, 2)", Some("write one of 1, 5"))]
#[case(
    "UPDATE t SET history += ['opne'] WHERE id = 1",
    Some("'opne' is no value")
)]
#[case(
    "DELETE FROM t WHERE id = 1 IF stage IN ('open', 'piad')",
    Some("'piad' is no value")
)]
#[case(
    "SELECT coalesce(stage, 'none') AS s FROM t WHERE id = 1",
    Some("'none' is no value")
)]
#[case("UPDATE t SET stage = 'lost' WHERE id = 1", Some("'lost' is no value"))]
#[case("UPDATE t SET stage = 'open' WHERE id = 1 IF stage = 'lost'", None)]
#[case("UPDATE t SET level = 5 WHERE id = 1 IF level < 3", None)]
fn a_literal_must_be_a_value_of_its_enum(#[case] cql: &str, #[case] expected: Option<&str>) {
    expect_report(cql, expected);
}

#[rstest]
#[case("", "", Some("add `[applied]`"))]
#[case("SELECT a.level;", "", Some("add `[applied]`"))]
#[case("SELECT [applied];", "", None)]
#[case(
    "SELECT [applied];",
    "ELSE DELETE FROM t WHERE id = 3;",
    Some("add `[branch]`")
)]
#[case("SELECT [branch];", "ELSE DELETE FROM t WHERE id = 3;", None)]
fn a_transaction_that_hides_its_outcome_gets_a_warning(
    #[case] select: &str,
    #[case] otherwise: &str,
    #[case] expected: Option<&str>,
) {
    let cql = format!(
        "BEGIN TRANSACTION LET a = (SELECT * FROM t WHERE id = 1); {select} \
         IF a.level > 2 THEN DELETE FROM t WHERE id = 2; {otherwise} END IF COMMIT TRANSACTION"
    );
    expect_report(&cql, expected);
}

#[rstest]
#[case("@mask_default", false)]
#[case("@mask_inner(1, null)", false)]
#[case("@mask_replace(\"hidden\")", false)]
#[case("@mask_replace(\"open\")", true)]
#[case("@mask_null", true)]
fn a_mask_that_leaves_the_enum_is_read_as_stored(
    #[case] mask: &str,
    #[case] is_read_as_enum: bool,
) {
    let (model, report) = checked(orders(mask));
    assert_eq!(report, None);
    let planner = Planner::new(&model);
    let typed = |cql: &str| planner.type_cql("k", cql).unwrap();
    let stage = Type::Enum("Stage".to_owned());
    let read = typed("SELECT stage FROM t WHERE id = 1");
    assert_eq!(read.columns.first().unwrap().ty == stage, is_read_as_enum);
    let write = typed("UPDATE t SET stage = ? WHERE id = 1");
    assert_eq!(write.parameters.first().unwrap().ty, stage);
}

#[rstest]
#[case("history FROM t", "list<text>", false)]
#[case("coalesce(stage, hidden) AS s FROM t", "text", false)]
#[case("coalesce(stage, 'open') AS s FROM t", "Stage", false)]
#[case("job FROM t", "job", true)]
#[case("job.stage FROM t", "text", false)]
#[case("step FROM t", "Step", true)]
#[case("plain FROM t", "job", false)]
#[case("mask_default(plain) AS p FROM t", "job", true)]
#[case("plain FROM CHANGES(t)", "job", true)]
fn a_result_that_can_leave_its_type_is_raw(
    #[case] selection: &str,
    #[case] ty: &str,
    #[case] is_raw: bool,
) {
    let (model, report) = checked(
        r#"keyspace k { replication = 1 }
        enum Stage : text { open, paid }
        tuple Step { stage Stage, note text? }
        type k.job { stage Stage }
        table k.t {
            options { cdc = true }
            partition id int
            column stage Stage
            column hidden Stage @mask_default
            column history frozen<list<Stage>> @mask_replace("['hidden']")
            column job frozen<job> @mask_default
            column step Step @mask_default
            column plain job
        }
        statement k.s(id) $$ SELECT id FROM t WHERE id = :id $$"#
            .to_owned(),
    );
    assert_eq!(report, None);
    let test = if selection.contains("CHANGES") {
        "position > ?"
    } else {
        "id = ?"
    };
    let typed = Planner::new(&model)
        .type_cql("k", &format!("SELECT {selection} WHERE {test}"))
        .unwrap();
    let signature = typed.signature(model.statements.first().unwrap());
    assert!(
        signature.replace('?', "").ends_with(&format!(" {ty})")),
        "{signature}"
    );
    assert_eq!(typed.columns.first().unwrap().is_raw, is_raw);
}

#[test]
fn a_write_that_stops_being_idempotent_is_named() {
    let files = |options: &str, mark: &str| {
        let (model, report) = checked(format!(
            "keyspace k {{ replication = 1 }}\ntable k.t {{\n{options}\npartition id int\n}}\n\
             statement k.s(id) {mark} $$ DELETE FROM t WHERE id = :id $$"
        ));
        assert_eq!(report, None);
        model
    };
    let strong = "options { transactional_mode = full }";
    let promised = files(strong, "@idempotent");
    let is_named = |found: Vec<Diagnostic>| matches!(found.as_slice(), [only] if only.message.contains("`k.s` is no longer idempotent"));
    let mut found = broken(&files("", ""), &promised, Severity::Error);
    let generated = found.pop().unwrap().message;
    assert!(
        generated.contains("generated writes of `k.t` are no longer idempotent"),
        "{generated}"
    );
    assert!(is_named(found));
    assert!(is_named(compare(
        &promised,
        &files(strong, ""),
        Category::Api
    )));
    assert!(compare(&promised, &promised, Category::Api).is_empty());
}

/// The report for a statement on a plain table, which has those further lines.
fn advice(lines: &str, marks: &str, cql: &str) -> Option<String> {
    let (_, report) = checked(format!(
        "keyspace k {{ replication = 1 }}\n\
         table k.t {{\npartition id int\nclustering day int\ncolumn a text?\ncolumn \"Full name\" text?\n\
         column tags map<text, int>\ncolumn v vector<float, 2>?\n{lines}\n}}\n\
         statement k.s() {marks} $$ {cql} $$"
    ));
    report
}

#[rstest]
#[case(
    "BEGIN TRANSACTION SELECT a FROM t WHERE id = 1 AND day = 1; COMMIT TRANSACTION",
    &["options { transactional_mode = full }"]
)]
#[case("SELECT * FROM CHANGES(t)", &["options { cdc = true }"])]
#[case("SELECT id FROM t WHERE a = 'x'", &["index t_by_a on a using sai"])]
#[case(
    "SELECT id FROM t WHERE \"Full name\" = 'x' AND tags CONTAINS KEY 'x'",
    &[
        "index t_by_full_name on \"Full name\" using sai",
        "index t_by_keys_tags on keys(tags) using sai",
    ]
)]
#[case("SELECT id FROM t ORDER BY v ANN OF [1, 2] LIMIT 1", &["index t_by_v on v using sai"])]
fn the_lines_that_are_advised_mend_the_statement(#[case] cql: &str, #[case] lines: &[&str]) {
    let report = advice("", "", cql).unwrap();
    let is_named = |line: &&str| report.contains(&format!("`{line}`"));
    assert!(lines.iter().all(is_named), "{report}");
    assert!(
        !report.contains("CREATE") && !report.contains("ALTER"),
        "{report}"
    );
    assert_eq!(advice(&lines.join("\n"), "", cql), None);
}

#[rstest]
#[case("SELECT lower(a) FROM t", "as a `function`; to search")]
#[case("SELECT lower(a) FROM t", "using sai { case_sensitive = false }`")]
#[case("SELECT nullif(a, a) FROM t", "`called_on_null_input = true`")]
#[case("SELECT array_agg(a) FROM t", "as an `aggregate`")]
#[case(
    "SELECT id FROM t WHERE a = 'x' ORDER BY v ANN OF [1, 2] LIMIT 1",
    "`index NAME on COLUMN using sai`"
)]
fn advice_names_declarations(#[case] cql: &str, #[case] expected: &str) {
    let report = advice("index by_v on v using sai", "", cql).unwrap();
    assert!(report.contains(expected), "{report}");
}

#[rstest]
#[case("a = 'x'", "", "@scans @filters")]
#[case("a = 'x'", "@filters", "@scans")]
#[case("id = 1 AND a = 'x'", "", "@filters")]
#[case("id > 1", "", "@scans @filters")]
fn a_filter_takes_one_round(#[case] relations: &str, #[case] marks: &str, #[case] missing: &str) {
    let cql = format!("SELECT day FROM t WHERE {relations}");
    let report = advice("", marks, &cql).unwrap();
    let help = format!("`ALLOW FILTERING` at the end of the SELECT, and `{missing}` after");
    assert!(report.contains(&help), "{report}");
    let (marks, cql) = (
        format!("{marks} {missing}"),
        format!("{cql} ALLOW FILTERING"),
    );
    assert_eq!(advice("", &marks, &cql), None);
}

#[rstest]
#[case(Category::Disk, false)]
#[case(Category::Wire, false)]
#[case(Category::Api, true)]
#[case(Category::Doc, true)]
fn a_removed_statement_names_the_levels_at_which_it_fails(
    #[case] level: Category,
    #[case] fails: bool,
) {
    let (old, _) = checked(format!(
        "{TABLES}statement k.s() $$ DELETE FROM t WHERE id = 1 $$"
    ));
    let (new, _) = checked(TABLES.to_owned());
    let found = compare(&old, &new, level);
    assert_eq!(has_errors(&found), fails);
    let option = format!("`--level {}`", level.word());
    assert_eq!(format!("{found:?}").contains(&option), fails, "{found:?}");
}
