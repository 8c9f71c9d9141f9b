//! The command `generate`. `tests/clients` compiles its code, and runs that against a node.

#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests")]

use std::fs;
use std::path::PathBuf;

use rstest::rstest;
use schema_dsl::cli::{Outcome, run};
use schema_dsl::generate::HEADER;
use tempfile::TempDir;

const TABLE: &str = "table k.t {\npartition id int\n}";

const DATA: &str = "\
naming: {type: pascal, field: snake, parameter: camel, function: camel, constant: upper_snake, value: pascal}
reserved: {all: [fun], type: [GetTParams]}
escape: '\\u{}'
comment: [['*/', '* /']]
types:
  int: {code: Int}
  text: {code: String}
  list: {code: 'List<{{ arguments[0].code }}>'}
  row: {code: '{{ name }}'}
";

/// A folder with a schema file.
struct Project(TempDir);

impl Project {
    fn new(declarations: &str) -> Self {
        let project = Self(TempDir::new().unwrap());
        project.declare(declarations);
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn declare(&self, declarations: &str) {
        let text = format!("keyspace k {{ replication = 1 }}\n{declarations}\n");
        fs::write(self.path("app.tables"), text).unwrap();
    }

    /// The outcome, and all that was printed. `@` stands for the folder.
    fn generate(&self, options: &str) -> (Outcome, String) {
        let folder = self.0.path().to_str().unwrap();
        let words = format!("generate @/app.tables {options}");
        let arguments = Vec::from_iter(words.split(' ').map(|word| word.replace('@', folder)));
        let (mut out, mut problems) = (Vec::new(), Vec::new());
        let outcome = run(&arguments, &mut out, &mut problems).unwrap();
        (
            outcome,
            String::from_utf8([out, problems].concat()).unwrap(),
        )
    }

    /// With a language of its own.
    fn render(&self, template: &str) -> (Outcome, String) {
        fs::write(self.path("language.yaml"), DATA).unwrap();
        fs::write(self.path("main.jinja"), "{% include 'part.jinja' %}").unwrap();
        fs::write(self.path("part.jinja"), template).unwrap();
        self.generate("--templates @")
    }
}

#[track_caller]
fn expect((outcome, printed): (Outcome, String), expected: Outcome, part: &str) {
    assert!(
        outcome == expected && printed.contains(part),
        "{outcome:?}: {printed}"
    );
}

#[test]
fn check_fails_on_missing_or_stale_output_and_writes_nothing() {
    let project = Project::new(TABLE);
    let (write, check) = (
        "-l python -o @/app/db.py",
        "-l python -o @/app/db.py --check",
    );
    expect(
        project.generate(check),
        Outcome::Found,
        "db.py does not exist; correct --output",
    );
    assert!(!project.path("app").exists());
    expect(project.generate(write), Outcome::Fine, "wrote");
    let code = fs::read_to_string(project.path("app/db.py")).unwrap();
    fs::write(project.path("app/db.py"), code.replace('\n', "\r\n")).unwrap();
    expect(project.generate(check), Outcome::Fine, "is up to date");
    project.declare("table k.t {\npartition id text\n}");
    expect(project.generate(check), Outcome::Found, "is stale");
    expect(project.generate(write), Outcome::Fine, "wrote");
    expect(project.generate(check), Outcome::Fine, "is up to date");
}

#[rstest]
fn a_handwritten_file_is_not_replaced(#[values("-l python", "--templates @")] language: &str) {
    let project = Project::new(TABLE);
    expect(project.render("no header"), Outcome::Fine, "no header");
    let text = format!("import sys\n\nprint({HEADER:?} in sys.stdin.read())");
    fs::write(project.path("main.py"), &text).unwrap();
    expect(
        project.generate(&format!("{language} -o @/main.py")),
        Outcome::Impossible,
        "not generated code",
    );
    assert_eq!(fs::read_to_string(project.path("main.py")).unwrap(), text);
}

#[test]
fn constraints_and_masks_decide_what_can_be_null() {
    let project = Project::new(
        "table k.t {\npartition id int\ncolumn age int? @check(\"age > 0\")\ncolumn pin int @mask_null\n}",
    );
    let template = "{% for one in statements[0].row.fields + statements[1].parameters %}\
        {{ one.name }}{{ '?' if one.nullable else '' }}{{ '!' if one.unsettable | default(false) else '' }};{% endfor %}";
    assert_eq!(
        project.render(template),
        (Outcome::Fine, "id;age?;pin?;id;age!;pin;".to_owned())
    );
}

#[test]
fn a_get_returns_what_an_insert_or_a_mask_can_leave() {
    let project = Project::new(
        "enum Stage : text { open, paid }\n\
         table k.t {\npartition id int\nclustering item int\nstatic owner text\ncolumn stage Stage @mask_default\n}",
    );
    let (outcome, code) = project.generate("-l rust");
    assert_eq!(outcome, Outcome::Fine, "{code}");
    let (_, row) = code.split_once("pub struct TRow {").unwrap();
    let (row, _) = row.split_once('}').unwrap();
    assert!(
        row.contains("owner: Option<String>") && row.contains("stage: String"),
        "{row}"
    );
}

#[rstest]
#[case("list<Stage> @mask_default", "list[Stage]")]
#[case("frozen<list<Stage>> @mask_replace(\"['hidden']\")", "list[str]")]
#[case("tuple<int, Stage> @mask_default", "tuple[int, str]")]
#[case("Step @mask_default", "StepRaw")]
#[case("frozen<job> @mask_default", "JobRaw")]
#[case("frozen<job> @mask_null", "Job | None")]
#[case("frozen<spot> @mask_default", "Spot")]
#[case("frozen<spot> @mask_replace(\"{x: 0}\")", "SpotRaw")]
fn a_masked_column_has_a_type_for_what_its_mask_gives(#[case] column: &str, #[case] ty: &str) {
    let project = Project::new(&format!(
        "enum Stage : text {{ open, paid }}\ntuple Step {{ stage Stage, note text? }}\n\
         type k.job {{ step Step }}\ntype k.spot {{ x int, y int }}\n\
         table k.t {{\npartition id int\ncolumn c {column}\n}}"
    ));
    let (outcome, code) = project.generate("-l python");
    assert_eq!(outcome, Outcome::Fine, "{code}");
    assert!(code.contains(&format!("\n    c: {ty}\n")), "{code}");
    assert_eq!(
        code.contains("\n    step: StepRaw | None\n"),
        ty == "JobRaw"
    );
}

#[rstest]
#[case("go", "my_app2", Outcome::Fine, "package my_app2\n")]
#[case(
    "java",
    "com.example.notify",
    Outcome::Fine,
    "package com.example.notify;"
)]
#[case(
    "go",
    "my-app",
    Outcome::Impossible,
    "invalid --package `my-app`: write letters"
)]
#[case("go", "com.example", Outcome::Impossible, "invalid --package")]
#[case("go", "_", Outcome::Impossible, "invalid --package")]
#[case("go", "type", Outcome::Impossible, "`type` is a reserved word")]
#[case("java", "com.my-app", Outcome::Impossible, "join such parts with `.`")]
#[case("java", "com..app", Outcome::Impossible, "invalid --package")]
#[case("java", "com.2fa", Outcome::Impossible, "invalid --package")]
#[case("java", "com.new.app", Outcome::Impossible, "`new` is a reserved word")]
fn a_package_is_valid_or_refused(
    #[case] language: &str,
    #[case] package: &str,
    #[case] outcome: Outcome,
    #[case] part: &str,
) {
    let options = format!("-l {language} --package {package}");
    expect(Project::new(TABLE).generate(&options), outcome, part);
}

#[test]
fn a_java_class_is_not_named_like_a_type_that_it_uses() {
    let generated = Project::new(TABLE).generate("-l java --package shop -o @/Row.java");
    expect(generated, Outcome::Impossible, "cannot name a Java class");
}

#[test]
fn another_language_needs_only_a_folder() {
    let project = Project::new(
        "table k.t {\npartition id int\ncolumn fun list<text>\n}\n\
         /// Ends */ early.\nstatement k.touch(id) $$ UPDATE t SET fun = fun + ['\"'] WHERE id = :id $$",
    );
    let template = "{% for s in statements %}{{ s.name }}(\
        {% for p in s.parameters %}{{ p.name }}: {{ p.type.code }}{{ '?' if p.unsettable else '' }};{% endfor %}\
        ) {{ s.returns }}{{ ' again' if s.idempotent else '' }}\n{% endfor %}\
        {{ statements[-1].doc | comment('* ') }} {{ statements[-1].cql | literal }}";
    let expected = "getT(id: Int;) optional again\n\
        insertT(id: Int;fun_: List<String>?;) nothing again\n\
        deleteT(id: Int;) nothing again\n\
        touch(id: Int;) nothing\n\
        * Ends * / early. \"UPDATE k.t SET fun = fun + ['\\\"'] WHERE id = ?\"";
    assert_eq!(
        project.render(template),
        (Outcome::Fine, expected.to_owned())
    );
}

#[rstest]
#[case("HTTPServer_id", "http_server_id HttpServerId")]
#[case("2fa", "x2fa X2fa")]
#[case("größe", "größe Größe")]
#[case("名前", "名前 X名前")]
#[case("İl", "il İl")]
#[case("ﬁle²", "file2 File2")]
#[case("a🅰'b", "a_b AB")]
fn names_become_identifiers(#[case] name: &str, #[case] expected: &str) {
    let project = Project::new(&format!("table k.t {{\npartition \"{name}\" int\n}}"));
    let template =
        "{% set f = records[0].fields[0] %}{{ f.name }} {{ f.cql_name | case('pascal') }}";
    assert_eq!(
        project.render(template),
        (Outcome::Fine, expected.to_owned())
    );
}

#[test]
fn a_name_of_two_keyspaces_gets_its_keyspace() {
    let other = "keyspace l { replication = 1 }\ntable l.t {\npartition id int\n}";
    let project = Project::new(&format!(
        "{TABLE}\n{other}\ntable l.u {{\npartition id int\n}}"
    ));
    let names = project.render("{{ records | map(attribute='name') | join(' ') }}");
    assert_eq!(names, (Outcome::Fine, "KTRow LTRow URow".to_owned()));
}

#[rstest]
#[case(
    "column user_id int\ncolumn \"userId\" int\n}",
    "`user_id` and `userId` both need the name `user_id`"
)]
#[case(
    "column type int\ncolumn type_ int\n}",
    "`type` and `type_` both need the name `type"
)]
#[case("column \"%\" int\n}", "`%` has no letter or digit")]
#[case(
    "}\ntype k.t_row { a int }",
    "the type `k.t_row` and the table `k.t` both need the name `TRow`"
)]
#[case(
    "}\nstatement k.get_t() @scans $$ SELECT id FROM t $$",
    "the table `k.t` and the statement `k.get_t` both need"
)]
fn names_that_collide_are_one_error(
    #[case] rest: &str,
    #[case] message: &str,
    #[values("python", "rust")] language: &str,
) {
    let project = Project::new(&format!("table k.t {{\npartition id int\n{rest}"));
    let result = project.generate(&format!("-l {language} -o @/out"));
    assert_eq!(result.1.matches("error[S0504]").count(), 1, "{}", result.1);
    expect(result, Outcome::Found, message);
    assert!(!project.path("out").exists());
}

#[rstest]
#[case("python", "vector<frozen<list<frozen<u>>>, 2>", "inside a vector")]
#[case(
    "rust",
    "tuple<int, int, int, int, int, int, int, int, int, int, int, int, int>",
    "at most 12"
)]
fn a_type_that_the_driver_cannot_carry_is_an_error(
    #[case] language: &str,
    #[case] ty: &str,
    #[case] reason: &str,
) {
    let project = Project::new(&format!(
        "type k.u {{ a int }}\ntable k.t {{\npartition id int\ncolumn c {ty}\n}}"
    ));
    let result = project.generate(&format!("-l {language}"));
    assert_eq!(result.1.matches("error[S0505]").count(), 1, "{}", result.1);
    expect(result, Outcome::Found, reason);
}

#[rstest]
#[case("{{ missing }}", Outcome::Impossible, "(in part.jinja:1)")]
#[case("{% if %}", Outcome::Impossible, "(in part.jinja:1)")]
#[case(
    "{{ fail('give --package') }}",
    Outcome::Impossible,
    "error: give --package\n"
)]
#[case(
    "{{ unique('type', 'A', 1) }}",
    Outcome::Impossible,
    "(in part.jinja:1)"
)]
#[case(
    "{{ unique('type', 'TRow', statements[1]) }}",
    Outcome::Found,
    "both need the name `TRow`"
)]
#[case(
    "{{ unique('type', 'GetTParams', statements[0]) }}",
    Outcome::Found,
    "generated code uses itself"
)]
fn a_template_that_fails_says_why(
    #[case] template: &str,
    #[case] outcome: Outcome,
    #[case] part: &str,
) {
    expect(Project::new(TABLE).render(template), outcome, part);
}

#[test]
fn a_folder_that_lacks_something_says_what() {
    let project = Project::new("table k.t {\npartition id uuid\n}");
    expect(
        project.generate("--templates @"),
        Outcome::Impossible,
        "language.yaml",
    );
    expect(
        project.render(""),
        Outcome::Found,
        "`uuid`: the language has no type for it",
    );
    fs::write(
        project.path("language.yaml"),
        DATA.replace("camel", "kebab"),
    )
    .unwrap();
    expect(
        project.generate("--templates @"),
        Outcome::Impossible,
        "kebab",
    );
}
