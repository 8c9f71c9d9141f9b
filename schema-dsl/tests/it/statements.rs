//! What may be null in a declared statement, and what it must admit to.

#![expect(clippy::unwrap_used, reason = "tests")]

use rstest::rstest;
use schema_dsl::diagnostic::{has_errors, render};
use schema_dsl::model::Model;
use schema_dsl::statements::{Planner, broken};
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
    "SELECT id, owner FROM carts WHERE owner IS NULL ALLOW FILTERING",
    "id owner?"
)]
fn a_mask_or_a_test_for_null_makes_columns_nullable(#[case] cql: &str, #[case] expected: &str) {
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
