//! The language server as an editor meets it: a process that speaks the protocol.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::disallowed_methods,
    reason = "tests"
)]

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use lsp_server::{Message, Notification, Request};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::{Value, json};
use tempfile::TempDir;

const TYPES: &str = "\
/// The shop.
keyspace shop { replication = { class = \"SimpleStrategy\", replication_factor = 1 } }

/// Where somebody lives.
type shop.address { street text?, zip int? }

/// How far an order is.
enum Stage : text { open, paid }
";

const ORDERS: &str = "\
/// What was bought.
table shop.orders {
    options { gc_grace = 1d }

    partition  id    uuid
    clustering at    timestamp desc
    column     stage Stage /// the last one
    column     place frozen<address>?

    index by_place on place using sai
}

/// By stage.
view shop.staged of orders {
    partition  stage
    clustering id
    clustering at
}
";

struct Editor {
    server: Child,
    output: BufReader<ChildStdout>,
    directory: TempDir,
    /// The latest of each file, by URI.
    diagnostics: BTreeMap<String, Vec<Value>>,
    /// The methods of all other messages that the server has begun.
    heard: Vec<String>,
}

impl Drop for Editor {
    fn drop(&mut self) {
        _ = self.server.kill();
        _ = self.server.wait();
    }
}

impl Editor {
    /// With `types.tables` in a directory whose name needs escapes.
    fn spawn() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut server = Command::new(env!("CARGO_BIN_EXE_messina-schema-dsl"))
            .args(["lsp", "--stdio"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let output = BufReader::new(server.stdout.take().unwrap());
        let editor = Self {
            server,
            output,
            directory,
            diagnostics: BTreeMap::new(),
            heard: Vec::new(),
        };
        editor.save("types.tables", TYPES);
        editor
    }

    fn with(options: &Value) -> Self {
        let mut editor = Self::spawn();
        let root = format!("file://{}", editor.directory.path().display());
        let watches =
            json!({ "workspace": { "didChangeWatchedFiles": { "dynamicRegistration": true } } });
        let params =
            json!({ "rootUri": root, "capabilities": watches, "initializationOptions": options });
        let result = editor.request("initialize", params).unwrap();
        assert_eq!(result["capabilities"]["positionEncoding"], "utf-16");
        editor.notify("initialized", json!({}));
        editor
    }

    fn new() -> Self {
        Self::with(&Value::Null)
    }

    fn save(&self, name: &str, text: impl AsRef<[u8]>) {
        let path = self.directory.path().join("my é#").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn uri(&self, name: &str) -> String {
        format!(
            "file://{}/my%20%C3%A9%23/{name}",
            self.directory.path().display()
        )
    }

    fn notify(&mut self, method: &str, params: Value) {
        let message = Message::from(Notification::new(method.to_owned(), params));
        message.write(self.server.stdin.as_mut().unwrap()).unwrap();
    }

    /// The result, or the code of the error.
    fn request(&mut self, method: &str, params: Value) -> Result<Value, i32> {
        let message = Message::from(Request::new(7.into(), method.to_owned(), params));
        message.write(self.server.stdin.as_mut().unwrap()).unwrap();
        loop {
            match Message::read(&mut self.output)
                .unwrap()
                .expect("the server has ended")
            {
                Message::Response(response) => {
                    return response.response_result.map_err(|error| error.code);
                }
                Message::Notification(Notification { params, .. })
                    if params["diagnostics"].is_array() =>
                {
                    let found = params["diagnostics"].as_array().unwrap().clone();
                    self.diagnostics
                        .insert(params["uri"].as_str().unwrap().to_owned(), found);
                }
                Message::Notification(Notification { method, .. })
                | Message::Request(Request { method, .. }) => self.heard.push(method),
            }
        }
    }

    fn open(&mut self, uri: &str, text: &str) {
        let document = json!({ "uri": uri, "languageId": "tables", "version": 1, "text": text });
        self.notify("textDocument/didOpen", json!({ "textDocument": document }));
    }

    fn change(&mut self, uri: &str, text: &str) {
        let params = json!({ "textDocument": { "uri": uri, "version": 2 }, "contentChanges": [{ "text": text }] });
        self.notify("textDocument/didChange", params);
    }

    fn close(&mut self, uri: &str) {
        self.notify(
            "textDocument/didClose",
            json!({ "textDocument": { "uri": uri } }),
        );
    }

    /// The codes that the editor shows for a file.
    fn codes(&mut self, uri: &str) -> Vec<String> {
        // Messages are answered in order.
        assert_eq!(self.request("test/unknown", Value::Null), Err(-32601));
        let found = self.diagnostics.get(uri).into_iter().flatten();
        found
            .map(|found| found["code"].as_str().unwrap().to_owned())
            .collect()
    }

    fn ask(&mut self, feature: &str, uri: &str, (line, character): (usize, usize)) -> Value {
        let params = json!({ "textDocument": { "uri": uri }, "position": { "line": line, "character": character } });
        self.request(&format!("textDocument/{feature}"), params)
            .unwrap()
    }

    /// Asks at the `|` of an unsaved file.
    fn at(&mut self, feature: &str, text: &str) -> Value {
        let (uri, before) = (self.uri("new.tables"), text.split_once('|').unwrap().0);
        self.open(&uri, &text.replace('|', ""));
        let line = before.rsplit('\n').next().unwrap();
        self.ask(
            feature,
            &uri,
            (before.matches('\n').count(), line.encode_utf16().count()),
        )
    }

    fn format(&mut self, text: &str) -> Value {
        self.open("untitled:1", text);
        let params = json!({ "textDocument": { "uri": "untitled:1" }, "options": { "tabSize": 8, "insertSpaces": false } });
        self.request("textDocument/formatting", params).unwrap()
    }

    fn send_bytes(&mut self, bytes: &str) {
        self.server
            .stdin
            .as_mut()
            .unwrap()
            .write_all(bytes.as_bytes())
            .unwrap();
    }

    fn status(&mut self) -> Option<i32> {
        self.server.wait().unwrap().code()
    }
}

fn range(line: usize, start: usize, end: usize) -> Value {
    json!({ "start": { "line": line, "character": start }, "end": { "line": line, "character": end } })
}

#[test]
fn the_life_cycle_is_the_protocol_s() {
    let mut editor = Editor::spawn();
    assert_eq!(editor.request("textDocument/hover", json!({})), Err(-32002));
    editor.notify("exit", Value::Null);
    assert_eq!(editor.status(), Some(1));

    let mut editor = Editor::new();
    assert_eq!(editor.request("initialize", json!({})), Err(-32600));
    assert_eq!(editor.request("shutdown", Value::Null), Ok(Value::Null));
    assert_eq!(editor.request("textDocument/hover", json!({})), Err(-32600));
    editor.notify("exit", Value::Null);
    assert_eq!(editor.status(), Some(0));

    // An editor that has crashed.
    assert_eq!(Editor::new().status(), Some(1));
}

#[test]
fn bad_messages_end_the_server_only_if_the_next_one_cannot_be_found() {
    let mut editor = Editor::new();
    editor.send_bytes("Content-Length: 3\r\nContent-Type: text\r\n\r\n{{{");
    editor.notify("textDocument/didOpen", json!({ "textDocument": 1 }));
    assert_eq!(editor.request("textDocument/hover", json!([])), Err(-32602));
    assert_eq!(
        editor.heard,
        ["client/registerCapability", "window/logMessage"]
    );
    assert_eq!(
        editor.ask("hover", &editor.uri("absent.tables"), (0, 0)),
        Value::Null
    );

    for header in [
        "Content-Length: 99999999999999\r\n\r\n",
        "help\n",
        &"a".repeat(2000),
    ] {
        let mut editor = Editor::spawn();
        editor.send_bytes(header);
        assert_eq!(editor.status(), Some(2));
    }
}

#[test]
fn diagnostics_follow_buffers_and_files_across_a_directory() {
    let mut editor = Editor::new();
    editor.save("orders.tables", ORDERS);
    editor.save("below/other.tables", ORDERS);
    let (orders, types) = (editor.uri("orders.tables"), editor.uri("types.tables"));
    // The editor's own spelling of the same file.
    let open_types = types
        .replace("%C3%A9", "%c3%a9")
        .replace("types.", "type%73.");
    editor.open(&open_types, TYPES);
    assert!(editor.codes(&open_types).is_empty() && editor.codes(&orders).is_empty());

    editor.change(&open_types, &TYPES.replace("Stage", "Stages"));
    assert_eq!(editor.codes(&orders), ["S0301"]);
    assert_eq!(editor.codes(&open_types), ["S0312"]);
    let found = &editor.diagnostics[&orders][0];
    assert_eq!(
        (&found["range"], &found["severity"]),
        (&range(6, 21, 26), &json!(1))
    );
    assert!(
        found["message"]
            .as_str()
            .unwrap()
            .contains("did you mean `Stages`?")
    );

    // Closed without saving.
    editor.open(&orders, ORDERS);
    editor.close(&open_types);
    assert!(editor.codes(&open_types).is_empty() && editor.codes(&orders).is_empty());

    editor.save("types.tables", b"// caf\xe9");
    editor.notify("workspace/didChangeWatchedFiles", json!({ "changes": [] }));
    assert_eq!(editor.codes(&types), ["S0009"]);
    editor.close(&orders);
    assert!(editor.codes(&types).is_empty() && editor.codes(&orders).is_empty());
}

#[test]
fn a_configured_directory_includes_those_below_it() {
    let mut editor = Editor::with(&json!({ "schemas": ["./my é#"] }));
    editor.save("a/orders.tables", ORDERS);
    let (first, second) = (editor.uri("a/orders.tables"), editor.uri("b/orders.tables"));
    editor.open(&second, ORDERS);
    assert!(!editor.codes(&second).contains(&"S0301".to_owned()));
    let related = &editor.diagnostics[&second][0]["relatedInformation"][0]["location"];
    assert_eq!(related, &json!({ "uri": first, "range": range(1, 6, 17) }));
}

#[test]
fn positions_are_utf_16_units_with_any_line_ends() {
    let mut editor = Editor::new();
    let uri = editor.uri("new.tables");
    for end in ["\n", "\r\n", "\r"] {
        let text = "\u{feff}/// 語\ntable shop.t {\nhome distributed\npartition \"😀é\" Stage\ncolumn \"😀\" txt\n}";
        editor.open(&uri, &text.replace('\n', end));
        assert_eq!(
            editor.ask("hover", &uri, (3, 17))["range"],
            range(3, 16, 21)
        );
        assert_eq!(
            editor.ask("hover", &uri, (3, 999))["range"],
            range(3, 16, 21)
        );
        // Between the halves of a character.
        assert_eq!(
            editor.ask("hover", &uri, (3, 12))["range"],
            range(3, 10, 15)
        );
        let unknown = editor.diagnostics[&uri]
            .iter()
            .find(|found| found["code"] == "S0301");
        assert_eq!(unknown.unwrap()["range"], range(4, 12, 15));
    }
}

#[test]
fn formatting_keeps_line_ends_and_leaves_broken_text_alone() {
    let mut editor = Editor::new();
    let edits = editor.format("enum  A{a,b}\r\n// 😀");
    let range =
        json!({ "start": { "line": 0, "character": 0 }, "end": { "line": 1, "character": 5 } });
    assert_eq!(edits[0]["range"], range);
    let formatted = edits[0]["newText"].as_str().unwrap();
    assert!(
        formatted.starts_with("enum A { a, b }\r\n") && formatted.ends_with("// 😀\r\n"),
        "{formatted:?}"
    );
    assert_eq!(editor.format(formatted), json!([]));
    assert_eq!(editor.format("table a.b { column x }"), Value::Null);
}

#[test]
fn completion_offers_what_fits_the_place() {
    // The text, a word that must be offered, and one that must not.
    let cases = [
        ("|", "table", "column"),
        ("enum A { a }\nta|", "table", "column"),
        ("table |", "shop", "table"),
        ("table shop.t @|", "since", "on_disk"),
        ("table shop.t @|", "writable", "extension"),
        ("table shop.t {\n  |", "partition", "table"),
        (
            "table shop.t\n{\n  options { }\n  cl|\n}",
            "clustering",
            "text",
        ),
        ("table shop.t {\n  column a map<int,\n  |", "text", "column"),
        ("table shop.t {\n  column a list<int\n  |", "column", "text"),
        ("table shop.t { home |", "distributed", "column"),
        ("table shop.t { column a |", "address", "column"),
        ("table other.t { column a |", "Stage", "address"),
        (
            "table shop.t { column a map<text, frozen<ad|>>",
            "address",
            "desc",
        ),
        ("table shop.t { clustering a int |", "desc", "int"),
        ("table shop.t { column a int? @|", "on_disk", "int"),
        ("table shop.t { column a int? @|", "extension", "int"),
        (
            "table shop.t { options { gc_grace = 1d, |",
            "default_ttl",
            "column",
        ),
        (
            "table shop.t { options { caching = |",
            "none",
            "default_ttl",
        ),
        (
            "table shop.t { options { compaction = { class = |",
            "LeveledCompactionStrategy",
            "SimpleStrategy",
        ),
        ("keyspace k {\n |", "replication", "column"),
        (
            "keyspace k { replication = { class = \"|\" } }",
            "SimpleStrategy",
            "class",
        ),
        (
            "table shop.t {\n  column a int\ntype shop.u { a int, b |",
            "address",
            "column",
        ),
        ("tuple T { a |", "Stage", "address"),
        ("enum E : |", "int", "uuid"),
        (
            "table shop.t {\n  index i on |\n  partition a int\n}",
            "a",
            "stage",
        ),
        (
            "table shop.t {\n  column m map<int, int>\n  index i on keys(|",
            "m",
            "keys",
        ),
        ("table shop.t { index i on keys(m) |", "local", "sai"),
        ("table shop.t { index i on v using |", "sai", "using"),
        (
            "table shop.t { index i on v using sai { similarity_function = |",
            "cosine",
            "true",
        ),
        ("table shop.t { column a text @mask|", "mask_inner", "text"),
        ("table shop.t { options { cdc = |", "true", "all"),
        ("keyspace k { tablets = { |", "initial", "min_tablet_count"),
        ("view shop.v of |", "orders", "shop"),
        ("view shop.v of orders {\n  |", "where", "static"),
        ("view shop.v of orders {\n  partition |", "stage", "text"),
        ("view shop.v of orders { options { |", "gc_grace", "where"),
    ];
    let mut editor = Editor::new();
    editor.save("orders.tables", ORDERS);
    for (text, present, absent) in cases {
        let items = editor.at("completion", text);
        let has = |label| {
            items
                .as_array()
                .unwrap()
                .iter()
                .any(|item| item["label"] == label)
        };
        assert!(has(present) && !has(absent), "{text}: {items}");
    }
    for text in [
        "// ta|",
        "table shop.t { column a /// |",
        "table shop.t { column |",
        "tuple T { a vector<float, |",
    ] {
        let items = editor.at("completion", text);
        assert!(
            items.as_array().is_none_or(Vec::is_empty),
            "{text}: {items}"
        );
    }
    let items = editor.at(
        "completion",
        "type shop.\"My type\" { a int }\ntable shop.t { column a M|y",
    );
    let item = items
        .as_array()
        .unwrap()
        .iter()
        .find(|item| item["label"] == "My type");
    assert_eq!(
        item.unwrap()["textEdit"],
        json!({ "range": range(1, 24, 26), "newText": "\"My type\"" })
    );
}

#[test]
fn every_word_that_starts_a_declaration_is_offered() {
    let items = Editor::new().at("completion", "|");
    for keyword in schema_dsl::parse::ITEM_KEYWORDS {
        assert!(
            items
                .as_array()
                .unwrap()
                .iter()
                .any(|item| item["label"] == keyword),
            "{keyword}"
        );
    }
}

#[test]
fn statements_are_typed_while_they_are_written() {
    let mut editor = Editor::new();
    let text = format!(
        "{ORDERS}/// Its stage.\nstatement shop.sta|ges(id) $$\n  SELECT stage FROM orders WHERE id = :id\n$$\n"
    );
    assert_eq!(
        editor.at("hover", &text)["contents"]["value"],
        "    statement shop.stages(id uuid) @idempotent\n    returns rows (stage Stage)\n\nIts stage."
    );
    let uri = editor.uri("new.tables");
    editor.change(
        &uri,
        &text.replace('|', "").replace("SELECT stage", "SELECT stag"),
    );
    assert_eq!(editor.codes(&uri), ["S0902"]);
    let line = ORDERS.lines().count() + 2;
    let start = json!({ "line": line, "character": 9 });
    assert_eq!(editor.diagnostics[&uri][0]["range"]["start"], start);
    for (head, first) in [
        ("statement shop.s(a @|", "unset"),
        ("statement shop.s(a) @|", "scans"),
    ] {
        assert_eq!(editor.at("completion", head)[0]["label"], first);
    }
}

#[test]
fn hover_shows_declarations_with_their_documentation() {
    let mut editor = Editor::new();
    for (word, shown) in [
        (
            "Sta|ge",
            "    enum Stage : text { open, paid }\n\nHow far an order is.",
        ),
        (
            "|address",
            "    type shop.address { street text?, zip int? }\n\nWhere somebody lives.",
        ),
        ("stage|", "    column stage text\n\nthe last one"),
        (
            "or|ders",
            "    table shop.orders\n    PRIMARY KEY ((id), at)\n\nWhat was bought.",
        ),
        ("by_pl|ace", "    index by_place on place using sai"),
        ("partition  st|age", "    column stage text\n\nthe last one"),
        (
            "stag|ed",
            "    view shop.staged of orders\n    PRIMARY KEY ((stage), id, at)\n\nBy stage.",
        ),
        ("de|sc", "Largest first."),
        ("uu|id", "A UUID of any version."),
    ] {
        let hover = editor.at("hover", &ORDERS.replacen(&word.replace('|', ""), word, 1));
        assert_eq!(hover["contents"]["value"], shown);
    }
    assert_eq!(
        editor.at("hover", &ORDERS.replace("bought", "bou|ght")),
        Value::Null
    );
}

#[test]
fn definitions_are_found_in_other_files() {
    let mut editor = Editor::new();
    let uri = editor.uri("types.tables");
    for (word, range) in [
        ("Sta|ge", range(7, 5, 10)),
        ("addr|ess", range(4, 10, 17)),
        ("sh|op", range(1, 9, 13)),
    ] {
        let found = editor.at(
            "definition",
            &ORDERS.replacen(&word.replace('|', ""), word, 1),
        );
        assert_eq!(found, json!({ "uri": uri, "range": range }));
    }
    assert_eq!(
        editor.at("definition", &ORDERS.replace("uuid", "uu|id")),
        Value::Null
    );
}

#[test]
fn indexes_and_views_lead_to_their_tables_and_columns() {
    let mut editor = Editor::new();
    for (word, range) in [
        ("on pl|ace", range(7, 15, 20)),
        ("of ord|ers", range(1, 6, 17)),
        ("clustering i|d", range(4, 15, 17)),
    ] {
        let found = editor.at(
            "definition",
            &ORDERS.replacen(&word.replace('|', ""), word, 1),
        );
        assert_eq!(found["range"], range, "{word}");
    }
}

/// Every range in an answer is one of `text`.
fn assert_ranges(answer: &Value, text: &str) {
    let lines: Vec<String> = text
        .replace("\r\n", "\n")
        .split(['\r', '\n'])
        .map(str::to_owned)
        .collect();
    let mut open = vec![answer];
    while let Some(value) = open.pop() {
        if let (Some(start), Some(end)) = (value.get("start"), value.get("end")) {
            let [start, end] = [start, end].map(|at| {
                ["line", "character"]
                    .map(|name| usize::try_from(at[name].as_u64().unwrap()).unwrap())
            });
            assert!(
                start <= end && end[1] <= lines[end[0]].encode_utf16().count(),
                "{value} in {text:?}"
            );
        }
        open.extend(value.as_array().into_iter().flatten());
        open.extend(
            value
                .as_object()
                .into_iter()
                .flat_map(|object| object.values()),
        );
    }
}

fn assert_answers(editor: &mut Editor, text: &str, at: (usize, usize)) {
    assert_ranges(&editor.format(text), text);
    assert_ranges(&json!(editor.diagnostics["untitled:1"]), text);
    for feature in ["completion", "hover", "definition"] {
        assert_ranges(&editor.ask(feature, "untitled:1", at), text);
    }
}

#[test]
fn each_prefix_of_a_file_is_answered() {
    let (mut editor, text) = (Editor::new(), [TYPES, ORDERS].concat());
    for end in 0..=text.len() {
        let typed = &text[..end];
        assert_answers(&mut editor, typed, (typed.matches('\n').count(), 999));
    }
}

#[test]
fn damaged_text_is_answered_at_any_position() {
    let editor = std::cell::RefCell::new(Editor::new());
    let whole = [TYPES, ORDERS].concat();
    let edit = (
        0..whole.len(),
        0..12_usize,
        "[{}<>(),=?:.@\"'/ \n\ra1é😀\u{feff}\u{2028}\u{1a}\0]{0,4}",
    );
    let cases = (
        prop::collection::vec(edit, 0..5),
        0..2 * whole.len(),
        0..20_usize,
        0..50_usize,
    );
    let config = Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::with_cases(256)
    };
    let outcome = TestRunner::new(config).run(&cases, |(edits, length, line, character)| {
        let mut text = whole.clone();
        for (start, removed, inserted) in edits {
            let range = text.floor_char_boundary(start)..text.floor_char_boundary(start + removed);
            text.replace_range(range, &inserted);
        }
        text.truncate(text.floor_char_boundary(length));
        assert_answers(&mut editor.borrow_mut(), &text, (line, character));
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn the_fuzz_target_gets_its_answers() {
    schema_dsl::lsp::fuzz(&[&[6, 22], ORDERS.as_bytes()].concat());
    schema_dsl::lsp::fuzz(b"Content-Length: 2\r\n\r\n\xff");
}
