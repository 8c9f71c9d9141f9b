//! Cycles: files or top-level modules of one crate that need each other, so that none of them can be read alone.
//!
//! A file needs another one if it names something of it, in an import or in place, or calls a method that it
//! defines. A re-export alone is no need: names are followed through it to the file that defines them.

use std::collections::{BTreeMap, BTreeSet};

use crate::exempt_cycles;
use crate::methods::Methods;
use crate::tokens::{code_lines, is_name, tokens};
use crate::tree::{File, Tree};

/// Two files may need each other: a type and its printed name, a module and its helper.
const CYCLE_MAX: usize = 2;

/// A type whose methods fill more files has more than one job.
const IMPL_FILES_MAX: usize = 5;

/// Names from the root of a crate.
type Path = Vec<String>;

/// A module that is a file.
#[derive(Default)]
struct Module {
    file: String,
    /// What its code names in its own crate.
    named: Vec<Path>,
    /// What its imports and re-exports stand for.
    imported: BTreeMap<String, Path>,
    methods: Methods,
}

/// The files of one crate.
type Crate = BTreeMap<Path, Module>;

/// Cycles of too many files.
pub(crate) fn cycles(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for (folder, modules) in crates(tree) {
        let needs: BTreeMap<&Path, BTreeSet<&Path>> = modules
            .iter()
            .map(|(path, module)| (path, needs(&modules, path, module)))
            .collect();
        for cycle in strongly_connected(&needs) {
            if cycle.len() <= CYCLE_MAX {
                continue;
            }
            let arrows = cycle.iter().map(|from| {
                let to = needs[*from].iter().filter(|to| cycle.contains(to));
                let to: Vec<&str> = to.map(|to| modules[*to].file.as_str()).collect();
                format!("\n    {} needs {}", modules[*from].file, to.join(", "))
            });
            findings.push(format!(
                "{folder}: {} files need each other; move what several of them use into a file that needs none of them{}",
                cycle.len(),
                arrows.collect::<String>()
            ));
        }
    }
    findings
}

/// Cycles between the top-level modules of a crate. No file need be in a cycle for two folders to be.
pub(crate) fn module_cycles(tree: &Tree) -> Vec<String> {
    unknown_module_cycles(tree, &exempt_cycles::current(tree))
}

/// A known cycle must match exactly, so that the list follows when it loses a module or ends.
fn unknown_module_cycles(tree: &Tree, known: &[(&str, &str)]) -> Vec<String> {
    let (mut findings, mut unseen) = (Vec::new(), known.to_vec());
    for (folder, modules) in crates(tree) {
        let edges = top_level_edges(&modules);
        let mut needs: BTreeMap<&Path, BTreeSet<&Path>> = BTreeMap::new();
        for (from, to) in edges.keys() {
            needs.entry(from).or_default().insert(to);
            needs.entry(to).or_default();
        }
        for cycle in strongly_connected(&needs) {
            let names = Vec::from_iter(cycle.iter().map(|path| path[0].as_str())).join(" ");
            if let Some(at) = unseen
                .iter()
                .position(|one| *one == (folder, names.as_str()))
            {
                unseen.remove(at);
                continue;
            }
            let inside = edges
                .iter()
                .filter(|((from, to), _)| cycle.contains(&from) && cycle.contains(&to));
            let arrows = inside.map(|(_, (from, to))| format!("\n    {from} needs {to}"));
            findings.push(format!(
                "{folder}: the modules {names:?} need each other; move what several of them use into a module that needs none of them{}",
                arrows.collect::<String>()
            ));
        }
    }
    findings.extend(unseen.iter().map(|(folder, names)| {
        format!(
            "{folder}: {names:?} is no longer a cycle; remove what has left it from {}",
            exempt_cycles::LIST
        )
    }));
    findings
}

/// Which top-level module needs which other, each with a pair of files that shows it. The root of the
/// crate is in no module, and declares them all.
fn top_level_edges(modules: &Crate) -> BTreeMap<(Path, Path), (&str, &str)> {
    let mut edges = BTreeMap::new();
    for (path, module) in modules {
        for needed in needs(modules, path, module) {
            if let (Some(from), Some(to)) = (path.first(), needed.first())
                && from != to
            {
                let files = (module.file.as_str(), modules[needed].file.as_str());
                edges
                    .entry((vec![from.clone()], vec![to.clone()]))
                    .or_insert(files);
            }
        }
    }
    edges
}

/// The largest sets in which each member needs all others, directly or not.
fn strongly_connected<'a>(
    needs: &BTreeMap<&'a Path, BTreeSet<&'a Path>>,
) -> BTreeSet<Vec<&'a Path>> {
    let reached: BTreeMap<&Path, BTreeSet<&Path>> = needs
        .keys()
        .map(|path| (*path, reached(needs, path)))
        .collect();
    let cycles = reached.iter().map(|(path, others)| {
        let back = |other: &&Path| reached[*other].contains(path);
        Vec::from_iter(others.iter().copied().filter(back))
    });
    cycles.filter(|cycle| !cycle.is_empty()).collect()
}

/// Types with `impl` blocks in too many files.
pub(crate) fn scattered_types(tree: &Tree) -> Vec<String> {
    let mut findings = Vec::new();
    for (folder, modules) in crates(tree) {
        let mut types: BTreeMap<(&Path, &str), Vec<&str>> = BTreeMap::new();
        for (path, module) in &modules {
            for name in &module.methods.types {
                let files = types.entry((type_home(&modules, path, name), name));
                files.or_default().push(&module.file);
            }
        }
        types.retain(|_, files| files.len() > IMPL_FILES_MAX);
        findings.extend(types.iter().map(|((_, name), files)| {
            format!(
                "{folder}: `{name}` has impl blocks in {}; extract types that receive what they use",
                files.join(", ")
            )
        }));
    }
    findings
}

/// The crates of the tree by their folders.
fn crates(tree: &Tree) -> BTreeMap<&str, Crate> {
    let roots: BTreeSet<&str> = tree
        .rust()
        .filter_map(|file| {
            let folder = file.path.strip_suffix("/lib.rs");
            folder.or_else(|| file.path.strip_suffix("/main.rs"))
        })
        .collect();
    let mut crates: BTreeMap<&str, Crate> = BTreeMap::new();
    for file in tree.rust() {
        let inside = |root: &&&str| {
            let rest = file.path.strip_prefix(**root);
            rest.is_some_and(|rest| rest.starts_with('/'))
        };
        // The longest one: a program may have a folder in the sources of a library.
        let Some(root) = roots.iter().filter(inside).max_by_key(|root| root.len()) else {
            continue;
        };
        let name = file.path[root.len() + 1..].trim_end_matches(".rs");
        let path: Path = match name {
            "lib" | "main" => Path::new(),
            _ => name.split('/').map(str::to_owned).collect(),
        };
        let module = read(file, name, &path);
        crates.entry(root).or_default().insert(path, module);
    }
    crates
}

/// Finds the names that begin with `crate`, `super`, `self` or a module that the file declares.
fn read(file: &File, name: &str, path: &Path) -> Module {
    let code = code_lines(file).join("\n");
    let words = tokens(&code);
    let children: BTreeSet<&str> = words
        .windows(3)
        .filter(|words| words[0] == "mod" && words[2] == ";")
        .map(|words| words[1])
        .collect();
    let mut module = Module {
        file: format!("{name}.rs"),
        methods: Methods::of(file),
        ..Module::default()
    };
    let is_own = |word: &str| matches!(word, "crate" | "super" | "self") || children.contains(word);
    let mut at = 0;
    while at + 1 < words.len() {
        let is_import = at > 0 && words[at - 1] == "use";
        let is_group = is_import && words[at] == "{";
        let begins = words[at + 1] == "::"
            && is_own(words[at])
            && !(at > 0 && matches!(words[at - 1], "::" | "$"));
        if !begins && !is_group {
            at += 1;
            continue;
        }
        let is_public = at > 1 && matches!(words[at - 2], "pub" | ")");
        let mut found = Vec::new();
        at = expand(&words, at, &Path::new(), &mut found);
        found.retain(|(names, _)| names.first().is_some_and(|name| is_own(name)));
        for (names, alias) in found {
            let names = from_root(path, &names);
            // In `mod load;` and `load::load`, only the last word is the function.
            let is_use =
                |words: &&[&str]| words[1] == alias && words[0] != "mod" && words[2] != "::";
            let uses = if children.contains(alias.as_str()) {
                words.windows(3).filter(is_use).count()
            } else {
                words.iter().filter(|word| **word == alias).count()
            };
            if !is_public || uses > 1 {
                module.named.push(names.clone());
            }
            if is_import {
                module.imported.insert(alias, names);
            }
        }
    }
    module
}

/// Reads `a::{b, c::D as E}` from `at` on: all names in full, each with the last word that stands for it. Answers where it ends.
fn expand(words: &[&str], mut at: usize, before: &Path, found: &mut Vec<(Path, String)>) -> usize {
    let mut path = before.clone();
    loop {
        let word = words.get(at).copied().unwrap_or("}");
        if word == "{" {
            at += 1;
            while !matches!(words.get(at), None | Some(&"}")) {
                at = expand(words, at, &path, found);
                at += usize::from(words.get(at) == Some(&","));
            }
            return at + 1;
        }
        let is_name = is_name(word);
        if is_name {
            path.push(word.to_owned());
        }
        at += 1;
        match words.get(at) {
            Some(&"::") if is_name => at += 1,
            Some(&"as") => {
                found.push((path, words[at + 1].to_owned()));
                return at + 2;
            }
            _ => {
                found.push((path, word.to_owned()));
                return at;
            }
        }
    }
}

/// Names as seen from the root, of names as written in the module `path`.
fn from_root(path: &Path, names: &[String]) -> Path {
    let ups = names.iter().take_while(|name| *name == "super").count();
    match names[0].as_str() {
        "crate" => names[1..].to_vec(),
        "self" => [path.as_slice(), &names[1..]].concat(),
        _ => [&path[..path.len().saturating_sub(ups)], &names[ups..]].concat(),
    }
}

/// The files that define what a module names or calls.
fn needs<'a>(modules: &'a Crate, path: &Path, module: &Module) -> BTreeSet<&'a Path> {
    let homes = module.named.iter().map(|names| home(modules, names));
    let called = modules.iter().filter(|(other, defining)| {
        let mut common = module
            .methods
            .called
            .intersection(&defining.methods.defined);
        // Two types of a crate may share a name.
        common.any(|(name, _)| type_home(modules, path, name) == type_home(modules, other, name))
    });
    let needed = homes.chain(called.map(|(other, _)| other));
    needed.filter(|home| *home != path).collect()
}

/// The file that defines the type which the module `path` knows by this name.
fn type_home<'a>(modules: &'a Crate, path: &Path, name: &str) -> &'a Path {
    home(modules, &[path.as_slice(), &[name.to_owned()]].concat())
}

/// The file that defines a thing: the longest part of its names that is a file, or where the import there leads.
fn home<'a>(modules: &'a Crate, names: &Path) -> &'a Path {
    let mut names = names.clone();
    loop {
        let known = (0..=names.len()).rev().find_map(|length| {
            let found = modules.get_key_value(&names[..length])?;
            Some((length, found))
        });
        let (length, (path, module)) = known.unwrap();
        match names.get(length).and_then(|name| module.imported.get(name)) {
            Some(real) if !names.starts_with(real) => {
                names = [real.as_slice(), &names[length + 1..]].concat();
            }
            _ => return path,
        }
    }
}

/// All files that a file needs, and that these need.
fn reached<'a>(needs: &BTreeMap<&'a Path, BTreeSet<&'a Path>>, from: &Path) -> BTreeSet<&'a Path> {
    let mut reached = BTreeSet::new();
    let mut waiting: Vec<&Path> = needs[from].iter().copied().collect();
    while let Some(path) = waiting.pop() {
        if reached.insert(path) {
            waiting.extend(&needs[path]);
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A crate with one type, and a file for each `(name, method body)`.
    fn tree_of(methods: &[(&str, &str)]) -> Tree {
        let file = |name: &str, text: String| File {
            path: format!("node/x/src/{name}.rs"),
            text,
        };
        let mut files = vec![file("lib", "pub struct Big;\n".to_owned())];
        files.extend(methods.iter().map(|(name, body)| {
            let block = format!("impl Big {{\n    fn {name}(&self) {{\n{body}\n    }}\n}}\n");
            file(name, format!("use crate::Big;\n\n{block}"))
        }));
        Tree { files }
    }

    #[test]
    fn a_cycle_through_methods_is_found() {
        let chain = [("a", "self.b()"), ("b", "Self::c(self)"), ("c", "")];
        assert_eq!(cycles(&tree_of(&chain)), [""; 0]);
        for call in ["self.a()", "big.a()", "Big::a(other)"] {
            let findings = cycles(&tree_of(&[chain[0], chain[1], ("c", call)]));
            assert_eq!(findings.len(), 1, "{call}");
            assert!(findings[0].contains("c.rs needs a.rs"), "{findings:?}");
        }
    }

    /// Module `a` needs `b`, and the file `b/inner.rs` has the given text.
    fn tree_with_folder(inner: &str) -> Tree {
        let files = [
            ("lib", "mod a;\nmod b;\n"),
            ("a", "use crate::b::B;\n\npub struct A(B);\n"),
            ("b", "mod inner;\n\npub struct B;\n"),
            ("b/inner", inner),
        ];
        let files = files.map(|(name, text)| File {
            path: format!("node/x/src/{name}.rs"),
            text: text.to_owned(),
        });
        Tree {
            files: files.into(),
        }
    }

    #[test]
    fn a_cycle_of_modules_is_found_without_one_of_files() {
        let tree = tree_with_folder("use crate::a::A;\n\nstruct Inner(A);\n");
        assert_eq!(cycles(&tree), [""; 0]);
        let findings = unknown_module_cycles(&tree, &[]);
        assert_eq!(findings.len(), 1);
        assert!(
            findings[0].contains("b/inner.rs needs a.rs"),
            "{findings:?}"
        );
        assert_eq!(
            unknown_module_cycles(&tree, &[("node/x/src", "a b")]),
            [""; 0]
        );
    }

    #[test]
    fn a_group_of_re_exports_is_followed_and_is_no_need() {
        let mut tree = tree_with_folder("use crate::A;\n\nstruct Inner(A);\n");
        tree.files[0].text += "pub use {a::A, std::fmt};\n";
        let modules = &crates(&tree)["node/x/src"];
        assert!(modules[&Path::new()].named.is_empty());
        assert_eq!(unknown_module_cycles(&tree, &[]).len(), 1);
    }

    #[test]
    fn a_known_cycle_that_has_ended_must_leave_the_list() {
        let tree = tree_with_folder("struct Inner;\n");
        assert_eq!(unknown_module_cycles(&tree, &[]), [""; 0]);
        let findings = unknown_module_cycles(&tree, &[("node/x/src", "a b")]);
        assert!(findings[0].contains("no longer a cycle"), "{findings:?}");
    }

    #[test]
    fn a_known_cycle_that_is_larger_than_needed_is_found() {
        let tree = tree_with_folder("use crate::a::A;\n\nstruct Inner(A);\n");
        let findings = unknown_module_cycles(&tree, &[("node/x/src", "a b c")]);
        assert!(findings[1].contains("no longer a cycle"), "{findings:?}");
    }

    #[test]
    fn a_type_in_six_files_is_found() {
        let methods = ["a", "b", "c", "d", "e", "f"].map(|name| (name, ""));
        assert_eq!(scattered_types(&tree_of(&methods[1..])), [""; 0]);
        assert_eq!(scattered_types(&tree_of(&methods)).len(), 1);
    }
}
