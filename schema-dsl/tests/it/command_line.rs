//! The command line as a user meets it.

#![expect(clippy::unwrap_used, reason = "tests")]

use schema_dsl::cli::{Outcome, run};

fn data(path: &str) -> String {
    format!("{}/testdata/{path}", env!("CARGO_MANIFEST_DIR"))
}

/// Outcome, standard output, standard error.
fn command(arguments: &[&str]) -> (Outcome, String, String) {
    let arguments: Vec<String> = arguments
        .iter()
        .map(|&argument| argument.to_owned())
        .collect();
    let (mut out, mut problems) = (Vec::new(), Vec::new());
    let outcome = run(&arguments, &mut out, &mut problems).unwrap();
    (
        outcome,
        String::from_utf8(out).unwrap(),
        String::from_utf8(problems).unwrap(),
    )
}

#[test]
fn check_prints_everything_that_is_wrong_in_all_files() {
    let (outcome, _, problems) = command(&["check", &data("check")]);
    assert_eq!(outcome, Outcome::Found);
    for file in ["codegen", "names", "syntax", "tables", "types"] {
        assert!(
            file == "codegen" || problems.contains(&format!("{file}.tables:")),
            "{file}"
        );
    }
    let (outcome, out, problems) = command(&["check", "--ids", &data("generate/tablets.tables")]);
    assert_eq!((outcome, problems.as_str()), (Outcome::Fine, ""));
    assert!(
        out.starts_with("fd4f7a46-96bd-3e73-91bf-99eb77e82a5c system.tablets\n"),
        "{out}"
    );
}

#[test]
fn fmt_says_what_is_not_in_layout() {
    let (outcome, out, _) = command(&["fmt", "--check", &data("fmt/comments.tables")]);
    assert_eq!(outcome, Outcome::Found);
    assert!(out.contains("is not formatted"), "{out}");
    let (outcome, out, _) = command(&["fmt", "--check", &data("generate")]);
    assert_eq!((outcome, out.as_str()), (Outcome::Fine, ""));
}

#[test]
fn outputs_are_printed_only_without_errors() {
    for name in ["doc", "cql", "graph", "rust"] {
        let (outcome, out, _) = command(&[name, &data("generate/tablets.tables")]);
        assert_eq!(outcome, Outcome::Fine);
        assert!(out.contains("tablets"), "{name}");
        let (outcome, out, problems) = command(&[name, &data("check/names.tables")]);
        assert_eq!((outcome, out.as_str()), (Outcome::Found, ""));
        assert!(problems.contains("error[S0101]"));
    }
}

#[test]
fn breaking_and_plan_name_the_statements_that_break() {
    let [old, new] = ["old", "new"].map(|name| data(&format!("breaking/statements/{name}.tables")));
    let (outcome, out, _) = command(&["check", &new]);
    assert_eq!(
        (outcome, out.as_str()),
        (
            Outcome::Fine,
            "3 tables and 3 statements in 1 file, no problems found\n"
        )
    );
    let finding = "[B214]: WIRE: the statement `shop.card` fails: Undefined column name fax";
    for (name, severity) in [("breaking", "error"), ("plan", "warning")] {
        let (_, _, problems) = command(&[name, "--against", &old, &new]);
        assert!(
            problems.contains(&format!("{severity}{finding}")),
            "{problems}"
        );
        assert!(!problems.contains("`shop.tag`"), "{problems}");
    }
    // A plan for files whose own statements fail ends before it needs a cluster.
    let (outcome, _, problems) = command(&["plan", &data("check/statements.tables")]);
    assert_eq!(outcome, Outcome::Found);
    assert!(
        problems.contains("`library.column` cannot be prepared"),
        "{problems}"
    );
}

#[test]
fn breaking_compares_by_level() {
    let (old, new) = (
        data("breaking/wire_api_doc/old.tables"),
        data("breaking/wire_api_doc/new.tables"),
    );
    let errors = |level: &str| {
        let (outcome, _, problems) =
            command(&["breaking", "--against", &old, "--level", level, &new]);
        (outcome, problems.matches("error[").count())
    };
    assert_eq!(errors("disk"), (Outcome::Fine, 0));
    assert_eq!(errors("wire"), (Outcome::Found, 5));
    assert_eq!(errors("api").1, 11);
    assert_eq!(errors("doc").1, 13);
    let (outcome, out, _) = command(&["breaking", "--against", &old, &old]);
    assert_eq!(
        (outcome, out.as_str()),
        (Outcome::Fine, "no breaking changes\n")
    );
}

#[test]
fn breaking_rejects_additions_only_if_frozen() {
    let (old, new) = (data("frozen/old.tables"), data("frozen/new.tables"));
    // The view that gets a column is built again, which its readers notice.
    let (_, _, problems) = command(&["breaking", "--against", &old, "--level", "api", &new]);
    assert!(
        problems.contains("1 error; run `schema-dsl explain B207`"),
        "{problems}"
    );
    let (outcome, _, problems) = command(&["breaking", "--against", &old, "--frozen", &new]);
    assert_eq!(outcome, Outcome::Found);
    assert!(
        problems.contains("mark the column `@extension`"),
        "{problems}"
    );
}

#[test]
fn frozen_raises_the_level_for_statements_too() {
    let old = data("breaking/statements/old.tables");
    let new = data("breaking/statements/new.tables");
    let (_, _, problems) = command(&[
        "breaking",
        "--against",
        &old,
        "--frozen",
        "--level",
        "disk",
        &new,
    ]);
    assert!(
        problems.contains("error[B214]") && problems.contains("error[B310]"),
        "{problems}"
    );
}

#[test]
fn explain_knows_every_code() {
    for code in schema_dsl::codes::ALL {
        let (outcome, out, _) = command(&["explain", code.id]);
        assert_eq!(outcome, Outcome::Fine);
        assert!(out.lines().count() >= 3, "{out}");
    }
    let (outcome, _, problems) = command(&["explain", "S0170"]);
    assert_eq!(outcome, Outcome::Impossible);
    assert!(problems.contains("did you mean"), "{problems}");
}

#[test]
fn a_wrong_command_line_says_what_is_wrong() {
    let wrong = |arguments: &[&str]| {
        let (outcome, _, problems) = command(arguments);
        assert_eq!(outcome, Outcome::Impossible, "{arguments:?}");
        problems
    };
    let cases: [(&[&str], &[&str]); 11] = [
        (
            &["chekc", "x"],
            &["unrecognized subcommand 'chekc'", "'check'"],
        ),
        (
            &["check"],
            &["required arguments were not provided:\n  <PATH>..."],
        ),
        (&["check", "--fast", "x"], &["unexpected argument '--fast'"]),
        (&["doc", "--check", "x"], &["unexpected argument '--check'"]),
        (&["breaking", "x"], &["not provided:\n  --against <OLD>"]),
        (
            &["breaking", "--against", "x", "--level", "all", "y"],
            &["invalid value 'all'", "disk, wire, api, doc"],
        ),
        (&["import"], &["not provided:\n  <FILE|--keyspace"]),
        (&["import", "x", "y"], &["unexpected argument 'y'"]),
        (&["explain"], &["not provided:\n  <CODE>"]),
        (&["completions", "dos"], &["invalid value 'dos'", "bash"]),
        (
            &[],
            &[
                "Check schema files, and apply them to a cluster",
                "Usage: schema-dsl",
            ],
        ),
    ];
    for (arguments, phrases) in cases {
        let problems = wrong(arguments);
        for phrase in phrases {
            assert!(problems.contains(phrase), "{problems}");
        }
    }
    let (outcome, _, problems) = command(&["check", &data("nowhere")]);
    assert_eq!(outcome, Outcome::Found);
    assert!(problems.contains("error[S0009]"), "{problems}");
}

#[test]
fn released_invocations_keep_their_exit_status() {
    schema_dsl::cli::command().debug_assert();
    let (file, other) = (
        data("generate/tablets.tables"),
        data("generate/single_row.tables"),
    );
    let (old, new) = (
        data("breaking/wire_api_doc/old.tables"),
        data("breaking/wire_api_doc/new.tables"),
    );
    let cases: [(&[&str], u8); 11] = [
        (&["help"], 0),
        (&["--help"], 0),
        (&["-h", "check"], 0),
        (&["help", "no", "such", "command"], 0),
        (&["check", "--ids", &file, "--ids"], 0),
        (&["fmt", &file, "--check", &other], 0),
        (&["breaking", &new, "--against", &old], 1),
        (
            &[
                "breaking",
                "--level",
                "doc",
                "--level",
                "disk",
                "--against",
                &old,
                &new,
            ],
            0,
        ),
        (
            &["breaking", "--against", "-missing", "--against", &new, &new],
            0,
        ),
        (&["check", ""], 1),
        (&["explain", "s0107"], 0),
    ];
    for (arguments, status) in cases {
        let (outcome, _, problems) = command(arguments);
        assert_eq!(outcome.exit_status(), status, "{arguments:?}: {problems}");
    }
    assert!(
        command(&["help", "breaking"])
            .1
            .contains("Usage: schema-dsl breaking")
    );
}

#[test]
fn completions_name_commands_and_options() {
    for shell in ["bash", "zsh", "fish"] {
        let (outcome, out, problems) = command(&["completions", shell]);
        assert_eq!((outcome, problems.as_str()), (Outcome::Fine, ""));
        for word in ["schema-dsl", "breaking", "against"] {
            assert!(out.contains(word), "{shell}: {word}");
        }
    }
}

#[test]
fn column_documentation_ends_before_its_version() {
    let text = "/// Rows.\ntable k.t {\nhome local\npartition k int /// the key\n\
                column a int? @since(2) /// a phrase\ncolumn b int? @since(2) /// A sentence.\n}\n";
    let (_, page, _) = on_file(&["doc"], "a.tables", text.as_bytes());
    for cell in [
        "| the key |",
        "| a phrase. Since version 2. |",
        "| A sentence. Since version 2. |",
    ] {
        assert!(page.contains(cell), "{page}");
    }
}

#[test]
fn describe_output_becomes_tables() {
    let (outcome, out, problems) = command(&["import", &data("import/describe.cql")]);
    assert_eq!(outcome, Outcome::Fine, "{problems}");
    let expected = data("import/describe.tables");
    assert_eq!(out, std::fs::read_to_string(expected).unwrap());
    for left_out in ["read_repair_chance", "CREATE TRIGGER"] {
        let word = left_out.split(' ').next_back().unwrap().to_lowercase();
        assert!(
            problems.to_lowercase().contains(&word),
            "{left_out}: {problems}"
        );
    }
}

/// Runs a command on a folder with one file, or on that file if it is no `.tables` file. The folder's name is left out.
#[expect(
    clippy::disallowed_methods,
    reason = "the file is saved as an editor does"
)]
fn on_file(arguments: &[&str], name: &str, bytes: &[u8]) -> (Outcome, String, Vec<u8>) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(name);
    std::fs::write(&file, bytes).unwrap();
    std::fs::write(folder.path().join("._a.tables"), b"\0\x05\x16\x07\xff").unwrap();
    let folder = folder.path().to_str().unwrap();
    let path = if name.ends_with(".cql") {
        file.to_str().unwrap()
    } else {
        folder
    };
    let (outcome, out, problems) = command(&[arguments, &[path]].concat());
    (
        outcome,
        (out + &problems).replace(folder, ""),
        std::fs::read(&file).unwrap(),
    )
}

#[test]
fn encodings_and_line_ends_change_nothing() {
    for (name, sample, file) in [
        ("cql", "generate/application.tables", "a.tables"),
        ("rust", "generate/tablets.tables", "a.TABLES"),
        ("check", "check/syntax.tables", "a.tables"),
        ("fmt", "fmt/comments.tables", "a.tables"),
        ("import", "import/describe.cql", "a.cql"),
    ] {
        let clean = format!(
            "// A comment.\n{}",
            std::fs::read_to_string(data(sample)).unwrap()
        );
        let expected = on_file(&[name], file, clean.as_bytes());
        assert!(!expected.1.contains("cannot read"), "{}", expected.1);
        let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
        for bytes in [
            clean.replace('\n', "\r").into_bytes(),
            format!("{windows}\u{1a}").into_bytes(),
            format!("{clean}\0\0").into_bytes(),
            windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ] {
            let found = on_file(&[name], file, &bytes);
            assert_eq!(
                (found.0, found.1),
                (expected.0, expected.1.clone()),
                "{name}"
            );
            assert!(name != "fmt" || found.2 == expected.2);
        }
    }
}

#[test]
fn a_build_reads_cr_line_ends() {
    let clean = std::fs::read_to_string(data("generate/tablets.tables")).unwrap();
    let build = |text: &str| {
        let folder = tempfile::tempdir().unwrap();
        let mut file = std::fs::File::create(folder.path().join("a.tables")).unwrap();
        std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
        schema_dsl::build::compile_folder(folder.path(), "tables")
            .code
            .unwrap()
    };
    assert_eq!(build(&clean.replace('\n', "\r")), build(&clean));
}

#[test]
fn what_an_editor_has_changed_is_named() {
    let cases: [(&[&str], &str, &[u8], &str); 4] = [
        (
            &["fmt"],
            "a.tables",
            b"// a\r// Z\xfcrich\r",
            "line 2 is not UTF-8",
        ),
        (
            &["fmt", "--check"],
            "a.tables",
            b"// a\r\n",
            "not plain UTF-8 with LF line ends",
        ),
        (
            &["check"],
            "a.tables",
            "table k.“T” {}".as_bytes(),
            "typographic quote",
        ),
        (
            &["import"],
            "a.cql",
            "CREATE TABLE k.“T” (a int PRIMARY KEY);".as_bytes(),
            "typographic quote",
        ),
    ];
    for (arguments, name, bytes, expected) in cases {
        let (outcome, text, after) = on_file(arguments, name, bytes);
        assert!(text.contains(expected), "{text}");
        assert_eq!((outcome, after.as_slice()), (Outcome::Found, bytes));
    }
}
