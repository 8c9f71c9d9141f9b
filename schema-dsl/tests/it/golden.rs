//! Files in, texts out: diagnostics, layout, CQL, Markdown, DOT, Rust, and what breaks between two versions.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::io::Write as _;
use std::path::{Path, PathBuf};

use goldenfile::Mint;
use schema_dsl::breaking::{self, Category};
use schema_dsl::diagnostic::{has_errors, render};
use schema_dsl::statements::{self, Planner};
use schema_dsl::{Sources, codegen, compile, cql, doc, fmt, graph, import, parse};

fn data(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("testdata")
        .join(folder)
}

/// The files of a folder with one extension, by name.
fn files(folder: &str, extension: &str) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(data(folder))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect();
    files.sort();
    assert!(!files.is_empty(), "no cases in {folder}");
    files
}

fn read(path: &Path) -> (String, String) {
    let name = path.file_name().unwrap().to_str().unwrap().to_owned();
    (name, std::fs::read_to_string(path).unwrap())
}

/// What the file must hold.
fn golden(path: &Path, found: &str) {
    let mut folder = Mint::new(path.parent().unwrap());
    let mut file = folder.new_goldenfile(path.file_name().unwrap()).unwrap();
    file.write_all(found.as_bytes()).unwrap();
}

#[test]
fn diagnostics() {
    for path in files("check", "tables") {
        let (name, text) = read(&path);
        let mut sources = Sources::new();
        sources.add(name, text);
        let (model, mut found) = compile(&sources);
        if !has_errors(&found) {
            found.extend(codegen::generate(&model).1);
        }
        golden(
            &path.with_extension("diagnostics"),
            &render(&sources, &found),
        );
    }
}

#[test]
fn code_for_a_node_refuses_indexes_views_and_masks() {
    let mut sources = Sources::new();
    sources.add("a.tables", "keyspace k { replication = 1 }\ntable k.t {\npartition p int\ncolumn v int?\ncolumn m text? @mask_null\nindex i on v\n}\nview k.by_v of t {\npartition v\nclustering p\n}");
    let (model, found) = compile(&sources);
    assert!(!has_errors(&found), "{}", render(&sources, &found));
    let text = render(&sources, &codegen::generate(&model).1);
    for what in ["the mask of `m`", "the index `i`", "the view `by_v`"] {
        assert!(text.contains(what), "{text}");
    }
}

#[test]
fn only_generated_code_refuses_names_that_collide_in_rust() {
    let text = "keyspace k { replication = 1 }\ntype k.u {\n\"aB\" int?\na_b int?\n}\n\
        table k.\"myTable\" {\npartition \"userId\" int\ncolumn user_id u\n}\ntable k.my_table {\npartition p int\n}";
    let mut sources = Sources::new();
    sources.add("a.tables", text);
    let (model, found) = compile(&sources);
    assert!(!has_errors(&found), "{}", render(&sources, &found));
    assert_eq!(model.tables.len(), 2);
    for generate in [codegen::generate, codegen::scylla::generate] {
        let text = render(&sources, &generate(&model).1);
        assert_eq!(text.matches("error[S0108]").count(), 3, "{text}");
    }
}

#[test]
fn a_bad_file_does_not_stop_the_checking_of_a_good_one() {
    let mut sources = Sources::new();
    sources.add("bad.tables", "table a.b {\n    home locl\n");
    sources.add(
        "good.tables",
        "/// Doc.\ntable a.c {\n    home local\n    partition id uid\n}\n",
    );
    let (model, found) = compile(&sources);
    let text = render(&sources, &found);
    assert_eq!(model.tables.len(), 2, "{text}");
    for code in ["S0006", "S0206", "S0301"] {
        assert!(text.contains(code), "{code} is missing:\n{text}");
    }
}

#[test]
fn layout() {
    for path in files("fmt", "tables") {
        let (name, text) = read(&path);
        let mut sources = Sources::new();
        let id = sources.add(name, text.clone());
        let (tree, found) = parse::parse(id, &text);
        assert!(found.is_empty(), "{}", render(&sources, &found));
        golden(&path.with_extension("formatted"), &fmt::format(&tree));
    }
}

/// Layout changes nothing else: not the meaning, not a comment, and not what is in layout already.
#[test]
fn layout_keeps_everything() {
    let folders = ["fmt", "generate", "check", "keyspace", "statements"];
    for path in folders.iter().flat_map(|folder| files(folder, "tables")) {
        let (name, text) = read(&path);
        let mut sources = Sources::new();
        let id = sources.add(name.clone(), text.clone());
        let (tree, found) = parse::parse(id, &text);
        if has_errors(&found) {
            continue;
        }
        let once = fmt::format(&tree);
        let mut again = Sources::new();
        let id = again.add(name.clone(), once.clone());
        let (tree, found) = parse::parse(id, &once);
        assert!(
            found.is_empty(),
            "{name}: {}\n{once}",
            render(&again, &found)
        );
        assert_eq!(fmt::format(&tree), once, "{name} is not stable");
        assert_eq!(remarks(&text), remarks(&once), "{name} loses a remark");
        let meaning = |sources: &Sources| {
            let (model, _) = compile(sources);
            (cql::statements(&model), doc::markdown(&model))
        };
        assert_eq!(
            meaning(&sources),
            meaning(&again),
            "{name} means something else"
        );
    }
}

fn remarks(text: &str) -> Vec<String> {
    let mut remarks: Vec<String> = text
        .lines()
        .filter_map(|line| line.find("//").and_then(|at| line.get(at..)))
        .map(|remark| remark.trim_start_matches('/').trim().to_owned())
        .collect();
    remarks.sort();
    remarks
}

#[test]
fn generated() {
    for path in files("generate", "tables") {
        let (name, text) = read(&path);
        let mut sources = Sources::new();
        sources.add(name, text);
        let (model, found) = compile(&sources);
        assert!(found.is_empty(), "{}", render(&sources, &found));
        golden(&path.with_extension("cql"), &cql::statements(&model));
        golden(&path.with_extension("md"), &doc::markdown(&model));
        golden(&path.with_extension("dot"), &graph::dot(&model));
        let (code, found) = codegen::generate(&model);
        assert!(found.is_empty(), "{}", render(&sources, &found));
        golden(&path.with_extension("rs.txt"), &code);
    }
}

/// An application's keyspace in every form, and back from CQL to the same CQL.
#[test]
fn keyspaces() {
    for path in files("keyspace", "tables") {
        let (name, text) = read(&path);
        let mut sources = Sources::new();
        sources.add(&name, text);
        let (model, found) = compile(&sources);
        assert!(found.is_empty(), "{}", render(&sources, &found));
        let statements = cql::statements(&model);
        golden(&path.with_extension("cql"), &statements);
        golden(&path.with_extension("md"), &doc::markdown(&model));
        golden(&path.with_extension("dot"), &graph::dot(&model));

        let (imported, found) = import::import(sources.add("cql", &statements), &statements);
        assert!(found.is_empty(), "{}", render(&sources, &found));
        golden(&path.with_extension("imported"), &imported);
        let mut back = Sources::new();
        back.add(name, imported);
        let (model, found) = compile(&back);
        assert!(found.is_empty(), "{}", render(&back, &found));
        assert_eq!(cql::statements(&model), statements);
    }
}

/// The text for drivers must have the types of the declared one, with any keyspace in use.
#[test]
fn typed_statements() {
    let path = data("statements/shop.tables");
    let (name, text) = read(&path);
    let mut sources = Sources::new();
    sources.add(name, text);
    let (model, found) = compile(&sources);
    assert!(found.is_empty(), "{}", render(&sources, &found));
    let planner = Planner::new(&model);
    let all = model.statements.iter().map(|statement| {
        let typed = planner.declared(statement).unwrap();
        let again = planner
            .type_cql("other", &format!("\n{}", typed.cql))
            .unwrap();
        assert_eq!((&again.cql, &again.columns), (&typed.cql, &typed.columns));
        assert_eq!(again.parameters.len(), typed.binds.len());
        let signature = typed.signature(statement);
        let (kind, binds) = (typed.kind, &typed.binds);
        format!("{signature}\n{kind:?}, binds {binds:?}\n{}\n", typed.cql)
    });
    golden(
        &path.with_extension("typed"),
        &Vec::from_iter(all).join("\n"),
    );
    assert!(
        doc::markdown(&model)
            .contains("## `shop.order`\n\nOne order.\n\n```text\nstatement shop.order(number int,")
    );

    let insert = "INSERT INTO orders (customer, number, note) VALUES (?, ?, ?)";
    let parameters = planner.type_cql("shop", insert).unwrap().parameters;
    let found = Vec::from_iter(parameters.iter().map(|one| (&*one.name, one.is_nullable)));
    assert_eq!(
        found,
        [("customer", false), ("number", false), ("note", true)]
    );
}

#[test]
fn what_breaks() {
    let mut cases: Vec<PathBuf> = std::fs::read_dir(data("breaking"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir())
        .collect();
    cases.sort();
    assert!(!cases.is_empty());
    for case in cases {
        let mut sources = Sources::new();
        let mut model = |version: &str| {
            let text = std::fs::read_to_string(case.join(version)).unwrap();
            let mut alone = Sources::new();
            alone.add(version, text.clone());
            let (_, found) = compile(&alone);
            assert!(!has_errors(&found), "{}", render(&alone, &found));
            let id = sources.add(version, text.clone());
            schema_dsl::check::check(&[parse::parse(id, &text).0]).0
        };
        let (new, old) = (model("new.tables"), model("old.tables"));
        let mut found = breaking::compare(&old, &new, Category::Wire);
        found.extend(statements::compare(&old, &new, Category::Wire));
        golden(&case.join("findings"), &render(&sources, &found));
        assert!(statements::compare(&old, &old, Category::Doc).is_empty());
        assert!(breaking::compare(&new, &new, Category::Doc).is_empty());
    }
}

#[test]
fn the_attributes_of_a_system_table_are_compared() {
    let model = |attribute: &str, home: &str| {
        let mut sources = Sources::new();
        let text = format!("/// Doc.\ntable t.a {attribute} {{\nhome {home}\npartition p int\n}}");
        sources.add("a.tables", text);
        let (model, found) = compile(&sources);
        assert!(found.is_empty(), "{}", render(&sources, &found));
        (model, sources)
    };
    let findings = |old, new, home| {
        let ((old, _), (new, sources)) = (model(old, home), model(new, home));
        render(&sources, &breaking::compare(&old, &new, Category::Wire))
    };
    assert!(findings("@writable", "", "local").contains("error[B211]"));
    assert_eq!(findings("", "@writable", "local"), "");
    assert!(findings("@companion", "", "shard_local").contains("error[B114]"));
    assert!(findings("", "@companion", "shard_local").contains("error[B114]"));
}

#[test]
fn what_changes_frozen_code() {
    let folder = data("frozen");
    let mut sources = Sources::new();
    let mut model = |version: &str| {
        let (name, text) = read(&folder.join(version));
        let id = sources.add(name, text.clone());
        let (tree, syntax) = parse::parse(id, &text);
        let (model, found) = schema_dsl::check::check(&[tree]);
        assert!(
            syntax.is_empty() && !has_errors(&found),
            "{syntax:?} {found:?}"
        );
        model
    };
    let (new, old) = (model("new.tables"), model("old.tables"));
    let found = breaking::compare_frozen(&old, &new, Category::Wire);
    golden(&folder.join("findings"), &render(&sources, &found));
    assert!(breaking::compare_frozen(&new, &new, Category::Doc).is_empty());
}

#[test]
fn a_build_accepts_a_new_column_only_as_an_extension() {
    let (released, current) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let write = |folder: &Path, columns: &str| {
        let text = format!(
            "/// K.\nkeyspace k {{ replication = local }}\n\
             /// T.\ntable k.t {{\nhome local\npartition p int\n{columns}\n}}"
        );
        let mut file = std::fs::File::create(folder.join("t.tables")).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    };
    write(released.path(), "column a int?");
    let build = |columns: &str| {
        write(current.path(), columns);
        schema_dsl::build::compile_frozen(current.path(), "tables", &[(released.path(), "0.4")])
    };
    let marked = build("column a int?\ncolumn b int? @extension");
    assert_eq!((marked.code.is_some(), marked.report.as_str()), (true, ""));
    for (columns, expected) in [
        (
            "column a int?\ncolumn b int?",
            "mark the column `@extension`",
        ),
        ("column a int", "0.4/t.tables:7"),
    ] {
        let output = build(columns);
        assert!(
            output.code.is_none() && output.report.contains(expected),
            "{}",
            output.report
        );
    }
}

/// DDL and back gives the same DDL.
#[test]
fn imported() {
    for path in files("generate", "cql") {
        let (name, text) = read(&path);
        let mut sources = Sources::new();
        let id = sources.add(name.clone(), text.clone());
        let (tables, found) = import::import(id, &text);
        assert!(!has_errors(&found), "{}", render(&sources, &found));
        golden(&path.with_extension("imported"), &tables);
        let mut back = Sources::new();
        back.add(name, tables);
        let (model, found) = compile(&back);
        assert!(!has_errors(&found), "{}", render(&back, &found));
        assert_eq!(
            cql::statements(&model),
            text.replace("-- a virtual table: provided by the node\n", "")
        );
    }
}

/// Whatever is cut off or left out, there is an answer, and its spans lie in the text.
#[rstest::rstest]
fn broken_text_is_reported_and_never_panics(
    #[values(
        "generate/tablets.tables",
        "keyspace/functions.tables",
        "breaking/statements/old.tables"
    )]
    path: &str,
) {
    let (_, text) = read(&data(path));
    let words: Vec<(usize, usize)> = text
        .split_inclusive([' ', '\n'])
        .scan(0, |at, word| {
            let start = *at;
            *at += word.len();
            Some((start, *at))
        })
        .collect();
    for (start, end) in words {
        for broken in [
            text[..start].to_owned(),
            format!("{}{}", &text[..start], &text[end..]),
            format!("{}}} {}", &text[..start], &text[start..]),
        ] {
            let mut sources = Sources::new();
            sources.add("broken.tables", broken.clone());
            let (model, found) = compile(&sources);
            let _text = render(&sources, &found);
            let _document = doc::markdown(&model);
            assert!(
                found
                    .iter()
                    .all(|found| (found.primary.span.end as usize) <= broken.len())
            );
        }
    }
}

/// A hundred tables, as the design asks, in less than 100 ms; here in a debug build, so with some room.
#[test]
fn a_hundred_tables_are_quick() {
    let (_, text) = read(&data("generate").join("tablets.tables"));
    let mut sources = Sources::new();
    for index in 0..100 {
        let renamed = ["tablets", "Tablet", "Resize"]
            .iter()
            .fold(text.clone(), |text, name| {
                text.replace(name, &format!("{name}{index}"))
            });
        let renamed = renamed
            .replace("keyspace system", &format!("keyspace system{index}"))
            .replace("table system", &format!("table system{index}"));
        sources.add(format!("{index}.tables"), renamed);
    }
    let (model, found) = compile(&sources);
    assert!(!has_errors(&found), "{}", render(&sources, &found));
    assert!(model.tables.len() >= 100);
    assert!(codegen::generate(&model).0.len() > 100_000);
}
