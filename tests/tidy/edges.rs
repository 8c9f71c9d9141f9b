//! Who may know whom: the table of crates in `docs/internals/architecture.md`, compared with the manifests.

use std::collections::BTreeMap;

use crate::tree::{File, Tree};

/// The page with the table.
const ARCHITECTURE: &str = "docs/internals/architecture.md";

/// How the line above the table begins that says what all crates of `node/` may use, but for [`LOWEST`].
const EVERY_NODE_CRATE: &str = "Crates of `node/` above";

/// The crates of `node/` to which that line does not apply.
const LOWEST: &[&str] = &["node/base/env", "node/base/config"];

/// The crate that all of `backends/` and `node/` may use.
const ENCRYPTION: &str = "encryption";

/// What the tests of every crate may use. They name `node-rpc` to turn on its `simulation` feature.
const FOR_TESTS: &[&str] = &[
    "backend-engines",
    "backend-memory",
    "backend-trials",
    "list-append",
    "node-rpc",
    "test-seeds",
];

/// The manifest that `cargo hakari` writes.
const GENERATED_MANIFEST: &str = "tests/workspace-hack/Cargo.toml";

/// Libraries that are named in one place only, so that they can be replaced.
const WRAPPED_LIBRARIES: &[(&str, &str)] = &[
    ("lsm-tree", "backends/lsm"),
    ("fjall", "backends/fjall"),
    ("raft", "node/consensus/raft"),
    ("axum", "node/rest/api"),
    ("prometheus-client", "node/rest/api"),
    ("tokio-rustls", "node/base/tls"),
    ("ring", "backends/encryption"),
    ("libc", "backends/platform"),
    ("nix", "backends/platform"),
    ("rskafka", "cql/tools/environment"),
    ("moka", "node/requests/query"),
    ("ciborium", "node/base/rpc"),
    ("minijinja", "schema-dsl"),
];

/// The folder of the client tools, which are the only crates of `cql/` that are not pure.
const TOOLS_FOLDER: &str = "cql/tools/";

/// The crates in [`TOOLS_FOLDER`].
const TOOLS: &[&str] = &[
    "cql-client",
    "cql-demo",
    "cql-environment",
    "cql-shell",
    "cql-transfer",
];

/// Libraries that bring an async runtime.
const RUNTIMES: &[&str] = &["tokio", "tokio-util", "tokio-rustls", "scylla"];

/// A line of a `[dependencies]` table: the name, and whether its version is the workspace's.
pub(crate) struct Dependency<'a> {
    pub(crate) name: &'a str,
    pub(crate) line: usize,
    inherited: bool,
    pub(crate) dev: bool,
}

pub(crate) fn folder(manifest: &File) -> &str {
    manifest.path.trim_end_matches("/Cargo.toml")
}

/// The name by which other manifests depend on this crate.
pub(crate) fn dependency_name(manifest: &File) -> String {
    let mut lines = manifest.text.lines();
    let name = lines.find_map(|line| line.strip_prefix("name = ")).unwrap();
    name.trim_matches('"').replacen("messina-", "", 1)
}

pub(crate) fn dependencies(manifest: &File) -> Vec<Dependency<'_>> {
    let mut found = Vec::new();
    let mut table = "";
    for (index, line) in manifest.text.lines().enumerate() {
        let line = line.trim();
        if line.starts_with('[') {
            table = line.trim_matches(|c| c == '[' || c == ']');
            continue;
        }
        let in_dependencies = matches!(
            table,
            "dependencies" | "build-dependencies" | "dev-dependencies"
        );
        if !in_dependencies || line.is_empty() || line.starts_with('#') {
            continue;
        }
        let Some((key, value)) = line.split_once('=') else {
            continue;
        };
        let name = key.trim().split('.').next().unwrap_or_default();
        found.push(Dependency {
            name: name.trim_matches('"'),
            line: index + 1,
            inherited: key.contains(".workspace")
                || value.contains("workspace = true")
                || value.contains("path = "),
            dev: table == "dev-dependencies",
        });
    }
    found
}

fn is_ours(name: &str) -> bool {
    ["cql-", "node-", "backend", "schema-", "system-tables"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
        || name == "messina"
        || name == "platform"
        || name == ENCRYPTION
}

/// The words of a line that stand in backticks.
fn code(line: &str) -> Vec<&str> {
    line.split('`').skip(1).step_by(2).collect()
}

/// The table: what each folder may use, `None` for everything.
fn allowed(page: &str) -> BTreeMap<&str, Option<Vec<&str>>> {
    let lines = page
        .lines()
        .skip_while(|line| !line.starts_with("| folder |"))
        .skip(2)
        .take_while(|line| line.starts_with('|'));
    lines
        .flat_map(|line| {
            let cells: Vec<&str> = line.split('|').collect();
            let uses = (cells[3].trim() != "everything").then(|| code(cells[3]));
            code(cells[1])
                .into_iter()
                .map(move |folder| (folder, uses.clone()))
        })
        .collect()
}

/// Dependencies between our crates that the table does not list, and lines that no crate has.
pub(crate) fn forbidden_edges(tree: &Tree) -> Vec<String> {
    let page = tree.files.iter().find(|file| file.path == ARCHITECTURE);
    let page = &page.unwrap().text;
    let mut allowed = allowed(page);
    let shared = page.lines().find(|line| line.starts_with(EVERY_NODE_CRATE));
    let shared = code(shared.unwrap());
    let mut findings = Vec::new();
    for manifest in tree.manifests() {
        let from = folder(manifest);
        let Some(uses) = allowed.remove(from) else {
            findings.push(format!(
                "{}: a crate that the table in {ARCHITECTURE} does not know; add it there",
                manifest.path
            ));
            continue;
        };
        let Some(uses) = uses else {
            continue;
        };
        let may_encrypt = from.starts_with("node/") || from.starts_with("backends/");
        let is_higher = from.starts_with("node/") && !LOWEST.contains(&from);
        for dependency in dependencies(manifest) {
            let fine = !is_ours(dependency.name)
                || uses.contains(&dependency.name)
                || (is_higher && shared.contains(&dependency.name))
                || (may_encrypt && dependency.name == ENCRYPTION)
                || (dependency.dev && FOR_TESTS.contains(&dependency.name));
            if !fine {
                findings.push(format!(
                    "{}:{}: {from} may not know {}; move the code, or change the table in {ARCHITECTURE} first",
                    manifest.path, dependency.line, dependency.name
                ));
            }
        }
    }
    let gone = allowed.into_keys();
    findings.extend(gone.map(|folder| format!("{ARCHITECTURE}: there is no crate {folder}")));
    findings
}

/// Outside libraries named by a second crate.
pub(crate) fn leaked_libraries(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for manifest in tree.manifests() {
        for dependency in dependencies(manifest) {
            if dependency.dev || manifest.is_test() {
                continue;
            }
            for (library, home) in WRAPPED_LIBRARIES {
                if dependency.name == *library && folder(manifest) != *home {
                    findings.push(format!(
                        "{}:{}: {library} is known to {home} only",
                        manifest.path, dependency.line
                    ));
                }
            }
        }
    }
    findings
}

/// Only the program may need the crate with the templates of typed clients, whatever the table allows. To leave out
/// the feature `generate` is not enough, because cargo builds a crate once with the features of all its users.
pub(crate) fn users_of_templates(tree: &Tree) -> Vec<String> {
    let is_library =
        |file: &&File| !file.path.starts_with("tests/") && folder(file) != "node/server";
    let mut findings = Vec::new();
    for manifest in tree.manifests().filter(is_library) {
        for Dependency {
            name, line, dev, ..
        } in dependencies(manifest)
        {
            if name == "schema-dsl" && !dev {
                findings.push(format!(
                    "{}:{line}: each edit of a template would build this crate again; use schema-compiler or schema-plan",
                    manifest.path
                ));
            }
        }
    }
    findings
}

/// Pure crates of `cql/` that depend on tokio, directly or through a client tool or a crate of `node/`.
pub(crate) fn impure_cql(tree: &Tree) -> Vec<String> {
    let is_pure =
        |file: &&File| file.path.starts_with("cql/") && !file.path.starts_with(TOOLS_FOLDER);
    let mut findings = Vec::new();
    for manifest in tree.manifests().filter(is_pure) {
        for Dependency {
            name, line, dev, ..
        } in dependencies(manifest)
        {
            if !dev
                && (RUNTIMES.contains(&name) || TOOLS.contains(&name) || name.starts_with("node-"))
            {
                findings.push(format!(
                    "{}:{line}: {name} is not pure; move the code that needs it to {TOOLS_FOLDER}",
                    manifest.path
                ));
            }
        }
    }
    findings
}

/// Versions written outside of the workspace's table.
pub(crate) fn unshared_versions(tree: &Tree) -> Vec<String> {
    tree.manifests()
        .filter(|manifest| manifest.path != GENERATED_MANIFEST)
        .flat_map(|manifest| {
            dependencies(manifest)
                .into_iter()
                .filter(|dependency| !dependency.inherited)
                .map(|dependency| {
                    format!(
                        "{}:{}: {} has its own version; move it to [workspace.dependencies]",
                        manifest.path, dependency.line, dependency.name
                    )
                })
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Storage, engines and all that they may use stay clear of the cluster's crates, whatever the table allows: a new cluster
/// feature or system table rebuilds none of them, and their tests need no node.
pub(crate) fn cluster_below_storage(tree: &Tree) -> Vec<String> {
    let is_low = |name: &str| {
        [
            "backend",
            ENCRYPTION,
            "platform",
            "cql-",
            "node-env",
            "node-commitlog",
            "node-layout",
            "node-index",
            "node-storage",
        ]
        .iter()
        .any(|prefix| name.starts_with(prefix))
            && !TOOLS.contains(&name)
    };
    let mut findings = Vec::new();
    for manifest in tree
        .manifests()
        .filter(|manifest| !manifest.path.starts_with(TOOLS_FOLDER))
        .filter(|manifest| is_low(&dependency_name(manifest)))
    {
        for Dependency { name, line, .. } in dependencies(manifest) {
            if is_ours(name) && !is_low(name) {
                findings.push(format!(
                    "{}:{line}: {name} is above storage; pass in what is needed instead",
                    manifest.path
                ));
            }
        }
    }
    findings
}
